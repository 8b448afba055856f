//! The cached part of a TargetReport.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use solar_api::{self as api, ChartState};

use super::health::{Contents, Health, Restarts, Trouble, TroubleKind};
use super::stopped;
use super::token::{TOKEN_ANNOTATION, Validity};
use super::trust::Trust;
use crate::charts::layout;
use crate::naming::hash::PayloadHash;
use crate::naming::object::Meta;
use crate::reporting::escape;
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of TargetReports.
pub const TARGET_REPORT: ActorKind = ActorKind("TargetReport");

/// The number of problems in a report whose messages are kept.
const MAX_MESSAGES: usize = 10;

/// A TargetReport.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedReport {
    /// Metadata.
    pub meta: Meta,
    /// The newest observation that the watch has shown; `None` before the first report.
    pub observation: Option<Observation>,
    /// The generation at which its content last changed. Heartbeats do not count.
    pub version: i64,
    /// The last observation of the reporter before the current one.
    pub(super) rival: Option<Arc<Observation>>,
    /// When two reporters last contradicted each other.
    pub(super) contested_at: Option<Timestamp>,
    /// Whether the stored report is older than `observation`.
    pub is_outdated: bool,
    /// Whether it has more messages than a reporter writes.
    pub is_oversized: bool,
    /// The validity of its agent's token, if it is known.
    pub token: Option<Validity>,
    /// The troubles that `observation` has, although the report no longer shows them.
    pub(super) stopped: Vec<api::StoppedRelease>,
    /// The status as stored.
    pub status: api::TargetReportStatus,
}

/// The content of a report.
#[derive(Clone, Debug, PartialEq)]
pub struct Observation {
    /// When it was observed, by the reporter's clock.
    pub observed_at: Timestamp,
    /// When it was written, by the clock of the API server or the controller.
    pub arrived_at: Option<Timestamp>,
    /// The last request for a report that it answers.
    pub requested_at: Option<Timestamp>,
    /// The uid of its Target, if it is known.
    pub target_uid: Option<Box<str>>,
    /// The process that has written it, if it is known.
    pub reporter: Option<Box<str>>,
    /// The version of the agent, escaped. Older agents do not say it.
    pub agent_version: Option<Arc<str>>,
    /// The public key of the agent, if a chart can carry it.
    pub agent_key: Option<Box<str>>,
    /// Why the agent has ignored the login in its chart, escaped.
    pub ignored_login: Option<Box<str>>,
    /// The [chart path](layout) of the cluster's bootstrap charts, if it is known.
    pub follows: Option<Box<str>>,
    /// Their whole address, escaped.
    pub pulls_from: Option<Box<str>>,
    /// The installed bootstrap version.
    pub version: i64,
    /// The newest template version that the reporter knows; 0 if it does not say.
    pub template_version: u8,
    /// Whether the reporter may not read Pods.
    pub without_pods: bool,
    /// Which bootstrap charts the cluster accepts.
    pub trust: Trust,
    /// The bootstrap chart.
    pub bootstrap: Chart,
    /// The release charts.
    pub releases: Box<[Chart]>,
}

/// A chart on a cluster. Its texts are escaped.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts of the report")]
pub struct Chart {
    /// The unique name.
    pub name: Arc<str>,
    /// The state of [`Self::subject`].
    pub state: ChartState,
    /// The digest of the installed chart.
    pub installed: Option<PayloadHash>,
    /// The digest of the chart that Flux tries to install instead.
    pub attempted: Option<PayloadHash>,
    /// Whether it has values from its Target.
    pub has_target_values: bool,
    /// Whether its workload stays if the release is dropped.
    pub is_handed_over: bool,
    /// The unique name of the dependency that it waits for.
    pub waits_for: Option<Box<str>>,
    /// The version of the installed chart.
    pub version: Option<Arc<str>>,
    /// The version of its application.
    pub app_version: Option<Arc<str>>,
    /// Whether others have changed its objects.
    pub has_drifted: bool,
    /// How many of its workloads want no Pod.
    pub scaled_to_zero: i32,
    /// Whether it fails because its chart has no variant for this cluster.
    pub lacks_variant: bool,
    /// Whether it fails because its namespace is missing, and its account may not create it.
    pub lacks_namespace: bool,
    /// Whether its entry is invalid, so that only its name is known.
    pub is_invalid: bool,
    /// Whether it cannot be fetched because the cluster's login is missing or refused.
    pub lacks_login: bool,
    /// The health of its workloads.
    pub health: Health,
    /// What it consists of, if it is installed and its reporter says that.
    pub contents: Option<Contents>,
    /// What that health leaves out, because the reporter cannot read it.
    pub unchecked: Option<Arc<str>>,
    /// Since when it has been healthy, if its reporter has missed an outage.
    pub recovered_at: Option<Timestamp>,
    /// The last crashes of the installed chart.
    pub restarts: Option<Box<Restarts>>,
    /// The cause of a problem, the unhealthy object, or what has drifted.
    pub message: Option<Box<str>>,
}

