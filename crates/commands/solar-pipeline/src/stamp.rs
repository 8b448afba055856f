//! What `apply` notes on each object. It lies on the object, so that a backup brings back the stamp that fits its content.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use solar_api::names::APPLIED_ANNOTATION;
use solar_build::Chart;
use solar_build::defaults::OWN_FIELDS;

use crate::fields::{self, MANAGER};
use crate::orders::{self, Orders};
use crate::record::Key;

/// The entry of [`Stamp::settings`] for the metadata.
pub(crate) const METADATA: &str = "metadata";
/// The entry of [`Stamp::settings`] for [`Chart::settings`].
pub(crate) const CHART_SETTINGS: &str = "chartSettings";

/// The content of [`APPLIED_ANNOTATION`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The set, as `NAMESPACE/NAME`.
    pub set: String,
    /// The object. A copy under another name is no member.
    pub key: Key,
    /// The hash of the manifest, without the annotations that say where it comes from.
    pub manifest: String,
    /// For the controller's kinds: a hash of each field of the spec in git.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub spec: BTreeMap<String, String>,
    /// For a Release: a hash of each field that defaults can set, such as `spec.helm.timeout`, and one of its metadata.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
    /// The pause, approvals, skips and expedite in git.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub orders: Map<String, Value>,
    /// Whether the set's files lack the object, but `--prune` has spared it. Another set may then take it over without a flag.
    #[serde(default, rename = "spared", skip_serializing_if = "std::ops::Not::not")]
    pub is_spared: bool,
}

/// Returns the value of [`Stamp::spec`] for an object. Defaults and orders do not count, so a manifest and its stored object have the
/// same hashes, also after a CRD has gained a default.
pub(crate) fn hashes(key: &Key, object: &Value) -> BTreeMap<String, String> {
    let Some(kind) = key.own_kind() else { return BTreeMap::new() };
    let mut bare = serde_json::json!({ "spec": object["spec"] });
    orders::set(&mut bare, Orders::new());
    solar_build::check::remove_defaults(kind, &mut bare);
    bare["spec"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(field, value)| (field.clone(), fields::hash(value)))
        .collect()
}

/// Returns the value of [`Stamp::settings`] for the manifest of a `release` without its notes, and the `chart` of its folder.
pub(crate) fn settings(mut release: Value, chart: Option<&Chart>) -> BTreeMap<String, String> {
    solar_build::check::remove_defaults("Release", &mut release);
    let is_setting =
        |path: &fields::Path| path.len() > 1 && path[0] == "spec" && !OWN_FIELDS.contains(&path[1].as_str());
    let leaves = fields::leaves(&release).into_iter().filter(is_setting);
    leaves
        .filter_map(|path| Some((path.join("."), fields::get(&release, &path)?)))
        .chain([(METADATA.to_owned(), &release["metadata"])])
        .chain(chart.map(|it| (CHART_SETTINGS.to_owned(), &it.settings)))
        .map(|(name, value)| (name, fields::hash(value)))
        .collect()
}

impl Stamp {
    /// Returns the stamp of a stored object.
    pub fn of(object: &Value) -> Option<Self> {
        let metadata = &object["metadata"];
        let stamp: Self = serde_json::from_str(metadata["annotations"][APPLIED_ANNOTATION].as_str()?).ok()?;
        let Key { kind, namespace, name, .. } = &stamp.key;
        let is_own = metadata["name"] == **name
            && metadata["namespace"].as_str().unwrap_or_default() == namespace
            && object.get("kind").is_none_or(|it| *it == **kind);
        is_own.then_some(stamp)
    }

    /// Returns the names of the fields directly in the spec that differ from git.
    pub(crate) fn edited(&self, object: &Value) -> BTreeSet<String> {
        let now = hashes(&self.key, object);
        now.keys().chain(self.spec.keys()).filter(|it| now.get(*it) != self.spec.get(*it)).cloned().collect()
    }

    /// Returns the fields in which the spec of the stamped `object` differs from git, such as `spec.values.replicas`. Without
    /// `managedFields`, that is only `spec.values`.
    pub fn drift(&self, object: &Value) -> Vec<String> {
        let mut bare = serde_json::json!({ "spec": object["spec"] });
        orders::set(&mut bare, Orders::new());
        let is_patched = |path: &&fields::Path| {
            let owners = fields::owners(object, path);
            !owners.is_empty() && !owners.contains(&MANAGER)
        };
        let in_field = |field: String| {
            let leaves = fields::leaves(&bare);
            let patched =
                leaves.iter().filter(|it| fields::is_within(it, &["spec", &field])).filter(is_patched);
            let patched: Vec<_> = patched.map(|it| it.join(".")).collect();
            if patched.is_empty() { vec![format!("spec.{field}")] } else { patched }
        };
        self.edited(object).into_iter().flat_map(in_field).collect()
    }
}
