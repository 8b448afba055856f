//! Values per cluster. Overrides are merged into the release chart, and values from a Target travel in its bootstrap chart.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use solar_api::{JsonObject, ReleaseSpec, TargetValues, ValueFromTarget};

use crate::hash::PayloadHash;
use crate::object::ObjectName;
use crate::payload::{Excess, Field};
use crate::selector;
use crate::target::CachedTarget;

/// The most bytes of the values and overrides of a Release with `valuesFromTarget`. Values that do not fit into a
/// ConfigMap are written into the HelmRelease, where they would win against the Target's values.
const MAX_SHARED: usize = 512 * 1024;
/// The most bytes that a Release takes from a Target.
const MAX_FROM_TARGET: usize = 64 * 1024;
/// The most keys in a path.
const MAX_KEYS: usize = 32;

type Labels = BTreeMap<String, String>;

/// Merges as Helm merges values files: maps key by key, and everything else by replacement. A null is kept.
fn merge(base: &mut JsonObject, other: &JsonObject) {
    for (key, value) in other {
        match (base.get_mut(key), value) {
            (Some(Value::Object(base)), Value::Object(other)) => merge(base, other),
            _ => drop(base.insert(key.clone(), value.clone())),
        }
    }
}

/// Returns the values in the release chart of a Target with these labels.
pub fn merged(spec: &ReleaseSpec, labels: &Labels) -> JsonObject {
    let mut values = spec.values.clone().unwrap_or_default();
    for layer in spec.overrides.iter().filter(|it| selector::matches(&it.target_selector, labels) == Ok(true))
    {
        merge(&mut values, &layer.values);
    }
    values
}

/// Splits a path at the dots that no backslash precedes.
fn keys(path: &str) -> Result<Vec<String>, String> {
    let (mut keys, mut key, mut characters) = (Vec::new(), String::new(), path.chars());
    while let Some(character) = characters.next() {
        match character {
            '.' => keys.push(std::mem::take(&mut key)),
            '\\' => key.push(characters.next().ok_or("ends in a backslash")?),
            '[' => return Err("leads through a list: copy the whole list instead".to_owned()),
            _ => key.push(character),
        }
    }
    keys.push(key);
    if keys.len() > MAX_KEYS {
        return Err(format!("has more than {MAX_KEYS} keys"));
    }
    if keys.iter().any(String::is_empty) { Err("has an empty key".to_owned()) } else { Ok(keys) }
}

enum Source<'a> {
    Name,
    Namespace,
    Label(&'a str),
    Userdata(Vec<String>),
}

impl<'a> Source<'a> {
    fn parse(from: &'a str) -> Result<Self, String> {
        match from.split_once('.') {
            None if from == "name" => Ok(Self::Name),
            None if from == "namespace" => Ok(Self::Namespace),
            None if from == "userdata" => Ok(Self::Userdata(Vec::new())),
            Some(("labels", key)) if !key.is_empty() => Ok(Self::Label(key)),
            Some(("userdata", path)) => keys(path).map(Self::Userdata),
            _ => Err("is not name, namespace, labels.KEY, userdata or userdata.PATH".to_owned()),
        }
    }
}

/// The value at a path.
enum Found<'a> {
    Value(&'a Value),
    Nothing,
    InList,
}

fn find<'a>(object: &'a JsonObject, path: &[String]) -> Found<'a> {
    match path.split_first().and_then(|(key, rest)| Some((object.get(key)?, rest))) {
        Some((value, [])) => Found::Value(value),
        Some((Value::Object(inner), rest)) => find(inner, rest),
        Some((Value::Array(_), _)) => Found::InList,
        _ => Found::Nothing,
    }
}

