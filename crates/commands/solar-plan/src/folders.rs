//! Builds the folders and values files of Releases as `build` does, without a push.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use solar_api::names::{SOURCE_FILE_ANNOTATION, SOURCE_FOLDER_ANNOTATION};
use solar_api::{Registry, Release};
use solar_build::{BuildResult, NO_PREFIX, Object, Prefix, Sources};
use solar_core::access::hostname::Hostname;
use solar_core::naming::object::ObjectName;
use solar_explain::escape;
use solar_fleet::{Raw, Source};
use solar_terminal::interruption::interruptible;

use super::{Place, Request, as_one_error};

/// The objects for a plan.
#[derive(Default)]
pub struct Prepared {
    /// The manifests, as `build` would print them.
    pub objects: Vec<Object>,
    /// What may be a mistake.
    pub warnings: Vec<String>,
    /// Why workloads may change in a way that the plan does not show.
    pub doubts: Vec<String>,
}

/// A Release whose chart is made of a folder.
#[derive(Clone, Debug)]
struct Built {
    name: ObjectName,
    unique_name: String,
    target_namespace: Option<String>,
    folder: String,
    file: Option<String>,
    prefix: Prefix,
}

impl Built {
    fn of(name: ObjectName, release: &Release) -> Option<Self> {
        let annotation = |key| release.annotations().get(key).cloned();
        let unique_name = release.spec.unique_name.clone()?;
        Some(Self {
            prefix: Prefix::of_address(&release.spec.chart.as_ref()?.url, &name.namespace, &unique_name)?,
            name,
            unique_name,
            target_namespace: release.spec.target_namespace.clone(),
            folder: annotation(SOURCE_FOLDER_ANNOTATION)?,
            file: annotation(SOURCE_FILE_ANNOTATION),
        })
    }
}

/// A Release on the management cluster.
struct Stored {
    unique_name: Option<String>,
    built: Option<Built>,
}

pub(super) fn name_of(object: &Object, namespace: &str) -> ObjectName {
    let text = |key: &str| object.value["metadata"][key].as_str().filter(|it| !it.is_empty());
    ObjectName::new(text("namespace").unwrap_or(namespace), text("name").unwrap_or_default())
}

/// Returns the objects as `build` would print them.
pub(super) async fn build(
    request: &Request<'_>,
    sources: &Sources,
    client: &Client,
    namespace: &str,
) -> Result<Prepared, String> {
    let place = Place { namespace: request.namespace, ..Place::default() };
    let outcome = interruptible(|cancel| Ok(request.folders.build(sources, place, cancel)));
    prepare_built(outcome.map_err(as_one_error)?, request.push, client, namespace).await.map_err(as_one_error)
}

