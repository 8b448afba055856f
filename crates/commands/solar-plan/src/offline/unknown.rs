//! Edits whose effect depends on objects that the files lack.

use std::collections::BTreeSet;

use solar_api::ReleaseSpec;
use solar_build::{Object, check, text};
use solar_core::naming::object::ObjectName;
use solar_explain::escape;

use super::edits::Edits;
use crate::FailOn;
use crate::folders::name_of;
use crate::manifests::Manifest;
use crate::report::Report;
use crate::world::Installations;

/// Adds a doubt for each of the `edits` that may change more than the earlier and the new outcome show. `all` are the new
/// manifests.
pub(super) fn effects(
    edits: &Edits<'_>,
    outcomes: [&Installations; 2],
    all: &[Manifest],
    report: &mut Report,
) {
    let edited = edits.changed.iter().filter(|it| !keeps_workload(it, outcomes));
    report.doubts.extend(edited.filter_map(|it| doubt(it, "is new or edited", outcomes, all)));
    for manifest in edits.deleted.values() {
        if let Some(doubt) = doubt(manifest, "is deleted", outcomes, all) {
            report.likely.extend(binds(manifest).then_some(FailOn::Uninstall));
            report.doubts.push(doubt);
        }
    }
}

/// Returns whether `edited` is a Release that has the same workload and the same selector in both `outcomes`.
fn keeps_workload(edited: &Manifest, outcomes: [&Installations; 2]) -> bool {
    let [old, new] = outcomes.map(|it| {
        let (spec, revision) = (&it.releases.get(&edited.name)?.spec, it.revisions.get(&edited.name)?);
        Some((ReleaseSpec { rollout: None, ..spec.clone() }, revision.content_id()))
    });
    edited.kind == "Release" && old.is_some() && old == new
}

fn doubt(edited: &Manifest, event: &str, outcomes: [&Installations; 2], all: &[Manifest]) -> Option<String> {
    let Manifest { kind, name, .. } = edited;
    let is_bound = |release: &ObjectName| {
        let mut targets = outcomes.iter().flat_map(|it| it.targets.values());
        targets.any(|it| it.bound.contains(release))
            && outcomes.iter().any(|it| it.releases.contains_key(release))
    };
    let is_known = |target: &ObjectName| outcomes.iter().any(|it| it.targets.contains_key(target));
    let lack = match *kind {
        "Release" if !is_bound(name) => "it is bound to no Target in the files".to_owned(),
        "ReleaseBinding" if let Some(target) = edited.referred("targetRef").filter(|it| !is_known(it)) => {
            format!("the files lack its Target {target}")
        }
        "Profile" | "ReleaseBinding"
            if let Some(release) = edited.referred("releaseRef").filter(|it| !is_bound(it)) =>
        {
            format!("the files lack its Release {release}, or the Targets of that")
        }
        "Target" if outcomes[0].targets.contains_key(name) => {
            format!(
                "the files have no Release of namespace {}, which may bind it",
                unseen_namespace(name, all)?
            )
        }
        _ => return None,
    };
    Some(format!(
        "{kind} {name} {event}, but {lack}. If the cluster has more objects, pass them with --targets"
    ))
}

/// Returns whether the deletion of an object unbinds a Release.
fn binds(Manifest { kind, object, .. }: &Manifest) -> bool {
    matches!(*kind, "Profile" | "ReleaseBinding")
        || *kind == "Release" && !object["spec"]["targetSelector"].is_null()
}

/// Adds the deleted objects of other API groups to `report`, because a pipeline prunes them, too.
pub(super) fn other_kinds(old: &[Object], new: &[Object], namespace: &str, report: &mut Report) {
    // The files do not say which tool applies them.
    const UNLESS_APPLY: &str = ", if kubectl, Flux or Argo CD prunes it. `apply` keeps it";
    let [old, new] = [old, new].map(|objects| {
        let others = objects.iter().filter(|it| check::own_kind(&it.value) == Ok(None));
        let key = |it: &Object| (text(&it.value["kind"]).to_owned(), name_of(it, namespace));
        others.map(key).collect::<BTreeSet<_>>()
    });
    for (kind, name) in old.difference(&new) {
        if kind == "Namespace" {
            report.likely.push(FailOn::Uninstall);
            report.doubts.push(escape::line(&format!(
                "Namespace {} is deleted from the management cluster, with all Releases and Targets in it{UNLESS_APPLY}",
                name.name
            )));
        } else {
            let unless = if kind == "CustomResourceDefinition" { UNLESS_APPLY } else { "" };
            report
                .warnings
                .push(escape::line(&format!("{kind} {name} is deleted from the management cluster{unless}")));
        }
    }
}

/// Returns a namespace that may bind Releases to `target`, and of which the manifests have none.
fn unseen_namespace<'a>(target: &'a ObjectName, all: &'a [Manifest]) -> Option<&'a str> {
    let releases = || all.iter().filter(|it| it.kind == "Release");
    if releases().next().is_none() {
        return Some(&target.namespace);
    }
    let grants = all.iter().filter(|it| it.kind == "ReferenceGrant" && it.name.namespace == target.namespace);
    let sources = grants.filter_map(|it| it.object["spec"]["from"].as_array()).flatten();
    let binders = sources.filter(|it| it["kind"] == "Profile" || it["kind"] == "ReleaseBinding");
    binders
        .filter_map(|it| it["namespace"].as_str())
        .find(|it| releases().all(|release| *release.name.namespace != **it))
}