/// Returns the first error in the overrides and the values from Targets.
fn check(spec: &ReleaseSpec) -> Result<(), String> {
    for (at, layer) in spec.overrides.iter().enumerate() {
        let field = format!("spec.overrides[{at}].targetSelector");
        selector::validate(&layer.target_selector).map_err(|error| format!("{field}.{error}"))?;
        // A label without a value is dropped by the API server.
        if selector::is_empty(&layer.target_selector) {
            return Err(format!(
                "{field} is empty: give each label a value, or move the values to spec.values"
            ));
        }
    }
    let layers = || spec.values.iter().chain(spec.overrides.iter().map(|layer| &layer.values));
    let mut paths: Vec<Vec<String>> = Vec::new();
    for (at, ValueFromTarget { from, to, .. }) in spec.values_from_target.iter().enumerate() {
        let field = format!("spec.valuesFromTarget[{at}]");
        Source::parse(from).map_err(|why| format!("{field}.from {from:?} {why}"))?;
        let wrong = |why: &str| format!("{field}.to {to:?} {why}");
        let path = keys(to).map_err(|why| wrong(&why))?;
        if let Some(other) =
            paths.iter().position(|other| other.starts_with(&path) || path.starts_with(other))
        {
            return Err(wrong(&format!(
                "collides with spec.valuesFromTarget[{other}].to: change one of them"
            )));
        }
        if layers().any(|layer| matches!(find(layer, &path), Found::InList)) {
            return Err(wrong("leads through a list in the values: copy the whole list instead"));
        }
        paths.push(path);
    }
    if !paths.is_empty() && layers().map(size).sum::<usize>() > MAX_SHARED {
        return Err(format!(
            "with spec.valuesFromTarget, values and overrides may have {MAX_SHARED} bytes as indented JSON: make them smaller"
        ));
    }
    Ok(())
}

fn size(object: &JsonObject) -> usize {
    serde_json::to_vec_pretty(object).map_or(0, |text| text.len())
}

/// Returns the values that a Release takes from a Target with this userdata.
///
/// # Errors
/// Names the key that the Target lacks, and the Release.
pub fn from_target(wanted: &TargetValues, userdata: &JsonObject) -> Result<JsonObject, String> {
    let release = &wanted.release;
    let mut values = JsonObject::new();
    for ValueFromTarget { from, to, optional } in &wanted.rules {
        let wrong = |why: &str| format!("{from}, which Release {release} needs for {to}, {why}");
        let value = match Source::parse(from).map_err(|why| wrong(&why))? {
            Source::Userdata(path) if path.is_empty() => Some(userdata.clone().into()),
            Source::Userdata(path) => match find(userdata, &path) {
                Found::Value(value) => Some(value.clone()),
                Found::Nothing => None,
                Found::InList => return Err(wrong("leads through a list: copy the whole list instead")),
            },
            _ => wanted.metadata.get(from).map(|text| text.as_str().into()),
        };
        let value = match value {
            Some(value) => value,
            None if *optional => continue,
            None => return Err(wrong("is missing in the Target: add it, or mark it as optional")),
        };
        let path = keys(to).map_err(|why| wrong(&why))?;
        let nest = |inner, key| Value::Object(JsonObject::from_iter([(key, inner)]));
        if let Value::Object(nested) = path.into_iter().rev().fold(value, nest) {
            merge(&mut values, &nested);
        }
    }
    if size(&values) > MAX_FROM_TARGET {
        return Err(format!(
            "Release {release} takes more than {MAX_FROM_TARGET} bytes from the Target: take less"
        ));
    }
    Ok(values)
}

/// The hash of merged values, and the limit that they exceed.
type Merged = (PayloadHash, Option<Excess>);

/// The cached part of a Release with `overrides` or `valuesFromTarget`.
#[derive(Debug)]
pub struct PerCluster {
    /// Hash of both fields.
    pub hash: PayloadHash,
    /// What is wrong with them.
    pub fault: Option<String>,
    /// `spec.valuesFromTarget`.
    pub rules: Vec<ValueFromTarget>,
    selectors: Vec<LabelSelector>,
    /// The values of the Release and of each override, as a JSON list. Text needs far less memory than parsed values.
    layers: Box<str>,
    /// The results so far, by the overrides that apply.
    known: Mutex<BTreeMap<Vec<usize>, Merged>>,
}

