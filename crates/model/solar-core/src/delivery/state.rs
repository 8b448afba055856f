//! The state of a delivery. This is the only place that compares a report with charts.

use std::sync::Arc;

use jiff::Timestamp;
use solar_api::{ChartState, Gate, WithdrawnVersion};

use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;
use crate::target_report::{Chart, Contents, Health, Observation, Restarts, Silence, TroubleKind, standing};
use crate::targets::CachedTarget;

/// One Release on one Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The Release.
    pub release: ObjectName,
    /// The [id](super::Content::id) of the content that the state describes; `None` if the Target cannot accept any.
    pub content: Option<Box<str>>,
    /// How far that content has come.
    pub state: State,
    /// Whether the last bootstrap chart in the registry has that content.
    pub is_pushed: bool,
    /// Since when the Target has been behind, if it is.
    pub since: Option<Timestamp>,
    /// Whether the cluster reports.
    pub contact: Contact,
    /// Whether the last report has its health. [`Seen::checks`] says more.
    pub has_health: bool,
    /// What the last report shows besides the state.
    pub seen: Seen,
    /// The [version](crate::target_report::CachedReport::version) of the report that the state is based on.
    pub report: Option<i64>,
    /// What the Target knows from earlier Releases of the workload.
    pub baseline: Baseline,
    /// What the Target would read now, if its revision has values per cluster.
    pub fresh: Option<Fresh>,
    /// The [rank](crate::release::CachedRelease::rank) of the Release by which the Target has decided.
    pub rank: u32,
}

/// What the revision of a Target would read from its present labels and userdata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fresh {
    /// The [fingerprint](CachedTarget::inputs) of these.
    pub inputs: u64,
    /// The values that it would take from them, as JSON.
    pub values: Option<Arc<str>>,
    /// Whether that would change the values of the workload.
    pub is_edited: bool,
}

/// What a report shows about a release, besides its state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Whether the cluster has begun to install the content. Until then, the content is the cause of nothing.
    pub is_tried: bool,
    /// What its health is based on.
    pub checks: Checks,
    /// The end of an outage that no report has shown.
    pub recovered_at: Option<Timestamp>,
    /// The last crashes of the content.
    pub restarts: Option<Box<Restarts>>,
    /// What the content consists of, once it is installed.
    pub contents: Option<Contents>,
    /// What the Release consisted of before its last change.
    pub earlier_contents: Option<Contents>,
    /// The failure of earlier content that the cluster still has, as on a suspended Target, or at the start of an undo.
    pub kept_failure: Option<Arc<str>>,
}

/// What the health of a release is based on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Checks {
    /// The report has none. Only an installed release has one, and only from a reporter that may read it.
    #[default]
    Unreported,
    /// The release has no workload.
    Nothing,
    /// Its workloads.
    Workloads,
}

impl Seen {
    /// Returns what the report in `facts` shows.
    pub fn of(Facts { pushed, standstill, evidence, chart, .. }: Facts<'_>) -> Self {
        let Some((evidence, chart)) = evidence.zip(chart) else { return Self::default() };
        let is_tried = evidence.is_about(chart, pushed);
        let is_suspended = pushed.is_none() && standstill == Some(&State::Suspended);
        let subject =
            if is_suspended { "The Target is suspended, and its earlier chart" } else { "Its earlier chart" };
        let checks = match chart.health {
            Health::Unreported => Checks::Unreported,
            Health::NothingChecked => Checks::Nothing,
            Health::Healthy | Health::Unhealthy(_) => Checks::Workloads,
        };
        Self {
            is_tried,
            checks,
            recovered_at: chart.recovered_at.filter(|_| is_tried),
            restarts: chart.restarts.clone().filter(|_| is_tried),
            contents: chart.contents.filter(|_| evidence.of_chart(chart, pushed) == ChartState::Installed),
            earlier_contents: None,
            kept_failure: (!is_tried && chart.has_failed(evidence.now))
                .then(|| chart.describe_problem(subject).into()),
        }
    }
}

