//! What a Release installs. Its content passes through the stages, shows in `plan`, and is undone.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde_json::{Value, json};
use solar_api::{Entrypoint, ReleaseSpec, WorkloadSettings};

use crate::charts::payload::{Excess, Field};
use crate::charts::settings::Settings;
use crate::charts::values::PerCluster;
use crate::component_version::CachedComponentVersion;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::store::footprint;
use crate::store::memo::Memo;
use crate::store::table::IndexKey;

/// The fields of a Release that a ReleaseRevision stores.
#[derive(Clone, Debug, PartialEq)]
pub struct Content {
    /// The ComponentVersion to install.
    pub component_version: ObjectName,
    /// Whether the Release has `spec.chart`, which changes the defaults of its names.
    pub has_chart: bool,
    /// The [address](crate::access::hostname::address) in `spec.chart.url`, if that is a Helm repository.
    pub helm_repository: Option<Box<str>>,
    /// Namespace on the target cluster; empty if none is specified.
    pub target_namespace: Box<str>,
    /// Hash of the values.
    pub values: PayloadHash,
    /// The limit that the values exceed.
    pub excess: Option<Excess>,
    /// The memory that it takes to process the values and the overrides.
    pub memory: usize,
    /// The overrides and the values from Targets.
    pub per_cluster: Option<Arc<PerCluster>>,
    /// How the workload is installed and removed, if the Release says so.
    pub settings: Option<Arc<Settings>>,
}

/// All that the hash of a [`Content`] with its version depends on.
#[derive(Hash)]
struct Hashed<'a> {
    component_version: &'a ObjectName,
    target_namespace: &'a str,
    values: PayloadHash,
    per_cluster: Option<PayloadHash>,
    component: &'a str,
    resources: PayloadHash,
    entrypoint: &'a Entrypoint,
    settings: Option<PayloadHash>,
    has_chart: bool,
}

impl Hashed<'_> {
    fn hash(&self) -> PayloadHash {
        let mut parts = vec![
            json!(self.component_version.to_string()),
            json!(self.target_namespace),
            json!(self.values.to_hex()),
            json!(self.per_cluster.map(PayloadHash::to_hex)),
            json!(self.component),
            json!(self.resources.to_hex()),
            json!(self.entrypoint),
        ];
        parts.extend(self.settings.map(|it| json!(it.to_hex())));
        parts.extend(self.has_chart.then(|| json!("chart")));
        PayloadHash::of(&parts)
    }
}

fn id_of(hash: PayloadHash) -> String {
    format!("r{}", &hash.to_hex()[..9])
}

impl Content {
    /// Returns the content of a Release in `namespace`.
    pub fn of(spec: &ReleaseSpec, namespace: &Arc<str>) -> Self {
        let spec = &*spec.with_defaults();
        // No `..`: a new field belongs to one of these groups.
        let ReleaseSpec {
            chart,
            component_version_ref,
            target_namespace,
            values,
            // Content, in `PerCluster`.
            overrides,
            values_from_target: _,
            // Content, in `WorkloadSettings`.
            values_from: _,
            depends_on: _,
            deletion_policy: _,
            decryption: _,
            helm: _,
            // It only counts through the fields that it fills.
            defaults: _,
            // Not content: these reach all Targets at once.
            target_selector: _,
            unique_name: _,
            anti_affinity: _,
            priority: _,
            max_uninstalls: _,
            rollout: _,
            failed_job_ttl: _,
        } = spec;
        Self {
            component_version: ObjectName::referred(component_version_ref, namespace),
            has_chart: chart.is_some(),
            helm_repository: (chart.as_ref().filter(|it| !it.url.starts_with("oci://")))
                .map(|it| crate::access::hostname::address(&it.url).into()),
            target_namespace: target_namespace.as_deref().unwrap_or_default().into(),
            values: PayloadHash::of_object(values.as_ref()),
            excess: Excess::of(Field::Values, values.as_ref()),
            memory: footprint::to_process(&(values, overrides)),
            per_cluster: PerCluster::of(spec).map(Arc::new),
            settings: Settings::of(spec).map(Arc::new),
        }
    }

    /// Returns the id of the revision with this content and `version`. The letter keeps YAML from reading it as a number.
    ///
    /// Ids are stored in approvals and in charts, so a field that is not set must not change them.
    pub fn id(&self, version: &CachedComponentVersion) -> String {
        id_of(self.hash(version))
    }

    /// Returns the id of the revision that has this content and `version`, and rolls out the `edits` of Targets with this hash.
    pub fn id_with(&self, version: &CachedComponentVersion, edits: Option<&str>) -> String {
        let content = self.hash(version);
        id_of(edits.map_or(content, |edits| PayloadHash::of(&(content.to_hex(), edits))))
    }

    /// Returns the hash with which the [id](Self::id) begins. An author could find two contents with one id, but not with one hash.
    pub fn hash(&self, version: &CachedComponentVersion) -> PayloadHash {
        static HASHES: Memo<PayloadHash> = Memo::new();
        let Self {
            component_version,
            has_chart,
            target_namespace,
            values,
            per_cluster,
            settings,
            // The name of the ComponentVersion follows from it.
            helm_repository: _,
            excess: _,
            memory: _,
        } = self;
        let hashed = Hashed {
            component_version,
            target_namespace,
            values: *values,
            per_cluster: per_cluster.as_ref().map(|it| it.hash),
            component: &version.component.name,
            resources: version.resources,
            entrypoint: &version.entrypoint,
            settings: settings.as_ref().map(|it| it.hash),
            has_chart: *has_chart,
        };
        HASHES.of(&hashed, || hashed.hash())
    }

