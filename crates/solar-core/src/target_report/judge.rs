//! Compares a report with the current charts of its Target. A state only counts for the digest that it describes.

use std::collections::BTreeMap;

use jiff::Timestamp;
use solar_api::ChartState;
use solar_api::conditions::installed::{FAILED, INSTALLING, TYPE, UP_TO_DATE};

use super::cached::{Chart, Observation};
use crate::condition::Wanted;
use crate::hash::PayloadHash;
use crate::object::ObjectName;

/// The state of the current version of a chart on one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It runs.
    Installed,
    /// The cluster is behind.
    Installing,
    /// It fails, or was suspended or edited.
    Failed,
    /// The cluster is silent.
    Unknown,
}

/// What a cluster should run.
#[derive(Clone, Debug, Default)]
pub struct Expected<'a> {
    /// Whether any bootstrap chart was pushed. Until then, Flux fails to find one.
    pub has_chart: bool,
    /// The version and digest of the bootstrap chart, if it has the current input.
    pub bootstrap: Option<(i64, PayloadHash)>,
    /// The accepted Releases by unique name.
    pub releases: BTreeMap<&'a str, ExpectedRelease<'a>>,
}

/// A Release that a cluster should run.
#[derive(Clone, Debug)]
pub struct ExpectedRelease<'a> {
    /// The Release.
    pub name: &'a ObjectName,
    /// The digest of its chart, if that has the current input.
    pub digest: Option<PayloadHash>,
    /// Since when that chart has been the current one. After a revert, an earlier report has the same digest.
    pub since: Option<Timestamp>,
    /// Whether it has `valuesFromTarget`.
    pub takes_values: bool,
}

impl Chart {
    /// Returns the state of the chart with the digest `wanted`.
    pub fn progress(&self, wanted: Option<PayloadHash>) -> Progress {
        let is_wanted = wanted.is_some() && self.subject() == wanted;
        match self.state {
            ChartState::Installed if is_wanted && self.installed == wanted => Progress::Installed,
            // A failure without a digest, such as a missing Flux, applies to every version.
            ChartState::Failed | ChartState::FetchFailed if is_wanted || self.subject().is_none() => {
                Progress::Failed
            }
            ChartState::Suspended | ChartState::Edited => Progress::Failed,
            _ => Progress::Installing,
        }
    }

    /// Returns the digest `wanted`, unless the state may describe other values from the Target. Those change with the
    /// bootstrap chart, while the digest stays.
    pub(crate) fn comparable(
        &self,
        wanted: Option<PayloadHash>,
        takes_values: bool,
        has_bootstrap: bool,
    ) -> Option<PayloadHash> {
        wanted.filter(|_| has_bootstrap || !(takes_values || self.has_target_values))
    }

    pub(crate) fn describe_problem(&self, what: &str) -> String {
        let predicate = match self.state {
            ChartState::Suspended => "is suspended",
            ChartState::Edited => "was edited",
            ChartState::FetchFailed => "cannot be fetched",
            _ => "fails",
        };
        let why = self.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
        format!("{what} {predicate} on the cluster{why}")
    }
}

impl Observation {
    /// Returns whether the cluster cannot install the bootstrap chart with the digest `wanted`.
    pub(crate) fn is_blocked(&self, wanted: Option<PayloadHash>) -> bool {
        // A cluster that cannot fetch its bootstrap charts gets no later version either.
        self.bootstrap.progress(wanted) == Progress::Failed || self.bootstrap.state == ChartState::FetchFailed
    }
}

