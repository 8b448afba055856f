//! Watches the fleet, and puts the results of the followed objects together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::Client;
use solar_core::store::table::IndexKey;
use solar_explain::{Gap, Object};
use solar_fleet::Watches;

use super::history::{Expected, Subject};
use super::objects::{self, Details};
use super::report::{Report, WaitState};
use super::scope::{self, Scope};
use super::view::View;
use super::{release, target};

/// Why there is no result.
#[derive(Clone, Debug)]
pub(super) enum Blind {
    Reading,
    /// It may end by itself.
    Outage(String),
    /// It does not, unless the API server is starting.
    Refused(String),
}

pub(super) struct Board {
    watches: Watches,
    details: BTreeMap<Object, Details>,
    readable: BTreeSet<Arc<str>>,
    hidden: BTreeMap<Arc<str>, BTreeSet<&'static str>>,
}

impl Board {
    pub fn new(client: &Client) -> Self {
        let watches = Watches::new(client.clone());
        Self { watches, details: BTreeMap::new(), readable: BTreeSet::new(), hidden: BTreeMap::new() }
    }

    pub fn has(&self, object: &Object) -> bool {
        self.watches.snapshot().has(object)
    }

    /// Waits for one event. A cancelled call loses nothing.
    pub async fn step(&mut self) {
        let step = self.watches.step(|_, object, raw| {
            match raw.and_then(Details::of) {
                Some(details) => self.details.insert(object.clone(), details),
                None => self.details.remove(object),
            };
        });
        step.await;
    }

    /// Watches the namespaces of the set, and those that their objects lead to.
    fn widen(&mut self, subject: &Subject) {
        let cache = &self.watches.snapshot().cache;
        let earlier = subject.objects.values().flat_map(|it| &it.effect.namespaces);
        let mut all: BTreeSet<Arc<str>> =
            subject.namespaces.iter().chain(earlier).map(|it| it.as_str().into()).collect();
        let keys = cache.release_bindings.keys().chain(cache.releases.keys()).chain(cache.targets.keys());
        all.extend(keys.filter_map(|key| if let IndexKey::Into(it) = key { Some(it.clone()) } else { None }));
        all.extend(subject.objects.iter().flat_map(|it| scope::elsewhere(cache, it)));
        for Object { kind, name } in subject.objects.keys().filter_map(objects::watched) {
            self.watches.add(kind, &name.namespace);
            all.insert(name.namespace.clone());
        }
        for namespace in &all {
            for kind in solar_build::check::EDITABLE.into_iter().chain(["Component"]) {
                self.watches.add(kind, namespace);
            }
        }
    }

    /// Notes the hidden namespaces, if all watches have answered. Those with a changed object must be readable.
    fn check(&mut self, subject: &Subject) -> Result<(), Blind> {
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
                    if subject
                        .objects
                        .keys()
                        .all(|it| it.own_kind().is_none() || *it.namespace != *namespace) =>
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
        self.readable = self.watches.answers().filter_map(|it| it.0.namespace.clone()).collect();
        self.readable.retain(|it| !hidden.contains_key(it));
        self.hidden = hidden;
        blind.map_or(Ok(()), Err)
    }

    pub fn judge(&mut self, subject: &Subject) -> Result<Report, Blind> {
        let mut report = Report::new(subject);
        if subject.verdict != WaitState::Done {
            return Ok(report);
        }
        self.widen(subject);
        self.check(subject)?;
        let (snapshot, details) = (self.watches.snapshot(), &self.details);
        let view = &View { snapshot, details, subject, readable: &self.readable, hidden: &self.hidden };
        for (key, followed) in &subject.objects {
            report.note_verdict(key, objects::stored(view, key, followed));
        }
        if !report.items.is_empty() {
            return Ok(report);
        }
        let scope = Scope::of(view);
        report
            .items
            .extend(scope.releases.iter().map(|it| (format!("Release {it}"), release::judge(view, it))));
        let targets = target::judge(view, &scope.targets);
        // A failure on a followed Target is not unrelated.
        let has_notes = targets.as_ref().is_none_or(|it| !it.verdict.is_failure());
        report.items.extend(targets.map(|it| ("Targets".to_owned(), it)));
        let others =
            snapshot.cache.releases.iter().filter(|it| has_notes && !scope.releases.contains(&it.meta.name));
        report.notes.extend(others.filter_map(|it| release::note(view, it)));
        // Such an object may be the correction of a failure.
        let mut changed = subject.objects.keys().filter_map(objects::watched);
        if changed.any(|it| objects::is_unprocessed(view, &it)) {
            report = report.in_doubt();
        }
        add_objects(view, &mut report);
        Ok(report)
    }
}

fn add_objects(view: &View<'_>, report: &mut Report) {
    for (key, followed) in &view.subject.objects {
        if let Some(object) = objects::watched(key) {
            report
                .note_verdict(key, objects::processed(view, &object).and(scope::unseen(view, key, followed)));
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
}
