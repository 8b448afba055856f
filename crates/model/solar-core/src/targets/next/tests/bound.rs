//! Bound Releases: by themselves, and beside others.

use super::check;

#[test]
fn only_a_pushed_chart_is_delivered_and_only_one_on_its_way_is_awaited() {
    check(&[
        ("accepts db", "new:db"),
        ("runs db; accepts db changed", "new:db"),
        ("accepts db chart=rendering", "wait:Charts"),
        ("accepts db value=a unread", "wait:Charts"),
        ("runs db; accepts db obstacle", "last:db db:HeldBack"),
        ("runs db; accepts db chart=faulty; accepts web", "last:db new:web db:Faulty"),
        ("runs db; accepts db chart=failed; accepts web", "last:db new:web db:NotPushed"),
        ("accepts db chart=refused; accepts web", "new:web db:NotPushed"),
        ("accepts db chart=cleaned; waited db chart=9", "wait:Charts"),
        ("accepts db chart=cleaned; waited db chart=10", "db:Waits"),
        ("accepts db probation", "wait:Charts"),
        ("runs db; accepts db probation", "new:db"),
    ]);
}

#[test]
fn a_missing_value_is_only_the_fault_of_a_release_that_has_just_asked_for_it() {
    check(&[
        ("accepts db value=a lacking", "db:NoValue"),
        ("accepts db value=a lacking chart=rendering", "db:NoValue"),
        ("runs db value=a; accepts db value=a lacking", "last:db db:NoValue"),
        ("runs db value=a; accepts db value=b lacking", "last:db db:Faulty"),
        ("runs db; accepts db value=a lacking", "last:db db:Faulty"),
    ]);
}

#[test]
fn a_release_that_is_not_accepted_keeps_its_workload_even_after_a_rename() {
    check(&[
        ("runs db; lacks db", "last:db db:Missing"),
        ("runs db; lacks db nameless", "last:db db:Missing"),
        ("runs db; unreached db", "last:db"),
        ("runs db; awaits db", "last:db wait:Charts"),
        ("loses db to=web; accepts web", "new:web"),
        ("runs old as=db; lacks new as=db", "last:db new:Missing"),
        ("runs old as=db; lacks new", "last:db new:Missing old:Delay"),
        ("runs old as=db dropped; lacks new as=db", "new:Missing"),
        ("runs old as=db; lacks new as=db; loses old to=new", "last:db new:Missing old:Needed"),
        ("runs old as=db; lacks new as=db; lacks old as=db", "last:db new:Missing old:Missing"),
    ]);
}

#[test]
fn new_content_of_a_team_needs_its_checks() {
    check(&[
        ("accepts db limited", "new:db"),
        ("accepts db limited check=open", "db:Unchecked"),
        ("runs db; accepts db limited check=failed changed", "last:db db:CheckFailed"),
        ("accepts db check=open", "new:db"),
        ("accepts db limited check=open; target edge preview", "new:db"),
        ("accepts db limited check=open chart=rendering", "wait:Charts"),
        ("runs db; accepts db limited check=open", "new:db"),
        ("runs db value=a; accepts db value=b limited check=open", "last:db db:Unchecked"),
        ("runs db dropped; accepts db limited check=open", "last:db db:Unchecked"),
        ("runs old as=db; accepts new as=db bound-now limited check=open", "last:db new:Unchecked"),
    ]);
}

#[test]
fn a_dependent_waits_for_a_held_dependency_unless_it_changes_nothing_or_goes_back() {
    check(&[
        ("accepts db; accepts web needs=db", "new:db new:web"),
        ("accepts db obstacle; accepts web needs=db", "db:HeldBack web:Waits"),
        (
            "accepts db obstacle; accepts web needs=db; accepts cdn needs=web",
            "db:HeldBack web:Waits cdn:Waits",
        ),
        ("filters db; accepts web needs=db", "web:NoDependency db:NotAccepted"),
        ("accepts db; filters old as=db; accepts web needs=db", "new:db new:web old:NotAccepted"),
        ("unreached db; accepts web needs=db", "web:Waits"),
        ("runs db; unreached db; accepts web needs=db", "last:db new:web"),
        ("runs db; runs web; lacks db; accepts web needs=db", "last:db new:web db:Missing"),
        (
            "runs db; runs web; lacks db; accepts web needs=db changed",
            "last:db last:web web:Waits db:Missing",
        ),
        (
            "runs db; runs web rev=r2; lacks db; accepts web needs=db changed; release web withdrawn=r2",
            "last:db new:web db:Missing",
        ),
        (
            "runs web rev=r2; lacks db; accepts web needs=db changed; release web withdrawn=r2",
            "last:web web:Waits db:Missing",
        ),
    ]);
}

#[test]
fn a_missing_dependency_is_only_the_fault_of_a_dependent_that_has_just_named_it() {
    check(&[
        ("accepts web needs=db", "web:NoDependency"),
        ("runs web needs=db; accepts web needs=db", "last:web web:NoDependency"),
        ("runs web; accepts web needs=db", "last:web web:UnknownDependency"),
        ("runs web; accepts web needs=db; lacks other nameless", "last:web web:NoDependency other:Missing"),
        ("runs web; accepts web needs=db; lacks other", "last:web web:UnknownDependency other:Missing"),
        ("runs db; runs web; accepts web needs=db", "last:db last:web web:NoDependency db:Needed"),
        ("runs db; loses db to=sql; accepts sql; accepts web needs=db", "last:db new:sql new:web db:Needed"),
        ("runs db dropped; loses db to=sql; accepts sql; accepts web needs=db", "new:sql web:NoDependency"),
    ]);
}

