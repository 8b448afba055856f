//! Remembers the cells and the cause of each Target, so that a page of a large fleet only recomputes changed Targets.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use solar_core::naming::object::ObjectName;
use solar_core::store::journal::Bookmark;
use solar_core::store::table::IndexKey;
use solar_explain::grid::{Grid, Row};
use solar_explain::{Explanation, Object, Snapshot};
use tokio::time::Instant;

/// Results also depend on the time and on shared objects, such as Registries. So they expire after this time for each Target
/// of the fleet, or up to twice that. The work per second then does not grow with the fleet.
const LIFETIME: Duration = Duration::from_millis(5);

#[derive(Default)]
struct Entry {
    expires: Option<Instant>,
    row: Option<Arc<Row>>,
    explanation: Option<Box<Explanation>>,
}

/// What is known about the Targets of one snapshot.
#[derive(Default)]
pub(super) struct Memo {
    bookmark: Bookmark,
    /// The hash of what all entries depend on.
    basis: u64,
    entries: HashMap<ObjectName, Entry>,
    /// The time of the last update, and the lifetime of new entries.
    clock: Option<(Instant, Duration)>,
}

impl Memo {
    /// Forgets all that has changed in `snapshot`. Call it before the other methods.
    pub fn update(&mut self, snapshot: &Snapshot) {
        let basis = basis(snapshot);
        match snapshot.cache.changed_targets(&mut self.bookmark).filter(|_| basis == self.basis) {
            Some(changed) => changed.iter().for_each(|name| drop(self.entries.remove(name))),
            None => self.entries.clear(),
        }
        let lifetime = LIFETIME * u32::try_from(snapshot.states.len()).unwrap_or(u32::MAX);
        (self.basis, self.clock) = (basis, Some((Instant::now(), lifetime)));
    }

    /// Returns the cells of a Target.
    pub fn row(&mut self, grid: &Grid<'_>, target: &ObjectName) -> Arc<Row> {
        self.entry(target).row.get_or_insert_with(|| Arc::new(grid.row(target))).clone()
    }

    /// Returns why a Target is not ready.
    pub fn explain(&mut self, snapshot: &Snapshot, target: &ObjectName) -> Option<Explanation> {
        let kept = &mut self.entry(target).explanation;
        if kept.is_none() {
            *kept = snapshot.explain(&Object::new("Target", target)).map(Box::new);
        }
        kept.as_deref().cloned()
    }

    fn entry(&mut self, target: &ObjectName) -> &mut Entry {
        // Entries that are made together expire one by one.
        let spread = f64::from(u8::try_from(self.entries.len() % 256).unwrap_or_default()) / 256.0;
        let entry = self.entries.entry(target.clone()).or_default();
        if entry.expires <= self.clock.map(|(now, _)| now) {
            let factor = if entry.expires.is_none() { 1.0 + spread } else { 1.0 };
            let expires = self.clock.map(|(now, lifetime)| now + lifetime.mul_f64(factor));
            *entry = Entry { expires, ..Entry::default() };
        }
        entry
    }
}

/// Returns a hash of the shared facts whose change must show at once. The progress of a rollout is not among them.
fn basis(snapshot: &Snapshot) -> u64 {
    let (cache, mut hasher) = (&snapshot.cache, DefaultHasher::new());
    for release in cache.releases.iter() {
        let version = cache.component_versions.get(&release.content.component_version);
        (&release.meta.uid, version.map(|it| release.wanted_id(it))).hash(&mut hasher);
        solar_explain::commits::wanted(cache, release).hash(&mut hasher);
        let state = release.rollout.as_ref().and_then(|it| it.state.as_ref());
        state.map(|it| (&it.revision, &it.stable, it.withdrawn.len())).hash(&mut hasher);
    }
    let registries = cache.registries.iter().map(|it| &it.meta);
    for meta in registries.chain(cache.grants.iter().map(|it| &it.meta)) {
        (&meta.uid, meta.generation).hash(&mut hasher);
    }
    cache.registries.count(&IndexKey::Problem).hash(&mut hasher);
    super::kinds().for_each(|kind| snapshot.listing(kind).map(Result::is_ok).hash(&mut hasher));
    snapshot.unwritten.len().hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use solar_fleet::{Raw, store};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_result_stays_until_its_target_changes_or_it_expires() {
        let put = |snapshot: &mut Snapshot, kind: &str, name: &str, spec: Value| {
            let metadata = json!({ "name": name, "namespace": "fleet" });
            let object = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec });
            store(snapshot, kind, &Raw::from_json(&object.to_string()).unwrap());
        };
        let target = || json!({ "renderRegistryRef": { "name": "charts" } });
        let rows = |memo: &mut Memo, snapshot: &Snapshot| {
            memo.update(snapshot);
            let grid = Grid::new(snapshot, jiff::Timestamp::UNIX_EPOCH);
            ["a", "b"].map(|name| memo.row(&grid, &ObjectName::new("fleet", name)))
        };
        let kept =
            |old: &[Arc<Row>; 2], new: &[Arc<Row>; 2]| [0, 1].map(|at| Arc::ptr_eq(&old[at], &new[at]));
        let (mut snapshot, mut memo) = (Snapshot::default(), Memo::default());
        put(&mut snapshot, "TargetReport", "a", json!(solar_api::TargetReportSpec::default()));
        put(&mut snapshot, "Target", "a", target());
        put(&mut snapshot, "Target", "b", target());
        let first = rows(&mut memo, &snapshot);
        put(&mut snapshot, "Target", "b", target());
        let second = rows(&mut memo, &snapshot);
        assert_eq!(kept(&first, &second), [true, false]);
        put(&mut snapshot, "Release", "web", json!({ "componentVersionRef": { "name": "web-1" } }));
        let third = rows(&mut memo, &snapshot);
        assert_eq!(kept(&second, &third), [false, false]);
        tokio::time::advance(4 * LIFETIME).await;
        assert_eq!(kept(&third, &rows(&mut memo, &snapshot)), [false, false]);
    }
}
