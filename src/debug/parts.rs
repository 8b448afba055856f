//! The state of everything that actors share: limits, the render pool, availability checks, watches, the Lease and the
//! process. It is read without messages.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use object_actors::Snapshot;
use serde::Serialize;
use solar_core::store::actor::ActorKind;
use solar_core::targets::TARGET;
use solar_terminal::exact_age;
use tokio::time::Instant;

use super::View;
use super::page::{Document, Mark, Value};
use super::times::{Times, between};
use crate::actors::availability::bucket::BURST;
use crate::actors::shared::app::App;
use crate::actors::shared::observed::{Observed, WatchName, WatchState};

/// The maximum number of running jobs that are listed.
const MAX_JOBS: usize = 100;

/// The state of the shared parts.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Parts {
    pub reconciles: Reconciles,
    pub renders: Renders,
    pub checks: Checks,
    /// Use of the registry hosts.
    pub hosts: BTreeMap<String, HostUse>,
    /// The registry hosts that have answered 429, each with the seconds until it gets requests again.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub paused_hosts: BTreeMap<String, u64>,
    /// Requests to the API server in progress.
    pub api_requests: Used,
    /// Kubernetes events that are not written yet.
    pub events: Used,
    pub watches: Vec<Watch>,
    /// The Lease; absent without leader election, and before it is read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<Lease>,
    pub process: Process,
}

/// How much of a limited resource is in use.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Used {
    pub used: usize,
    /// The maximum; 0 means no limit.
    pub limit: usize,
}

impl std::fmt::Display for Used {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.limit {
            0 => write!(f, "{} (no limit)", self.used),
            limit => write!(f, "{} of {limit}", self.used),
        }
    }
}

/// The limit for concurrent reconciles.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reconciles {
    /// Running reconciles.
    #[serde(flatten)]
    pub slots: Used,
    /// Waiting actors by kind.
    pub queued: BTreeMap<&'static str, usize>,
    /// How many of them wait because of the limit.
    #[serde(skip)]
    pub limited: usize,
}

/// The render pool.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Renders {
    /// Running jobs.
    #[serde(flatten)]
    pub slots: Used,
    /// Jobs that wait for a slot.
    pub queued: usize,
    /// Jobs that wait for a job of equal content.
    pub joined: usize,
    /// The running jobs, at most 100.
    pub running: Vec<Job>,
}

/// A running job.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Job {
    /// The actor that submitted it.
    pub submitter: String,
    pub since: Timestamp,
    /// What it is doing.
    pub doing: &'static str,
    /// The registry host that it is waiting for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

/// The availability checks.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Checks {
    /// Free tokens. A check takes one.
    pub tokens: u32,
    /// Waiting ComponentVersions.
    pub queued: usize,
    pub running: Vec<Check>,
    /// Restarts of the registry actor.
    pub restarts: u32,
}

/// A running check.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Check {
    /// The ComponentVersion.
    pub version: String,
    pub host: String,
    pub since: Timestamp,
}

/// How a registry host is used.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HostUse {
    /// Render jobs that wait for it.
    pub jobs: usize,
    /// Background tasks that use it, or wait until they may.
    pub tasks: usize,
    /// Running availability checks.
    pub checks: usize,
    /// Waiting availability checks.
    pub queued_checks: usize,
    /// The start of the oldest job or background task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// How many of the background tasks belong to Targets.
    #[serde(skip)]
    pub targets: usize,
}

impl HostUse {
    /// Returns the number of actors that wait for this host.
    pub fn waiting(&self) -> usize {
        self.jobs + self.tasks + self.checks + self.queued_checks
    }

    fn started(&mut self, at: Timestamp) {
        self.since = Some(self.since.map_or(at, |since| since.min(at)));
    }
}

/// A watch.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Watch {
    pub kind: &'static str,
    /// The namespace; absent if it follows all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Whether all objects have been listed.
    pub listed: bool,
    /// The time of the last change or list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_event: Option<Timestamp>,
    /// Changes and lists since the start.
    pub events: u64,
    /// Interruptions since the start. A few are normal.
    pub errors: u64,
    /// Restarts after a fault in the controller.
    pub restarts: u32,
    /// How late the watch shows changes, in milliseconds, measured with the controller's own writes.
    pub delay_milliseconds: u64,
    /// Since when it shows changes late.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delayed_since: Option<Timestamp>,
    /// Why the watch is interrupted now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Since when it is interrupted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem_since: Option<Timestamp>,
    /// When the last attempt to continue it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_attempt: Option<Timestamp>,
}

impl Watch {
    /// Returns how late the watch shows changes.
    pub fn delay(&self) -> Duration {
        Duration::from_millis(self.delay_milliseconds)
    }
}

/// The Lease.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Lease {
    /// Its namespace and name.
    pub name: String,
    /// The process that holds it. The name begins with that of its pod.
    pub holder: String,
    /// When the holder last renewed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed: Option<Timestamp>,
}

