//! What to do about a problem: a sentence, a command and a page of the manual.

use serde::Serialize;
use solar_api::conditions::{oci_cleanup, registry_resolved, releases_rendered, rolled_out};
use solar_core::object::ObjectName;

use crate::cause::{Cause, Explanation, Object};
use crate::escape::word;

/// The command that prints the manual. A page follows it.
pub const DOCS: &str = "solar-controller docs ";
/// Shows the pods of the controller, in whatever namespace it is installed.
pub const CHECK_CONTROLLER: &str = "kubectl get pods -A -l app.kubernetes.io/name=solar-controller";
/// Asks the API server what is wrong with it.
const API_SERVER: &str = "kubectl get --raw '/readyz?verbose'";

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Advice {
    /// What to do, in one sentence.
    pub fix: String,
    /// A command that helps.
    pub command: String,
    /// The command that prints the section of the manual about it.
    pub docs: String,
}

impl Advice {
    fn new(fix: impl Into<String>, command: impl Into<String>, page: &str) -> Self {
        Self { fix: fix.into(), command: command.into(), docs: format!("{DOCS}{page}") }
    }
}

/// Returns what to do about the cause of `explanation`.
pub fn of(explanation: &Explanation) -> Advice {
    let Object { kind, name } = explanation.object();
    match &explanation.cause {
        Cause::InUse => deletion(kind, name),
        Cause::Registry { name, reason } => registry(reason, name),
        Cause::NotGranted { to, .. } if *kind == "Target" => {
            registry(registry_resolved::NOT_GRANTED, &ObjectName::new(to.clone(), ""))
        }
        Cause::Secret { name, .. } => secret(name),
        Cause::Host { .. }
            if explanation
                .condition
                .as_ref()
                .is_some_and(|it| it.reason == oci_cleanup::DELETION_PENDING) =>
        {
            let fix = "Wait: the registry has accepted the deletion, and carries it out later. Targets are not affected.";
            Advice { fix: fix.to_owned(), ..cleanup(name) }
        }
        Cause::Host { .. } if *kind == "RenderArtifact" => cleanup(name),
        Cause::Host { host: address, is_plain } => host(address, *is_plain),
        Cause::Quota(quota) => Advice::new(
            "Raise the quota, or delete objects that count against it. Everything continues by itself.",
            describe("resourcequota", quota),
            "troubleshoot#a-quota",
        ),
        Cause::Finalizer(_) => Advice::new(
            "Find out why its program does not remove the finalizer. If that program is gone, remove it yourself.",
            get(kind, name, "-o yaml --show-managed-fields"),
            "troubleshoot#a-finalizer",
        ),
        Cause::StatusNotWritten(_) => Advice::new(
            "Let the controller write the status: correct its role, or the webhook or policy that the message names.",
            describe(kind, name),
            "troubleshoot#a-status-cannot-be-written",
        ),
        Cause::ClusterFails => Advice::new(
            "Correct the Release, or what the message names on the cluster. Flux tries again by itself.",
            get("targetreport", name, "-o yaml"),
            "troubleshoot#a-release-fails-on-a-cluster",
        ),
        Cause::ClusterSilent => Advice::new(
            "Check the agent on that cluster, or send a new report.",
            "kubectl logs deployment/solar-agent -n flux-system --context CLUSTER",
            "troubleshoot#a-cluster-is-silent",
        ),
        Cause::ClusterBehind => Advice::new(
            "Wait, or look at what Flux waits for.",
            get("targetreport", name, "-o yaml"),
            "troubleshoot#a-cluster-stays-behind",
        ),
        _ if explanation.condition.as_ref().is_some_and(|it| it.reason == releases_rendered::HELD_BACK) => {
            Advice::new(
                "Undo the edit, or reinstall the workload.",
                describe(kind, name),
                "clusters#changes-that-are-held-back",
            )
        }
        _ if explanation.condition.as_ref().is_some_and(|it| it.reason == rolled_out::BUDGET_EXCEEDED) => {
            Advice::new(
                "Correct the Release or the named Targets, or undo the change.",
                format!("solar-controller rollout status {}", word(&name.to_string())),
                "troubleshoot#a-rollout-has-stalled",
            )
        }
        _ if *kind == "RenderTask" => task(name),
        _ => conditions(kind, name),
    }
}

fn describe(kind: &str, name: &ObjectName) -> String {
    format!("kubectl describe {} {} -n {}", kind.to_lowercase(), word(&name.name), word(&name.namespace))
}

