//! The admission policy that refuses a new Release which has bypassed the defaults.

use kube::api::ListParams;
use serde_json::Value;
use solar_terminal::warning;

use crate::cluster::{Cluster, Kind};

const POLICY: Kind<'_> = ("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy");

/// Returns the policy for `namespace` and its binding. Warns and returns neither if the API server lacks these kinds.
pub(crate) async fn objects(cluster: Cluster<'_>, namespace: &str) -> Result<Vec<Value>, String> {
    if cluster.list(POLICY, "", &ListParams::default().limit(1)).await?.is_none() {
        warning(
            "the API server has no ValidatingAdmissionPolicies, so kubectl can create a Release without your defaults. \
             Upgrade Kubernetes or enable that API, and repeat this command",
        );
        return Ok(Vec::new());
    }
    solar_input::objects(&include_str!("policy.yaml").replace("NAMESPACE", namespace))
}
