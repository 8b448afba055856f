//! Takes the steps of all Targets, a few at a time, until none is due or awaited.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kube::Client;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::{counted, grouped};
use solar_core::target_report::Observation;

use crate::decide::{self, Chart, Done, Facts, Next, Report, Standing, Step};
use crate::facts::{self, SeenTarget, Versions};
use crate::summary::{Outcome, Row, Summary};
use crate::tags::{self, Listing};
use crate::watch::{Changed, Fleet};
use crate::{AT_ONCE, Options, Ports, downgrade, held, marks, write};

/// What has happened to a Target in this run.
#[derive(Default)]
struct Work {
    done: Done,
    /// Why a step has failed. The Target then gets no further one.
    failure: Option<String>,
    /// The `resourceVersion` at which a step was refused as outdated. The next attempt needs another one.
    conflict_at: Option<String>,
}

/// One step, with copies of the objects from which it was decided.
struct Job {
    target: SeenTarget,
    report: Option<Observation>,
    step: Step,
    done: Done,
}

struct Recovery<'a, P> {
    client: &'a Client,
    ports: &'a P,
    options: &'a Options,
    listing: Listing,
    keep: usize,
    /// The Targets that were outdated at the beginning, and their namespaces.
    outdated: BTreeSet<ObjectName>,
    restored: BTreeSet<Arc<str>>,
}

/// Recovers the fleet. Once `stop` is ready, it takes no further step, and returns how far it has come.
///
/// # Errors
/// If the Targets cannot be read, there are none, or git has to be applied first. A failure for one Target is in the summary.
pub async fn run(
    client: &Client,
    ports: &impl Ports,
    options: &Options,
    stop: impl Future<Output = ()>,
) -> Result<Summary, String> {
    let mut stop = pin!(stop);
    let (recovery, mut fleet) = tokio::select! {
        biased;
        () = &mut stop => return Err("interrupted. Nothing was changed".to_owned()),
        found = Box::pin(Recovery::find(client, ports, options)) => found?,
    };
    let (mut work, mut unmarked) = (BTreeMap::new(), BTreeMap::new());
    let all = async {
        // The marks do not wait for the reports, because a cluster may be off for weeks.
        let waits = !options.is_dry_run;
        if !recovery.outdated.is_empty() {
            // The outdated Targets stop the rollouts, and show the restore to the next run. So they come last.
            recovery.pursue(&mut fleet, &mut work, ("Taking over", &recovery.outdated), |_| false).await;
        }
        let none = &BTreeSet::new();
        let has_charts = recovery
            .pursue(&mut fleet, &mut work, ("Taking over", none), |it| waits && it == Standing::AwaitsChart)
            .await;
        for namespace in recovery.taken_back(&fleet, &work) {
            let result = if waits { marks::remove(client, &namespace).await } else { Ok(()) };
            unmarked.insert(namespace, result);
        }
        if waits && has_charts {
            recovery.pursue(&mut fleet, &mut work, ("Waiting for reports", none), Standing::is_awaited).await;
        }
    };
    tokio::select! {
        biased;
        () = stop => {}
        () = Box::pin(all) => {}
    }
    fleet.check()?;
    let rows: Vec<_> = fleet.names().into_iter().map(|it| recovery.row(&fleet, it, &mut work)).collect();
    let holds =
        fleet.readable().flat_map(|it| it.status.held.iter().map(|held| (&it.cached.meta.name, held)));
    let outcome = Outcome {
        rows: &rows,
        held: held::lines(holds),
        unlisted: &recovery.listing.failures,
        unmarked: &unmarked,
    };
    Ok(Summary::of(outcome, options.is_dry_run))
}

impl<'a, P: Ports> Recovery<'a, P> {
    async fn find(client: &'a Client, ports: &'a P, options: &'a Options) -> Result<(Self, Fleet), String> {
        let mut fleet = Fleet::read(client, options.namespace.as_deref()).await?;
        if fleet.targets.is_empty() {
            return Err("there is no Target to recover: apply your manifests first, or correct --namespace \
                        and --context"
                .to_owned());
        }
        let targets: Vec<_> =
            fleet.readable().map(|it| (it.cached.meta.name.clone(), it.cached.registry.clone())).collect();
        let mut listing = pin!(tags::list(client, ports, &targets));
        // A chart that is pushed meanwhile must not look like an orphan.
        let listing = loop {
            tokio::select! {
                biased;
                _ = fleet.step() => {}
                listing = &mut listing => break listing,
            }
        };
        let keep = match options.keep_bootstraps {
            Some(keep) => keep,
            None => tags::kept_by_controller(client).await,
        };
        let (outdated, restored) = Default::default();
        let mut recovery = Self { client, ports, options, listing, keep, outdated, restored };
        let outdated =
            fleet.readable().filter(|it| recovery.facts(&fleet, it, &Done::default()).is_outdated());
        recovery.outdated = outdated.map(|it| it.cached.meta.name.clone()).collect();
        recovery.restored = recovery.outdated.iter().map(|it| it.namespace.clone()).collect();
        ports.say(&recovery.found(&fleet));
        if !recovery.outdated.is_empty() {
            ports.check_applied(&recovery.restored).await?;
        }
        Ok((recovery, fleet))
    }

