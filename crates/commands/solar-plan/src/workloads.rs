//! The workloads of a Target, in a form that can be compared: as its objects describe them, or as its last chart has them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use serde_json::json;
use solar_api::{self as api, JsonObject, TargetValues};
use solar_core::charts::{layout, values};
use solar_core::component_version::CachedComponentVersion;
use solar_core::delivery::Content;
use solar_core::naming::hash::PayloadHash;
use solar_core::naming::identity::{FLUX_NAMESPACE, Identity};
use solar_core::naming::object::ObjectName;
use solar_core::render_task::InstalledRelease;
use solar_core::targets::{Accepted, CachedTarget};
use solar_review::{Address, Setup, Side};
use solar_rollout::diff::{Settings, flatten};

/// The host of the charts of ComponentVersions that are only assumed.
pub(super) const UNKNOWN_HOST: &str = "unknown.invalid";

/// The specs of RenderTasks, by the address of their chart.
pub(super) type Charts = BTreeMap<String, api::RenderTaskSpec>;

/// One Release on one Target.
#[derive(Clone)]
pub(super) struct Workload {
    pub unique_name: String,
    pub release: ObjectName,
    /// The id of its content.
    pub revision: String,
    /// Whether it stays when the Release is unbound.
    pub is_kept: bool,
    /// The content of its release chart, which many Targets share.
    pub shared: Rc<Settings>,
    /// The same for Helm.
    setup: Arc<Setup>,
    /// The values from the Target, as JSON.
    pub own: Option<Arc<str>>,
    /// Where those come from, such as `<userdata.domain>`.
    pub sources: Rc<Settings>,
}

/// Makes workloads. Thousands of Targets share a few release charts, so each is described once.
#[derive(Default)]
pub(super) struct Workloads {
    /// By Release, content and identity.
    described: BTreeMap<(ObjectName, PayloadHash, Option<String>), Workload>,
    sources: BTreeMap<Vec<(String, String)>, Rc<Settings>>,
}

/// The values that a workload takes from its Target.
pub(super) struct Taken {
    /// As JSON.
    own: Arc<str>,
    /// The path of each, and where it comes from.
    sources: Vec<(String, String)>,
    /// Whether the Target has all that it needs.
    pub is_complete: bool,
}

impl Taken {
    pub(super) fn of(wanted: &TargetValues, userdata: &JsonObject) -> Self {
        let is_absent = |rule: &api::ValueFromTarget| {
            let alone = TargetValues { rules: vec![rule.clone()], ..wanted.clone() };
            values::from_target(&alone, userdata).is_ok_and(|values| values.is_empty())
        };
        let used = wanted.rules.iter().filter(|rule| !(rule.optional && is_absent(rule)));
        let source = |rule: &api::ValueFromTarget| {
            (format!("values.{}", rule.to), format!("<{}>", rule.format.as_ref().unwrap_or(&rule.from)))
        };
        let own = values::from_target(wanted, userdata);
        Self {
            is_complete: own.is_ok(),
            own: serde_json::Value::Object(own.unwrap_or_default()).to_string().into(),
            sources: used.map(source).collect(),
        }
    }
}

/// Returns how Helm installs a Release with this `spec` and these `values`. `chart` is the entrypoint of its version, unless
/// that has yet to be looked up.
pub(super) fn setup(
    spec: &api::ReleaseSpec,
    chart: Option<&api::ResourceAccess>,
    release_name: String,
    values: &JsonObject,
) -> Setup {
    let helm = chart.and_then(|it| it.helm.as_ref());
    let version = helm.map(|it| it.version.clone());
    let address = match (&spec.chart, chart) {
        // The copy of a chart from a Helm repository lies in a registry that a pipeline may not reach.
        (Some(api::ChartSource { url, name, version: range, .. }), chart)
            if chart.is_none() || name.is_some() =>
        {
            Address::Range {
                url: url.clone(),
                name: name.clone(),
                range: version.unwrap_or_else(|| range.clone()),
            }
        }
        (_, Some(chart)) if !chart.repository.starts_with(UNKNOWN_HOST) => Address::Artifact {
            repository: chart.repository.clone(),
            tag: chart.tag.clone(),
            is_insecure: chart.insecure,
            version: version.unwrap_or_default(),
        },
        _ => Address::Unknown(format!(
            "the chart of ComponentVersion {} is not known: pass that object with --targets",
            spec.component_version_ref.name
        )),
    };
    let template = helm.and_then(|it| it.values_template.clone());
    Setup {
        chart: address,
        release_name,
        namespace: spec
            .target_namespace
            .as_deref()
            .filter(|it| !it.is_empty())
            .unwrap_or(FLUX_NAMESPACE)
            .to_owned(),
        values: template.into_iter().chain([json!(values).to_string()]).collect(),
        settings: spec.settings(),
    }
}

