//! Sets of field paths, and their `FieldsV1` form.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::meta::Json;

/// A set of paths as a tree. A step is `f:NAME` for a field, and `k:KEYS` or `v:VALUE` for a list item.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FieldSet {
    /// Whether the path of this node is in the set.
    pub member: bool,
    /// No child is empty.
    children: BTreeMap<String, FieldSet>,
}

pub(super) static EMPTY: FieldSet = FieldSet::new(false);

impl FieldSet {
    pub const fn new(member: bool) -> Self {
        Self { member, children: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        !self.member && self.children.is_empty()
    }

    pub fn child(&self, step: &str) -> &Self {
        self.children.get(step).unwrap_or(&EMPTY)
    }

    pub fn insert(&mut self, step: &str, child: Self) {
        if !child.is_empty() {
            self.children.insert(step.to_owned(), child);
        }
    }

    pub fn take(&mut self, step: &str) -> Self {
        self.children.remove(step).unwrap_or_default()
    }

    pub fn add(&mut self, other: &Self) {
        self.member |= other.member;
        for (step, child) in &other.children {
            self.children.entry(step.clone()).or_default().add(child);
        }
    }

    pub fn subtract(&mut self, other: &Self) {
        self.member &= !other.member;
        self.children.retain(|step, child| {
            if let Some(other) = other.children.get(step) {
                child.subtract(other);
            }
            !child.is_empty()
        });
    }

    /// Returns the paths that are in both sets, in the form of error messages.
    pub fn shared_paths(&self, other: &Self) -> Vec<String> {
        let mut paths = if self.member && other.member { vec![String::new()] } else { Vec::new() };
        for (step, child) in &self.children {
            let below = child.shared_paths(other.child(step));
            paths.extend(below.iter().map(|rest| show(step) + rest));
        }
        paths
    }

    /// Parses `FieldsV1`. Returns `None` if it is invalid.
    pub fn parse(fields: &Value) -> Option<Self> {
        let fields = fields.as_object()?;
        let mut set = Self::new(fields.is_empty() || fields.contains_key("."));
        for (step, child) in fields.iter().filter(|(step, _)| *step != ".") {
            let step = match step.split_once(':')? {
                // Clients may order and escape the JSON differently.
                (prefix @ ("k" | "v"), text) => item_step(prefix, serde_json::from_str(text).ok()?),
                _ => step.clone(),
            };
            set.insert(&step, Self::parse(child)?);
        }
        Some(set)
    }

    pub fn to_json(&self) -> Value {
        let own = (self.member && !self.children.is_empty()).then(|| (".".to_owned(), json!({})));
        own.into_iter().chain(self.children.iter().map(|(step, it)| (step.clone(), it.to_json()))).collect()
    }
}

/// Returns the step to a list item.
pub(super) fn item_step(prefix: &str, mut identity: Value) -> String {
    identity.sort_all_objects();
    format!("{prefix}:{identity}")
}

/// Formats a step for a message: `.ports`, `[name="http"]` or `[="a"]`.
pub(super) fn show(step: &str) -> String {
    match step.split_once(':').unwrap_or_default() {
        ("k", keys) => {
            let keys: Json = serde_json::from_str(keys).unwrap_or_default();
            let keys: Vec<String> = keys.iter().map(|(name, value)| format!("{name}={value}")).collect();
            format!("[{}]", keys.join(","))
        }
        ("v", value) => format!("[={value}]"),
        (_, name) => format!(".{name}"),
    }
}
