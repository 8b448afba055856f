//! Watches the fleet, and keeps the marks of each Target until an event outdates them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use kube::Client;
use solar_core::naming::hash::PayloadHash;
use solar_core::naming::object::ObjectName;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_explain::{Gap, Object};
use solar_fleet::{DELIVERIES, Watches};

use super::history::{Expected, Subject};
use super::interest::{self, Rule, Way};
use super::objects::{self, Details};
use super::release::{self, Marks};
use super::report::{Item, Report, WaitState};
use super::view::View;
use crate::effect::Reach;

/// The kinds that are watched besides [`DELIVERIES`].
const FURTHER: [&str; 3] = ["Component", "Profile", "RolloutCheck"];

/// Why there is no result.
#[derive(Clone, Debug)]
pub(super) enum Blind {
    Reading,
    /// It may end by itself.
    Outage(String),
    /// It does not, unless the API server is starting.
    Refused(String),
}

/// The Targets whose marks are outdated.
#[derive(Default)]
struct Outdated {
    is_all: bool,
    targets: BTreeSet<ObjectName>,
    /// For each changed object that all Targets share, its [`essence`] before the change.
    shared: BTreeMap<Object, Option<PayloadHash>>,
}

impl Outdated {
    /// Notes the Targets that depend on `object`, as the cache has it.
    fn note(&mut self, cache: &Cache, object: &Object) {
        let (name, targets) = (&object.name, &mut self.targets);
        match object.kind {
            _ if self.is_all => {}
            "Target" | "TargetReport" => targets.extend([name.clone()]),
            "ReleaseBinding" => targets.extend(cache.release_bindings.get(name).map(|it| it.target.clone())),
            "RenderTask" => targets.extend(cache.render_tasks.get(name).map(|it| it.owner.clone())),
            "RenderBinding" => targets.extend(cache.render_bindings.get(name).map(|it| it.owner.clone())),
            "RenderArtifact" => targets
                .extend(cache.render_tasks.by(&IndexKey::Artifact(name.clone())).map(|it| it.owner.clone())),
            _ => _ = self.shared.entry(object.clone()).or_insert_with(|| essence(cache, object)),
        }
    }

    /// Returns them, or `None` for all.
    fn into_targets(self, cache: &Cache) -> Option<BTreeSet<ObjectName>> {
        let is_all = self.is_all || self.shared.iter().any(|(object, old)| *old != essence(cache, object));
        (!is_all).then_some(self.targets)
    }
}

/// Identifies what marks depend on. It leaves out the counts in a status, which change all the time.
fn essence(cache: &Cache, Object { kind, name }: &Object) -> Option<PayloadHash> {
    let meta = cache.table(kind)?.get(name)?.meta();
    let release = cache.releases.get(name).filter(|_| *kind == "Release").map(|release| {
        let state = release
            .rollout_state()
            .map(|it| (&it.revision, it.phase, &it.stable, it.unproven, &it.withdrawn));
        (&release.labels, release.version().map(ToString::to_string), release.is_undecided, state)
    });
    let version = (*kind == "Registry").then_some(&meta.resource_version);
    Some(PayloadHash::of(&(&meta.uid, meta.generation, meta.terminating, release, version)))
}

pub(super) struct Board {
    watches: Watches,
    details: BTreeMap<Object, Details>,
    hidden: BTreeMap<Arc<str>, BTreeSet<&'static str>>,
    outdated: Outdated,
    /// By Release.
    marks: BTreeMap<ObjectName, Marks>,
}

impl Board {
    pub fn new(client: &Client) -> Self {
        let (watches, outdated) =
            (Watches::new(client.clone()), Outdated { is_all: true, ..Outdated::default() });
        Self { watches, details: BTreeMap::new(), hidden: BTreeMap::new(), outdated, marks: BTreeMap::new() }
    }

    pub fn outdate_all(&mut self) {
        self.outdated.is_all = true;
    }

    pub fn has(&self, object: &Object) -> bool {
        self.watches.snapshot().has(object)
    }

    /// Waits for one event. A cancelled call loses nothing.
    pub async fn step(&mut self) {
        let mut last = None;
        let step = self.watches.step(|before, object, raw| {
            self.outdated.note(&before.cache, object);
            match raw.and_then(|it| Details::of(object.kind, it)) {
                Some(details) => self.details.insert(object.clone(), details),
                None => self.details.remove(object),
            };
            last = Some(object.clone());
        });
        step.await;
        if let Some(object) = last {
            self.outdated.note(&self.watches.snapshot().cache, &object);
        }
    }

