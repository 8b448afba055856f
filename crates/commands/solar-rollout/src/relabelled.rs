//! Keeps an undo from returning to a revision that reads a label or userdata which has been renamed since. An undo does not bring those
//! back, so the Targets would get values that they have never run.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt as _;
use solar_api::{Override, ReleaseBinding, ReleaseSpec, Target, ValueFromTarget};
use solar_core::charts::values::{self, PerCluster};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::reporting::wording::listed_grouped;
use solar_core::targets::CachedTarget;

use super::Subject;
use crate::diff::{Settings, flatten};

/// The most Targets that the refusal names.
const MAX_NAMED: usize = 5;

type Targets = BTreeMap<ObjectName, Target>;

/// A value that the earlier revision takes from another place than the current one. Each has the earlier rule, and then the current.
enum Move<'a> {
    Override(&'a Override, &'a Override),
    FromTarget(&'a ValueFromTarget, &'a ValueFromTarget),
}

/// Returns the overrides in `own` whose selector `other` lacks.
fn only_in<'a>(own: &'a [Override], other: &[Override]) -> impl Iterator<Item = &'a Override> {
    own.iter().filter(|own| other.iter().all(|it| it.target_selector != own.target_selector))
}

fn paths(of: &Override) -> BTreeSet<String> {
    let mut settings = Settings::new();
    flatten("", &of.values, &mut settings);
    settings.into_keys().collect()
}

fn moves<'a>(earlier: &'a ReleaseSpec, current: &'a ReleaseSpec) -> Vec<Move<'a>> {
    let mut found = Vec::new();
    for old in only_in(&earlier.overrides, &current.overrides) {
        let heirs =
            only_in(&current.overrides, &earlier.overrides).filter(|it| !paths(it).is_disjoint(&paths(old)));
        found.extend(heirs.map(|new| Move::Override(old, new)));
    }
    // A Target that lacks a required value is held.
    for old in
        earlier.values_from_target.iter().filter(|it| it.optional && !current.values_from_target.contains(it))
    {
        let heirs = current.values_from_target.iter().filter(|it| it.to == old.to);
        found.extend(heirs.map(|new| Move::FromTarget(old, new)));
    }
    found
}

fn selects(by: &Override, target: &Target) -> bool {
    selector::matches(&by.target_selector, target.labels()) == Ok(true)
}

/// Returns the keys of the labels that an override reads.
fn keys(of: &Override) -> BTreeSet<&String> {
    let (labels, expressions) = (&of.target_selector.match_labels, &of.target_selector.match_expressions);
    labels.iter().flat_map(BTreeMap::keys).chain(expressions.iter().flatten().map(|it| &it.key)).collect()
}

fn has_value(rule: &ValueFromTarget, release: &ObjectName, target: &Target) -> bool {
    let rules = vec![ValueFromTarget { optional: false, ..rule.clone() }];
    let spec = ReleaseSpec { values_from_target: rules, ..ReleaseSpec::default() };
    let wanted = PerCluster::of(&spec).and_then(|it| it.wanted_from(release, &CachedTarget::from(target)));
    let userdata = target.spec.userdata.clone().unwrap_or_default();
    wanted.is_some_and(|it| values::from_target(&it, &userdata).is_ok())
}

impl Move<'_> {
    /// Returns the Targets that would lose the value to a rename. A selector that was only widened or narrowed is undone on purpose.
    fn losers<'a>(&self, release: &ObjectName, targets: &'a Targets) -> Vec<&'a ObjectName> {
        let is_idle = matches!(self, Self::Override(old, _) if !targets.values().any(|it| selects(old, it)));
        let loses = |target: &Target| match *self {
            Self::Override(old, new) => {
                let lacks_label =
                    || keys(old).difference(&keys(new)).any(|it| !target.labels().contains_key(*it));
                selects(new, target)
                    && !selects(old, target)
                    && (is_idle
                        || old.values == new.values && !keys(new).is_subset(&keys(old)) && lacks_label())
            }
            Self::FromTarget(old, new) => has_value(new, release, target) && !has_value(old, release, target),
        };
        targets.iter().filter(|(_, it)| loses(it)).map(|(name, _)| name).collect()
    }
}

