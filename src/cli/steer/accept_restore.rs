//! `solar-controller accept-restore`: lets Releases replace the workloads that their Targets hold after a restore or a rebuild.

use std::collections::BTreeMap;

use clap::Args;
use kube::{Client, ResourceExt as _};
use serde_json::json;
use solar_api::Release;
use solar_api::names::ACCEPT_RESTORE_ANNOTATION;
use solar_cluster::{annotate, get_named};
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_explain::escape;

use super::confirm_removal;
use crate::cli::args::connection::{self, ConnectArgs};

/// Flags of `accept-restore`.
#[derive(Debug, Args)]
pub struct AcceptRestoreArgs {
    /// The Releases as NAMESPACE/NAME, or as NAME with --namespace
    #[arg(value_name = "RELEASE", required_unless_present = "all")]
    pub releases: Vec<String>,
    /// All Releases that Targets hold after a restore; with --namespace, only those in it
    #[arg(long, conflicts_with = "releases")]
    pub all: bool,
    /// Namespace of the Releases, if their names do not contain one; that of the context by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// List the Releases, and accept nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

impl AcceptRestoreArgs {
    /// Returns the named Releases. `default` is the namespace of the context.
    ///
    /// # Errors
    /// Names the wrong argument.
    pub fn names(&self, default: &str) -> Result<Vec<ObjectName>, String> {
        self.releases
            .iter()
            .map(|it| connection::release_name(it, self.namespace.as_deref(), default))
            .collect()
    }
}

/// Accepts the Releases, and gives each line of the output to `print`.
///
/// # Errors
/// Says why nothing, or not everything, was accepted.
pub async fn execute(
    args: &AcceptRestoreArgs,
    client: &Client,
    mut print: impl FnMut(&str),
) -> Result<(), String> {
    let named = args.names(client.default_namespace())?;
    let namespace = named.first().map(|it| &*it.namespace).or(args.namespace.as_deref());
    let mut held = match holders(client, namespace.unwrap_or(client.default_namespace())).await {
        Ok(held) => held,
        Err(why) if args.all => return Err(format!("{why}. Name the Releases")),
        Err(_) => BTreeMap::new(),
    };
    if args.all {
        held.retain(|name, _| args.namespace.as_ref().is_none_or(|it| **it == *name.namespace));
    }
    let chosen = if args.all { held.keys().cloned().collect() } else { named };
    if chosen.is_empty() {
        return Err("no Target holds a Release after a restore, so nothing is accepted".to_owned());
    }
    let mut releases = Vec::new();
    for name in chosen {
        let release: Release = get_named(client, &name, ", so nothing is accepted").await?;
        // A team may not list the Targets, but the status of its Release also says whether a Target holds it.
        let hold = release.status.as_ref().and_then(|it| it.summary.as_ref()?.hold.as_deref());
        if !held.contains_key(&name) && hold != Some(HoldReason::Restored.as_str()) {
            return Err(format!("no Target holds Release {name} after a restore, so nothing is accepted"));
        }
        releases.push((name, release));
    }
    for (name, release) in &releases {
        if !args.dry_run {
            accept(client, name, release).await?;
        }
        let count = held.get(name).map(|count| format!(": held on {}", counted(*count, "Target")));
        print(&escape::line(&format!("{name}{}", count.unwrap_or_default())));
    }
    let count = counted(releases.len(), "Release");
    print(&if args.dry_run {
        format!("This would let {count} replace what their Targets run. Nothing was changed.")
    } else {
        format!("{count} may now replace what their Targets run.")
    });
    Ok(())
}

/// Returns how many Targets hold each Release after a restore.
async fn holders(client: &Client, namespace: &str) -> Result<BTreeMap<ObjectName, usize>, String> {
    let mut counts = BTreeMap::new();
    let confirm_removal::Listed { targets, only_in } = confirm_removal::list(client, namespace).await?;
    if let Some(namespace) = only_in {
        solar_terminal::warn(&format!(
            "warning: you may not list the Targets outside namespace {namespace}, so their holds are not seen"
        ));
    }
    for target in targets {
        for held in target.status.get().held.iter().filter(|it| HoldReason::of(it) == HoldReason::Restored) {
            if let Some((namespace, name)) = held.release.split_once('/') {
                *counts.entry(ObjectName::new(namespace, name)).or_default() += 1;
            }
        }
    }
    Ok(counts)
}

async fn accept(client: &Client, name: &ObjectName, release: &Release) -> Result<(), String> {
    // The controller only acts when the annotation gets a new value. The Release's `resourceVersion` is such a value, because it
    // is later than the one in any earlier annotation.
    let annotations = json!({ ACCEPT_RESTORE_ANNOTATION: release.resource_version() });
    let patched = annotate::<Release>(client, name, release.metadata.uid.as_deref(), annotations).await;
    patched
        .map_err(|why| format!("cannot annotate Release {name}: {why}. Only the Releases above are accepted"))
}
