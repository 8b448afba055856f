//! The record of a set: a ConfigMap with its last runs, and with what guards the next one.

use std::collections::BTreeSet;
use std::fmt;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use serde::{Deserialize, Serialize};
use solar_core::naming::object::ObjectName;

use crate::effect::Effect;

/// The name of a set, unless the user gives one.
pub const DEFAULT_SET: &str = "fleet";
/// Precedes the name of a set in that of its ConfigMap.
pub(crate) const CONFIG_MAP_PREFIX: &str = "solar-set-";
/// How many runs a record keeps.
pub const MAX_RUNS: usize = 50;
/// The entry of the ConfigMap.
pub const ENTRY: &str = "record.json";
/// The version of the record's format. A change that older programs must not write over needs a higher one.
const FORMAT: u32 = 1;

/// The objects that one pipeline applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Set {
    /// The namespace of its record.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Set {
    /// Returns the name of the ConfigMap with its record.
    pub fn config_map(&self) -> String {
        format!("{CONFIG_MAP_PREFIX}{}", self.name)
    }

    /// Parses the value of `--name`, which becomes a label.
    pub fn parse_name(text: &str) -> Result<String, String> {
        let is_possible = ObjectName::new(text, "any").is_possible();
        is_possible
            .then(|| text.to_owned())
            .ok_or_else(|| "use at most 63 lowercase letters, digits and dashes".to_owned())
    }
}

impl fmt::Display for Set {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.namespace, self.name)
    }
}

/// Identifies an object of any kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Key {
    /// Its API group, which is empty for the core group.
    pub group: String,
    /// Its kind.
    pub kind: String,
    /// Empty for a kind without namespaces.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Key {
    /// Returns the key of an object of the controller's API group.
    pub fn own(kind: &str, name: &ObjectName) -> Self {
        let (namespace, name) = (name.namespace.to_string(), name.name.to_string());
        Self { group: solar_api::GROUP.to_owned(), kind: kind.to_owned(), namespace, name }
    }

    /// Returns the kind, if it belongs to the controller's API group.
    pub fn own_kind(&self) -> Option<&str> {
        (self.group == solar_api::GROUP).then_some(&self.kind)
    }

    /// Returns whether it is of this kind of the core group.
    pub fn is_core(&self, kind: &str) -> bool {
        self.group.is_empty() && self.kind == kind
    }

    /// Returns its namespace and name.
    pub fn object_name(&self) -> ObjectName {
        ObjectName::new(&*self.namespace, &*self.name)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        write!(out, "{} {}{slash}{}", self.kind, self.namespace, self.name)
    }
}

/// The stored form is `KIND.GROUP/NAMESPACE/NAME`, without the dot and the group for the controller's own kinds.
impl From<Key> for String {
    fn from(key: Key) -> Self {
        let group = if key.own_kind().is_some() { Self::new() } else { format!(".{}", key.group) };
        format!("{}{group}/{}/{}", key.kind, key.namespace, key.name)
    }
}

impl TryFrom<String> for Key {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let [kind, namespace, name] = text.splitn(3, '/').collect::<Vec<_>>()[..] else {
            return Err("expected KIND/NAMESPACE/NAME");
        };
        let (kind, group) = kind.split_once('.').unwrap_or((kind, solar_api::GROUP));
        Ok(Self { group: group.into(), kind: kind.into(), namespace: namespace.into(), name: name.into() })
    }
}

/// A kind in a namespace, where a set may have members.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// See [`Key::group`].
    pub group: String,
    /// See [`Key::kind`].
    pub kind: String,
    /// See [`Key::namespace`].
    pub namespace: String,
}

impl Place {
    /// Returns the place of an object.
    pub fn of(key: &Key) -> Self {
        Self { group: key.group.clone(), kind: key.kind.clone(), namespace: key.namespace.clone() }
    }
}

/// Where the files of the last run with `--prune` came from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Guard {
    /// The host and the path of the remote `origin`, if it has them.
    pub repository: Option<String>,
    /// The values of `-f`, from the top of the checkout. A folder that is read with `-R` ends in `/**`.
    pub paths: BTreeSet<String>,
    /// The last commit without uncommitted changes.
    pub commit: Option<String>,
    /// The branch of that commit, or all that had it if the checkout named none.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub branches: BTreeSet<String>,
}

