//! A simulated cluster: the model of Flux, which installs real charts but runs nothing.

use std::collections::BTreeMap;

use bytes::Bytes;
use flux_model::kubelet::Program;
use flux_model::{Charts, Event, Reference, Refusal, Release, Workload};
use jiff::{SignedDuration, Timestamp};
use oci_embedded::RegistryStore;
use oci_registry::{Address, Digest, chart_layer};
use serde_json::Value;
use solar_api::{ChartState, Health, HealthState, ReportedChart, TargetReportSpec};

use super::pods::SimulatedWorkload;

/// A workload with this value fails, with the value as its message.
const FAILURE_VALUE: &str = "simulatedFailure";
/// A workload with this value is installed, and then crashes with the value as its message.
const CRASH_VALUE: &str = "simulatedCrash";
/// How long such a workload is healthy.
const BEFORE_CRASH: SignedDuration = SignedDuration::from_secs(5);
/// A workload with this value is installed, and has no objects.
const EMPTY_VALUE: &str = "simulatedEmpty";

/// The charts of these registries. Hosts are ignored, because release charts are pulled by digest.
pub struct StoredCharts<'a>(pub Vec<&'a RegistryStore>);

impl StoredCharts<'_> {
    /// Returns the digest of the chart at an `oci://` address with a tag.
    pub fn digest(&self, url: &str) -> Option<Digest> {
        let tag = oci_registry::Reference::Tag(url.rsplit_once(':')?.1.parse().ok()?);
        let repository = Address::parse(url)?.repository;
        self.0.iter().find_map(|store| store.resolve(&repository, &tag))
    }

    /// Returns the packaged chart whose manifest has this digest.
    pub fn chart(&self, repository: &str, digest: &Digest) -> Option<Bytes> {
        self.0.iter().find_map(|store| {
            let manifest = store.manifest(repository, &oci_registry::Reference::Digest(digest.clone()))?;
            store.blob(repository, &chart_layer(&manifest)?.0)
        })
    }

    /// Returns a field of Chart.yaml, for a chart that is pinned by its digest.
    pub fn metadata(&self, url: &str, reference: &Reference, field: &str) -> Option<String> {
        let (repository, digest) =
            (Address::parse(url)?.repository, reference.digest.as_ref()?.parse().ok()?);
        let reference = oci_registry::Reference::Digest(digest);
        self.0.iter().find_map(|store| {
            let manifest: Value = serde_json::from_slice(&store.manifest(&repository, &reference)?).ok()?;
            let config = store.blob(&repository, &manifest["config"]["digest"].as_str()?.parse().ok()?)?;
            serde_json::from_slice::<Value>(&config).ok()?[field].as_str().map(str::to_owned)
        })
    }
}

impl Charts for StoredCharts<'_> {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        let (_, repository) = url.strip_prefix("oci://")?.split_once('/')?;
        self.chart(repository, &reference.digest.as_ref()?.parse().ok()?)
    }

    fn workload_chart(&self, url: &str, reference: &Reference) -> Option<String> {
        // The address of a copy does not end in the name of its chart.
        self.metadata(url, reference, "name").or_else(|| url.rsplit('/').next().map(str::to_owned))
    }

    fn is_ready(&self, workload: &Workload) -> bool {
        workload.values[FAILURE_VALUE].is_null()
    }
}

/// Also fetches the charts of workloads from the registry at `host`, which requires a login. Every pull Secret counts as
/// that login. Other hosts are never contacted, and their charts count as fetched.
struct Pulling<'a> {
    charts: &'a StoredCharts<'a>,
    host: &'a str,
}

impl Charts for Pulling<'_> {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        self.charts.pull(url, reference)
    }

    fn workload_chart(&self, url: &str, reference: &Reference) -> Option<String> {
        self.charts.workload_chart(url, reference)
    }

    fn fetch(&self, url: &str, reference: &Reference, pull_secret: Option<&str>) -> Result<(), String> {
        let Some(address) = Address::parse(url).filter(|it| it.host == self.host) else { return Ok(()) };
        if pull_secret.is_none() {
            return Err(format!("cannot pull {url} without a pull Secret: 401 Unauthorized"));
        }
        let digest = match (&reference.digest, &reference.tag) {
            (Some(digest), _) => digest.parse().ok(),
            (None, tag) => self.charts.digest(&format!("{url}:{}", tag.as_deref().unwrap_or("latest"))),
        };
        let chart = digest.and_then(|digest| self.charts.chart(&address.repository, &digest));
        chart.map(drop).ok_or_else(|| format!("cannot pull {url}: the registry has no such chart"))
    }

    fn is_ready(&self, workload: &Workload) -> bool {
        self.charts.is_ready(workload)
    }
}

