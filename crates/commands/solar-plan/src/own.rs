//! The plan for a team that may only read its own namespace. It cannot repeat the decisions of Targets, so it shows how its
//! objects change, and which Targets are bound to them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use kube::Client;
use serde::Serialize;
use serde_json::{Value, json};
use solar_build::check::checked_release;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_explain::escape;
use solar_fleet::{Raw, Source};
use solar_rollout::diff::{self, Difference, Settings};
use solar_terminal::Terminal;

use super::apply::{Applied, apply};
use super::manifests::Manifest;
use super::{Format, Plan, Request};

/// The most Targets that a line names.
const MAX_NAMED: usize = 5;

/// An object that would change.
#[derive(Serialize)]
struct Change {
    kind: &'static str,
    name: String,
    /// The Targets that are bound to it now.
    targets: BTreeSet<String>,
    differences: Vec<Difference>,
}

/// Compares the manifests with the stored objects. `unlisted` says what the user may not read, and `warnings` are
/// those so far.
pub(super) async fn show(
    request: &Request<'_>,
    client: &Client,
    manifests: &[Manifest],
    (unlisted, mut warnings): (&str, Vec<String>),
    now: Timestamp,
) -> Result<Plan, String> {
    if request.rendering.is_some() || !request.fail_on.is_empty() || request.output == Format::Markdown {
        return Err(format!(
            "--render, --fail-on and markdown need the Targets, but this account {unlisted}. Use --from-git, which needs no \
             cluster"
        ));
    }
    let mut changes = Vec::new();
    for namespace in manifests.iter().map(|it| &it.name.namespace).collect::<BTreeSet<_>>() {
        let own: Vec<_> = manifests.iter().filter(|it| it.name.namespace == *namespace).collect();
        let kinds: BTreeSet<_> = own.iter().map(|it| it.kind).chain(["Release", "ReleaseBinding"]).collect();
        let (source, stored) = (Source::new(client.clone(), Some(namespace)), RefCell::new(BTreeMap::new()));
        let keep = |kind, raw: &Raw| {
            stored
                .borrow_mut()
                .extend(serde_json::from_str::<Value>(raw.json()).map(|it| ((kind, raw.name()), it)));
        };
        source.list(&Vec::from_iter(kinds), keep).await;
        let (snapshot, stored) = (source.into_snapshot(), stored.into_inner());
        if let Some(Err(gap)) = snapshot.listing("ReleaseBinding") {
            warnings.push(format!(
                "the Targets in namespace {namespace} are not named: {}",
                gap.describe("ReleaseBinding")
            ));
        }
        for manifest @ Manifest { file, kind, name, .. } in own {
            if let Some(Err(gap)) = snapshot.listing(kind) {
                return Err(format!("{unlisted}. Nor in namespace {namespace}: {}", gap.describe(kind)));
            }
            let before = stored.get(&(*kind, name.clone()));
            let applied = apply(manifest, before, request.server_side, now);
            let Applied { object: after, warnings: of_merge } =
                applied.map_err(|why| format!("{file}: {kind} {name}: {why}"))?;
            warnings.extend(of_merge);
            let [before, after] =
                [before, Some(&after)].map(|it| it.map(|it| settings(kind, name, it)).transpose());
            let after = after.map_err(|why| format!("{file}: {kind} {name}: {why}"))?.unwrap_or_default();
            let differences = diff::differences(before.ok().flatten().as_ref(), &after);
            if !differences.is_empty() {
                let targets = targets(&snapshot.cache, kind, name);
                changes.push(Change { kind, name: name.to_string(), targets, differences });
            }
        }
    }
    let doubt = format!(
        "this plan only compares your own objects. It does not see the Targets, their other Releases or the limits of your \
         ReferenceGrant, because it {unlisted}"
    );
    let text = if request.output == Format::Json {
        escape::lines(&format!("{:#}", json!({ "objects": changes, "doubts": [&doubt] })))
    } else if changes.is_empty() {
        "None of these objects would change.".to_owned()
    } else {
        changes.iter().flat_map(lines).collect::<Vec<_>>().join("\n")
    };
    warnings.push(doubt);
    Ok(Plan { text, has_changes: !changes.is_empty(), warnings, ..Plan::default() })
}

/// Returns the spec and the labels of `object`, or the mistake in a Release.
fn settings(kind: &str, name: &ObjectName, object: &Value) -> Result<Settings, String> {
    let mut spec = object["spec"].clone();
    if kind == "Release" {
        // The stored object has the defaults.
        spec = json!(checked_release(name, object)?.spec);
    }
    let mut settings = Settings::new();
    for (prefix, fields) in [("", &spec), ("metadata.labels.", &object["metadata"]["labels"])] {
        fields.as_object().into_iter().for_each(|fields| diff::flatten(prefix, fields, &mut settings));
    }
    Ok(settings)
}

/// Returns the Targets of the Release `name`, or of the Releases with the ComponentVersion `name`.
fn targets(cache: &Cache, kind: &str, name: &ObjectName) -> BTreeSet<String> {
    let releases = match kind {
        "Release" => vec![name],
        "ComponentVersion" => {
            cache.releases.by(&IndexKey::ComponentVersion(name.clone())).map(|it| &it.meta.name).collect()
        }
        _ => Vec::new(),
    };
    let bindings =
        releases.into_iter().flat_map(|it| cache.release_bindings.by(&IndexKey::Release(it.clone())));
    bindings.map(|it| it.target.to_string()).collect()
}

fn lines(Change { kind, name, targets, differences }: &Change) -> Vec<String> {
    let named = targets.iter().take(MAX_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    let bound = match targets.len() {
        0 => String::new(),
        count @ 1..=MAX_NAMED => format!(". It is bound to {}: {named}", counted(count, "Target")),
        count => format!(". It is bound to {}, such as {named}", counted(count, "Target")),
    };
    let details = differences.iter().flat_map(|it| it.lines("  ", Terminal::of_stdout()));
    [escape::line(&format!("{kind} {name} would change{bound}"))].into_iter().chain(details).collect()
}