impl Expected<'_> {
    fn is_blocked(&self, report: &Observation) -> bool {
        self.has_chart && report.is_blocked(self.bootstrap.map(|(_, digest)| digest))
    }

    fn has_bootstrap(&self, report: &Observation) -> bool {
        self.bootstrap.is_some_and(|(_, digest)| report.bootstrap.installed == Some(digest))
    }

    fn of_release(&self, report: &Observation, release: &ExpectedRelease<'_>, chart: &Chart) -> Progress {
        chart.progress(chart.comparable(release.digest, release.takes_values, self.has_bootstrap(report)))
    }

    /// Returns the state of each accepted Release, by unique name.
    pub fn progress(&self, report: &Observation) -> BTreeMap<&str, Progress> {
        let reported: BTreeMap<&str, &Chart> = report.releases.iter().map(|it| (&*it.name, it)).collect();
        let has_bootstrap = self.has_bootstrap(report);
        let progress = |name, release: &ExpectedRelease<'_>| match reported
            .get(name)
            .map(|it| self.of_release(report, release, it))
        {
            Some(Progress::Installed) if !has_bootstrap && Some(report.time()) < release.since => {
                Progress::Installing
            }
            progress => progress.unwrap_or(Progress::Installing),
        };
        let is_blocked = self.is_blocked(report);
        let progress = |name, release| match progress(name, release) {
            Progress::Installing if is_blocked => Progress::Failed,
            progress => progress,
        };
        self.releases.iter().map(|(name, release)| (*name, progress(*name, release))).collect()
    }

    /// Returns the condition `Installed`. The cluster has been behind `since` then, if it is.
    ///
    /// The message does not follow the progress of single Releases, because each step would cost a write.
    pub fn judge(&self, report: &Observation, since: Timestamp) -> Wanted {
        let bootstrap = report.bootstrap.progress(self.bootstrap.map(|(_, digest)| digest));
        let mut problems = Vec::new();
        if self.is_blocked(report) {
            problems.push(report.bootstrap.describe_problem("The bootstrap chart"));
        }
        for chart in &report.releases {
            match self.releases.get(&*chart.name) {
                Some(release) if self.of_release(report, release, chart) == Progress::Failed => {
                    problems.push(chart.describe_problem(&format!("Release {}", release.name)));
                }
                None if bootstrap == Progress::Installed && chart.state.is_problem() => {
                    problems.push(chart.describe_problem(&format!("The unbound release {}", chart.name)));
                }
                _ => {}
            }
        }
        match &problems[..] {
            [] => {}
            [only] => return Wanted::no(TYPE, FAILED, only),
            [first, more @ ..] => {
                return Wanted::no(
                    TYPE,
                    FAILED,
                    format!("{} charts have a problem. {first}", more.len() + 1),
                );
            }
        }
        let is_complete = bootstrap == Progress::Installed
            && report.releases.len() == self.releases.len()
            && self.progress(report).values().all(|progress| *progress == Progress::Installed);
        let runs = match report.version {
            ..=0 => "no bootstrap chart".to_owned(),
            version => format!("bootstrap version {version}"),
        };
        let message = match self.bootstrap {
            Some((version, _)) if is_complete => {
                return Wanted::yes(
                    TYPE,
                    UP_TO_DATE,
                    format!("The cluster runs bootstrap version {version}"),
                );
            }
            Some((version, digest)) if report.bootstrap.installed == Some(digest) => {
                let waiting = report.releases.iter().find_map(|chart| {
                    Some((self.releases.get(&*chart.name)?.name, chart.waits_for.as_ref()?))
                });
                let activity = match waiting {
                    Some((release, dependency)) => {
                        format!("Release {release} waits for its dependency {dependency}")
                    }
                    None => "installs or removes Releases".to_owned(),
                };
                format!("The cluster has bootstrap version {version}, and {activity}")
            }
            Some((version, _)) => format!("The cluster has {runs}, but version {version} is the current one"),
            None if !self.has_chart && self.releases.is_empty() => {
                "The Target has no Release to install".to_owned()
            }
            None => format!("The cluster has {runs}, and no chart has the current Releases yet"),
        };
        Wanted::no(TYPE, INSTALLING, format!("{message}; behind since {since}"))
    }
}

#[cfg(test)]
mod tests {
    use ChartState::{Edited, Failed, FetchFailed, Installed, Installing, Suspended};

    use super::*;

    /// A chart with digests that are numbers; 0 is none.
    fn chart(name: &str, state: ChartState, installed: u8, attempted: u8) -> Chart {
        let digest = |number| (number > 0).then_some(PayloadHash([number; 32]));
        Chart {
            name: name.into(),
            state,
            installed: digest(installed),
            attempted: digest(attempted),
            has_target_values: false,
            is_handed_over: false,
            waits_for: None,
            version: None,
            app_version: None,
            message: Some("why".into()),
        }
    }

