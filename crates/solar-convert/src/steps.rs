//! Prints the commands that hand the applications over, in an order in which no tool deletes an object.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::application::{Application, Fate, Kind};
use crate::checkout::relative;
use crate::family::ancestors;
use crate::input::Object;
use crate::json::{is_set, text};
use crate::output::one_line;
use crate::{LABEL, Options, argo, order, slug};

/// kustomize-controller undoes the edits of kubectl, except those of this manager.
const MANAGER: &str = "--field-manager=flux-client-side-apply";

/// Returns `text` as one word of a command.
pub(crate) fn word(text: &str) -> String {
    let is_plain =
        !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "/._-:@=".contains(it));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

fn command(line: &str) -> String {
    format!("  $ {}", one_line(line))
}

fn advice(line: &str) -> String {
    format!("  - {}", one_line(line))
}

/// Returns the arguments of kubectl for `objects`, which share the kind and the namespace.
fn arguments(context: &str, objects: &[&Object]) -> String {
    let names: Vec<_> = objects.iter().map(|it| word(&it.name)).collect();
    let (resource, namespace) = (objects[0].resource(), word(&objects[0].namespace));
    format!("{resource} {} -n {namespace} --context {}", names.join(" "), word(context))
}

fn patch(arguments: &str, content: &Value) -> String {
    format!("kubectl patch {arguments} {MANAGER} --type merge -p {}", word(&content.to_string()))
}

/// Returns the patch after which an object applies nothing, and deletes nothing when it is deleted.
fn stop(kind: Kind, goes: bool) -> Value {
    match kind {
        Kind::HelmRelease | Kind::Kustomization => json!({ "spec": { "suspend": true } }),
        Kind::Application if goes => {
            json!({ "metadata": { "finalizers": null }, "spec": { "syncPolicy": { "automated": null } } })
        }
        Kind::Application => json!({ "spec": { "syncPolicy": { "automated": null } } }),
        Kind::ApplicationSet => json!({ "metadata": { "finalizers": null } }),
    }
}

