//! Which workloads a changed object affects.
//!
//! An effect is a rule, such as "the Targets whose label `ring` was `a`", and no list. So its size does not grow with the fleet, and
//! `apply` need not read the fleet. `wait` applies the rules to the objects that it watches.

mod leaves;
mod reach;

use std::collections::BTreeSet;

use kube::Client;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use solar_core::access::hostname::Hostname;
use solar_core::naming::object::ObjectName;
use solar_core::store::table::IndexKey;
use solar_explain::{Gap, Query, Snapshot};
use solar_fleet::Source;

pub(crate) use self::leaves::Leaves;
pub(crate) use self::reach::Reach;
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

/// What `wait` follows because of one object. By default, that is all that uses the object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Effect {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reach: Vec<Reach>,
    /// The earlier values of a few changed fields.
    #[serde(skip_serializing_if = "Leaves::is_empty")]
    pub(crate) earlier: Leaves,
    /// The unique name of a pruned Release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) workload: Option<String>,
    /// The bindings into other namespaces that the edit may remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) bound: Vec<Bound>,
    /// The other namespaces whose Targets a RegistryBinding had before the edit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) pulling: Vec<String>,
    /// The other hostnames that a Registry had before the edit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) hostnames: Vec<String>,
}

// A LabelSelector only has strings, but lacks this trait.
impl Eq for Effect {}

/// The bindings of a Release to the Targets of another namespace. Once they are deleted, nothing else leads there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bound {
    pub release: String,
    pub namespace: String,
    pub count: usize,
    /// When the last one was created, in seconds since 1970.
    pub newest: i64,
}

impl Effect {
    /// Returns the part of the effect that follows from the edit alone.
    pub(crate) fn of(edit: &Edit<'_>) -> Self {
        let both = edit.before.zip(edit.after).filter(|_| edit.key.own_kind().is_some());
        let pruned = edit.before.filter(|_| edit.after.is_none() && edit.key.own_kind() == Some("Release"));
        Self {
            reach: Some(reach::of(edit)).filter(|it| *it != [Reach::Whole]).unwrap_or_default(),
            earlier: both.map(|(old, new)| Leaves::of(old).changed_in(&Leaves::of(new))).unwrap_or_default(),
            workload: pruned.and_then(|it| it["status"]["effectiveUniqueName"].as_str()).map(str::to_owned),
            bound: Vec::new(),
            pulling: pulling(edit),
            hostnames: Vec::from_iter(former_hostname(edit)),
        }
    }

    pub(crate) fn reach(&self) -> &[Reach] {
        if self.reach.is_empty() { &[Reach::Whole] } else { &self.reach }
    }

    /// Adds the effect of a `later` change of the same object.
    pub fn extend(&mut self, later: Self) {
        if self.reach != later.reach {
            self.reach = union(self.reach(), later.reach());
        }
        self.bound = union(&self.bound, &later.bound);
        self.pulling = union(&self.pulling, &later.pulling);
        self.hostnames = union(&self.hostnames, &later.hostnames);
        self.workload = later.workload.or(self.workload.take());
        if self.earlier.is_empty() {
            self.earlier = later.earlier;
        }
    }
}

fn pulling(edit: &Edit<'_>) -> Vec<String> {
    let Some(binding) = edit.before.filter(|_| edit.key.own_kind() == Some("RegistryBinding")) else {
        return Vec::new();
    };
    let selected = binding["status"]["targetNamespaces"].as_array().into_iter().flatten();
    let all = selected.chain([&binding["spec"]["targetRef"]["namespace"]]).filter_map(Value::as_str);
    all.filter(|it| !it.is_empty() && *it != edit.key.namespace).map(str::to_owned).collect()
}

fn former_hostname(edit: &Edit<'_>) -> Option<String> {
    let both = edit.before.zip(edit.after).filter(|_| edit.key.own_kind() == Some("Registry"))?;
    let [old, new] = [both.0, both.1].map(|it| it["spec"]["hostname"].as_str().map(Hostname::parse));
    // An invalid hostname has served no workload, and may contain a password.
    old.filter(|it| Some(it) != new.as_ref() && it.validate().is_ok()).map(|it| it.to_string())
}

fn union<T: Clone + PartialEq>(one: &[T], other: &[T]) -> Vec<T> {
    one.iter().chain(other.iter().filter(|it| !one.contains(it))).cloned().collect()
}

/// Returns the effect of each edit, before any of them is written. It only reads the bindings of Releases that may lose some.
pub async fn of(client: &Client, edits: &[Edit<'_>]) -> Result<Vec<Effect>, String> {
    let mut effects: Vec<_> = edits.iter().map(Effect::of).collect();
    let ask = |snapshot: &Snapshot| -> Vec<Vec<_>> {
        let of_edit = |(edit, effect): (&Edit<'_>, &Effect)| {
            let releases = effect.reach.iter().filter(|_| edit.before.is_some()).filter_map(|it| match it {
                Reach::Binds(release, _) => Some(edit.key.object_name().sibling(&**release)),
                _ => None,
            });
            releases.map(|release| bound(snapshot, &release)).collect()
        };
        edits.iter().zip(&effects).map(of_edit).collect()
    };
    let answers = Box::pin(Source::new(client.clone(), None).fetch(ask)).await;
    for (effect, answers) in effects.iter_mut().zip(answers) {
        for answer in answers {
            effect.bound = union(&effect.bound, &answer?);
        }
    }
    Ok(effects)
}

fn bound(snapshot: &Snapshot, release: &ObjectName) -> Result<Vec<Bound>, String> {
    let fields = format!("spec.releaseRef.name={}", release.name);
    let query = Query { fields, ..Query::all("ReleaseBinding", Some(release.namespace.clone())) };
    if release.is_possible()
        && let Some(Err(gap)) = snapshot.ask(query)
        && *gap != Gap::Undefined
    {
        return Err(format!(
            "cannot list the bindings of Release {release}: {}",
            gap.describe("ReleaseBinding")
        ));
    }
    let bindings = || snapshot.cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let others: BTreeSet<_> =
        bindings().map(|it| &it.target.namespace).filter(|it| **it != release.namespace).collect();
    let all = others.into_iter().map(|namespace| {
        let times = || bindings().filter(|it| it.target.namespace == *namespace).map(|it| it.created);
        let (count, newest) = (times().count(), times().max().unwrap_or_default());
        Bound { release: release.name.to_string(), namespace: namespace.to_string(), count, newest }
    });
    Ok(all.collect())
}
