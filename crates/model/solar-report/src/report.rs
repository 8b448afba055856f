//! Combines the levels into a report.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{ChartState, HealthState, ReportedChart, TargetReportSpec};
use solar_core::naming::hash::PayloadHash;
use solar_core::reporting::{condition, escape};

use crate::advice;
use crate::health::{Examination, Workloads};
use crate::level::{self, LevelState};
use crate::objects::{BOOTSTRAP, HelmRelease, OciRepository};

/// The objects in the namespace of Flux, by name.
#[derive(Clone, Copy, Debug)]
pub struct Flux<'a> {
    /// The HelmReleases.
    pub releases: &'a BTreeMap<String, HelmRelease>,
    /// The OCIRepositories.
    pub sources: &'a BTreeMap<String, OciRepository>,
}

/// Returns the report of a cluster, without its time and without health.
pub fn report(flux: Flux<'_>) -> TargetReportSpec {
    combine(flux, None)
}

/// Returns the report of a cluster without its time, and when it changes even if no object does.
pub fn report_with_health(
    flux: Flux<'_>,
    workloads: &mut Workloads,
    now: Timestamp,
) -> (TargetReportSpec, Option<Timestamp>) {
    let unpulled_images = workloads.unpulled_images();
    let mut examination = workloads.examine(flux.releases, now);
    let report = combine(flux, Some(&mut examination));
    (
        TargetReportSpec { without_pods: !examination.reads_pods(), unpulled_images, ..report },
        examination.until,
    )
}

fn combine(flux: Flux<'_>, mut examination: Option<&mut Examination<'_>>) -> TargetReportSpec {
    let Some(top) = flux.releases.get(BOOTSTRAP) else {
        return without_flux(
            "the HelmRelease bootstrap does not exist: apply the output of `solar-controller bootstrap`",
        );
    };
    let mut workloads: BTreeMap<&str, Vec<&HelmRelease>> = BTreeMap::new();
    for inner in flux.releases.values().filter(|release| release.is_workload) {
        workloads.entry(inner.owner.as_deref().unwrap_or_default()).or_default().push(inner);
    }
    let mut releases = Vec::new();
    for middle in flux.releases.values().filter(|it| it.owner.as_deref() == Some(BOOTSTRAP)) {
        let inners = workloads.remove(&*middle.common.name).unwrap_or_default();
        let mut release = flux.release(middle, &inners);
        if let Some(examination) = &mut examination {
            add_health(&mut release, &inners, examination);
        }
        if let Some(drift) = inners.iter().find_map(|it| it.drift.as_ref()) {
            release.has_drifted = true;
            release.message.get_or_insert_with(|| fit(drift, ReportedChart::MAX_MESSAGE));
        }
        releases.push(release);
    }
    // A workload outlives its release chart until it is uninstalled, or for good if that was suspended.
    workloads.retain(|owner, _| owner.strip_prefix(BOOTSTRAP).is_some_and(|rest| rest.starts_with('-')));
    for inner in workloads.into_values().flatten().filter(|it| !it.is_kept || it.common.is_deleting) {
        let name = &inner.common.name;
        let finding = if inner.common.is_deleting {
            level::of(inner, None)
        } else {
            LevelState::new(
                ChartState::Failed,
                format!("HelmRelease {name} was left behind: delete it to uninstall its workload"),
            )
        };
        releases.push(with_versions(chart(name, finding), inner));
    }
    // Problems come first, so that the limits cut what matters least.
    releases.sort_by_key(|release| {
        let is_unhealthy = release.health.as_ref().is_some_and(|it| it.state != HealthState::Healthy);
        (!release.state.is_problem(), !is_unhealthy, release.state == ChartState::Installed)
    });
    releases.truncate(TargetReportSpec::MAX_RELEASES);
    for release in releases.iter_mut().skip(TargetReportSpec::MAX_MESSAGES) {
        release.message = None;
        release.health.iter_mut().for_each(|health| health.message = None);
    }
    let version = top.deployed.as_ref().and_then(|it| it.chart_version.as_deref()?.split('+').next());
    let version = version.and_then(|version| version.rsplit('.').next()?.parse().ok());
    let source = flux.source(top);
    let keys = source.filter(|it| it.verifies).and_then(|it| it.trusted_keys.as_deref()).unwrap_or_default();
    TargetReportSpec {
        template_version: Some(solar_core::charts::content::TEMPLATE_VERSION.into()),
        verifies: source.map(|it| it.verifies),
        trusted_keys: keys
            .split_whitespace()
            .take(TargetReportSpec::MAX_KEYS)
            .map(|it| fit(it, 64))
            .collect(),
        bootstrap_url: source.and_then(|it| it.url.as_deref()).map(|it| fit(it, ReportedChart::MAX_MESSAGE)),
        bootstrap_version: version.unwrap_or_default(),
        bootstrap: Some(flux.with_digests(chart(BOOTSTRAP, flux.level(top)), top)),
        releases,
        ..TargetReportSpec::default()
    }
}

