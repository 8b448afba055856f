//! Workloads that are unbound or give way.

use super::{check, check_with};

#[test]
fn a_workload_only_leaves_after_the_delay_or_with_a_confirmation() {
    check(&[
        ("runs db", "last:db db:Delay"),
        ("runs db; waited db removal=119", "last:db db:Delay"),
        ("runs db limit=0", "last:db db:ConfirmationDelay"),
        ("runs db; target edge limit=0%", "last:db db:ConfirmationDelay"),
        ("runs db limit=0; loses db to=sql; accepts sql", "last:db new:sql db:ConfirmationDelay"),
        ("runs db limit=1", "last:db db:Delay"),
        ("runs db limit=0 keep", "last:db db:Delay"),
        ("runs db; waited db removal=120", "gone:db"),
        ("runs db; waited db removal=120; target edge no-registry", "last:db db:Delay"),
        ("runs db; confirmed db", "gone:db"),
        ("runs db; confirmed db copied", "last:db db:Delay"),
        ("runs db; stopped db; waited db removal=120", "last:db db:TooManyUninstalls"),
        ("runs db; stopped db; confirmed db", "gone:db"),
        ("runs db dropped", ""),
    ]);
}

#[test]
fn removals_share_a_chart_but_none_waits_for_ever() {
    check(&[
        ("runs a; runs b; waited a removal=200; waited b removal=119", "last:a last:b a:Delay b:Delay"),
        ("runs a; runs b; waited a removal=200; waited b removal=120", "gone:a gone:b"),
        ("runs a; runs b; waited a removal=599", "last:a last:b a:Delay b:Delay"),
        ("runs a; runs b; waited a removal=600", "last:b gone:a b:Delay"),
        ("runs a; runs b; waited a removal=120; release b moved", "last:b gone:a b:StillBound"),
        ("runs a; runs b; waited a removal=120; stopped b", "last:b gone:a b:TooManyUninstalls"),
    ]);
}

#[test]
fn a_workload_stays_while_a_binding_may_be_meant_for_it() {
    for (words, expected) in [
        ("target edge replaced", "last:db db:Replaced"),
        ("release db moved", "last:db db:StillBound"),
        ("release db unwatched", "last:db db:StillBound"),
        ("dangling fleet", "last:db db:MaybeBound"),
        ("dangling team", "gone:db"),
        ("lacks other nameless", "last:db other:Missing db:MaybeBound"),
        ("lacks team/other nameless", "gone:db other:Missing"),
        ("lacks other", "gone:db other:Missing"),
        ("runs other; lacks other nameless", "last:other gone:db other:Missing"),
        ("dangling fleet; confirmed db", "gone:db"),
        ("dangling fleet; stopped db", "last:db db:TooManyUninstalls"),
    ] {
        check(&[(&format!("runs db; waited db removal=120; {words}"), expected)]);
    }
    check(&[("runs db keep step=HandOver@2; dangling fleet", "last:db+HandOver@2 db:MaybeBound")]);
    check_with(
        |next, _| next.needs_unwatched.to_string(),
        &[
            ("runs db; release db unread", "false"),
            ("runs db; release db unread; waited db removal=120", "true"),
            ("runs db; release db unwatched; waited db removal=120", "false"),
        ],
    );
}

#[test]
fn a_dependency_stays_for_each_dependent_that_stays() {
    for (words, expected) in [
        ("accepts web needs=db", "last:db web:NoDependency db:Needed"),
        ("accepts web needs=db; confirmed db", "last:db web:NoDependency db:Needed"),
        ("accepts web needs=db; release web foreign=db", "gone:db web:NoDependency"),
        ("runs web needs=db; accepts web", "new:web gone:db"),
        ("runs web needs=db; accepts web obstacle", "last:db last:web web:HeldBack db:Needed"),
        ("runs web needs=db; awaits web", "last:db last:web db:Needed wait:Charts"),
        ("runs web needs=db; stopped web", "last:db last:web db:Needed web:TooManyUninstalls"),
        ("runs web needs=db; stopped web; release web foreign=db", "last:web gone:db web:TooManyUninstalls"),
        ("runs web needs=other; stopped web", "last:web gone:db web:TooManyUninstalls"),
        (
            "runs web needs=db; stopped web; stopped db",
            "last:db last:web db:TooManyUninstalls web:TooManyUninstalls",
        ),
        (
            "runs web needs=db; confirmed web; runs cdn needs=web; stopped cdn",
            "last:cdn last:db last:web db:Needed web:Needed cdn:TooManyUninstalls",
        ),
        ("accepts sql as=db fresh identity=sql; accepts web needs=db", "new:db new:web gone:db"),
        (
            "accepts sql as=db fresh identity=sql; runs web needs=db; stopped web",
            "new:db last:web gone:db web:TooManyUninstalls",
        ),
    ] {
        check(&[(&format!("runs db; waited db removal=120; {words}"), expected)]);
    }
}

