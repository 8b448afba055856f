//! Finds the Release or the Target that a person names without its kind.

use solar_core::reporting::wording::listed;
use solar_core::store::cache::Cache;

use crate::Object;

/// The most candidates that an error lists.
const MAX_CANDIDATES: usize = 10;

/// Returns the object that `text` names: `NAME`, `NAMESPACE/NAME`, or that after `release/` or `target/`.
///
/// # Errors
/// Lists the candidates if the name is unknown or ambiguous.
pub fn release_or_target(cache: &Cache, text: &str) -> Result<Object, String> {
    // A deleted Release may still run.
    let unbound = cache.targets.iter().flat_map(|it| crate::grid::unbound(it)).map(|(name, _)| name);
    let names: std::collections::BTreeSet<_> = cache.releases.names().chain(unbound).collect();
    let releases = names.into_iter().map(|name| Object::new("Release", name));
    choose(
        &releases.chain(cache.targets.names().map(|name| Object::new("Target", name))).collect::<Vec<_>>(),
        text,
    )
}

fn choose(all: &[Object], text: &str) -> Result<Object, String> {
    let in_full = |object: &Object| format!("{}/{}", object.kind.to_lowercase(), object.name);
    let is_named = |object: &&Object| {
        let (namespace, name) = (&object.name.namespace, &object.name.name);
        match text.split('/').collect::<Vec<_>>()[..] {
            [only] => only == &**name,
            [first, last] => {
                last == &**name && (first == &**namespace || first.eq_ignore_ascii_case(object.kind))
            }
            _ => in_full(object).eq_ignore_ascii_case(text),
        }
    };
    match &all.iter().filter(is_named).collect::<Vec<_>>()[..] {
        [only] => Ok((*only).clone()),
        [] if all.is_empty() => {
            Err(format!("`{text}` is no Release or Target, and none is visible to you: check --context"))
        }
        [] => {
            let last = text.rsplit('/').next().unwrap_or(text);
            let common = |object: &Object| {
                object.name.name.chars().zip(last.chars()).take_while(|(a, b)| a == b).count()
            };
            let mut similar: Vec<_> = all.iter().collect();
            similar.sort_by_key(|object| std::cmp::Reverse(common(object)));
            Err(format!(
                "`{text}` is no Release or Target. There are {}",
                listed(similar.into_iter().map(in_full), MAX_CANDIDATES)
            ))
        }
        several => Err(format!(
            "`{text}` is ambiguous: name one of {}",
            listed(several.iter().map(|it| in_full(it)), MAX_CANDIDATES)
        )),
    }
}

#[cfg(test)]
mod tests {
    use solar_core::naming::object::ObjectName;

    use super::*;

    #[test]
    fn a_name_needs_its_namespace_or_its_kind_only_if_it_is_ambiguous() {
        let all = [
            ("Release", "fleet", "web"),
            ("Release", "team", "web"),
            ("Release", "fleet", "lab"),
            ("Target", "fleet", "lab"),
            ("Target", "fleet", "edge-1"),
        ];
        let all = all.map(|(kind, namespace, name)| Object::new(kind, &ObjectName::new(namespace, name)));
        for (text, expected) in [
            ("edge-1", "Target fleet/edge-1"),
            ("team/web", "Release team/web"),
            ("target/lab", "Target fleet/lab"),
            ("Release/fleet/lab", "Release fleet/lab"),
            ("web", "`web` is ambiguous: name one of release/fleet/web, release/team/web"),
            ("fleet/lab", "`fleet/lab` is ambiguous: name one of release/fleet/lab, target/fleet/lab"),
            (
                "fleet/edge1",
                "`fleet/edge1` is no Release or Target. There are target/fleet/edge-1, release/fleet/web, ",
            ),
        ] {
            let found = choose(&all, text).map_or_else(|why| why, |it| it.to_string());
            assert!(found.starts_with(expected), "{text}: {found}");
        }
    }
}
