//! Picks the few Targets that are rendered for many.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// What a Target has at one path: a value as JSON, or nothing.
type Trait<'a> = (&'a str, Option<&'a str>);

/// Returns the positions of up to `count` of the `values`, which differ as much as possible.
///
/// A path with few different values is probably a switch, and one with many is probably a name. So a value counts the
/// more, the fewer rivals it has. A missing value counts most, because it may fail a template.
pub(crate) fn pick(values: &[Value], count: usize) -> BTreeSet<usize> {
    if values.len() <= count {
        return (0..values.len()).collect();
    }
    let leaves: Vec<BTreeMap<String, String>> = values.iter().map(|it| leaves(it, "")).collect();
    let mut rivals: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (path, value) in leaves.iter().flatten() {
        rivals.entry(path).or_default().insert(value);
    }
    let traits = |at: usize| {
        rivals
            .keys()
            .map(|path| (*path, leaves[at].get(*path).map(String::as_str)))
            .collect::<Vec<Trait<'_>>>()
    };
    let weight = |(path, value): &Trait<'_>| values.len() / value.map_or(1, |_| rivals[path].len());

    let (mut picked, mut covered) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..count {
        let gain =
            |at: &usize| traits(*at).iter().filter(|it| !covered.contains(*it)).map(weight).sum::<usize>();
        let Some(best) = (0..values.len()).rev().filter(|at| !picked.contains(at)).max_by_key(gain) else {
            break;
        };
        covered.extend(traits(best));
        picked.insert(best);
    }
    picked
}

fn leaves(value: &Value, path: &str) -> BTreeMap<String, String> {
    match value {
        Value::Object(fields) => {
            fields.iter().flat_map(|(key, it)| leaves(it, &format!("{path}/{key}"))).collect()
        }
        Value::Null => BTreeMap::new(),
        other => [(path.to_owned(), other.to_string())].into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rare_switch_and_a_missing_value_are_picked_among_many_names() {
        let mut values: Vec<_> =
            (0..100).map(|at| json!({ "host": at, "gpu": false, "zone": { "name": "a" } })).collect();
        values[41]["gpu"] = true.into();
        values[77]["zone"] = json!({});
        let picked = pick(&values, 3);
        assert!(picked.len() == 3 && picked.contains(&41) && picked.contains(&77), "{picked:?}");
        assert_eq!(Vec::from_iter(pick(&values[..2], 3)), [0, 1]);
    }
}