/// What a Target runs is the baseline of a Release, whichever Release has put it there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Baseline {
    /// Whether the Target keeps a running workload, because the first revision has passed no stages.
    pub awaits_stages: bool,
    /// `NAME:VERSION` of the chart that an earlier Release has installed, while no revision is stable.
    pub replaces: Option<String>,
    /// The withdrawn versions in the workload's entry that the Release has no record of.
    pub withdrawn: Vec<WithdrawnVersion>,
    /// The stable revision, if it comes from a backup, and the Target has got a revision since that the Release does not know.
    pub outdated: Option<String>,
    /// How the workload compares with the open revision.
    pub finding: Finding,
    /// With a finding: the second at which the Target has had its binding for the removal delay.
    pub settled_at: i64,
}

/// How a Target's workload compares with the open revision of a Release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Finding {
    /// Only a batch may bring the revision, or the Target does not know yet what its cluster runs.
    #[default]
    Differs,
    /// The Target is outdated, holds the Release as `Restored`, or has yet to confirm the match in a chart.
    Undecided,
    /// The Target has found the same content running.
    Runs,
    /// The Target has got the revision from this management cluster.
    Given,
    /// The Target has no such workload, and no stop can be the reason.
    Joins,
}

/// How far a Release has come on a Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// The Target does not accept the Release, for this cause.
    Refused(Arc<str>),
    /// The Target holds the Release, because its content has this fault.
    Blocked(Arc<str>),
    /// The Target gets no chart with this content, for this cause, which says nothing about the content.
    Stopped(Arc<str>),
    /// It waits for a dependency, a stage, another Release, or a person who replaces its Pods.
    Waiting(Arc<str>),
    /// The cluster cannot install it, for this cause, which says nothing about the content.
    Obstructed(Arc<str>),
    /// The Target is suspended, and has no chart with this content.
    Suspended,
    /// Its charts are on their way to the registry.
    Rendering,
    /// Its charts are in the registry, and the Target has no report.
    Rendered,
    /// The cluster is behind.
    Installing,
    /// The cluster runs it, and reports nothing unhealthy.
    Installed,
    /// Its Pods are not ready. If that lasts, it has failed.
    Unhealthy(Arc<str>),
    /// Too many of its Pods are missing, through no fault of theirs.
    Degraded(Arc<str>),
    /// It fails on the cluster, or stays unhealthy.
    Failed(Arc<str>),
    /// Its charts are in the registry, and no report says what runs.
    Silent(Silence),
}

/// Whether a cluster reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// Its Target has no report, and expects none.
    None,
    /// Its report does not count.
    Lost(Silence),
    /// Its report counts.
    Live,
}

impl Contact {
    /// Returns whether the cluster of `target` reports at the time `now`.
    pub fn of(cache: &Cache, target: &CachedTarget, now: Timestamp) -> Self {
        match cache.reports.get(&target.meta.name) {
            Some(report) => standing(report, target, now).map_or_else(Self::Lost, |_| Self::Live),
            None if target.had_reported => Self::Lost(Silence::UsedToReport),
            None => Self::None,
        }
    }

    /// Returns whether the cluster [has stopped](Silence::has_stopped) to report.
    pub fn has_stopped(self) -> bool {
        matches!(self, Self::Lost(silence) if silence.has_stopped())
    }
}

/// The number in `status.targets` of a Release to which a Target adds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    /// It runs the current content.
    Installed,
    /// It is behind.
    Installing,
    /// The current content fails there.
    Failed,
    /// It is silent, or has no report.
    Unknown,
}

impl Delivery {
    /// Returns it with what the report in `facts` shows.
    pub(crate) fn with_seen(self, facts: Facts<'_>) -> Self {
        let seen = Seen::of(facts);
        Self { has_health: seen.checks != Checks::Unreported, seen, ..self }
    }