/// Sets the health of `release` from its objects.
///
/// If Helm still waits for these objects, or has given up waiting, the health names their fault. The message of a failed
/// release then begins with that cause.
fn add_health(release: &mut ReportedChart, inners: &[&HelmRelease], examination: &mut Examination<'_>) {
    release.scaled_to_zero = Some(examination.scaled_to_zero(inners)).filter(|count| *count > 0);
    let has_waited_in_vain = inners.iter().any(|it| advice::failed_wait(it).is_some());
    release.health = match release.state {
        ChartState::Installed => Some(examination.health(inners)),
        ChartState::Installing if release.waits_for.is_none() && !release.is_handed_over => {
            examination.obstacle(inners)
        }
        ChartState::Failed if has_waited_in_vain => {
            examination.obstacle(inners).or_else(|| examination.lack_of_pods(inners))
        }
        _ => None,
    };
    let Some(message) =
        release.message.as_mut().filter(|_| release.state == ChartState::Failed && has_waited_in_vain)
    else {
        return;
    };
    // A Secret that is missing also stops Pods, so the rules come first.
    let of_pods = release.health.as_ref().and_then(|it| it.message.clone());
    let mut causes: Vec<_> = examination.broken_rule(inners).into_iter().chain(of_pods).collect();
    if causes.is_empty() {
        causes.extend(inners.iter().find_map(|it| it.suspects.clone()));
    }
    causes.push(std::mem::take(message));
    *message = fit_ends(&causes.join(". "), ReportedChart::MAX_MESSAGE);
}

/// Returns the report of a cluster on which no bootstrap chart can run, because of `cause`.
pub fn without_flux(cause: &str) -> TargetReportSpec {
    let bootstrap = chart(BOOTSTRAP, LevelState::new(ChartState::Failed, cause.to_owned()));
    TargetReportSpec { bootstrap: Some(bootstrap), ..TargetReportSpec::default() }
}

