//! Whether the authors of RolloutChecks are more than claims. Only the admission policy verifies them.

use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::{Api, Client, ResourceExt as _};
use solar_api::{CheckRecord, RolloutCheckSpec};

/// What is known about the authors of checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Authors {
    /// Since when the policy has been in force.
    verified_since: Option<Timestamp>,
}

impl Authors {
    /// Looks for the policy and its binding. Every user may read them where they are installed.
    pub async fn read(client: &Client) -> Self {
        let (policies, bindings) = (
            Api::<ValidatingAdmissionPolicy>::all(client.clone()),
            Api::<ValidatingAdmissionPolicyBinding>::all(client.clone()),
        );
        let name = RolloutCheckSpec::POLICY;
        let (Ok(policy), Ok(binding)) = tokio::join!(biased; policies.get(name), bindings.get(name)) else {
            return Self::default();
        };
        let mut actions = binding.spec.validation_actions.iter();
        let created = policy.creation_timestamp().max(binding.creation_timestamp());
        Self { verified_since: created.filter(|_| actions.any(|it| it == "Deny")).map(|time| time.0) }
    }

    /// Returns whether the policy has verified the author of `record`.
    pub fn is_verified(&self, record: &CheckRecord) -> bool {
        self.verified_since.zip(record.time.as_ref()).is_some_and(|(since, time)| since <= time.0)
    }

    /// Returns a sentence if the policy is missing.
    pub fn warning(&self) -> Option<String> {
        self.verified_since.is_none().then(|| {
            format!(
                "The admission policy {} is missing, so the authors of checks are only claims: apply deploy/checks",
                RolloutCheckSpec::POLICY
            )
        })
    }
}
