//! What a command has read from a cluster, and what it could not read.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use jiff::Timestamp;
use solar_api::conditions::releases_resolved::NO_RELEASE_BINDINGS;
use solar_api::conditions::{chart_available, deliverable, removing};
use solar_core::delivery::Delivery;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::target_report::{Chart, Health, Observation};
use solar_core::targets::{self, CachedTarget};

use crate::advice::Advice;
use crate::fleet::{Fleet, Shown, State};
use crate::phase::Phase;
use crate::{Explanation, Facts, Link, Object, Scope, Unwritten, explain};

/// The kinds from which the deliveries of a Target follow.
pub const DELIVERIES: &[&str] = &[
    "ComponentVersion",
    "ReferenceGrant",
    "Registry",
    "RegistryBinding",
    "Release",
    "ReleaseBinding",
    "ReleaseRevision",
    "RenderArtifact",
    "RenderBinding",
    "RenderTask",
    "Target",
    "TargetReport",
];

/// The kinds besides Targets whose problems keep a change from arriving.
pub const OBSTACLES: [&str; 6] =
    ["Release", "Profile", "Component", "Registry", "ReleaseBinding", "RegistryBinding"];

/// The answer to a query outside the scope.
static HIDDEN: LazyLock<Result<(), Gap>> =
    LazyLock::new(|| Err(Gap::Forbidden("you may not list this kind in that namespace".to_owned())));

fn charts_in<'a>(
    reports: impl Iterator<Item = (&'a ObjectName, &'a Observation)>,
) -> impl Iterator<Item = (&'a ObjectName, &'a Chart)> {
    reports.flat_map(|(target, report)| report.releases.iter().map(move |chart| (target, chart)))
}

fn unchecked_in<'a>(
    reports: impl Iterator<Item = (&'a ObjectName, &'a Observation)>,
    unique_name: Option<&str>,
) -> Vec<String> {
    let charts = charts_in(reports).filter(|(_, it)| unique_name.is_none_or(|name| *it.name == *name));
    charts
        .filter_map(|(target, it)| Some(format!("{} on {target}: {}", it.name, it.unchecked.as_ref()?)))
        .collect()
}

/// A request for objects of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    /// The kind.
    pub kind: &'static str,
    /// The namespace; `None` means all.
    pub namespace: Option<Arc<str>>,
    /// The name, for a single object.
    pub name: Option<Arc<str>>,
    /// The field selector of a list.
    pub fields: String,
}

impl Query {
    /// Returns the query for all objects of `kind` in `namespace`.
    pub fn all(kind: &'static str, namespace: Option<Arc<str>>) -> Self {
        Self { kind, namespace, ..Self::default() }
    }

    /// Returns the query for one object.
    pub fn one(Object { kind, name }: &Object) -> Self {
        Self { name: Some(name.name.clone()), ..Self::all(kind, Some(name.namespace.clone())) }
    }

    /// Returns whether the answer certainly contains the object `name`, if that exists.
    pub fn covers(&self, name: &ObjectName) -> bool {
        self.fields.is_empty()
            && self.namespace.as_ref().is_none_or(|it| *it == name.namespace)
            && self.name.as_ref().is_none_or(|it| *it == name.name)
    }
}

/// Why a query has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// The CRD is not installed.
    Undefined,
    /// The user may not read the objects.
    Forbidden(String),
    /// The API server does not respond.
    Unreachable(String),
    /// Any other cause.
    Other(String),
}

impl Gap {
    /// Says why objects of `kind` were not read.
    pub fn describe(&self, kind: &str) -> String {
        match self {
            Self::Undefined => format!("the definition of {kind} is not installed in this cluster"),
            Self::Forbidden(why) => format!("forbidden: {why}"),
            Self::Unreachable(why) | Self::Other(why) => why.clone(),
        }
    }
}

/// A cause that lies in no object, such as an outdated CRD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// What has to change.
    pub subject: String,
    /// The problem.
    pub message: String,
    /// What to do.
    pub advice: Advice,
}