impl Chart {
    /// Returns the message that is shown for `chart`.
    pub fn message_of(chart: &api::ReportedChart) -> Option<&str> {
        let trouble = chart.health.as_ref().filter(|it| it.state != api::HealthState::Healthy);
        match trouble.filter(|_| !chart.state.is_problem()) {
            Some(trouble) => trouble.message.as_deref(),
            None => chart.fault.as_deref().or(chart.message.as_deref()),
        }
    }

    /// Returns a `message` of a cluster as people read it.
    pub fn shown(message: &str) -> Box<str> {
        escape::line(&super::message::unwrapped(message)).into()
    }

    fn of(chart: &api::ReportedChart, health: Health, messages_left: &mut usize) -> Self {
        let digest = |digest: &Option<String>| PayloadHash::of_digest(digest.as_deref()?);
        let (is_installed, is_troubled) =
            (chart.state == ChartState::Installed, matches!(health, Health::Unhealthy(_)));
        let health = if is_installed || is_troubled { health } else { Health::Unreported };
        let restarts =
            chart.health.as_ref().filter(|_| is_installed).and_then(|it| Restarts::of(it.restarts.as_ref()?));
        let message = Self::message_of(chart).filter(|_| is_troubled || chart.state.is_problem());
        let message = message.filter(|_| *messages_left > 0);
        *messages_left -= usize::from(message.is_some());
        let fails_with = |word: &str| {
            chart.state == ChartState::Failed && chart.message.as_ref().is_some_and(|it| it.contains(word))
        };
        Self {
            name: escape::line(&chart.name).into(),
            state: chart.state,
            installed: digest(&chart.digest),
            attempted: digest(&chart.attempted_digest),
            has_target_values: chart.has_target_values,
            is_handed_over: chart.is_handed_over,
            waits_for: chart.waits_for.as_deref().map(|name| escape::line(name).into()),
            version: chart.chart_version.as_deref().map(|version| escape::line(version).into()),
            app_version: chart.app_version.as_deref().map(|version| escape::line(version).into()),
            has_drifted: chart.has_drifted,
            scaled_to_zero: chart.scaled_to_zero.unwrap_or_default(),
            lacks_variant: fails_with(api::ReportedChart::NO_SUCH_VARIANT),
            lacks_namespace: fails_with(api::ReportedChart::NO_SUCH_NAMESPACE),
            is_invalid: chart.fault.is_some(),
            lacks_login: chart.state == ChartState::FetchFailed
                && chart.message.as_deref().is_some_and(is_about_login),
            health,
            contents: chart
                .health
                .as_ref()
                .filter(|_| is_installed)
                .and_then(|it| Contents::parse(it.contents.as_ref()?)),
            unchecked: chart.health.as_ref().and_then(|it| Some(escape::line(it.unchecked.as_ref()?).into())),
            recovered_at: chart
                .health
                .as_ref()
                .filter(|_| health == Health::Healthy)
                .and_then(|it| Some(it.since.as_ref()?.0)),
            restarts: restarts.map(Box::new),
            message: message.map(Self::shown),
        }
    }

    /// Returns whether it may be the entry of the workload `name`. An invalid entry without a name may be that of any.
    pub fn may_be(&self, name: &str) -> bool {
        *self.name == *name || self.is_invalid && self.name.is_empty()
    }

    /// Returns the digest of the chart that the state describes.
    pub fn subject(&self) -> Option<PayloadHash> {
        self.attempted.or(self.installed)
    }

    /// Returns whether it is installed, and has an unhealthy workload.
    pub fn is_unhealthy(&self) -> bool {
        self.state == ChartState::Installed && self.trouble().is_some()
    }

