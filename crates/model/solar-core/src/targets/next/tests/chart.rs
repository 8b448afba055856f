//! The chart as a whole: its entries and records, and what the actor and the status get.

use serde_json::json;

use super::{check, check_with};

#[test]
fn the_whole_target_waits_if_names_collide_or_a_chart_would_only_be_a_copy() {
    check(&[
        ("accepts db; target edge renamed", "new:db wait:Names"),
        ("runs db; accepts web identity=db", "last:db new:web db:Delay wait:Names"),
        ("runs db; lacks db; accepts web identity=db", "last:db new:web db:Missing wait:Names"),
        ("runs db; accepts web identity=db obstacle", "last:db web:HeldBack db:Delay"),
        ("runs db; accepts db chart=failed", "last:db db:NotPushed wait:Charts"),
        (
            "runs db; accepts db chart=failed; runs web keep; confirmed web",
            "last:db last:web+HandOver@3 db:NotPushed",
        ),
        ("runs db; accepts db chart=failed; confirmed web", "last:db gone:web db:NotPushed"),
    ]);
}

#[test]
fn an_entry_has_what_the_rules_decide() {
    check_with(
        |next, _| {
            let mut entry = json!(next.entries["db"]);
            let shown =
                ["digest", "tag", "formerDependents", "keep", "maxUninstalls", "removal", "namespaceLabels"];
            let has_values = entry["targetValues"].is_object();
            entry
                .as_object_mut()
                .unwrap()
                .retain(|key, it| shown.contains(&&**key) && *it != "" && *it != super::scene::DIGEST);
            format!("{entry}{}", if has_values { " values" } else { "" }).replace('"', "")
        },
        &[
            ("runs db; accepts db value=a", "{} values"),
            ("runs db; accepts db changed", "{digest:other,tag:affected}"),
            ("runs db rev=r1; accepts db; release db withdrawn=r1", "{tag:affected}"),
            (
                "runs db; accepts db; runs web needs=db; confirmed web",
                "{formerDependents:{web:bootstrap-web-app}}",
            ),
            ("runs db after=web; accepts db", "{formerDependents:{web:}}"),
            ("runs db limit=2; lacks db", "{maxUninstalls:2}"),
            ("runs db limit=2; lacks db; release db limit=1", "{maxUninstalls:1}"),
            ("runs old as=db limit=2; lacks new as=db; release new limit=9", "{maxUninstalls:2}"),
            ("runs db step=Dependents@2; lacks db", "{}"),
            ("runs db; release db keep; confirmed db", "{keep:true,removal:{afterVersion:3,step:HandOver}}"),
            (
                "runs db; runs web needs=db; confirmed db; confirmed web",
                "{formerDependents:{web:bootstrap-web-app},removal:{afterVersion:3,step:Dependents}}",
            ),
            ("accepts db; runs web label=team; lacks web", "{namespaceLabels:{team:}}"),
            ("accepts db; runs web label=team keep step=HandOver@2", "{}"),
        ],
    );
    check(&[("runs old as=db; accepts new as=db fresh identity=new", "new:db last:db-unbound old:Delay")]);
}

#[test]
fn a_record_says_how_its_workload_has_left() {
    check_with(
        |next, _| {
            let record = next.removed.last().unwrap();
            let flags = [(record.confirmed, " confirmed"), (record.keep, " keep")];
            let flags: String =
                flags.into_iter().filter_map(|(is_set, word)| is_set.then_some(word)).collect();
            format!(
                "{} after {}{flags}, {} unconfirmed",
                record.identity,
                record.after_version,
                next.dropped.len()
            )
        },
        &[
            ("runs db; waited db removal=120", "db/chart/app/apps/app after 3, 1 unconfirmed"),
            ("runs db; confirmed db version=5", "db/chart/app/apps/app after 5 confirmed, 0 unconfirmed"),
            (
                "runs db keep step=HandOver@2; target edge found seen=3",
                "db/chart/app/apps/app after 3 keep, 1 unconfirmed",
            ),
            // Only the cluster knows this workload.
            ("confirmed db", "db/chart/app/apps/app after 3 confirmed, 0 unconfirmed"),
        ],
    );
    check(&[
        ("confirmed db; removed db version=3", ""),
        ("confirmed db; removed db version=2", "gone:db"),
        ("confirmed db; removed web version=3", "gone:db"),
        ("confirmed db; accepts db", "new:db"),
    ]);
}

#[test]
fn an_old_record_only_makes_room_if_nothing_needs_it() {
    let others: Vec<_> = (0..200).map(|number| format!("removed app{number}")).collect();
    for (first, expected) in [
        ("removed old age=3600", "app0"),
        ("removed old age=3599", "old"),
        ("removed old age=3600 keep", "old"),
        ("removed old age=3600; report 3 shows=old stale", "old"),
    ] {
        check_with(
            |next, _| next.removed[0].name.clone(),
            &[(&format!("{first}; {}; confirmed db", others.join(";")), expected)],
        );
    }
}