impl<'a> Flux<'a> {
    fn source(self, release: &HelmRelease) -> Option<&'a OciRepository> {
        self.sources.get(release.source.as_ref()?)
    }

    fn level(self, release: &HelmRelease) -> LevelState {
        let (source, name) = (self.source(release), release.source.as_deref().unwrap_or_default());
        match level::of(release, source) {
            // Helm creates the HelmRelease before its source.
            LevelState { state: ChartState::Failed, .. }
                if source.is_none()
                    && release.owner.is_some()
                    && release.common.ready.as_ref().is_some_and(|it| it.reason == "ArtifactFailed") =>
            {
                LevelState::waits_for("OCIRepository", name)
            }
            finding => finding,
        }
    }

    /// Returns the entry of a release chart and its workload.
    fn release(self, middle: &HelmRelease, inners: &[&HelmRelease]) -> ReportedChart {
        let name = middle.unique_name.as_ref().unwrap_or(&middle.common.name);
        if middle.hands_over && !inners.is_empty() && inners.iter().all(|it| it.common.is_suspended) {
            let finding = LevelState::new(ChartState::Installing, "The workload is handed over".to_owned());
            return ReportedChart { is_handed_over: true, ..self.with_digests(chart(name, finding), middle) };
        }
        let own = self.level(middle);
        let of_workloads = inners.iter().map(|inner| self.workload(middle, inner));
        let workload =
            of_workloads.max_by_key(|it| (it.state.is_problem(), it.state != ChartState::Installed));
        let finding = match (own.state, workload) {
            (ChartState::Installed, Some(workload)) => workload,
            (ChartState::Installed, None) => {
                LevelState::waits_for("the workload of HelmRelease", &middle.common.name)
            }
            // The release charts of early templates wait for their workload, and only say that they timed out.
            (ChartState::Failed, Some(workload)) if workload.state.is_problem() => workload,
            _ => own,
        };
        let waits_for = inners.iter().find_map(|inner| self.dependency(inner));
        let waits_for = waits_for.filter(|_| finding.state == ChartState::Installing);
        let entry = ReportedChart { waits_for, ..self.with_digests(chart(name, finding), middle) };
        inners.iter().fold(entry, |it, inner| with_versions(it, inner))
    }

    /// Returns the unique name of the Release that a workload waits for, or else the name of its HelmRelease.
    fn dependency(self, inner: &HelmRelease) -> Option<String> {
        let awaited = level::awaited(inner).filter(|name| inner.owner.as_deref() != Some(name))?;
        let unique_name =
            || self.releases.get(self.releases.get(awaited)?.owner.as_ref()?)?.unique_name.as_deref();
        Some(fit(unique_name().unwrap_or(awaited), ReportedChart::MAX_NAME))
    }

    /// Returns the state of a workload. A success or failure with an earlier release chart does not count.
    fn workload(self, middle: &HelmRelease, inner: &HelmRelease) -> LevelState {
        let finding = self.level(inner);
        let stamp = &inner.common.stamp;
        let is_current = stamp.is_none()
            || *stamp == middle.attempted_version
                && self.source(inner).is_some_and(|it| it.common.stamp == *stamp);
        match finding.state {
            ChartState::Installed | ChartState::Failed | ChartState::FetchFailed if !is_current => {
                LevelState::waits_for("HelmRelease", &inner.common.name)
            }
            _ => finding,
        }
    }

    fn with_digests(self, chart: ReportedChart, release: &HelmRelease) -> ReportedChart {
        let valid =
            |digest: Option<&str>| digest.filter(|it| PayloadHash::of_digest(it).is_some()).map(Into::into);
        let installed = release.deployed.as_ref().and_then(|deployed| deployed.digest.as_deref());
        let wanted = match self.source(release) {
            Some(source) => source.pinned.as_deref().or(source.digest()),
            None => release.attempted_digest.as_deref(),
        };
        ReportedChart {
            has_target_values: release.has_target_values,
            digest: valid(installed),
            attempted_digest: valid(wanted.filter(|_| wanted != installed)),
            ..chart
        }
    }
}

fn chart(name: &str, finding: LevelState) -> ReportedChart {
    ReportedChart {
        name: fit(name, ReportedChart::MAX_NAME),
        state: finding.state,
        since: finding.since.map(Time),
        message: finding.message.map(|message| fit_ends(&message, ReportedChart::MAX_MESSAGE)),
        ..ReportedChart::default()
    }
}

fn with_versions(chart: ReportedChart, workload: &HelmRelease) -> ReportedChart {
    let Some(deployed) = &workload.deployed else { return chart };
    let version = deployed.chart_version.as_deref().and_then(|version| version.split('+').next());
    let [chart_version, app_version] =
        [version, deployed.app_version.as_deref()].map(|it| it.map(|it| fit(it, ReportedChart::MAX_NAME)));
    ReportedChart { chart_version, app_version, ..chart }
}

pub(crate) fn fit(text: &str, limit: usize) -> String {
    condition::fit_text(&escape::line(text), limit)
}

/// Like [`fit`], but cuts the middle. Kubernetes quotes a whole object before it names the cause.
pub(crate) fn fit_ends(text: &str, limit: usize) -> String {
    const GAP: &str = " [...] ";
    let text = escape::line(text);
    if text.len() <= limit {
        return text;
    }
    let (end, room) = (limit / 3, limit.saturating_sub(GAP.len()));
    let (start, end) = (text.floor_char_boundary(room - end), text.ceil_char_boundary(text.len() - end));
    format!("{}{GAP}{}", &text[..start], &text[end..])
}