impl PartialEq for PerCluster {
    fn eq(&self, other: &Self) -> bool {
        (self.hash, &self.layers) == (other.hash, &other.layers)
    }
}

impl PerCluster {
    /// Returns `None` if all clusters get the same values.
    pub fn of(spec: &ReleaseSpec) -> Option<Self> {
        if spec.overrides.is_empty() && spec.values_from_target.is_empty() {
            return None;
        }
        let empty = JsonObject::new();
        let base = (!spec.overrides.is_empty()).then(|| spec.values.as_ref().unwrap_or(&empty));
        let layers: Vec<_> = base.into_iter().chain(spec.overrides.iter().map(|it| &it.values)).collect();
        Some(Self {
            hash: PayloadHash::of(&(&spec.overrides, &spec.values_from_target)),
            fault: check(spec).err(),
            rules: spec.values_from_target.clone(),
            selectors: spec.overrides.iter().map(|it| it.target_selector.clone()).collect(),
            layers: serde_json::to_string(&layers).unwrap_or_default().into(),
            known: Mutex::default(),
        })
    }

    /// Returns the hash of [`merged`] and the limit that it exceeds, or `None` if no override applies.
    pub fn overridden(&self, labels: &Labels) -> Option<Merged> {
        let applies = |at: &usize| selector::matches(&self.selectors[*at], labels) == Ok(true);
        let applying: Vec<usize> = (0..self.selectors.len()).filter(applies).collect();
        if applying.is_empty() {
            return None;
        }
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        Some(*known.entry(applying).or_insert_with_key(|applying| {
            let layers: Vec<JsonObject> = serde_json::from_str(&self.layers).unwrap_or_default();
            let mut values = layers.first().cloned().unwrap_or_default();
            applying.iter().filter_map(|at| layers.get(at + 1)).for_each(|layer| merge(&mut values, layer));
            (PayloadHash::of_object(Some(&values)), Excess::of(Field::Values, Some(&values)))
        }))
    }

