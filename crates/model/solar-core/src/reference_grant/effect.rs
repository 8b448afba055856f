//! The entries of a ReferenceGrant that allow nothing, because no such reference exists.

use std::sync::Arc;

use solar_api::GROUP;

use super::CachedGrant;
use crate::relations::grant;
use crate::reporting::escape::word;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Each kind that a grant can open, with the kinds for which the controller looks for such a grant.
const REFERENCES: [(&str, &[&str]); 3] = [
    ("ComponentVersion", &["Release"]),
    ("Registry", &["Target", "RenderArtifact", "RenderTask", "Release"]),
    ("Target", &["Profile", "ReleaseBinding", "RegistryBinding"]),
];

fn referrers(kind: &str) -> &'static [&'static str] {
    REFERENCES.iter().find(|(to, _)| *to == kind).map(|(_, from)| *from).unwrap_or_default()
}

/// Returns a sentence about the first entry of `grant` that has no effect. It contains no unescaped foreign text.
///
/// A grant allows every combination of its entries, so an entry has an effect if any of its combinations has.
pub fn warning(grant: &CachedGrant) -> Option<String> {
    let why = wrong_group(grant).or_else(|| wrong_kind(grant))?;
    let allows_any = grant.from.iter().any(|from| {
        let opens =
            |(to, kinds): &(&str, &[&str])| kinds.iter().any(|kind| grant.allows(kind, &from.namespace, to));
        REFERENCES.iter().any(opens)
    });
    let what = if allows_any { "has an entry without effect" } else { "has no effect" };
    Some(format!("ReferenceGrant {} {what}, because {why}", grant.meta.name))
}

fn wrong_group(grant: &CachedGrant) -> Option<String> {
    let from = grant.from.iter().position(|it| it.group != GROUP).map(|at| ("from", at));
    let (list, at) = from.or_else(|| Some(("to", grant.to.iter().position(|it| it.group != GROUP)?)))?;
    Some(format!("spec.{list}[{at}].group is not {GROUP}"))
}

fn wrong_kind(grant: &CachedGrant) -> Option<String> {
    if let Some(at) = grant.to.iter().position(|it| referrers(&it.kind).is_empty()) {
        let (kind, known) = (word(&grant.to[at].kind), REFERENCES.map(|(to, _)| to).join(", "));
        return Some(format!("spec.to[{at}].kind is {kind}: only these kinds can be granted: {known}"));
    }
    let refers = |from: &str, to: &str| referrers(to).contains(&from);
    let idle_from = grant.from.iter().find(|from| !grant.to.iter().any(|to| refers(&from.kind, &to.kind)));
    let idle_to = grant.to.iter().find(|to| !grant.from.iter().any(|from| refers(&from.kind, &to.kind)));
    let (from, to) = match (idle_from, idle_to) {
        (None, None) => return None,
        (from, to) => (&from.or(grant.from.first())?.kind, &to.or(grant.to.first())?.kind),
    };
    let remedy = if from == "Release" && to == "Target" {
        "list Profile and ReleaseBinding in spec.from, which the controller creates for a Release".to_owned()
    } else {
        format!("only these kinds do: {}", referrers(to).join(", "))
    };
    Some(format!("no {} refers to a {to}: {remedy}", word(from)))
}

/// Returns the warning of a grant in `to` that names the namespace `from`.
pub fn between(cache: &Cache, from: &Arc<str>, to: &Arc<str>) -> Option<String> {
    let grants = cache.grants.by(&IndexKey::From(from.clone()));
    grants.filter(|it| it.meta.name.namespace == *to).find_map(|it| warning(it))
}

