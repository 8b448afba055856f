//! Decides what is written for one manifest.

mod edit;
mod protection;
mod size;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use solar_api::names::{APPLIED_ANNOTATION, SET_LABEL, SOURCE_COMMIT_ANNOTATION, SOURCE_CONTENT_ANNOTATION};
use solar_build::defaults;
use solar_core::rollout::source;

use self::edit::Edit;
use super::Flags;
use super::difference::{Difference, PREDECESSORS, Stored};
use super::manifest::{COMMIT, LOCATION, MARKS_OF_KUBECTL, Manifest, PAUSE_MARK, without_notes};
use crate::fields::{self, MANAGER, Path};
use crate::orders::{self, Orders};
use crate::record::{Key, Set};
use crate::stamp::{self, Stamp};

/// What happens to an object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Create,
    Update,
    /// It joins the set with the content that it has.
    Adopt,
    /// Its content stays.
    #[default]
    Keep,
}

/// The writes for one object.
#[derive(Default)]
pub(super) struct Step {
    pub action: Action,
    /// The whole object afterwards, if it is written.
    pub after: Option<Value>,
    /// Whether `after` replaces the object first. Server-side apply alone keeps each field that a second manager owns, and turns an
    /// emptied map into null. One replacement removes them together with the other changes, so no state in between is delivered.
    pub replaces: bool,
    /// What is applied on the server.
    pub applied: Option<Value>,
    /// The patched fields that git takes back.
    pub overwritten: Vec<String>,
    /// The fields that still differ from git afterwards.
    pub differing: Vec<String>,
}

fn names<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Vec<String> {
    paths.into_iter().map(|it| it.join(".")).collect()
}

fn set_field(object: &mut Value, path: &[String], value: Option<&Value>) {
    *path.iter().fold(object, |it, key| &mut it[key]) = value.cloned().unwrap_or_default();
}

fn with_defaults(key: &Key, object: &Value) -> Value {
    let mut object = object.clone();
    key.own_kind().into_iter().for_each(|kind| solar_build::check::add_defaults(kind, &mut object));
    object
}

fn stamp_for(manifest: &Manifest, set: &Set) -> Stamp {
    let (key, git) = (&manifest.key, &manifest.object.value);
    let (settings, orders) = if key.own_kind() == Some("Release") {
        (stamp::settings(without_notes(git), manifest.object.chart.as_ref()), orders::of(git))
    } else {
        (BTreeMap::new(), Orders::new())
    };
    Stamp {
        set: set.to_string(),
        key: key.clone(),
        manifest: manifest.hash(),
        spec: stamp::hashes(key, git),
        settings,
        orders,
        is_spared: false,
    }
}

/// Returns the manifest with the marks of `apply`.
fn marked(manifest: &Manifest, set: &Set, stamp: &Stamp) -> Value {
    let (key, mut applied) = (&manifest.key, manifest.object.value.clone());
    applied["metadata"]["labels"][SET_LABEL] = json!(set.name);
    applied["metadata"]["annotations"][APPLIED_ANNOTATION] = json!(stamp).to_string().into();
    let commit = manifest.object.value["metadata"]["annotations"][SOURCE_COMMIT_ANNOTATION].as_str();
    if let Some(commit) = commit.filter(|_| key.own_kind() == Some("Release"))
        && let Ok(spec) = serde_json::from_value(with_defaults(key, &applied)["spec"].take())
    {
        applied["metadata"]["annotations"][SOURCE_CONTENT_ANNOTATION] = source::proof(commit, &spec).into();
    }
    applied
}

/// Returns the labels and the userdata of a Target. The label of its set does not count.
fn data_of(target: &Value) -> [Map<String, Value>; 2] {
    let [mut labels, userdata] = [&target["metadata"]["labels"], &target["spec"]["userdata"]]
        .map(|it| it.as_object().cloned().unwrap_or_default());
    labels.remove(SET_LABEL);
    [labels, userdata]
}

/// Lets a Target name the commit only if `step` changes its labels or its userdata. Otherwise it keeps the `stored` annotations.
fn note_commit(step: &mut Step, stored: Option<&Value>) {
    let (Some(after), Some(applied)) = (&mut step.after, &mut step.applied) else { return };
    let unedited = stored.filter(|it| data_of(it) == data_of(after));
    let mut notes = unedited.unwrap_or(applied)["metadata"]["annotations"].clone();
    if unedited.is_none() {
        let noted = notes[SOURCE_COMMIT_ANNOTATION].as_str().zip(serde_json::from_value(after.clone()).ok());
        notes[SOURCE_CONTENT_ANNOTATION] =
            json!(noted.map(|(commit, it)| source::proof_of_target(commit, &it)));
    }
    for object in [after, applied] {
        for key in COMMIT.into_iter().chain([SOURCE_CONTENT_ANNOTATION]) {
            match notes[key].as_str() {
                Some(text) => object["metadata"]["annotations"][key] = text.into(),
                None => drop(fields::remove(object, &["metadata", "annotations", key])),
            }
        }
    }
}