/// A simulated cluster.
#[derive(Debug, Default)]
pub struct SimulatedCluster {
    model: flux_model::Cluster,
    /// The digest of the installed bootstrap chart.
    installed: Option<String>,
    /// The digest of a later one that its guard has refused.
    refused: Option<String>,
    /// The workloads that crash, by their uid and their Helm revision.
    crashes: BTreeMap<(u64, u64), Crash>,
}

#[derive(Debug)]
struct Crash {
    workload: SimulatedWorkload,
    /// When it begins; `None` once it has.
    begins: Option<Timestamp>,
}

impl SimulatedCluster {
    /// Installs the bootstrap chart at `url`. Nothing changes if it cannot be pulled.
    pub fn install(&mut self, url: &str, charts: &StoredCharts<'_>) {
        self.install_from(url, charts, charts);
    }

    /// Like [`Self::install`], but also fetches the charts of workloads that lie on the host of `url`.
    pub fn install_pulling(&mut self, url: &str, charts: &StoredCharts<'_>) {
        let Some(address) = Address::parse(url) else { return };
        self.install_from(url, charts, &Pulling { charts, host: &address.host });
    }

    fn install_from(&mut self, url: &str, stored: &StoredCharts<'_>, charts: &impl Charts) {
        let pulled = stored
            .digest(url)
            .and_then(|it| Some((stored.chart(&Address::parse(url)?.repository, &it)?, it)));
        let Some((chart, digest)) = pulled else { return };
        let events = self.model.install(&chart, charts);
        let digest = Some(digest.as_str().to_owned());
        if events.iter().any(|event| matches!(event, Event::Refused { .. })) {
            self.refused = digest;
        } else {
            (self.installed, self.refused) = (digest, None);
        }
    }

    /// Returns whether the guard of the last chart has refused it.
    pub fn has_refused(&self) -> bool {
        self.refused.is_some()
    }

    /// Returns the model.
    pub fn model(&self) -> &flux_model::Cluster {
        &self.model
    }

    /// Adds the crashes until `now` to its `report`, and returns when the next report is due. The time of a workload
    /// runs from the first call that finds it. If the cluster `is_crashing`, all its workloads crash at once.
    pub fn crash(
        &mut self,
        report: &mut TargetReportSpec,
        is_crashing: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let (mut known, mut due) = (std::mem::take(&mut self.crashes), Vec::new());
        for (release, entry) in self.model.releases().zip(&mut report.releases) {
            let (Some(workload), Some(health)) = (release.workload, &mut entry.health) else { continue };
            let (at, cause) = match &workload.values[CRASH_VALUE] {
                _ if is_crashing => (now, "every workload crashes on this cluster".to_owned()),
                Value::Null => continue,
                value => (now.saturating_add(BEFORE_CRASH).unwrap_or(now), text(value)),
            };
            let key = (workload.uid, workload.revision);
            let mut crash = known.remove(&key).unwrap_or_else(|| Crash {
                workload: SimulatedWorkload::new(release.unique_name, Program::Serves, now),
                begins: Some(at),
            });
            if crash.begins.take_if(|begins| at.min(*begins) <= now).is_some() {
                crash.workload.change(now, |pod, now| pod.set(Program::Crashes, now));
            }
            let (found, next) = crash.workload.health(now);
            let message = found.message.map(|it| fit(&format!("{it}; {}", simulated(&cause))));
            *health = Health { message, contents: health.contents.take(), ..found };
            due.extend(next.into_iter().chain(crash.begins));
            self.crashes.insert(key, crash);
        }
        due.into_iter().min()
    }