    /// Watches the namespaces of the set, and those that their objects lead to.
    fn widen(&mut self, subject: &Subject, rules: &[Rule<'_>]) {
        let cache = &self.watches.snapshot().cache;
        let mut all: BTreeSet<Arc<str>> = subject.namespaces.iter().map(|it| it.as_str().into()).collect();
        let keys = cache.release_bindings.keys().chain(cache.releases.keys()).chain(cache.targets.keys());
        all.extend(keys.chain(cache.grants.keys()).filter_map(|key| match key {
            IndexKey::Into(namespace) | IndexKey::From(namespace) => Some(namespace.clone()),
            _ => None,
        }));
        all.extend(
            subject.objects.values().flat_map(|it| &it.effect.bound).map(|it| it.namespace.as_str().into()),
        );
        all.extend(rules.iter().filter_map(|it| {
            if let Reach::Grants(from) = it.reach { Some(from.as_str().into()) } else { None }
        }));
        all.extend(subject.objects.iter().flat_map(|it| super::shared::pulling(cache, it)));
        for Object { kind, name } in subject.objects.keys().filter_map(objects::watched) {
            self.watches.add(kind, &name.namespace);
            all.insert(name.namespace.clone());
        }
        for namespace in &all {
            for kind in DELIVERIES.iter().chain(&FURTHER) {
                self.watches.add(kind, namespace);
            }
        }
    }

    /// Notes the hidden namespaces, if all watches have answered. Those with a changed object must be readable.
    fn check(&mut self, rules: &[Rule<'_>]) -> Result<(), Blind> {
        let (mut hidden, mut blind) = (BTreeMap::<_, BTreeSet<_>>::new(), None);
        for (query, answer) in self.watches.answers() {
            let (kind, namespace) = (query.kind, query.namespace.clone().unwrap_or_default());
            let why = |gap: &Gap| {
                format!(
                    "cannot list and watch {} in namespace {namespace}: {}",
                    solar_fleet::plural(kind),
                    gap.describe(kind)
                )
            };
            match answer {
                Some(Ok(())) => {}
                // The controller works without this CRD.
                Some(Err(Gap::Undefined)) if kind == "RolloutCheck" => {}
                Some(Err(Gap::Forbidden(_)))
                    if rules.iter().all(|it| it.kind == "Secret" || it.name.namespace != namespace) =>
                {
                    hidden.entry(namespace).or_default().insert(kind);
                }
                Some(Err(gap @ (Gap::Forbidden(_) | Gap::Undefined))) => {
                    return Err(Blind::Refused(why(gap)));
                }
                Some(Err(gap)) => blind = Some(Blind::Outage(why(gap))),
                None => blind = blind.or(Some(Blind::Reading)),
            }
        }
        self.outdated.is_all |= hidden != self.hidden;
        self.hidden = hidden;
        blind.map_or(Ok(()), Err)
    }

    pub fn judge(&mut self, subject: &Subject, now: Timestamp) -> Result<Report, Blind> {
        let (mut report, rules) = (Report::new(subject), interest::rules(subject));
        if subject.verdict != WaitState::Done {
            return Ok(report);
        }
        self.widen(subject, &rules);
        self.check(&rules)?;
        let view = &View {
            snapshot: self.watches.snapshot(),
            details: &self.details,
            subject,
            hidden: &self.hidden,
            now,
        };
        for (key, followed) in &subject.objects {
            report.note_verdict(key, objects::stored(view, key, followed));
        }
        if !report.items.is_empty() {
            return Ok(report);
        }
        let cache = view.cache();
        let targets = std::mem::take(&mut self.outdated).into_targets(cache).unwrap_or_else(|| {
            self.marks.clear();
            cache.targets.names().cloned().collect()
        });
        for name in targets {
            self.marks.values_mut().for_each(|marks| drop(marks.remove(&name)));
            let target = cache.targets.get(&name).filter(|_| !view.hidden.contains_key(&name.namespace));
            for (release, mark) in target.into_iter().flat_map(|it| super::marks::of(view, &rules, it)) {
                self.marks.entry(release).or_default().insert(name.clone(), mark);
            }
        }
        add_releases(view, &rules, &self.marks, &mut report);
        add_objects(view, &mut report);
        Ok(report)
    }
}

fn add_releases(
    view: &View<'_>,
    rules: &[Rule<'_>],
    marks: &BTreeMap<ObjectName, Marks>,
    report: &mut Report,
) {
    let (cache, none) = (view.cache(), Marks::new());
    let mut names: BTreeSet<_> = cache.releases.names().chain(marks.keys()).cloned().collect();
    names.extend(rules.iter().filter_map(Rule::release));
    for name in names.iter().filter(|it| !view.hidden.contains_key(&it.namespace)) {
        let mut ways: interest::Ways =
            rules.iter().flat_map(|it| it.ways(cache, name, None)).copied().collect();
        let marks = marks.get(name).unwrap_or(&none);
        if !view.hidden.is_empty() && is_bound_by_label(view, rules, name) {
            ways.insert(Way::Binding);
        }
        let item: Option<Item> = release::judge(view, name, &ways, marks);
        let is_explained =
            ways.contains(&Way::Content) || item.as_ref().is_some_and(|it| it.verdict != WaitState::Done);
        report.notes.extend(release::note(view, name, marks, is_explained));
        report.items.extend(item.map(|it| (format!("Release {name}"), it)));
    }
}

/// Returns whether a label binds `release` to a Target on which only its status can show the result.
fn is_bound_by_label(view: &View<'_>, rules: &[Rule<'_>], release: &ObjectName) -> bool {
    let mut rules = rules.iter().filter(|it| it.kind == "Target" && view.hides(release, &it.name).is_some());
    rules.any(|it| {
        it.ways(view.cache(), release, view.cache().targets.get(&it.name).map(AsRef::as_ref))
            == [Way::Binding]
    })
}

fn add_objects(view: &View<'_>, report: &mut Report) {
    for (key, followed) in &view.subject.objects {
        if let Some(object) = objects::watched(key) {
            report.note_verdict(
                key,
                objects::processed(view, &object).and(super::shared::judge(view, key, followed)),
            );
        }
        report.notes.extend(
            followed
                .later
                .as_ref()
                .map(|by| format!("{key} has a later change from {by}, which is followed")),
        );
        if followed.expected == Expected::Gone && key.own_kind() == Some("Target") {
            report.notes.push(format!("{key} is pruned, which uninstalls nothing on its cluster"));
        }
    }
    let hidden = view
        .hidden
        .keys()
        .map(|it| format!("Namespace {it} cannot be read, so its objects are not followed"));
    report.notes.extend(hidden);
}
