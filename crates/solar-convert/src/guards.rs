//! What must hold before the steps change a cluster.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Options;
use crate::application::{Application, Fate, Kind};
use crate::input::Object;
use crate::kubectl::{batches, word};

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
    (!releases.is_empty()).then(|| {
        format!(
            "(taken=$(kubectl get releases.solar.opendefense.cloud {} -n {} --ignore-not-found -o name) && \
             echo \"$taken\" && test -z \"$taken\")",
            releases.join(" "),
            word(&options.namespace)
        )
    })
}

/// Returns the commands that fail if an application has changed since it was read. Its Release would undo that change.
pub(crate) fn nothing_has_changed(all: &[Application<'_>]) -> Vec<String> {
    let mut commands = Vec::new();
    for batch in batches(all, (0..all.len()).filter(|it| all[*it].fate == Fate::Moves)) {
        let fields: &[&str] = match batch.kind {
            Kind::HelmRelease => &[".metadata.generation", ".status.lastAttemptedRevision"],
            Kind::Kustomization => &[".metadata.generation", ".status.lastAppliedRevision"],
            // Each write of the status raises the generation of an Application.
            Kind::Application | Kind::ApplicationSet => &[".status.operationState.startedAt"],
        };
        let objects = batch.members.iter().map(|it| all[*it].object);
        let cells: Vec<_> =
            objects.flat_map(|object| fields.iter().map(move |it| cell(object, it))).collect();
        // Plain manifests as input have none of these fields.
        if cells.iter().any(Option::is_some) {
            let expected: Vec<_> = cells.iter().map(|it| it.as_deref().unwrap_or("<none>")).collect();
            let columns: Vec<_> = fields.iter().map(|it| format!("A:{it}")).collect();
            commands.push(format!(
                "test \"$(echo $(kubectl get {} --no-headers -o custom-columns={}))\" = {}",
                batch.arguments,
                columns.join(","),
                word(&expected.join(" "))
            ));
        }
    }
    commands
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
