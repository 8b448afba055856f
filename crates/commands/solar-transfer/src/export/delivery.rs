//! What the management cluster knows about the last bootstrap chart of a Target.

use std::collections::BTreeMap;

use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use solar_api::conditions::ready;
use solar_api::names::{IMAGES_ANNOTATION, SKIP_IMAGES_ANNOTATION};
use solar_api::{BootstrapRelease, Registry, Release, ReleaseInput, RenderTask, Target, TargetReport};
use solar_cluster::{Connection, explain, get};
use solar_core::charts::layout;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::targets;
use solar_terminal::program::program_name;

use super::doubts::Doubts;
use super::wanted::{Role, Wanted};
use crate::Mirror;
use crate::certificates::stale_certificates;

/// The last bootstrap chart that was pushed for a Target.
pub struct Delivery {
    pub(super) target: ObjectName,
    pub(super) bootstrap: Wanted,
    pub(super) is_signed: bool,
    /// The hostname of the site's Registry.
    pub(super) mirror: Option<String>,
    pub(super) workloads: Vec<Workload>,
    /// The images that its cluster cannot pull, according to its last report.
    pub(super) unpulled: Vec<Wanted>,
}

/// An entry of the bootstrap chart.
pub(super) struct Workload {
    pub unique_name: String,
    pub entry: BootstrapRelease,
    /// Its owner is the Release.
    pub release_chart: Wanted,
    /// The resources of the ComponentVersion. There are none if the RenderTask is gone.
    pub resources: Vec<Wanted>,
    /// The annotation with further images.
    pub added: Option<String>,
    /// The annotation with images to leave out.
    pub skipped: Option<String>,
}

impl Delivery {
    pub(super) async fn read(
        connection: &Connection,
        name: &ObjectName,
        doubts: &Doubts,
    ) -> Result<Self, String> {
        let target: Target = get(connection, name).await?;
        check_status(name, &target, doubts)?;
        let status = target.status.clone().unwrap_or_default();
        let tasks = tasks(connection, name).await?;
        let current = tasks.iter().find_map(|task| {
            let pushed = task.status.as_ref().filter(|it| it.chart_url == status.chart_url)?;
            Some((&task.spec, task.spec.bootstrap.as_ref()?, pushed.digest.as_ref()?))
        });
        let (spec, config, digest) = current.ok_or_else(|| {
            format!("Target {name} has no RenderTask for its bootstrap chart: try again later")
        })?;

        let inputs = tasks
            .iter()
            .filter_map(|it| Some((it.status.as_ref()?.digest.as_ref()?, &it.spec.release.as_ref()?.input)));
        let inputs: BTreeMap<_, _> = inputs.collect();
        let mut workloads = Vec::new();
        for (unique_name, entry) in &config.input.releases {
            let input = inputs.get(&entry.digest).copied();
            workloads.push(Workload::read(connection, unique_name, entry, input, doubts).await?);
        }

        // A Registry that has just begun to sign is ahead of the status.
        let registry = ObjectName::referred(&target.spec.render_registry_ref, &name.namespace);
        let registry: Registry = get(connection, &registry).await?;
        if let Some(stale) = stale_certificates(&connection.client, &registry, name, &target).await {
            doubts.raise(&stale);
        }
        let mirror = Mirror::read(connection, name, &target, None).await?;
        let (repository, tag) =
            (format!("{}/{}", spec.base_url, spec.repository), format!("{}@{digest}", spec.tag));
        Ok(Self {
            target: name.clone(),
            bootstrap: Wanted::chart(
                Role::BootstrapChart,
                &format!("Target {name}"),
                &repository,
                &tag,
                spec.plain_http,
            ),
            is_signed: registry.spec.signing_secret_ref.is_some() || !status.certificates.is_empty(),
            mirror: mirror.map(|it| it.0.hostname.to_string()),
            workloads,
            unpulled: unpulled_images(connection, name).await,
        })
    }

    /// Returns the charts that the controller has pushed.
    pub(super) fn own_charts(&self) -> impl Iterator<Item = &Wanted> {
        self.workloads.iter().map(|it| &it.release_chart).chain([&self.bootstrap])
    }
}