    /// Returns what `release` takes from `target`. Other labels are left out, so that they cause no new chart.
    pub fn wanted_from(&self, release: &ObjectName, target: &CachedTarget) -> Option<TargetValues> {
        let metadata = self.rules.iter().filter_map(|rule| {
            let text = match Source::parse(&rule.from).ok()? {
                Source::Name => &*target.meta.name.name,
                Source::Namespace => &*target.meta.name.namespace,
                Source::Label(key) => target.labels.get(key)?.as_str(),
                Source::Userdata(_) => return None,
            };
            Some((rule.from.clone(), text.to_owned()))
        });
        let (release, rules) = (release.to_string(), self.rules.clone());
        (!rules.is_empty()).then(|| TargetValues { release, rules, metadata: metadata.collect() })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec(mut fields: Value) -> ReleaseSpec {
        fields["componentVersionRef"] = json!({ "name": "web" });
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn overrides_are_merged_in_order_and_the_cache_knows_the_hash() {
        let layer = |label: &str, values| json!({ "targetSelector": { "matchLabels": { label: "y" } }, "values": values });
        let spec = spec(json!({
            "values": { "map": { "x": 1 }, "list": [1, 2] },
            "overrides": [layer("a", json!({ "map": null, "list": [3] })), layer("b", json!({ "map": { "y": 2 } }))],
        }));
        let cached = PerCluster::of(&spec).unwrap();
        assert_eq!(cached.overridden(&Labels::new()), None);
        for (labels, expected) in [
            (&["a"][..], json!({ "map": null, "list": [3] })),
            (&["b"], json!({ "map": { "x": 1, "y": 2 }, "list": [1, 2] })),
            (&["b", "a"], json!({ "map": { "y": 2 }, "list": [3] })),
        ] {
            let labels = labels.iter().map(|label| ((*label).to_owned(), "y".to_owned())).collect();
            assert_eq!(Value::from(merged(&spec, &labels)), expected);
            assert_eq!(cached.overridden(&labels), Some((PayloadHash::of(&expected), None)));
        }
    }

    #[test]
    fn wrong_paths_and_selectors_are_named() {
        let rules = |rules: &[(&str, &str)]| {
            let rules: Vec<_> = rules.iter().map(|(from, to)| json!({ "from": from, "to": to })).collect();
            json!({ "values": { "hosts": [{}], "text": "a" }, "valuesFromTarget": rules })
        };
        let mut large = rules(&[("name", "a")]);
        large["values"]["text"] = "x".repeat(MAX_SHARED).into();
        for (fields, said) in [
            (rules(&[("name", "hosts"), ("labels.a.b/c", "text.a"), ("userdata", r"text\.a")]), None),
            (rules(&[("label.a", "a")]), Some("[0].from \"label.a\" is not name,")),
            (rules(&[("userdata.", "a")]), Some("has an empty key")),
            (rules(&[("name", "")]), Some("has an empty key")),
            (rules(&[("name", "a\\")]), Some("ends in a backslash")),
            (rules(&[("name", &["a"; 33].join("."))]), Some("more than 32 keys")),
            (rules(&[("name", "other[0].host")]), Some("leads through a list")),
            (rules(&[("name", "hosts.0")]), Some("leads through a list in the values")),
            (
                rules(&[("name", "a.b"), ("name", "a")]),
                Some("[1].to \"a\" collides with spec.valuesFromTarget[0]"),
            ),
            (rules(&[("name", "a"), ("name", "a.b")]), Some("collides")),
            (large, Some("make them smaller")),
            (
                json!({ "overrides": [{ "targetSelector": { "matchLabels": {} } }] }),
                Some("[0].targetSelector is empty"),
            ),
            (
                json!({ "overrides": [{ "targetSelector": { "matchExpressions": [{ "key": "a", "operator": "Is" }] } }] }),
                Some("has the operator \"Is\""),
            ),
        ] {
            match (check(&spec(fields)), said) {
                (Err(fault), Some(said)) => assert!(fault.contains(said), "{fault}"),
                (found, said) => assert_eq!(found.err().as_deref(), said),
            }
        }
    }

    #[test]
    fn a_value_from_a_target_keeps_its_type() {
        let large = "x".repeat(MAX_FROM_TARGET);
        let userdata =
            json!({ "a.b": "007", "none": null, "map": { "n": 1 }, "list": [{ "n": 1 }], "large": large });
        for (from, optional, expected) in [
            (r"userdata.a\.b", false, Ok(json!({ "x": { "y.z": "007" } }))),
            ("userdata.none", false, Ok(json!({ "x": { "y.z": null } }))),
            ("userdata.map", false, Ok(json!({ "x": { "y.z": { "n": 1 } } }))),
            ("labels.zone", false, Ok(json!({ "x": { "y.z": "1" } }))),
            ("labels.other", true, Ok(json!({}))),
            ("userdata.map.n.deeper", true, Ok(json!({}))),
            (
                "labels.other",
                false,
                Err(r"labels.other, which Release fleet/web needs for x.y\.z, is missing"),
            ),
            ("userdata.list.n", true, Err("leads through a list")),
            ("userdata.large", false, Err("takes more than 65536 bytes")),
        ] {
            let wanted = TargetValues {
                release: "fleet/web".to_owned(),
                rules: vec![ValueFromTarget { from: from.to_owned(), to: r"x.y\.z".to_owned(), optional }],
                metadata: [("labels.zone".to_owned(), "1".to_owned())].into(),
            };
            match (from_target(&wanted, userdata.as_object().unwrap()), expected) {
                (Err(fault), Err(said)) => assert!(fault.contains(said), "{fault}"),
                (found, expected) => assert_eq!(found.ok().map(Value::from), expected.ok(), "{from}"),
            }
        }
    }
}