#[test]
fn a_workload_only_gives_way_in_the_chart_that_installs_its_winner() {
    for (words, expected) in [
        ("accepts new", "last:old new:Waits old:GivesWay"),
        ("accepts new; waited old removal=120", "new:new gone:old"),
        (
            "accepts new obstacle; accepts web; waited old removal=120",
            "last:old new:web new:HeldBack old:Needed",
        ),
        ("accepts new needs=db; waited old removal=120", "last:old new:NoDependency old:Needed"),
        ("accepts new; waited old removal=120; accepts web obstacle", "new:new gone:old web:HeldBack"),
        (
            "accepts new; waited old removal=120; runs other; lacks other",
            "last:old last:other new:Waits other:Missing old:GivesWay",
        ),
    ] {
        check(&[(
            &format!("runs old; loses old to=new; release new displaces=old,other; {words}"),
            expected,
        )]);
    }
    check(&[(
        "runs old needs=db; runs db; runs other; loses old to=new; lacks other; accepts new; release new displaces=old,other; \
         confirmed old; confirmed db",
        "last:db last:old last:other new:Waits other:Missing old:GivesWay db:Needed",
    )]);
}

#[test]
fn a_removal_with_a_limit_is_announced_first_and_stays_within_it() {
    for (words, expected) in [
        ("runs db limit=2", "last:db db:Leaving"),
        ("runs db limit=2; target edge preview", "gone:db db:Leaving"),
        ("runs db limit=2; losing 2 announced", "gone:db db:Leaving"),
        ("runs db limit=2; losing 3 announced", "last:db db:TooManyUninstalls"),
        ("runs db limit=2; losing 3 announced; release db limit=3", "gone:db db:Leaving"),
        ("runs db; losing 3 announced; target edge limit=2", "last:db db:TooManyUninstalls"),
        ("runs db limit=3; losing 3 announced; target edge limit=2", "gone:db db:Leaving"),
        ("runs db limit=25%; losing 3 bound=9 unbound=3 announced", "gone:db db:Leaving"),
        ("runs db limit=25%; losing 3 bound=9 unbound=2 announced", "last:db db:TooManyUninstalls"),
        ("runs db limit=many", "last:db db:WrongLimit"),
        ("runs db limit=0; confirmed db", "gone:db"),
        ("runs db limit=0 keep", "last:db+HandOver@3"),
    ] {
        check(&[(&format!("waited db removal=120; {words}"), expected)]);
    }
}

#[test]
fn a_removal_counts_in_the_status_while_no_task_shows_its_record() {
    check(&[
        ("runs db dropped limit=2; removed db", "db:Leaving"),
        ("runs db dropped; removed db", ""),
        ("runs db dropped limit=2; removed db confirmed", ""),
        ("runs db dropped limit=2; removed other", ""),
        ("removed db", ""),
        ("removed db; target edge found", "db:Leaving"),
        ("removed db age=3600; target edge found", ""),
        ("removed db; lacks db; target edge found", "db:Missing db:Leaving"),
        ("runs db dropped limit=2; removed db; removed web; target edge found", "db:Leaving web:Leaving"),
    ]);
}

