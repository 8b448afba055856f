//! `/healthz`, `/readyz` and `/metrics`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use http::request::Parts;
use http_server::StatusCode;
use metrics::gauge;
use metrics_exporter_prometheus::PrometheusHandle;
use solar_api::conditions::{discovered, following, ready, rolled_out};
use solar_core::discovery::COMPONENT_DISCOVERY;
use solar_core::release::RELEASE;
use solar_core::reporting::condition;
use solar_core::reporting::condition::Status;
use solar_core::store::table::IndexKey;
use solar_core::targets::{Readiness, TARGET};
use solar_explain::fleet::only_holds;
use solar_explain::triage::Severity;
use tokio::net::TcpListener;
use tokio::time::Instant;

use super::pages::{self, Page, Protection};
use crate::actors::root::{Running, State};
use crate::actors::shared::app::App;

/// Time limit for the actors to answer a health check. The default timeout of a kubelet's probe is 1 s.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);
/// How often histogram samples are sorted into buckets.
const UPKEEP: Duration = Duration::from_secs(5);

/// Serves `/healthz`, `/livez` and `/readyz` of `running` forever.
pub async fn serve_health(listener: TcpListener, running: Running) {
    let running = Arc::new(running);
    let page = move |head: Parts| {
        let running = running.clone();
        async move {
            match head.uri.path() {
                "/healthz" | "/livez" => Some(healthz(&running).await),
                "/readyz" => Some(readyz(&running).await),
                _ => None,
            }
        }
    };
    pages::serve(listener, Protection::default(), page).await;
}

/// Serves `/metrics` forever, to clients that `protection` allows.
pub async fn serve_metrics(
    listener: TcpListener,
    protection: Protection,
    metrics: PrometheusHandle,
    running: Running,
) {
    let told = Arc::new((metrics, running));
    let page = move |head: Parts| {
        let told = told.clone();
        async move {
            if head.uri.path() != "/metrics" {
                return None;
            }
            update_gauges(&told.1.app);
            let content_type = "text/plain; version=0.0.4; charset=utf-8";
            Some(Page {
                status: StatusCode::OK,
                content_type,
                text: told.0.render() + &per_release(&told.1.app) + &announcements(&told.1.app),
            })
        }
    };
    pages::serve(listener, protection, page).await;
}

/// Returns the metrics that name Releases, if they are wanted.
fn per_release(app: &App) -> String {
    if !app.options.metrics_per_release {
        return String::new();
    }
    let releases = Severity::of_releases(&app.cache.read(), app.clock.wall());
    crate::telemetry::metrics::of_releases(releases)
}

/// Returns the metrics for messages about revisions, if they are wanted.
fn announcements(app: &App) -> String {
    if !app.options.metrics_announcements {
        return String::new();
    }
    let releases: Vec<_> = app.cache.read().releases.iter().cloned().collect();
    crate::telemetry::metrics::of_milestones(&releases, app.clock.wall())
}

/// Updates the gauges that are computed only when the metrics are read.
pub fn update_gauges(app: &App) {
    if app.options.runs(TARGET) {
        count_targets(app);
    }
    if app.options.runs(COMPONENT_DISCOVERY) {
        count_failing_scans(app);
    }
    if app.options.runs(RELEASE) {
        count_stopped_releases(app);
    }
    if let Some(schemas) = app.api.schemas() {
        gauge!("solar_outdated_crds").set(number(schemas.count_outdated()));
    }
    let limiter = app.actors.limiter_state();
    gauge!("solar_gate_slots_in_use").set(number(limiter.running));
    // On standby, the actors of all objects wait, but not for a slot.
    gauge!("solar_gate_queue").set(number(limiter.limited));
    gauge!("solar_gate_postponed").set(number(app.actors.postponed()));
    let (refused, joined) = {
        let jobs = app.jobs();
        (jobs.refused.len(), jobs.waits_for.len())
    };
    gauge!("solar_render_queue", "waits_for" => "slot").set(number(refused));
    gauge!("solar_render_queue", "waits_for" => "render").set(number(joined));
    let checks = app.observed.checks();
    gauge!("solar_availability_checks_in_flight").set(number(checks.running.len()));
    gauge!("solar_availability_queue").set(number(checks.queued));
    gauge!("solar_availability_tokens").set(f64::from(checks.tokens_at(app.clock.elapsed())));
    for (kind, interruption) in app.observed.interruptions(Instant::now()) {
        gauge!("solar_watch_interruption_seconds", "kind" => kind).set(interruption.as_secs_f64());
    }
}

/// Sets the gauge of Registries and Components for which discovery fails.
fn count_failing_scans(app: &App) {
    let cache = app.cache.read();
    for kind in ["Registry", "Component"] {
        let problems = cache.table(kind).into_iter().flat_map(|table| table.by(&IndexKey::Problem));
        let failing = problems.filter(|it| {
            condition::find(&it.conditions(), discovered::TYPE)
                .is_some_and(|it| it.status == Status::False.as_str())
        });
        gauge!("solar_discovery_failures", "kind" => kind).set(number(failing.count()));
    }
}

/// Sets the gauge of Releases that have stopped following their ranges.
fn count_stopped_releases(app: &App) {
    let cache = app.cache.read();
    let problems = cache.releases.by(&IndexKey::Problem).flat_map(|release| release.status.get().conditions);
    let reasons: Vec<_> = problems.filter(|it| it.type_ == following::TYPE).map(|it| it.reason).collect();
    for reason in following::PROBLEMS {
        let count = reasons.iter().filter(|it| it == reason).count();
        gauge!("solar_releases_not_following", "reason" => *reason).set(number(count));
    }
}