/// What a command has read. It also notes the queries that it is asked about and has no answer to.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The objects.
    pub cache: Cache,
    /// The state of each Target according to its status.
    pub states: Fleet,
    /// What people are shown instead, for some Targets.
    pub shown: BTreeMap<ObjectName, Shown>,
    /// The links of the Targets and Releases that have some.
    pub links: BTreeMap<Object, Vec<Link>>,
    /// Since when objects are being deleted.
    pub deleted: BTreeMap<Object, Timestamp>,
    /// The statuses that the API server refuses.
    pub unwritten: BTreeMap<Object, Unwritten>,
    /// Says that no controller is working, or that the API server does not respond.
    pub warning: Option<String>,
    /// When the API server last stored a status of the objects that were read.
    pub status_written_at: Option<Timestamp>,
    /// The causes that lie in no object.
    pub notices: Vec<Notice>,
    /// The only namespace whose objects are listed.
    pub namespace: Option<Arc<str>>,
    /// What the reader may see, if that is less than what the client may read.
    pub scope: Option<Arc<Scope>>,
    /// The result of each query that was sent.
    pub answers: BTreeMap<Query, Result<(), Gap>>,
    /// The number of changes so far.
    pub changes: u64,
    wanted: Mutex<BTreeSet<Query>>,
}

