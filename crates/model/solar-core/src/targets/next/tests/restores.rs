//! Removals that a restore or a rebuild may have caused.

use super::check;

#[test]
fn a_workload_that_this_target_has_not_seen_unbound_needs_a_confirmation() {
    const STAYS: &str = "last:db+found db:UnbindingNotSeen";
    for (words, expected) in [
        ("runs db", "gone:db"),
        ("runs db found=a", STAYS),
        ("runs db found=a; release db acceptance=b", STAYS),
        ("runs db found=a; confirmed db", "gone:db"),
        ("runs db found=a; loses db to=new; accepts new", "last:db+found new:new db:UnbindingNotSeen"),
        ("runs db found=a; target edge found rebuilt", STAYS),
        // The look-up has not marked it, because it only waited for its stage.
        ("runs db; target edge found", "last:db+found db:UnbindingNotSeen wait:Bindings"),
        ("runs db found=a keep step=HandOver@2", "last:db+found+HandOver@2"),
    ] {
        check(&[(&format!("waited db removal=120; {words}"), expected)]);
    }
}

#[test]
fn a_winner_that_was_removed_after_the_backup_displaces_nothing() {
    check(&[(
        "runs db; waited db removal=120; loses db to=old; accepts old; removed old found=a",
        "last:db old:Restored db:Needed",
    )]);
}

#[test]
fn a_selector_may_match_a_found_workload_whose_release_is_missing() {
    for (words, expected) in [
        ("release old selector", "last:db+found old:Waits db:UnbindingNotSeen"),
        ("release old", "last:db+found new:old db:UnbindingNotSeen"),
    ] {
        check(&[(&format!("runs db found=a; release db gone; accepts old; {words}"), expected)]);
    }
}

#[test]
fn a_succession_only_waits_for_a_workload_that_it_would_displace_after_a_restore() {
    let succession = "runs old as=web; accepts new as=web bound-now; release new displaces=db";
    check(&[
        (&format!("{succession}; runs db"), "last:db new:web db:Delay"),
        (&format!("{succession}; runs db found=a"), "last:db+found last:web new:Waits db:UnbindingNotSeen"),
        (
            "runs new; accepts new; release new displaces=db; runs db found=a",
            "last:db+found new:new db:UnbindingNotSeen",
        ),
    ]);
}

#[test]
fn a_target_that_may_have_a_cluster_waits_for_its_bindings() {
    check(&[
        ("target edge unknown", "wait:Bindings"),
        ("target edge unknown; waited edge bindings=120", ""),
        ("target edge unknown; accepts db", "new:db"),
        ("target edge", ""),
        ("target edge unknown unpublished; accepts db", "new:db"),
        ("target edge unknown unpublished rebuilt; accepts db", "new:db wait:Bindings"),
        ("target edge unknown unpublished rebuilt; accepts db; waited edge bindings=120", "new:db"),
        ("target edge unpublished rebuilt; pushed db; runs db; accepts db", "new:db"),
        (
            "target edge found unpublished; runs db found=a; accepts web",
            "last:db+found new:web db:UnbindingNotSeen wait:Bindings",
        ),
        ("target edge found unpublished; runs db; accepts db", "new:db"),
        (
            "target edge unpublished; runs db found=a; accepts web",
            "last:db+found new:web db:UnbindingNotSeen",
        ),
        ("target edge found", ""),
        ("target edge found; runs db found=a; lacks web", "last:db+found web:Missing db:UnbindingNotSeen"),
    ]);
}

#[test]
fn no_chart_is_made_that_would_lack_a_held_workload() {
    let rebuilt = "target edge unknown unpublished rebuilt; waited edge bindings=120";
    check(&[
        ("target edge unknown; lacks db", "db:Missing wait:LastChart"),
        ("target edge unknown unpublished; lacks db nameless", "db:Missing"),
        (&format!("{rebuilt}; lacks db nameless"), "db:Missing wait:LastChart"),
        (&format!("{rebuilt}; lacks db"), "db:Missing"),
        ("runs db incomplete; lacks db", "last:db db:Missing wait:LastChart"),
    ]);
}
