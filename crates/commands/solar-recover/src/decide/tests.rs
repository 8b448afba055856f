use super::*;

/// Decides for a Target that is described in words, and describes the result. Without words it has pushed version 7, and no report.
fn decided(words: &str) -> String {
    let has = |word: &str| words.split(' ').any(|it| it == word);
    let list = |name: &str| -> Option<Vec<i64>> {
        let text = words.split(' ').find_map(|it| it.strip_prefix(name)?.strip_prefix('='))?;
        Some(text.split(',').filter(|it| !it.is_empty()).map(|it| it.parse().unwrap()).collect())
    };
    let number = |name: &str| Some(list(name)?[0]);
    let charts = [
        ("pending", Chart::Pending),
        ("stopped", Chart::Stopped),
        ("replaced", Chart::Replaced),
        ("outdated", Chart::Outdated),
        ("unneeded", Chart::Unneeded),
    ];
    let routes = [("mirror", Route::Carried), ("suspended", Route::Suspended)];
    let report = number("reports").map(Report::Current).or(number("silent").map(Report::Old));
    let report = report.or(has("clone").then_some(Report::Doubtful));
    let own = number("own").unwrap_or(7);
    let facts = Facts {
        chart: charts.into_iter().find(|it| has(it.0)).map(|it| it.1).unwrap_or_default(),
        route: routes.into_iter().find(|it| has(it.0)).map(|it| it.1).unwrap_or_default(),
        report: report.unwrap_or_default(),
        key: has("key").then_some("key"),
        had_reported: has("key") || has("had-reported") || report.is_some(),
        assigned: own,
        pushed: number("pushed").unwrap_or(own),
        renewed_after: number("renewed").unwrap_or_default(),
        known: list("known").unwrap_or(vec![own]).into_iter().collect(),
        orphans: list("orphans").unwrap_or_default().into_iter().collect(),
        is_restored: has("restored"),
    };
    let done = Done {
        writer: has("+writer").then(String::new),
        key: [("+login", "key"), ("+other-login", "other")].iter().find(|it| has(it.0)).map(|it| it.1.into()),
        expires: None,
        raised_to: number("+raised"),
        deleted: list("+deleted").unwrap_or_default(),
    };
    match next(&facts, &done, number("keep").map_or(3, |it| it.try_into().unwrap())) {
        Next::Take(Step::Annotate { renewal, login_for }) => {
            let renew = |it: Renewal| {
                format!("{} {}", if it.follows_restore { "restore" } else { "renew" }, it.after)
            };
            let parts = [renewal.map(renew), login_for.map(|_| "login".to_owned())];
            parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
        }
        Next::Take(step) => format!("{step:?}"),
        Next::Stay(standing) => format!("{standing:?}"),
    }
}

fn check(rows: &[(&str, &str, &str)]) {
    for (what, words, expected) in rows {
        assert_eq!(decided(words), *expected, "{what}");
    }
}

#[test]
fn a_healthy_target_needs_no_step() {
    check(&[
        ("it reports", "key reports=7 known=5,6,7", "Reports"),
        ("its cluster lags, or is pinned", "key reports=4", "Reports"),
        ("an older agent", "reports=7", "Reports"),
        ("a suspension", "key reports=7 suspended", "Reports"),
        ("a suspension from before the upgrade", "reports=7 suspended pending", "Reports"),
        ("no Release yet", "key reports=0 own=0 known= unneeded", "Reports"),
        ("neither Releases nor an agent", "own=0 known= unneeded", "Unused"),
        ("no agent", "", "Unreported"),
        ("no agent, and a suspension", "suspended", "Unreported"),
        ("recovered from git", "key reports=7 known=6,7 orphans=4,5", "Reports"),
        ("recovered from a snapshot", "key own=10 reports=10 known=7,10 orphans=8,9 renewed=9", "Reports"),
    ]);
}

#[test]
fn an_agent_with_a_key_gets_one_login_if_it_does_not_report() {
    check(&[
        ("the predecessor's chart is not read yet", "own=0 known= orphans=6 pending", "AwaitsChart"),
        ("it is read", "key own=0 known= orphans=6 pending", "login"),
        ("the new Target has pushed", "key orphans=6", "login"),
        ("the login is on its way", "key +login", "AwaitsReport"),
        ("a later chart had another key", "key +other-login", "login"),
        ("a site whose carried report is overdue", "silent=7 mirror", "WithoutKey"),
        ("a site with an agent", "key mirror", "login"),
        ("its login waits for a file", "key mirror +login", "AwaitsImport"),
        ("an older agent, or one elsewhere", "had-reported", "WithoutKey"),
        ("a suspended Target would not deliver it", "key suspended", "Suspended"),
        ("nor one that has not read its chart", "suspended pending", "Suspended"),
        ("a clone would get it, too", "key clone", "Doubtful"),
        ("a chart with a wrong signature", "stopped", "Stopped"),
    ]);
}

