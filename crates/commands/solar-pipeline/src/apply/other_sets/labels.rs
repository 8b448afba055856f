//! The commit's changes to the Targets and Profiles of other sets.
//!
//! These objects name no commit, and may have more labels than their manifests. So only the difference between two commits counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kube::Resource as _;
use serde_json::Value;
use solar_fleet::Raw;

use super::other_set;
use crate::apply::Job;
use crate::effect::Edit;
use crate::git::Checkout;

const KINDS: [&str; 2] = ["Target", "Profile"];

/// A kind, a name, and the namespace if the manifest has one.
type Id = (&'static str, String, Option<String>);

/// The manifests that have changed since the last run of this set, before and after.
#[derive(Default)]
pub(in crate::apply) struct Relabelling(BTreeMap<Id, Vec<(Value, Value)>>);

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
    solar_input::objects(&text.unwrap_or_default()).into_iter().flatten().filter_map(|it| {
        let kind = KINDS.into_iter().find(|kind| it["kind"] == *kind)?;
        let text = |field: &str| it["metadata"][field].as_str().map(str::to_owned);
        it["apiVersion"].as_str()?.starts_with(solar_api::GROUP).then_some(())?;
        Some(((kind, text("name")?, text("namespace")), it))
    })
}

impl Relabelling {
    /// Compares HEAD with the commit `base`. Leaves out what the run itself `edits`.
    pub async fn since(checkout: &Checkout, base: &str, edits: &[&Edit<'_>]) -> Result<Self, String> {
        let mut found = Self::default();
        let Some(base) = checkout.resolve(base).await? else { return Ok(found) };
        let own: BTreeSet<_> = edits.iter().map(|it| (&*it.key.kind, &*it.key.name)).collect();
        let mut later = BTreeMap::<_, Vec<_>>::new();
        for file in checkout.changed_with(&base, "HEAD", &KINDS).await? {
            let all = manifests(checkout.text(Path::new(&file)).await?);
            for (id, value) in all.filter(|((kind, name, _), _)| !own.contains(&(*kind, &**name))) {
                later.entry(id).or_default().push((file.clone(), value));
            }
        }
        if later.is_empty() {
            return Ok(found);
        }
        for file in checkout.changed_with(&base, &base, &KINDS).await? {
            for (id, old) in manifests(checkout.text_in(&base, Path::new(&file)).await?) {
                let namesakes = later.get(&id).map_or(&[][..], Vec::as_slice);
                let new = namesakes.iter().find(|it| it.0 == file).or(namesakes.first());
                if let Some((_, new)) = new.filter(|it| it.1 != old) {
                    found.0.entry(id).or_default().push((old, new.clone()));
                }
            }
        }
        Ok(found)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the set of a `stored` object and its next state, if it belongs to another set, whose job has yet to change it.
    pub fn next(&self, job: &Job<'_>, kind: &'static str, stored: &Raw) -> Option<(String, Raw)> {
        let name = stored.name();
        let ids = [Some(name.namespace.to_string()), None].map(|it| (kind, name.name.to_string(), it));
        let steps: Vec<_> = ids.iter().filter_map(|it| self.0.get(it)).flatten().collect();
        let set = other_set(job, stored.meta()).filter(|_| !steps.is_empty())?;
        let before: Value = serde_json::from_str(stored.json()).ok()?;
        let mut after = before.clone();
        for (old, new) in steps {
            follow(&mut after, old, new);
        }
        (after != before).then_some((set, Raw::from_json(&after.to_string()).ok()?))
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
