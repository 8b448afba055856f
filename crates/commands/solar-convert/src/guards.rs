//! What must hold before the steps change a cluster.

use std::collections::BTreeSet;

use serde_json::Value;
use solar_core::reporting::escape::word;

use crate::application::{Application, Kind};
use crate::checkout::relative;
use crate::input::Object;
use crate::json::items;
use crate::kubectl::{SKIP_RECONCILE, batches, get, owned_by};
use crate::{File, Options, registries};

/// Does to each line what [`solar_core::access::host::normalise`] does to the name of a host.
const NORMALISE: &str = r"tr A-Z a-z | sed -E 's,^[a-z]+://,,; s,/+$,,; s,:(443|80)$,,; s,^(index|registry-1)\.(docker\.io)(/v[12])?$,\2,'";

/// Returns why the edit in git could uninstall a workload, each with what to do. There are no steps until this is empty.
pub(crate) fn missing(all: &[Application<'_>], options: &Options) -> BTreeSet<String> {
    let losing = || all.iter().filter(|it| it.children.iter().any(|it| all[*it].fate.goes()));
    // After an incomplete edit, a parent creates a set again, and the corrected edit prunes it.
    let returns =
        |it: &&Application<'_>| it.kind == Kind::ApplicationSet && !(it.fate.goes() && it.parents.is_empty());
    let mut found: BTreeSet<_> = losing().filter(returns).flat_map(|it| dangers(all, it)).collect();
    let clusters: BTreeSet<_> = losing().filter(|it| !it.fate.goes()).map(|it| &*it.home.name).collect();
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

/// Returns the command that lists those of `releases` that exist, and fails if there are any. `apply` would replace them.
pub(crate) fn names_are_free(releases: &[String], options: &Options) -> Option<String> {
    let arguments =
        format!("releases.solar.opendefense.cloud {} -n {}", releases.join(" "), word(&options.namespace));
    (!releases.is_empty()).then(|| are_missing(&arguments))
}

/// The same for the Registries and their bindings among the `files`. It reads their file, which the user may edit.
/// It also lists each host that has a Registry, because a second one with other pull settings would block its Targets.
pub(crate) fn registries_are_free(files: &[File], options: &Options) -> Option<String> {
    let file = files.iter().find(|it| it.path.as_os_str() == registries::FILE)?;
    let path = word(&relative(&options.directory, &options.output.join(&file.path)));
    let host = "{{with .spec.hostname}}{{println .}}{{end}}";
    let stored = format!("registries.solar.opendefense.cloud -n {}", word(&options.namespace));
    Some(format!(
        "test ! -e {path} || ( {} && new=$(kubectl annotate --local -f {path} none- -o go-template={}) && old=$({}) && \
         ! printf %s \"$old\" | {NORMALISE} | grep -Fx -e \"$new\")",
        are_missing(&format!("-f {path}")),
        word(host),
        get(&stored, &["{{range .items}}", host, "{{end}}"].concat())
    ))
}

fn are_missing(arguments: &str) -> String {
    format!(
        "(taken=$(kubectl get {arguments} --ignore-not-found -o name) && echo \"$taken\" && test -z \"$taken\")"
    )
}

/// Returns the commands that fail if one of the `chosen` applications has changed since it was read. A Release would undo
/// that change, and the steps would not protect the new objects of a parent.
pub(crate) fn nothing_has_changed(
    all: &[Application<'_>],
    chosen: impl IntoIterator<Item = usize>,
) -> Vec<String> {
    let mut commands = Vec::new();
    for batch in batches(all, chosen) {
        let fields: &[&str] = match batch.kind {
            Kind::HelmRelease => &[".metadata.uid", ".metadata.generation", ".status.lastAttemptedRevision"],
            // A revision only counts as applied once its objects are healthy.
            Kind::Kustomization => &[
                ".metadata.uid",
                ".metadata.generation",
                ".status.lastAttemptedRevision",
                ".status.lastAppliedRevision",
            ],
            // Each write of the status raises the generation of an Application. A fix by hand is out of sync, or ignored.
            Kind::Application => &[
                ".metadata.uid",
                ".status.operationState.startedAt",
                ".status.sync.status",
                ".spec.syncPolicy.automated",
                ".spec.ignoreDifferences[*].kind",
                ".spec.ignoreDifferences[*].jsonPointers[*]",
            ],
            Kind::ApplicationSet => {
                commands.extend(batch.members.iter().map(|it| has_same_children(all, &all[*it])));
                continue;
            }
        };
        let objects = batch.members.iter().map(|it| all[*it].object);
        let cells: Vec<_> =
            objects.flat_map(|object| fields.iter().map(move |it| cell(object, it))).collect();
        // Plain manifests as input only have a spec.
        if cells
            .iter()
            .zip(fields.iter().cycle())
            .any(|(cell, field)| cell.is_some() && !field.starts_with(".spec."))
        {
            let expected: Vec<_> = cells.iter().map(|it| it.as_deref().unwrap_or("<none>")).collect();
            let columns: Vec<_> = fields.iter().map(|it| format!("A:{it}")).collect();
            let command = format!(
                "kubectl get {} --no-headers -o custom-columns={}",
                batch.arguments,
                word(&columns.join(","))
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
        "test \"$(set -f; echo $({command}))\" = {} || (echo 'These objects have changed' >&2; exit 1)",
        word(expected)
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
