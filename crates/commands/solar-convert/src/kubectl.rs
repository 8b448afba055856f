//! Groups the applications for calls of kubectl, and knows the patches that stop and start them.

use serde_json::{Value, json};
use solar_build::grouped;
use solar_core::reporting::escape::word;

use crate::application::{Application, Kind};
use crate::family::ancestors;
use crate::input::{Cluster, Object};
use crate::progress::STOPPED;

/// Unless an Application has this annotation, Argo CD restores the finalizers that run its delete hooks.
pub(crate) const SKIP_RECONCILE: &str = "argocd.argoproj.io/skip-reconcile";

/// Returns the arguments of kubectl for `object`, for a message.
pub(crate) fn arguments(cluster: &Cluster, object: &Object) -> String {
    let file = cluster.kubeconfig.as_ref().map(|it| format!(" --kubeconfig {}", word(&it.to_string_lossy())));
    let [name, namespace, context] = [&object.name, &object.namespace, &cluster.name].map(|it| word(it));
    format!("{} {name} -n {namespace} --context {context}{}", object.resource(), file.unwrap_or_default())
}

/// Returns the namespace, the resource and the name, as the functions of the scripts take them.
pub(crate) fn address(object: &Object) -> [String; 3] {
    [object.namespace.clone(), object.resource(), object.name.clone()]
}

/// Returns whether an object can have `name`. kubectl could take any other text for a flag.
pub(crate) fn is_name(name: &str) -> bool {
    name.starts_with(|it: char| it.is_ascii_alphanumeric())
}

/// Returns the patch after which `application` applies nothing. If it goes, deleting it then deletes nothing else.
pub(crate) fn stopping(application: &Application<'_>, run: &str) -> Value {
    let mut content = json!({ "metadata": { "annotations": { STOPPED: run } } });
    match application.kind {
        Kind::HelmRelease | Kind::Kustomization => content["spec"] = json!({ "suspend": true }),
        Kind::Application => content["spec"] = json!({ "syncPolicy": { "automated": null } }),
        Kind::ApplicationSet => content = json!({ "metadata": { "finalizers": null } }),
    }
    if application.kind == Kind::Application && application.fate.goes() {
        content["metadata"]["annotations"][SKIP_RECONCILE] = json!("true");
        content["metadata"]["finalizers"] = Value::Null;
    }
    content
}

/// Returns the patch that takes [`stopping`] back.
pub(crate) fn starting(application: &Application<'_>) -> Value {
    fn earlier(patch: &Value, object: &Value) -> Value {
        let Some(fields) = patch.as_object() else { return object.clone() };
        Value::Object(fields.iter().map(|(key, it)| (key.clone(), earlier(it, &object[key]))).collect())
    }
    let (patch, object) = (stopping(application, ""), application.object);
    let mut content = json!({ "metadata": earlier(&patch["metadata"], &object.metadata) });
    if application.kind != Kind::ApplicationSet {
        content["metadata"]["annotations"][STOPPED] = Value::Null;
        content["spec"] = earlier(&patch["spec"], &object.spec);
    }
    content
}

/// Applications that one call of kubectl can handle.
pub(crate) struct Batch<'a> {
    pub home: &'a Cluster,
    pub kind: Kind,
    pub members: Vec<&'a Application<'a>>,
}

impl Batch<'_> {
    /// Returns the namespace, the resource and all names.
    pub fn address(&self) -> Vec<String> {
        let others = self.members[1..].iter().map(|it| it.object.name.clone());
        address(self.members[0].object).into_iter().chain(others).collect()
    }

    /// Returns the patch that stops the members, followed by their address.
    pub fn stopping(&self, run: &str) -> Vec<String> {
        [vec![stopping(self.members[0], run).to_string()], self.address()].concat()
    }
}

/// Returns as few batches as possible. Parents come before their children.
pub(crate) fn batches<'a>(
    all: &'a [Application<'a>],
    chosen: impl IntoIterator<Item = usize>,
) -> Vec<Batch<'a>> {
    let with_key = |at: usize| {
        let it = &all[at];
        ((ancestors(all, at).len(), &it.home.name, it.kind, &it.object.namespace, it.fate.goes()), it)
    };
    grouped(chosen.into_iter().map(with_key))
        .into_values()
        .map(|members| Batch { home: members[0].home, kind: members[0].kind, members })
        .collect()
}
