//! What `wait` needs to know about an object as it was before a run.

mod leaves;

use std::collections::BTreeSet;

use kube::Client;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use solar_core::naming::object::ObjectName;
use solar_core::store::table::IndexKey;
use solar_explain::{Query, Snapshot};
use solar_fleet::Source;

pub(crate) use self::leaves::Leaves;
use crate::record::Key;

/// An object that a run is about to write or to prune.
pub struct Edit<'a> {
    /// Which object.
    pub key: &'a Key,
    /// The stored object, unless it is new.
    pub before: Option<&'a Value>,
    /// The object after the write, with the defaults of its CRD. `None` if it is pruned.
    pub after: Option<&'a Value>,
}

/// The facts that an edit takes out of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Effect {
    /// The earlier values of a few changed fields.
    #[serde(skip_serializing_if = "Leaves::is_empty")]
    pub(crate) earlier: Leaves,
    /// The other namespaces with Targets of a RegistryBinding, or of a pruned Release.
    #[serde(rename = "pulling", skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) namespaces: BTreeSet<String>,
    /// The number of Targets that had accepted a pruned Release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) targets: Option<usize>,
}

impl Effect {
    /// Returns the part of the effect that follows from the edit alone.
    fn of(edit: &Edit<'_>) -> Self {
        let Some((old, kind)) = edit.before.zip(edit.key.own_kind()) else { return Self::default() };
        let selected = old["status"]["targetNamespaces"].as_array().into_iter().flatten();
        let namespaces = selected.chain([&old["spec"]["targetRef"]["namespace"]]).filter_map(Value::as_str);
        let is_other = |it: &&str| kind == "RegistryBinding" && !["", &edit.key.namespace].contains(it);
        Self {
            earlier: edit.after.map(|new| Leaves::of(old).changed_in(&Leaves::of(new))).unwrap_or_default(),
            namespaces: namespaces.filter(is_other).map(str::to_owned).collect(),
            targets: None,
        }
    }

    /// Returns the effect of pruning `release`. Once its bindings are deleted, nothing else leads to its Targets.
    fn of_pruned(snapshot: &Snapshot, release: &ObjectName) -> Result<Self, String> {
        let fields = format!("spec.releaseRef.name={}", release.name);
        let query = Query { fields, ..Query::all("ReleaseBinding", Some(release.namespace.clone())) };
        if let Some(Err(gap)) = snapshot.ask(query) {
            return Err(format!(
                "cannot list the bindings of Release {release}: {}",
                gap.describe("ReleaseBinding")
            ));
        }
        let bindings = snapshot.cache.release_bindings.by(&IndexKey::Release(release.clone()));
        let targets: BTreeSet<_> = bindings.filter(|it| !it.is_refused()).map(|it| &it.target).collect();
        let others = targets.iter().filter(|it| it.namespace != release.namespace);
        let namespaces = others.map(|it| it.namespace.to_string()).collect();
        Ok(Self { namespaces, targets: Some(targets.len()), ..Self::default() })
    }

    /// Adds the effect of a `later` change of the same object.
    pub fn extend(&mut self, later: Self) {
        self.namespaces.extend(later.namespaces);
        self.targets = later.targets.or(self.targets);
        if self.earlier.is_empty() {
            self.earlier = later.earlier;
        }
    }
}

/// Returns the effect of each edit, before any of them is written.
pub async fn of(client: &Client, edits: &[Edit<'_>]) -> Result<Vec<Effect>, String> {
    let ask = |snapshot: &Snapshot| -> Vec<_> {
        let of_edit = |edit: &Edit<'_>| match (edit.key.own_kind(), edit.after) {
            (Some("Release"), None) => Effect::of_pruned(snapshot, &edit.key.object_name()),
            _ => Ok(Effect::of(edit)),
        };
        edits.iter().map(of_edit).collect()
    };
    Box::pin(Source::new(client.clone(), None).fetch(ask)).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_effect_has_what_the_edit_takes_away_and_nothing_of_a_secret() {
        let status = json!({ "targetNamespaces": ["fleet"] });
        let old = json!({ "metadata": { "labels": { "x": "a" } }, "data": { "x": "a" }, "status": status });
        let new = json!({ "metadata": { "labels": { "x": "b" } }, "data": { "x": "b" } });
        for (key, after, expected) in [
            ("Secret./n/x", Some(&new), json!({})),
            ("Release/n/x", Some(&old), json!({})),
            ("RegistryBinding/n/x", Some(&old), json!({ "pulling": ["fleet"] })),
            ("RegistryBinding/fleet/x", None, json!({})),
        ] {
            let key = &Key::try_from(key.to_owned()).unwrap();
            assert_eq!(json!(Effect::of(&Edit { key, before: Some(&old), after })), expected, "{key}");
        }
    }

    #[test]
    fn the_effect_in_a_record_of_the_last_release_opens() {
        let stored = json!({ "reach": [{ "userdata": ["site"] }], "earlier": { "a": "b" }, "workload": "web", "pulling": ["fleet"] });
        let effect: Effect = serde_json::from_value(stored).unwrap();
        assert_eq!(json!(effect), json!({ "earlier": { "a": "b" }, "pulling": ["fleet"] }));
    }
}
