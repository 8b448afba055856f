//! Keeps the Targets, their reports and the versions of their bootstrap charts up to date.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt as _;
use futures::stream::{BoxStream, SelectAll};
use kube::core::ApiResource;
use kube::{Client, ResourceExt as _};
use solar_api::names::REPLACED_ANNOTATION;
use solar_api::{RenderArtifact, Target, TargetReport};
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;
use solar_core::target_report::CachedReport;
use solar_fleet::{Raw, Update, dynamic_api, patient_updates, set_entry};

use crate::facts::SeenTarget;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Target,
    TargetReport,
    RenderArtifact,
}

/// Which Targets an event concerns.
pub enum Changed {
    None,
    One(ObjectName),
    All,
}

pub struct Fleet {
    updates: SelectAll<BoxStream<'static, (Kind, Update)>>,
    /// The kinds that are not current, with the cause if a request has failed.
    outdated: BTreeMap<Kind, Option<String>>,
    /// The Targets that are not being deleted, or why they cannot be parsed.
    pub targets: BTreeMap<ObjectName, Result<SeenTarget, String>>,
    pub reports: BTreeMap<ObjectName, CachedReport>,
    /// The RenderArtifacts that leave their tags to another management cluster.
    pub marked: BTreeSet<ObjectName>,
    /// The bootstrap versions by chart path, and whether each is pushed. A deleted artifact stays, because its tag was no orphan.
    artifacts: BTreeMap<String, BTreeMap<i64, bool>>,
}

impl Fleet {
    /// Lists the objects in `namespace`, or in all namespaces.
    pub async fn read(client: &Client, namespace: Option<&str>) -> Result<Self, String> {
        let kinds = [
            (Kind::Target, ApiResource::erase::<Target>(&())),
            (Kind::TargetReport, ApiResource::erase::<TargetReport>(&())),
            (Kind::RenderArtifact, ApiResource::erase::<RenderArtifact>(&())),
        ];
        let watch = |(kind, resource): &(Kind, ApiResource)| {
            let (api, kind) = (dynamic_api(client.clone(), namespace, resource), *kind);
            patient_updates(api, None).map(move |it| (kind, it)).boxed()
        };
        let mut fleet = Self {
            updates: kinds.iter().map(watch).collect(),
            outdated: kinds.iter().map(|(kind, _)| (*kind, None)).collect(),
            targets: BTreeMap::new(),
            reports: BTreeMap::new(),
            marked: BTreeSet::new(),
            artifacts: BTreeMap::new(),
        };
        while !fleet.is_current() {
            fleet.step().await;
            fleet.check()?;
        }
        Ok(fleet)
    }

    pub fn is_current(&self) -> bool {
        self.outdated.is_empty()
    }

    /// Fails if a watch has failed, and has not recovered.
    pub fn check(&self) -> Result<(), String> {
        self.outdated.values().flatten().next().cloned().map_or(Ok(()), Err)
    }

    pub fn readable(&self) -> impl Iterator<Item = &SeenTarget> {
        self.targets.values().flatten()
    }

    pub fn names(&self) -> BTreeSet<ObjectName> {
        self.targets.keys().cloned().collect()
    }

    pub fn artifacts_of(&self, target: &ObjectName) -> Option<&BTreeMap<i64, bool>> {
        self.artifacts.get(&layout::bootstrap_repository(target))
    }

    /// Waits for one event, and stores it. A cancelled call loses nothing.
    pub async fn step(&mut self) -> Changed {
        let Some((kind, update)) = self.updates.next().await else { return std::future::pending().await };
        match update {
            Update::Object(name, raw) => return self.store(kind, name, raw.as_deref()),
            Update::Listed => {
                self.outdated.remove(&kind);
                return Changed::All;
            }
            Update::Listing => {
                self.outdated.entry(kind).or_default();
                match kind {
                    Kind::Target => self.targets.clear(),
                    Kind::TargetReport => self.reports.clear(),
                    Kind::RenderArtifact => self.marked.clear(),
                }
            }
            Update::Failed { gap, .. } => {
                let kind_name = format!("{kind:?}");
                let why = format!("cannot watch {kind_name}s: {}", gap.describe(&kind_name));
                self.outdated.insert(kind, Some(why));
            }
        }
        Changed::None
    }

    fn store(&mut self, kind: Kind, name: ObjectName, raw: Option<&Raw>) -> Changed {
        match kind {
            Kind::Target => {
                let target = raw.map(|it| it.parse::<Target>().map(SeenTarget::from).map_err(|it| it.cause));
                let target = target.filter(|it| !it.as_ref().is_ok_and(|it| it.cached.meta.terminating));
                set_entry(&mut self.targets, name.clone(), target);
            }
            Kind::TargetReport => {
                let report = raw.and_then(|it| it.parse::<TargetReport>().ok());
                set_entry(&mut self.reports, name.clone(), report.as_ref().map(CachedReport::from));
            }
            Kind::RenderArtifact => {
                let artifact = raw.and_then(|it| it.parse::<RenderArtifact>().ok());
                if artifact.as_ref().is_some_and(|it| it.annotations().contains_key(REPLACED_ANNOTATION)) {
                    self.marked.insert(name);
                } else {
                    self.marked.remove(&name);
                }
                if let Some(artifact) = artifact
                    && let Some(version) = layout::parse_bootstrap_tag(&artifact.spec.tag)
                {
                    let path = layout::chart_path(&artifact.spec.repository).into_owned();
                    let is_pushed = artifact.status.is_some_and(|it| it.digest.is_some());
                    self.artifacts.entry(path).or_default().insert(version, is_pushed);
                }
                return Changed::None;
            }
        }
        Changed::One(name)
    }
}