/// How far a run has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    /// It is writing, or has stopped before its end. So some of its changes may be missing.
    #[default]
    Begun,
    /// All its changes are stored.
    Finished,
}

/// An object that a run has written or pruned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Which object.
    pub key: Key,
    /// Its earlier [`Stamp::manifest`](crate::stamp::Stamp::manifest). `None` if it is new, and empty if it had no stamp or is
    /// a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The same afterwards. `None` if it is pruned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// What the cluster no longer knows of its earlier state.
    #[serde(default)]
    pub effect: Effect,
}

/// One `apply`, with its repetitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Run {
    /// Counts the runs of the set from 1.
    pub number: u64,
    /// When it first began, by the clock of its machine.
    pub time: Timestamp,
    /// HEAD of its checkout.
    pub commit: Option<String>,
    /// Whether its files differed from that commit.
    pub is_dirty: bool,
    /// One of those files, from the top of the checkout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uncommitted: Option<String>,
    /// Whether it had `--prune`.
    pub prunes: bool,
    /// [`Guard::commit`] before this run. The run brings the commits after that one.
    pub base: Option<String>,
    /// A hash of its manifests, by which a repetition is recognized.
    pub files: String,
    /// How far it has come.
    pub progress: Progress,
    /// What it has changed. That includes what an unfinished run, or one by hand, has stored for it in advance.
    pub changes: Vec<Change>,
}

/// What the management cluster knows about a set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The version of the format.
    pub format: u32,
    /// Present while a run writes, which increases it every few seconds. A killed run leaves it behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<u64>,
    /// Present after a run with `--prune`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guard: Option<Guard>,
    /// Where to look for members.
    pub places: BTreeSet<Place>,
    /// The last runs, the oldest first.
    pub runs: Vec<Run>,
}

impl Default for Record {
    fn default() -> Self {
        Self { format: FORMAT, lock: None, guard: None, places: BTreeSet::new(), runs: Vec::new() }
    }
}

impl Record {
    /// Reads the record of `set` from its ConfigMap.
    pub fn parse(set: &Set, stored: &ConfigMap) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Head {
            format: u32,
        }
        let text = stored.data.as_ref().and_then(|it| it.get(ENTRY)).map_or("", String::as_str);
        let damaged = |error: serde_json::Error| {
            format!(
                "ConfigMap {}/{} is no record of a set ({error}): restore it, or delete it and run `apply` again",
                set.namespace,
                set.config_map()
            )
        };
        if serde_json::from_str::<Head>(text).map_err(damaged)?.format > FORMAT {
            return Err(format!("a newer version of this program has applied set {set}: use that version"));
        }
        serde_json::from_str(text).map_err(damaged)
    }

    /// Returns the commit that guards the next run.
    pub fn commit(&self) -> Option<&str> {
        self.guard.as_ref()?.commit.as_deref()
    }

    /// Like [`Self::commit`], but a set that is never pruned has the commit of its last run.
    pub(crate) fn last_commit(&self) -> Option<&str> {
        self.commit().or_else(|| self.runs.last()?.commit.as_deref())
    }

    /// Returns whether the set has a pipeline, and `run` does not come from it.
    pub fn is_by_hand(&self, run: &Run) -> bool {
        self.commit().is_some() && (run.is_dirty || !run.prunes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_keeps_its_group_in_its_stored_form() {
        for (text, group, shown) in [
            ("Release/fleet/web.v2", solar_api::GROUP, "Release fleet/web.v2"),
            ("Namespace.//fleet", "", "Namespace fleet"),
            ("Release.helm.example/fleet/web", "helm.example", "Release fleet/web"),
        ] {
            let key = Key::try_from(text.to_owned()).unwrap();
            assert_eq!((&*key.group, &*key.to_string(), &*String::from(key.clone())), (group, shown, text));
        }
    }

    #[test]
    fn a_damaged_or_newer_record_is_never_taken_for_an_empty_one() {
        let set = Set { namespace: "fleet".into(), name: "apps".into() };
        for (text, said) in
            [("", "fleet/solar-set-apps"), ("{}", "no record"), (r#"{"format":2,"runs":1}"#, "newer")]
        {
            let stored =
                ConfigMap { data: Some([(ENTRY.into(), text.into())].into()), ..ConfigMap::default() };
            assert!(Record::parse(&set, &stored).unwrap_err().contains(said), "{text}");
        }
    }
}