    #[test]
    fn a_state_only_counts_for_the_digest_that_it_describes() {
        for (state, installed, attempted, expected) in [
            (Installed, 2, 0, Progress::Installed),
            (Installed, 1, 0, Progress::Installing),
            (Installed, 2, 1, Progress::Installing),
            (Installed, 1, 2, Progress::Installing),
            (Installed, 0, 0, Progress::Installing),
            (Installing, 2, 0, Progress::Installing),
            (Failed, 2, 0, Progress::Failed),
            (Failed, 1, 2, Progress::Failed),
            (Failed, 1, 0, Progress::Installing),
            (Failed, 0, 0, Progress::Failed),
            (Suspended, 1, 0, Progress::Failed),
            (Edited, 2, 0, Progress::Failed),
        ] {
            let progress = chart("web", state, installed, attempted).progress(Some(PayloadHash([2; 32])));
            assert_eq!(progress, expected, "{state:?} {installed} {attempted}");
        }
        assert_eq!(chart("web", Installed, 0, 0).progress(None), Progress::Installing);
    }

    #[test]
    fn a_cluster_is_up_to_date_if_it_runs_every_release_and_nothing_else() {
        let name = ObjectName::new("fleet", "web-1");
        let expected = Expected {
            has_chart: true,
            bootstrap: Some((4, PayloadHash([4; 32]))),
            releases: [(
                "web",
                ExpectedRelease {
                    name: &name,
                    digest: Some(PayloadHash([2; 32])),
                    since: None,
                    takes_values: false,
                },
            )]
            .into(),
        };
        let web = || chart("web", Installed, 2, 0);
        let installs = "Installing: The cluster has bootstrap version 4, and installs or removes Releases; behind since 1970-01-01T00:00:00Z";
        for (version, state, releases, said) in [
            (4, Installed, vec![web()], "UpToDate: The cluster runs bootstrap version 4"),
            (
                3,
                Installed,
                vec![web()],
                "Installing: The cluster has bootstrap version 3, but version 4 is the current one;",
            ),
            (3, Failed, vec![web()], "Installing: The cluster has bootstrap version 3,"),
            (4, Installed, vec![], installs),
            (4, Installed, vec![chart("other", Installed, 2, 0)], installs),
            (4, Installed, vec![web(), chart("other", Installing, 9, 0)], installs),
            (4, Installed, vec![chart("web", Failed, 1, 0)], installs),
            (
                4,
                Installed,
                vec![chart("web", Failed, 1, 2)],
                "Failed: Release fleet/web-1 fails on the cluster: why",
            ),
            (
                4,
                Installed,
                vec![web(), chart("old", Failed, 9, 0)],
                "Failed: The unbound release old fails on the cluster: why",
            ),
            (
                3,
                Suspended,
                vec![chart("web", Edited, 2, 0)],
                "Failed: 2 charts have a problem. The bootstrap chart is suspended on the cluster: why",
            ),
            (
                3,
                FetchFailed,
                vec![web()],
                "Failed: The bootstrap chart cannot be fetched on the cluster: why",
            ),
            (0, Failed, vec![], "Failed: The bootstrap chart fails on the cluster: why"),
        ] {
            let report = Observation {
                observed_at: Timestamp::UNIX_EPOCH,
                arrived_at: None,
                target_uid: None,
                version: version.into(),
                bootstrap: chart("bootstrap", state, version, 0),
                releases: releases.into(),
            };
            let Wanted { reason, message, .. } = expected.judge(&report, Timestamp::UNIX_EPOCH);
            assert!(format!("{reason}: {message}").starts_with(said), "{reason}: {message}, for {report:?}");
            let counted = expected.progress(&report)["web"];
            assert!(reason != FAILED || counted != Progress::Installing, "the Release hides it: {report:?}");
            let without_chart = Expected::default().judge(&report, Timestamp::UNIX_EPOCH);
            assert_eq!(without_chart.reason, INSTALLING, "{report:?}");
        }
    }
}