/// Gives built charts their addresses below `push`, and compares their Releases with the stored ones.
///
/// # Errors
/// Those of the build, and one for each Release whose workload a new name would uninstall.
pub async fn prepare_built(
    outcome: BuildResult,
    push: Option<&Hostname>,
    client: &Client,
    namespace: &str,
) -> Result<Prepared, Vec<String>> {
    let (mut objects, root) = (outcome.objects?, outcome.root.unwrap_or_default());
    let mut warnings: Vec<_> =
        outcome.warnings.iter().chain(&outcome.unfrozen).map(|it| escape::line(it)).collect();

    let with_chart = objects.iter().filter(|it| it.chart.is_some());
    let stored = stored(client, with_chart.map(|it| name_of(it, namespace).namespace.to_string()).collect())
        .await
        .map_err(|why| vec![why])?;
    let releases = objects.iter().filter(|it| it.value["kind"] == "Release");
    let wanted: BTreeSet<_> = releases.map(|it| name_of(it, namespace)).collect();
    let stored_built: Vec<&Built> = stored.values().filter_map(|it| it.built.as_ref()).collect();
    let is_missing = |it: &&Built| !wanted.contains(&it.name) && has_left_its_file(it, &root, namespace);
    let vanished: Vec<&Built> = stored_built.iter().copied().filter(is_missing).collect();

    let prefix = match push.filter(|_| objects.iter().any(|it| it.chart.is_some())) {
        Some(push) => Some(prefix(push, &objects, client, namespace).await),
        None => None,
    };
    let (mut errors, mut lacks_prefix) = (Vec::new(), false);
    let mut built = Vec::new();
    for object in objects.iter_mut().filter(|it| it.chart.is_some()) {
        let name = name_of(object, namespace);
        let neighbour = || stored_built.iter().copied().find(|it| it.name.namespace == name.namespace);
        let known =
            stored.get(&name).and_then(|it| it.built.as_ref()).or_else(neighbour).map(|it| it.prefix.clone());
        match prefix.clone().or(known) {
            Some(prefix) => object.set_prefix(&prefix),
            None => lacks_prefix = true,
        }
        let release = serde_json::from_value(object.value.clone()).ok();
        built.extend(
            release.and_then(|release| Built::of(name, &release)).map(|it| (it, object.file.clone())),
        );
    }
    let all: Vec<_> = built.iter().map(|(it, _)| it).collect();
    let mut doubts = Vec::new();
    for (new, file) in built.iter().filter(|(it, _)| !stored.contains_key(&it.name)) {
        for old in vanished.iter().filter(|old| old.name.namespace == new.name.namespace) {
            let Built { name, unique_name, .. } = old;
            if *unique_name == new.unique_name {
                doubts.push(format!(
                    "Release {} takes over the workload of Release {name} once that is deleted, with changes that this plan does \
                     not show",
                    new.name
                ));
            } else if old.target_namespace == new.target_namespace && !root.join(&old.folder).exists() {
                warnings.push(format!(
                    "the file and the folder of Release {name} are gone. If {} is its new name, add `uniqueName: {unique_name}`, \
                     or its workload is uninstalled",
                    new.name
                ));
            }
        }
        errors.extend(renamed_from(new, &vanished, &all).map(|old| {
            format!(
                "{file}: Release {} takes the place of Release {}, whose workload would be uninstalled. To keep it, add \
                 `uniqueName: {}` to the spec. To replace it, delete Release {} first",
                new.name, old.name, old.unique_name, old.name
            )
        }));
    }
    for (new, file) in &built {
        let running = stored.get(&new.name).and_then(|it| it.unique_name.as_ref());
        errors.extend(running.filter(|it| **it != new.unique_name).map(|running| {
            format!(
                "{file}: Release {} would get another unique name: add `uniqueName: {running}` to the spec",
                new.name
            )
        }));
    }
    if lacks_prefix {
        warnings.push(format!(
            "the registry for the charts of folders is not known, so {NO_PREFIX} stands for it: add --push"
        ));
    }
    if errors.is_empty() { Ok(Prepared { objects, warnings, doubts }) } else { Err(errors) }
}

/// Returns a warning for each of the `new` Releases that seems to be one of the `old` ones with another name.
pub(super) fn renames(old: &[Object], new: &[Object], namespace: &str) -> Vec<String> {
    let [old, new] = [old, new].map(|objects| {
        let built =
            |it: &Object| Built::of(name_of(it, namespace), &serde_json::from_value(it.value.clone()).ok()?);
        objects.iter().filter(|it| it.chart.is_some()).filter_map(built).collect::<Vec<_>>()
    });
    let lacks = |all: &[Built], wanted: &Built| all.iter().all(|it| it.name != wanted.name);
    let (vanished, all): (Vec<_>, Vec<_>) =
        (old.iter().filter(|it| lacks(&new, it)).collect(), new.iter().collect());
    let warning = |new: &Built| {
        let Built { name, unique_name, .. } = renamed_from(new, &vanished, &all)?;
        Some(format!(
            "if Release {} is the new name of Release {name}, add `uniqueName: {unique_name}` to its spec to keep the workload",
            new.name
        ))
    };
    new.iter().filter(|it| lacks(&old, it)).filter_map(warning).collect()
}

