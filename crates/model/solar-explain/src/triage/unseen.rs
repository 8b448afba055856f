//! What the status of a Release says about Targets that the reader does not see, as a team does.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::ReleaseSummary;
use solar_api::conditions::{deliverable, installed};
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::store::table::IndexKey;

use super::{FleetFinding, Severity};
use crate::{Snapshot, advice, releases};

/// Returns the severity of a condition of a Release, unless the explanation of that Release covers it.
fn severity(Condition { type_, reason, .. }: &Condition, summary: &ReleaseSummary) -> Option<Severity> {
    let is_held = |hold: HoldReason| summary.hold.as_deref() == Some(hold.as_str());
    match (&**type_, &**reason) {
        // Earlier content may fail while the current one waits for its stage.
        (installed::TYPE, _)
            if reason == installed::FAILED || summary.workloads.is_some_and(|it| it.failed > 0) =>
        {
            Some(Severity::Outage)
        }
        (installed::TYPE, installed::SILENT) => Some(Severity::Warning),
        (deliverable::TYPE, _) if is_held(HoldReason::RemovalDelay) => Some(Severity::Loss),
        (deliverable::TYPE, _) if is_held(HoldReason::ConfirmationDelay) => Some(Severity::Waiting),
        _ => None,
    }
}

/// Returns the findings that the `known` ones lack.
pub(super) fn of(snapshot: &Snapshot, known: &[FleetFinding]) -> Vec<FleetFinding> {
    let mut found = Vec::new();
    for release in snapshot.cache.releases.iter() {
        let name = &release.meta.name;
        let status = release.status.get();
        let summary = status.summary.unwrap_or_default();
        for condition in status.conditions {
            let Some(severity) = severity(&condition, &summary) else { continue };
            let mut bindings = snapshot.cache.release_bindings.by(&IndexKey::Release(name.clone()));
            // A Target that is losing the Release has no binding.
            let is_unseen = condition.type_ == deliverable::TYPE
                || bindings.any(|it| releases::is_unseen(snapshot, &it.target.namespace));
            let finding = FleetFinding::of_release(severity, name, condition.message);
            // The warning about a selector or a stage has no subject, and is another matter.
            let is_same = |it: &FleetFinding| {
                !it.subject.is_empty()
                    && it.needs_attention
                    && (it.severity, &it.object) == (severity, &finding.object)
            };
            let is_included = |it: &FleetFinding| it.severity == severity && it.other_releases.contains(name);
            if is_unseen && !known.iter().any(|it| is_same(it) || is_included(it)) {
                let advice = Some(advice::on_unseen_target(name, severity));
                found.push(FleetFinding { advice, needs_attention: true, ..finding });
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_shows_failures_silence_and_removals_on_its_targets() {
        for (type_, reason, failed, hold, expected) in [
            (installed::TYPE, installed::FAILED, 0, "", Some(Severity::Outage)),
            (installed::TYPE, installed::INSTALLING, 1, "", Some(Severity::Outage)),
            (installed::TYPE, installed::INSTALLING, 0, "RemovalDelay", None),
            (installed::TYPE, installed::SILENT, 0, "", Some(Severity::Warning)),
            (deliverable::TYPE, deliverable::WAITING, 0, "RemovalDelay", Some(Severity::Loss)),
            (deliverable::TYPE, deliverable::WAITING, 0, "ConfirmationDelay", Some(Severity::Waiting)),
            (deliverable::TYPE, deliverable::WAITING, 1, "Waiting", None),
        ] {
            let condition = serde_json::json!({
                "type": type_, "status": "False", "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
            });
            let workloads = Some(solar_api::WorkloadCounts { failed, ..Default::default() });
            let summary =
                ReleaseSummary { workloads, hold: Some(hold.to_owned()), ..ReleaseSummary::default() };
            assert_eq!(
                severity(&serde_json::from_value(condition).unwrap(), &summary),
                expected,
                "{reason} {hold}"
            );
        }
    }
}
