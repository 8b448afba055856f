//! Keeps an undo from returning to overrides whose label has been renamed since. An undo does not bring labels back, so those Targets
//! would get values that they have never run.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt as _;
use solar_api::{Override, ReleaseBinding, Target};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::reporting::wording::listed_grouped;

use super::Subject;
use crate::diff::{Settings, flatten};

/// The most Targets that the refusal names.
const MAX_NAMED: usize = 5;

/// The labels of each bound Target.
type Labels = BTreeMap<ObjectName, BTreeMap<String, String>>;

/// Returns the overrides in `own` whose selector `other` lacks.
fn only_in<'a>(own: &'a [Override], other: &[Override]) -> impl Iterator<Item = &'a Override> {
    own.iter().filter(|own| other.iter().all(|it| it.target_selector != own.target_selector))
}

fn selected<'a>(by: &'a Override, targets: &'a Labels) -> impl Iterator<Item = &'a ObjectName> {
    targets.iter().filter(|it| selector::matches(&by.target_selector, it.1) == Ok(true)).map(|it| it.0)
}

fn paths(of: &Override) -> BTreeSet<String> {
    let mut settings = Settings::new();
    flatten("", &of.values, &mut settings);
    settings.into_keys().collect()
}

/// Returns the overrides that only `current` has, and that set a value of the `idle` ones.
fn heirs<'a>(
    idle: impl Iterator<Item = &'a Override>,
    earlier: &[Override],
    current: &'a [Override],
) -> Vec<&'a Override> {
    let lost: BTreeSet<_> = idle.flat_map(paths).collect();
    only_in(current, earlier).filter(|it| !paths(it).is_disjoint(&lost)).collect()
}

/// Returns the Targets for which `current` sets a value that `earlier` only sets with a selector that matches no Target.
fn losers<'a>(
    earlier: &'a [Override],
    current: &'a [Override],
    targets: &'a Labels,
) -> BTreeSet<&'a ObjectName> {
    let idle = only_in(earlier, current).filter(|it| selected(it, targets).next().is_none());
    heirs(idle, earlier, current).into_iter().flat_map(|it| selected(it, targets)).collect()
}

impl Subject<'_> {
    /// Fails if a Target may lose an override with a return to the revision `id`, which has the overrides `earlier`.
    pub(super) async fn check_labels(&self, id: &str, earlier: &[Override]) -> Result<(), String> {
        let current = &self.release.spec.overrides;
        // An undo is urgent, so it only needs further rights if a value has moved to another selector.
        if heirs(only_in(earlier, current), earlier, current).is_empty() {
            return Ok(());
        }
        let stays = format!("Release {} stays as it is: an override of revision {id} selects", self.name);
        let targets = self.labels().await.map_err(|why| {
            format!(
                "{stays} other labels, which the Targets may have lost ({why}). `rollout diff` shows them. If they are still there, \
                 add --to-revision {id}"
            )
        })?;
        let losers = Vec::from_iter(losers(earlier, current, &targets));
        if losers.is_empty() {
            return Ok(());
        }
        Err(format!(
            "{stays} labels that no Target has now, so {} would lose its values. First give the old labels back, which `rollout diff` \
             shows. To return without them, add --to-revision {id}",
            listed_grouped(&losers, MAX_NAMED)
        ))
    }

    async fn labels(&self) -> Result<Labels, String> {
        let (namespace, name) = (&self.name.namespace, &self.name.name);
        let bindings =
            self.list::<ReleaseBinding>(namespace, &format!("spec.releaseRef.name={name}")).await?;
        let bound: BTreeSet<_> =
            bindings.iter().map(|it| ObjectName::referred(&it.spec.target_ref, namespace)).collect();
        let mut labels = Labels::new();
        for namespace in bound.iter().map(|it| &*it.namespace).collect::<BTreeSet<_>>() {
            let targets = self.list::<Target>(namespace, "").await?;
            labels.extend(
                targets.iter().map(|it| (ObjectName::new(namespace, it.name_any()), it.labels().clone())),
            );
        }
        labels.retain(|name, _| bound.contains(name));
        Ok(labels)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each word is the label that an override selects, and the value that it sets.
    fn overrides(words: &str) -> Vec<Override> {
        let one = |word: &str| {
            let (label, value) = word.split_once(':').unwrap();
            json!({ "targetSelector": { "matchLabels": { label: "yes" } }, "values": { value: 1 } })
        };
        serde_json::from_value(words.split_whitespace().map(one).collect()).unwrap()
    }

    #[test]
    fn only_a_renamed_label_stops_an_undo() {
        for (event, earlier, current, labels, is_refused) in [
            ("renamed", "env:db", "tier:db", "tier", true),
            ("the old label is still there", "env:db", "tier:db", "env tier", false),
            ("an override was added", "", "tier:db", "tier", false),
            ("an idle override was removed", "env:db", "", "tier", false),
            ("both, for other values", "env:db", "tier:size", "tier", false),
            ("an idle override stays", "env:db", "env:db tier:db", "tier", false),
            ("the new override is idle, too", "env:db", "tier:db", "zone", false),
        ] {
            let labels = labels.split(' ').map(|it| (it.to_owned(), "yes".to_owned())).collect();
            let targets = Labels::from([(ObjectName::new("fleet", "prod"), labels)]);
            let (earlier, current) = (overrides(earlier), overrides(current));
            assert_eq!(!losers(&earlier, &current, &targets).is_empty(), is_refused, "{event}");
        }
    }
}