fn release_name(identity: Option<&str>, unique_name: &str) -> String {
    identity.and_then(Identity::parse).map_or_else(|| unique_name.to_owned(), |it| it.release_name())
}

impl Workloads {
    /// Returns the workload of a Release with this `spec` and this entrypoint on `target`.
    pub(super) fn wanted(
        &mut self,
        accepted: &Accepted,
        (spec, chart): (&api::ReleaseSpec, Option<&api::ResourceAccess>),
        target: &CachedTarget,
        taken: Option<Taken>,
    ) -> Workload {
        let (name, content) = (&accepted.release.meta.name, &accepted.release.content);
        let key = (name.clone(), content.values_for(&target.labels).0, accepted.identity.clone());
        let shared = self.described.entry(key).or_insert_with(|| {
            let values = values::merged(spec, &target.labels);
            let release_name = release_name(accepted.identity.as_deref(), &accepted.unique_name);
            Workload::of(
                name,
                (content, &accepted.version),
                &values,
                setup(spec, chart, release_name, &values),
            )
        });
        let workload = Workload { unique_name: accepted.unique_name.clone(), ..shared.clone() };
        self.with_values(workload, taken)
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
            let key = (name.clone(), PayloadHash::of(&entry.digest), entry.identity.clone());
            let shared = self.described.entry(key).or_insert_with(|| {
                Workload::of_chart(&name, config, release_name(entry.identity.as_deref(), unique_name))
            });
            let workload = Workload { unique_name: unique_name.clone(), ..shared.clone() };
            let taken = entry.target_values.as_ref().map(|it| Taken::of(it, &input.userdata));
            let mut workload = self.with_values(workload, taken);
            if entry.held_values.is_some() {
                workload.own =
                    Some(json!(values::of_entry(entry, &input.userdata).ok()??).to_string().into());
            }
            Some(workload)
        };
        entries.map(workload).collect()
    }

    /// Adds the values that `workload` has `taken` from its Target.
    fn with_values(&mut self, workload: Workload, taken: Option<Taken>) -> Workload {
        let Some(Taken { own, sources, .. }) = taken else { return workload };
        let sources =
            self.sources.entry(sources).or_insert_with_key(|it| Rc::new(it.iter().cloned().collect()));
        Workload { own: Some(own), sources: sources.clone(), ..workload }
    }
}

impl Workload {
    fn of(
        release: &ObjectName,
        (content, version): (&Content, &CachedComponentVersion),
        values: &JsonObject,
        setup: Setup,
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
            setup: Arc::new(setup),
            own: None,
            sources: Rc::default(),
        }
    }

    fn of_chart(release: &ObjectName, config: &api::ReleaseConfig, release_name: String) -> Self {
        let spec = api::ReleaseSpec {
            target_namespace: Some(config.target_namespace.clone()),
            ..Default::default()
        };
        let spec = spec.with_settings(config.settings.clone());
        let version = api::ComponentVersionSpec {
            component_ref: api::LocalReference { name: config.input.component.name.clone() },
            resources: config.input.resources.iter().map(|(name, it)| (name.clone(), it.access())).collect(),
            entrypoint: config.input.entrypoint.clone(),
            ..Default::default()
        };
        let setup = setup(
            &spec,
            version.resources.get(&version.entrypoint.resource_name),
            release_name,
            &config.values,
        );
        let (content, version) =
            (Content::of(&spec, &release.namespace), (&api::ComponentVersion::new("", version)).into());
        let mut workload = Self::of(release, (&content, &version), &config.values, setup);
        // A chart does not name its ComponentVersion.
        Rc::make_mut(&mut workload.shared).remove("componentVersion");
        workload
    }

    /// Returns the values from the Target by their paths.
    pub(super) fn own_settings(&self) -> Settings {
        let mut settings = Settings::new();
        let own: Option<JsonObject> = self.own.as_deref().and_then(|it| serde_json::from_str(it).ok());
        flatten("values.", &own.unwrap_or_default(), &mut settings);
        settings
    }

    /// Returns what Helm gets.
    pub(super) fn side(&self) -> Side {
        Side { setup: self.setup.clone(), own: self.own.clone() }
    }
}