    /// Returns whether an edit of the Target waits for its turn.
    pub fn is_edited(&self) -> bool {
        self.fresh.as_ref().is_some_and(|it| it.is_edited)
    }

    /// Returns how far the content with the id `wanted` has come. A success or failure of other content does not count.
    pub fn towards(&self, wanted: Option<&str>) -> State {
        match &self.state {
            State::Refused(_)
            | State::Blocked(_)
            | State::Stopped(_)
            | State::Waiting(_)
            | State::Suspended => self.state.clone(),
            state if self.content.as_deref() == wanted => state.clone(),
            _ => State::Rendering,
        }
    }

    /// Returns whether the Target is known not to have its content yet.
    pub fn is_behind(&self) -> bool {
        !self.is_pushed || matches!(self.state, State::Installing | State::Waiting(_) | State::Obstructed(_))
    }

    /// Returns how the Release counts this Target, if its current content has the id `wanted`.
    pub fn count(&self, wanted: Option<&str>) -> Count {
        match self.towards(wanted) {
            State::Installed if !self.is_edited() => Count::Installed,
            State::Failed(_) | State::Obstructed(_) => Count::Failed,
            State::Suspended if self.seen.kept_failure.is_some() => Count::Failed,
            _ if self.contact == Contact::Live => Count::Installing,
            _ => Count::Unknown,
        }
    }

    /// Returns the state that keeps the content with the id `wanted` from passing `gate`, or `None` if it has passed.
    pub fn before(&self, gate: Gate, wanted: &str) -> Option<State> {
        match (gate, self.towards(Some(wanted))) {
            (_, failed @ State::Failed(_)) if self.is_pushed => Some(failed),
            (_, crashed @ State::Unhealthy(_)) if self.seen.restarts.is_some() => Some(crashed),
            (Gate::Rendered, _) if self.is_pushed && self.content.as_deref() == Some(wanted) => None,
            (Gate::Rendered, State::Failed(_) | State::Obstructed(_)) => Some(State::Rendering),
            (_, State::Installed) => None,
            (_, state) => Some(state),
        }
    }
}

/// A release chart in the last pushed bootstrap chart.
#[derive(Clone, Copy, Debug)]
pub struct Pushed {
    /// The digest of the release chart.
    pub digest: PayloadHash,
    /// Since when that chart has been the current one. After a revert, an earlier report has the same digest.
    pub since: Option<Timestamp>,
    /// Whether the Release has `valuesFromTarget`. These change with the bootstrap chart, while the digest stays.
    pub takes_values: bool,
}

/// A report, beside the last pushed bootstrap chart of its Target.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// The report.
    pub report: &'a Observation,
    /// The digest of the bootstrap chart, if it is known.
    pub bootstrap: Option<PayloadHash>,
    /// When that chart was pushed, if it is known.
    pub pushed_at: Option<Timestamp>,
    /// Whether any bootstrap chart was pushed. Until then, Flux fails to find one.
    pub has_chart: bool,
    /// The time of the comparison.
    pub now: Timestamp,
}

/// Returns the state of the chart with the digest `wanted`. A state only counts for the digest that it describes.
fn compare(chart: &Chart, wanted: Option<PayloadHash>) -> ChartState {
    let is_wanted = wanted.is_some() && chart.subject() == wanted;
    match chart.state {
        ChartState::Installed if is_wanted && chart.installed == wanted => chart.state,
        // A failure without a digest, such as a missing Flux, applies to every version.
        ChartState::Failed | ChartState::FetchFailed if is_wanted || chart.subject().is_none() => chart.state,
        ChartState::Suspended | ChartState::Edited => chart.state,
        _ => ChartState::Installing,
    }
}

