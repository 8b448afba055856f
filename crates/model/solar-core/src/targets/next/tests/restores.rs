//! Removals that a restore or a rebuild may have caused.

use super::check;

#[test]
fn a_workload_that_this_target_has_not_seen_unbound_needs_a_confirmation() {
    const STAYS: &str = "last:db+inherited db:UnbindingNotSeen";
    for (words, expected) in [
        ("runs db; target edge found", "last:db+inherited db:UnbindingNotSeen wait:Bindings"),
        ("runs db; target edge found rebuilt", STAYS),
        ("runs db; target edge found; accepts web", "last:db+inherited new:web db:UnbindingNotSeen"),
        ("runs db; target edge found; confirmed db", "gone:db"),
        ("runs db inherited", STAYS),
        ("runs db; restore fleet", STAYS),
        ("runs db; restore fleet over", "gone:db"),
        ("runs team/db; restore fleet", STAYS),
        ("runs team/db; restore team", STAYS),
        ("runs db; restore team", "gone:db"),
        (
            "runs db; restore team; loses db to=new; accepts new",
            "last:db+inherited new:new db:UnbindingNotSeen",
        ),
    ] {
        check(&[(&format!("waited db removal=120; {words}"), expected)]);
    }
}

#[test]
fn a_removal_that_had_begun_goes_on_and_remembers_the_restore() {
    check(&[
        ("runs db keep step=HandOver@2; target edge found", "last:db+inherited+HandOver@2"),
        ("runs db keep step=HandOver@2; restore fleet", "last:db+HandOver@2"),
        (
            "runs db keep step=HandOver@2 inherited; dangling fleet",
            "last:db+inherited+HandOver@2 db:MaybeBound",
        ),
        ("runs db keep step=HandOver@2 inherited; lacks db", "last:db+inherited+HandOver@2 db:Missing"),
    ]);
}

#[test]
fn a_winner_that_was_removed_before_the_restore_displaces_nothing_by_itself() {
    const STAYS: &str = "last:db+inherited new:old db:UnbindingNotSeen";
    const GOES: &str = "new:old gone:db";
    for (words, expected) in [
        ("", GOES),
        ("removed old age=50000", GOES),
        ("removed old age=50001", STAYS),
        ("removed old inherited", STAYS),
        ("removed other inherited", GOES),
        ("removed old as=other inherited", STAYS),
        ("removed renamed as=old inherited", STAYS),
        ("removed old inherited; runs old", GOES),
        ("removed old inherited; runs old dropped", STAYS),
        ("removed old inherited; runs old dropped; pushed old", GOES),
        ("removed old inherited; runs old dropped; pushed old restored", STAYS),
        ("runs old inherited", STAYS),
        ("runs renamed as=old inherited step=HandOver@2", STAYS),
        ("runs renamed as=old inherited", GOES),
    ] {
        check(&[(
            &format!("runs db; waited db removal=120; loses db to=old; accepts old bound-now; {words}"),
            expected,
        )]);
    }
}

#[test]
fn an_entry_stays_inherited_until_its_release_and_its_rivals_are_settled() {
    check(&[
        ("runs db inherited; accepts db", "new:db"),
        (
            "runs db inherited; accepts db; lacks old; release old displaces=db",
            "new:db+inherited old:Missing",
        ),
        ("runs db inherited; accepts db; lacks old", "new:db old:Missing"),
        ("runs db; accepts db; lacks old; release old displaces=db", "new:db old:Missing"),
        ("runs db inherited; lacks db", "last:db db:Missing"),
        ("runs db inherited; lacks db; release db gone", "last:db+inherited db:Missing"),
        ("runs db; lacks db; release db gone", "last:db db:Missing"),
        (
            "runs db inherited; lacks db; lacks old; release old displaces=db",
            "last:db+inherited db:Missing old:Missing",
        ),
    ]);
}

#[test]
fn the_entry_of_an_outdated_chart_does_not_install_a_rival_again() {
    const DB: &str = "last:db+inherited";
    for (words, expected) in [
        ("accepts old; release old displaces=db", format!("{DB} old:Waits db:UnbindingNotSeen")),
        ("lacks old; release old displaces=db", format!("{DB} old:Missing db:UnbindingNotSeen")),
        ("lacks old", format!("{DB} last:old old:Missing db:UnbindingNotSeen")),
        (
            "lacks old; release old displaces=db; pushed old",
            format!("{DB} last:old old:Missing db:UnbindingNotSeen"),
        ),
        (
            "runs web needs=old dropped; lacks old; lacks web; release old displaces=db",
            format!("{DB} old:Missing web:Missing db:UnbindingNotSeen"),
        ),
    ] {
        check(&[(&format!("runs db inherited; runs old dropped; {words}"), &expected)]);
    }
    check(&[(
        "runs db; runs old dropped; lacks old; release old displaces=db",
        "last:db last:old old:Missing db:Delay",
    )]);
}

#[test]
fn the_entry_from_before_a_rename_does_not_replace_a_workload_that_is_removed() {
    const COPIED: &str = "last:db old:Missing";
    for (words, expected) in [
        ("removed new as=db", "old:Missing"),
        ("removed old as=db", COPIED),
        ("removed new as=db; removed old as=db", COPIED),
        ("removed new as=db; pushed old", COPIED),
    ] {
        check(&[(&format!("runs old as=db dropped; lacks old nameless; {words}"), expected)]);
    }
}

#[test]
fn a_selector_from_a_backup_may_match_a_release_that_is_missing() {
    const WAITS: &str = "last:db+inherited old:Waits db:UnbindingNotSeen";
    const STARTS: &str = "last:db+inherited new:old db:UnbindingNotSeen";
    for (words, expected) in [
        ("release old selector; restore fleet over", WAITS),
        ("release old selector; removed old inherited", WAITS),
        ("release old selector", STARTS),
        ("restore fleet over", STARTS),
    ] {
        check(&[(&format!("runs db inherited; release db gone; accepts old; {words}"), expected)]);
    }
}

#[test]
fn a_succession_only_waits_for_a_workload_that_it_would_displace_after_a_restore() {
    let succession = "runs old as=web; accepts new as=web bound-now; release new displaces=db";
    check(&[
        (&format!("{succession}; runs db"), "last:db new:web db:Delay"),
        (
            &format!("{succession}; runs db inherited"),
            "last:db+inherited last:web new:Waits db:UnbindingNotSeen",
        ),
        (
            "runs new; accepts new; release new displaces=db; runs db inherited",
            "last:db+inherited new:new db:UnbindingNotSeen",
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
            "target edge found unpublished; runs db; accepts web",
            "last:db+inherited new:web db:UnbindingNotSeen wait:Bindings",
        ),
        ("target edge found unpublished; runs db; accepts db", "new:db"),
        (
            "target edge unpublished; runs db inherited; accepts web",
            "last:db+inherited new:web db:UnbindingNotSeen",
        ),
        ("target edge found", ""),
        ("target edge found; runs db; lacks web", "last:db+inherited web:Missing db:UnbindingNotSeen"),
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