impl Subject<'_> {
    /// Fails if a Target may lose a value with a return to the revision `id`, which has the content `earlier`.
    pub(super) async fn check_labels(&self, id: &str, earlier: &ReleaseSpec) -> Result<(), String> {
        let moves = moves(earlier, &self.release.spec);
        // An undo is urgent, so it only needs further rights if a value has moved.
        if moves.is_empty() {
            return Ok(());
        }
        let stays =
            format!("Release {} stays as it is: revision {id} reads other labels or userdata", self.name);
        let targets = self.bound_targets().await.map_err(|why| {
            format!(
                "{stays}, which the Targets may have lost ({why}). `rollout diff` shows them. If they are still there, add \
                 --to-revision {id}"
            )
        })?;
        let losers: BTreeSet<_> = moves.iter().flat_map(|it| it.losers(&self.name, &targets)).collect();
        if losers.is_empty() {
            return Ok(());
        }
        Err(format!(
            "{stays}, so {} would lose its values. First give the old ones back, which `rollout diff` shows. To return without them, \
             add --to-revision {id}",
            listed_grouped(&Vec::from_iter(losers), MAX_NAMED)
        ))
    }

    async fn bound_targets(&self) -> Result<Targets, String> {
        let (namespace, name) = (&self.name.namespace, &self.name.name);
        let bindings =
            self.list::<ReleaseBinding>(namespace, &format!("spec.releaseRef.name={name}")).await?;
        let bound: BTreeSet<_> =
            bindings.iter().map(|it| ObjectName::referred(&it.spec.target_ref, namespace)).collect();
        let mut targets = Targets::new();
        for namespace in bound.iter().map(|it| &*it.namespace).collect::<BTreeSet<_>>() {
            let all = self.list::<Target>(namespace, "").await?;
            targets.extend(all.into_iter().map(|it| (ObjectName::new(namespace, it.name_any()), it)));
        }
        targets.retain(|name, _| bound.contains(name));
        Ok(targets)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn labels(keys: &str) -> Value {
        keys.split([' ', '+']).map(|it| (it, "yes")).collect()
    }

    /// In each word, `LABELS:VALUE` is an override, and `LABEL>VALUE` an optional value from the Target.
    fn spec(words: &str) -> ReleaseSpec {
        let with = |sign| words.split_whitespace().filter_map(move |it| it.split_once(sign));
        let overrides: Value = with(':')
            .map(|(keys, value)| json!({ "targetSelector": { "matchLabels": labels(keys) }, "values": { value: 1 } }))
            .collect();
        let rules: Value = with('>')
            .map(|(key, to)| json!({ "from": format!("labels.{key}"), "to": to, "optional": true }))
            .collect();
        serde_json::from_value(json!({ "overrides": overrides, "valuesFromTarget": rules })).unwrap()
    }

    #[test]
    fn only_a_renamed_label_stops_an_undo() {
        // Commas separate the labels of the Targets.
        for (event, earlier, current, targets, is_refused) in [
            ("renamed", "env:db", "tier:db", "tier", true),
            ("the old label is still there", "env:db", "tier:db", "env tier", false),
            ("only one Target has it", "env:db", "tier:db", "env tier,tier", true),
            ("the selector was widened", "env+tier:db", "tier:db", "env tier,tier", false),
            ("an override was added", "", "tier:db", "tier", false),
            ("an idle override was removed", "env:db", "", "tier", false),
            ("both, for other values", "env:db", "tier:size", "tier", false),
            ("an idle override stays", "env:db", "env:db tier:db", "tier", false),
            ("the new override is idle, too", "env:db", "tier:db", "zone", false),
            ("a source was renamed", "env>db", "tier>db", "tier", true),
            ("the old source is still there", "env>db", "tier>db", "env tier", false),
            ("the Target has neither source", "env>db", "tier>db", "zone", false),
        ] {
            let target = |(at, keys): (usize, &str)| {
                let metadata = json!({ "namespace": "fleet", "name": "prod", "labels": labels(keys) });
                let target =
                    json!({ "metadata": metadata, "spec": { "renderRegistryRef": { "name": "charts" } } });
                (ObjectName::new("fleet", at.to_string()), serde_json::from_value(target).unwrap())
            };
            let targets = targets.split(',').enumerate().map(target).collect();
            let (earlier, current, name) = (spec(earlier), spec(current), ObjectName::new("fleet", "web"));
            let found = moves(&earlier, &current).iter().any(|it| !it.losers(&name, &targets).is_empty());
            assert_eq!(found, is_refused, "{event}");
        }
    }
}