    fn found(&self, fleet: &Fleet) -> String {
        let (mut reporting, mut replaced, mut orphans) = (0, 0, 0);
        for facts in fleet.readable().map(|it| self.facts(fleet, it, &Done::default())) {
            reporting += usize::from(matches!(facts.report, Report::Current(_)));
            replaced += usize::from(facts.chart == Chart::Replaced);
            orphans += facts.orphans.len();
        }
        let targets = counted(fleet.targets.len(), "Target");
        let sentences = [
            Some(format!("Found {targets}, {} with a current report.", grouped(reporting))),
            (replaced > 0)
                .then(|| format!("Another management cluster is in charge of {}.", grouped(replaced))),
            (!self.outdated.is_empty()).then(|| {
                format!("The objects of {} are older than their charts.", grouped(self.outdated.len()))
            }),
            (orphans > 0).then(|| {
                format!("The registry has {} that no object knows.", counted(orphans, "bootstrap chart"))
            }),
        ];
        sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    fn facts<'t>(&self, fleet: &Fleet, target: &'t SeenTarget, done: &Done) -> Facts<'t> {
        let name = &target.cached.meta.name;
        let tags = self.listing.repositories.get(name).map(|it| &it.versions);
        let versions = Versions { artifacts: fleet.artifacts_of(name), tags };
        let facts = target.facts(fleet.reports.get(name), versions, done, self.ports.now());
        Facts { is_restored: self.restored.contains(&name.namespace), ..facts }
    }

    /// Returns `None` if the Target is gone, cannot be parsed, or has failed.
    fn next(&self, fleet: &Fleet, name: &ObjectName, work: &Work) -> Option<Next> {
        let target = fleet.targets.get(name)?.as_ref().ok().filter(|_| work.failure.is_none())?;
        Some(decide::next(&self.facts(fleet, target, &work.done), &work.done, self.keep))
    }

    fn job(&self, fleet: &Fleet, name: &ObjectName, work: &Work) -> Option<Job> {
        let Next::Take(step) = self.next(fleet, name, work)? else { return None };
        let target = fleet.targets.get(name)?.clone().ok()?;
        let report = fleet.reports.get(name).and_then(|it| it.observation.clone());
        let is_outdated = work.conflict_at.is_some() && work.conflict_at == target.resource_version;
        (!is_outdated).then(|| Job { target, report, step, done: work.done.clone() })
    }

    /// Returns the namespaces with marked RenderArtifacts, if all their Targets follow this management cluster.
    fn taken_back(&self, fleet: &Fleet, work: &BTreeMap<ObjectName, Work>) -> Vec<Arc<str>> {
        let untouched = Done::default();
        let is_in_charge = |target: &SeenTarget| {
            let done = work.get(&target.cached.meta.name).map_or(&untouched, |it| &it.done);
            let is_foreseen = self.options.is_dry_run && done.writer.is_some();
            is_foreseen || matches!(self.facts(fleet, target, done).chart, Chart::Pushed | Chart::Unneeded)
        };
        let marked: BTreeSet<_> = fleet.marked.iter().map(|it| it.namespace.clone()).collect();
        let is_taken_back = |namespace: &Arc<str>| {
            let mut targets =
                fleet.targets.iter().filter(|(name, _)| name.namespace == *namespace).peekable();
            targets.peek().is_some() && targets.all(|(_, it)| it.as_ref().is_ok_and(is_in_charge))
        };
        marked.into_iter().filter(is_taken_back).collect()
    }

    /// Takes the steps of all Targets but the `skipped` ones until none is due, and no Target `is_awaited`. Returns `false` if the time runs out before that.
    async fn pursue(
        &self,
        fleet: &mut Fleet,
        work: &mut BTreeMap<ObjectName, Work>,
        (verb, skipped): (&'static str, &BTreeSet<ObjectName>),
        is_awaited: impl Fn(Standing) -> bool,
    ) -> bool {
        // Each Target that is not finished is in `open`. It is decided again while it is in `changed`, unless it is `busy`.
        let (mut open, mut changed, mut busy) = (fleet.names(), fleet.names(), BTreeSet::new());
        let mut running = FuturesUnordered::new();
        let mut deadline = Box::pin(tokio::time::sleep(self.options.timeout));
        loop {
            while fleet.is_current()
                && running.len() < AT_ONCE
                && let Some(name) = changed.pop_first()
            {
                if busy.contains(&name) {
                    continue;
                }
                let work = work.entry(name.clone()).or_default();
                match self.next(fleet, &name, work).filter(|_| !skipped.contains(&name)) {
                    Some(Next::Take(_)) => {
                        if let Some(job) = self.job(fleet, &name, work) {
                            running.push(self.take(job));
                            busy.insert(name.clone());
                        }
                        open.insert(name)
                    }
                    Some(Next::Stay(standing)) if is_awaited(standing) => open.insert(name),
                    Some(Next::Stay(_)) | None => open.remove(&name),
                };
            }
            let total = fleet.targets.len();
            self.ports.progress(verb, total.saturating_sub(open.len()), total);
            if open.is_empty() && changed.is_empty() && fleet.is_current() {
                return true;
            }
            tokio::select! {
                biased;
                Some((name, result)) = running.next() => {
                    busy.remove(&name);
                    changed.insert(name.clone());
                    work.insert(name, result);
                    deadline = Box::pin(tokio::time::sleep(self.options.timeout));
                }
                () = &mut deadline, if busy.is_empty() => return false,
                event = fleet.step() => match event {
                    Changed::None => {}
                    Changed::One(name) => drop(changed.insert(name)),
                    Changed::All => changed.extend(fleet.names().into_iter().chain(open.iter().cloned())),
                },
            }
        }
    }

    async fn take(&self, mut job: Job) -> (ObjectName, Work) {
        let (failure, conflict_at) = match self.attempt(&mut job).await {
            Ok(true) => (None, None),
            Ok(false) => (None, job.target.resource_version),
            Err(why) => (Some(why), None),
        };
        (job.target.cached.meta.name, Work { done: job.done, failure, conflict_at })
    }

    /// Takes the step, and notes it in the job. A dry run only does the latter. Returns `false` after a conflict.
    async fn attempt(&self, Job { target, report, step, done }: &mut Job) -> Result<bool, String> {
        let (name, writes) = (&target.cached.meta.name, !self.options.is_dry_run);
        match step {
            Step::Annotate { renewal, login_for } => {
                let writer = renewal.map(|it| target.new_writer(it, self.ports.now()));
                if login_for.is_some() {
                    self.ports.check_login(&target.connect)?;
                }
                if writes {
                    let login = match login_for {
                        Some(key) => Some(self.ports.login(name, &target.connect, key).await?),
                        None => None,
                    };
                    write::annotate(self.client, target, writer.as_deref(), login.as_ref().map(|it| &*it.0))
                        .await?;
                    done.expires = login.map(|it| it.1).or(done.expires);
                }
                done.writer = writer.or(done.writer.take());
                done.key = login_for.take().or(done.key.take());
            }
            Step::Raise(version) => {
                if let Some(report) = report {
                    downgrade::check(self.client, target, report).await?;
                }
                if writes && !write::raise(self.client, target, *version).await? {
                    return Ok(false);
                }
                done.raised_to = Some(*version);
            }
            Step::Delete(versions) => {
                if let Some(repository) = self.listing.repositories.get(name).filter(|_| writes) {
                    let attempting = report.as_ref().and_then(|it| it.bootstrap.attempted);
                    repository.delete(self.ports, versions, target.pushed(), attempting).await?;
                }
                done.deleted.append(versions);
            }
        }
        Ok(true)
    }

    fn row(&self, fleet: &Fleet, name: ObjectName, work: &mut BTreeMap<ObjectName, Work>) -> Row {
        let work = work.remove(&name).unwrap_or_default();
        let target = fleet.targets.get(&name).and_then(|it| it.as_ref().ok());
        let report = fleet.reports.get(&name);
        let facts = target.map(|it| self.facts(fleet, it, &work.done)).unwrap_or_default();
        let obstacle = target.and_then(SeenTarget::obstacle).map(|it| it.message.clone());
        let (standing, detail) = match self.next(fleet, &name, &work) {
            Some(Next::Stay(Standing::Doubtful)) => {
                (Standing::Doubtful, report.and_then(facts::doubt).map(str::to_owned))
            }
            Some(Next::Stay(Standing::AwaitsReport)) => {
                let ignored = report.and_then(|it| it.observation.as_ref()?.ignored_login.as_deref());
                (Standing::AwaitsReport, obstacle.or(ignored.map(str::to_owned)))
            }
            Some(Next::Stay(standing)) => (standing, obstacle),
            Some(Next::Take(_)) => (Standing::Stopped, Some("a step is still to be taken".to_owned())),
            None => (Standing::Stopped, work.failure.or_else(|| fleet.targets.get(&name)?.clone().err())),
        };
        Row {
            name,
            standing,
            detail,
            has_report: matches!(facts.report, Report::Current(_)),
            orphans: facts.orphans.len().saturating_sub(work.done.deleted.len()),
            has_server: target.is_some_and(|it| it.connect.server.is_some()),
            is_permanent: target.is_some_and(|it| it.connect.permanent == Some(true)),
            done: work.done,
        }
    }
}
