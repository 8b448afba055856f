//! Entries and records that the Target has found while their Release had the acceptance `a`.

use super::check;

#[test]
fn only_a_match_or_a_new_acceptance_ends_the_hold() {
    const HELD: &str = "last:db+found+taken db:Restored";
    for (words, expected) in [
        ("accepts db", "new:db+taken"),
        ("accepts db changed", HELD),
        ("accepts db changed; release db acceptance=a", HELD),
        ("accepts db changed; release db acceptance=b", "new:db"),
        // The last edit has not become a revision yet.
        ("accepts db not-of-spec", "new:db+found+taken"),
        ("accepts db not-of-spec; release db acceptance=b", "new:db+taken"),
        ("accepts db changed obstacle", "last:db+found+taken db:HeldBack"),
        ("lacks db", "last:db+found+taken db:Missing"),
    ] {
        check(&[(&format!("runs db found=a taken-over; {words}"), expected)]);
    }
}

#[test]
fn the_other_releases_of_the_target_go_on() {
    check(&[(
        "runs db found=a; runs web; accepts db changed; accepts web changed",
        "last:db+found new:web db:Restored",
    )]);
}

#[test]
fn a_release_without_an_entry_is_new_unless_the_found_chart_records_its_removal() {
    const HELD: &str = "new:web db:Restored";
    const NEW: &str = "new:db new:web";
    for (words, expected) in [
        ("accepts db", NEW),
        ("accepts db; removed db", NEW),
        ("accepts db; removed db found=a", HELD),
        ("accepts db bound-now; removed db found=a", HELD),
        ("accepts db; removed renamed as=db found=a", HELD),
        ("accepts db; removed db found=a; release db acceptance=a", HELD),
        ("accepts db; removed db found=a; release db acceptance=b", NEW),
        // The task of the backup still has the entry.
        ("accepts db; removed db found=a; runs db dropped", HELD),
        ("lacks db; removed db found=a; runs db dropped", "new:web db:Missing"),
    ] {
        check(&[(&format!("runs web; accepts web; {words}"), expected)]);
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
fn holds_that_were_stored_without_found_stay_until_an_acceptance() {
    for (words, held) in [
        ("runs db ahead", "last:db+found db:Restored"),
        ("runs db inherited", "last:db+found db:Restored"),
        ("removed db ahead", "db:Restored"),
        ("stopped db restored", "db:Restored"),
    ] {
        check(&[
            (&format!("{words}; accepts db changed"), held),
            (&format!("{words}; accepts db changed; release db acceptance=a"), "new:db"),
        ]);
    }
}
