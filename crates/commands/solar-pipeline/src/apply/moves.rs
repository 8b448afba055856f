//! Refuses a run that would push charts to where their clusters do not look.

use std::collections::BTreeMap;

use kube::Client;
use serde_json::Value;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::reporting::wording::counted;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::target_report::address;
use solar_core::targets::CachedTarget;
use solar_explain::{Object, Query, Snapshot};
use solar_fleet::Source;

use crate::effect::Edit;

/// The fields that decide the address of a Target's charts.
const FIELDS: [(&str, &str); 3] =
    [("Registry", "hostname"), ("Registry", "layout"), ("Target", "renderRegistryRef")];

/// A Target whose charts get an address.
pub struct Move<'a> {
    /// The Target before the change.
    pub target: &'a CachedTarget,
    /// The new address.
    pub to: String,
    /// Another address from which its cluster is assumed to pull, if it has neither a status nor a report.
    pub assumed_from: Option<String>,
}

/// Returns a sentence if some of the `moves` cut their clusters off.
pub fn cut_off<'a>(cache: &Cache, moves: impl Iterator<Item = Move<'a>>) -> Option<String> {
    let mut cut_off = moves.filter_map(|Move { target, to, assumed_from }| {
        let from = assumed_from.or_else(|| address::is_cut_off_by(cache, target, &to))?;
        Some((&target.meta.name, from, to))
    });
    let (first, from, to) = cut_off.next()?;
    Some(format!(
        "the charts of {} would move, such as those of {first} from {from} to {to}. Their clusters would get no further \
         change. Keep the address, or run `apply` with --allow-move and then `connect` for each cluster",
        counted(1 + cut_off.count(), "Target")
    ))
}

fn may_move(Edit { key, before, after }: &Edit<'_>) -> bool {
    let differs =
        |field| before.zip(*after).is_some_and(|(old, new)| old["spec"][field] != new["spec"][field]);
    FIELDS.into_iter().any(|(kind, field)| key.own_kind() == Some(kind) && differs(field))
}

/// Returns the objects of one `kind` as the run leaves them.
fn written<Api: serde::de::DeserializeOwned, Cached: for<'a> From<&'a Api>>(
    edits: &[Edit<'_>],
    kind: &str,
) -> BTreeMap<ObjectName, Cached> {
    let parse = |object: &Value| serde_json::from_value(object.clone()).ok().map(|it| Cached::from(&it));
    let edits = edits.iter().filter(|it| it.key.own_kind() == Some(kind));
    edits.filter_map(|it| Some((it.key.object_name(), parse(it.after?)?))).collect()
}

/// Asks for the Targets that the `edits` may move: in the namespaces of the edits, and in each namespace with a grant there.
fn ask(snapshot: &Snapshot, edits: &[Edit<'_>]) {
    for name in edits.iter().filter(|it| may_move(it)).map(|it| it.key.object_name()) {
        snapshot.ask(Query::all("ReferenceGrant", Some(name.namespace.clone())));
        let teams = snapshot.cache.grants.keys().filter_map(|key| match key {
            IndexKey::From(namespace) => Some(namespace),
            _ => None,
        });
        for namespace in teams.chain([&name.namespace]) {
            for kind in ["Target", "TargetReport"] {
                snapshot.ask(Query::all(kind, Some(namespace.clone())));
            }
        }
    }
}

/// Returns an error if the `edits` cut clusters off. Targets that the account may not read are not seen.
pub(super) async fn refusal(client: &Client, edits: &[Edit<'_>]) -> Option<String> {
    if !edits.iter().any(may_move) {
        return None;
    }
    let registries = written::<solar_api::Registry, CachedRegistry>(edits, "Registry");
    let targets = written::<solar_api::Target, CachedTarget>(edits, "Target");
    let find = |snapshot: &Snapshot| {
        ask(snapshot, edits);
        let cache = &snapshot.cache;
        let failure = snapshot.answers.iter().find_map(|(query, answer)| {
            let gap = answer.as_ref().err().filter(|it| !matches!(it, solar_explain::Gap::Forbidden(_)))?;
            Some(format!("cannot tell which clusters a new address cuts off: {}", gap.describe(query.kind)))
        });
        let moves = cache.targets.iter().filter_map(|target| {
            let name = &target.meta.name;
            let used = targets.get(name).map_or(&target.registry, |it| &it.registry);
            let is_edited = registries.contains_key(used) || *used != target.registry;
            snapshot.ask(Query::one(&Object::new("Registry", used)));
            let registry = registries.get(used).or(cache.registries.get(used).map(AsRef::as_ref));
            let to = address::of_charts(registry.filter(|_| is_edited)?, name);
            Some(Move { target, to, assumed_from: None })
        });
        let refusal = cut_off(cache, moves);
        failure.or(refusal)
    };
    Box::pin(Source::new(client.clone(), None).fetch(find)).await
}