impl Evidence<'_> {
    /// Returns whether the cluster has installed the bootstrap chart, and Flux has nothing left to do for it.
    pub fn runs_bootstrap(&self) -> bool {
        compare(&self.report.bootstrap, self.bootstrap) == ChartState::Installed
    }

    /// Returns whether the cluster has installed this bootstrap chart last.
    pub fn has_bootstrap(&self) -> bool {
        self.bootstrap.is_some() && self.report.bootstrap.installed == self.bootstrap
    }

    /// Returns why the cluster cannot install the bootstrap chart.
    pub fn obstacle(&self) -> Option<String> {
        let chart = &self.report.bootstrap;
        // A cluster that cannot fetch its bootstrap charts gets no later version either.
        let fails = compare(chart, self.bootstrap).is_problem() || chart.state == ChartState::FetchFailed;
        (fails && self.has_chart && !self.has_missed_push())
            .then(|| chart.describe_problem("The bootstrap chart"))
    }

    /// Returns whether the cluster has failed to fetch a bootstrap chart before the last one was pushed, which may end that.
    pub fn has_missed_push(&self) -> bool {
        let (chart, time) = (&self.report.bootstrap, Some(self.report.time()));
        // Times are whole seconds. In the second of the first push, the failure of a new cluster is no news.
        let is_earlier = time < self.pushed_at || time == self.pushed_at && self.report.version == 0;
        // No push repairs a login. But until the first one, many registries refuse all who ask for the repository.
        let is_locked_out = chart.lacks_login && self.report.version > 0;
        chart.state == ChartState::FetchFailed && is_earlier && !is_locked_out && !self.has_bootstrap()
    }

    /// Returns the digest that a release's entry must have, and whether the report is older than that chart.
    fn wanted(&self, chart: &Chart, pushed: Option<Pushed>) -> (Option<PayloadHash>, bool) {
        let has_bootstrap = self.has_bootstrap();
        let pushed = pushed.filter(|it| has_bootstrap || !(it.takes_values || chart.has_target_values));
        (
            pushed.map(|it| it.digest),
            !has_bootstrap && Some(self.report.time()) < pushed.and_then(|it| it.since),
        )
    }

    /// Returns whether `chart`, the entry of a release in the report, describes the chart that was pushed.
    fn is_about(&self, chart: &Chart, pushed: Option<Pushed>) -> bool {
        let (wanted, is_earlier) = self.wanted(chart, pushed);
        wanted.is_some() && chart.subject() == wanted && !is_earlier
    }

    /// Returns the state of a release's own chart. `chart` is its entry in the report.
    pub fn of_chart(&self, chart: &Chart, pushed: Option<Pushed>) -> ChartState {
        let (wanted, is_earlier) = self.wanted(chart, pushed);
        match compare(chart, wanted) {
            ChartState::Installed | ChartState::FetchFailed if is_earlier => ChartState::Installing,
            ChartState::Failed if is_earlier && chart.subject().is_none() => ChartState::Installing,
            state => state,
        }
    }

    /// Returns the state that the entry `chart` decides by itself: a result, or a trouble of its Pods.
    fn of_entry(&self, chart: &Chart, pushed: Option<Pushed>) -> Option<State> {
        use ChartState::{Edited, Failed, FetchFailed, Installed, Installing, Suspended};
        use TroubleKind::{Degraded, Failing, NotUpdated, Starting};
        let trouble = chart.trouble().filter(|_| self.is_about(chart, pushed));
        let has_lasted = trouble.is_some_and(|it| it.has_lasted(self.now));
        let state: fn(Arc<str>) -> State = match (self.of_chart(chart, pushed), trouble.map(|it| it.kind)) {
            (Installed, None) => return Some(State::Installed),
            (Installing, None) => return None,
            (Installed, Some(Failing)) if has_lasted => State::Failed,
            (Installed | Installing, Some(Failing | Starting)) => State::Unhealthy,
            (Installed | Installing, Some(NotUpdated)) => State::Waiting,
            (Installed | Installing, Some(Degraded)) => State::Degraded,
            (Suspended | Edited, _) | (Failed, Some(NotUpdated | Degraded)) => State::Obstructed,
            (Failed, _) if chart.lacks_variant || chart.lacks_namespace || chart.is_invalid => {
                State::Obstructed
            }
            (Failed | FetchFailed, _) => State::Failed,
        };
        Some(state(chart.describe_problem("It").into()))
    }

    /// Returns what the report says about a release. `chart` is its entry in the report.
    fn of_release(&self, chart: Option<&Chart>, pushed: Option<Pushed>) -> State {
        match chart.map(|chart| (chart, self.of_entry(chart, pushed))) {
            Some((_, Some(state))) => state,
            Some((chart, _))
                if let Some(dependency) = &chart.waits_for
                    && pushed.is_some_and(|it| chart.subject() == Some(it.digest)) =>
            {
                State::Waiting(format!("It waits for its dependency {dependency}").into())
            }
            // A failed poll keeps nothing from a cluster that has the last bootstrap chart.
            _ if self.has_bootstrap() && self.report.bootstrap.state == ChartState::FetchFailed => {
                State::Installing
            }
            _ => self.obstacle().map_or(State::Installing, |why| State::Obstructed(why.into())),
        }
    }
}

