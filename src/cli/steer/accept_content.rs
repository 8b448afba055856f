//! `solar-controller accept-content`: lets a Release take the new content of a version whose tag has moved.

use clap::Args;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use solar_api::names::{ACCEPT_CONTENT_ANNOTATION, RECONCILE_ANNOTATION};
use solar_api::{ComponentVersion, Release};
use solar_cluster::{annotate, get_named};
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_explain::escape;

use super::rollout::ReleaseArgs;
use crate::adapters::kubernetes::Problem;

/// Flags of `accept-content`.
#[derive(Debug, Args)]
pub struct AcceptContentArgs {
    /// Which Release.
    #[command(flatten)]
    pub release: ReleaseArgs,
    /// The chart version that was pushed again. The Release's condition `Following` names it
    #[arg(id = "chart_version", value_name = "VERSION")]
    pub version: String,
    /// Fail unless the new content has this digest
    #[arg(long, value_name = "DIGEST")]
    pub digest: Option<String>,
}

/// Accepts the content, and gives what follows to `print`.
///
/// # Errors
/// Says why nothing was accepted.
pub async fn execute(
    args: &AcceptContentArgs,
    client: &Client,
    print: impl FnOnce(&str),
) -> Result<(), String> {
    let (name, version) = (args.release.name(client.default_namespace())?, &args.version);
    let release: Release = get_named(client, &name, "").await?;
    let chart = CachedRelease::from(&release).chart.ok_or_else(|| {
        format!("Release {name} has no spec.chart, so its ComponentVersion says what it installs: edit that")
    })?;
    let digest = match (new_digest(client, &chart.component, version).await?, &args.digest) {
        (None, _) => {
            return Err(format!(
                "the last lookup of Release {name} has seen no other content for version {version}, so nothing is accepted. \
                 A new value of its annotation {RECONCILE_ANNOTATION} starts a lookup"
            ));
        }
        (Some(found), Some(expected)) if found != *expected => {
            return Err(format!(
                "version {version} has the digest {found} now, not {expected}, so nothing is accepted"
            ));
        }
        (Some(found), _) => found,
    };
    let annotations = json!({
        ACCEPT_CONTENT_ANNOTATION: format!("{version} {digest}"),
        RECONCILE_ANNOTATION: release.resource_version(),
    });
    let patched = annotate::<Release>(client, &name, release.metadata.uid.as_deref(), annotations).await;
    patched.map_err(|problem| format!("cannot annotate Release {name}: {problem}"))?;
    let way = if release.spec.rollout.is_some() {
        "goes through the stages"
    } else {
        "reaches all Targets at once"
    };
    print(&escape::line(&format!(
        "Version {version} of Release {name} takes the content {digest}. If the Release has or chooses that version, the content {way}."
    )));
    Ok(())
}

/// Returns the digest to which the tag of `version` has moved.
async fn new_digest(
    client: &Client,
    component: &ObjectName,
    version: &str,
) -> Result<Option<String>, String> {
    let api = Api::<ComponentVersion>::namespaced(client.clone(), &component.namespace);
    let listed =
        api.list(&ListParams::default().fields(&format!("spec.componentRef.name={}", component.name))).await;
    let listed =
        listed.map_err(|error| format!("cannot list ComponentVersions: {}", Problem::from(error)))?;
    Ok(listed
        .iter()
        .filter(|it| it.spec.tag == version)
        .find_map(|it| CachedComponentVersion::from(it).moved_to()))
}
