//! Values per cluster. Overrides are merged into the release chart, and values from a Target travel in its bootstrap chart.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use solar_api::{BootstrapRelease, JsonObject, ReleaseSpec, TargetValues, ValueFromTarget};

use crate::charts::payload::{Excess, Field};
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::naming::selector;
use crate::targets::CachedTarget;

/// The most bytes of the values and overrides of a Release with `valuesFromTarget`. Values that do not fit into a
/// ConfigMap are written into the HelmRelease, where they would win against the Target's values.
const MAX_SHARED: usize = 512 * 1024;
/// The most bytes that a Release takes from a Target.
const MAX_FROM_TARGET: usize = 64 * 1024;
/// The most keys in a path.
const MAX_KEYS: usize = 32;

type Labels = BTreeMap<String, String>;

/// Merges as Helm merges values files: maps key by key, and everything else by replacement. A null is kept.
pub fn merge(base: &mut JsonObject, other: &JsonObject) {
    for (key, value) in other {
        match (base.get_mut(key), value) {
            (Some(Value::Object(base)), Value::Object(other)) => merge(base, other),
            _ => drop(base.insert(key.clone(), value.clone())),
        }
    }
}

/// Returns the values in the release chart of a Target with these labels.
pub fn merged(spec: &ReleaseSpec, labels: &Labels) -> JsonObject {
    merged_at(spec, &matching(spec.overrides.iter().map(|it| &it.target_selector), labels))
}

/// Returns the values with the overrides at these `positions`.
pub fn merged_at(spec: &ReleaseSpec, positions: &[usize]) -> JsonObject {
    let mut values = spec.values.clone().unwrap_or_default();
    for layer in positions.iter().filter_map(|at| spec.overrides.get(*at)) {
        merge(&mut values, &layer.values);
    }
    values
}

/// Returns the positions of the `selectors` that match.
fn matching<'a>(selectors: impl Iterator<Item = &'a LabelSelector>, labels: &Labels) -> Vec<usize> {
    selectors.enumerate().filter(|(_, it)| selector::matches(it, labels) == Ok(true)).map(|it| it.0).collect()
}

/// A part of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
enum PathPart {
    Key(String),
    Index(usize),
}

/// Parses a path such as `hosts[0].name`. It starts with a key, and a backslash makes the next character part of a key.
fn steps(path: &str) -> Result<Vec<PathPart>, String> {
    let (mut steps, mut characters) = (vec![PathPart::Key(String::new())], path.chars());
    let bad_index = "has a wrong index: write it as in hosts[0].name";
    while let Some(character) = characters.next() {
        match (character, steps.last_mut()) {
            ('.', _) => steps.push(PathPart::Key(String::new())),
            ('[', _) => {
                let (index, rest) = characters.as_str().split_once(']').ok_or(bad_index)?;
                steps.push(PathPart::Index(index.parse().map_err(|_| bad_index)?));
                characters = rest.chars();
            }
            ('\\', Some(PathPart::Key(key))) => key.push(characters.next().ok_or("ends in a backslash")?),
            (_, Some(PathPart::Key(key))) => key.push(character),
            _ => return Err(bad_index.to_owned()),
        }
    }
    if steps.len() > MAX_KEYS {
        return Err(format!("has more than {MAX_KEYS} keys"));
    }
    if steps.contains(&PathPart::Key(String::new())) { Err("has an empty key".to_owned()) } else { Ok(steps) }
}

/// Returns the part of `path` that leads to its outermost list.
fn outer_list(path: &[PathPart]) -> Option<&[PathPart]> {
    path.iter().position(|step| matches!(step, PathPart::Index(_))).map(|at| &path[..at])
}

/// Returns whether `values` have the list items that `path` leads through.
fn has_items(values: &JsonObject, path: &[PathPart]) -> bool {
    let last = path.iter().rposition(|step| matches!(step, PathPart::Index(_)));
    last.is_none_or(|at| matches!(find(values, &path[..=at]), Found::Value(_)))
}

enum Source<'a> {
    Name,
    Namespace,
    Label(&'a str),
    Userdata(Vec<PathPart>),
}