impl Lease {
    /// Returns the pod of the holder.
    pub fn pod(&self) -> &str {
        self.holder.rsplit_once('_').map_or(&self.holder, |(pod, _)| pod)
    }
}

/// The process. Absent values are not known on this system.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Process {
    pub version: &'static str,
    pub uptime_seconds: u64,
    /// Resident memory in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threads: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_files: Option<usize>,
}

impl Process {
    fn read(uptime_seconds: u64) -> Self {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let number = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            line.split_whitespace().next()?.parse::<u64>().ok()
        };
        Self {
            version: env!("CARGO_PKG_VERSION"),
            uptime_seconds,
            memory_mib: number("VmRSS:").map(|kib| kib / 1_024),
            threads: number("Threads:"),
            open_files: std::fs::read_dir("/proc/self/fd").ok().map(Iterator::count),
        }
    }
}

impl Parts {
    /// Reads the state of all parts. [`Self::add_actor`] adds the background tasks.
    pub fn read(view: &View<'_>) -> Self {
        let (app, times) = (view.app, &view.times);
        let limiter = app.actors.limiter_state();
        let (requests, most_requests) = app.api.in_flight();
        let (events, most_events) = app.events.queued();
        let mut parts = Self {
            reconciles: Reconciles {
                slots: Used { used: limiter.running, limit: limiter.limit },
                queued: limiter.queued,
                limited: limiter.limited,
            },
            api_requests: Used { used: requests, limit: most_requests },
            events: Used { used: events, limit: most_events },
            watches: watches(&app.observed, times),
            lease: lease(&app.observed),
            process: Process::read(app.clock.elapsed().as_secs()),
            ..Self::default()
        };
        parts.read_jobs(view);
        parts.read_checks(app, times);
        let paused = app.registry.paused_hosts().into_iter();
        parts.paused_hosts = paused.map(|(host, rest)| (host, rest.as_secs())).collect();
        parts
    }

    /// Reads the state of all parts, with the background tasks of all actors.
    pub fn complete(view: &View<'_>) -> Self {
        let mut parts = Self::read(view);
        view.app.actors.for_each(|key, snapshot| parts.add_actor(&view.times, key.kind, &snapshot));
        parts
    }

    fn read_jobs(&mut self, view: &View<'_>) {
        let (app, times) = (view.app, &view.times);
        // The cache must not be read while the jobs are locked.
        let running: Vec<_> = {
            let jobs = app.jobs();
            self.renders.slots = Used { used: jobs.running.len(), limit: app.options.max_concurrent_renders };
            self.renders.queued = jobs.refused.len();
            self.renders.joined = jobs.waits_for.len();
            let running =
                jobs.running.iter().map(|(submitter, (job, since))| (submitter.clone(), job.doing(), *since));
            running.collect()
        };
        for (submitter, doing, since) in running {
            let host = doing.filter(|doing| doing.at_registry).and_then(|_| {
                let cache = view.cache.read();
                let task = cache.render_tasks.get(&submitter.object)?;
                Some(task.coordinates.base_url.to_string())
            });
            if let Some(host) = &host {
                let used = self.hosts.entry(host.clone()).or_default();
                used.jobs += 1;
                used.started(times.of(since));
            }
            if self.renders.running.len() < MAX_JOBS {
                let doing = doing.map_or("runs", |doing| doing.what);
                self.renders.running.push(Job {
                    submitter: submitter.to_string(),
                    since: times.of(since),
                    doing,
                    host,
                });
            }
        }
    }

    fn read_checks(&mut self, app: &App, times: &Times) {
        let checks = app.observed.checks().clone();
        let tokens = checks.tokens_at(app.clock.elapsed());
        let running = checks.running.into_iter().map(|(version, host, since)| Check {
            version: version.to_string(),
            host: host.to_string(),
            since: times.of(since),
        });
        self.checks =
            Checks { tokens, queued: checks.queued, running: running.collect(), restarts: checks.restarts };
        for (host, queued, running) in checks.hosts {
            let used = self.hosts.entry(host.to_string()).or_default();
            (used.checks, used.queued_checks) = (running, queued);
        }
    }

    /// Adds the background task of an actor, if it has one.
    pub fn add_actor(&mut self, times: &Times, kind: ActorKind, snapshot: &Snapshot) {
        if let Some(host) = &snapshot.resource {
            let used = self.hosts.entry(host.to_string()).or_default();
            used.tasks += 1;
            used.targets += usize::from(kind == TARGET);
            used.started(times.of(snapshot.since));
        }
    }

