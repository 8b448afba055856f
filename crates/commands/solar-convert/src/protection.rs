//! Builds the commands that keep a parent from pruning what leaves git.

use std::collections::{BTreeMap, BTreeSet};

use solar_core::reporting::escape::word;

use crate::application::{Application, Kind};
use crate::family::going_children;
use crate::input::Object;
use crate::kubectl::{annotate, arguments, batches, context, get, place};
use crate::scan::Sign;

/// Returns the annotation that keeps a parent of `kind` from pruning an object. An ApplicationSet has none.
fn annotation(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Kustomization => Some("kustomize.toolkit.fluxcd.io/prune=disabled"),
        Kind::Application => Some("argocd.argoproj.io/sync-options=Prune=false,Delete=false"),
        Kind::HelmRelease => Some("helm.sh/resource-policy=keep"),
        Kind::ApplicationSet => None,
    }
}

/// The kinds whose deletion loses data that no revert brings back. They often leave git with the folder of an application.
const WITH_DATA: [(&str, &str); 4] = [
    ("", "Namespace"),
    ("", "PersistentVolume"),
    ("", "PersistentVolumeClaim"),
    ("apiextensions.k8s.io", "CustomResourceDefinition"),
];

fn resource(kind: &str) -> String {
    kind.to_lowercase() + "s"
}

/// Returns the commands that protect the objects [with data](WITH_DATA) of the parent `at`.
pub(crate) fn of_data(all: &[Application<'_>], at: usize) -> Vec<String> {
    let parent = &all[at];
    let Some((annotation, child)) = annotation(parent.kind).zip(parent.children.first()) else {
        return Vec::new();
    };
    // The parent may be on another cluster than its objects.
    let cluster = all[*child].home;
    let everywhere = format!("--context {}", context(cluster));
    if parent.entries.is_empty() || !parent.has_inventory() {
        return vec![of_unlisted_data(parent, &everywhere, annotation)];
    }
    let mut names = BTreeMap::<_, BTreeSet<_>>::new();
    // kubectl would take any other name for a flag, and no object can have it.
    let is_valid = |name: &str| name.starts_with(|it: char| it.is_ascii_alphanumeric());
    for entry in
        parent.entries.iter().filter(|it| WITH_DATA.contains(&(&it.group, &it.kind)) && is_valid(&it.name))
    {
        let flags =
            if entry.namespace.is_empty() { everywhere.clone() } else { place(cluster, &entry.namespace) };
        names.entry((resource(&entry.kind), flags)).or_default().insert(word(&entry.name));
    }
    let commands = names.into_iter().map(|((resource, flags), names)| {
        annotate(&format!("{resource} {} {flags}", Vec::from_iter(names).join(" ")), annotation)
    });
    commands.collect()
}

/// Like [`of_data`], for a parent whose objects only the cluster knows. `flags` lead to that cluster.
fn of_unlisted_data(parent: &Application<'_>, flags: &str, annotation: &str) -> String {
    let Object { group, namespace, name, .. } = parent.object;
    if parent.kind != Kind::Application {
        let resources = WITH_DATA.map(|it| resource(it.1)).join(",");
        let labels = word(&format!("{group}/name={name},{group}/namespace={namespace}"));
        return annotate(&format!("{resources} -A -l {labels} {flags}"), annotation);
    }
    // kubectl wants the objects before the annotation, so xargs appends both.
    let template = [
        "{{range .status.resources}}{{if eq .kind ",
        &WITH_DATA.map(|it| format!("\"{}\"", it.1)).join(" "),
        r#"}}{{.kind}}/{{.name}} -n {{or .namespace "default"}} "#,
        annotation,
        "{{println}}{{end}}{{end}}",
    ];
    let list = get(&arguments(parent.home, &[parent.object]), &template.concat());
    format!("found=$({list}) && echo \"$found\" | xargs -rL1 {}", annotate(flags, "").trim_end())
}

/// Returns the edit without which `parent` could undo the protection of its data. Argo CD has all options in one annotation.
pub(crate) fn edit_in_git(parent: &Application<'_>) -> Option<String> {
    let has_data = parent.entries.iter().any(|it| WITH_DATA.contains(&(&it.group, &it.kind)));
    let may_have_options =
        parent.scan.as_ref().is_none_or(|it| it.has(Sign::ArgoOptions) || it.has(Sign::Incomplete));
    (parent.kind == Kind::Application && has_data && may_have_options).then(|| {
        format!(
            "In {}, add Prune=false to each Namespace, CRD and volume that has sync-options of its own",
            parent.object.title()
        )
    })
}

/// Returns the commands that protect all children of each parent that loses a child. Children often share a file.
pub(crate) fn of_children(all: &[Application<'_>], above: &BTreeSet<usize>) -> Vec<String> {
    let mut protected = BTreeMap::<_, BTreeSet<usize>>::new();
    for parent in above.iter().filter(|it| !going_children(all, **it).is_empty()).map(|it| &all[*it]) {
        let Some(annotation) = annotation(parent.kind) else { continue };
        let is_deleted = |it: &usize| all[*it].kind == Kind::ApplicationSet && above.contains(it);
        protected.entry(annotation).or_default().extend(parent.children.iter().filter(|it| !is_deleted(it)));
    }
    let mut commands = Vec::new();
    for (annotation, children) in protected {
        commands.extend(batches(all, children).iter().map(|it| annotate(&it.arguments, annotation)));
    }
    commands
}