fn get(kind: &str, name: &ObjectName, options: &str) -> String {
    format!("kubectl get {} {} -n {} {options}", kind.to_lowercase(), word(&name.name), word(&name.namespace))
}

/// For a condition `RegistryResolved` with this reason.
fn registry(reason: &str, registry: &ObjectName) -> Advice {
    let namespace = word(&registry.namespace);
    let show = get("registry", registry, "-o yaml");
    let (fix, command) = match reason {
        registry_resolved::NOT_FOUND => (
            "Create the Registry, or correct spec.renderRegistryRef.",
            format!("kubectl get registries -n {namespace}"),
        ),
        registry_resolved::NOT_GRANTED => (
            "Create a ReferenceGrant there, from Target and RenderArtifact to Registry.",
            format!("kubectl get referencegrants -n {namespace}"),
        ),
        registry_resolved::NOT_WATCHED => {
            ("Add the namespace to --watch-namespace and restart, or use another Registry.", show)
        }
        registry_resolved::INVALID_HOSTNAME => ("Correct spec.hostname of the Registry.", show),
        _ => ("Set spec.solarSecretRef of the Registry.", show),
    };
    Advice::new(fix, command, "target#registryresolved")
}

/// For an object whose conditions say what is wrong.
fn conditions(kind: &str, name: &ObjectName) -> Advice {
    let page = match kind {
        "ReleaseBinding" | "RegistryBinding" => "bindings",
        "PackageRevision" => "packages",
        "Component" => "discovery#status",
        "Target" => "target#conditions",
        kind => &kind.to_lowercase(),
    };
    let fix = match kind {
        // The page does not show it, because it may quote files.
        "PackageRevision" => "Read the message with the command, and do what it says.",
        _ => "Do what the message says. The object continues by itself.",
    };
    Advice::new(fix, describe(kind, name), page)
}

/// For an object that others still use.
fn deletion(kind: &str, name: &ObjectName) -> Advice {
    let fix = "Delete the objects that the message names, or let them refer to another one.";
    Advice::new(fix, describe(kind, name), "protection")
}

/// For a RenderArtifact whose tag cannot be deleted.
fn cleanup(name: &ObjectName) -> Advice {
    Advice::new(
        "Allow deletions in the registry. It keeps unused tags until then, but ready Targets are not affected.",
        format!("solar-controller trace renderartifact/{name}"),
        "troubleshoot#tags-are-not-deleted",
    )
}

/// For a RenderTask that failed.
fn task(name: &ObjectName) -> Advice {
    Advice::new(
        "Correct the cause. The task is tried again, unless its input is wrong.",
        describe("rendertask", name),
        "rendertask",
    )
}

/// For a registry that does not work.
pub fn host(host: &str, is_plain: bool) -> Advice {
    let url = word(&format!("{}://{host}/v2/", if is_plain { "http" } else { "https" }));
    Advice::new(
        "Check that the registry works, and that the controller can reach it. Everything continues by itself.",
        format!("curl -sSi --max-time 10 {url}"),
        "troubleshoot#a-registry-host",
    )
}

/// For a Secret with credentials.
fn secret(secret: &ObjectName) -> Advice {
    Advice::new(
        "Correct the Secret, or the Registry that names it. Everything continues by itself within five minutes.",
        describe("secret", secret),
        "troubleshoot#a-secret",
    )
}

/// For a render pool without a free slot.
pub fn render_pool() -> Advice {
    Advice::new(
        "Wait, or restart with a higher --max-concurrent-renders.",
        "solar-controller debug",
        "troubleshoot#the-render-pool",
    )
}

/// For an actor that hangs.
pub fn hang() -> Advice {
    Advice::new(
        "Save the bundle for a bug report, then restart the controller.",
        "solar-controller debug --bundle > bundle.txt",
        "troubleshoot#an-actor-hangs",
    )
}

/// For any other object.
pub fn object(kind: &str, name: &ObjectName) -> Advice {
    Advice::new(
        "Correct what the error names. The object is tried again by itself.",
        format!("solar-controller debug {kind}/{name}"),
        "troubleshoot#the-story-of-an-object",
    )
}

