//! The commit's changes to the Targets, Profiles and bindings of other sets.
//!
//! These objects may have more labels than their plain manifests. So only the difference between two commits counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde_json::Value;
use solar_api::GROUP;
use solar_core::naming::object::ObjectName;

use super::{OtherSets, Since, Standing, is_prose, template};
use crate::stamp::Stamp;

const KINDS: [&str; 3] = ["Target", "Profile", "ReleaseBinding"];

/// A kind, a name, and the namespace if the manifest has one.
pub(super) type Id = (&'static str, String, Option<String>);

/// The old and the new version of each changed manifest. A missing manifest is null.
pub(super) type Steps = BTreeMap<Id, Vec<(Value, Value)>>;

/// Objects by their kind and name.
pub(in crate::apply) type ByName = BTreeMap<(&'static str, ObjectName), Value>;

/// The objects of these [`KINDS`] that the commit has, and the run lacks.
#[derive(Default)]
pub(super) struct Written {
    /// One of the templates of each kind.
    pub templates: BTreeMap<&'static str, PathBuf>,
    /// The manifests and their files, by kind and name.
    pub manifests: BTreeMap<(&'static str, String), Vec<(PathBuf, Value)>>,
}

/// Takes the step from `old` to `new` in each field of `stored` that still has its old value.
fn follow(stored: &mut Value, old: &Value, new: &Value) {
    if stored == old {
        stored.clone_from(new);
    } else if let Some(fields) = stored.as_object_mut().filter(|_| old != new) {
        for key in [old, new]
            .iter()
            .filter_map(|it| it.as_object())
            .flat_map(|it| it.keys())
            .collect::<BTreeSet<_>>()
        {
            let mut value = fields.remove(key).unwrap_or_default();
            follow(&mut value, &old[key], &new[key]);
            fields.extend((!value.is_null()).then(|| (key.clone(), value)));
        }
    }
}

fn manifests(text: Option<String>) -> impl Iterator<Item = (Id, Value)> {
    identified(solar_input::objects(&text.unwrap_or_default()).unwrap_or_default())
}

fn identified(objects: Vec<Value>) -> impl Iterator<Item = (Id, Value)> {
    objects.into_iter().filter_map(|it| {
        let is_own = it["apiVersion"].as_str()?.starts_with(GROUP);
        let kind = KINDS.into_iter().find(|kind| is_own && it["kind"] == *kind)?;
        let text = |field: &str| it["metadata"][field].as_str().map(str::to_owned);
        Some(((kind, text("name")?, text("namespace")), it))
    })
}

pub(super) fn steps_of<'a>(
    steps: &'a Steps,
    kind: &'static str,
    name: &ObjectName,
) -> impl Iterator<Item = &'a (Value, Value)> + use<'a> {
    let ids = [Some(name.namespace.to_string()), None].map(|it| (kind, name.name.to_string(), it));
    ids.into_iter().filter_map(|it| steps.get(&it)).flatten()
}

/// Returns `manifest` as the object `name`.
fn placed(manifest: &Value, name: &ObjectName) -> Value {
    let mut object = manifest.clone();
    object["metadata"]["namespace"] = (*name.namespace).into();
    object
}

impl OtherSets<'_> {
    async fn foreign(&self, file: &Path) -> Result<Vec<(Id, Value)>, String> {
        let all = manifests(self.checkout.text(file).await?);
        Ok(all.filter(|((kind, name, _), _)| !self.own.contains(&(*kind, &**name))).collect())
    }

    /// Returns the manifests and templates of other sets.
    pub(super) async fn written(&mut self) -> Result<Rc<Written>, String> {
        if let Some(known) = &self.written {
            return Ok(known.clone());
        }
        let (checkout, mut written) = (self.checkout, Written::default());
        let tree = checkout.whole_tree().await?;
        let files = checkout.files_with(&KINDS, tree).await?;
        for file in files.intersection(&checkout.files_with(&[GROUP], tree).await?) {
            if is_prose(file) || self.job.origin.read.files.contains(&checkout.top.join(file)) {
                continue;
            }
            let text = checkout.text(file).await?.unwrap_or_default();
            written.templates.extend(template::kinds(&text, &KINDS).into_iter().map(|it| (it, file.clone())));
            let objects = solar_input::objects(&text).unwrap_or_default();
            // An object with a UID is an export, as for `plan --targets`.
            for ((kind, name, _), object) in
                identified(objects).filter(|(_, it)| it["metadata"]["uid"].is_null())
            {
                if !self.own.contains(&(kind, &*name)) {
                    written.manifests.entry((kind, name)).or_default().push((file.clone(), object));
                }
            }
        }
        Ok(self.written.insert(Rc::new(written)).clone())
    }

    /// Returns the steps that `set` has yet to take. Without its record, they begin at the last commit of the run's own set.
    pub(super) async fn steps_for(&mut self, set: &str) -> Result<Rc<Steps>, String> {
        if let Some(known) = self.steps.get(set) {
            return Ok(known.clone());
        }
        let steps = Rc::new(match self.standing(set).await? {
            Standing::At(commit) => self.steps(Some(&commit)).await?,
            Standing::Elsewhere => Steps::new(),
            Standing::Unknown(_) => self.steps(self.own_commit).await?,
        });
        self.steps.insert(set.to_owned(), steps.clone());
        Ok(steps)
    }

    /// Compares HEAD with the commit `base`. Finds nothing if the checkout lacks that.
    pub(super) async fn steps(&mut self, base: Option<&str>) -> Result<Steps, String> {
        let (checkout, mut steps) = (self.checkout, Steps::new());
        let Some(base) = base else { return Ok(steps) };
        if !matches!(self.since(base).await?, Since::Files(_)) {
            return Ok(steps);
        }
        let mut later = Vec::new();
        for file in checkout.changed_with(base, "HEAD", &KINDS).await? {
            later.extend(self.foreign(Path::new(&file)).await?.into_iter().map(|it| (file.clone(), it)));
        }
        let mut earlier = BTreeMap::<_, Vec<_>>::new();
        for file in checkout.changed_with(base, base, &KINDS).await? {
            let all = manifests(checkout.text_in(base, Path::new(&file)).await?);
            for (id, old) in all.filter(|((kind, name, _), _)| !self.own.contains(&(*kind, &**name))) {
                earlier.entry(id).or_default().push((file.clone(), old));
            }
        }
        let kept: BTreeSet<_> = later.iter().map(|(_, ((kind, name, _), _))| (*kind, name)).collect();
        for (id, olds) in earlier.iter().filter(|((kind, name, _), _)| !kept.contains(&(*kind, name))) {
            steps.insert(id.clone(), vec![(olds[0].1.clone(), Value::Null)]);
        }
        for (file, (id, new)) in later {
            let namesakes = earlier.get(&id).map_or(&[][..], Vec::as_slice);
            let old = namesakes.iter().find(|it| it.0 == file).or(namesakes.first());
            let old = old.map(|it| it.1.clone()).unwrap_or_default();
            if old != new {
                steps.entry(id).or_default().push((old, new));
            }
        }
        Ok(steps)
    }

    /// Returns the next state of each `stored` object that another set has yet to change. A deleted object is null.
    /// New Profiles and bindings are included.
    pub async fn selection(&mut self, stored: &ByName) -> Result<ByName, String> {
        let (mut next, mut used) = (ByName::new(), BTreeSet::new());
        let stamped = stored.iter().filter_map(|(key, it)| Some((key, it, Stamp::of(it)?)));
        let others: Vec<_> = stamped.filter(|(.., stamp)| self.is_other(stamp)).collect();
        for (.., stamp) in &others {
            self.note_kustomization(stamp);
        }
        for (key @ (kind, name), before, stamp) in others {
            let (steps, output) = (self.steps_for(&stamp.set).await?, self.built(&stamp.set).await?);
            if let Some(built) = output.get(&stamp.key).filter(|it| it.is_next(&stamp)) {
                if !built.is_stamped(&stamp) {
                    next.insert(key.clone(), built.after(before));
                    self.awaited.insert(stamp.set.clone());
                }
                used.insert((stamp.set, built.folder.clone()));
                continue;
            }
            let mut after = before.clone();
            for (old, new) in steps_of(&steps, kind, name).filter(|(old, _)| !old.is_null()) {
                if new.is_null() {
                    after = Value::Null;
                    break;
                }
                follow(&mut after, old, new);
            }
            if after != *before {
                next.insert(key.clone(), after);
                self.awaited.insert(stamp.set);
            }
        }
        for (set, steps) in &self.steps {
            let home = set.split('/').next().unwrap_or_default();
            for ((kind, name, namespace), steps) in steps.iter().filter(|(id, _)| id.0 != "Target") {
                let key = (*kind, ObjectName::new(namespace.as_deref().unwrap_or(home), &**name));
                if let [(Value::Null, new)] = &steps[..]
                    && !stored.contains_key(&key)
                {
                    next.insert(key.clone(), placed(new, &key.1));
                    self.awaited.insert(set.clone());
                }
            }
        }
        for (set, folder) in used {
            for (key, built) in
                self.outputs[&set].iter().filter(|(_, it)| it.is_pending && it.folder == folder)
            {
                let kind = KINDS.into_iter().find(|it| *it != "Target" && Some(*it) == key.own_kind());
                if let Some(key) =
                    kind.map(|it| (it, key.object_name())).filter(|it| !stored.contains_key(it))
                {
                    next.insert(key, built.manifest.clone());
                    self.awaited.insert(set.clone());
                }
            }
        }
        Ok(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_commit_changes_is_expected() {
        for row in [
            // Stored, old, new and expected.
            "env: a | env: a | tier: a | tier: a",
            "env: a, more: x | env: a | tier: a | tier: a, more: x",
            "tier: a | env: a | tier: a | tier: a",
            "env: c | env: a | env: b | env: c",
            "env: c | env: a | env: a, tier: a | env: c, tier: a",
            "labels: {set: x} |  | labels: {env: a} | labels: {set: x, env: a}",
            "labels: {set: x, env: a} | labels: {env: a} |  | labels: {set: x}",
            "list: [a], more: x | list: [a] | list: [b] | list: [b], more: x",
        ] {
            let parse = |it: &str| solar_input::documents(&format!("{{{it}}}")).unwrap().remove(0);
            let [mut stored, old, new, expected] =
                row.split('|').map(parse).collect::<Vec<_>>().try_into().unwrap();
            follow(&mut stored, &old, &new);
            assert_eq!(stored, expected, "{row}");
        }
    }
}