impl<'a> Source<'a> {
    fn parse(from: &'a str) -> Result<Self, String> {
        match from.split_once('.') {
            None if from == "name" => Ok(Self::Name),
            None if from == "namespace" => Ok(Self::Namespace),
            None if from == "userdata" => Ok(Self::Userdata(Vec::new())),
            Some(("labels", key)) if !key.is_empty() => Ok(Self::Label(key)),
            Some(("userdata", path)) => steps(path).map(Self::Userdata),
            _ => Err("is not name, namespace, labels.KEY, userdata or userdata.PATH".to_owned()),
        }
    }
}

/// A part of what a rule writes.
#[derive(Debug, PartialEq, Eq)]
enum Part<'a> {
    Text(&'a str),
    Source(&'a str),
}

/// Splits a `format` such as `shop.{name}.example.org`. A doubled brace stands for itself.
fn parts(format: &str) -> Result<Vec<Part<'_>>, String> {
    let (mut parts, mut rest) = (Vec::new(), format);
    while let Some(at) = rest.find(['{', '}']) {
        parts.push(Part::Text(&rest[..at]));
        let (brace, after) = rest[at..].split_at(1);
        if let Some(after) = after.strip_prefix(brace) {
            parts.push(Part::Text(brace));
            rest = after;
            continue;
        }
        let closed = after.split_once('}').filter(|(source, _)| brace == "{" && !source.contains('{'));
        let (source, after) =
            closed.ok_or("has a single brace: write a source as {name}, and a brace as {{ or }}")?;
        parts.push(Part::Source(source));
        rest = after;
    }
    parts.push(Part::Text(rest));
    Ok(parts)
}

/// Returns the sources that `rule` reads.
fn sources(rule: &ValueFromTarget) -> Vec<&str> {
    let Some(format) = &rule.format else { return vec![&rule.from] };
    let parts = parts(format).unwrap_or_default().into_iter();
    parts.filter_map(|part| if let Part::Source(source) = part { Some(source) } else { None }).collect()
}

/// Returns what is wrong with the `from` or the `format` of a rule, after the name of its entry.
fn check_sources(rule: &ValueFromTarget) -> Result<(), String> {
    let from = &rule.from;
    let Some(format) = &rule.format else {
        return Source::parse(from).map(drop).map_err(|why| format!(".from {from:?} {why}"));
    };
    if !from.is_empty() {
        return Err(" has both from and format: remove one".to_owned());
    }
    parts(format).map_err(|why| format!(".format {format:?} {why}"))?;
    for source in sources(rule) {
        let why = match Source::parse(source) {
            Ok(Source::Userdata(path)) if path.is_empty() => {
                "is no text: name a key, as in {userdata.domain}".to_owned()
            }
            Ok(_) => continue,
            Err(why) => why,
        };
        return Err(format!(".format {format:?} has {{{source}}}, which {why}"));
    }
    Ok(())
}

/// The value at a path.
enum Found<'a> {
    Value(&'a Value),
    Nothing,
    InList,
}

fn find<'a>(object: &'a JsonObject, path: &[PathPart]) -> Found<'a> {
    let [PathPart::Key(first), rest @ ..] = path else { return Found::Nothing };
    let mut found = object.get(first);
    for step in rest {
        found = match (found, step) {
            (Some(Value::Array(_)), PathPart::Key(_)) => return Found::InList,
            (found, PathPart::Key(key)) => found.and_then(|it| it.get(key)),
            (found, PathPart::Index(index)) => found.and_then(|it| it.get(index)),
        };
    }
    found.map_or(Found::Nothing, Found::Value)
}

/// Merges `value` into `place` at `path`. Adds the maps on the way, but no list items.
fn write(place: &mut Value, path: &[PathPart], value: &Value) {
    match (place, path, value) {
        (Value::Object(place), [], Value::Object(value)) => merge(place, value),
        (place, [], _) => *place = value.clone(),
        (place, [PathPart::Index(index), rest @ ..], _) => {
            if let Some(item) = place.get_mut(index) {
                write(item, rest, value);
            }
        }
        (place, [PathPart::Key(key), rest @ ..], _) => {
            if !place.is_object() {
                *place = JsonObject::new().into();
            }
            write(&mut place[key], rest, value);
        }
    }
}

