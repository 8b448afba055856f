//! The registry actor schedules the availability checks of ComponentVersions. It does not reconcile Registry objects:
//! `registry.rs` does.
//!
//! It owns the token bucket and runs up to four checks at once. Each request is answered immediately: the check runs,
//! or it is queued for its host. The queue keeps only the name of the ComponentVersion. The descriptor is read from the
//! cache when the check starts. An edited version thus keeps its place, and a deleted one is skipped without using a
//! token.

pub mod bucket;
mod check;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::fut::ActorFutureExt;
use actix::{Actor, AsyncContext, Context, Handler, SpawnHandle, Supervised, WrapFuture};
use object_actors::{Died, guard};
use solar_core::component_version::COMPONENT_VERSION;
use solar_core::component_version::availability::{AvailabilityFinding, Checked, Turn, Turns};
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::time::moment::Moment;
use solar_core::time::retry::FORGIVEN_AFTER;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use self::bucket::{PACE, TokenBucket};
use self::check::{CheckEnd, Refused, check, wanted};
use super::shared::app::App;
use crate::messages::availability::{CheckManifest, StopChecking};
use crate::messages::component_version::ComponentVersionMessage;

/// Maximum number of concurrent checks. Like the rate, it is fixed.
pub const RUNNERS: usize = 4;
/// Maximum queue length for each host. At ten checks per second, the last version waits almost two hours. Requests that
/// find the queue full are repeated by then.
const QUEUE: usize = 1 << 16;
/// Each version's actor sends at most one request at a time, and repeats it if the mailbox is full.
pub const MAILBOX: usize = 1 << 17;
/// Maximum number of hosts that the debug pages show.
const MAX_HOSTS: usize = 100;
/// The process exits after this many consecutive failures of the actor.
const RESTART_LIMIT: u32 = 5;
/// A new check contributes 1/`WEIGHT` to the moving average of check durations.
const WEIGHT: u32 = 8;

const PART: &str = "the registry actor";
/// The value of the label `kind` in metrics. Dashboards and alerts depend on it.
pub(crate) const KIND: &str = "DescriptorChecker";

/// The sender of immediate answers.
fn key() -> ActorKey {
    ActorKey::new(ActorKind(KIND), ObjectName::new("-", "admissions"))
}

/// The sender of results. An inbox keeps only the last message of each sender, and an immediate answer must not replace
/// a result.
fn results_key() -> ActorKey {
    ActorKey::new(ActorKind(KIND), ObjectName::new("-", "results"))
}

struct Running {
    number: u64,
    host: Arc<str>,
    began: Moment,
    stop: AbortHandle,
}

/// The registry actor.
pub struct RegistryActor {
    app: Arc<App>,
    bucket: TokenBucket,
    turns: Turns,
    running: BTreeMap<ObjectName, Running>,
    /// The number of the last check. It distinguishes checks of the same version.
    number: u64,
    /// Moving average of the duration of a check.
    mean: Duration,
    /// The timer for the next queued check.
    timer: Option<(SpawnHandle, Moment)>,
    restarts: u32,
    deaths: u32,
    started: Instant,
    stopped: bool,
}

impl RegistryActor {
    /// Creates an actor with a full token bucket and empty queues.
    pub fn new(app: Arc<App>) -> Self {
        let interval = app.options.availability.interval;
        Self {
            bucket: TokenBucket::new(app.clock),
            turns: Turns::new(RUNNERS, QUEUE).starting_at(app.clock.wall_exact(), interval),
            app,
            running: BTreeMap::new(),
            number: 0,
            mean: Duration::ZERO,
            timer: None,
            restarts: 0,
            deaths: 0,
            started: Instant::now(),
            stopped: false,
        }
    }

    fn guarded(
        &mut self,
        ctx: &mut Context<Self>,
        message: &str,
        handle: impl FnOnce(&mut Self, &mut Context<Self>),
    ) {
        let spawner = self.app.spawner.clone();
        guard(&spawner, &PART, message, self, ctx, handle, |actor, panic| {
            actor.start_again(format!("panicked: {panic}"));
        });
        self.show_state();
    }

    /// Updates the state that the debug pages show.
    fn show_state(&self) {
        let mut shown = self.app.observed.checks();
        shown.tokens = self.bucket.left();
        shown.queued = self.turns.waiting();
        shown.restarts = self.restarts;
        shown.running.clear();
        let running = self.running.iter();
        shown.running.extend(running.map(|(version, running)| {
            (version.clone(), running.host.clone(), self.app.clock.instant(running.began))
        }));
        shown.hosts.clear();
        let hosts = self.turns.hosts().take(MAX_HOSTS);
        shown.hosts.extend(hosts.map(|(host, queued, running)| (host.clone(), queued, running)));
    }