/// What is known about a release that a Target accepts.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Its chart, if the last pushed bootstrap chart has the current content.
    pub pushed: Option<Pushed>,
    /// Why the Target makes no new chart for it, if that is so.
    pub standstill: Option<&'a State>,
    /// Whether the cluster reports.
    pub contact: Contact,
    /// The last report of the cluster, however old it is.
    pub evidence: Option<Evidence<'a>>,
    /// The entry of the release in that report.
    pub chart: Option<&'a Chart>,
}

impl State {
    /// Returns the state of an accepted release.
    pub fn of(Facts { pushed, standstill, contact, evidence, chart }: Facts<'_>) -> Self {
        if let Some(standstill) = standstill.filter(|_| pushed.is_none()) {
            return standstill.clone();
        }
        match (evidence.map(|it| it.of_release(chart, pushed)), contact) {
            // A failure still counts after the cluster has fallen silent, because it may be the cause.
            (Some(failed @ (Self::Failed(_) | Self::Obstructed(_))), _) => failed,
            _ if pushed.is_none() => Self::Rendering,
            (_, Contact::Lost(silence)) => Self::Silent(silence),
            (Some(reported), Contact::Live) => reported,
            _ => Self::Rendered,
        }
    }
}

#[cfg(test)]
mod tests {
    use ChartState::{Edited, Failed, FetchFailed, Installed, Installing, Suspended};
    use serde_json::json;

    use super::*;

    /// A chart with digests that are digits; 0 is none.
    fn chart(state: ChartState, installed: u8, attempted: u8) -> serde_json::Value {
        let digest = |digit| (digit > 0).then(|| format!("sha256:{}", format!("0{digit}").repeat(32)));
        json!({ "name": "web", "state": state, "digest": digest(installed), "attemptedDigest": digest(attempted) })
    }

    fn observed(bootstrap: serde_json::Value, release: serde_json::Value) -> Observation {
        let spec = json!({
            "observedAt": "1970-01-01T00:00:10Z", "reporter": "agent", "bootstrap": bootstrap, "releases": [release],
        });
        Observation::of(&serde_json::from_value(spec).unwrap()).unwrap()
    }

    /// The release chart has the digest 2, and the bootstrap chart 4.
    const PUSHED: Pushed = Pushed { digest: PayloadHash([2; 32]), since: None, takes_values: false };