/// Returns a sentence if a grant to Targets names `namespace`, but does not let the selectors there match these Targets.
pub fn for_selectors(cache: &Cache, namespace: &Arc<str>) -> Option<String> {
    let open = grant::selectable(cache, "Profile", namespace);
    let mut grants = cache.grants.by(&IndexKey::From(namespace.clone()));
    let closed = grants
        .find(|it| !open.contains(&it.meta.name.namespace) && it.to.iter().any(|to| to.kind == "Target"))?;
    let name = &closed.meta.name;
    let why = warning(closed).unwrap_or_else(|| format!("ReferenceGrant {name} lacks Profile in spec.from"));
    Some(format!("It cannot select the Targets in namespace {}. {why}", name.namespace))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the grant `fleet/team` for the namespace `bakery`. A kind may begin with `GROUP/`.
    fn team(from: &str, to: &str) -> CachedGrant {
        let entries = |kinds: &str| -> Vec<Value> {
            let parts = kinds.split(' ').map(|it| it.split_once('/').unwrap_or((GROUP, it)));
            parts
                .map(|(group, kind)| json!({ "group": group, "kind": kind, "namespace": "bakery" }))
                .collect()
        };
        let spec = json!({ "from": entries(from), "to": entries(to) });
        let object = json!({ "metadata": { "namespace": "fleet", "name": "team" }, "spec": spec });
        CachedGrant::from(&serde_json::from_value::<solar_api::ReferenceGrant>(object).unwrap())
    }

    #[test]
    fn each_entry_needs_an_entry_on_the_other_side_that_forms_a_reference_with_it() {
        for (from, to, expected) in [
            ("Profile ReleaseBinding RegistryBinding", "Target", None),
            ("Target RenderArtifact RenderTask Release", "Registry", None),
            ("Release Profile", "ComponentVersion Target", None),
            (
                "Release",
                "Target",
                Some("has no effect, because no Release refers to a Target: list Profile and"),
            ),
            (
                "Release",
                "Registry Target",
                Some("without effect, because no Release refers to a Target: list"),
            ),
            ("Profile Target", "Target", Some("without effect, because no Target refers to a Target: only")),
            ("profile", "Target", Some("no profile refers to a Target: only these kinds do: Profile, ")),
            ("Profile", "Release", Some("has no effect, because spec.to[0].kind is Release: only these")),
            ("Target", "Registry Secret", Some("without effect, because spec.to[1].kind is Secret")),
            ("Target /RenderArtifact", "Registry", Some("without effect, because spec.from[1].group is not")),
            ("Target", "example.com/Registry", Some("has no effect, because spec.to[0].group is not")),
            ("a\u{1b}[2J", "Target", Some(r"no 'a\u001b[2J' refers")),
        ] {
            let found = warning(&team(from, to));
            assert_eq!(found.is_some(), expected.is_some(), "{from} to {to}: {found:?}");
            let found = found.unwrap_or_default();
            assert!(found.contains(expected.unwrap_or_default()), "{from} to {to}: {found}");
        }
    }

    #[test]
    fn a_selector_is_told_of_a_grant_to_targets_that_lacks_profile() {
        for (from, to, namespace, expected) in [
            ("Release", "Target", "bakery", Some("ReferenceGrant fleet/team has no effect")),
            ("ReleaseBinding", "Target", "bakery", Some("ReferenceGrant fleet/team lacks Profile")),
            ("Release", "Target", "garage", None),
            ("Release Profile", "Target", "bakery", None),
            ("Release", "Registry", "bakery", None),
        ] {
            let mut cache = Cache::default();
            cache.insert(team(from, to));
            let found = for_selectors(&cache, &namespace.into());
            assert_eq!(found.is_some(), expected.is_some(), "{from} to {to}: {found:?}");
            assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()), "{from} to {to}");
        }
    }

    #[test]
    fn the_manual_lists_the_same_references() {
        let page = std::fs::read_to_string(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/reference/grants.md"
        ))
        .unwrap();
        let table = page.lines().skip_while(|line| !line.starts_with("| from | to |")).skip(2);
        let cells = table.map_while(|row| Some(row.strip_prefix("| ")?.split(" | ").take(2).collect()));
        // The page explains this one below its table.
        let mut listed: Vec<Vec<&str>> = cells.chain([vec!["Release", "Registry"]]).collect();
        let pairs = REFERENCES.iter().flat_map(|(to, kinds)| kinds.iter().map(move |from| vec![*from, *to]));
        let mut known: Vec<_> = pairs.collect();
        listed.sort();
        known.sort();
        assert_eq!(listed, known);
    }
}