/// Returns the outermost lists in `values` that `rules` write into, at their paths.
fn lists(values: &JsonObject, rules: &[ValueFromTarget]) -> JsonObject {
    let mut lists = Value::Null;
    for path in rules.iter().filter_map(|rule| steps(&rule.to).ok()) {
        if let Some(outer) = outer_list(&path)
            && let Found::Value(list @ Value::Array(_)) = find(values, outer)
        {
            write(&mut lists, outer, list);
        }
    }
    into_object(lists)
}

fn into_object(value: Value) -> JsonObject {
    if let Value::Object(object) = value { object } else { JsonObject::new() }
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
    let mut paths: Vec<Vec<PathPart>> = Vec::new();
    for (at, rule @ ValueFromTarget { to, .. }) in spec.values_from_target.iter().enumerate() {
        let field = format!("spec.valuesFromTarget[{at}]");
        check_sources(rule).map_err(|why| format!("{field}{why}"))?;
        let wrong = |why: &str| format!("{field}.to {to:?} {why}");
        let path = steps(to).map_err(|why| wrong(&why))?;
        if let Some(other) =
            paths.iter().position(|other| other.starts_with(&path) || path.starts_with(other))
        {
            return Err(wrong(&format!(
                "collides with spec.valuesFromTarget[{other}].to: change one of them"
            )));
        }
        if layers().any(|layer| matches!(find(layer, &path), Found::InList)) {
            return Err(wrong("leads through a list in the values: name an item, as in hosts[0].name"));
        }
        if outer_list(&path).is_some() && !layers().any(|layer| has_items(layer, &path)) {
            return Err(wrong(
                "names a list item that the values lack: add the list to spec.values, or correct the index",
            ));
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

/// Why a source gives no value.
enum Lack<'a> {
    Missing(&'a str),
    Unusable(&'a str, String),
}

fn read<'a>(source: &'a str, wanted: &TargetValues, userdata: &JsonObject) -> Result<Value, Lack<'a>> {
    match Source::parse(source).map_err(|why| Lack::Unusable(source, why))? {
        Source::Userdata(path) if path.is_empty() => Ok(userdata.clone().into()),
        Source::Userdata(path) => match find(userdata, &path) {
            Found::Value(value) => Ok(value.clone()),
            Found::Nothing => Err(Lack::Missing(source)),
            Found::InList => Err(Lack::Unusable(
                source,
                "leads through a list: name an item, as in hosts[0].name".to_owned(),
            )),
        },
        _ => wanted.metadata.get(source).map(|text| text.as_str().into()).ok_or(Lack::Missing(source)),
    }
}

/// Returns the value that `rule` writes. That of a `format` is always a string.
fn value_of<'a>(
    rule: &'a ValueFromTarget,
    wanted: &TargetValues,
    userdata: &JsonObject,
) -> Result<Value, Lack<'a>> {
    let Some(format) = &rule.format else { return read(&rule.from, wanted, userdata) };
    let mut text = String::new();
    for part in parts(format).map_err(|why| Lack::Unusable(format, why))? {
        match part {
            Part::Text(literal) => text.push_str(literal),
            Part::Source(source) => match read(source, wanted, userdata)? {
                Value::String(value) => text.push_str(&value),
                value @ (Value::Number(_) | Value::Bool(_)) => text.push_str(&value.to_string()),
                Value::Null => return Err(Lack::Missing(source)),
                Value::Array(_) | Value::Object(_) => {
                    return Err(Lack::Unusable(
                        source,
                        "is a list or a map: format needs text or a number".to_owned(),
                    ));
                }
            },
        }
        // The caller refuses it, and each further source could add as much again.
        if text.len() > MAX_FROM_TARGET {
            break;
        }
    }
    Ok(text.into())
}

