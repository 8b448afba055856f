//! The labels that an object inherits from the object for which it is created.

use std::collections::BTreeMap;

use crate::naming::object::is_domain_name;

/// The longest name in the key of a label, without its prefix.
const MAX_NAME: usize = 63;

/// Returns those of the `labels` whose key is in `keys`, or `None` if there are none.
pub fn inherited(keys: &[String], labels: &BTreeMap<String, String>) -> Option<BTreeMap<String, String>> {
    let found = keys.iter().filter_map(|key| Some((key.clone(), labels.get(key)?.clone())));
    Some(found.collect::<BTreeMap<_, _>>()).filter(|found| !found.is_empty())
}

/// Returns whether Kubernetes accepts `key` as the key of a label.
pub fn is_key(key: &str) -> bool {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    prefix.is_none_or(is_domain_name) && is_name(name)
}

/// Returns whether Kubernetes accepts `value` as the value of a label.
pub fn is_value(value: &str) -> bool {
    value.is_empty() || is_name(value)
}

fn is_name(name: &str) -> bool {
    let is_edge = |c: char| c.is_ascii_alphanumeric();
    name.len() <= MAX_NAME
        && name.starts_with(is_edge)
        && name.ends_with(is_edge)
        && name.chars().all(|c| is_edge(c) || matches!(c, '-' | '_' | '.'))
}
