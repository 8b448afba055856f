//! All metrics of the controller in one table. `/metrics` and docs/reference/metrics.md take the descriptions from it.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use jiff::Timestamp;
use metrics::{Label, Unit, describe_counter, describe_gauge, describe_histogram};
use metrics_exporter_prometheus::{
    BuildError, Matcher, PrometheusBuilder, PrometheusHandle, PrometheusRecorder,
};
use solar_core::release::{CachedRelease, Milestone, ReleaseState};
use solar_explain::triage::Severity;

use crate::actors::availability;
use crate::actors::root::kinds::{all_actors, kinds};
use crate::actors::watch::barrier::Fallback;

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Measure {
    /// A counter.
    Counter,
    /// A gauge.
    Gauge,
    /// A histogram of seconds; the values are the upper bounds of its buckets.
    Seconds(&'static [f64]),
}

impl Measure {
    /// Returns the name of the type in the Prometheus text format.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Seconds(_) => "histogram",
        }
    }
}

/// A family of metrics.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    /// Its name.
    pub name: &'static str,
    /// Its type.
    pub measure: Measure,
    /// Its labels. Each has a closed set of values, unless a flag asks for names.
    pub labels: &'static [&'static str],
    /// What it measures.
    pub help: &'static str,
}

/// For reconciles, which make a few requests to the API server.
const RECONCILE_BUCKETS: &[f64] =
    &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];
/// For rendering, which takes milliseconds of CPU time, or seconds for a large chart.
const RENDER_BUCKETS: &[f64] = &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0];
/// For pushes, which make a few requests to a registry.
const PUSH_BUCKETS: &[f64] = &[0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0, 300.0];

/// For availability checks, which start immediately or wait behind thousands of others.
const LAG_BUCKETS: &[f64] = &[0.1, 0.5, 1.0, 5.0, 15.0, 60.0, 150.0, 300.0, 600.0, 1_200.0, 3_600.0, 7_200.0];

