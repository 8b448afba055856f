//! `rollout diff --render`: the objects of two revisions, on the Targets of their Release.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use kube::Client;
use solar_api::{JsonObject, Release, ReleaseRevisionSpec, ReleaseSpec};
use solar_core::charts::values::{self, PerCluster};
use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, Reading, Stages};
use solar_core::targets::CachedTarget;
use solar_review::{Job, Review, Setup, Side, Stage};

use super::{Access, Built};
use crate::world::World;
use crate::{Rendering, workloads};

/// One revision, and the setups that its Targets share.
struct Revision<'a> {
    stored: &'a ReleaseRevisionSpec,
    spec: ReleaseSpec,
    per_cluster: Option<PerCluster>,
    setups: BTreeMap<(String, String), Arc<Setup>>,
}

impl<'a> Revision<'a> {
    fn of(stored: &'a ReleaseRevisionSpec) -> Self {
        let spec = stored.release(ReleaseSpec::default()).with_defaults().into_owned();
        Self { stored, per_cluster: PerCluster::of(&spec), spec, setups: BTreeMap::new() }
    }

    /// Returns the workload of `release` on a Target, if that is known, where its Helm release has `release_name`.
    /// What the Target has `read` replaces its present labels and userdata.
    fn side(
        &mut self,
        release: &ObjectName,
        release_name: &str,
        on: Option<(&CachedTarget, &JsonObject)>,
        read: Option<Reading>,
    ) -> Side {
        let merged = match &read {
            Some(read) => values::merged_at(&self.spec, &read.overrides),
            None => values::merged(&self.spec, on.map_or(&BTreeMap::new(), |(target, _)| &target.labels)),
        };
        let key = (release_name.to_owned(), serde_json::json!(merged).to_string());
        let setup = self.setups.entry(key).or_insert_with(|| {
            let resource = self.stored.resources.get(&self.stored.entrypoint.resource_name);
            Arc::new(workloads::setup(&self.spec, resource, release_name.to_owned(), &merged))
        });
        let own = on.and_then(|(target, userdata)| {
            values::from_target(&self.per_cluster.as_ref()?.wanted_from(release, target)?, userdata).ok()
        });
        let own = own.map(|it| serde_json::json!(it).to_string().into());
        Side { setup: setup.clone(), own: read.map_or(own, |it| it.values.as_deref().map(Into::into)) }
    }
}

/// Compares the objects of two `revisions` of `release`. Also returns why the result may be incomplete.
pub async fn of_revisions(
    rendering: &Rendering<'_>,
    client: &Client,
    (name, release): (&ObjectName, &Release),
    revisions: [&ReleaseRevisionSpec; 2],
    now: Timestamp,
) -> Result<(Review, Option<String>), String> {
    let mut world = match World::list(client, &[]).await {
        Ok(world) => Some(world),
        Err(why) if why.is_forbidden => None,
        Err(why) => return Err(why.message),
    };
    let outcome = world.as_mut().map(|it| it.outcome(now));
    let stages = release.spec.rollout.as_ref().and_then(|it| Stages::parse(it).ok());
    let first = stages.as_ref().zip(outcome.as_ref()).and_then(|(it, all)| super::first_stage(it, name, all));
    let [mut old, mut new] = revisions.map(Revision::of);
    let old_id = rollout::id_of_spec(&name.namespace, revisions[0]);
    let read = |target: &CachedTarget| Reading::recorded(world.as_ref()?.cache(), name, target, &old_id);
    let mut job = |workload: &str, release_name: &str, on: Option<(&CachedTarget, &JsonObject)>| Job {
        release: name.to_string(),
        workload: workload.to_owned(),
        target: on.map_or("any Target".to_owned(), |(target, _)| target.meta.name.to_string()),
        stage: stages.as_ref().zip(on).map(|(stages, (target, _))| {
            let position = stages.of(&target.labels);
            let is_first = first.is_none_or(|first| position <= first);
            Stage { number: position + 1, name: stages.name(position).to_owned(), is_first }
        }),
        old: Some(old.side(name, release_name, on, on.and_then(|it| read(it.0)))),
        new: Some(new.side(name, release_name, on, None)),
        runs_elsewhere: false,
        residents: Arc::default(),
    };

    let mut jobs = Vec::new();
    for (world, it) in world
        .iter()
        .flat_map(|world| outcome.iter().flat_map(|it| it.targets.values()).map(move |it| (world, it)))
    {
        let workload = it.running().into_iter().chain(&it.wanted).find(|workload| workload.release == *name);
        let on = world.userdata(&it.target.meta.name).map(|userdata| (&*it.target, userdata));
        jobs.extend(
            workload.map(|workload| job(&workload.unique_name, &workload.side().setup.release_name, on)),
        );
    }
    let doubt = jobs.is_empty().then(|| {
        let effective = release.status.as_ref().and_then(|it| it.effective_unique_name.as_deref());
        let unique_name = effective.unwrap_or(&name.name);
        jobs.push(job(
            unique_name,
            release.spec.settings().helm.release_name.as_deref().unwrap_or(unique_name),
            None,
        ));
        let cause =
            if world.is_some() { "no Target has the Release" } else { "you may not list the Targets" };
        format!("{cause}, so it is rendered without overrides and without values from a Target")
    });
    let trusted = world.as_ref().map(World::plain_hosts).unwrap_or_default();
    let access = Access { built: &Built::default(), plain: trusted.clone(), trusted };
    Ok((super::review(rendering, &jobs, &access)?, doubt))
}