    /// Clears the queues and aborts running checks. Each version requests its check again after its announced delay, in
    /// the same order. The token bucket is kept, so that a restart causes no additional requests to registries.
    fn start_again(&mut self, reason: String) {
        metrics::counter!("solar_actor_restarts_total", "kind" => KIND).increment(1);
        tracing::error!(reason, "the registry actor failed and is restarted");
        self.turns = self.turns.emptied();
        for running in std::mem::take(&mut self.running).into_values() {
            running.stop.abort();
        }
        // A timer that fires with empty queues is harmless.
        self.timer = None;
        self.restarts += 1;
        if self.started.elapsed() > FORGIVEN_AFTER {
            self.deaths = 0;
        }
        self.started = Instant::now();
        self.deaths += 1;
        if self.deaths > RESTART_LIMIT {
            self.app.report_death(PART, reason);
        }
    }

    fn asked(&mut self, ctx: &mut Context<Self>, question: &CheckManifest) {
        if self.stopped {
            return;
        }
        let version = &question.version;
        if self.running.contains_key(version) {
            return self.answer(version, ComponentVersionMessage::CheckStarted);
        }
        let before = self.enqueue(question);
        self.serve(ctx);
        if self.running.contains_key(version) {
            return self.answer(version, ComponentVersionMessage::CheckStarted);
        }
        metrics::counter!("solar_availability_throttled_total").increment(1);
        // A request that found the queue full gets the estimate for the last place. The queue has room again by that time.
        let before = before.unwrap_or(QUEUE);
        let now = self.app.now();
        let estimate = self.next_slot() + self.pace() * u32::try_from(before).unwrap_or(u32::MAX);
        let slot = self.turns.assign_start(version, now + estimate, self.pace(), now);
        let retry_after = slot.duration_since(now);
        self.answer(version, ComponentVersionMessage::CheckQueued { retry_after });
    }

    /// Queues the request. Returns the number of checks before it, or `None` if the queue is full of checks that are
    /// still wanted.
    fn enqueue(&mut self, question: &CheckManifest) -> Option<usize> {
        let CheckManifest { version, host, due, lane } = question;
        self.turns.enqueue(version, host, *due, *lane).or_else(|| {
            let (app, now) = (self.app.clone(), self.app.now());
            self.turns.sweep(host, now, |version| is_wanted(&app, version, host));
            self.turns.enqueue(version, host, *due, *lane)
        })
    }

    /// Starts checks while there are free runners, tokens and queued versions. A process whose lease has expired starts
    /// none: another process may already be running them.
    fn serve(&mut self, ctx: &mut Context<Self>) {
        while !self.stopped && self.app.api.lead().is_valid() {
            let now = self.app.now();
            let app = self.app.clone();
            let still_wanted = |version: &ObjectName, host: &str| is_wanted(&app, version, host);
            let Some(host) = self.turns.first(now, still_wanted) else {
                if let Some(until) = self.turns.paused_until(now) {
                    self.serve_later(ctx, until.duration_since(now));
                }
                break;
            };
            // The host may be paused because it has answered a push or a scan with 429, even if no check was refused.
            if let Some(rest) = self.app.descriptors.pause_of(&host) {
                self.turns.pause(&host, Some(rest), rest, now);
                continue;
            }
            if let Err(wait) = self.bucket.take() {
                self.serve_later(ctx, wait);
                break;
            }
            if let Some(turn) = self.turns.begin(&host) {
                self.begin(ctx, turn);
            }
        }
    }

    fn serve_later(&mut self, ctx: &mut Context<Self>, wait: Duration) {
        let due = self.app.now() + wait;
        if let Some((timer, at)) = self.timer.take() {
            if at <= due && at > self.app.now() {
                self.timer = Some((timer, at));
                return;
            }
            ctx.cancel_future(timer);
        }
        let timer = ctx.run_later(wait, |actor, ctx| {
            actor.guarded(ctx, "the next request", |actor, ctx| {
                actor.timer = None;
                actor.serve(ctx);
            });
        });
        self.timer = Some((timer, due));
    }

