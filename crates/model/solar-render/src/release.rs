//! The chart of a release: an OCIRepository and a HelmRelease for the entrypoint of a component.

use std::collections::BTreeMap;

use solar_api::{EntrypointType, HelmPatch, ReleaseConfig, ResolvedResourceAccess, WorkloadSettings};
use solar_core::charts::settings;
use solar_core::naming::fit::fit;

use crate::chart::{self, RenderedChart};
use crate::data_file::DataFile;
use crate::error::RenderError;
use crate::helm_storage::Repeated;
use crate::record::Annotations;
use crate::source::Source;
use crate::{check, values_json, values_template};

const TEMPLATES: [(&str, &str); 8] = [
    ("templates/_failure.tpl", include_str!("../templates/shared/_failure.tpl")),
    ("templates/_fields.tpl", include_str!("../templates/shared/_fields.tpl")),
    ("templates/_name.tpl", include_str!("../templates/shared/_name.tpl")),
    ("templates/_apply-method.tpl", include_str!("../templates/release/_apply-method.tpl")),
    ("templates/_namespace.tpl", include_str!("../templates/release/_namespace.tpl")),
    ("templates/_repetition.tpl", include_str!("../templates/release/_repetition.tpl")),
    ("templates/_workload.tpl", include_str!("../templates/release/_workload.tpl")),
    ("templates/release.yaml", include_str!("../templates/release/release.yaml")),
];

/// The template that refuses an existing Helm release.
const ADOPTION: (&str, &str) =
    ("templates/adoption.yaml", include_str!("../templates/release/adoption.yaml"));

/// The maximum length of a label value.
pub(crate) const MAX_LABEL_VALUE: usize = 63;

/// The most bytes that the values in a ConfigMap can have together.
const MAX_CONFIG_MAP: usize = 1024 * 1024;

/// Renders the chart that installs the entrypoint of a component.
pub fn render_release(config: &ReleaseConfig) -> Result<RenderedChart, RenderError> {
    let component = &config.input.component.name;
    check::subdomain("spec.release.input.component.name", component)?;
    if !config.target_namespace.is_empty() {
        check::label("spec.release.targetNamespace", &config.target_namespace)?;
    }
    let entrypoint = Entrypoint::of(config)?;
    let values = values_json::to_json(&config.values, "values")?;
    let is_inline = values.len() + entrypoint.values_template.map_or(0, str::len) > MAX_CONFIG_MAP;
    if is_inline && !config.settings.values_from.is_empty() {
        return Err(RenderError(format!(
            "with spec.valuesFrom, the values may have {MAX_CONFIG_MAP} bytes, because larger ones would be applied \
             after it: make them smaller"
        )));
    }
    settings::check(&config.settings, &config.target_namespace).map_err(RenderError)?;

    let mut file = DataFile::new();
    file.comment("What the templates of this chart read. The templates are the same in every release chart.");
    file.section("component", |file| {
        file.text("name", component);
        file.text("label", &fit(component, MAX_LABEL_VALUE));
    });
    file.section("chart", |file| entrypoint.source.write(file, &[entrypoint.reference]));
    file.text_if_any("targetNamespace", &config.target_namespace);
    file.comment("Values of the release as JSON text, handed on as it stands.");
    file.text("valuesJSON", &values);
    file.flag("inlineValues", is_inline);
    file.text_if_any("settingsJSON", &values_json::of_fields(&for_flux(config.settings.clone()), |_| true)?);
    if let Some(template) = entrypoint.values_template {
        file.comment("Values of the component as YAML text, handed on as it stands.");
        file.text("valuesTemplate", template);
    }
    let templates: Vec<_> =
        TEMPLATES.into_iter().chain(config.settings.never_adopts.then_some(ADOPTION)).collect();
    chart::build(
        "spec.release.chart",
        &config.chart,
        &Annotations::new(),
        &templates,
        file.finish(),
        Repeated::default(),
    )
}