/// Returns the values that a Release takes from a Target with this userdata.
///
/// They contain each list that a rule writes into as a whole, because Flux does not merge lists.
///
/// # Errors
/// Names the key that the Target lacks or the list item that its values lack, and the Release.
pub fn from_target(wanted: &TargetValues, userdata: &JsonObject) -> Result<JsonObject, String> {
    let release = &wanted.release;
    let (mut taken, mut rules) = (Vec::new(), Vec::new());
    for (at, rule @ ValueFromTarget { to, optional, .. }) in wanted.rules.iter().enumerate() {
        let wrong =
            |source: &str, why: &str| format!("{source}, which Release {release} needs for {to}, {why}");
        let value = match value_of(rule, wanted, userdata) {
            Ok(value) => value,
            Err(Lack::Missing(_)) if *optional => continue,
            Err(Lack::Missing(source)) => {
                return Err(wrong(source, "is missing in the Target: add it, or mark it as optional"));
            }
            Err(Lack::Unusable(source, why)) => return Err(wrong(source, &why)),
        };
        let path = steps(to).map_err(|why| wrong(rule.format.as_ref().unwrap_or(&rule.from), &why))?;
        if !has_items(&wanted.lists, &path) {
            return Err(format!(
                "spec.valuesFromTarget[{at}].to {to:?} of Release {release} names a list item that the values for this \
                 Target lack: add it to the values or overrides"
            ));
        }
        taken.push((path, value));
        rules.push(rule.clone());
    }
    let mut values = Value::from(lists(&wanted.lists, &rules));
    for (path, value) in &taken {
        write(&mut values, path, value);
    }
    let values = into_object(values);
    if size(&values) > MAX_FROM_TARGET {
        return Err(format!(
            "Release {release} takes more than {MAX_FROM_TARGET} bytes from the Target: take less"
        ));
    }
    Ok(values)
}

/// Returns the values that an entry of a bootstrap chart takes from a Target with this userdata, if it takes any.
///
/// # Errors
/// As [`from_target`].
pub fn of_entry(entry: &BootstrapRelease, userdata: &JsonObject) -> Result<Option<JsonObject>, String> {
    match &entry.held_values {
        Some(text) => serde_json::from_str(text).map_err(|_| "heldValues is not a JSON object".to_owned()),
        None => entry.target_values.as_ref().map(|wanted| from_target(wanted, userdata)).transpose(),
    }
}

/// Returns `values` as JSON. Equal values give the same text.
pub(crate) fn to_text(values: &JsonObject) -> Arc<str> {
    serde_json::to_string(values).unwrap_or_default().into()
}

/// Returns whether one of the rules takes a part of the userdata.
pub fn reads_userdata(wanted: &TargetValues) -> bool {
    wanted
        .rules
        .iter()
        .flat_map(sources)
        .any(|source| matches!(Source::parse(source), Ok(Source::Userdata(_))))
}

fn writes_lists(rules: &[ValueFromTarget]) -> bool {
    rules.iter().any(|rule| steps(&rule.to).is_ok_and(|path| outer_list(&path).is_some()))
}

/// The hash of merged values, and the limit that they exceed.
type Merged = (PayloadHash, Option<Excess>);

/// What the Targets with the same overrides get.
#[derive(Clone, Debug)]
struct Variant {
    merged: Merged,
    lists: Arc<JsonObject>,
}

/// The cached part of a Release with `overrides` or `valuesFromTarget`.
#[derive(Debug)]
pub struct PerCluster {
    /// Hash of both fields.
    pub hash: PayloadHash,
    /// What is wrong with them.
    pub fault: Option<String>,
    /// `spec.valuesFromTarget`.
    pub rules: Vec<ValueFromTarget>,
    /// The selector of each override.
    pub(crate) selectors: Vec<LabelSelector>,
    /// The values of the Release and of each override, as a JSON list. Text needs far less memory than parsed values.
    layers: Box<str>,
    /// The results so far, by the overrides that apply.
    known: Mutex<BTreeMap<Vec<usize>, Variant>>,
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
        let is_needed = !spec.overrides.is_empty() || writes_lists(&spec.values_from_target);
        let base = is_needed.then(|| spec.values.as_ref().unwrap_or(&empty));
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

