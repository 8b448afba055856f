//! Names the objects for which Helm has waited in vain. Flux often only says that its time was over.

use crate::decryption::KUSTOMIZATION;
use crate::resources::Resource;

/// The most objects that a sentence names.
const MAX_NAMED: usize = 3;
/// The built-in kinds that are not ready at once, apart from the workloads whose Pods the agent sees.
const SLOW: [&str; 4] = ["Job", "PersistentVolumeClaim", "Pod", "Service"];

fn may_be_slow(object: &Resource) -> bool {
    let is_custom = object.group.contains('.') && !object.group.ends_with(".k8s.io");
    is_custom || SLOW.contains(&object.kind.as_str())
}

/// Returns a sentence about the objects in the `inventory` that can have caused the timeout with Flux's `message`.
pub(crate) fn suspects(message: &str, inventory: &[Resource], decrypts: bool) -> Option<String> {
    // Flux writes `Unknown` for each object that it had no time left to read.
    let has_status = |object: &Resource, statuses: &[&str]| {
        let id = object.to_string().replace(' ', "/");
        statuses.iter().any(|status| message.contains(&format!("{id} status: '{status}'")))
    };
    let is_unready = |it: &&Resource| has_status(it, &["InProgress", "Failed", "NotFound", "Terminating"]);
    let mut found: Vec<_> = inventory.iter().filter(is_unready).collect();
    let is_certain = !found.is_empty();
    if !is_certain {
        found.extend(inventory.iter().filter(|it| may_be_slow(it)));
        found.sort_by_key(|it| it.kind == "Service");
    }
    let mut names: Vec<_> = found.iter().take(MAX_NAMED).map(ToString::to_string).collect();
    names.extend((found.len() > MAX_NAMED).then(|| format!("{} more", found.len() - MAX_NAMED)));
    let names = names.join(", ");
    let [group, kind] = KUSTOMIZATION;
    let hint = if decrypts && found.iter().any(|it| it.is(group, kind)) {
        ". Such a Kustomization decrypts a Secret: check the key, and that kustomize-controller runs"
    } else {
        ""
    };
    let verb = if is_certain { "has waited for" } else { "may have waited for" };
    (!found.is_empty()).then(|| format!("Helm {verb} {names}{hint}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_objects_that_flux_names_are_certain_and_the_slow_kinds_are_suspects() {
        let limiter = "client rate limiter Wait returned an error: context deadline exceeded";
        let listed = "timeout waiting for: [Service/web/a status: 'Unknown', Job/web/a status: 'InProgress']";
        for (message, ids, expected) in [
            (limiter, "web_a__ConfigMap web_a_apps_Deployment web_a_networking.k8s.io_Ingress", ""),
            (
                limiter,
                "web_a__Service web_db_external-secrets.io_ExternalSecret",
                "Helm may have waited for ExternalSecret web/db, Service web/a",
            ),
            (
                limiter,
                "_a_b.example_C _b_b.example_C _c_b.example_C _d_b.example_C",
                "Helm may have waited for C a, C b, C c, 1 more",
            ),
            (listed, "web_a__Service web_a_batch_Job", "Helm has waited for Job web/a"),
        ] {
            let inventory: Vec<_> =
                ids.split(' ').filter_map(|id| Resource::of(&json!({ "id": id }))).collect();
            assert_eq!(suspects(message, &inventory, true).unwrap_or_default(), expected);
        }
        let inventory = Vec::from_iter(Resource::of(
            &json!({ "id": "flux_a_kustomize.toolkit.fluxcd.io_Kustomization" }),
        ));
        let hints = [true, false]
            .map(|decrypts| suspects(limiter, &inventory, decrypts).unwrap().contains("check the key"));
        assert_eq!(hints, [true, false]);
    }
}
