//! Targets without any Release, because no selector matches their labels. That is usually a typo.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use solar_api::conditions::releases_resolved::NO_RELEASE_BINDINGS;
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::profile::{self, CachedProfile};
use solar_core::targets::CachedTarget;

use super::{FleetFinding, Severity};
use crate::{Snapshot, advice};

type Labels = BTreeMap<String, String>;

/// Returns the labels to set, as `KEY=VALUE`, so that `selector` matches. Returns `None` if it excludes one of the `labels`.
fn lacking(selector: &LabelSelector, labels: &Labels) -> Option<Vec<String>> {
    let mut wanted = labels.clone();
    wanted.extend(selector.match_labels.clone().unwrap_or_default());
    for expression in selector.match_expressions.iter().flatten() {
        let (values, own) = (expression.values.as_deref().unwrap_or_default(), wanted.get(&expression.key));
        let value = match &*expression.operator {
            "In" if own.is_none_or(|it| !values.contains(it)) => values.first()?.clone(),
            "Exists" if own.is_none() => "true".to_owned(),
            _ => continue,
        };
        wanted.insert(expression.key.clone(), value);
    }
    let changed = wanted.iter().filter(|(key, value)| labels.get(*key) != Some(*value));
    (selector::matches(selector, &wanted) == Ok(true))
        .then(|| changed.map(|(key, value)| format!("{key}={value}")).collect())
}

/// Returns the Profiles that select other Targets and may select those of the namespace of `target`, the widest first.
///
/// A selector without any match has a finding of its own.
fn profiles<'a>(snapshot: &'a Snapshot, target: &ObjectName) -> Vec<&'a CachedProfile> {
    let all = profile::over(&snapshot.cache, &target.namespace).filter(|it| !it.meta.terminating);
    let mut all: Vec<_> =
        all.map(|it| (it.status.get().matched_targets, &**it)).filter(|it| it.0 > 0).collect();
    all.sort_by_key(|(matched, it)| (std::cmp::Reverse(*matched), &it.meta.name));
    all.into_iter().map(|(_, it)| it).collect()
}

pub(super) fn of(snapshot: &Snapshot) -> Vec<FleetFinding> {
    let empty = snapshot.states.iter().filter(|(_, state)| state.reason == NO_RELEASE_BINDINGS);
    // A Target that is losing its Releases has a finding for each.
    let empty =
        empty.filter_map(|(name, _)| snapshot.cache.targets.get(name)).filter(|it| it.holds.is_empty());
    let (mut known, mut groups) = (BTreeMap::new(), BTreeMap::<_, Vec<&CachedTarget>>::new());
    for target in empty.filter(|it| !it.suspended) {
        let name = &target.meta.name;
        let profiles = known.entry(&name.namespace).or_insert_with(|| profiles(snapshot, name));
        // Its binding is on its way, or its Profile has a finding.
        if profiles.iter().any(|it| profile::selects(it, Some(target))) {
            continue;
        }
        let remedy = profiles
            .iter()
            .copied()
            .find_map(|it| Some((&it.release, lacking(&it.selector, &target.labels)?)));
        if let Some((release, labels)) = remedy {
            groups.entry((&name.namespace, release, labels)).or_default().push(target);
        }
    }
    let finding = |((_, release, labels), targets): ((_, &ObjectName, Vec<String>), Vec<&CachedTarget>)| {
        let own: Vec<_> = targets[0].labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let own = if own.is_empty() { "none".to_owned() } else { own.join(", ") };
        let message = format!("It gets no Release, because no selector matches its labels ({own})");
        let targets: Vec<_> = targets.iter().map(|it| it.meta.name.clone()).collect();
        let finding = FleetFinding::new(Severity::Warning, format!("Target {}", targets[0]), message);
        FleetFinding { advice: Some(advice::labels(&targets, &labels, release)), targets, ..finding }
    };
    groups.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lacking_labels_make_the_selector_match_unless_it_excludes_the_target() {
        let labels =
            Labels::from([("evn", "live"), ("ring", "prdo")].map(|(key, value)| (key.into(), value.into())));
        for (text, expected) in [
            ("env=live", Some("env=live")),
            ("ring=prod,evn=live", Some("ring=prod")),
            ("ring in (canary, prod),env", Some("env=true ring=canary")),
            ("ring in (canary, prdo),env=live", Some("env=live")),
            ("env=live,!evn", None),
            ("ring notin (prdo)", None),
        ] {
            let found = lacking(&selector::parse(text).unwrap(), &labels).map(|it| it.join(" "));
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }
}
