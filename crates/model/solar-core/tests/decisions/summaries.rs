//! What programs read that do not know the kind: `Ready`, `Reconciling` and `Stalled`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_core::reporting::condition::{self, Status, Wanted};
use solar_core::reporting::summary::{Summary, has_problem};

use crate::support::at;

const DERIVED: Summary = Summary { has_own_ready: false, is_final: false };
const DERIVED_FINAL: Summary = Summary { has_own_ready: false, is_final: true };
const OWN: Summary = Summary { has_own_ready: true, is_final: false };
const OWN_FINAL: Summary = Summary { has_own_ready: true, is_final: true };

/// Parses `TYPE=STATUS REASON`, separated by commas.
fn parse(text: &str) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for part in text.split(", ").filter(|part| !part.is_empty()) {
        let (type_, rest) = part.split_once('=').unwrap();
        let (status, reason) = rest.split_once(' ').unwrap();
        let status = match status {
            "True" => Status::True,
            "False" => Status::False,
            _ => Status::Unknown,
        };
        let [type_, reason] = [type_, reason].map(|text| &*text.to_owned().leak());
        let wanted = Wanted { type_, status, reason, message: format!("about {type_}") };
        condition::set(&mut conditions, &wanted, 2, at(1));
    }
    conditions
}

/// The result as a program sees it: `Current`, `InProgress` or `Failed`, then `Ready` with its reason.
fn seen(conditions: &[Condition]) -> String {
    let by_type: BTreeMap<&str, &Condition> = conditions.iter().map(|it| (&*it.type_, it)).collect();
    let ready = by_type["Ready"];
    let is_true = |type_: &str| by_type.get(type_).is_some_and(|it| it.status == "True");
    // The order of kstatus.
    let state = match (is_true("Reconciling"), is_true("Stalled"), is_true("Ready")) {
        (true, true, _) => panic!("both are True: {conditions:?}"),
        (true, ..) => "InProgress",
        (_, true, _) => "Failed",
        (.., true) => "Current",
        (.., false) => panic!("neither Reconciling nor Stalled is present: {conditions:?}"),
    };
    let abnormal = |it: &&Condition| ["Reconciling", "Stalled"].contains(&&*it.type_);
    assert!(conditions.iter().filter(abnormal).all(|it| it.status == "True"), "{conditions:?}");
    format!("{state}: {} {}", ready.status, ready.reason)
}

