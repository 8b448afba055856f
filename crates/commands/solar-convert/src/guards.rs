//! What must hold before the steps change a cluster.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Options;
use crate::application::{Application, Fate, Kind};
use crate::family::is_edited;
use crate::input::Object;
use crate::json::{is_set, items};
use crate::kubectl::{Batch, SKIP_RECONCILE, batches};
use crate::leftover::Source;
use crate::script::call;

/// Returns why the edit in git could uninstall a workload, each with what to do. There are no steps until this is empty.
pub(crate) fn missing(
    all: &[Application<'_>],
    sources: &[Source<'_>],
    options: &Options,
) -> BTreeSet<String> {
    let losing = || all.iter().filter(|it| it.children.iter().any(|it| all[*it].fate.goes()));
    // After an incomplete edit, a parent creates a set again, and the corrected edit prunes it.
    let returns =
        |it: &&Application<'_>| it.kind == Kind::ApplicationSet && !(it.fate.goes() && it.parents.is_empty());
    let mut found: BTreeSet<_> = losing().filter(returns).flat_map(|it| dangers(all, it)).collect();
    let edited =
        losing().filter(|it| is_edited(it)).chain(sources.iter().filter_map(|it| Some(&all[it.parent?])));
    let clusters: BTreeSet<_> = edited.map(|it| &*it.home.name).collect();
    if !clusters.is_empty() && !options.all_clusters {
        found.insert(format!(
            "The steps remove applications from git, and protect them only on {}. Any other cluster that reads the same files \
             would uninstall them. Pass each such cluster, or first give it files of its own. Then confirm with --all-clusters",
            Vec::from_iter(clusters).join(", ")
        ));
    }
    found
}

/// Returns how the ApplicationSet `set` would harm the workload of an Application that it deletes.
fn dangers(all: &[Application<'_>], set: &Application<'_>) -> Vec<String> {
    let (spec, mut found) = (&set.object.spec, Vec::new());
    if spec["syncPolicy"]["preserveResourcesOnDeletion"] != true
        || spec.to_string().contains("resources-finalizer")
    {
        found.push(
            "delete the objects of its Applications. Set its syncPolicy.preserveResourcesOnDeletion, remove the finalizers of its template"
                .to_owned(),
        );
    }
    let has_hooks = |it: &&Application<'_>| {
        it.fate.goes() && it.object.metadata["finalizers"].to_string().contains("-delete-finalizer")
    };
    if !items(&spec["preservedFields"]["annotations"]).iter().any(|it| it == SKIP_RECONCILE)
        && let Some(child) = set.children.iter().map(|it| &all[*it]).find(has_hooks)
    {
        found.push(format!(
            "run the delete hooks of {}. Add {SKIP_RECONCILE} to its preservedFields.annotations",
            child.object.title()
        ));
    }
    let (title, cluster) = (set.object.title(), &set.home.name);
    found
        .iter()
        .map(|it| {
            format!("After the edit, {title} on {cluster} could {it}, and wait until the cluster has that")
        })
        .collect()
}

/// Returns the checks that the Flux of each cluster can run its Releases. No context reaches a remote destination of Argo CD.
pub(crate) fn flux_is_fit(all: &[Application<'_>]) -> Vec<String> {
    let local = all.iter().filter(|it| it.fate == Fate::Moves && it.destination == it.home.name);
    let clusters = solar_build::grouped(local.map(|it| (&it.home.name, it)));
    let mut calls = Vec::new();
    for moving in clusters.values() {
        let home = moving[0].home;
        let namespace = home.flux_namespace();
        calls.push(call(home, "sound_flux", [namespace]));
        let demanding: BTreeSet<_> =
            moving.iter().filter(|it| needs_flux_2_8(it)).map(|it| &it.name).collect();
        calls.extend((!demanding.is_empty()).then(|| call(home, "flux_2_8", demanding)));
        let logins: BTreeSet<_> =
            moving.iter().filter_map(|it| it.registry.as_ref()?["targetPullSecretName"].as_str()).collect();
        calls.extend(logins.into_iter().map(|it| call(home, "pull_secret", [namespace, it])));
    }
    calls
}

/// Returns whether an older Flux would refuse the release chart, although it runs the old object.
fn needs_flux_2_8(application: &Application<'_>) -> bool {
    application.spec["decryption"].is_object() || is_set(&application.spec["helm"]["healthCheckExprs"])
}

/// Returns the checks that none of the `chosen` applications has changed since it was read. A Release would undo that
/// change, and the steps would not protect the new objects of a parent.
pub(crate) fn nothing_has_changed(
    all: &[Application<'_>],
    chosen: impl IntoIterator<Item = usize>,
) -> Vec<String> {
    let mut calls = Vec::new();
    for batch in batches(all, chosen) {
        // The first field shows whether an object is stopped.
        let (stopped, fields): (_, &[&str]) = match batch.kind {
            Kind::HelmRelease => (
                "true",
                &[".spec.suspend", ".metadata.uid", ".metadata.generation", ".status.lastAttemptedRevision"],
            ),
            // A revision only counts as applied once its objects are healthy.
            Kind::Kustomization => (
                "true",
                &[
                    ".spec.suspend",
                    ".metadata.uid",
                    ".metadata.generation",
                    ".status.lastAttemptedRevision",
                    ".status.lastAppliedRevision",
                ],
            ),
            // Each write of the status raises the generation of an Application. A fix by hand is out of sync, or ignored.
            Kind::Application => (
                "<none>",
                &[
                    ".spec.syncPolicy.automated",
                    ".metadata.uid",
                    ".status.operationState.startedAt",
                    ".status.sync.status",
                    ".spec.ignoreDifferences[*].kind",
                    ".spec.ignoreDifferences[*].jsonPointers[*]",
                ],
            ),
            Kind::ApplicationSet => {
                calls.extend(batch.members.iter().map(|it| has_same_children(all, it)));
                continue;
            }
        };
        calls.push(has_same_cells(&batch, stopped, fields));
    }
    calls
}

fn has_same_cells(batch: &Batch<'_>, stopped: &str, fields: &[&str]) -> String {
    let objects = || batch.members.iter().map(|it| it.object);
    // Plain manifests as input only have a spec.
    let is_live = objects()
        .any(|object| fields.iter().any(|it| !it.starts_with(".spec.") && cell(object, it).is_some()));
    let columns: Vec<_> = fields[1..].iter().map(|it| format!("A:{it}")).collect();
    let mut arguments = batch.address();
    arguments.truncate(2);
    arguments.extend([fields[0].to_owned(), stopped.to_owned(), columns.join(",")]);
    for object in objects() {
        let cells = fields
            .iter()
            .filter(|_| is_live)
            .map(|it| cell(object, it).unwrap_or_else(|| "<none>".to_owned()));
        let row = cells.collect::<Vec<_>>().join(" ");
        arguments.extend([object.name.clone(), row.split_ascii_whitespace().collect::<Vec<_>>().join(" ")]);
    }
    call(batch.home, "unchanged", arguments)
}

fn has_same_children(all: &[Application<'_>], set: &Application<'_>) -> String {
    let names: BTreeSet<_> =
        set.children.iter().map(|it| format!("application/{}", all[*it].object.name)).collect();
    call(
        set.home,
        "same_children",
        [&set.object.namespace, &set.object.name, &Vec::from_iter(names).join(" ")],
    )
}

/// Returns what kubectl prints for a `field`, in which `[*]` stands for all items of a list.
fn cell(object: &Object, field: &str) -> Option<String> {
    let mut keys = field.split('.').skip(1);
    let mut values = vec![match keys.next()? {
        "metadata" => &object.metadata,
        "spec" => &object.spec,
        _ => &object.status,
    }];
    for key in keys {
        values = match key.strip_suffix("[*]") {
            Some(list) => values.into_iter().flat_map(|it| items(&it[list])).collect(),
            None => values.into_iter().filter_map(|it| it.get(key)).collect(),
        };
    }
    (!values.is_empty()).then(|| values.into_iter().map(as_in_go).collect::<Vec<_>>().join(","))
}

fn as_in_go(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Object(map) => {
            let pairs: BTreeSet<_> = map.iter().map(|(key, it)| format!("{key}:{}", as_in_go(it))).collect();
            format!("map[{}]", Vec::from_iter(pairs).join(" "))
        }
        other => other.to_string(),
    }
}
