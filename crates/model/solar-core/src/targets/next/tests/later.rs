//! Workloads that are ahead of their Releases. The restore or the rebuild was 100 seconds ago.

use super::check;

#[test]
fn only_a_match_or_a_later_decision_ends_the_hold() {
    const HELD: &str = "last:db+ahead db:Restored";
    const FREE: &str = "new:db";
    for (words, expected) in [
        ("accepts db", FREE),
        ("accepts db changed", HELD),
        ("accepts db changed; change db content=101 version=101 acceptance=101", HELD),
        ("accepts db changed other-version; change db acceptance=100", FREE),
        ("accepts db changed other-version; change db creation=5", FREE),
        ("accepts db changed; change db content=5", FREE),
        // An edit of a value would take the version back with it.
        ("accepts db changed other-version; change db content=5", HELD),
        ("accepts db changed other-version; change db content=5 version=5", FREE),
        // With a range, git has nothing to apply.
        ("accepts db changed other-version continues", FREE),
        ("accepts db changed other-version continues not-of-spec", HELD),
        // Its ComponentVersion has changed, but the values are those of the backup.
        ("accepts db changed other-version; change db version=5", HELD),
        // Until its batch, the Target would get the stable revision of the backup.
        ("accepts db changed not-of-spec; change db content=5 version=5", HELD),
        ("accepts db not-of-spec", "new:db+ahead"),
        ("accepts db changed obstacle", "last:db+ahead db:HeldBack"),
    ] {
        check(&[(&format!("runs db ahead=100; {words}"), expected)]);
    }
}

#[test]
fn the_other_releases_of_the_target_go_on() {
    check(&[(
        "runs db ahead=100; runs web; accepts db changed; accepts web changed",
        "last:db+ahead new:web db:Restored",
    )]);
}

#[test]
fn a_workload_that_was_removed_after_the_backup_does_not_return_by_itself() {
    for (words, expected) in [
        ("accepts db", "new:web db:Restored"),
        ("accepts db; runs db dropped", "new:web db:Restored"),
        ("accepts db bound-now", "new:db new:web"),
        ("accepts db; change db content=5", "new:db new:web"),
        ("accepts db; change db acceptance=5", "new:db new:web"),
    ] {
        check(&[(&format!("removed db age=200 ahead=100; runs web; accepts web; {words}"), expected)]);
    }
}

#[test]
fn a_target_that_joins_waits_for_the_others() {
    check(&[
        ("runs web; accepts web; accepts db; release db restored-elsewhere", "new:web db:Waits"),
        ("runs db; accepts db changed; release db restored-elsewhere", "new:db"),
    ]);
}

#[test]
fn after_a_rebuild_neither_a_new_release_nor_other_targets_end_the_hold() {
    const HELD: &str = "last:db+ahead+taken db:Restored";
    for (words, expected) in [
        ("accepts db", "new:db+taken"),
        ("accepts db compared", "new:db+taken"),
        ("accepts db not-of-spec", "new:db+ahead+taken"),
        ("accepts db changed", HELD),
        ("accepts db changed; change db creation=5", HELD),
        ("accepts db changed other-version continues", HELD),
        ("accepts db changed; change db content=101 acceptance=101", HELD),
        ("accepts db changed other-version; change db version=5", HELD),
        ("accepts db changed other-version; change db content=5", "new:db"),
        ("accepts db changed; change db acceptance=5", "new:db"),
        // The edit has not become a revision yet.
        ("accepts db changed not-of-spec; change db content=5", HELD),
        // No batch has brought this revision.
        ("accepts db changed compared; change db acceptance=5", HELD),
    ] {
        check(&[(&format!("runs db ahead=100 taken-over; {words}"), expected)]);
    }
}

#[test]
fn a_release_that_the_chart_of_the_earlier_management_cluster_lacks_is_held_too() {
    for (words, expected) in [
        ("accepts db; change db creation=5", "new:web db:Restored"),
        ("accepts db bound-now; release db late", "new:web db:Restored"),
        ("accepts db bound-now; release db late; change db acceptance=5", "new:db new:web"),
        ("accepts db bound-now", "new:db new:web"),
        ("accepts db; change db content=5", "new:db new:web"),
        ("accepts db; change db acceptance=5", "new:db new:web"),
    ] {
        check(&[(&format!("target edge took-over; runs web; accepts web; {words}"), expected)]);
    }
}