    /// Returns whether Flux cannot install it, or its Pods have a lasting fault.
    pub(crate) fn has_failed(&self, now: Timestamp) -> bool {
        matches!(self.state, ChartState::Failed | ChartState::FetchFailed) && !self.is_invalid
            || self.trouble().is_some_and(|it| it.kind == TroubleKind::Failing && it.has_lasted(now))
    }

    /// Returns the trouble of its Pods, in any state.
    pub fn trouble(&self) -> Option<Trouble> {
        if let Health::Unhealthy(trouble) = self.health { Some(trouble) } else { None }
    }

    /// Returns a sentence about its problem, with `what` as the subject if the entry has a name.
    pub fn describe_problem(&self, what: &str) -> String {
        let what = if self.is_invalid && self.name.is_empty() { "A workload" } else { what };
        let predicate = match self.state {
            ChartState::Suspended => "is suspended",
            ChartState::Edited => "was edited",
            ChartState::FetchFailed => "cannot be fetched",
            ChartState::Failed if self.is_invalid => "is not reported correctly by the agent",
            ChartState::Failed => "fails",
            ChartState::Installed | ChartState::Installing => match self.trouble().map(|it| it.kind) {
                Some(TroubleKind::Starting) => "is not ready",
                Some(TroubleKind::NotUpdated) => "is not updated",
                Some(TroubleKind::Degraded) => "is degraded",
                Some(TroubleKind::Failing) | None => "is unhealthy",
            },
        };
        let why = self.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
        let remedy = if trips_over_digest(&why) { DIGEST_REMEDY } else { "" };
        format!("{what} {predicate} on the cluster{remedy}{why}")
    }
}

/// It precedes the cluster's message, whose end may be cut off.
const DIGEST_REMEDY: &str = " (Flux appends a digest to the chart's version, which labels and image tags cannot contain: \
    set them in values or helm.patches, or give helm-controller --feature-gates=DisableChartDigestTracking=true)";

/// Returns whether `message` quotes a version with the digest that Flux appends, other than as `CHART@VERSION`.
fn trips_over_digest(message: &str) -> bool {
    let is_part = |it: char| it.is_ascii_alphanumeric() || "@.+-".contains(it);
    message.split(|it| !is_part(it)).filter(|word| !word.contains('@')).any(|word| {
        word.trim_end_matches('.').rsplit_once('+').is_some_and(|(version, digest)| {
            version.contains('.') && digest.len() == 12 && digest.bytes().all(|it| it.is_ascii_hexdigit())
        })
    })
}

/// Returns whether Flux says in `message` that a registry refuses its credentials, or that it has none.
///
/// Flux has one reason for most failed pulls, so only the text tells. Each phrase has a space, which no name of a chart can have.
fn is_about_login(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    [" unauthorized", ": denied: ", "403 forbidden", "authentication is required", "failed to get credential"]
        .iter()
        .any(|phrase| message.contains(phrase))
}

impl Observation {
    /// Returns the content of a report, or `None` if it is empty.
    pub fn of(spec: &api::TargetReportSpec) -> Option<Self> {
        let (observed_at, mut messages_left) = (spec.observed_at.as_ref()?.0, MAX_MESSAGES);
        let is_from_agent = spec.reporter.is_some() || spec.target_uid.is_some();
        let mut chart = |chart: &api::ReportedChart| {
            let health = chart.health.as_ref().map(|it| Health::of(it, observed_at, is_from_agent));
            Chart::of(chart, health.unwrap_or(Health::Unreported), &mut messages_left)
        };
        Some(Self {
            observed_at,
            arrived_at: None,
            requested_at: spec.requested_at.as_ref().map(|time| time.0),
            target_uid: spec.target_uid.as_deref().map(Into::into),
            reporter: spec.reporter.as_deref().map(Into::into),
            agent_version: spec.agent_version.as_deref().map(|version| escape::line(version).into()),
            agent_key: spec
                .agent_key
                .as_deref()
                .filter(|key| is_from_agent && api::ChartRecord::is_key(key))
                .map(Into::into),
            ignored_login: spec.ignored_login.as_deref().map(|why| escape::line(why).into()),
            follows: spec
                .bootstrap_url
                .as_deref()
                .map(|url| layout::chart_path(url.trim_end_matches('/')).into()),
            pulls_from: spec
                .bootstrap_url
                .as_deref()
                .map(|url| escape::line(url.trim_end_matches('/')).into()),
            version: spec.bootstrap_version,
            template_version: spec.template_version.and_then(|it| it.try_into().ok()).unwrap_or_default(),
            without_pods: spec.without_pods,
            trust: Trust::of(spec),
            bootstrap: chart(&spec.bootstrap.clone().unwrap_or_default()),
            releases: spec.releases.iter().map(chart).collect(),
        })
    }