    fn begin(&mut self, ctx: &mut Context<Self>, turn: Turn) {
        let Turn { version, host, due } = turn;
        let now = self.app.now();
        metrics::histogram!("solar_availability_check_lag_seconds")
            .record(now.duration_since(due).as_secs_f64());
        self.number += 1;
        let number = self.number;
        let (app, lead) = (self.app.clone(), self.app.api.lead().clone());
        let checked = version.clone();
        let check = async move { lead.while_valid(check(app, checked)).await.unwrap_or_default() };
        let handle = self.app.spawner.spawn(&format_args!("check of {version}"), check);
        let stop = handle.abort_handle();
        let checked = version.clone();
        ctx.spawn(handle.into_actor(self).map(move |ended, actor, ctx| {
            actor.guarded(ctx, "the end of a check", |actor, ctx| {
                actor.ended(ctx, &checked, number, ended);
            });
        }));
        self.running.insert(version, Running { number, host, began: now, stop });
    }

    fn ended(
        &mut self,
        ctx: &mut Context<Self>,
        version: &ObjectName,
        number: u64,
        ended: Result<Option<CheckEnd>, Died>,
    ) {
        // The check was aborted by a restart of the actor.
        if self.running.get(version).is_none_or(|running| running.number != number) {
            return;
        }
        let Some(running) = self.running.remove(version) else { return };
        let now = self.app.now();
        self.turns.ended(&running.host, now);
        let took = now.duration_since(running.began);
        self.mean = (self.mean * (WEIGHT - 1) + took) / WEIGHT;
        match ended {
            Ok(Some(CheckEnd { checked, refused })) => {
                if let Some(Refused { retry_after }) = refused {
                    let interval = self.app.options.availability.interval;
                    self.turns.pause(&running.host, retry_after, interval, now);
                }
                metrics::counter!("solar_availability_checks_total", "result" => checked.finding.label())
                    .increment(1);
                self.tell(version, checked);
            }
            // The version was changed or deleted just before the check. That change wakes its actor.
            Ok(None) => {}
            Err(died) => self.died(version, &died),
        }
        self.serve(ctx);
    }

    /// Reports a failed result for a check whose task died.
    fn died(&self, version: &ObjectName, died: &Died) {
        tracing::warn!(%version, %died, "an availability check had no result");
        metrics::counter!("solar_availability_checks_total", "result" => "died").increment(1);
        let Some((cached, subject)) = wanted(&self.app, version) else { return };
        let finding = AvailabilityFinding::Failed(format!(
            "{} could not be checked: the check {died}",
            subject.reference()
        ));
        let checked = Checked {
            mark: subject.mark,
            recheck: cached.recheck.clone(),
            finding,
            at: self.app.now(),
            wall: self.app.clock.wall_exact(),
        };
        self.tell(version, checked);
    }

    /// Sends a result.
    fn tell(&self, version: &ObjectName, checked: Checked) {
        self.send(version, results_key(), ComponentVersionMessage::Checked(Box::new(checked)));
    }

    /// Sends an immediate answer.
    fn answer(&self, version: &ObjectName, answer: ComponentVersionMessage) {
        self.send(version, key(), answer);
    }

    fn send(&self, version: &ObjectName, from: ActorKey, message: ComponentVersionMessage) {
        let to = ActorKey::new(COMPONENT_VERSION, version.clone());
        // Sending fails only during shutdown.
        let _ = self.app.actors.send(&to, from, message);
    }

    /// Returns the estimated time between the starts of two checks while the queue is long.
    fn pace(&self) -> Duration {
        PACE.max(self.mean / u32::try_from(RUNNERS).unwrap_or(1))
    }

    /// Returns the time until the next check may start.
    fn next_slot(&self) -> Duration {
        let now = self.app.now();
        match &self.timer {
            Some((_, at)) if self.running.len() < RUNNERS => at.duration_since(now),
            _ => self.pace(),
        }
    }
}

/// Returns whether the version still needs a check at `host`.
fn is_wanted(app: &App, version: &ObjectName, host: &str) -> bool {
    wanted(app, version).is_some_and(|(_, subject)| *subject.host == *host)
}

impl Actor for RegistryActor {
    type Context = Context<Self>;
}

impl Supervised for RegistryActor {
    fn restarting(&mut self, _: &mut Context<Self>) {
        self.start_again("was stopped".to_owned());
    }
}

impl Handler<CheckManifest> for RegistryActor {
    type Result = ();

    fn handle(&mut self, question: CheckManifest, ctx: &mut Context<Self>) {
        self.guarded(ctx, "CheckManifest", |actor, ctx| actor.asked(ctx, &question));
    }
}

impl Handler<StopChecking> for RegistryActor {
    type Result = ();

    fn handle(&mut self, _: StopChecking, ctx: &mut Context<Self>) {
        self.guarded(ctx, "the end", |actor, _| {
            actor.stopped = true;
            for running in std::mem::take(&mut actor.running).into_values() {
                running.stop.abort();
            }
        });
    }
}