    fn facts(report: &Observation) -> Facts<'_> {
        let (bootstrap, now) = (Some(PayloadHash([4; 32])), report.observed_at);
        let evidence = Some(Evidence { report, bootstrap, pushed_at: None, has_chart: true, now });
        let chart = report.releases.first();
        Facts { pushed: Some(PUSHED), standstill: None, contact: Contact::Live, evidence, chart }
    }

    fn word(facts: Facts<'_>) -> String {
        format!("{:?}", State::of(facts)).split('(').next().unwrap().to_owned()
    }

    #[test]
    fn a_state_only_counts_for_the_digest_that_it_describes() {
        for (state, installed, attempted, expected) in [
            (Installed, 2, 0, "Installed"),
            (Installed, 1, 0, "Installing"),
            (Installed, 2, 1, "Installing"),
            (Installed, 1, 2, "Installing"),
            (Installed, 0, 0, "Installing"),
            (Installing, 2, 0, "Installing"),
            (Failed, 2, 0, "Failed"),
            (Failed, 1, 2, "Failed"),
            (Failed, 1, 0, "Installing"),
            (Failed, 0, 0, "Failed"),
            (Suspended, 1, 0, "Obstructed"),
            (Edited, 2, 0, "Obstructed"),
        ] {
            let report = observed(chart(Installed, 4, 0), chart(state, installed, attempted));
            assert_eq!(word(facts(&report)), expected, "{state:?} {installed} {attempted}");
        }
    }

    #[test]
    fn a_delivery_has_health_if_its_report_has() {
        for (health, expected) in [(json!(null), false), (json!({ "state": "Healthy" }), true)] {
            let mut release = chart(Installed, 2, 0);
            release["health"] = health;
            let delivery = Delivery {
                release: ObjectName::new("fleet", "web"),
                content: None,
                state: State::Installed,
                is_pushed: true,
                since: None,
                contact: Contact::Live,
                has_health: !expected,
                seen: Seen::default(),
                report: None,
                baseline: Baseline::default(),
                fresh: None,
                rank: 0,
            };
            let report = observed(chart(Installed, 4, 0), release);
            assert_eq!(delivery.with_seen(facts(&report)).has_health, expected);
        }
    }

    #[test]
    fn a_missing_variant_is_no_fault_of_the_content() {
        for (message, expected) in
            [("error at (a.yaml:1): NoSuchVariant: The chart", "Obstructed"), ("a variant", "Failed")]
        {
            let mut release = chart(Failed, 1, 2);
            release["message"] = message.into();
            assert_eq!(word(facts(&observed(chart(Installed, 4, 0), release))), expected, "{message}");
        }
    }

    #[test]
    fn an_unhealthy_release_of_an_older_agent_is_not_done_and_fails_after_30_seconds() {
        let unhealthy =
            |since| json!({ "state": "Unhealthy", "since": Timestamp::from_second(since).unwrap() });
        for (health, installed, now, expected) in [
            (json!(null), 2, 99, "Installed"),
            (json!({ "state": "Healthy" }), 2, 99, "Installed"),
            (unhealthy(0), 2, 29, "Unhealthy"),
            (unhealthy(0), 2, 30, "Failed"),
            (unhealthy(0), 1, 30, "Installing"),
            // The report has the time 10.
            (unhealthy(500), 2, 40, "Failed"),
            (json!({ "state": "Unhealthy" }), 2, 39, "Unhealthy"),
            (json!({ "state": "Unhealthy" }), 2, 40, "Failed"),
        ] {
            let mut release = chart(Installed, installed, 0);
            release["health"] = health.clone();
            let report = observed(chart(Installed, 4, 0), release);
            let now = Timestamp::from_second(now).unwrap();
            let evidence = facts(&report).evidence.map(|it| Evidence { now, ..it });
            assert_eq!(word(Facts { evidence, ..facts(&report) }), expected, "{health} {installed} {now}");
        }
    }

    #[test]
    fn only_a_lasting_fault_of_its_own_pods_fails_a_release() {
        for (state, attempted, reason, expected) in [
            (Installed, 0, "Failing", "Failed"),
            (Installed, 0, "Unavailable", "Failed"),
            (Installed, 0, "Later", "Failed"),
            (Installed, 0, "Starting", "Unhealthy"),
            (Installed, 0, "NotUpdated", "Waiting"),
            (Installed, 0, "Degraded", "Degraded"),
            (Installing, 0, "Failing", "Unhealthy"),
            (Installing, 1, "Failing", "Installing"),
            (Installing, 0, "Degraded", "Degraded"),
            (Failed, 0, "Failing", "Failed"),
            (Failed, 0, "Degraded", "Obstructed"),
            (Failed, 0, "NotUpdated", "Obstructed"),
        ] {
            let mut release = chart(state, 2, attempted);
            release["health"] =
                json!({ "state": "Unhealthy", "reason": reason, "since": "1969-12-31T23:00:00Z" });
            let report = observed(chart(Installed, 4, 0), release);
            assert_eq!(word(facts(&report)), expected, "{state:?} {attempted} {reason}");
        }
    }

    #[test]
    fn a_failure_to_fetch_says_nothing_about_a_chart_that_was_pushed_later() {
        for (bootstrap, release, second, expected) in [
            (FetchFailed, chart(Installed, 1, 0), 9, "Obstructed"),
            (FetchFailed, chart(Installed, 1, 0), 11, "Installing"),
            (Installed, chart(FetchFailed, 1, 2), 9, "Failed"),
            (Installed, chart(FetchFailed, 1, 2), 11, "Installing"),
            (Installed, chart(Failed, 0, 0), 11, "Installing"),
            (Installed, chart(Failed, 2, 0), 11, "Failed"),
        ] {
            let (report, since) =
                (observed(chart(bootstrap, 3, 0), release), Timestamp::from_second(second).ok());
            let evidence = facts(&report).evidence.map(|it| Evidence { pushed_at: since, ..it });
            let found = word(Facts { evidence, pushed: Some(Pushed { since, ..PUSHED }), ..facts(&report) });
            assert_eq!(found, expected, "{report:?} {second}");
        }
    }

    #[test]
    fn a_later_push_does_not_end_a_refused_login_unless_the_cluster_is_new() {
        for (message, version, expected) in [
            ("GET r.example: UNAUTHORIZED: who are you", 3, "Obstructed"),
            ("GET r.example: UNAUTHORIZED: who are you", 0, "Installing"),
            ("GET r.example: NAME_UNKNOWN: no such repository", 3, "Installing"),
        ] {
            let mut bootstrap = chart(FetchFailed, 3, 0);
            bootstrap["message"] = message.into();
            let report = Observation { version, ..observed(bootstrap, chart(Installed, 1, 0)) };
            let pushed_at = Timestamp::from_second(11).ok();
            let evidence = facts(&report).evidence.map(|it| Evidence { pushed_at, ..it });
            assert_eq!(word(Facts { evidence, ..facts(&report) }), expected, "{message} {version}");
        }
    }

    #[test]
    fn a_release_that_is_behind_is_obstructed_if_the_cluster_cannot_install_the_bootstrap_chart() {
        for (bootstrap, installed, expected) in [
            (chart(Failed, 3, 4), 1, "Obstructed"),
            (chart(Failed, 3, 4), 2, "Installed"),
            (chart(Failed, 3, 0), 1, "Installing"),
            (chart(FetchFailed, 3, 0), 1, "Obstructed"),
            (chart(FetchFailed, 3, 0), 2, "Installed"),
            (chart(FetchFailed, 4, 0), 1, "Installing"),
        ] {
            assert_eq!(word(facts(&observed(bootstrap, chart(Installed, installed, 0)))), expected);
        }
    }

    #[test]
    fn a_report_of_an_earlier_bootstrap_chart_shows_neither_a_revert_nor_values_from_the_target() {
        let reverted = Pushed { since: Timestamp::from_second(11).ok(), ..PUSHED };
        let with_values = Pushed { takes_values: true, ..PUSHED };
        for (pushed, bootstrap, expected) in [
            (PUSHED, 3, "Installed"),
            (reverted, 3, "Installing"),
            (reverted, 4, "Installed"),
            (with_values, 3, "Installing"),
            (with_values, 4, "Installed"),
        ] {
            let report = observed(chart(Installed, bootstrap, 0), chart(Installed, 2, 0));
            assert_eq!(word(Facts { pushed: Some(pushed), ..facts(&report) }), expected, "{pushed:?}");
        }
    }

    #[test]
    fn silence_is_no_success_and_a_standstill_only_affects_what_is_not_pushed() {
        let [good, bad] = [Installed, Failed].map(|it| observed(chart(Installed, 4, 0), chart(it, 2, 0)));
        let (lost, standstill) = (Contact::Lost(Silence::NeverReported), Some(&State::Suspended));
        for (facts, expected) in [
            (Facts { contact: lost, ..facts(&good) }, "Silent"),
            (Facts { contact: lost, ..facts(&bad) }, "Failed"),
            (Facts { contact: Contact::None, evidence: None, ..facts(&good) }, "Rendered"),
            (Facts { pushed: None, ..facts(&good) }, "Rendering"),
            (Facts { pushed: None, ..facts(&bad) }, "Rendering"),
            (Facts { standstill, ..facts(&good) }, "Installed"),
            (Facts { standstill, pushed: None, ..facts(&good) }, "Suspended"),
        ] {
            assert_eq!(word(facts), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_failure_of_the_earlier_chart_counts_until_the_cluster_tries_the_next_one() {
        let suspended = Some(&State::Suspended);
        for (state, standstill, expected) in
            [(Failed, suspended, true), (Installed, suspended, false), (Failed, None, true)]
        {
            let report = observed(chart(Installed, 4, 0), chart(state, 1, 0));
            let seen = Seen::of(Facts { standstill, pushed: None, ..facts(&report) });
            assert_eq!(seen.kept_failure.is_some(), expected, "{state:?} {standstill:?}");
        }
        let report = observed(chart(Installed, 4, 0), chart(Failed, 1, 2));
        assert_eq!(Seen::of(facts(&report)).kept_failure, None);
    }

    #[test]
    fn gates_and_counts_only_take_the_state_of_the_wanted_content() {
        let failed = || State::Failed("why".into());
        for (state, is_pushed, wanted, passes, count) in [
            (State::Installed, true, "new", [true, true], Count::Installed),
            (State::Installed, true, "newer", [false, false], Count::Installing),
            (State::Installing, true, "new", [true, false], Count::Installing),
            (State::Unhealthy("why".into()), true, "new", [true, false], Count::Installing),
            (failed(), true, "new", [false, false], Count::Failed),
            (State::Obstructed("why".into()), true, "new", [true, false], Count::Failed),
            (failed(), true, "newer", [false, false], Count::Installing),
            (failed(), false, "new", [false, false], Count::Failed),
        ] {
            let delivery = Delivery {
                release: ObjectName::new("fleet", "web"),
                content: Some("new".into()),
                state,
                is_pushed,
                since: None,
                contact: Contact::Live,
                has_health: false,
                seen: Seen::default(),
                report: Some(1),
                baseline: Baseline::default(),
                fresh: None,
                rank: 0,
            };
            let found = [Gate::Rendered, Gate::Installed].map(|gate| delivery.before(gate, wanted).is_none());
            assert_eq!((found, delivery.count(Some(wanted))), (passes, count), "{delivery:?} {wanted}");
            if let State::Unhealthy(_) = delivery.state {
                let restarts = Restarts::of(&solar_api::Restarts { times: vec![1], ..Default::default() });
                let seen = Seen { restarts: restarts.map(Box::new), ..Seen::default() };
                assert!(
                    Delivery { seen, ..delivery }.before(Gate::Rendered, wanted).is_some(),
                    "a crash counts"
                );
            }
        }
    }
}
