//! The writes of discovery. It creates objects and adds to them, but never deletes one. It only changes what one installs
//! if a person has accepted that.

use std::collections::BTreeMap;

use component_model::ChartMetadata;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use oci_registry::image_layout::hex;
use oci_registry::{Digest, Endpoint};
use serde_json::{Value, json};
use solar_api::conditions::tag_moved::{DIGEST_KEPT, TYPE};
use solar_api::names::{
    AVAILABILITY_RECHECK_ANNOTATION, COMPONENT_LABEL, COMPONENT_VERSION_FINALIZER, DIGEST_LABEL,
};
use solar_api::{
    Component, ComponentSpec, ComponentVersion, ComponentVersionSpec, ComponentVersionStatus, Entrypoint,
    EntrypointType, HelmResource, LocalReference, ResourceAccess,
};
use solar_core::component::CachedComponent;
use solar_core::component_version::CachedComponentVersion;
use solar_core::discovery::{self, Change, Location, Scope, Skip, TagResult, names};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::reporting::condition::{self, Wanted, fit_text};

use super::source::{Repository, unavailable};
use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::adapters::kubernetes::{ApiError, Expect, Namespaced, Problem};

/// The content of a new ComponentVersion.
pub(super) struct Found {
    /// The name of the component, for the name of the object.
    pub name: String,
    pub resources: BTreeMap<String, ResourceAccess>,
    /// The entrypoint.
    pub chart: String,
    /// The host and the repository of the descriptor, if there is one.
    pub descriptor: Option<(String, String)>,
    pub annotations: Vec<(&'static str, String)>,
    /// The digest of a plain chart. It differs from that of its tag if that is an index.
    pub digest: Option<Digest>,
}

impl Found {
    /// Returns a version that consists of one chart.
    pub fn of_chart(
        name: &str,
        at: &Endpoint,
        repository: &str,
        digest: &Digest,
        chart: ChartMetadata,
    ) -> Self {
        let access = ResourceAccess {
            repository: format!("{}/{repository}", at.host),
            insecure: at.plain_http,
            tag: format!("@{digest}"),
            helm: Some(helm(chart)),
        };
        let chart = "chart".to_owned();
        Self {
            name: name.to_owned(),
            resources: [(chart.clone(), access)].into(),
            chart,
            descriptor: None,
            annotations: Vec::new(),
            digest: Some(digest.clone()),
        }
    }
}

pub(super) fn helm(ChartMetadata { name, version, description, app_version }: ChartMetadata) -> HelmResource {
    let optional = |text: String, limit| (!text.is_empty()).then(|| fit_text(&text, limit));
    HelmResource {
        name,
        version,
        description: optional(description, 4_096),
        app_version: optional(app_version, 256),
        values_template: None,
    }
}

pub(super) fn count(result: &'static str) {
    metrics::counter!("solar_discovery_versions_total", "result" => result).increment(1);
}

pub(super) async fn write<T>(
    app: &App,
    request: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, Skip> {
    let _permit = app.discovery.writes.acquire().await;
    request.await.map_err(|error| {
        let is_lasting = matches!(error.problem, Problem::Invalid(_) | Problem::TooLarge(_));
        let reason = if is_lasting {
            discovery::SkipReason::InvalidDescriptor
        } else {
            discovery::SkipReason::Unavailable
        };
        Skip::new(reason, ReconcileError::Api(error).redacted())
    })
}

/// Creates `object` with the first of `names` that is free, unless the object with one of them `is_same`. Returns the name.
async fn create<K: Namespaced>(
    app: &App,
    mut object: K,
    names: [ObjectName; 2],
    is_same: impl Fn(&K) -> bool,
) -> Result<(String, bool), Skip> {
    for name in &names {
        (object.meta_mut().namespace, object.meta_mut().name) =
            (Some(name.namespace.to_string()), Some(name.name.to_string()));
        let existing = write(app, async {
            match app.api.create(&object).await {
                Err(ApiError { problem: Problem::AlreadyExists, .. }) => {
                    app.api.get::<K>(name).await.map(Some)
                }
                created => created.map(|_| None),
            }
        });
        match existing.await? {
            None => return Ok((name.name.to_string(), true)),
            Some(Some(existing)) if !is_same(&existing) => {}
            Some(Some(existing)) if existing.meta().deletion_timestamp.is_none() => {
                return Ok((name.name.to_string(), false));
            }
            Some(_) => return Err(unavailable(format!("{name} is being deleted"))),
        }
    }
    Err(unavailable(format!("other objects have the names {} and {}: rename one", names[0], names[1])))
}

/// Returns the name of the Component for the descriptors in `source`, and creates it if necessary.
pub(super) async fn component(scope: &Scope, source: &Repository<'_>) -> Result<String, Skip> {
    let (app, own, host) = (source.app, &scope.registry.meta.name, &source.endpoint.host);
    let existing =
        discovery::components_at(&app.cache.read(), scope, source.name).first().map(|it| it.meta.clone());
    match existing {
        Some(meta) if meta.terminating => {
            return Err(unavailable(format!("Component {} is being deleted", meta.name)));
        }
        Some(meta) => return Ok(meta.name.name.to_string()),
        None => {}
    }
    let location = Location::of(source.name).unwrap_or(Location { prefix: None, name: source.name });
    let spec = ComponentSpec {
        package: None,
        scheme: source.endpoint.scheme().to_owned(),
        registry: host.clone(),
        repository: location.component_repository(),
        ..ComponentSpec::default()
    };
    let is_same = |existing: &Component| {
        let existing = CachedComponent::from(existing);
        let key = |host, repository| discovery::location_key(&own.namespace, host, repository);
        existing.semver.is_none()
            && key(&existing.registry.host, &existing.repository_on_host()) == key(host, source.name)
    };
    let names =
        names::component(location.name, &format!("{host}/{}", source.name)).map(|name| own.sibling(name));
    create(app, Component::new("", spec), names, is_same).await.map(|(name, _)| name)
}

/// Returns the value of a label for `text`.
fn label(text: &str) -> &str {
    text[..text.len().min(63)].trim_end_matches(['-', '.'])
}

/// Returns the owner for the objects of `component`: its Release. The Component itself cannot go before its versions.
pub(super) fn owners(app: &App, component: &ObjectName) -> Option<Vec<OwnerReference>> {
    let (release, uid) = app.cache.read().components.get(component)?.release.clone()?;
    Some(vec![crate::actors::shared::references::owned_by::<solar_api::Release>(&release, &uid)])
}

/// Creates the ComponentVersion for `version` of `component`, whose tag has `digest`.
pub(super) async fn create_version(
    app: &App,
    component: &ObjectName,
    version: &str,
    digest: &Digest,
    found: Found,
) -> Result<(), Skip> {
    let location = found.descriptor.as_ref().and_then(|(_, repository)| Location::of(repository));
    let spec = ComponentVersionSpec {
        component_ref: LocalReference { name: component.name.to_string() },
        tag: version.to_owned(),
        resources: found.resources,
        entrypoint: Entrypoint { resource_name: found.chart, type_: EntrypointType::Helm },
        registry: found.descriptor.as_ref().map(|(host, _)| host.clone()),
        namespace: location.and_then(|it| it.prefix).map(Into::into),
        component_name: location.map(|it| it.name.to_owned()),
        digest: Some(found.digest.as_ref().unwrap_or(digest).to_string()),
        ..ComponentVersionSpec::default()
    };
    let mut object = ComponentVersion::new("", spec.clone());
    let labels = [(COMPONENT_LABEL, label(&component.name)), (DIGEST_LABEL, label(hex(digest)))];
    object.metadata.labels =
        Some(labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect());
    let annotations = found.annotations.into_iter().map(|(key, value)| (key.to_owned(), value));
    object.metadata.annotations = Some(annotations.collect::<BTreeMap<_, _>>()).filter(|all| !all.is_empty());
    object.metadata.owner_references = owners(app, component);
    // Saves its actor a write.
    object.metadata.finalizers = app
        .options
        .runs(solar_core::component_version::COMPONENT_VERSION)
        .then(|| vec![COMPONENT_VERSION_FINALIZER.to_owned()]);
    let names = names::version(&found.name, version, &component.name).map(|name| component.sibling(name));
    let address = |spec: &ComponentVersionSpec| {
        let chart =
            spec.resources.get(&spec.entrypoint.resource_name).filter(|_| spec.component_name.is_none());
        let at = solar_core::component_version::DescriptorLocation::from(spec);
        let prefix = at.prefix(at.component_name.as_deref().unwrap_or_default());
        (
            spec.registry.clone(),
            prefix.ok().map(|prefix| prefix.unwrap_or_default().to_owned()),
            spec.component_name.clone(),
            chart.map(|it| it.repository.clone()),
        )
    };
    let package_chart = |it: &ComponentVersion| {
        it.metadata.annotations.as_ref()?.get(solar_api::names::PACKAGE_CHART_ANNOTATION).cloned()
    };
    let own_chart = package_chart(&object);
    let is_same = |version: &ComponentVersion| {
        let existing = &version.spec;
        (existing.component(), &existing.tag) == (spec.component(), &spec.tag)
            && package_chart(version) == own_chart
            && (existing.digest.is_none() || address(existing) == address(&spec))
    };
    if create(app, object, names, is_same).await?.1 {
        count("created");
    }
    Ok(())
}

/// Merges `change` into a version. Only its fields are written, so a newer status need not cause a conflict.
pub(super) async fn edit(app: &App, version: &Meta, change: Value) -> Result<ComponentVersion, Skip> {
    write(app, app.api.merge(&version.name, Expect::same(&version.uid), change)).await
}

/// Brings a discovered `version` in line with the `digest` that its tag has now.
pub(super) async fn update(
    source: &Repository<'_>,
    version: &CachedComponentVersion,
    label: &str,
    digest: &Digest,
) -> Result<TagResult, Skip> {
    let (app, meta) = (source.app, &version.meta);
    match discovery::change(version.descriptor.digest.as_deref(), label, digest.as_str()) {
        Change::Complete => {
            let Some(Location { prefix, name }) = Location::of(source.name) else {
                return Ok(TagResult::Known);
            };
            let spec = json!({ "digest": digest.as_str(), "registry": source.endpoint.host, "namespace": prefix, "componentName": name });
            edit(app, meta, json!({ "spec": spec })).await?;
            count("completed");
            Ok(TagResult::Known)
        }
        Change::Same => note_move(app, version, None).await,
        Change::Moved => note_move(app, version, Some(digest.as_str())).await,
    }
}

/// Writes to the status of `version` that its tag has moved to this `digest`, or that it has not.
pub(super) async fn note_move(
    app: &App,
    version: &CachedComponentVersion,
    digest: Option<&str>,
) -> Result<TagResult, Skip> {
    let (meta, stored) = (&version.meta, version.status.get());
    let mut status = ComponentVersionStatus { tag_digest: digest.map(str::to_owned), ..stored.clone() };
    if let Some(digest) = digest {
        let message = format!(
            "The tag has the digest {digest} now, and this version keeps its own. Push the new content as a new version"
        );
        let moved = Wanted::yes(TYPE, DIGEST_KEPT, message);
        condition::set(&mut status.conditions, &moved, meta.generation, app.clock.wall());
    } else {
        status.conditions.retain(|condition| condition.type_ != TYPE);
    }
    let expect = Expect::unchanged(meta);
    write(app, app.api.write_status::<ComponentVersion, _>(&meta.name, expect, &stored, &status)).await?;
    Ok(if digest.is_some() { TagResult::Moved } else { TagResult::Known })
}

/// Records the `digest` that the index has for a `version` without one, so that its next change is seen.
pub(super) async fn note_index_digest(
    app: &App,
    version: &CachedComponentVersion,
    digest: &str,
) -> Result<(), Skip> {
    let change =
        json!({ "metadata": { "annotations": { solar_api::names::INDEX_DIGEST_ANNOTATION: digest } } });
    edit(app, &version.meta, change).await.map(drop)
}

/// Gives `version` the chart that was `found` at its tag, which has `digest` now. Revisions keep the earlier content.
pub(super) async fn replace_content(
    app: &App,
    version: &CachedComponentVersion,
    digest: &Digest,
    found: Found,
) -> Result<TagResult, Skip> {
    let mut resources = json!(found.resources);
    // A merge would keep these from the earlier chart.
    for field in ["description", "appVersion"] {
        let helm = &mut resources[&found.chart]["helm"];
        helm[field] = helm[field].take();
    }
    let annotations: BTreeMap<_, _> = found.annotations.into_iter().collect();
    let change = json!({
        "metadata": { "labels": { DIGEST_LABEL: label(hex(digest)) }, "annotations": annotations },
        "spec": { "resources": resources, "digest": found.digest.as_ref().unwrap_or(digest).as_str() },
    });
    let changed = edit(app, &version.meta, change).await?;
    note_move(app, &CachedComponentVersion::from(&changed), None).await
}

/// Makes the actor of `version` check at once whether it is still available.
pub(super) async fn request_check(app: &App, version: &CachedComponentVersion) -> Result<(), Skip> {
    let change = json!({ "metadata": { "annotations": { AVAILABILITY_RECHECK_ANNOTATION: app.clock.wall_exact().to_string() } } });
    edit(app, &version.meta, change).await.map(drop)
}
