//! Builds the commands of kubectl that the steps print.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::application::{Application, Kind};
use crate::family::ancestors;
use crate::input::Object;
use crate::progress::STOPPED;

/// kustomize-controller undoes the edits of kubectl, except those of this manager.
const MANAGER: &str = "--field-manager=flux-client-side-apply";

/// Returns `text` as one word of a command.
pub(crate) fn word(text: &str) -> String {
    let is_plain =
        !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "/._-:@=".contains(it));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Returns the arguments for `objects`, which share the kind and the namespace.
pub(crate) fn arguments(context: &str, objects: &[&Object]) -> String {
    let names: Vec<_> = objects.iter().map(|it| word(&it.name)).collect();
    let (resource, namespace) = (objects[0].resource(), word(&objects[0].namespace));
    format!("{resource} {} -n {namespace} --context {}", names.join(" "), word(context))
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
}

impl Batch {
    /// Returns the command after which the members apply nothing. Deleting a member that moves then deletes nothing else.
    pub fn stop(&self) -> String {
        let mut content = json!({ "metadata": { "annotations": { STOPPED: "true" } } });
        match self.kind {
            Kind::HelmRelease | Kind::Kustomization => content["spec"] = json!({ "suspend": true }),
            Kind::Application => content["spec"] = json!({ "syncPolicy": { "automated": null } }),
            Kind::ApplicationSet => content = json!({}),
        }
        if self.kind == Kind::ApplicationSet || self.kind == Kind::Application && self.goes {
            content["metadata"]["finalizers"] = Value::Null;
        }
        patch(&self.arguments, &content)
    }
}

/// Returns as few batches as possible. Parents come before their children.
pub(crate) fn batches(all: &[Application<'_>], chosen: impl IntoIterator<Item = usize>) -> Vec<Batch> {
    let mut batches = BTreeMap::<_, Vec<_>>::new();
    for at in chosen {
        let it = &all[at];
        let key = (&it.home.name, ancestors(all, at).len(), it.kind, &it.object.namespace, it.fate.goes());
        batches.entry(key).or_default().push(at);
    }
    let mut found = Vec::new();
    for ((context, _, kind, _, goes), members) in batches {
        let objects: Vec<_> = members.iter().map(|it| all[*it].object).collect();
        found.push(Batch { kind, goes, members, arguments: arguments(context, &objects) });
    }
    found
}

/// Returns a command that waits until `parent` no longer creates any of `children`, and fails after five minutes.
/// While it waits, it prints the remaining children, and repeats the commands `meanwhile`, which may fail.
pub(crate) fn until_dropped(
    all: &[Application<'_>],
    parent: usize,
    children: &BTreeSet<usize>,
    meanwhile: &[String],
) -> String {
    let parent = &all[parent];
    let template = match parent.kind {
        Kind::HelmRelease | Kind::Kustomization => {
            "{{range .status.inventory.entries}}{{println .id}}{{end}}"
        }
        Kind::Application | Kind::ApplicationSet => {
            "{{range .status.resources}}{{if not .requiresPruning}}{{.namespace}}_{{.name}}_{{.group}}_{{.kind}}\
             {{println}}{{end}}{{end}}"
        }
    };
    let pattern = |at: &usize| {
        let Object { namespace, name, group, kind, .. } = all[*at].object;
        format!("-e {}", word(&format!("{namespace}_{name}_{group}_{kind}")))
    };
    let patterns = children.iter().map(pattern).collect::<Vec<_>>().join(" ");
    let (own, template) = (arguments(&parent.home.name, &[parent.object]), word(template));
    let meanwhile: String = meanwhile.iter().flat_map(|it| [it.as_str(), " >/dev/null 2>&1; "]).collect();
    format!(
        "(for try in $(seq 60); do ids=$(kubectl get {own} -o go-template={template}) || exit; \
         echo \"$ids\" | grep -Fx {patterns} || exit 0; {meanwhile}sleep 5; done; exit 1)"
    )
}