    /// Returns its report, without a time and before any crash. If the cluster `is_failing`, all its workloads fail.
    pub fn report(&self, is_failing: bool) -> TargetReportSpec {
        let (state, message) = match (&self.installed, &self.refused) {
            (_, Some(_)) => (ChartState::Failed, self.model.refusal().map(refusal)),
            (Some(_), None) => (ChartState::Installed, None),
            (None, None) => (ChartState::Installing, None),
        };
        let bootstrap = ReportedChart {
            name: solar_report::BOOTSTRAP.to_owned(),
            state,
            digest: self.installed.clone(),
            attempted_digest: self.refused.clone(),
            message: message.as_deref().map(simulated),
            ..ReportedChart::default()
        };
        let reported = |release: Release<'_>| match self.model.fetch_failure(release.unique_name) {
            Some(why) => ReportedChart {
                state: ChartState::FetchFailed,
                message: Some(simulated(why)),
                health: None,
                ..entry(release, is_failing)
            },
            None => entry(release, is_failing),
        };
        TargetReportSpec {
            bootstrap_version: self
                .model
                .version()
                .and_then(|version| version.try_into().ok())
                .unwrap_or_default(),
            bootstrap: Some(bootstrap),
            template_version: Some(solar_core::charts::content::TEMPLATE_VERSION.into()),
            releases: self.model.releases().map(reported).collect(),
            ..TargetReportSpec::default()
        }
    }
}

/// Returns what a cluster reports about a release. If the cluster `is_failing`, its workload fails.
pub fn entry(release: Release<'_>, is_failing: bool) -> ReportedChart {
    let running = release.workload.filter(|_| release.installed == release.wanted);
    let (state, cause) = match running.map(|workload| &workload.values[FAILURE_VALUE]) {
        _ if release.is_handed_over => {
            (ChartState::Installing, Some("the workload is handed over".to_owned()))
        }
        _ if release.waits_for.is_some() => {
            (ChartState::Installing, Some("waits for a dependency".to_owned()))
        }
        None => (ChartState::FetchFailed, Some("the chart cannot be pulled".to_owned())),
        Some(_) if is_failing => {
            (ChartState::Failed, Some("every workload fails on this cluster".to_owned()))
        }
        Some(value) if value.is_null() => (ChartState::Installed, None),
        Some(value) => (ChartState::Failed, Some(text(value))),
    };
    let is_empty = release.workload.is_some_and(|it| !it.values[EMPTY_VALUE].is_null());
    let contents = Some(if is_empty { Health::NOTHING } else { Health::WORKLOADS }.to_owned());
    ReportedChart {
        name: release.unique_name.to_owned(),
        state,
        digest: release.installed.map(Into::into),
        attempted_digest: release.wanted.filter(|_| release.wanted != release.installed).map(Into::into),
        chart_version: release.workload.and_then(|workload| workload.reference.tag.clone()),
        has_target_values: release.has_target_values,
        waits_for: release.waits_for.filter(|_| !release.is_handed_over).map(Into::into),
        is_handed_over: release.is_handed_over,
        message: cause.as_deref().map(simulated),
        health: (state == ChartState::Installed).then(|| Health {
            state: HealthState::Healthy,
            contents,
            ..Health::default()
        }),
        ..ReportedChart::default()
    }
}

/// Returns the message of the guard, in short.
fn refusal(refusal: &Refusal) -> String {
    match refusal {
        Refusal::LowerVersion(running) => {
            format!("the cluster runs the later version {running}: raise status.bootstrapVersion")
        }
        Refusal::NoRecord(missing) => {
            let identities: Vec<_> =
                missing.values().map(|identity| format!("--identity {identity}")).collect();
            format!(
                "the chart lacks workloads, and has no record of their removal: bind them, or run `solar-controller \
                 confirm-removal --target NAMESPACE/TARGET {}`",
                identities.join(" ")
            )
        }
        Refusal::OtherNames(_) => "Flux would uninstall workloads that run under other names".to_owned(),
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), Into::into)
}

fn simulated(cause: &str) -> String {
    fit(&format!("simulated: {cause}"))
}

fn fit(message: &str) -> String {
    solar_core::reporting::condition::fit_text(message, ReportedChart::MAX_MESSAGE)
}