/// Returns the kind and the arguments of kubectl for as few calls as possible. Parents come before their children.
fn batches(all: &[Application<'_>], chosen: impl IntoIterator<Item = usize>) -> Vec<(Kind, bool, String)> {
    let mut batches = BTreeMap::<_, Vec<_>>::new();
    for at in chosen {
        let it = &all[at];
        let key = (&it.home.name, ancestors(all, at).len(), it.kind, &it.object.namespace, it.fate.goes());
        batches.entry(key).or_default().push(it.object);
    }
    batches
        .into_iter()
        .map(|((context, _, kind, _, goes), objects)| (kind, goes, arguments(context, &objects)))
        .collect()
}

pub(crate) fn write(all: &[Application<'_>], options: &Options) -> String {
    let going: BTreeSet<_> = (0..all.len()).filter(|it| all[*it].fate.goes()).collect();
    if going.is_empty() {
        return String::new();
    }
    let above: BTreeSet<_> = going.iter().flat_map(|it| ancestors(all, *it)).collect();
    let mut staying: Vec<_> = above.difference(&going).copied().collect();
    staying.sort_by_key(|it| std::cmp::Reverse(ancestors(all, *it).len()));
    let namespace = word(&options.namespace);
    let files = format!("-R -f {} -n {namespace}", word(&relative(&options.directory, &options.output)));
    let push = word(options.push.as_deref().unwrap_or("oci://REGISTRY/PATH"));
    let targets: BTreeSet<_> = all.iter().filter(|it| it.fate == Fate::Moves).map(|it| &it.target).collect();
    let labels = targets.iter().map(|it| {
        command(&format!("kubectl label targets.solar.opendefense.cloud {it} -n {namespace} {LABEL}={it}"))
    });
    let stopping = |chosen: Vec<usize>| -> Vec<String> {
        let batches = batches(all, chosen).into_iter();
        batches.map(|(kind, goes, arguments)| command(&stop_command(kind, goes, &arguments))).collect()
    };
    let deleted = batches(all, going.iter().copied().filter(|it| all[*it].kind != Kind::ApplicationSet));
    let delete = |(kind, _, arguments): &(Kind, bool, String)| {
        command(&format!("{} && kubectl delete {arguments}", patch(arguments, &stop(*kind, true))))
    };
    let steps = [
        ("Label the Targets, which `connect` has created", labels.collect()),
        (
            "Check that the Releases build, and read the warnings. Let no pipeline apply them yet",
            vec![command(&format!("solar-controller apply {files} --push {push} --dry-run"))],
        ),
        (
            "Stop the parents, which would create their children again, and protect their Namespaces",
            [stopping(above.iter().copied().collect()), protect(all, &staying)].concat(),
        ),
        (
            "Stop the applications. Their workloads keep running",
            stopping(going.difference(&above).copied().collect()),
        ),
        (
            "Let the Releases take over",
            vec![command(&format!("solar-controller apply {files} --push {push} --wait"))],
        ),
        (
            "Delete the old objects. Once they are stopped, that deletes nothing else",
            deleted.iter().map(delete).collect(),
        ),
        (
            "Edit git for the named clusters only, and push. Any other cluster uninstalls what it loses. Keep each Namespace, and each folder that a Release or its overlay names",
            edits(all, &staying),
        ),
        (
            "Resume the parents, only after that push. One that still has a child would create it again, and uninstall it later",
            staying.iter().flat_map(|it| resume(all, *it, options)).collect(),
        ),
    ];
    let mut text =
        "\nNothing has changed on any cluster. Take these steps in order, and stop if a command fails.\n"
            .to_owned();
    for (number, (title, lines)) in steps.iter().filter(|it| !it.1.is_empty()).enumerate() {
        text.extend([format!("\n{}. {title}:\n", number + 1), lines.join("\n"), "\n".to_owned()]);
    }
    text
}

fn stop_command(kind: Kind, goes: bool, arguments: &str) -> String {
    let stopped = patch(arguments, &stop(kind, goes));
    if kind != Kind::ApplicationSet {
        return stopped;
    }
    // Nothing suspends an ApplicationSet.
    let copy = format!("{}.saved", slug(arguments, 63));
    format!(
        "(set -C; kubectl get {arguments} -o yaml > {copy}) && {stopped} && kubectl delete {arguments} --cascade=orphan"
    )
}

/// Returns the commands that keep the `staying` parents from pruning a Namespace, which often leaves git with its application.
fn protect(all: &[Application<'_>], staying: &[usize]) -> Vec<String> {
    let line = |parent: &Application<'_>| {
        let annotation = match parent.kind {
            Kind::Kustomization => "kustomize.toolkit.fluxcd.io/prune=disabled",
            Kind::Application => "argocd.argoproj.io/sync-options=Prune=false,Delete=false",
            Kind::HelmRelease | Kind::ApplicationSet => "helm.sh/resource-policy=keep",
        };
        let found = parent.entries.iter().filter(|it| it.kind == "Namespace" && it.group.is_empty());
        let names: BTreeSet<_> = found
            .clone()
            .filter(|it| it.name.starts_with(|it: char| it.is_ascii_alphanumeric()))
            .map(|it| word(&it.name))
            .collect();
        // Older versions of Flux record no objects for a HelmRelease.
        let is_unknown = parent.entries.is_empty() && parent.kind != Kind::ApplicationSet;
        let is_remote = parent.destination != parent.home.name && !names.is_empty();
        if is_unknown || is_remote || names.len() < found.count() {
            return Some(advice(&format!(
                "Annotate each Namespace of {} on {} with {annotation}",
                parent.object.title(),
                parent.target
            )));
        }
        let (names, context) = (Vec::from_iter(names).join(" "), word(&parent.home.name));
        (!names.is_empty()).then(|| {
            command(&format!(
                "kubectl annotate namespaces {names} --context {context} {MANAGER} --overwrite {annotation}"
            ))
        })
    };
    staying.iter().filter_map(|it| line(&all[*it])).collect()
}

/// Returns the edits in git that must come before the `staying` parents are resumed.
fn edits(all: &[Application<'_>], staying: &[usize]) -> Vec<String> {
    let gone = |among: &mut dyn Iterator<Item = &usize>| {
        among
            .filter(|it| all[**it].fate.goes())
            .map(|it| all[*it].object.title())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let mut edits = BTreeMap::<String, BTreeSet<&str>>::new();
    for parent in staying.iter().map(|it| &all[*it]) {
        let (children, spec) = (gone(&mut parent.children.iter()), &parent.object.spec);
        let path = [&spec["path"], &spec["source"]["path"]]
            .into_iter()
            .find(|it| is_set(it))
            .map(|it| format!(" in {}", text(it)));
        if !children.is_empty() {
            let edit =
                format!("From {}{}, remove {children}", parent.object.title(), path.unwrap_or_default());
            edits.entry(edit).or_default().insert(&parent.home.name);
        }
    }
    // Clusters often share a file, and the parent on the other cluster would prune what leaves it.
    let going: BTreeSet<_> = all.iter().filter(|it| it.fate.goes()).map(|it| it.object.title()).collect();
    for kept in all.iter().filter(|it| !it.fate.goes() && !it.parents.is_empty()) {
        let title = kept.object.title();
        if going.contains(&title) {
            let edit = format!("Keep {title} in git for the clusters where it stays, or they uninstall it");
            edits.entry(edit).or_default().insert(&kept.home.name);
        }
    }
    for (waiting, named) in all.iter().zip(order::dependencies(all)).filter(|it| !it.0.fate.goes()) {
        let named = gone(&mut named.iter());
        if !named.is_empty() {
            let edit = format!("From dependsOn of {}, remove {named}", waiting.object.title());
            edits.entry(edit).or_default().insert(&waiting.home.name);
        }
    }
    edits
        .into_iter()
        .map(|(edit, clusters)| advice(&format!("{edit} ({})", Vec::from_iter(clusters).join(", "))))
        .collect()
}

/// Returns the lines that resume the parent `at`, unless it was not running before.
fn resume(all: &[Application<'_>], at: usize, options: &Options) -> Vec<String> {
    let parent = &all[at];
    let (object, context) = (parent.object, &parent.home.name);
    let own = arguments(context, &[object]);
    let content = match (parent.kind, argo::automated(&object.spec)) {
        (Kind::ApplicationSet, _) if parent.children.iter().all(|it| all[*it].fate.goes()) => {
            return Vec::new();
        }
        (Kind::ApplicationSet, _) => {
            return vec![advice(&format!(
                "Apply the edited {} on {context} again, unless a parent does",
                object.title()
            ))];
        }
        (Kind::Application, Some(automated)) => {
            json!({ "spec": { "syncPolicy": { "automated": automated } } })
        }
        (Kind::HelmRelease | Kind::Kustomization, _) if object.spec["suspend"] != true => {
            json!({ "spec": { "suspend": null } })
        }
        _ => return Vec::new(),
    };
    let resume = patch(&own, &content);
    let (title, mut lines) = (object.title(), Vec::new());
    // Its own parent is still stopped, so its spec is the old one, which may list the children.
    if !parent.parents.is_empty() && parent.children.iter().any(|it| all[*it].fate.goes()) {
        lines.push(advice(&format!(
            "If you have edited the spec of {title}, such as its values, first make that edit on {context}, too"
        )));
    }
    let Some(fetched) = &parent.fetched else {
        lines.push(advice(&format!("Wait until the source of {title} on {context} has your edit. Then:")));
        lines.push(command(&resume));
        return lines;
    };
    let commit =
        format!("\"$(git -C {} rev-parse HEAD)\"", word(&relative(&options.directory, &fetched.root)));
    let condition = word(&format!("--for=jsonpath={{{}}}={}", fetched.field, fetched.prefix));
    // If the source still has the commit that `convert` has seen, the edit is missing.
    let seen = &fetched.commit;
    let has_edit = parent.children.iter().any(|it| all[*it].fate.goes()) && !seen.is_empty();
    let guard = if has_edit { format!("test {commit} != {} && ", word(seen)) } else { String::new() };
    let source = arguments(context, &[fetched.object]);
    let wait = format!("kubectl wait {source} {condition}{commit} --timeout=15m");
    lines.push(command(&format!("{guard}{wait} && {resume}")));
    lines
}
