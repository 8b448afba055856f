//! What a change of the defaults means for the Releases, although it may change no workload.

use kube::ResourceExt as _;
use solar_api::{FirstInstall, Release, ReleaseSpec};
use solar_build::defaults::{ANNOTATION, lost};
use solar_core::naming::object::ObjectName;
use solar_explain::escape;

use super::FailOn;
use super::changes::Action;
use super::report::Report;
use super::world::Installations;

/// Adds the lost protections and the effects of a freeze to a `report` that has its groups.
pub(super) fn describe(before: &Installations, after: &Installations, report: &mut Report) {
    for (name, new) in &after.releases {
        let old = before.releases.get(name);
        let loss = old.and_then(|old| old.annotations().get(ANNOTATION).zip(lost(&old.spec, &new.spec)));
        if let Some((files, what)) = loss {
            report.likely.push(FailOn::Bypass);
            report.warnings.push(escape::line(&format!(
                "Release {name} loses {what}. Its defaults came from {files}: check that they still apply, and that \
                 nothing opts out or replaces the stages by mistake"
            )));
        }
        if let Some(old) = old
            && let Some(files) = old.annotations().get(ANNOTATION).or(new.annotations().get(ANNOTATION))
            && let Some(kinds) = no_longer_kept(&old.spec, &new.spec)
        {
            report.likely.push(FailOn::Bypass);
            report.warnings.push(escape::line(&format!(
                "Release {name} no longer keeps {kinds}, so Helm may delete such objects. Check helm.keep in its \
                 manifest and in {files}"
            )));
        }
        describe_pause(name, (old.map(|it| &**it), new), before.is_assumed, report);
    }
}

/// Says what the pause of the Release `name` stops. If the earlier state `is_assumed`, its stable revision is not known.
fn describe_pause(
    name: &ObjectName,
    (old, new): (Option<&Release>, &Release),
    is_assumed: bool,
    report: &mut Report,
) {
    let may_have_backlog = is_assumed && old.is_some_and(is_paused);
    if !is_paused(new) {
        return;
    }
    let text = name.to_string();
    let changes: Vec<_> = report.groups.keys().filter(|it| it.release == text).collect();
    let begins_at_once = old.is_none_or(|it| it.spec.rollout.is_none())
        && new.spec.rollout.as_ref().is_some_and(|it| it.first_install != Some(FirstInstall::Staged));
    if begins_at_once && !changes.is_empty() {
        report.warnings.push(format!(
            "the pause of Release {name} does not stop its first revision: set rollout.firstInstall to Staged"
        ));
        return;
    }
    if changes.iter().any(|it| it.stage.is_some()) {
        report.notes.push(if may_have_backlog {
            format!(
                "Release {name} was already paused, so its Targets may not run the earlier state. A revert to its stable \
                 revision passes at once, and any other change waits"
            )
        } else {
            format!("Release {name} is paused, so its change waits")
        });
    }
    if changes.iter().any(|it| it.action == Action::Install && it.stage.is_none()) {
        report.notes.push(format!(
            "Release {name} is paused, so its new Targets get its stable revision, without the changes that wait"
        ));
    }
}

/// Returns the kinds that `old` keeps and `new` does not.
fn no_longer_kept(old: &ReleaseSpec, new: &ReleaseSpec) -> Option<String> {
    let [mut kinds, kept] = [old, new].map(|it| it.with_defaults().helm.keep.clone().unwrap_or_default());
    kinds.retain(|kind| !kept.iter().any(|it| it == kind || it == "*"));
    (!kinds.is_empty()).then(|| kinds.join(", "))
}

pub(super) fn is_paused(release: &Release) -> bool {
    release.spec.rollout.as_ref().is_some_and(|it| it.paused)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_kind_is_lost_if_neither_the_list_nor_safe_keeps_it() {
        for (old, new, expected) in [
            (json!(["Namespace", "Service"]), json!(["Secret"]), Some("Namespace, Service")),
            (json!(["Namespace"]), json!(["Secret", "Namespace"]), None),
            (json!(["Namespace"]), json!(["*"]), None),
            (json!(["*"]), json!(["Secret"]), Some("*")),
            (json!(["Namespace", "Service"]), json!(null), Some("Service")),
            (json!(null), json!(["Namespace"]), Some("CustomResourceDefinition")),
        ] {
            let [before, after] = [&old, &new].map(|it| -> ReleaseSpec {
                serde_json::from_value(json!({ "defaults": "Safe", "helm": { "keep": it } })).unwrap()
            });
            assert_eq!(no_longer_kept(&before, &after).as_deref(), expected, "{old} {new}");
        }
    }
}