pub(super) fn decide(
    manifest: &Manifest,
    object: Option<&Value>,
    set: &Set,
    flags: &Flags,
) -> Result<Step, String> {
    let mut step = decide_content(manifest, object, set, flags)?;
    if manifest.key.own_kind() == Some("Target") {
        note_commit(&mut step, object);
    }
    step.after.iter().try_for_each(|it| size::check(&manifest.key, it))?;
    Ok(step)
}

fn decide_content(
    manifest: &Manifest,
    object: Option<&Value>,
    set: &Set,
    flags: &Flags,
) -> Result<Step, String> {
    let (key, git) = (&manifest.key, &manifest.object.value);
    let is_release = key.own_kind() == Some("Release");
    let new = stamp_for(manifest, set);
    let mut applied = marked(manifest, set, &new);
    let Some(object) = object else {
        let after = Some(with_defaults(key, &applied));
        return Ok(Step { action: Action::Create, after, applied: Some(applied), ..Step::default() });
    };

    let old = Stamp::of(object);
    let owner = old.as_ref().filter(|it| !it.is_spared).map(|it| &it.set);
    // Two pipelines would overwrite each other.
    if let Some(other) = owner.filter(|it| **it != new.set && !flags.take_over) {
        let (namespace, name) = other.split_once('/').unwrap_or_default();
        return Err(format!(
            "it belongs to set {other}. To apply that set, pass `-n {namespace} --name {name}`. To move it to set {set}, \
             first run the job of that set for a commit that has moved the file, or add --take-over"
        ));
    }
    let stored = Stored::new(key, object, old.as_ref());
    let edit = Edit::between(old.as_ref(), &new);
    let is_same = edit == Edit::None;
    let mut kept = Vec::new();
    if is_release {
        protection::check_defaults(object, git)?;
        keep_orders(&mut applied, (object, &stored), (old.as_ref(), &new));
        if let Edit::Settings(settings) = &edit
            && !flags.overwrite
        {
            kept = keep_patches(key, &mut applied, (object, &stored), settings);
        }
        // A `rollout` that only a patch has set stays.
        if flags.overwrite || stored.is_from_git(&["spec".into(), "rollout".into()]) {
            protection::check_waiting(key, object, &applied)?;
        }
    }
    let wanted = with_defaults(key, &applied);
    let Difference { mut changed, mut removed, mut added } = stored.compare(&wanted);
    // A field that only a patch has stays with any edit.
    if is_same {
        changed.retain(|path| stored.has_drifted(path, &wanted));
        if !flags.overwrite || changed.is_empty() && added.is_empty() {
            let is_member = old.is_some_and(|it| it.set == new.set);
            let after = with_new_marks(object, &applied);
            return Ok(Step {
                action: if is_member { Action::Keep } else { Action::Adopt },
                replaces: after.is_some(),
                after,
                differing: names(changed.iter().chain(&added)),
                ..Step::default()
            });
        }
    }

    // A patch that removes a field leaves no owner. It shows where git has not changed.
    let is_as_before = |path: &Path| {
        let field = path.get(1).filter(|it| path[0] == "spec" && new.spec.contains_key(*it));
        old.as_ref().zip(field).is_some_and(|(old, it)| {
            old.spec.get(it) == new.spec.get(it) && (it != "rollout" || old.orders == new.orders)
        })
    };
    let is_edited = |path: &&Path| stored.is_patched(path) || is_as_before(path);
    let mut overwritten =
        names(changed.iter().filter(|it| is_same || is_edited(it)).chain(removed.iter().filter(is_edited)));
    if flags.overwrite {
        overwritten.extend(names(&added));
        removed.append(&mut added);
        // Removing its fields one by one would leave an empty map, which still differs from git.
        if object["spec"].get("helm").is_some() && is_release && wanted["spec"].get("helm").is_none() {
            removed.push(vec!["spec".to_owned(), "helm".to_owned()]);
        }
    }
    if fields::get(object, &PAUSE_MARK).is_some() && fields::get(&applied, &PAUSE_MARK).is_none() {
        removed.push(PAUSE_MARK.map(str::to_owned).into());
    }
    let needs_replacement = |path: &Path| match fields::get(object, path) {
        Some(Value::Array(_)) => !fields::is_only_applied(object, path),
        stored => stored.is_some_and(Value::is_object),
    };
    // A field that returns to its default is not applied, so a second owner would keep its value.
    let is_reset = |path: &Path| fields::get(&applied, path).is_none();
    let replaces = old.is_none()
        || !removed.is_empty()
        || !kept.is_empty()
        || changed.iter().any(|it| is_reset(it) || needs_replacement(it));
    Ok(Step {
        action: if old.is_none() && changed.is_empty() && removed.is_empty() {
            Action::Adopt
        } else {
            Action::Update
        },
        after: Some(merged(object, &wanted, (&changed, &removed), old.is_none())),
        replaces,
        // Server-side apply would claim the kept patches for git.
        applied: kept.is_empty().then_some(applied),
        overwritten,
        differing: names(kept.iter().chain(&added)),
    })
}