    /// Adds the parts to a page.
    pub fn show(&self, page: &mut Document, now: Timestamp) {
        let age = |since: Timestamp| exact_age(between(since, now));
        let jobs = self.renders.running.iter().map(|job| {
            let since = Value::from(age(job.since));
            vec![job.submitter.as_str().into(), since, job.doing.into(), job.host.clone().into()]
        });
        page.table("Running render jobs", &["submitter", "since", "step", "registry host"], jobs);
        let hosts = self.hosts.iter().map(|(host, used)| {
            let numbers = [used.jobs, used.tasks, used.checks, used.queued_checks];
            let numbers = numbers.into_iter().map(|number| Value::from(number.to_string()));
            let since = Value::from(used.since.map(age));
            [Value::from(host.as_str())].into_iter().chain(numbers).chain([since]).collect()
        });
        let columns = &["registry host", "jobs", "tasks", "checks", "queued checks", "oldest"];
        page.table("Registry hosts", columns, hosts);
        let paused = self.paused_hosts.iter();
        let paused =
            paused.map(|(host, rest)| vec![Value::from(host.as_str()), Value::from(format!("{rest} s"))]);
        page.table("Registry hosts that have answered 429", &["registry host", "rest of the pause"], paused);
        page.facts("Limits", self.limits());
        let watches = self.watches.iter().map(|watch| {
            let problem = watch.problem.clone().map(|problem| Value::from(problem).marked(Mark::Bad));
            vec![
                watch.kind.into(),
                watch.namespace.as_deref().unwrap_or("all").into(),
                if watch.listed { "yes" } else { "no" }.into(),
                watch.last_event.map(age).into(),
                watch.events.to_string().into(),
                watch.errors.to_string().into(),
                watch.restarts.to_string().into(),
                exact_age(watch.delay()).into(),
                problem.unwrap_or_default(),
            ]
        });
        let columns = &[
            "kind",
            "namespace",
            "listed",
            "last change",
            "changes",
            "interruptions",
            "restarts",
            "delay",
            "problem",
        ];
        page.table("Watches", columns, watches);
        page.facts("Process", self.process_facts(now));
    }

    fn limits(&self) -> [(&'static str, String); 5] {
        let queued: usize = self.reconciles.queued.values().sum();
        [
            ("Reconciles", format!("{} in progress, {queued} actors wait", self.reconciles.slots)),
            (
                "Render slots",
                format!(
                    "{} in use, {} jobs wait, {} wait for equal content",
                    self.renders.slots, self.renders.queued, self.renders.joined
                ),
            ),
            (
                "Availability checks",
                format!(
                    "{} running, {} wait, {} of {BURST} tokens",
                    self.checks.running.len(),
                    self.checks.queued,
                    self.checks.tokens
                ),
            ),
            ("API requests", format!("{} in progress", self.api_requests)),
            ("Kubernetes events", format!("{} queued", self.events)),
        ]
    }

    fn process_facts(&self, now: Timestamp) -> Vec<(&'static str, String)> {
        let process = &self.process;
        let known = |number: Option<String>| number.unwrap_or_else(|| "unknown".to_owned());
        let mut facts = vec![
            ("Version", process.version.to_owned()),
            ("Running for", exact_age(Duration::from_secs(process.uptime_seconds))),
            ("Memory", known(process.memory_mib.map(|memory| format!("{memory} MiB")))),
            ("Threads", known(process.threads.map(|threads| threads.to_string()))),
            ("Open files", known(process.open_files.map(|files| files.to_string()))),
        ];
        if let Some(lease) = &self.lease {
            let renewed = lease.renewed.map(|at| format!(", renewed {} ago", exact_age(between(at, now))));
            let holder = if lease.holder.is_empty() { "nobody" } else { &lease.holder };
            facts.push((
                "Lease",
                format!("{} is held by {holder}{}", lease.name, renewed.unwrap_or_default()),
            ));
        }
        facts
    }
}

fn watches(observed: &Observed, times: &Times) -> Vec<Watch> {
    let of = |at: Instant| times.of(at);
    let watch = |((kind, namespace), state): (&WatchName, &WatchState)| {
        let interruption = state.interruption(times.now);
        let delay = state.delay(times.now);
        Watch {
            kind,
            namespace: namespace.as_ref().map(ToString::to_string),
            listed: state.listed,
            last_event: state.last_event.map(of),
            events: state.events,
            errors: state.errors,
            restarts: state.restarts,
            delay_milliseconds: delay
                .map_or(0, |(delay, _)| u64::try_from(delay.as_millis()).unwrap_or(u64::MAX)),
            delayed_since: delay.map(|(_, since)| of(since)),
            problem: interruption.map(|interruption| interruption.error.clone()),
            problem_since: interruption.map(|interruption| of(interruption.since)),
            last_attempt: interruption.map(|interruption| of(interruption.last)),
        }
    };
    observed.watches().iter().map(watch).collect()
}

fn lease(observed: &Observed) -> Option<Lease> {
    let holder = observed.lease.get()?.borrow().clone()?;
    Some(Lease { name: holder.lease.to_string(), holder: holder.identity, renewed: holder.renewed })
}