#[test]
fn the_conditions_of_each_kind_tell_whether_it_is_ready_works_or_needs_a_person() {
    let table = [
        // Release
        (DERIVED, "ComponentVersionResolved=True Resolved", "Current: True Ready"),
        (DERIVED, "ComponentVersionResolved=False NotFound", "InProgress: False NotFound"),
        (DERIVED, "ComponentVersionResolved=False NotGranted", "InProgress: False NotGranted"),
        (DERIVED, "ComponentVersionResolved=False NotWatched", "Failed: False NotWatched"),
        (
            DERIVED,
            "DeletionBlocked=True InUse, ComponentVersionResolved=True Resolved",
            "Current: True Ready",
        ),
        // ReleaseBinding
        (
            DERIVED,
            "TargetResolved=True Resolved, ReleaseResolved=True Resolved",
            "InProgress: Unknown AwaitingTarget",
        ),
        (
            DERIVED,
            "TargetResolved=True Resolved, ReleaseResolved=True Resolved, Accepted=True Accepted",
            "Current: True Ready",
        ),
        (
            DERIVED,
            "TargetResolved=True Resolved, ReleaseResolved=True Resolved, Accepted=False AntiAffinity",
            "Failed: False AntiAffinity",
        ),
        (
            DERIVED,
            "TargetResolved=True Resolved, ReleaseResolved=False NotFound, Accepted=Unknown MissingDependencies",
            "InProgress: False NotFound",
        ),
        // RegistryBinding
        (DERIVED, "TargetResolved=True Resolved, RegistryResolved=True Resolved", "Current: True Ready"),
        (
            DERIVED,
            "TargetResolved=False NotFound, RegistryResolved=True Resolved",
            "InProgress: False NotFound",
        ),
        // ComponentVersion
        (DERIVED, "Available=True DescriptorAvailable", "Current: True Ready"),
        (DERIVED, "Available=Unknown NoDigest", "Current: True Ready"),
        (DERIVED, "Available=Unknown RegistryNotConfigured", "Current: True Ready"),
        (DERIVED, "Available=Unknown RegistryUnreachable", "InProgress: Unknown RegistryUnreachable"),
        (
            DERIVED,
            "Available=Unknown DescriptorMissingPending",
            "InProgress: Unknown DescriptorMissingPending",
        ),
        (DERIVED, "Available=False DescriptorMissing", "Failed: False DescriptorMissing"),
        // RenderTask
        (DERIVED, "JobScheduled=True JobScheduled", "InProgress: False JobScheduled"),
        (DERIVED, "JobSucceeded=True JobSucceeded, JobScheduled=True JobScheduled", "Current: True Ready"),
        (DERIVED, "JobFailed=True JobFailed", "InProgress: False JobFailed"),
        (DERIVED, "JobFailed=False Retrying", "InProgress: False Retrying"),
        (DERIVED_FINAL, "JobFailed=True JobFailed", "Failed: False JobFailed"),
        (DERIVED_FINAL, "JobFailed=True TagTaken", "Failed: False TagTaken"),
        // RenderArtifact
        (OWN, "Ready=True Pushed", "Current: True Pushed"),
        (OWN, "Ready=True Pushed, OCICleanup=False DeleteFailed", "Current: True Pushed"),
        (OWN, "Ready=False NotPushed", "InProgress: False NotPushed"),
        (OWN, "Ready=False TagTaken", "Failed: False TagTaken"),
        // Conditions of other programs, and of later versions before a rollback
        (DERIVED, "ComponentVersionResolved=True Resolved, Signed=False Missing", "Current: True Ready"),
        (OWN, "Signed=False Missing, Ready=True Pushed", "Current: True Pushed"),
        // Target
        (OWN, "BootstrapReady=True Ready, Ready=True Ready", "Current: True Ready"),
        (OWN, "BootstrapReady=True Ready, Ready=False Suspended", "Failed: False Suspended"),
        (OWN, "ReleasesRendered=False Pending, Ready=False Pending", "InProgress: False Pending"),
        (
            OWN,
            "ReleasesRendered=False ReleaseFailed, Ready=False ReleaseFailed",
            "InProgress: False ReleaseFailed",
        ),
        (
            OWN_FINAL,
            "ReleasesRendered=False ReleaseFailed, Ready=False ReleaseFailed",
            "Failed: False ReleaseFailed",
        ),
        (OWN_FINAL, "BootstrapReady=False Failed, Ready=False Failed", "Failed: False Failed"),
        (OWN_FINAL, "RegistryResolved=False NotFound, Ready=False NotFound", "InProgress: False NotFound"),
        (OWN, "Ready=False MissingSolarSecretRef", "Failed: False MissingSolarSecretRef"),
        // Profile
        (OWN, "Ready=True Bound", "Current: True Bound"),
        (OWN, "Ready=False BindingRefused", "InProgress: False BindingRefused"),
        (OWN, "Ready=False InvalidSelector", "Failed: False InvalidSelector"),
        // PackageRevision
        (OWN_FINAL, "Ready=True Ready, Rendered=True Rendered", "Current: True Ready"),
        (OWN_FINAL, "Ready=True Ready, Rendered=Unknown Pending", "InProgress: True Ready"),
        (
            OWN_FINAL,
            "Ready=False TransientRetry, Rendered=Unknown Pending",
            "InProgress: False TransientRetry",
        ),
        (OWN_FINAL, "Ready=False RenderFailed, Rendered=False RenderFailed", "Failed: False RenderFailed"),
        (OWN_FINAL, "Ready=False Failed, Rendered=False Failed", "Failed: False Failed"),
    ];
    for (summary, own, expected) in table {
        let mut conditions = parse(own);
        summary.apply(&mut conditions, 2, at(5));
        assert_eq!(seen(&conditions), expected, "{own}");
        let before = conditions.clone();
        summary.apply(&mut conditions, 2, at(9));
        assert_eq!(conditions, before, "{own}: it does not change without a cause");
    }
}

#[test]
fn a_summary_repeats_the_cause_and_disappears_with_it() {
    let mut conditions = parse("ComponentVersionResolved=False NotFound");
    DERIVED.apply(&mut conditions, 3, at(5));
    let types: Vec<&str> = conditions.iter().map(|it| &*it.type_).collect();
    assert_eq!(types, ["ComponentVersionResolved", "Ready", "Reconciling"]);
    for summary in &conditions[1..] {
        assert_eq!(summary.message, "about ComponentVersionResolved");
        assert_eq!((summary.observed_generation, summary.last_transition_time.0), (Some(3), at(5)));
    }
    let wanted = [Wanted::yes("ComponentVersionResolved", "Resolved", "found")];
    let conditions = DERIVED.updated(&conditions, &wanted, 3, at(7)).unwrap();
    let types: Vec<&str> = conditions.iter().map(|it| &*it.type_).collect();
    assert_eq!(types, ["ComponentVersionResolved", "Ready"]);
    assert_eq!(DERIVED.updated(&conditions, &wanted, 3, at(9)), None);
}

#[test]
fn a_verdict_about_an_earlier_spec_does_not_make_a_release_binding_ready() {
    let own = "TargetResolved=True Resolved, ReleaseResolved=True Resolved, Accepted=True Accepted";
    let mut conditions = parse(own);
    DERIVED.apply(&mut conditions, 3, at(5));
    assert_eq!(seen(&conditions), "InProgress: Unknown AwaitingTarget");
}

#[test]
fn conditions_with_a_problem_are_recognized() {
    for (conditions, expected) in [
        ("Ready=True Ready", false),
        ("Ready=False Pending", false),
        ("Ready=False ReleaseFailed", true),
        ("Ready=True Ready, DeletionBlocked=True InUse", true),
        ("Ready=True Pushed, OCICleanup=False DeleteFailed", true),
    ] {
        assert_eq!(has_problem(&parse(conditions)), expected, "{conditions}");
    }
}