#[test]
fn dependents_go_first() {
    const WAITS: &str = "last:db+Dependents@2";
    check(&[
        ("runs db; runs web needs=db; confirmed db; confirmed web", "last:db+Dependents@3 gone:web"),
        (
            "runs db; runs web needs=db; confirmed db; confirmed web; release web foreign=db",
            "gone:db gone:web",
        ),
        ("runs db; runs web needs=other; confirmed db; confirmed web", "gone:db gone:web"),
        (
            "runs db; runs web needs=db; confirmed db; confirmed web; accepts sql as=db fresh",
            "new:db gone:db gone:web",
        ),
        ("runs db after=web; confirmed db; report 3 shows=web", "last:db+Dependents@3"),
        ("runs db after=web; confirmed db; report 3 shows=web; accepts web", "new:web gone:db"),
        ("runs db after=web; confirmed db; report 3", "gone:db"),
        ("runs db step=Dependents@2; runs web needs=db dropped; target edge seen=3", WAITS),
        ("runs db step=Dependents@2 after=web", WAITS),
        ("runs db step=Dependents@2 after=web; waited db dependents=120", "gone:db"),
        ("runs db step=Dependents@2 after=web; waited db dependents=120; report 3 shows=web", WAITS),
        ("runs db step=Dependents@2 after=web; report 3", "gone:db"),
        ("runs db step=Dependents@2 after=web; report 3 stale", WAITS),
        ("runs db step=Dependents@2 after=web keep; report 3", "last:db+HandOver@3"),
        ("runs db step=Dependents@9 after=web", "last:db+Dependents@3"),
    ]);
}

#[test]
fn a_kept_workload_is_only_dropped_after_its_handover() {
    const WAITS: &str = "last:db+HandOver@2";
    check(&[
        ("runs db keep; waited db removal=120", "last:db+HandOver@3"),
        ("runs db; release db keep; waited db removal=120", "last:db+HandOver@3"),
        ("runs db keep step=HandOver@2; waited db dependents=120", WAITS),
        ("runs db keep step=HandOver@2; report 3 shows=db", WAITS),
        ("runs db keep step=HandOver@2; report 3 shows=db handed-over", "gone:db"),
        ("runs db keep step=HandOver@2; target edge seen=3", "gone:db"),
        ("runs db keep step=HandOver@2; target edge seen=2", WAITS),
        ("runs db keep step=HandOver@2; target edge seen=4", WAITS),
    ]);
    check_with(
        |next, _| format!("{:?} {:?}", next.removals.dependencies, next.removals.handovers),
        &[
            ("runs db keep step=HandOver@2", r#"[] ["bootstrap-db-app"]"#),
            ("runs db step=Dependents@2 after=cdn,web", r#"[("db", "cdn, web")] []"#),
        ],
    );
}

#[test]
fn a_workload_is_only_uninstalled_once_its_kinds_are_known_to_be_kept() {
    let waits = "last:db+pending db:KeepNotApplied";
    for (words, expected) in [
        ("runs db kinds; release db kinds", "gone:db"),
        ("runs db all-kinds; release db kinds", "gone:db"),
        ("runs db all-kinds; release db all-kinds", "gone:db"),
        ("runs db kinds; release db all-kinds", waits),
        ("runs db; release db kinds", waits),
        ("runs db; release db kinds; report 3 shows=db installed", waits),
        ("runs db; release db kinds; confirmed db", "gone:db"),
        ("runs db keep; release db kinds", "last:db+HandOver@3"),
        ("runs db kinds pending; release db kinds", waits),
        ("runs db kinds pending; release db gone", waits),
        ("runs db pending; release db gone; report 3 shows=db installed", waits),
        ("runs db; release db gone", "gone:db"),
        ("runs db kinds pending; release db", "gone:db"),
        ("runs db kinds pending; release db kinds; report 3 shows=db", waits),
        ("runs db kinds pending; release db kinds; report 3 shows=other installed", waits),
        ("runs db kinds pending; release db kinds; report 2 shows=db installed earlier", waits),
        ("runs db kinds pending; release db kinds; report 3 shows=db installed old-agent", waits),
        ("runs db kinds pending; release db kinds; report 3 shows=db installed", "gone:db"),
    ] {
        check(&[(&format!("{words}; waited db removal=120"), expected)]);
    }
}

#[test]
fn new_kinds_are_pending_until_a_change_follows_their_report() {
    for (words, expected) in [
        ("accepts db", "new:db"),
        ("runs db kinds; accepts db changed", "new:db"),
        ("runs db all-kinds; accepts db changed", "new:db"),
        ("runs db; accepts db changed; report 3 shows=db installed", "new:db+pending"),
        ("runs db kinds pending; accepts db changed", "new:db+pending"),
        ("runs db kinds pending; accepts db; report 3 shows=db installed", "new:db+pending"),
        ("runs db kinds pending; accepts db changed; report 3 shows=db installed", "new:db"),
    ] {
        check(&[(&format!("{words}; release db kinds"), expected)]);
    }
}