#[test]
fn a_writer_is_renewed_once_after_a_restore_or_a_takeover() {
    check(&[
        ("a snapshot, and the agent still reports", "key reports=9 orphans=8,9", "restore 9"),
        ("the Target has found that out", "key outdated reports=9", "restore 9"),
        ("it has yet to see the new writer", "key outdated reports=9 renewed=9 +writer", "AwaitsChart"),
        ("only other Targets have later charts", "key restored reports=7", "restore 7"),
        ("it has no chart to compare", "restored own=0 known= unneeded", "Unused"),
        ("the registry cannot be listed", "key reports=9", "renew 9"),
        ("the controller has gone on already", "key own=10 reports=10 known=7,10 orphans=8,9", "renew 10"),
        ("the report is from the snapshot", "key reports=7 orphans=8,9", "restore 9, login"),
        ("a snapshot at another address", "key silent=7", "renew 7, login"),
        ("the cluster is still off", "key own=8 silent=7 renewed=7", "login"),
        ("it fell silent after a recovery", "key own=8 silent=8 renewed=7", "renew 8, login"),
        ("a snapshot with an older agent", "silent=7", "renew 7"),
        ("a snapshot with a suspension", "key silent=7 suspended", "renew 7"),
        ("a second restore", "key own=10 reports=12 known=7,10 orphans=8,12 renewed=9", "restore 12"),
        ("taking the fleet back", "key replaced reports=7 orphans=9 renewed=9", "restore 9, login"),
        ("the status is late", "key replaced reports=7 +writer +login", "AwaitsChart"),
        ("the chart is not pushed yet", "key pending reports=9 renewed=9 +writer", "AwaitsChart"),
        ("nor that of a suspended Target", "key pending silent=7 suspended +writer", "AwaitsChart"),
        ("the cluster has not installed it", "key own=10 reports=9 renewed=9", "AwaitsReport"),
        ("a site gets it with the next file", "own=10 reports=9 renewed=9 mirror", "Reports"),
    ]);
}

#[test]
fn a_version_is_only_raised_after_the_controller_has_looked_for_the_later_chart() {
    check(&[
        ("the writer comes first", "own=1 reports=9", "renew 9"),
        ("it has not pushed", "own=1 reports=9 renewed=9 pending", "AwaitsChart"),
        ("it has found nothing", "own=2 reports=9 renewed=9", "Raise(9)"),
        ("the status is late", "own=2 reports=9 renewed=2 +writer +raised=9", "AwaitsReport"),
        ("the cluster follows again", "own=10 reports=10 renewed=9 +raised=9", "Reports"),
        ("an old report proves nothing", "own=2 silent=9 renewed=9", "WithoutKey"),
    ]);
}

#[test]
fn a_tag_only_goes_below_the_pushed_and_the_reported_version_and_the_kept_ones() {
    check(&[
        ("three stay", "reports=7 orphans=1,2,3,4,5,6", "Delete([1, 2, 3])"),
        ("own versions count among them", "reports=7 known=5,6,7 orphans=2,3,4", "Delete([2, 3])"),
        (
            "own versions never go",
            "own=10 reports=10 known=7,10 orphans=8,9 renewed=9 keep=0",
            "Delete([8, 9])",
        ),
        ("the cluster runs one of them", "reports=3 orphans=2,3,4 keep=0", "Delete([2])"),
        (
            "the higher one is only assigned",
            "own=10 pushed=7 reports=10 orphans=8,9 renewed=9 keep=0",
            "Reports",
        ),
        ("no current report", "key silent=7 renewed=7 orphans=1,2 keep=0 +login", "AwaitsReport"),
        ("no report at all", "orphans=1,2 keep=0", "Unreported"),
        ("a clone", "clone orphans=1,2 keep=0", "Doubtful"),
        ("a suspended Target has not pushed", "reports=7 suspended pending orphans=1,2 keep=0", "Reports"),
        ("they are gone", "reports=7 orphans=1,2 keep=0 +deleted=1,2", "Reports"),
    ]);
}

#[test]
fn a_first_chart_that_has_missed_the_earlier_ones_is_a_failure() {
    check(&[
        ("version 1 is deleted", "own=1800000000 orphans=4,5", "NotContinued"),
        ("the predecessor could not list either", "own=1800000000 orphans=1700000000", "NotContinued"),
        ("a gap follows version 1", "own=1800000000 orphans=1,5", "NotContinued"),
        ("all were found one by one", "own=1800000000 orphans=1,2", "Unreported"),
        ("the account may list by now", "own=1700000001 orphans=1700000000", "Unreported"),
        ("a new Target", "own=1800000000", "Unreported"),
        ("its first charts are deleted", "own=20 orphans=4,5", "Unreported"),
        ("it is connected again", "own=1800000000 reports=1800000000 orphans=4,5", "Reports"),
    ]);
}