    /// Returns whether an agent has written it. Otherwise it was carried in a file.
    pub fn is_from_agent(&self) -> bool {
        self.reporter.is_some() || self.target_uid.is_some()
    }

    /// Notes its first arrival.
    pub(super) fn arrives(&mut self, at: Timestamp) {
        if self.arrived_at.is_some() {
            return;
        }
        self.arrived_at = Some(at);
        for chart in &mut self.releases {
            if let Health::Unhealthy(trouble) = &mut chart.health {
                trouble.arrives(self.observed_at, at);
            }
            let ahead = self.observed_at.duration_since(at).max(SignedDuration::ZERO);
            chart.recovered_at =
                chart.recovered_at.and_then(|time| time.min(self.observed_at).checked_sub(ahead).ok());
            chart.restarts.iter_mut().for_each(|restarts| restarts.set_back(ahead));
        }
    }

    /// Lets the troubles and the restarts in `earlier` go on, for each chart that is still the same.
    pub(super) fn continues(&mut self, earlier: &Self) {
        let is_watched = self.is_from_agent() || self.observed_at == earlier.observed_at;
        let now = self.arrived_at.unwrap_or(self.observed_at);
        let troubled = earlier.releases.iter().filter(|it| it.trouble().is_some() || it.restarts.is_some());
        let before: BTreeMap<_, _> = troubled.map(|it| (&*it.name, it)).collect();
        for chart in &mut self.releases {
            let is_same = |it: &&&Chart| (it.state, it.installed) == (chart.state, chart.installed);
            let Some(before) = before.get(&*chart.name).filter(is_same) else { continue };
            if let (Health::Unhealthy(trouble), Some(before)) = (&mut chart.health, before.trouble()) {
                trouble.continues(before, is_watched, now);
            }
            if let Some((restarts, before)) = chart.restarts.as_mut().zip(before.restarts.as_ref()) {
                restarts.continues(before);
            }
        }
    }

    /// Returns the time from which the report counts. It is never later than its arrival, so a clock that is ahead can
    /// neither keep a cluster alive nor lock out its later reports.
    pub fn time(&self) -> Timestamp {
        self.arrived_at.map_or(self.observed_at, |arrived| arrived.min(self.observed_at))
    }

    /// Returns the latest request for a report that it satisfies. An answer does not depend on the reporter's clock.
    pub fn covers(&self) -> Timestamp {
        self.requested_at.map_or(self.time(), |requested| requested.max(self.time()))
    }

    /// Returns whether `other` only differs in its times and its reporter.
    pub fn is_repeated_by(&self, other: &Self) -> bool {
        let Self {
            observed_at: _,
            arrived_at: _,
            requested_at: _,
            reporter: _,
            agent_version: _,
            agent_key: _,
            ignored_login: _,
            without_pods: _,
            trust: _,
            template_version,
            target_uid,
            follows,
            pulls_from,
            version,
            bootstrap,
            releases,
        } = self;
        (target_uid, follows, version, bootstrap, releases)
            == (&other.target_uid, &other.follows, &other.version, &other.bootstrap, &other.releases)
            && (template_version, pulls_from) == (&other.template_version, &other.pulls_from)
    }

    /// Returns the first entry that is invalid.
    pub fn invalid(&self) -> Option<&Chart> {
        self.releases.iter().find(|chart| chart.is_invalid)
    }

    /// Returns the digests of all charts that the cluster runs or tries to install.
    pub fn digests(&self) -> impl Iterator<Item = PayloadHash> {
        self.releases
            .iter()
            .chain([&self.bootstrap])
            .flat_map(|chart| [chart.installed, chart.attempted])
            .flatten()
    }
}

