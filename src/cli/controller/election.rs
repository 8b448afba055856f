//! The flags for leader election.

use std::time::Duration;

use clap::{ArgAction, Args};
use solar_core::naming::object::is_domain_name;
use solar_core::time::lease::LeaseTimes;
use solar_fleet::LEASE;

use crate::cli::args::values::{more_than_zero, namespace};

/// Flags for leader election.
#[derive(Clone, Debug, Args)]
pub struct ElectionArgs {
    /// Elect a leader with a Lease, so that one replica works and the others stand by. Set it to false only for a single process. If
    /// that process serves all Targets, it clears the renewal time of a leftover Lease, so that `status` does not report a stopped
    /// leader
    #[arg(
        long,
        default_value_t = true,
        action = ArgAction::Set,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_name = "BOOL"
    )]
    pub leader_elect: bool,
    /// Name of the Lease. Processes with different controllers or namespaces need different Leases
    #[arg(long, default_value = LEASE, value_parser = lease_name, value_name = "NAME")]
    pub leader_election_name: String,
    /// Namespace of the Lease; by default that of the pod, or of the kubeconfig's context
    #[arg(long, value_parser = namespace, value_name = "NAMESPACE")]
    pub leader_election_namespace: Option<String>,
    /// How long standby processes wait before they take over a Lease that is not renewed
    #[arg(long, default_value = "15s", value_parser = more_than_zero, value_name = "DURATION")]
    pub lease_duration: Duration,
    /// How long the leader continues to work without renewing the Lease
    #[arg(long, default_value = "10s", value_parser = more_than_zero, value_name = "DURATION")]
    pub lease_renew_deadline: Duration,
    /// Interval at which the leader renews the Lease, and at which the other processes check it
    #[arg(long, default_value = "2s", value_parser = more_than_zero, value_name = "DURATION")]
    pub lease_retry_period: Duration,
}

impl ElectionArgs {
    /// Converts the flags to the times of a Lease.
    pub fn times(&self) -> LeaseTimes {
        LeaseTimes {
            duration: self.lease_duration,
            renew_deadline: self.lease_renew_deadline,
            retry_period: self.lease_retry_period,
        }
    }

    /// Checks that the flags fit together.
    ///
    /// # Errors
    /// Names the flags that do not, and the fix.
    pub fn check(&self) -> Result<(), String> {
        if self.lease_duration.subsec_nanos() > 0 {
            return Err("--lease-duration must be in whole seconds".to_owned());
        }
        self.times().check()
    }
}

fn lease_name(name: &str) -> Result<String, String> {
    if is_domain_name(name) {
        Ok(name.to_owned())
    } else {
        Err("a Lease's name is lower-case letters, digits, '-' and '.', at most 253".to_owned())
    }
}
