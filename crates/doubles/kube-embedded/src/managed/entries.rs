//! The entries of `metadata.managedFields`.

use serde_json::{Value, json};

use super::set::FieldSet;
use crate::meta::{self, Json};

/// The maximum number of `Update` entries per API version. kube-apiserver has the same limit for all versions together.
const MAX_UPDATES: usize = 10;

/// The manager that inherits the fields of the oldest updates.
const ANCIENT: &str = "ancient-changes";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Apply,
    Update,
}

/// The fields that one manager owns. Missing texts are empty.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub operation: Operation,
    pub time: String,
    pub manager: String,
    pub api_version: String,
    pub subresource: String,
    pub fields: FieldSet,
}

impl Entry {
    /// Whether both entries belong to the same manager. Updates have one entry per API version.
    pub fn has_manager_of(&self, other: &Self) -> bool {
        (self.operation, &self.manager, &self.subresource)
            == (other.operation, &other.manager, &other.subresource)
            && (self.operation == Operation::Apply || self.api_version == other.api_version)
    }

    fn order(&self) -> impl Ord {
        (self.operation, &self.time, &self.manager, &self.api_version, &self.subresource)
    }

    fn parse(entry: &Value) -> Option<Self> {
        let text = |field: &str| entry[field].as_str().unwrap_or_default().to_owned();
        let operation = match (entry["operation"].as_str()?, entry["fieldsType"].as_str()?) {
            ("Apply", "FieldsV1") => Operation::Apply,
            ("Update", "FieldsV1") => Operation::Update,
            _ => return None,
        };
        let mut fields = match &entry["fieldsV1"] {
            Value::Null => FieldSet::default(),
            fields => FieldSet::parse(fields)?,
        };
        fields.member = false;
        Some(Self {
            operation,
            time: text("time"),
            manager: text("manager"),
            api_version: Some(text("apiVersion")).filter(|version| !version.is_empty())?,
            subresource: text("subresource"),
            fields,
        })
    }

    fn to_json(&self) -> Value {
        let operation = match self.operation {
            Operation::Apply => "Apply",
            Operation::Update => "Update",
        };
        let mut entry = json!({
            "manager": self.manager, "operation": operation, "apiVersion": self.api_version, "time": self.time,
            "fieldsType": "FieldsV1", "fieldsV1": self.fields.to_json(), "subresource": self.subresource,
        });
        meta::object_in(&mut entry).retain(|_, value| value != "");
        entry
    }
}

/// Returns the unparsed `managedFields` of an object.
pub(super) fn raw(object: &Json) -> Option<&Vec<Value>> {
    meta::metadata(object)?.get("managedFields")?.as_array()
}

/// Returns the entries of an object, or none if one of them is invalid. The last entry of a manager wins.
pub(super) fn read(object: &Json) -> Vec<Entry> {
    let mut entries = Vec::new();
    for entry in raw(object).into_iter().flatten() {
        let Some(entry) = Entry::parse(entry) else { return Vec::new() };
        take(&mut entries, &entry);
        entries.push(entry);
    }
    entries
}

/// Replaces the entries of an object. Managers without fields are left out.
pub(super) fn write(object: &mut Json, mut entries: Vec<Entry>) {
    entries.retain(|entry| !entry.fields.is_empty());
    entries.sort_by(|a, b| a.order().cmp(&b.order()));
    let metadata = meta::metadata_mut(object);
    if entries.is_empty() {
        metadata.remove("managedFields");
    } else {
        metadata.insert("managedFields".into(), entries.iter().map(Entry::to_json).collect());
    }
}

/// Removes and returns the entry with the same manager as `like`.
pub(super) fn take(entries: &mut Vec<Entry>, like: &Entry) -> Option<Entry> {
    let index = entries.iter().position(|entry| entry.has_manager_of(like))?;
    Some(entries.remove(index))
}

/// Merges the oldest updates of an API version into one entry, if there are too many.
pub(super) fn cap(entries: &mut Vec<Entry>, api_version: &str) {
    entries.retain(|entry| !entry.fields.is_empty());
    let counts = |entry: &mut Entry| entry.operation == Operation::Update && entry.api_version == api_version;
    let mut updates: Vec<Entry> = entries.extract_if(.., counts).collect();
    if updates.len() > MAX_UPDATES {
        updates.sort_by(|a, b| (a.manager != ANCIENT, a.order()).cmp(&(b.manager != ANCIENT, b.order())));
        entries.extend(updates.drain(..=updates.len() - MAX_UPDATES).reduce(|mut all, next| {
            all.fields.add(&next.fields);
            Entry { manager: ANCIENT.to_owned(), subresource: String::new(), time: next.time, ..all }
        }));
    }
    entries.append(&mut updates);
}

/// Whether two lists of entries differ at most in their times and order.
pub(super) fn same_ownership(left: &[Entry], right: &[Entry]) -> bool {
    let same =
        |a: &Entry, b: &Entry| a.has_manager_of(b) && a.api_version == b.api_version && a.fields == b.fields;
    left.len() == right.len() && left.iter().all(|a| right.iter().any(|b| same(a, b)))
}