/// Returns when the API server has stored `spec.observedAt` of a report, if it tracks that.
pub fn arrival(report: &ObjectMeta) -> Option<Timestamp> {
    let writes = report.managed_fields.iter().flatten();
    let writes = writes
        .filter(|it| it.fields_v1.as_ref().is_some_and(|it| it.0["f:spec"]["f:observedAt"].is_object()));
    writes.filter_map(|write| Some(write.time.as_ref()?.0)).max()
}

impl From<&api::TargetReport> for CachedReport {
    fn from(report: &api::TargetReport) -> Self {
        let mut observation = Observation::of(&report.spec);
        if let Some((observation, at)) = observation.as_mut().zip(arrival(&report.metadata)) {
            observation.arrives(at);
        }
        let status = report.status.clone().unwrap_or_default();
        let stopped = observation.as_mut().map(|it| stopped::apply(status.stopped.clone(), it));
        let is_contested =
            status.conditions.iter().any(|it| it.reason == api::conditions::report_problem::SEVERAL_CLUSTERS);
        Self {
            meta: Meta::of(&report.metadata),
            version: report.metadata.generation.unwrap_or_default(),
            rival: None,
            contested_at: observation.as_ref().map(Observation::time).filter(|_| is_contested),
            observation,
            is_outdated: false,
            is_oversized: report.spec.releases.iter().filter(|it| it.message.is_some()).count()
                > api::TargetReportSpec::MAX_MESSAGES,
            token: report
                .metadata
                .annotations
                .as_ref()
                .and_then(|it| Validity::parse(it.get(TOKEN_ANNOTATION)?)),
            stopped: stopped.unwrap_or_default(),
            status,
        }
    }
}

impl CachedObject for CachedReport {
    fn conditions(&self) -> Vec<Condition> {
        self.status.conditions.clone()
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        if let Some(Observation { bootstrap, releases, agent_version, .. }) = &mut self.observation {
            if let Some(version) = agent_version {
                with.text(version);
            }
            for Chart { name, version, app_version, .. } in releases.iter_mut().chain([bootstrap]) {
                version.iter_mut().chain(app_version).chain([name]).for_each(|text| with.text(text));
            }
        }
    }
    fn index(&self) -> Vec<IndexKey> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_or_missing_login_is_told_from_other_failures_to_fetch() {
        for (message, expected) in [
            ("GET https://r.example/v2/web/tags/list?n=1000: UNAUTHORIZED: authentication required", true),
            ("GET https://r.example/token?scope=repository:web:pull: DENIED: denied", true),
            ("HEAD https://r.example/v2/web/manifests/1: unexpected status code 401 Unauthorized", true),
            ("HEAD https://r.example/v2/web/manifests/1: unexpected status code 403 Forbidden", true),
            ("GET https://r.example/token: : Authentication is required", true),
            (r#"failed to get credential: secrets "pull" not found"#, true),
            ("GET https://r.example/v2/unauthorized/manifests/1: MANIFEST_UNKNOWN: manifest unknown", false),
            ("failed to pull oci://r.example/denied: dial tcp: connect: permission denied", false),
        ] {
            assert_eq!(is_about_login(message), expected, "{message}");
        }
    }

    #[test]
    fn an_invalid_entry_without_a_name_is_not_taken_for_a_certain_workload() {
        for (name, expected) in [("web", "The removed workload web"), ("", "A workload")] {
            let report = serde_json::json!({ "releases": [{ "name": name }] });
            let report: api::TargetReportSpec = serde_json::from_value(report).unwrap();
            let chart = Chart::of(&report.releases[0], Health::Unreported, &mut 1);
            let sentence = chart.describe_problem(&format!("The removed workload {name}"));
            assert!(sentence.starts_with(&format!("{expected} is not reported correctly")), "{sentence}");
        }
    }

    #[test]
    fn only_a_version_with_a_digest_outside_of_a_chart_reference_gets_the_remedy() {
        for (message, expected) in [
            (r#"metadata.labels: Invalid value: "1.0.0+0123456789ab": a valid label"#, true),
            ("Failed to apply default image tag web:1.0.0+0123456789ab.", true),
            ("Helm install failed for release web/web with chart web@1.0.0+0123456789ab: timeout", false),
            (r#"Invalid value: "1.0.0+build.7""#, false),
        ] {
            assert_eq!(trips_over_digest(message), expected, "{message}");
        }
    }
}