impl Snapshot {
    /// Returns whether its scope has `kind` in `namespace`, or with `None` in any namespace.
    pub fn shows(&self, kind: &str, namespace: Option<&str>) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope.allows(kind, namespace))
    }

    /// Returns the result of listing `kind`, or `None` until there is one.
    pub fn listing(&self, kind: &'static str) -> Option<&Result<(), Gap>> {
        if !self.shows(kind, None) {
            return Some(&HIDDEN);
        }
        self.answers.get(&Query::all(kind, self.namespace.clone()))
    }

    /// Returns the result of `query`, or of a list that includes it. Without one, the query is wanted.
    pub fn ask(&self, query: Query) -> Option<&Result<(), Gap>> {
        if !self.shows(query.kind, query.namespace.as_deref()) {
            return Some(&HIDDEN);
        }
        let is_listed = self.namespace.is_none() || self.namespace == query.namespace;
        let answer = self.listing(query.kind).filter(|_| is_listed).or_else(|| self.answers.get(&query));
        if answer.is_none() {
            self.wanted.lock().unwrap_or_else(PoisonError::into_inner).insert(query);
        }
        answer
    }

    /// Returns the queries that are wanted, and forgets them.
    pub fn take_wanted(&self) -> BTreeSet<Query> {
        std::mem::take(&mut self.wanted.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the warning and the notices, one sentence each.
    pub fn warnings(&self) -> Vec<String> {
        let notices =
            self.notices.iter().map(|it| format!("{}: {}. {}", it.subject, it.message, it.advice.fix));
        self.warning.iter().cloned().chain(notices).collect()
    }

    /// Returns whether it has an object, readable or not.
    pub fn has(&self, Object { kind, name }: &Object) -> bool {
        self.cache.table(kind).is_some_and(|table| table.get(name).is_some())
            || self.cache.unreadable.get(kind, name).is_some()
    }

    /// Returns whether `object` is known not to exist.
    pub fn is_missing(&self, object: &Object) -> bool {
        self.cache.table(object.kind).is_some()
            && !self.has(object)
            && self.ask(Query::one(object)) == Some(&Ok(()))
    }

    /// Returns why `object` is not ready, as far as it has been read.
    pub fn explain(&self, object: &Object) -> Option<Explanation> {
        let is_missing = |object: &Object| self.is_missing(object);
        explain(Facts { cache: &self.cache, is_missing: &is_missing, unwritten: &self.unwritten }, object)
    }

    /// Returns why the cluster of `target` does not run its charts, whether the Target is ready or not.
    pub fn explain_cluster(&self, target: &ObjectName) -> Option<Explanation> {
        let is_missing = |object: &Object| self.is_missing(object);
        let facts = Facts { cache: &self.cache, is_missing: &is_missing, unwritten: &self.unwritten };
        facts
            .cluster(&Object::new("Target", target), &self.cache.targets.get(target)?.status.get().conditions)
    }

    /// Explains what keeps a change from arriving and shows in no state of a Target. It has failed, or waits for a person.
    pub fn obstacles(&self) -> Vec<Explanation> {
        let mut objects: Vec<_> =
            self.unwritten.keys().filter(|it| OBSTACLES.contains(&it.kind)).cloned().collect();
        for kind in OBSTACLES {
            let Some(table) = self.cache.table(kind) else { continue };
            // A rollout that waits for a person has no problem.
            let found =
                table.by(&IndexKey::Problem).chain(table.by(&IndexKey::Staged)).map(|it| &it.meta().name);
            let names: BTreeSet<_> = found.chain(self.cache.unreadable.names(kind)).collect();
            let found = names.into_iter().map(|name| Object::new(kind, name));
            objects.extend(found.filter(|it| !crate::references::is_generated(&self.cache, it)));
        }
        // A version with a lost copy is ready, and so are its Releases, until a cluster has to fetch the chart.
        let lost = self.cache.component_versions.by(&IndexKey::Problem).filter(|it| {
            condition::find(&it.status.get().conditions, chart_available::TYPE).is_some()
                && self.cache.releases.count(&IndexKey::ComponentVersion(it.meta.name.clone())) > 0
        });
        objects.extend(lost.map(|it| Object::new("ComponentVersion", &it.meta.name)));
        // Without reports, a person has to confirm a removal.
        let unconfirmed = self
            .states
            .iter()
            .filter(|(_, state)| state.is_unconfirmed() || state.reason == NO_RELEASE_BINDINGS);
        let is_removing = |name: &&ObjectName| {
            self.cache
                .targets
                .get(name)
                .is_some_and(|it| condition::is_true(&it.status.get().conditions, removing::TYPE))
        };
        objects.extend(
            unconfirmed.map(|(name, _)| name).filter(is_removing).map(|name| Object::new("Target", name)),
        );
        // One Target stands for all that keep the same workloads.
        let mut seen = BTreeSet::new();
        let awaiting =
            self.cache.targets.by(&IndexKey::AwaitsConfirmation).filter(|target| seen.insert(&target.holds));
        let examples: BTreeSet<_> = awaiting.map(|target| Object::new("Target", &target.meta.name)).collect();
        objects.retain(|it| it.kind != "Target" || !self.awaits_confirmation(&it.name));
        objects.extend(examples);
        let explained = objects.iter().filter_map(|object| self.explain(object));
        // A Target that holds a Release knows more about the cause.
        let is_repeated = |it: &Explanation| {
            let is_held = it.condition.as_ref().is_some_and(|condition| {
                condition.type_ == deliverable::TYPE && condition.reason != deliverable::NOT_ACCEPTED
            });
            let release = &it.path[it.path.len() - 1].object.name;
            is_held
                && HoldReason::ALL
                    .iter()
                    .any(|it| self.cache.targets.count(&IndexKey::holds(*it, release)) > 0)
        };
        explained.filter(|it| (it.is_broken() || it.phase() == Phase::Idle) && !is_repeated(it)).collect()
    }

    fn awaits_confirmation(&self, target: &ObjectName) -> bool {
        let holds = self.cache.targets.get(target).map_or(&[][..], |target| &target.holds);
        holds.iter().any(|(_, reason)| reason.awaits_confirmation())
    }

    /// Returns the last report of `target`, unless it is about another Target.
    pub fn report(&self, target: &CachedTarget) -> Option<&Observation> {
        self.cache.reports.get(&target.meta.name)?.of_target(target).ok()
    }

    /// Returns whether the report of `target` has a release without its health.
    pub fn lacks_health(&self, target: &ObjectName) -> bool {
        let report = self.cache.reports.get(target).and_then(|report| report.observation.as_ref());
        report.is_some_and(|report| report.releases.iter().any(|chart| chart.health == Health::Unreported))
    }

    /// Returns the last report of each Target.
    fn reports(&self) -> impl Iterator<Item = (&ObjectName, &Observation)> {
        self.cache.reports.iter().filter_map(|it| Some((&it.meta.name, it.observation.as_ref()?)))
    }

    /// Returns the number of Targets whose reporters may not read Pods.
    pub fn without_pods(&self) -> usize {
        self.reports().filter(|(_, it)| it.without_pods).count()
    }

    /// Like [`Self::without_pods`], for the Targets that are bound to `release`. It asks for the objects that it needs.
    pub fn without_pods_for(&self, release: &ObjectName) -> usize {
        self.reports_for(release).filter(|(_, it)| it.without_pods).count()
    }

    /// Returns the reports of the Targets that are bound to `release`. It asks for the objects that it needs.
    fn reports_for(&self, release: &ObjectName) -> impl Iterator<Item = (&ObjectName, &Observation)> {
        let fields = format!("spec.releaseRef.name={}", release.name);
        self.ask(Query { fields, ..Query::all("ReleaseBinding", Some(release.namespace.clone())) });
        let bindings = self.cache.release_bindings.by(&IndexKey::Release(release.clone()));
        let targets: BTreeSet<_> = bindings.map(|it| &it.target).collect();
        targets.into_iter().filter_map(|target| {
            self.ask(Query::one(&Object::new("TargetReport", target)));
            Some((target, self.cache.reports.get(target)?.observation.as_ref()?))
        })
    }

    /// Returns what the health of each workload leaves out, as `UNIQUENAME on NAMESPACE/TARGET: WHAT`.
    pub fn unchecked(&self) -> Vec<String> {
        unchecked_in(self.reports(), None)
    }

    /// Like [`Self::unchecked`], for the workloads of `release`, which has `unique_name`.
    pub fn unchecked_for(&self, release: &ObjectName, unique_name: Option<&str>) -> Vec<String> {
        unchecked_in(self.reports_for(release), unique_name)
    }

    /// Returns each workload whose objects others have changed, as `UNIQUENAME on NAMESPACE/TARGET`.
    pub fn drifted(&self) -> Vec<String> {
        let drifted = charts_in(self.reports()).filter(|(_, it)| it.has_drifted);
        drifted.map(|(target, it)| format!("{} on {target}", it.name)).collect()
    }

    /// Returns a delivery for each Release that is bound to `target`. Without all kinds in [`DELIVERIES`], or without other
    /// namespaces, they follow from the statuses.
    pub fn deliveries(&self, target: &CachedTarget, now: Timestamp) -> Vec<Delivery> {
        if crate::standing::sees_all(self) {
            targets::deliveries(&self.cache, target, now)
        } else {
            // The controller's decisions depend on objects that this view lacks, so repeating them could give other results.
            targets::partial_deliveries(&self.cache, target, now)
        }
    }

    /// Returns the state of a Target. A status that cannot be written does not count.
    pub fn state(&self, target: &ObjectName) -> Option<Cow<'_, State>> {
        let version = || Some(&self.cache.targets.get(target)?.meta.resource_version);
        match self.unwritten.get(&Object::new("Target", target)) {
            Some(refused) if version() == Some(&refused.resource_version) => {
                Some(Cow::Owned(State::unwritten(refused)))
            }
            _ => self.states.get(target).map(Cow::Borrowed),
        }
    }

    /// Returns whether a Target is only not ready because it holds Releases.
    pub fn only_holds(&self, target: &ObjectName) -> bool {
        self.shown.get(target).is_some_and(|it| it.only_holds)
    }

    /// Returns the state of a Target as people are [shown](Shown) it.
    pub fn shown_state(&self, target: &ObjectName) -> Option<Cow<'_, State>> {
        self.state(target).map(|state| self.show(target, state))
    }

    /// Returns all Targets with their states as people are [shown](Shown) them.
    pub fn shown_targets(&self) -> impl Iterator<Item = (&ObjectName, Cow<'_, State>)> {
        self.targets().map(|(name, state)| (name, self.show(name, state)))
    }

    fn show<'a>(&'a self, target: &ObjectName, state: Cow<'a, State>) -> Cow<'a, State> {
        let shown = self.shown.get(target).filter(|_| state.reason != crate::STATUS_NOT_WRITTEN);
        shown.map_or(state, |it| Cow::Borrowed(&it.state))
    }

    /// Returns all Targets with their states.
    pub fn targets(&self) -> impl Iterator<Item = (&ObjectName, Cow<'_, State>)> {
        self.states.iter().filter_map(|(name, state)| {
            Some((name, if self.unwritten.is_empty() { Cow::Borrowed(state) } else { self.state(name)? }))
        })
    }
}