/// Returns the settings as Flux needs them. Kustomize reads a patch that begins with `[` as JSON, even if it is YAML.
fn for_flux(mut settings: WorkloadSettings) -> WorkloadSettings {
    for check in &mut settings.helm.health_check_exprs {
        check.current = check.current_or_default().unwrap_or_default().to_owned();
    }
    for HelmPatch { patch, .. } in &mut settings.helm.patches {
        if patch.trim_start().starts_with('[')
            && serde_json::from_str::<serde::de::IgnoredAny>(patch).is_err()
        {
            patch.insert_str(0, "---\n");
        }
    }
    settings
}

/// The location of the component's chart, and its values template.
struct Entrypoint<'a> {
    source: Source<'a>,
    reference: (&'static str, &'a str),
    values_template: Option<&'a str>,
}

impl<'a> Entrypoint<'a> {
    fn of(config: &'a ReleaseConfig) -> Result<Self, RenderError> {
        let entrypoint = &config.input.entrypoint;
        if entrypoint.type_ != EntrypointType::Helm {
            return Err(RenderError(format!(
                "spec.entrypoint.type of the ComponentVersion is {}, but only helm entrypoints can be rendered: name a \
                 resource that is a Helm chart and set the type to helm",
                entrypoint.type_.as_str()
            )));
        }
        let resource = find(&config.input.resources, &entrypoint.resource_name)?;
        let field =
            |name: &str| format!("spec.release.input.resources[{:?}].{name}", entrypoint.resource_name);
        let scheme =
            resource.repository.trim_start().split_once("://").map(|(scheme, _)| scheme.to_lowercase());
        if let Some(scheme) = scheme.filter(|it| it == "http" && !resource.insecure) {
            return Err(RenderError(format!(
                "the repository of the entrypoint {:?} begins with {scheme}://, but clusters only pull from OCI registries: \
                 for a Helm repository use spec.chart of the Release, and otherwise remove the scheme",
                entrypoint.resource_name
            )));
        }
        let address = (resource.repository.as_str(), resource.insecure);
        let source = Source::new(
            field,
            address,
            resource.pull_secret_name.as_deref(),
            resource.pull_options.as_ref(),
        )?;
        let template = resource.helm.as_ref().and_then(|helm| helm.values_template.as_deref());
        let template = template.filter(|text| !text.is_empty());
        if let Some(text) = template {
            values_template::check(&entrypoint.resource_name, text)?;
        }
        Ok(Self { source, reference: reference(&field("tag"), &resource.tag)?, values_template: template })
    }
}

/// Returns the resource of the entrypoint.
fn find<'a>(
    resources: &'a BTreeMap<String, ResolvedResourceAccess>,
    name: &str,
) -> Result<&'a ResolvedResourceAccess, RenderError> {
    let refuse = |problem: String| RenderError(format!("the entrypoint {name:?} {problem}"));
    let found = resources.get(name).ok_or_else(|| {
        refuse(
            "is not in spec.resources of the ComponentVersion: add it there, or correct spec.entrypoint.resourceName"
                .into(),
        )
    })?;
    if found.repository.is_empty() {
        return Err(refuse(format!(
            "has no repository: set spec.resources[{name:?}].repository of the ComponentVersion to <host>/<path>"
        )));
    }
    if found.tag.is_empty() {
        return Err(refuse(format!(
            "has no tag: set spec.resources[{name:?}].tag of the ComponentVersion to a tag or to a digest after an @"
        )));
    }
    Ok(found)
}

/// Returns the key and the value for `ref` of an OCIRepository. A digest after an `@` wins against a tag before it.
fn reference<'a>(field: &str, tag: &'a str) -> Result<(&'static str, &'a str), RenderError> {
    match tag.split_once('@') {
        Some((_, digest)) => check::digest(field, digest).map(|()| ("digest", digest)),
        None => check::tag(field, tag).map(|()| ("tag", tag)),
    }
}
