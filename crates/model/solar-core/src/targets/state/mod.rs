//! What a Target's actor keeps between reconciles, and what follows from it.

mod progress;
mod requests;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::{JsonObject, TargetValues};

use self::progress::Progress;
pub use self::requests::{REPEAT_AFTER, RecentAction, Requests};
pub use self::versions::Versions;
use super::base::acceptance::SentAcceptances;
use super::base::begun::Begun;
use super::base::cached::CachedTarget;
use super::base::grace::GracePeriods;
use super::base::plan::{
    AssignedVersion, Missing, Question, TargetMemory, TargetOptions, TargetPlan, TargetStep,
};
use super::bookkeeping::{self, Room};
use super::decide::decide;
use super::wanted::target_values;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::relations::grant;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::time::moment::Moment;
use crate::time::retry;

/// What a Target's actor keeps between reconciles, even when one fails.
#[derive(Debug, Default)]
pub struct TargetState {
    /// Since when releases and pull secrets of the current charts have been missing.
    missing: BTreeMap<Missing, Moment>,
    begun: Begun,
    /// As in [`TargetMemory`].
    values: BTreeMap<PayloadHash, Result<Arc<str>, String>>,
    /// As in [`TargetMemory`], with the time of the answer.
    unwatched: Option<(Result<Vec<ObjectName>, String>, Moment)>,
    /// The number of ReleaseBindings at the last reconcile before the first bootstrap chart.
    bindings: usize,
    progress: Progress,
    /// The requests that may still take effect, and their answers.
    pub requests: Requests,
    /// The bootstrap versions that were looked up or assigned.
    pub versions: Versions,
    /// The `Accepted` conditions that were sent to ReleaseBindings.
    pub acceptances: SentAcceptances,
    /// The grace periods of replaced charts.
    pub graces: GracePeriods,
}

impl TargetState {
    /// Plans the next steps for `target`, after dropping what the cache shows by now.
    ///
    /// # Errors
    /// Returns the question that the actor must answer first.
    pub fn plan(
        &mut self,
        cache: &Cache,
        target: &CachedTarget,
        options: &TargetOptions,
        room: Room,
        now: Moment,
        wall: Timestamp,
    ) -> Result<TargetPlan, Question> {
        self.versions.drop_outdated(cache, target);
        self.requests.drop_outdated(cache, target, now);
        self.unwatched.take_if(|(_, at)| now >= *at + retry::AFTER_REFUSAL);
        self.wait_for_further_bindings(cache, target);
        let bindings = cache.render_bindings.by(&IndexKey::Owner(target.meta.name.clone()));
        let replaced: Vec<_> = bindings.filter_map(|binding| Some(binding.replaced.as_ref()?.at)).collect();
        self.graces.observe(&replaced, options.stale_grace, now, wall);
        let mut plan = decide(cache, target, &self.input(cache, target, now, wall), options, wall)?;
        self.values.retain(|key, _| plan.checked.contains(key));
        bookkeeping::arrange(&mut plan, cache, target, &self.acceptances, room);
        if plan
            .steps
            .iter()
            .any(|step| matches!(step, TargetStep::MarkReplaced { replaced, .. } if replaced.at == wall))
        {
            self.graces.begin(options.stale_grace, now, wall);
        }
        self.progress.postpone(&mut plan, target, room, now);
        self.requests.drop_unneeded(&plan, now);
        self.versions.drop_unneeded(&plan);
        self.begun.clone_from(&plan.begun);
        self.missing.retain(|missing, _| plan.missing.contains(missing));
        for missing in &plan.missing {
            self.missing.entry(missing.clone()).or_insert(now);
        }
        Ok(plan)
    }

    /// Restarts the removal delay when a Target without a bootstrap chart gets another ReleaseBinding. A restore may create
    /// the bindings one by one, long after the Target.
    fn wait_for_further_bindings(&mut self, cache: &Cache, target: &CachedTarget) {
        if target.status.get().chart_url.is_some() {
            return;
        }
        let name = &target.meta.name;
        let granted = cache.release_bindings.by(&IndexKey::Target(name.clone())).filter(|binding| {
            grant::allowed(cache, "ReleaseBinding", &binding.meta.name.namespace, "Target", &name.namespace)
        });
        let bindings = granted.count();
        if bindings > self.bindings {
            self.missing.clear();
        }
        self.bindings = bindings;
    }

    /// What [`decide`] needs of the state, with moments as wall time.
    fn input(&self, cache: &Cache, target: &CachedTarget, now: Moment, wall: Timestamp) -> TargetMemory {
        let past = |moment: Moment| wall.saturating_sub(now.duration_since(moment)).unwrap_or(wall);
        let mut memory = TargetMemory {
            begun: self.begun.clone(),
            missing: self.missing.iter().map(|(missing, since)| (missing.clone(), past(*since))).collect(),
            grace_left: self.graces.left(now),
            values: self.values.clone(),
            unwatched: self.unwatched.as_ref().map(|(answer, _)| answer.clone()),
            ..TargetMemory::default()
        };
        self.requests.add_to(&mut memory, now, wall);
        self.versions.add_to(&mut memory, cache, target);
        memory
    }

    /// Notes whether the Target's `userdata` has the values that are `wanted`.
    pub fn read_userdata(&mut self, wanted: &[TargetValues], userdata: &JsonObject) {
        self.values.extend(target_values::check_values(wanted, userdata));
    }

    /// Notes the ReleaseBindings of the Target in namespaces that are not watched, or why they cannot be read.
    pub fn read_unwatched(&mut self, bindings: Result<Vec<ObjectName>, String>, now: Moment) {
        self.unwatched = Some((bindings, now));
    }

    /// Notes that the status was written.
    pub fn status_written(&mut self) {
        self.progress.write.end();
    }

    /// Returns when to reconcile again because of recent actions or a failed look-up. `backlog` returns the number of
    /// messages in the inbox of a RenderArtifact.
    pub fn next_check(&self, now: Moment, backlog: impl Fn(&Arc<str>) -> usize) -> Option<Duration> {
        self.requests.next_check(backlog).into_iter().chain(self.versions.next_check(now)).min()
    }

    /// Returns whether an empty state would lead to the same steps. Frees the memory of empty maps.
    pub fn is_dispensable(&mut self) -> bool {
        self.requests.shrink();
        free_if_empty(&mut self.values);
        self.versions.is_blank() && self.graces.is_empty() && self.is_settled()
    }

    /// Returns the assigned version if nothing else in the state matters, apart from the grace periods.
    pub fn only_version(&self) -> Option<AssignedVersion> {
        if self.is_settled() { self.versions.without_predecessor() } else { None }
    }

    fn is_settled(&self) -> bool {
        self.missing.is_empty()
            && self.values.is_empty()
            && self.begun == Begun::default()
            && self.versions.is_settled()
            && self.requests.is_empty()
            && !self.progress.write.is_waiting()
            && self.acceptances.is_dispensable()
    }
}

/// An empty map may still have room for eleven entries.
fn free_if_empty<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
    }
}
