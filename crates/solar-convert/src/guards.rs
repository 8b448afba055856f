//! What must hold before the steps change a cluster.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::application::{Application, Kind};
use crate::checkout::relative;
use crate::input::Object;
use crate::json::items;
use crate::kubectl::{SKIP_RECONCILE, batches, owned_by, word};
use crate::{File, Options, registries};

/// Returns why the edit in git could uninstall a workload, each with what to do. There are no steps until this is empty.
pub(crate) fn missing(all: &[Application<'_>], options: &Options) -> BTreeSet<String> {
    let (mut found, mut clusters) = (BTreeSet::new(), BTreeSet::new());
    let is_edited =
        |it: &&Application<'_>| !it.fate.goes() && it.children.iter().any(|it| all[*it].fate.goes());
    for parent in all.iter().filter(is_edited) {
        clusters.insert(&*parent.home.name);
        if parent.kind == Kind::ApplicationSet && !preserves(&parent.object.spec) {
            found.insert(format!(
                "{} on {} stays, and would delete the objects of each Application that leaves it. Set its \
                 syncPolicy.preserveResourcesOnDeletion, remove the finalizers of its template, and wait until the cluster has that",
                parent.object.title(),
                parent.home.name
            ));
        }
        let mut going = parent.children.iter().map(|it| &all[*it]).filter(|it| it.fate.goes());
        let preserved = items(&parent.object.spec["preservedFields"]["annotations"]);
        if parent.kind == Kind::ApplicationSet
            && !preserved.iter().any(|it| it == SKIP_RECONCILE)
            && let Some(child) =
                going.find(|it| it.object.metadata["finalizers"].to_string().contains("-delete-finalizer"))
        {
            found.insert(format!(
                "{} on {} stays, and could run the delete hooks of {} when that leaves it. Add {SKIP_RECONCILE} to its \
                 preservedFields.annotations, and wait until the cluster has that",
                parent.object.title(),
                parent.home.name,
                child.object.title()
            ));
        }
    }
    if !clusters.is_empty() && !options.all_clusters {
        found.insert(format!(
            "The steps remove applications from git, and protect them only on {}. Any other cluster that reads the same files \
             would uninstall them. Pass each such cluster, or first give it files of its own. Then confirm with --all-clusters",
            Vec::from_iter(clusters).join(", ")
        ));
    }
    found
}

/// Returns whether an ApplicationSet deletes its Applications without their objects.
fn preserves(spec: &Value) -> bool {
    spec["syncPolicy"]["preserveResourcesOnDeletion"] == true
        && !spec.to_string().contains("resources-finalizer")
}

/// Returns the command that lists those of `releases` that exist, and fails if there are any. `apply` would replace them.
pub(crate) fn names_are_free(releases: &[String], options: &Options) -> Option<String> {
    let arguments =
        format!("releases.solar.opendefense.cloud {} -n {}", releases.join(" "), word(&options.namespace));
    (!releases.is_empty()).then(|| are_missing(&arguments))
}

/// The same for the Registries and their bindings among the `files`. It reads their file, which the user may edit.
pub(crate) fn registries_are_free(files: &[File], options: &Options) -> Option<String> {
    let file = files.iter().find(|it| it.path.as_os_str() == registries::FILE)?;
    let path = word(&relative(&options.directory, &options.output.join(&file.path)));
    Some(format!("test ! -e {path} || {}", are_missing(&format!("-f {path}"))))
}

fn are_missing(arguments: &str) -> String {
    format!(
        "(taken=$(kubectl get {arguments} --ignore-not-found -o name) && echo \"$taken\" && test -z \"$taken\")"
    )
}

/// Returns the commands that fail if an application has changed since it was read. Its Release would undo that change.
/// A parent that is deleted would leave a new child behind.
pub(crate) fn nothing_has_changed(all: &[Application<'_>]) -> Vec<String> {
    let mut commands = Vec::new();
    for batch in batches(all, (0..all.len()).filter(|it| all[*it].fate.goes())) {
        let fields: &[&str] = match batch.kind {
            Kind::HelmRelease => &[".metadata.generation", ".status.lastAttemptedRevision"],
            Kind::Kustomization => &[".metadata.generation", ".status.lastAppliedRevision"],
            // Each write of the status raises the generation of an Application.
            Kind::Application => &[".status.operationState.startedAt"],
            Kind::ApplicationSet => {
                commands.extend(batch.members.iter().map(|it| has_same_children(all, &all[*it])));
                continue;
            }
        };
        let objects = batch.members.iter().map(|it| all[*it].object);
        let cells: Vec<_> =
            objects.flat_map(|object| fields.iter().map(move |it| cell(object, it))).collect();
        // Plain manifests as input have none of these fields.
        if cells.iter().any(Option::is_some) {
            let expected: Vec<_> = cells.iter().map(|it| it.as_deref().unwrap_or("<none>")).collect();
            let columns: Vec<_> = fields.iter().map(|it| format!("A:{it}")).collect();
            let command = format!(
                "kubectl get {} --no-headers -o custom-columns={}",
                batch.arguments,
                columns.join(",")
            );
            commands.push(prints(&command, &expected.join(" ")));
        }
    }
    commands
}

fn has_same_children(all: &[Application<'_>], set: &Application<'_>) -> String {
    let names: BTreeSet<_> =
        set.children.iter().map(|it| format!("application/{}", all[*it].object.name)).collect();
    prints(&owned_by(set), &Vec::from_iter(names).join(" "))
}

/// Returns a command that fails unless `command` prints the `expected` words.
fn prints(command: &str, expected: &str) -> String {
    format!(
        "test \"$(echo $({command}))\" = {} || (echo 'These objects have changed' >&2; exit 1)",
        word(expected)
    )
}

/// Returns what kubectl prints for a `field` below the metadata or the status.
fn cell(object: &Object, field: &str) -> Option<String> {
    let top = if field.starts_with(".metadata.") { &object.metadata } else { &object.status };
    match field.split('.').skip(2).fold(top, |value, key| &value[key]) {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}
