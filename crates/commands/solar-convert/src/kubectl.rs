//! Builds the commands of kubectl that the steps print.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use solar_core::reporting::escape::word;

use crate::application::{Application, Kind};
use crate::family::ancestors;
use crate::input::{Cluster, Object};
use crate::progress::STOPPED;

/// kustomize-controller undoes the edits of kubectl, except those of this manager.
const MANAGER: &str = "--field-manager=flux-client-side-apply";

/// Unless an Application has this annotation, Argo CD restores the finalizers that run its delete hooks.
pub(crate) const SKIP_RECONCILE: &str = "argocd.argoproj.io/skip-reconcile";

/// Returns the arguments for `objects`, which share the kind and the namespace.
pub(crate) fn arguments(cluster: &Cluster, objects: &[&Object]) -> String {
    let names: Vec<_> = objects.iter().map(|it| word(&it.name)).collect();
    format!("{} {} {}", objects[0].resource(), names.join(" "), place(cluster, &objects[0].namespace))
}

/// Returns the flags for a namespace of `cluster`.
pub(crate) fn place(cluster: &Cluster, namespace: &str) -> String {
    format!("-n {} --context {}", word(namespace), context(cluster))
}

/// Returns the value of the flag for the context of `cluster`, followed by the flag for its kubeconfig.
pub(crate) fn context(cluster: &Cluster) -> String {
    let file = cluster.kubeconfig.as_ref().map(|it| format!(" --kubeconfig {}", word(&it.to_string_lossy())));
    word(&cluster.name) + &file.unwrap_or_default()
}

pub(crate) fn get(arguments: &str, template: &str) -> String {
    format!("kubectl get {arguments} -o go-template={}", word(template))
}

/// Returns a command that repeats `test` until it succeeds, and fails with `complaint` after so many `minutes`.
pub(crate) fn until(test: &str, minutes: u32, complaint: &str) -> String {
    let (tries, complaint) = (minutes * 12, word(complaint));
    format!("(for try in $(seq {tries}); do {test} && exit 0; sleep 5; done; echo {complaint} >&2; exit 1)")
}

/// Returns the command that prints `application/NAME` for each Application that the ApplicationSet `set` owns.
pub(crate) fn owned_by(set: &Application<'_>) -> String {
    let template = [
        "{{range .items}}{{$name := .metadata.name}}{{range .metadata.ownerReferences}}{{if eq .name ",
        &json!(set.object.name).to_string(),
        "}}application/{{println $name}}{{end}}{{end}}{{end}}",
    ];
    get(&format!("applications.argoproj.io {}", place(set.home, &set.object.namespace)), &template.concat())
}

pub(crate) fn patch(arguments: &str, content: &Value) -> String {
    format!("kubectl patch {arguments} {MANAGER} --type merge -p {}", word(&content.to_string()))
}

pub(crate) fn annotate(arguments: &str, annotation: &str) -> String {
    format!("kubectl annotate {arguments} {MANAGER} --overwrite {annotation}")
}

/// Applications that one call of kubectl can handle.
pub(crate) struct Batch {
    pub kind: Kind,
    goes: bool,
    pub members: Vec<usize>,
    pub arguments: String,
    place: String,
}

impl Batch {
    /// Returns the command after which the members apply nothing. Deleting a member that moves then deletes nothing else.
    pub fn stop(&self) -> String {
        patch(&self.arguments, &self.stopping())
    }

    /// Returns the command that deletes the members, and nothing else. It stops them again, in case a parent has resumed
    /// them. Some may be gone: an ApplicationSet deletes what leaves it, and the user may repeat the command.
    pub fn delete(&self) -> String {
        let (arguments, stop) = (&self.arguments, patch(&self.place, &self.stopping()));
        let cascade = if self.kind == Kind::ApplicationSet { " --cascade=orphan" } else { "" };
        format!(
            "left=$(kubectl get {arguments} --ignore-not-found -o name) && echo \"$left\" | xargs -r {stop} && \
             kubectl delete {arguments} --ignore-not-found{cascade}"
        )
    }

    fn stopping(&self) -> Value {
        let mut content = json!({ "metadata": { "annotations": { STOPPED: "true" } } });
        match self.kind {
            Kind::HelmRelease | Kind::Kustomization => content["spec"] = json!({ "suspend": true }),
            Kind::Application => content["spec"] = json!({ "syncPolicy": { "automated": null } }),
            Kind::ApplicationSet => content = json!({}),
        }
        let is_going_application = self.kind == Kind::Application && self.goes;
        if is_going_application {
            content["metadata"]["annotations"][SKIP_RECONCILE] = json!("true");
        }
        if self.kind == Kind::ApplicationSet || is_going_application {
            content["metadata"]["finalizers"] = Value::Null;
        }
        content
    }
}

/// Returns as few batches as possible. Parents come before their children.
pub(crate) fn batches(all: &[Application<'_>], chosen: impl IntoIterator<Item = usize>) -> Vec<Batch> {
    let mut batches = BTreeMap::<_, Vec<_>>::new();
    for at in chosen {
        let it = &all[at];
        let key = (ancestors(all, at).len(), &it.home.name, it.kind, &it.object.namespace, it.fate.goes());
        batches.entry(key).or_default().push(at);
    }
    let mut found = Vec::new();
    for ((.., kind, namespace, goes), members) in batches {
        let cluster = all[members[0]].home;
        let objects: Vec<_> = members.iter().map(|it| all[*it].object).collect();
        found.push(Batch {
            kind,
            goes,
            members,
            arguments: arguments(cluster, &objects),
            place: place(cluster, namespace),
        });
    }
    found
}