#[test]
fn a_running_dependent_does_not_overtake_the_rollout_of_its_dependency() {
    const DB: &str = "runs db rev=d1; accepts db rev=d1; release db rolling=d2";
    const WAITS: &str = "new:db last:web web:Waits";
    for (words, expected) in [
        ("runs web rev=r1; accepts web needs=db rev=r2 changed", WAITS),
        ("runs web; accepts web needs=db changed", WAITS),
        ("accepts web needs=db", "new:db new:web"),
        ("runs web; accepts web needs=db", "new:db new:web"),
        ("runs web rev=r1; accepts web needs=db rev=r1 changed", "new:db new:web"),
        ("runs web rev=r2; accepts web needs=db rev=r1 changed; release web withdrawn=r2", "new:db new:web"),
        (
            "runs web rev=r2; accepts web needs=db rev=r1 changed; release web stable=r2 previous=r1",
            "new:db new:web",
        ),
        ("runs web rev=r1; accepts web needs=db rev=r2 changed; release web stable=r2 previous=r1", WAITS),
        ("runs web rev=r1; accepts web needs=db rev=r2 changed; release web stable=r1", WAITS),
        ("runs web rev=r1; accepts web needs=db rev=r2 changed; release web expedited=r2", "new:db new:web"),
        ("runs web rev=r1; accepts web needs=db rev=r2 changed; release web expedited=r3", WAITS),
    ] {
        check(&[(&format!("{DB}; {words}"), expected)]);
    }
    let web = "runs web; accepts web needs=db changed; runs db rev=d1; release db rolling=d2";
    check(&[
        (&format!("{web}; accepts db rev=d2"), "new:db new:web"),
        (&format!("{web}; accepts db rev=d2 obstacle"), "last:db last:web web:Waits db:HeldBack"),
    ]);
}

#[test]
fn a_held_workload_keeps_its_unique_name() {
    check(&[(
        "runs old as=db; lacks old as=other; accepts new as=db fresh",
        "last:db new:Contradicts old:Missing",
    )]);
}

#[test]
fn a_release_that_has_waited_for_a_name_only_takes_it_after_the_removal_delay() {
    const DELAYED: &str = "last:db new:Succeeds";
    for (words, expected) in [
        ("accepts new as=db", DELAYED),
        ("accepts new as=db; waited db succession=120", "new:db"),
        ("accepts new as=db obstacle", "last:db new:HeldBack"),
        ("accepts new as=db bound-now", "new:db"),
        ("accepts new as=db; loses old to=new", "new:db"),
        ("accepts new as=db edited accepted=120", "new:db"),
        ("accepts new as=db edited accepted=119", DELAYED),
        ("accepts new as=db accepted=120", DELAYED),
        ("accepts new as=db edited accepted=120; waited db succession=1", DELAYED),
        ("accepts new as=db; waited db succession=120; dangling fleet", "last:db new:Waits"),
        ("accepts new as=db; waited db succession=120; dangling fleet; release old gone", "new:db"),
        ("accepts new as=db; waited db succession=120; dangling fleet; release old terminating", "new:db"),
        ("accepts new as=db; waited db succession=120; release old gone moved", "last:db new:Waits"),
        ("accepts new as=db; accepts web needs=db", "last:db new:Succeeds web:Waits"),
    ] {
        check(&[(&format!("runs old as=db; {words}"), expected)]);
    }
    check(&[
        ("runs old as=db dropped; accepts new as=db", "new:db"),
        ("runs old as=db; accepts new as=db obstacle; loses old to=new", "last:db new:HeldBack old:Needed"),
    ]);
}

#[test]
fn a_new_workload_waits_until_its_rival_is_gone() {
    check(&[
        ("runs old; accepts new", "new:new last:old old:Delay"),
        ("runs old; accepts new; release new excludes=old", "last:old new:Waits old:Delay"),
        ("runs old; accepts new; release new excludes=old; waited old removal=120", "new:new gone:old"),
        ("runs old; accepts new obstacle; release new excludes=old", "last:old new:HeldBack old:Delay"),
        ("runs old; runs new; accepts new; release new excludes=old", "new:new last:old old:Delay"),
        ("runs old; lacks old; accepts new; release new excludes=old", "last:old new:Waits old:Missing"),
        ("lacks old; accepts new; release new excludes=old", "new:new old:Missing"),
        ("runs old; accepts old; accepts new; release new excludes=old", "new:new new:old"),
        ("runs old; accepts new; release old gone", "last:old new:Waits old:Delay"),
        ("runs old; accepts new bound-now; release old gone", "new:new last:old old:Delay"),
        (
            "runs old; accepts new; accepts web needs=new; release new excludes=old",
            "last:old new:Waits web:Waits old:Delay",
        ),
    ]);
}
