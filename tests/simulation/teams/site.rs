//! The cluster of a Target: the model of Flux, with an agent that reports.

use bytes::Bytes;
use flux_model::{Charts, Cluster, Event, Reference, Workload};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use oci_embedded::RegistryStore;
use oci_registry::Digest;
use serde_json::{Value, json};
use solar_api::{ChartState, ReportedChart, TargetReport, TargetReportSpec};
use solar_controller::cli::dev::cluster::{StoredCharts, entry};
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;

/// The seconds after which an agent repeats its report.
const HEARTBEAT: i64 = 240;

/// Which version a cluster installs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// The highest.
    Follows,
    /// None, so that it skips versions.
    Offline,
    /// The earlier one with this index, because a person has pinned it.
    Pinned(usize),
    /// The earlier one with this index, because its registry has lost the later ones.
    Outdated(usize),
}

pub struct Site {
    pub name: &'static str,
    pub link: Link,
    pub cluster: Cluster,
    /// Each bootstrap chart that has been the highest.
    charts: Vec<(Digest, Bytes)>,
    /// The indexes of the chart that Flux has tried last, and of the installed one.
    tried: Option<usize>,
    installed: Option<usize>,
    /// The last report without its time, and the second in which it was sent.
    reported: Option<(TargetReportSpec, i64)>,
}

/// What has happened on a cluster.
pub struct News {
    pub events: Vec<Event>,
    /// Whether it was caused by a chart that has just been pushed, and the cluster ran the one before.
    pub is_prompt: bool,
}

/// Charts that are missing cannot be pulled, even those of workloads.
struct OnlyStored<'a>(StoredCharts<'a>);

impl Charts for OnlyStored<'_> {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        self.0.pull(url, reference)
    }

    fn workload_chart(&self, url: &str, reference: &Reference) -> Option<String> {
        if reference.digest.is_some() {
            self.0.metadata(url, reference, "name")
        } else {
            self.0.workload_chart(url, reference)
        }
    }
}

impl Site {
    pub fn new(name: &'static str) -> Self {
        let cluster = Cluster::default();
        Self {
            name,
            link: Link::Follows,
            cluster,
            charts: Vec::new(),
            tried: None,
            installed: None,
            reported: None,
        }
    }

    /// Returns the number of versions that it has been offered.
    pub fn versions(&self) -> usize {
        self.charts.len()
    }

    /// Returns the managed workload of this chart.
    pub fn workload(&self, chart: &str) -> Option<&Workload> {
        self.cluster.workloads().find(|workload| workload.chart == chart)
    }

    /// Lets Flux look at the registry, whose `tags` are given with their repositories.
    pub fn follow<'a>(
        &mut self,
        store: &RegistryStore,
        tags: impl Iterator<Item = (&'a (String, String), &'a Digest)>,
    ) -> News {
        let charts = StoredCharts(vec![store]);
        let repository = layout::bootstrap_repository(&ObjectName::new("fleet", self.name));
        let own = tags.filter(|((it, _), _)| *it == repository);
        let highest =
            own.filter_map(|((_, tag), digest)| Some((layout::parse_bootstrap_tag(tag)?, digest))).max();
        let was_current = self.installed == self.charts.len().checked_sub(1);
        if let Some((_, digest)) =
            highest.filter(|(_, it)| self.charts.last().is_none_or(|(last, _)| last != *it))
        {
            self.charts.push((digest.clone(), charts.chart(&repository, digest).unwrap()));
        }
        let wanted = match self.link {
            Link::Follows => self.charts.len().checked_sub(1),
            Link::Offline => None,
            Link::Pinned(at) | Link::Outdated(at) => Some(at),
        };
        let mut events = Vec::new();
        if let Some(at) = wanted.filter(|_| wanted != self.tried) {
            self.cluster.pin(matches!(self.link, Link::Pinned(_)));
            events = self.cluster.install(&self.charts[at].1, &OnlyStored(charts));
            self.tried = wanted;
            if self.cluster.refusal().is_none() {
                self.installed = wanted;
            }
        }
        News { events, is_prompt: was_current && self.link == Link::Follows }
    }

    pub fn set_link(&mut self, link: Link) {
        (self.link, self.tried) = (link, None);
    }

    /// Returns the TargetReport for `target`, if one is due. With `is_lost`, the management cluster has none.
    pub fn report(
        &mut self,
        target: &Value,
        is_lost: bool,
        now: Timestamp,
        fails: impl Fn(&Workload) -> bool,
    ) -> Option<Value> {
        let installed = self.installed.filter(|_| self.link != Link::Offline)?;
        let digest = |at: usize| self.charts[at].0.as_str().to_owned();
        let refused = self.tried.filter(|tried| *tried != installed);
        let bootstrap = ReportedChart {
            name: "bootstrap".to_owned(),
            state: if refused.is_some() { ChartState::Failed } else { ChartState::Installed },
            digest: Some(digest(installed)),
            attempted_digest: refused.map(digest),
            ..ReportedChart::default()
        };
        let report = TargetReportSpec {
            bootstrap_version: self.cluster.version()?.try_into().unwrap(),
            bootstrap: Some(bootstrap),
            releases: self
                .cluster
                .releases()
                .map(|release| entry(release, release.workload.is_some_and(&fails)))
                .collect(),
            template_version: Some(solar_core::charts::content::TEMPLATE_VERSION.into()),
            requested_at: serde_json::from_value(target["status"]["reportRequestTime"].clone()).unwrap(),
            target_uid: target["metadata"]["uid"].as_str().map(Into::into),
            ..TargetReportSpec::default()
        };
        let is_said =
            |(last, at): &(TargetReportSpec, i64)| *last == report && now.as_second() < at + HEARTBEAT;
        if !is_lost && self.reported.as_ref().is_some_and(is_said) {
            return None;
        }
        self.reported = Some((report.clone(), now.as_second()));
        let mut object =
            json!(TargetReport::new(self.name, TargetReportSpec { observed_at: Some(Time(now)), ..report }));
        object["metadata"]["namespace"] = "fleet".into();
        Some(object)
    }
}