/// For a watch that fails because of `cause`. Without a namespace, it follows all.
pub fn watch(kind: &str, namespace: Option<&str>, cause: &str) -> Advice {
    // The API server names the user whom it refuses.
    let user = cause.split_once("User \"").and_then(|(_, rest)| rest.split_once('"'));
    let (fix, command) = if let Some((user, _)) = user {
        let scope = namespace.map_or_else(|| "-A".to_owned(), |namespace| format!("-n {namespace}"));
        let command = format!("kubectl auth can-i watch {} {scope} --as {}", kind.to_lowercase(), word(user));
        ("Correct the permissions of the controller.", command)
    } else if cause.contains("404") || cause.contains("not found") {
        ("Install the CRDs in crds/.", "kubectl get crds".to_owned())
    } else {
        ("Check the API server, and the network between it and the controller.", API_SERVER.to_owned())
    };
    Advice::new(format!("{fix} The watch is tried again by itself."), command, "troubleshoot#a-watch")
}

/// For a watch that shows changes late.
pub fn late_watch() -> Advice {
    Advice::new(
        "Check the load of the API server, the network, and the CPU limit of the controller.",
        "kubectl top pod -A -l app.kubernetes.io/name=solar-controller",
        "troubleshoot#a-watch",
    )
}

/// For a process that cannot work.
pub fn process() -> Advice {
    Advice::new(
        "Correct the cause. Kubernetes restarts the pod if it fails.",
        CHECK_CONTROLLER,
        "troubleshoot#no-controller-is-running",
    )
}

/// For another client that changes a status.
pub fn fight(kind: &str, name: &ObjectName) -> Advice {
    Advice::new(
        "Find the other client in managedFields, and stop it.",
        get(kind, name, "-o yaml --show-managed-fields"),
        "troubleshoot#another-client-changes-a-status",
    )
}

/// For wakes that change nothing.
pub fn idle_wakes(kind: &str, name: &ObjectName) -> Advice {
    Advice::new(
        "Find out what changes the object again and again.",
        get(kind, name, "--watch -o yaml"),
        "troubleshoot#reconciles-without-effect",
    )
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

    use super::*;

    #[test]
    fn the_command_for_a_watch_checks_its_cause() {
        let refused = "forbidden: targets is forbidden: User \"system:serviceaccount:a:b\" cannot watch it";
        for (cause, namespace, expected) in [
            (refused, None, "kubectl auth can-i watch target -A --as system:serviceaccount:a:b"),
            (
                refused,
                Some("fleet"),
                "kubectl auth can-i watch target -n fleet --as system:serviceaccount:a:b",
            ),
            ("404 page not found", None, "kubectl get crds"),
            ("connection refused", None, "kubectl get --raw '/readyz?verbose'"),
        ] {
            assert_eq!(watch("Target", namespace, cause).command, expected);
        }
    }

    #[test]
    fn every_page_and_section_exists() {
        let name = ObjectName::new("fleet", "edge-1");
        let has_status = |crd: &CustomResourceDefinition| {
            crd.spec.versions[0].subresources.as_ref().is_some_and(|it| it.status.is_some())
        };
        let kinds = solar_api::crds().into_iter().filter(has_status).map(|crd| crd.spec.names.kind);
        let of_conditions = kinds.map(|kind| conditions(&kind, &name));
        let others = [
            registry(registry_resolved::NOT_FOUND, &name),
            conditions("PackageRevision", &name),
            deletion("Registry", &name),
            cleanup(&name),
            task(&name),
            host("r.example.com", false),
            secret(&name),
            render_pool(),
            hang(),
            object("Target", &name),
            watch("Target", None, ""),
            late_watch(),
            process(),
            fight("Target", &name),
            idle_wakes("Target", &name),
        ];
        let causes = [
            Cause::Quota(name.clone()),
            Cause::Finalizer("a".into()),
            Cause::StatusNotWritten("Target"),
            Cause::ClusterFails,
            Cause::ClusterSilent,
            Cause::ClusterBehind,
        ];
        let of_causes = causes.map(|cause| {
            let path =
                vec![crate::Step { object: Object::new("Target", &name), state: String::new(), since: None }];
            of(&Explanation { path, cause, message: String::new(), condition: None })
        });
        for advice in of_conditions.chain(others).chain(of_causes) {
            let page = advice.docs.strip_prefix(DOCS).unwrap();
            let (file, section) = page.split_once('#').unwrap_or((page, ""));
            let text = std::fs::read_to_string(
                Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/{file}.md")),
            )
            .unwrap();
            let is_heading = |line: &str| {
                let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
                line.starts_with('#')
                    && title.replace(|c: char| !c.is_alphanumeric() && c != '-', "") == section
            };
            assert!(section.is_empty() || text.lines().any(is_heading), "{page}");
        }
    }
}