    /// Returns the hash of the values with the `applying` overrides and the limit that they exceed, or `None` without any.
    pub fn overridden(&self, applying: &[usize]) -> Option<Merged> {
        (!applying.is_empty()).then(|| self.variant(applying.to_vec()).merged)
    }

    /// Returns the values with the `applying` overrides, or `None` without any. Each call parses all layers.
    pub(crate) fn merged(&self, applying: &[usize]) -> Option<JsonObject> {
        (!applying.is_empty()).then(|| self.merge(applying))
    }

    fn merge(&self, applying: &[usize]) -> JsonObject {
        let layers: Vec<JsonObject> = serde_json::from_str(&self.layers).unwrap_or_default();
        let mut values = layers.first().cloned().unwrap_or_default();
        applying.iter().filter_map(|at| layers.get(at + 1)).for_each(|layer| merge(&mut values, layer));
        values
    }

    /// Returns the positions of the overrides that match these labels.
    pub fn applying(&self, labels: &Labels) -> Vec<usize> {
        matching(self.selectors.iter(), labels)
    }

    fn variant(&self, applying: Vec<usize>) -> Variant {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let variant = known.entry(applying).or_insert_with_key(|applying| {
            let values = self.merge(applying);
            Variant {
                merged: (PayloadHash::of_object(Some(&values)), Excess::of(Field::Values, Some(&values))),
                lists: Arc::new(lists(&values, &self.rules)),
            }
        });
        variant.clone()
    }