/// Gives the Release `applied` the stored value of each field that an edit of these `settings` does not write. Returns these fields.
fn keep_patches(
    key: &Key,
    applied: &mut Value,
    (object, stored): (&Value, &Stored<'_>),
    settings: &BTreeSet<String>,
) -> Vec<Path> {
    let mut kept = stored.compare(&with_defaults(key, applied)).changed;
    kept.retain(|path| !edit::writes(settings, path));
    for path in &kept {
        match fields::get(object, path) {
            None => drop(fields::remove(applied, path)),
            value => set_field(applied, path, value),
        }
    }
    kept
}

/// Gives the Release `applied` the orders of git and of the commands.
fn keep_orders(
    applied: &mut Value,
    (object, stored): (&Value, &Stored<'_>),
    (old, new): (Option<&Stamp>, &Stamp),
) {
    let last = old.map_or_else(|| adopted_orders(stored, object, &new.orders), |it| it.orders.clone());
    let mut merged =
        if old.is_some_and(|it| it.manifest == new.manifest) && object["spec"]["rollout"].is_object() {
            orders::of(object)
        } else {
            orders::merge(&last, &new.orders, &orders::of(object))
        };
    // Only `paused: false` in git ends the pause of a command. The mark remembers it while git pauses, too.
    // The end of a freeze says nothing about the reason for that pause.
    if orders::is_paused_by_command(object, &last) {
        merged.entry("paused").or_insert(true.into());
        if orders::is_paused(&new.orders) {
            set_field(applied, &PAUSE_MARK.map(str::to_owned), Some(&json!("true")));
        }
    }
    orders::set(applied, merged);
}

/// Returns the orders that git last gave to a Release without a stamp. Where a command has written since, git counts as unchanged.
fn adopted_orders(stored: &Stored<'_>, object: &Value, wanted: &Orders) -> Orders {
    let is_from_git =
        |(field, _): &(String, Value)| stored.is_from_git(&["spec", "rollout", field].map(str::to_owned));
    wanted.clone().into_iter().chain(orders::of(object).into_iter().filter(is_from_git)).collect()
}

/// Returns `object` with the set and the file that `applied` names, if it has others.
fn with_new_marks(object: &Value, applied: &Value) -> Option<Value> {
    let annotations = LOCATION.into_iter().chain([APPLIED_ANNOTATION]).map(|key| ("annotations", key));
    let mut marked = None;
    for (field, key) in annotations.chain([("labels", SET_LABEL)]) {
        let wanted = &applied["metadata"][field][key];
        if !wanted.is_null() && *wanted != object["metadata"][field][key] {
            marked.get_or_insert_with(|| object.clone())["metadata"][field][key] = wanted.clone();
        }
    }
    let defaults = ["metadata", "annotations", defaults::ANNOTATION];
    if fields::get(object, &defaults).is_some() && fields::get(applied, &defaults).is_none() {
        fields::remove(marked.get_or_insert_with(|| object.clone()), &defaults);
    }
    marked
}

/// Returns `object` with the `changed` fields and the metadata of `wanted`, and without the `removed` fields.
fn merged(object: &Value, wanted: &Value, (changed, removed): (&[Path], &[Path]), is_adopted: bool) -> Value {
    let mut after = object.clone();
    after["apiVersion"] = wanted["apiVersion"].clone();
    for path in changed {
        set_field(&mut after, path, fields::get(wanted, path));
    }
    for path in removed {
        fields::remove(&mut after, path);
    }
    for field in ["labels", "annotations"] {
        for (key, value) in wanted["metadata"][field].as_object().into_iter().flatten() {
            after["metadata"][field][key] = value.clone();
        }
    }
    if is_adopted {
        for path in &MARKS_OF_KUBECTL {
            fields::remove(&mut after, path);
        }
        let entries = after["metadata"].get_mut("managedFields").and_then(Value::as_array_mut);
        for entry in
            entries.into_iter().flatten().filter(|it| PREDECESSORS.iter().any(|name| it["manager"] == *name))
        {
            entry["manager"] = MANAGER.into();
        }
    }
    after
}
