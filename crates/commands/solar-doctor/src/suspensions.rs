//! Finds the suspensions that a management cluster which is built from git would lack.

use kube::ResourceExt as _;
use serde_json::Value;
use solar_api::Target;
use solar_api::names::{LAST_APPLIED_ANNOTATION, SUSPEND_ANNOTATION};
use solar_core::naming::object::ObjectName;

use crate::objects::{DoctorFinding, about, manual};

/// Returns whether `target` is suspended, and no manifest says so.
pub(crate) fn is_outside_git(target: &Target) -> bool {
    let annotations = target.annotations();
    let last_applied =
        annotations.get(LAST_APPLIED_ANNOTATION).and_then(|it| serde_json::from_str::<Value>(it).ok());
    let is_in_manifest =
        last_applied.is_some_and(|it| it["metadata"]["annotations"][SUSPEND_ANNOTATION] == "true");
    // Helm 3 has no server-side apply.
    let mut appliers = target
        .managed_fields()
        .iter()
        .filter(|it| it.operation.as_deref() == Some("Apply") || it.manager.as_deref() == Some("helm"));
    let field = format!("f:{SUSPEND_ANNOTATION}");
    let is_applied = appliers.any(|it| {
        it.fields_v1.as_ref().is_some_and(|it| it.0["f:metadata"]["f:annotations"].get(&field).is_some())
    });
    annotations.get(SUSPEND_ANNOTATION).is_some_and(|it| it == "true") && !is_in_manifest && !is_applied
}

/// Reports the `targets` whose suspensions are [outside git](is_outside_git).
pub(crate) fn finding(targets: &[ObjectName]) -> Option<DoctorFinding> {
    let message = "suspended outside git, so a new management cluster would deliver the next commit there";
    about(targets, "Target", message, |_| {
        manual(
            &format!("Resume each Target, or commit its annotation {SUSPEND_ANNOTATION}: \"true\"."),
            "clusters#suspend",
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_suspension_is_in_git_if_a_manifest_has_brought_it() {
        let owner = |manager: &str, operation: &str, key: &str| {
            let fields = json!({ "f:metadata": { "f:annotations": { format!("f:{key}"): {} } } });
            json!({ "manager": manager, "operation": operation, "fieldsV1": fields })
        };
        let command = || owner("solar-suspend", "Update", SUSPEND_ANNOTATION);
        for (value, owners, last_applied, expected) in [
            ("true", vec![command()], "", true),
            ("true", vec![], "", true),
            ("true", vec![command(), owner("solar-apply", "Apply", "other")], "", true),
            ("true", vec![command()], "false", true),
            ("true", vec![command(), owner("solar-apply", "Apply", SUSPEND_ANNOTATION)], "", false),
            ("true", vec![owner("helm", "Update", SUSPEND_ANNOTATION)], "", false),
            ("true", vec![command()], "true", false),
            ("false", vec![command()], "", false),
        ] {
            let manifest = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: last_applied } } });
            let annotations =
                json!({ SUSPEND_ANNOTATION: value, LAST_APPLIED_ANNOTATION: manifest.to_string() });
            let target = json!({
                "metadata": { "annotations": annotations, "managedFields": owners },
                "spec": { "renderRegistryRef": { "name": "charts" } },
            });
            assert_eq!(
                is_outside_git(&serde_json::from_value(target.clone()).unwrap()),
                expected,
                "{target}"
            );
        }
    }
}