    /// Returns what `release` takes from `target`. Other labels are left out, so that they cause no new chart.
    pub fn wanted_from(&self, release: &ObjectName, target: &CachedTarget) -> Option<TargetValues> {
        let metadata = self.rules.iter().flat_map(sources).filter_map(|source| {
            let text = match Source::parse(source).ok()? {
                Source::Name => &*target.meta.name.name,
                Source::Namespace => &*target.meta.name.namespace,
                Source::Label(key) => target.labels.get(key)?.as_str(),
                Source::Userdata(_) => return None,
            };
            Some((source.to_owned(), text.to_owned()))
        });
        let (release, rules) = (release.to_string(), self.rules.clone());
        let lists = writes_lists(&rules).then(|| self.variant(self.applying(&target.labels)).lists);
        let lists = lists.map(Arc::unwrap_or_clone).unwrap_or_default();
        (!rules.is_empty()).then(|| TargetValues { release, rules, metadata: metadata.collect(), lists })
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
        assert_eq!(cached.overridden(&[]), None);
        for (labels, expected) in [
            (&["a"][..], json!({ "map": null, "list": [3] })),
            (&["b"], json!({ "map": { "x": 1, "y": 2 }, "list": [1, 2] })),
            (&["b", "a"], json!({ "map": { "y": 2 }, "list": [3] })),
        ] {
            let labels = labels.iter().map(|label| ((*label).to_owned(), "y".to_owned())).collect();
            assert_eq!(Value::from(merged(&spec, &labels)), expected);
            assert_eq!(
                cached.overridden(&cached.applying(&labels)),
                Some((PayloadHash::of(&expected), None))
            );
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
            (rules(&[("name", "hosts[0].a"), ("userdata.a[1]", "hosts[0].b"), ("name", r"a\[0]")]), None),
            (rules(&[("name", "other[0].host")]), Some("[0].to \"other[0].host\" names a list item that")),
            (rules(&[("name", "hosts[1]")]), Some("names a list item")),
            (rules(&[("name", "hosts[0].paths[0]")]), Some("names a list item")),
            (rules(&[("name", "text[0]")]), Some("names a list item")),
            (rules(&[("name", "hosts[-1]")]), Some("has a wrong index")),
            (rules(&[("name", "hosts[0")]), Some("has a wrong index")),
            (rules(&[("name", "hosts[0]a")]), Some("has a wrong index")),
            (rules(&[("name", "[0]")]), Some("has an empty key")),
            (rules(&[("name", "hosts[0].a"), ("name", "hosts")]), Some("collides")),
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
    fn a_wrong_format_is_named() {
        for (rule, said) in [
            (json!({ "format": "{{a}}.{name}.{labels.a.b/c}.{userdata.a[0]}" }), None),
            (json!({ "format": "{name", }), Some("[0].format \"{name\" has a single brace")),
            (json!({ "format": "name}" }), Some("has a single brace")),
            (json!({ "format": "{a{name}" }), Some("has a single brace")),
            (json!({ "format": "{label.site}" }), Some("has {label.site}, which is not name,")),
            (json!({ "format": "{}" }), Some("has {}, which is not name,")),
            (json!({ "format": "{userdata}" }), Some("is no text")),
            (json!({ "format": "{name}", "from": "name" }), Some("[0] has both from and format")),
        ] {
            let mut rule = rule;
            rule["to"] = "host".into();
            match (check(&spec(json!({ "valuesFromTarget": [rule] }))), said) {
                (Err(fault), Some(said)) => assert!(fault.contains(said), "{fault}"),
                (found, said) => assert_eq!(found.err().as_deref(), said),
            }
        }
    }

    #[test]
    fn a_format_gives_a_string_or_names_the_source_that_it_lacks() {
        let large = "x".repeat(MAX_FROM_TARGET / 2);
        let userdata =
            json!({ "port": 80, "on": true, "text": "{name}", "none": null, "map": {}, "large": large });
        for (format, optional, expected) in [
            ("shop.{name}.{labels.site}.org", false, Ok(json!({ "host": "shop.edge.ber.org" }))),
            ("{userdata.port}", false, Ok(json!({ "host": "80" }))),
            ("{{{userdata.on}}} {userdata.text}", false, Ok(json!({ "host": "{true} {name}" }))),
            ("{name}.{labels.zone}", true, Ok(json!({}))),
            (
                "{name}.{labels.zone}",
                false,
                Err("labels.zone, which Release fleet/web needs for host, is missing"),
            ),
            ("{userdata.none}", false, Err("is missing")),
            ("{userdata.map}", true, Err("is a list or a map")),
            ("{userdata.large}{userdata.large}{userdata.large}", false, Err("takes more than 65536 bytes")),
        ] {
            let rule = json!({ "format": format, "to": "host", "optional": optional });
            let wanted = json!({
                "release": "fleet/web", "rules": [rule], "metadata": { "name": "edge", "labels.site": "ber" },
            });
            let wanted: TargetValues = serde_json::from_value(wanted).unwrap();
            assert_eq!(reads_userdata(&wanted), format.contains("userdata"));
            match (from_target(&wanted, userdata.as_object().unwrap()), expected) {
                (Err(fault), Err(said)) => assert!(fault.contains(said), "{fault}"),
                (found, expected) => assert_eq!(found.ok().map(Value::from), expected.ok(), "{format}"),
            }
        }
    }

    #[test]
    fn a_rule_without_a_format_is_hashed_without_that_field() {
        let rule = ValueFromTarget { from: "name".to_owned(), to: "a".to_owned(), ..Default::default() };
        assert_eq!(json!(rule).to_string(), r#"{"from":"name","to":"a"}"#);
    }

    #[test]
    fn rules_without_a_list_add_nothing_to_the_hash_of_a_bootstrap_chart() {
        assert_eq!(json!(TargetValues::default()), json!({ "release": "", "rules": [], "metadata": {} }));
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
            ("userdata.list[0].n", false, Ok(json!({ "x": { "y.z": 1 } }))),
            ("userdata.list[1].n", true, Ok(json!({}))),
            ("userdata.list.n", true, Err("leads through a list")),
            ("userdata.large", false, Err("takes more than 65536 bytes")),
        ] {
            let wanted = TargetValues {
                release: "fleet/web".to_owned(),
                rules: vec![ValueFromTarget {
                    from: from.to_owned(),
                    to: r"x.y\.z".to_owned(),
                    optional,
                    format: None,
                }],
                metadata: [("labels.zone".to_owned(), "1".to_owned())].into(),
                lists: JsonObject::new(),
            };
            match (from_target(&wanted, userdata.as_object().unwrap()), expected) {
                (Err(fault), Err(said)) => assert!(fault.contains(said), "{fault}"),
                (found, expected) => assert_eq!(found.ok().map(Value::from), expected.ok(), "{from}"),
            }
        }
    }
}