#[test]
fn a_confirmation_only_counts_once() {
    check_with(
        |next, _| next.used_confirmations.iter().map(|key| key.split('.').next().unwrap()).collect(),
        &[
            ("runs db; confirmed db", ""),
            ("runs db; confirmed db copied", "removal"),
            ("runs db; confirmed db; accepts db", "removal"),
            ("confirmed db; pushed web removed=db", "removal"),
            ("confirmed db; pushed web", ""),
            ("confirmed db version=4; pushed web removed=db", ""),
            ("confirmed db; pushed db removed=db", ""),
        ],
    );
}

#[test]
fn a_target_only_gets_its_first_chart_for_a_reason() {
    for (words, expected) in [
        ("", "false"),
        ("lacks db", "false"),
        ("accepts db", "true"),
        ("confirmed db", "true"),
        ("unreached db", "true"),
        ("unreached db; lacks web", "false"),
        ("removed db", "true"),
        ("removed db; target edge found", "false"),
        ("target edge found rebuilt", "true"),
        ("target edge unknown rebuilt", "false"),
        ("accepts db; release db restored-elsewhere", "true"),
    ] {
        check_with(
            |next, _| next.is_needed.to_string(),
            &[(&format!("target edge unpublished; {words}"), expected)],
        );
    }
    check_with(|next, _| next.is_needed.to_string(), &[("", "true")]);
}

#[test]
fn the_result_lists_what_is_absent_kept_and_delayed() {
    check_with(
        |next, _| {
            let kept: Vec<_> =
                next.kept.iter().map(|(of, by)| format!("{} by {}", of.name, by.name)).collect();
            format!("{:?} {kept:?} {:?}", next.absent, next.delayed).replace('"', "")
        },
        &[
            ("runs db; accepts db; accepts web chart=rendering", "[] [] []"),
            ("lacks db", "[db] [] []"),
            ("filters old as=db; accepts db", "[] [] []"),
            ("runs db; lacks db as=other", "[] [db by db] []"),
            ("runs db; runs web keep", "[] [db by db, web by web] [(db, false), (web, true)]"),
            ("runs db; stopped db", "[] [db by db] []"),
            ("runs old as=db; accepts new as=db", "[] [old by new] [(db, false)]"),
        ],
    );
}

#[test]
fn each_wait_that_time_ends_wakes_the_target() {
    check_with(
        |_, timers| format!("{} timed, {:?}", timers.missing.len(), timers.due_in),
        &[
            ("accepts db", "0 timed, None"),
            ("accepts db probation", "0 timed, Some(5s)"),
            ("accepts db chart=cleaned; waited db chart=3", "1 timed, Some(7s)"),
            ("awaits db", "1 timed, Some(10s)"),
            ("runs db; waited db removal=20", "1 timed, Some(100s)"),
            ("runs db; waited db removal=120; release db unwatched", "1 timed, Some(30s)"),
            ("runs old as=db; accepts new as=db obstacle", "1 timed, Some(120s)"),
            ("runs db step=Dependents@2", "1 timed, Some(120s)"),
            ("target edge unknown unpublished rebuilt; accepts db chart=rendering", "1 timed, Some(120s)"),
            ("removed db; target edge found", "0 timed, Some(300s)"),
        ],
    );
}

#[test]
fn a_message_names_the_cause_and_the_remedy() {
    let confirm = "solar-controller confirm-removal fleet/db";
    for (words, part) in [
        (
            "accepts web needs=db",
            "Release fleet/web depends on db, but the Target has no Release with this unique name".into(),
        ),
        ("runs db; stopped db", format!("so its workload stays: put the Release back on the Target, or run `{confirm}`")),
        (
            "runs db; loses db to=sql; accepts sql; stopped db",
            "correct or remove Release fleet/sql, to which it gives way".into(),
        ),
        (
            "runs db; loses db to=sql",
            "It gives way to Release fleet/sql, but that is held. Correct that Release, or take it off the Target".into(),
        ),
        ("runs db found=a", "after a restore or a rebuild. To keep it, apply git".into()),
        ("runs db limit=2; waited db removal=120", "Release fleet/db is being removed".into()),
        ("removed db; target edge found", "Release fleet/db was removed within the last hour".into()),
        (
            "runs db; stopped db; accepts sql; release sql excludes=db",
            format!("run `{confirm} --target fleet/edge`"),
        ),
        (
            "runs db; accepts sql; release sql excludes=db",
            "waits until the workload of Release fleet/db is gone\n".into(),
        ),
    ] {
        let show = |next: &super::NextChart, _: &_| {
            let all = next.holds.iter().fold(String::new(), |all, it| all + &it.message + "\n");
            if all.contains(&part) { part.clone() } else { all }
        };
        check_with(show, &[(words, &part)]);
    }
}