const fn counter(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Family {
    Family { name, measure: Measure::Counter, labels, help }
}

const fn gauge(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Family {
    Family { name, measure: Measure::Gauge, labels, help }
}

const fn seconds(
    buckets: &'static [f64],
    name: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
) -> Family {
    Family { name, measure: Measure::Seconds(buckets), labels, help }
}

const RELEASE_STATE: Family = gauge(
    "solar_release_state",
    &["release_namespace", "release", "state"],
    "Only with --metrics-per-release. 1 for the state of each Release: Ready, Progressing, WaitsForPerson, Stalled, Withdrawn, Held or Failing. Processes on standby report it, too.",
);

const RELEASE_FINDINGS: Family = gauge(
    "solar_release_findings",
    &["release_namespace", "release", "severity"],
    "Only with --metrics-per-release. 1 for each severity that a Release has: outage, loss, stuck, waiting or warning. Processes on standby report it, too.",
);

const RELEASE_SUSPENDED: Family = gauge(
    "solar_release_suspended_target",
    &["release_namespace", "release", "target"],
    "Only with --metrics-per-release. 1 for each suspended Target that lacks a change of the Release, at most 20. Processes on standby report it, too.",
);

const RELEASE_MILESTONE: Family = gauge(
    "solar_release_milestone_timestamp_seconds",
    &["release_namespace", "release", "revision", "version", "commit", "outcome", "stage"],
    "Only with --metrics-announcements. When a revision has reached the outcome Stable, Failed or AwaitsApproval. Each series ends after 15 minutes. Processes on standby report it, too.",
);

/// The table, sorted by name.
pub const FAMILIES: &[Family] = &[
    counter("solar_actor_restarts_total", &["kind"], "Restarts of object actors after a panic."),
    gauge(
        "solar_actors",
        &["kind", "state"],
        "Object actors by state: idle, queued (waiting to reconcile), running, or background (waiting for a registry). Passivated actors are not counted.",
    ),
    counter(
        "solar_api_requests_total",
        &["verb", "kind", "code"],
        "Requests to the Kubernetes API by RBAC verb, kind and HTTP status. Code error means that there was no response, code canceled that the controller stopped waiting for it.",
    ),
    seconds(
        LAG_BUCKETS,
        "solar_availability_check_lag_seconds",
        &[],
        "Delay between the scheduled time of an availability check and its start.",
    ),
    gauge("solar_availability_checks_in_flight", &[], "Availability checks in progress, at most 4."),
    counter(
        "solar_availability_checks_total",
        &["result"],
        "Finished availability checks by result: available, missing, unreachable (any other response, or none), or died (a fault in the controller).",
    ),
    gauge(
        "solar_availability_queue",
        &[],
        "ComponentVersions waiting for their availability check to start.",
    ),
    counter(
        "solar_availability_throttled_total",
        &[],
        "Requests for an availability check that had to wait for a token or a free runner.",
    ),
    gauge(
        "solar_availability_tokens",
        &[],
        "Tokens available for availability checks. 10 are added per second, up to 20.",
    ),
    counter(
        "solar_barrier_fallbacks_total",
        &["kind", "reason"],
        "Steps of a cleanup that listed objects because the cache was not known to be current, by reason: no_bookmark (usually an old etcd), error, timeout or incomplete_cache.",
    ),
    gauge("solar_build_info", &["version"], "Always 1. The label is the version of the controller."),
    gauge(
        "solar_discovery_failures",
        &["kind"],
        "Registries and Components whose Discovered condition is False. Processes with --discovery report it, also on standby.",
    ),
    RELEASE_FINDINGS,
    RELEASE_MILESTONE,
    RELEASE_STATE,
    RELEASE_SUSPENDED,
    gauge("solar_releases_not_following", &["reason"], "Releases whose Following condition is False."),
    counter(
        "solar_discovery_versions_total",
        &["result"],
        "Versions that discovery has `created`, `completed` or `skipped`.",
    ),
    counter(
        "solar_discovery_webhooks_total",
        &["code"],
        "Webhooks of registries, by the HTTP status of the response.",
    ),
    counter(
        "solar_events_dropped_total",
        &[],
        "Kubernetes events that were dropped because the queue was full.",
    ),
    gauge("solar_gate_postponed", &[], "Targets whose bookkeeping waits for the end of a rollout."),
    gauge("solar_gate_queue", &[], "Actors waiting for a free slot to reconcile."),
    gauge("solar_gate_slots_in_use", &[], "Reconciles in progress."),
    gauge("solar_leader", &[], "1 while this process leads, 0 while it is on standby."),
    counter(
        "solar_oci_requests_total",
        &["operation", "code"],
        "Requests to OCI registries by operation and HTTP status, or by the kind of error if there was no response.",
    ),
    gauge(
        "solar_outdated_crds",
        &[],
        "CRDs that lacked a field of this version at the last check. `dev` does not report it.",
    ),
    seconds(PUSH_BUCKETS, "solar_push_duration_seconds", &[], "Time to check a tag and push a chart to it."),
    seconds(
        RECONCILE_BUCKETS,
        "solar_reconcile_duration_seconds",
        &["kind"],
        "Duration of reconciles, without the wait for a free slot.",
    ),
    counter(
        "solar_reconciles_total",
        &["kind", "result"],
        "Reconciles by kind of actor and result: success, or the class of the error.",
    ),
    seconds(
        RENDER_BUCKETS,
        "solar_render_duration_seconds",
        &["kind"],
        "Duration of the CPU work of a render.",
    ),
    counter("solar_render_joins_total", &[], "Render jobs that waited for a render with the same content."),
    gauge(
        "solar_render_queue",
        &["waits_for"],
        "Render jobs waiting for a free slot, or for a render with the same content.",
    ),
    gauge("solar_input_memory_reserved_bytes", &[], "The part of --input-memory that is reserved."),
    gauge(
        "solar_input_memory_waiting",
        &[],
        "Downloads and renders that wait for a share of --input-memory.",
    ),
    counter("solar_render_refusals_total", &[], "Render jobs that found no free render slot."),
    gauge("solar_render_slots_in_use", &[], "Render slots in use."),
    counter(
        "solar_renders_total",
        &["kind", "result"],
        "Finished render jobs by result: success, input (the input is wrong), surroundings (a registry, Secret or grant is the cause), stale, or held (the chart could not be pushed yet).",
    ),
    counter("solar_tag_deletions_total", &["result"], "Attempts to delete an OCI tag, by result."),
    gauge(
        "solar_targets",
        &["ready", "reason"],
        "Targets by status and reason of their Ready condition. Every process that runs the controller for Targets reports it, also on standby and without any Target.",
    ),
    gauge(
        "solar_rollouts",
        &["reason"],
        "Releases with spec.rollout, by the reason of their RolledOut condition. Processes on standby report it, too.",
    ),
    gauge(
        "solar_rollouts_longest_approval_seconds",
        &[],
        "The longest time for which a rollout has been AwaitingApproval, or 0. Processes on standby report it, too.",
    ),
    gauge(
        "solar_targets_awaiting_confirmation",
        &[],
        "Targets that keep a workload until `confirm-removal` is run. Processes on standby report it, too.",
    ),
    gauge(
        "solar_targets_held",
        &[],
        "Targets that are only not ready because they hold Releases. They deliver all others. Processes on standby report it, too.",
    ),
    gauge(
        "solar_targets_installed",
        &["installed", "reason"],
        "Targets with a report, by status and reason of their Installed condition. Processes on standby report it, too.",
    ),
    gauge(
        "solar_agent_tokens_expiring",
        &[],
        "Targets whose agent has not renewed a token that expires within 30 days, or has expired. Processes on standby report it, too.",
    ),
    gauge(
        "solar_targets_longest_installation_seconds",
        &[],
        "The longest time for which a Target has been Installing, beyond its spec.reportInterval. Suspended Targets and those without releases are left out.",
    ),
    gauge(
        "solar_targets_longest_wait_seconds",
        &["reason"],
        "How long the longest waiting Target has not been ready, by its current reason. Suspended Targets and those without releases are left out, and wait from when they are resumed or get a release. Processes on standby report it, too.",
    ),
    counter(
        "solar_wakes_total",
        &["kind", "cause"],
        "Wake-ups of object actors by cause, including those of actors that were already awake.",
    ),
    counter(
        "solar_watch_errors_total",
        &["kind"],
        "Lists and watches that failed and were retried. A connection that closes normally is reopened, and counts as a request only.",
    ),
    counter(
        "solar_unreadable_objects_total",
        &["kind"],
        "Objects that were skipped because they could not be parsed, counted each time.",
    ),
    gauge(
        "solar_watch_interruption_seconds",
        &["kind"],
        "How long the watch of this kind has been interrupted, or 0. With --watch-namespace, the namespace with the longest interruption counts.",
    ),
    counter(
        "solar_watch_restarts_total",
        &["kind"],
        "Restarts of watch loops after a fault in the controller.",
    ),
];

/// Builds a recorder with the buckets of the table.
fn recorder() -> Result<PrometheusRecorder, BuildError> {
    let mut builder = PrometheusBuilder::new();
    for family in FAMILIES {
        if let Measure::Seconds(buckets) = family.measure {
            builder = builder.set_buckets_for_metric(Matcher::Full(family.name.to_owned()), buckets)?;
        }
    }
    Ok(builder.build_recorder())
}

/// Installs the recorder of this process. The handle prints the metrics as text.
///
/// # Errors
/// If the process has a recorder already.
pub fn record() -> Result<PrometheusHandle, Box<dyn std::error::Error + Send + Sync>> {
    let recorder = recorder()?;
    let handle = recorder.handle();
    metrics::set_global_recorder(recorder).map_err(|_| "this process has a metrics recorder already")?;
    describe();
    start_counters();
    metrics::gauge!("solar_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    Ok(handle)
}

/// Creates the series of the counters whose first increase matters. Prometheus sees no increase in the first sample of a series.
fn start_counters() {
    let objects = || kinds().iter().map(|kind| kind.name);
    for kind in all_actors().iter().map(|kind| kind.0).chain([availability::KIND]) {
        metrics::counter!("solar_actor_restarts_total", "kind" => kind).increment(0);
    }
    for kind in objects() {
        metrics::counter!("solar_watch_restarts_total", "kind" => kind).increment(0);
    }
    for kind in objects().chain(["Event", "Lease", "Secret"]) {
        for verb in ["get", "list", "watch", "create", "update", "patch", "delete"] {
            metrics::counter!("solar_api_requests_total", "verb" => verb, "kind" => kind, "code" => "403")
                .increment(0);
        }
    }
    Fallback::start_counters();
    metrics::counter!("solar_events_dropped_total").increment(0);
    metrics::counter!("solar_renders_total", "kind" => "RenderTask", "result" => "success").increment(0);
    metrics::counter!("solar_tag_deletions_total", "result" => "failure").increment(0);
}

fn describe() {
    for family in FAMILIES {
        match family.measure {
            Measure::Counter => describe_counter!(family.name, Unit::Count, family.help),
            Measure::Gauge => describe_gauge!(family.name, Unit::Count, family.help),
            Measure::Seconds(_) => describe_histogram!(family.name, Unit::Seconds, family.help),
        }
    }
}

/// Returns the text for the states and the severities of Releases. The recorder of the process would never forget a deleted Release.
pub fn of_releases(releases: Vec<(Arc<CachedRelease>, BTreeSet<Severity>)>) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    metrics::with_local_recorder(&recorder, || {
        for family in [&RELEASE_FINDINGS, &RELEASE_STATE, &RELEASE_SUSPENDED] {
            describe_gauge!(family.name, Unit::Count, family.help);
        }
        for (release, severities) in releases {
            let (name, status) = (&release.meta.name, release.status.get());
            let state = ReleaseState::of(&status.conditions);
            let behind =
                status.suspended.iter().filter(|it| it.behind).map(|it| (&RELEASE_SUSPENDED, &*it.target));
            let findings = severities.into_iter().map(|it| (&RELEASE_FINDINGS, it.as_str()));
            for (family, word) in findings.chain(behind).chain([(&RELEASE_STATE, state.as_str())]) {
                let values = [&*name.namespace, &*name.name, word].map(str::to_owned);
                let labels = family.labels.iter().zip(values).map(|(key, value)| Label::new(*key, value));
                metrics::gauge!(family.name, labels.collect::<Vec<_>>()).set(1.0);
            }
        }
    });
    recorder.handle().render()
}

/// Returns the text for the milestones of `releases` that are news at the time `now`.
pub fn of_milestones(releases: &[Arc<CachedRelease>], now: Timestamp) -> String {
    let (recorder, family) = (PrometheusBuilder::new().build_recorder(), &RELEASE_MILESTONE);
    metrics::with_local_recorder(&recorder, || {
        describe_gauge!(family.name, Unit::Count, family.help);
        for release in releases {
            let name = &release.meta.name;
            for it in Milestone::all(&release.status.get()).into_iter().filter(|it| it.is_news(now)) {
                let values: [&str; 7] = [
                    &name.namespace,
                    &name.name,
                    &it.revision,
                    &it.version,
                    &it.commit,
                    it.outcome.as_str(),
                    &it.stage,
                ];
                let labels =
                    family.labels.iter().zip(values).map(|(key, value)| Label::new(*key, value.to_owned()));
                let time = it.time.and_then(|time| u32::try_from(time).ok()).unwrap_or_default();
                metrics::gauge!(family.name, labels.collect::<Vec<_>>()).set(f64::from(time));
            }
        }
    });
    recorder.handle().render()
}

/// Returns the text of `/metrics` with one sample of each family in the table. All labels have `value`.
///
/// # Errors
/// If the table has a mistake.
pub fn specimen(value: &'static str) -> Result<String, BuildError> {
    let recorder = recorder()?;
    metrics::with_local_recorder(&recorder, || {
        describe();
        for family in FAMILIES {
            let labels: Vec<Label> =
                family.labels.iter().map(|label| Label::from_static_parts(label, value)).collect();
            match family.measure {
                Measure::Counter => metrics::counter!(family.name, labels).increment(1),
                Measure::Gauge => metrics::gauge!(family.name, labels).set(1.0),
                Measure::Seconds(_) => metrics::histogram!(family.name, labels).record(1.0),
            }
        }
    });
    Ok(recorder.handle().render())
}

/// Returns the page docs/reference/metrics.md.
pub fn page() -> String {
    let mut page =
        "# Metrics\n\n<!-- Generated by `make docs` from src/telemetry/metrics.rs; do not edit. -->\n\n\
        `solar-controller run` serves these metrics in the Prometheus text format at `/metrics` of \
        `--metrics-bind-address`.\n\n\
        | metric | type | labels | what it measures |\n| --- | --- | --- | --- |\n"
            .to_owned();
    for Family { name, measure, labels, help } in FAMILIES {
        let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
        // Writing to a String does not fail.
        let _ = writeln!(page, "| `{name}` | {} | {} | {help} |", measure.as_str(), labels.join(", "));
    }
    page
}
