//! The workloads of a Target, in a form that can be compared: as its objects describe them, or as its last chart has them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use solar_api::{self as api, JsonObject, TargetValues};
use solar_core::component_version::CachedComponentVersion;
use solar_core::delivery::Content;
use solar_core::hash::PayloadHash;
use solar_core::object::ObjectName;
use solar_core::render_task::InstalledRelease;
use solar_core::target::{Accepted, CachedTarget};
use solar_core::{layout, values};

use crate::cli::diff::{Settings, flatten};

/// The specs of RenderTasks, by the address of their chart.
pub(super) type Charts = BTreeMap<String, api::RenderTaskSpec>;

/// One Release on one Target.
pub(super) struct Workload {
    pub unique_name: String,
    pub release: ObjectName,
    /// The id of its content.
    pub revision: String,
    /// Whether it stays when the Release is unbound.
    pub is_kept: bool,
    /// The content of its release chart, which many Targets share.
    pub shared: Rc<Settings>,
    /// The values from the Target.
    pub own: Settings,
    /// Where those come from, such as `<userdata.domain>`.
    pub sources: Settings,
}

/// Makes workloads. Thousands of Targets share a few release charts, so each is described once.
#[derive(Default)]
pub(super) struct Workloads(BTreeMap<(ObjectName, PayloadHash), Workload>);

impl Workloads {
    /// Returns the workload of a Release with this `spec` on `target`.
    pub(super) fn wanted(
        &mut self,
        accepted: &Accepted,
        spec: &api::ReleaseSpec,
        (target, userdata): (&CachedTarget, &JsonObject),
    ) -> Workload {
        let (name, content) = (&accepted.release.meta.name, &accepted.release.content);
        let shared =
            self.0.entry((name.clone(), content.values_for(&target.labels).0)).or_insert_with(|| {
                Workload::of(name, content, &accepted.version, &values::merged(spec, &target.labels))
            });
        let taken = content.per_cluster.as_ref().and_then(|it| it.wanted_from(name, target));
        shared.on_target(&accepted.unique_name, taken.as_ref(), userdata)
    }

    /// Returns the workloads in the last bootstrap chart of `target`, or `None` if one of its RenderTasks is gone.
    pub(super) fn delivered(
        &mut self,
        target: &CachedTarget,
        bound: &BTreeSet<ObjectName>,
        charts: &Charts,
    ) -> Option<Vec<Workload>> {
        let Some(url) = target.status.get().chart_url else { return Some(Vec::new()) };
        let input = &charts.get(url.strip_prefix("oci://")?)?.bootstrap.as_ref()?.input;
        let entries = input.releases.iter().filter(|(_, entry)| entry.removal.is_none());
        let workload = |(unique_name, entry): (&String, &api::BootstrapRelease)| {
            let config = charts.get(&format!("{}:{}", entry.repository, entry.tag))?.release.as_ref()?;
            let path = InstalledRelease::of(unique_name, entry).repository;
            // The path may have a shortened name.
            let known =
                bound.iter().find(|it| layout::release_repository(&target.meta.name.namespace, it) == *path);
            let name = known.cloned().or_else(|| layout::parse_release_repository(&path))?;
            let key = (name.clone(), PayloadHash::of(&entry.digest));
            let shared = self.0.entry(key).or_insert_with(|| Workload::of_chart(&name, config));
            let mut workload = shared.on_target(unique_name, entry.target_values.as_ref(), &input.userdata);
            if entry.held_values.is_some() {
                workload.own.clear();
                flatten("values.", &values::of_entry(entry, &input.userdata).ok()??, &mut workload.own);
            }
            Some(workload)
        };
        entries.map(workload).collect()
    }
}

impl Workload {
    fn of(
        release: &ObjectName,
        content: &Content,
        version: &CachedComponentVersion,
        values: &JsonObject,
    ) -> Self {
        let mut fields = content.describe(version);
        fields["release"] = release.to_string().into();
        let mut shared = Settings::new();
        flatten("", fields.as_object().unwrap_or(&JsonObject::new()), &mut shared);
        flatten("values.", values, &mut shared);
        Self {
            unique_name: String::new(),
            release: release.clone(),
            revision: content.id(version),
            is_kept: content.settings().keeps_workload(),
            shared: Rc::new(shared),
            own: Settings::new(),
            sources: Settings::new(),
        }
    }

    fn of_chart(release: &ObjectName, config: &api::ReleaseConfig) -> Self {
        let spec = api::ReleaseSpec {
            target_namespace: Some(config.target_namespace.clone()),
            ..Default::default()
        };
        let content = Content::of(&spec.with_settings(config.settings.clone()), &release.namespace);
        let version = api::ComponentVersionSpec {
            component_ref: api::LocalReference { name: config.input.component.name.clone() },
            tag: String::new(),
            resources: config.input.resources.iter().map(|(name, it)| (name.clone(), it.access())).collect(),
            entrypoint: config.input.entrypoint.clone(),
            registry: None,
            namespace: None,
            component_name: None,
            digest: None,
        };
        let mut workload =
            Self::of(release, &content, &(&api::ComponentVersion::new("", version)).into(), &config.values);
        // A chart does not name its ComponentVersion.
        Rc::make_mut(&mut workload.shared).remove("componentVersion");
        workload
    }

    fn on_target(&self, unique_name: &str, taken: Option<&TargetValues>, userdata: &JsonObject) -> Self {
        let (mut own, mut sources) = (Settings::new(), Settings::new());
        if let Some(taken) = taken {
            flatten("values.", &values::from_target(taken, userdata).unwrap_or_default(), &mut own);
            for rule in &taken.rules {
                let alone = TargetValues { rules: vec![rule.clone()], ..taken.clone() };
                if !values::from_target(&alone, userdata).is_ok_and(|values| values.is_empty()) {
                    let source = rule.format.as_ref().unwrap_or(&rule.from);
                    sources.insert(format!("values.{}", rule.to), format!("<{source}>"));
                }
            }
        }
        let (release, revision, shared) = (self.release.clone(), self.revision.clone(), self.shared.clone());
        Self {
            unique_name: unique_name.to_owned(),
            release,
            revision,
            is_kept: self.is_kept,
            shared,
            own,
            sources,
        }
    }
}