/// Sets the gauges of Targets by readiness.
fn count_targets(app: &App) {
    // An alert recognizes by this series that Targets are reconciled, even if there are none.
    let ready = Readiness { status: Status::True.as_str(), reason: ready::READY };
    let cache = app.cache.read();
    let counts: BTreeMap<_, _> = [(ready, 0)].into_iter().chain(cache.readiness().iter()).collect();
    for (readiness, count) in counts {
        let labels = [("ready", readiness.status), ("reason", readiness.reason)];
        gauge!("solar_targets", &labels).set(number(count));
    }
    for (status, reason, count) in cache.installations().iter() {
        gauge!("solar_targets_installed", "installed" => status, "reason" => reason).set(number(count));
    }
    let expiring = cache.reports.iter().filter(|it| it.expiring_token(app.clock.wall()).is_some());
    let expiring = expiring.filter(|it| cache.targets.get(&it.meta.name).is_some());
    gauge!("solar_agent_tokens_expiring").set(number(expiring.count()));
    let staged: Vec<_> =
        cache.releases.by(&IndexKey::Staged).map(|release| release.status.get().conditions).collect();
    for reason in rolled_out::REASONS {
        let has_reason =
            |it: &&Vec<_>| condition::find(it, rolled_out::TYPE).is_some_and(|it| it.reason == *reason);
        gauge!("solar_rollouts", "reason" => *reason).set(number(staged.iter().filter(has_reason).count()));
    }
    let states = staged.iter().filter_map(|conditions| condition::find(conditions, rolled_out::TYPE));
    let approvals = states.filter(|it| it.reason == rolled_out::AWAITING_APPROVAL);
    let waited = approvals.map(|it| app.clock.wall().duration_since(it.last_transition_time.0)).max();
    gauge!("solar_rollouts_longest_approval_seconds").set(waited.unwrap_or_default().as_secs_f64());
    let held = cache.targets.unordered().filter(|it| !it.holds.is_empty() && only_holds(&it.status.get()));
    gauge!("solar_targets_held").set(number(held.count()));
    gauge!("solar_targets_awaiting_confirmation")
        .set(number(cache.targets.count(&IndexKey::AwaitsConfirmation)));
    let delay = cache.installations().longest_delay(app.clock.wall());
    gauge!("solar_targets_longest_installation_seconds").set(delay.as_secs_f64());
    for (reason, wait) in cache.readiness().longest_waits(app.clock.wall()) {
        gauge!("solar_targets_longest_wait_seconds", "reason" => reason).set(wait.as_secs_f64());
    }
}

/// Converts a count to the value of a gauge. No count here exceeds four billion.
fn number(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// Sorts histogram samples into buckets regularly, forever. Otherwise they would pile up in memory.
pub async fn keep_small(metrics: PrometheusHandle) {
    loop {
        tokio::time::sleep(UPKEEP).await;
        metrics.run_upkeep();
    }
}

/// Returns 200 if the root and every actor thread answer.
async fn healthz(running: &Running) -> Page {
    match running.answers(ANSWER_TIMEOUT).await {
        None => Page::text(StatusCode::SERVICE_UNAVAILABLE, "the actors do not answer\n"),
        Some(State::Failed(reason)) => Page::text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        Some(_) => Page::text(StatusCode::OK, "ok\n"),
    }
}

/// Returns 200 while everything runs or another process is the leader. Before that, it lists the kinds that are not
/// listed yet, one per line, or says why the Lease cannot be acquired.
async fn readyz(running: &Running) -> Page {
    let state = tokio::time::timeout(ANSWER_TIMEOUT, running.state()).await.ok().flatten();
    let shut_out = running.app.shut_out.borrow().clone().map(|(problem, _)| problem);
    ready(state, shut_out)
}

fn ready(state: Option<State>, shut_out: Option<String>) -> Page {
    let text = match state {
        Some(State::Running) => return Page::text(StatusCode::OK, "ok\n"),
        Some(State::Standby) => match shut_out {
            None => return Page::text(StatusCode::OK, "standby\n"),
            Some(problem) => format!("{problem}\n"),
        },
        Some(State::Syncing(kinds)) => kinds.iter().fold(String::new(), |mut text, kind| {
            // Writing to a String does not fail.
            let _ = writeln!(text, "{kind} is not listed yet");
            text
        }),
        Some(State::Stopping | State::Stopped) => "stopping\n".to_owned(),
        Some(State::Failed(reason)) => format!("{reason}\n"),
        None => "the root does not answer\n".to_owned(),
    };
    Page::text(StatusCode::SERVICE_UNAVAILABLE, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_running_controller_is_ready_and_others_say_why_not() {
        let missing = State::Syncing(["Component", "Target"].into());
        let cases = [
            (Some(State::Running), 200, "ok\n"),
            (Some(State::Standby), 200, "standby\n"),
            (Some(missing), 503, "Component is not listed yet\nTarget is not listed yet\n"),
            (Some(State::Stopping), 503, "stopping\n"),
            (Some(State::Stopped), 503, "stopping\n"),
            (Some(State::Failed("a watch was stopped".into())), 503, "a watch was stopped\n"),
            (None, 503, "the root does not answer\n"),
        ];
        for (state, code, says) in cases {
            let page = ready(state, None);
            assert_eq!((page.status.as_u16(), page.text.as_str()), (code, says));
        }
        let shut_out = || Some("the lease a/b cannot be taken: 403".to_owned());
        let says = "the lease a/b cannot be taken: 403\n";
        let unavailable = Page::text(StatusCode::SERVICE_UNAVAILABLE, says);
        assert_eq!(ready(Some(State::Standby), shut_out()), unavailable);
        assert_eq!(ready(Some(State::Running), shut_out()).status, StatusCode::OK);
    }
}