    /// Returns the content with `version` as an object that shows their differences. The values are left out, because they
    /// depend on the Target.
    pub fn describe(&self, version: &CachedComponentVersion) -> Value {
        let Self {
            component_version,
            target_namespace,
            has_chart: _,
            settings: _,
            values: _,
            per_cluster: _,
            helm_repository: _,
            excess: _,
            memory: _,
        } = self;
        let mut fields = json!(self.settings());
        fields["componentVersion"] = component_version.to_string().into();
        fields["resources"] =
            PayloadHash::of(&(version.resources.to_hex(), &version.entrypoint)).to_hex()[..8].into();
        if !target_namespace.is_empty() {
            fields["targetNamespace"] = json!(target_namespace);
        }
        fields
    }

    /// Returns whether both are equal, apart from their versions.
    pub fn has_settings_of(&self, other: &Self) -> bool {
        let (component_version, has_chart) = (other.component_version.clone(), other.has_chart);
        *other
            == Self {
                component_version,
                has_chart,
                helm_repository: other.helm_repository.clone(),
                ..self.clone()
            }
    }

    /// Returns whether both have the same settings and values, each with the overrides at its positions. Their versions may differ.
    pub(crate) fn is_like(&self, own: &[usize], other: (&Self, &[usize])) -> bool {
        let [own, other] = [(self, own), other].map(|(it, overrides)| {
            let Self {
                has_chart,
                target_namespace,
                per_cluster,
                settings,
                // It is part of the merged values.
                values: _,
                component_version: _,
                helm_repository: _,
                excess: _,
                memory: _,
            } = it;
            let rules = per_cluster.as_ref().map_or(&[][..], |it| &it.rules);
            (has_chart, target_namespace, settings.as_ref().map(|it| it.hash), rules, it.values_at(overrides))
        });
        own == other
    }

    /// Returns the unique name of a Release without one.
    pub fn default_name<'a>(&self, version: &'a CachedComponentVersion) -> &'a str {
        if self.has_chart { &version.chart } else { &version.component.name }
    }

    /// Returns how the workload is installed and removed.
    pub fn settings(&self) -> &WorkloadSettings {
        static DEFAULT: LazyLock<WorkloadSettings> = LazyLock::new(WorkloadSettings::default);
        self.settings.as_ref().map_or(&DEFAULT, |it| &it.fields)
    }

    /// Returns why no Target can get a chart of it.
    pub fn fault(&self) -> Option<String> {
        let of_values = || self.per_cluster.as_ref()?.fault.clone();
        self.excess.map(Excess::message).or_else(of_values).or_else(|| self.settings.as_ref()?.fault.clone())
    }

    /// Returns a hash of what a Target with these labels gets, if its ComponentVersion has this `generation`.
    pub(crate) fn hash_for(&self, labels: &BTreeMap<String, String>, generation: Option<i64>) -> PayloadHash {
        let (values, settings) =
            (self.values_for(labels).0, self.settings.as_ref().map(|it| it.hash.to_hex()));
        let (version, rules) =
            (self.component_version.to_string(), self.per_cluster.as_ref().map(|it| &it.rules));
        let rules = rules.filter(|it| !it.is_empty());
        PayloadHash::of(&(version, generation, &self.target_namespace, values.to_hex(), settings, rules))
    }

    /// Returns the positions of the overrides that match these labels.
    pub(crate) fn overrides_for(&self, labels: &BTreeMap<String, String>) -> Vec<usize> {
        self.per_cluster.as_ref().map(|it| it.applying(labels)).unwrap_or_default()
    }

    /// Returns the number of its overrides.
    pub(crate) fn override_count(&self) -> usize {
        self.per_cluster.as_ref().map_or(0, |it| it.selectors.len())
    }

    /// Returns the hash of the values for a Target with these labels, and why the Target can get no chart.
    pub fn values_for(&self, labels: &BTreeMap<String, String>) -> (PayloadHash, Option<String>) {
        self.values_at(&self.overrides_for(labels))
    }

    /// Returns the same for a Target that gets the `overrides` at these positions.
    pub(crate) fn values_at(&self, overrides: &[usize]) -> (PayloadHash, Option<String>) {
        let fault = self.fault();
        let overridden =
            self.per_cluster.as_ref().filter(|_| fault.is_none()).and_then(|it| it.overridden(overrides));
        overridden.map_or((self.values, fault), |(values, excess)| (values, excess.map(Excess::message)))
    }

    /// Returns whether it has `valuesFromTarget`.
    pub fn takes_values(&self) -> bool {
        self.per_cluster.as_ref().is_some_and(|it| !it.rules.is_empty())
    }

    /// Returns the keys that find the objects with this content. `release` is the name of their Release.
    pub(crate) fn index(&self, release: &ObjectName) -> Vec<IndexKey> {
        let mut keys = vec![IndexKey::ComponentVersion(self.component_version.clone())];
        keys.extend(IndexKey::into_another(release, Some(&self.component_version)));
        keys
    }
}
