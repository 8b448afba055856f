//! Finds out which application creates which, and decides what becomes of each.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::application::{Application, Content, Fate, Kind};
use crate::input::{HELM, KUSTOMIZE};
use crate::json::{is_set, items, text, text_or};
use crate::names::without_target;
use crate::provenance::declaring_files;
use crate::scan::{Entry, Sign};

/// Begins the note for an obstacle that `--accept` has overruled.
pub(crate) const ACCEPTED: &str = "Accepted: ";

/// The indexes of the applications on one cluster, by kind and name.
type Index<'a> = BTreeMap<(&'a str, Kind), BTreeMap<&'a str, Vec<usize>>>;

/// Fills in `parents` and `children`.
pub(crate) fn link(all: &mut [Application<'_>]) {
    let mut index = Index::new();
    for (at, it) in all.iter().enumerate() {
        let (home, object) = (it.home, it.object);
        index.entry((&home.name, it.kind)).or_default().entry(&object.name).or_default().push(at);
    }
    let mut unknown = Vec::new();
    for at in 0..all.len() {
        for (kind, namespace, name) in named_parents(&all[at]) {
            match find(all, &index, &all[at].home.name, kind, &namespace, &name)[..] {
                [parent] => add_link(all, parent, at),
                _ => unknown.push((at, kind, name)),
            }
        }
    }
    for at in 0..all.len() {
        let entries = std::rc::Rc::clone(&all[at].entries);
        for (kind, entry) in entries.iter().filter_map(|it| Some((it.installer()?, it))) {
            let parent = &all[at];
            let namespace = if parent.has_inventory() {
                &entry.namespace
            } else {
                text_or(&parent.object.spec["targetNamespace"], &entry.namespace)
            };
            let mut children = find(all, &index, &parent.destination, kind, namespace, &entry.name);
            if entry.name.is_empty() {
                // A template only tells the kind. So it may have created any such application without a known parent.
                children.retain(|it| all[*it].parents.is_empty() && !ancestors(all, at).contains(it));
            } else if children.is_empty() {
                all[at].set_aside(format!(
                    "It creates the {kind:?} {}, which is not among the objects. Add it",
                    entry.name
                ));
            }
            for child in children {
                add_link(all, at, child);
            }
        }
    }
    // No step could stop such a parent. One on another cluster is only found by its own list of objects.
    for (at, kind, name) in unknown {
        if !all[at].parents.iter().any(|it| all[*it].kind == kind) {
            all[at].set_aside(format!(
                "The {kind:?} {name} has created it, but is not among the objects. Add it, unless it no longer exists"
            ));
        }
    }
}

fn add_link(all: &mut [Application<'_>], parent: usize, child: usize) {
    if parent != child {
        all[parent].children.insert(child);
        all[child].parents.insert(parent);
    }
}

/// Returns the applications of `kind` on `cluster`. An empty namespace or name matches all.
fn find(
    all: &[Application<'_>],
    index: &Index<'_>,
    cluster: &str,
    kind: Kind,
    namespace: &str,
    name: &str,
) -> Vec<usize> {
    let Some(names) = index.get(&(cluster, kind)) else { return Vec::new() };
    let mut found: Vec<_> = if name.is_empty() {
        names.values().flatten().copied().collect()
    } else {
        names.get(name).cloned().unwrap_or_default()
    };
    found.retain(|it| namespace.is_empty() || all[*it].object.namespace == namespace);
    found
}

/// Returns the kind, the namespace and the name of each creator that the metadata of `child` names.
fn named_parents(child: &Application<'_>) -> Vec<(Kind, String, String)> {
    let object = child.object;
    let mut found = Vec::new();
    for (kind, group) in [(Kind::Kustomization, KUSTOMIZE), (Kind::HelmRelease, HELM)] {
        let [namespace, name] = ["namespace", "name"].map(|it| object.label(&format!("{group}/{it}")));
        found.push((kind, namespace, name));
    }
    let tracked = text(&object.metadata["annotations"]["argocd.argoproj.io/tracking-id"])
        .split(':')
        .next()
        .unwrap_or_default();
    let (namespace, name) = tracked.split_once('_').unwrap_or(("", tracked));
    found.push((Kind::Application, namespace, name));
    let owners =
        items(&object.metadata["ownerReferences"]).iter().filter(|it| it["kind"] == "ApplicationSet");
    found.extend(owners.map(|it| (Kind::ApplicationSet, &*object.namespace, text(&it["name"]))));
    found
        .into_iter()
        .filter(|it| !it.2.is_empty())
        .map(|it| (it.0, it.1.to_owned(), it.2.to_owned()))
        .collect()
}

/// Returns all that create the application `at`, directly or not.
pub(crate) fn ancestors(all: &[Application<'_>], at: usize) -> BTreeSet<usize> {
    reach(at, |it| all[it].parents.iter().copied().collect())
}

/// Returns the children of `parent` whose old objects are deleted.
pub(crate) fn going_children(all: &[Application<'_>], parent: usize) -> BTreeSet<usize> {
    all[parent].children.iter().copied().filter(|it| all[*it].fate.goes()).collect()
}

/// Returns whether the edit in git takes the children that go out of `parent`. A set or a published chart that goes leaves no file of them.
pub(crate) fn is_edited(parent: &Application<'_>) -> bool {
    !parent.fate.goes()
        || parent.kind != Kind::ApplicationSet && !matches!(parent.content, Some(Content::Published(_)))
}

/// Returns all that `next` leads to from `start`, without `start`.
pub(crate) fn reach(start: usize, next: impl Fn(usize) -> Vec<usize>) -> BTreeSet<usize> {
    let (mut found, mut open) = (BTreeSet::new(), vec![start]);
    while let Some(at) = open.pop() {
        open.extend(next(at).into_iter().filter(|it| *it != start && found.insert(*it)));
    }
    found
}

/// Sets each `fate`. `readers` has the applications that a missing cluster shares, each with that cluster's file.
pub(crate) fn decide(
    all: &mut [Application<'_>],
    accepted: &BTreeSet<String>,
    readers: &BTreeMap<usize, String>,
) {
    set_aside_for_shared_objects(all);
    set_aside_for_shared_releases(all);
    for at in 0..all.len() {
        if ancestors(all, at).iter().any(|it| all[*it].fate == Fate::IsOurs) {
            all[at].fate = Fate::IsOurs;
        }
        let may_hold_secrets = may_hold_secrets(all, at, &[]);
        let application = &mut all[at];
        if application.fate != Fate::Moves {
            continue;
        }
        if let Some(owner) = other_creator(application) {
            application.set_aside(format!(
                "A {owner} creates it, and would do so again. Remove it there, without pruning it"
            ));
        }
        if may_hold_secrets {
            withhold(application);
        }
        if application.content.is_some() && accepted.contains(&application.name) {
            let obstacles = std::mem::take(&mut application.obstacles);
            application.notes.extend(obstacles.into_iter().map(|it| format!("{ACCEPTED}{it}")));
        }
        application.fate = own_fate(application);
    }
    loop {
        let held = held_back(all, accepted, readers);
        if held.is_empty() {
            break;
        }
        for (at, why) in held {
            all[at].set_aside(why);
            all[at].fate = if all[at].fate == Fate::Moves { Fate::SetAside } else { Fate::Creates };
        }
    }
    for application in all.iter_mut().filter(|it| matches!(it.fate, Fate::Moves | Fate::SetAside)) {
        application.notes.extend(application.release_notes.drain(..).map(str::to_owned));
    }
}

/// Returns the applications that would go, but must stay with something else, each with the reason.
///
/// Clusters often share the file of a child, and the parent on another cluster would prune what leaves that file.
fn held_back(
    all: &[Application<'_>],
    accepted: &BTreeSet<String>,
    readers: &BTreeMap<usize, String>,
) -> Vec<(usize, String)> {
    let (mut staying, mut namesakes, mut files) =
        (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
    let stays = |it: &Application<'_>| !it.fate.goes() && it.fate != Fate::IsOurs && !it.parents.is_empty();
    for (at, it) in all.iter().enumerate().filter(|it| stays(it.1)) {
        files.extend(
            declaring_files(all, at).into_iter().map(|file| ((file, it.kind, &it.object.name), it.object)),
        );
        staying.entry(&it.name).or_insert(&it.target);
        namesakes.entry((it.kind, without_target(it))).or_default().push(it);
    }
    // Variables can make two applications of one file, with the cluster in their names or namespaces.
    let places: BTreeSet<_> = all.iter().map(|it| (&*it.name, &*it.target)).collect();
    let is_on = |like: &Application<'_>, target: &str| places.contains(&(&*like.name, target));
    let twin = |own: &Application<'_>| {
        let mut found = namesakes.get(&(own.kind, without_target(own)))?.iter();
        found.find(|it| !is_on(own, &it.target) && !is_on(it, &own.target)).map(|it| &it.target)
    };
    let reason = |at: usize| {
        let it = &all[at];
        if let Some(child) = it.children.iter().map(|it| &all[*it]).find(|it| !it.fate.goes()) {
            return Some(format!("It creates {}, which stays. Move that first", child.object.title()));
        }
        if let Some(target) =
            staying.get(&it.name).copied().or_else(|| twin(it)).filter(|_| !it.parents.is_empty())
        {
            return Some(format!(
                "It stays on {target}, which would uninstall it if both share its file in git. Move it on all clusters together"
            ));
        }
        if let Some(other) =
            declaring_files(all, at).into_iter().find_map(|file| files.get(&(file, it.kind, &it.object.name)))
        {
            return Some(format!(
                "Its file also declares {}, which stays. Move both together",
                other.title()
            ));
        }
        let reader = readers.get(&at).filter(|_| !accepted.contains(&it.name))?;
        Some(format!(
            "The Kustomization in {reader} also reads its file, for a cluster that would uninstall it. Pass that cluster, too"
        ))
    };
    (0..all.len()).filter(|it| all[*it].fate.goes()).filter_map(|at| Some((at, reason(at)?))).collect()
}

/// Two owners would take an object from each other, and one could delete it. Helm never deletes Namespaces and CRDs here.
fn set_aside_for_shared_objects(all: &mut [Application<'_>]) {
    let (mut owners, mut found) = (BTreeMap::new(), Vec::new());
    for (at, application) in
        all.iter().enumerate().filter(|it| it.1.has_inventory() && it.1.fate != Fate::IsOurs)
    {
        let is_safe =
            |it: &Entry| it.is_plumbing() || ["Namespace", "CustomResourceDefinition"].contains(&&*it.kind);
        for entry in application.entries.iter().filter(|it| !is_safe(it)) {
            let first = *owners.entry((&application.target, entry)).or_insert(at);
            for (one, other) in [(first, at), (at, first)].into_iter().filter(|_| first != at) {
                found.push((
                    one,
                    format!(
                        "{} also applies its {} {}. Remove it from one of them",
                        all[other].object.title(),
                        entry.kind,
                        entry.name
                    ),
                ));
            }
        }
    }
    for (at, why) in found {
        all[at].set_aside(why);
    }
}

/// Argo CD lets Applications share a release name, because it stores no Helm release. Here one would replace the other.
fn set_aside_for_shared_releases(all: &mut [Application<'_>]) {
    let mut users = BTreeMap::<_, Vec<usize>>::new();
    for (at, it) in all.iter().enumerate().filter(|it| it.1.content.is_some()) {
        let names = ["storageNamespace", "releaseName"].map(|key| text(&it.spec["helm"][key]).to_owned());
        users.entry((it.target.clone(), names)).or_default().push(at);
    }
    for ((_, [namespace, name]), sharing) in users.into_iter().filter(|it| it.1.len() > 1) {
        for at in sharing {
            all[at].set_aside(format!(
                "Another application also needs the Helm release {namespace}/{name}. Give one another `helm.storageNamespace`"
            ));
        }
    }
}

/// Returns the fate of an application whose children all go.
fn own_fate(application: &mut Application<'_>) -> Fate {
    let entries = &application.entries;
    let installers = entries.iter().filter(|it| it.installer().is_some()).count();
    let is_known =
        application.has_inventory() || application.scan.as_ref().is_some_and(|it| !it.has(Sign::Incomplete));
    let only_creates = application.kind == Kind::ApplicationSet
        || entries.iter().all(Entry::is_plumbing) && !entries.is_empty() && is_known;
    if only_creates {
        let is_complete = application.children.len() >= installers.max(1);
        // The steps can only stop an ApplicationSet by deleting it. Any other root stays.
        let is_needed = application.parents.is_empty() && application.kind != Kind::ApplicationSet;
        let goes = is_complete && !is_needed && other_creator(application).is_none();
        return if goes { Fate::Retires } else { Fate::Creates };
    }
    let is_empty = application
        .scan
        .as_ref()
        .is_some_and(|it| it.entries.is_empty() && !it.has(Sign::Templates) && !it.has(Sign::Incomplete));
    if is_empty && application.obstacles.is_empty() {
        application.set_aside("Its folder has no objects, so it needs no Release. If it only creates a Namespace, put that into a folder");
    }
    // Only the overlay of a Kustomization leaves them out.
    if !application.children.is_empty() && (application.kind != Kind::Kustomization || installers == 0) {
        application.set_aside("It creates applications beside other objects, and would deliver them a second time. Remove them from it first");
    }
    if application.obstacles.is_empty() && application.content.is_some() {
        Fate::Moves
    } else {
        Fate::SetAside
    }
}

/// Returns the kind of another controller's object that creates `application`.
fn other_creator(application: &Application<'_>) -> Option<String> {
    let object = application.object;
    let owner = items(&object.metadata["ownerReferences"]).iter().find(|it| it["kind"] != "ApplicationSet");
    let set = object.has_key("resourceset.fluxcd.controlplane.io/").then_some("ResourceSet");
    let is_from_helm = application.parents.is_empty() && object.has_key("meta.helm.sh/release-name");
    owner.map(|it| text(&it["kind"])).or(set).or(is_from_helm.then_some("Helm release")).map(str::to_owned)
}

/// Returns whether a password may have reached the spec of `at`, also through several parents. `below` ends cycles.
fn may_hold_secrets(all: &[Application<'_>], at: usize, below: &[usize]) -> bool {
    let path = [below, &[at]].concat();
    let mut parents = all[at].parents.iter().filter(|it| !path.contains(it));
    parents.any(|it| may_insert_secrets(&all[*it], &all[at], may_hold_secrets(all, *it, &path)))
}

/// Returns whether `parent` may have put decrypted text, or variables from a Secret, into the spec of `child`.
fn may_insert_secrets(parent: &Application<'_>, child: &Application<'_>, holds_secrets: bool) -> bool {
    let spec = &parent.object.spec;
    let mut read = items(&spec["postBuild"]["substituteFrom"]).iter().chain(items(&spec["valuesFrom"]));
    let substitutes = holds_secrets || read.any(|it| it["kind"] == "Secret");
    let decrypts = is_set(&spec["decryption"]);
    if !substitutes && !decrypts {
        return false;
    }
    let Some(scan) = &parent.scan else { return true };
    let key = [child.object.kind.clone(), child.object.name.clone()];
    // kustomize may have renamed it. Then each object of its kind could be the one.
    let is_found = scan.entries.iter().any(|it| [&it.kind, &it.name] == [&key[0], &key[1]]);
    let is_among =
        |all: &BTreeSet<[String; 2]>| all.contains(&key) || !is_found && all.iter().any(|it| it[0] == key[0]);
    let is_patched = scan.has(Sign::LooseVariable) || spec["patches"].to_string().contains("${");
    decrypts && is_among(&scan.encrypted)
        || substitutes
            && (is_among(&scan.substituted) || is_patched || !is_found && scan.has(Sign::Incomplete))
}

/// Keeps all free text of an application out of its file.
fn withhold(application: &mut Application<'_>) {
    application.values = json!({});
    application.content = None;
    application.spec["helm"].as_object_mut().and_then(|it| it.remove("patches"));
    application.set_aside(
        "Its parent may have put passwords into its spec, so its chart, values and patches are not written. Copy them from git, \
         and take the passwords from `valuesFrom`",
    );
}