impl Workload {
    async fn read(
        connection: &Connection,
        unique_name: &str,
        entry: &BootstrapRelease,
        input: Option<&ReleaseInput>,
        doubts: &Doubts,
    ) -> Result<Self, String> {
        let name = layout::parse_release_repository(&layout::chart_path(&entry.repository));
        let owner =
            format!("Release {}", name.as_ref().map_or_else(|| unique_name.to_owned(), ToString::to_string));
        let mut resources = Vec::new();
        for (key, resource) in input.iter().flat_map(|input| &input.resources) {
            let is_entrypoint = input.is_some_and(|input| *key == input.entrypoint.resource_name);
            let resource = Wanted::resource(&owner, resource, is_entrypoint);
            resources
                .push(resource.map_err(|why| format!("cannot read the resource {key} of {owner}: {why}"))?);
        }
        let mut annotations = BTreeMap::new();
        if let Some(name) = name.filter(ObjectName::is_possible) {
            let api: Api<Release> = Api::namespaced(connection.client.clone(), &name.namespace);
            match api.get_opt(&name.name).await {
                Ok(release) => annotations = release.map(|it| it.annotations().clone()).unwrap_or_default(),
                Err(error) => doubts.raise(&format!(
                    "the file lacks any images that the annotations of {owner} add: {}",
                    explain(&owner, &connection.url, &error.into())
                )),
            }
        }
        let tag = format!("{}@{}", entry.tag, entry.digest);
        Ok(Self {
            unique_name: unique_name.to_owned(),
            entry: entry.clone(),
            release_chart: Wanted::chart(Role::ReleaseChart, &owner, &entry.repository, &tag, entry.insecure),
            resources,
            added: annotations.remove(IMAGES_ANNOTATION),
            skipped: annotations.remove(SKIP_IMAGES_ANNOTATION),
        })
    }

    pub fn owner(&self) -> &str {
        &self.release_chart.owner
    }
}

/// A report that cannot be read raises a doubt [elsewhere](super::failures).
async fn unpulled_images(connection: &Connection, target: &ObjectName) -> Vec<Wanted> {
    let report = get::<TargetReport>(connection, target).await;
    let images = report.iter().flat_map(|it| &it.spec.unpulled_images);
    images.filter_map(|text| Wanted::image("its report", text).ok()).collect()
}

pub(super) async fn tasks(connection: &Connection, target: &ObjectName) -> Result<Vec<RenderTask>, String> {
    let api: Api<RenderTask> = Api::namespaced(connection.client.clone(), &target.namespace);
    let tasks = api.list(&ListParams::default().fields(&format!("spec.ownerName={}", target.name))).await;
    Ok(tasks.map_err(|error| explain("RenderTasks", &connection.url, &error.into()))?.items)
}

/// Says which changes the last chart lacks. Fails if there is no chart.
fn check_status(name: &ObjectName, target: &Target, doubts: &Doubts) -> Result<(), String> {
    let current =
        target.status.as_ref().filter(|it| Some(it.observed_generation) == target.metadata.generation);
    if !current.is_some_and(targets::has_current_chart) {
        let ready = current.and_then(|status| condition::find(&status.conditions, ready::TYPE));
        let why = ready.map_or("its last change was not reconciled yet", |ready| &ready.message);
        let program = program_name();
        let unready =
            format!("Target {name} is not Ready: {why}. `{program} trace target/{name}` shows the cause");
        if target.status.as_ref().is_none_or(|status| status.chart_url.is_none()) {
            return Err(unready);
        }
        doubts.raise(&format!("{unready}. The file has its last chart, without the changes since"));
    }
    for held in current.iter().flat_map(|status| &status.held) {
        if HoldReason::of(held) != HoldReason::Leaving {
            let why = targets::message_of(held);
            doubts.raise(&format!(
                "Target {name} holds Release {}, so the file has nothing new for it: {why}",
                held.release
            ));
        }
    }
    Ok(())
}