/// Returns the prefix for `push`. If the manifests lack its Registry, that may be stored in `namespace`, where a team may not read it.
async fn prefix(push: &Hostname, objects: &[Object], client: &Client, namespace: &str) -> Prefix {
    if let Some(prefix) = Prefix::in_registry(push, objects.iter().map(|it| &it.value)) {
        return prefix;
    }
    let stored = Api::<Registry>::namespaced(client.clone(), namespace).list(&ListParams::default()).await;
    let stored: Vec<_> = stored.into_iter().flatten().map(|it| json!(it)).collect();
    Prefix::in_registry(push, stored.iter()).unwrap_or_else(|| Prefix::nested(push))
}

/// Returns all Releases in `namespaces`.
async fn stored(
    client: &Client,
    namespaces: BTreeSet<String>,
) -> Result<BTreeMap<ObjectName, Stored>, String> {
    let found = RefCell::new(BTreeMap::new());
    for namespace in namespaces {
        let source = Source::new(client.clone(), Some(&namespace));
        let keep = |_, raw: &Raw| {
            let release = raw.parse::<Release>().ok();
            let built = release.as_ref().and_then(|it| Built::of(raw.name(), it));
            let unique_name = release.and_then(|it| it.spec.unique_name.or(it.status?.effective_unique_name));
            found.borrow_mut().insert(raw.name(), Stored { unique_name, built });
        };
        source.list(&["Release"], keep).await;
        if let Some(Err(gap)) = source.into_snapshot().listing("Release") {
            return Err(format!(
                "cannot list the Releases in namespace {namespace}: {}",
                gap.describe("Release")
            ));
        }
    }
    Ok(found.into_inner())
}

/// Returns whether the file that `release` came from no longer has it. A plan may be for only some of the files.
fn has_left_its_file(release: &Built, root: &Path, namespace: &str) -> bool {
    let path = release.file.as_ref().and_then(|file| root.join(file).canonicalize().ok());
    let Some(path) = path.filter(|path| path.starts_with(root) && path.is_file()) else { return true };
    let objects = Sources::list(&[path], false).and_then(|it| it.objects()).unwrap_or_default();
    !objects.iter().any(|it| it.value["kind"] == "Release" && name_of(it, namespace) == release.name)
}

/// Returns the Release among the `vanished` that `new` replaces, unless one of `all` takes over its workload.
fn renamed_from<'a>(new: &Built, vanished: &[&'a Built], all: &[&Built]) -> Option<&'a Built> {
    let is_heir = |heir: &Built, old: &Built| {
        (&heir.name.namespace, &heir.unique_name) == (&old.name.namespace, &old.unique_name)
    };
    if vanished.iter().any(|old| is_heir(new, old)) {
        return None;
    }
    vanished.iter().copied().find(|old| {
        (&old.name.namespace, &old.folder, &old.target_namespace)
            == (&new.name.namespace, &new.folder, &new.target_namespace)
            && !all.iter().any(|heir| is_heir(heir, old))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The words are the name, the unique name, the folder and the target namespace.
    fn built(words: &str) -> Built {
        let [name, unique_name, folder, target] = words.split(' ').collect::<Vec<_>>()[..] else { panic!() };
        Built {
            name: ObjectName::new("fleet", name),
            unique_name: unique_name.to_owned(),
            target_namespace: Some(target.to_owned()),
            folder: folder.to_owned(),
            file: None,
            prefix: Prefix::nested(&Hostname::parse("r.example")),
        }
    }

    #[test]
    fn a_new_release_with_the_folder_and_namespace_of_a_vanished_one_is_a_rename() {
        for (new, other, expected) in [
            ("store store app web", "a a app web", true),
            ("store shop app web", "a a app web", false),
            ("store store other web", "a a app web", false),
            ("store store app other", "a a app web", false),
            ("store store app web", "heir shop app web", false),
        ] {
            let [old, new, other] = ["shop shop app web", new, other].map(built);
            assert_eq!(renamed_from(&new, &[&old], &[&new, &other]).is_some(), expected, "{new:?} {other:?}");
        }
    }
}
