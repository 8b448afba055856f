//! Says what a run has done, and what a person still has to do.

use std::collections::BTreeMap;
use std::sync::Arc;

use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::{counted, grouped, listed};
use solar_explain::escape;

use crate::decide::{Done, Standing};

/// The most Targets that one line names.
pub const NAMED: usize = 10;
const STOPS: &str = "A new or restored management cluster has lost the pauses, undos and suspensions that are not in git. Make \
                     them again before you accept a Release or commit a change.";

/// The end of a run for one Target.
pub struct Row {
    pub name: ObjectName,
    pub standing: Standing,
    /// The cause of its standing, if an object or a failed step names one.
    pub detail: Option<String>,
    pub done: Done,
    pub has_report: bool,
    /// Whether it names the address for its agent.
    pub has_server: bool,
    /// Whether its cluster should have a token that never expires.
    pub is_permanent: bool,
    /// How many tags without an artifact stay in the registry.
    pub orphans: usize,
}

/// The end of a run.
pub struct Outcome<'a> {
    pub rows: &'a [Row],
    /// The lines about the held Releases.
    pub held: Vec<String>,
    /// Why the tags in a Registry are unknown.
    pub unlisted: &'a BTreeMap<ObjectName, String>,
    /// The namespaces whose RenderArtifacts were to lose their marks.
    pub unmarked: &'a BTreeMap<Arc<str>, Result<(), String>>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Summary {
    /// The text, escaped. A line with a command begins with four spaces.
    pub lines: Vec<String>,
    /// Whether no step has failed, and every cluster reports that is known to have done so before. A dry run only needs the former.
    pub is_success: bool,
}

impl Summary {
    pub(crate) fn of(outcome: Outcome<'_>, is_dry_run: bool) -> Self {
        let Outcome { rows, held, unlisted, unmarked } = outcome;
        let mut lines = steps(rows, is_dry_run);
        lines.extend(unmarked.iter().map(|(namespace, result)| match result {
            Ok(()) if is_dry_run => {
                format!("Would let the controller delete unused charts of namespace {namespace} again.")
            }
            Ok(()) => format!("The controller deletes unused charts of namespace {namespace} again."),
            Err(why) => format!("The controller still deletes no chart of namespace {namespace}: {why}."),
        }));
        let is_untouched = lines.is_empty();
        let reporting = grouped(rows.iter().filter(|it| it.has_report).count());
        lines.push(match (is_untouched, is_dry_run) {
            (true, _) | (_, true) => "Nothing was changed.".to_owned(),
            (false, false) => {
                format!("Targets with a current report: {reporting} of {}.", grouped(rows.len()))
            }
        });
        let orphans = rows.iter().map(|it| it.orphans).sum();
        if orphans > 0 {
            lines.push(format!(
                "The registry keeps {} that no object knows, for rollbacks or until a report names a later one. Run this again \
                 after further changes to delete them.",
                counted(orphans, "bootstrap chart")
            ));
        }
        lines.extend(unlisted.iter().map(|(registry, why)| {
            format!(
                "The tags in Registry {registry} were not checked for charts from after a backup: {why}. Correct that, and run this again."
            )
        }));
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for row in rows {
            // A dry run has not caused what a real one would wait for.
            let is_foreseen = is_dry_run
                && (row.done.key.is_some() || row.done.writer.is_some() || row.done.raised_to.is_some());
            if !(is_foreseen && row.standing.is_awaited()) {
                groups.entry(row.standing).or_default().push(row);
            }
        }
        for (standing, rows) in &groups {
            lines.extend(left(*standing, rows));
        }
        lines.extend(expiry(rows));
        let has_holds = !held.is_empty();
        lines.extend(held);
        if has_holds || !is_untouched {
            lines.extend([String::new(), STOPS.to_owned()]);
        }
        let is_fine = |it: &Standing| {
            if is_dry_run {
                !matches!(it, Standing::Stopped | Standing::NotContinued)
            } else {
                it.is_recovered()
            }
        };
        Self {
            lines: lines.iter().map(|it| escape::line(it)).collect(),
            is_success: groups.keys().all(is_fine) && unmarked.values().all(Result::is_ok),
        }
    }
}

fn steps(rows: &[Row], is_dry_run: bool) -> Vec<String> {
    let tags = counted(rows.iter().map(|it| it.done.deleted.len()).sum(), "bootstrap chart");
    let line = |verbs: [&str; 2], what: &str, has: fn(&Done) -> bool| {
        let names: Vec<_> = rows.iter().filter(|it| has(&it.done)).map(|it| &it.name).collect();
        let (verb, count) = (verbs[usize::from(is_dry_run)], counted(names.len(), "Target"));
        (!names.is_empty()).then(|| format!("{verb} {what} {count}: {}", listed(names, NAMED)))
    };
    let lines = [
        line(["Put", "Would put"], "this management cluster in charge of", |it| it.writer.is_some()),
        line(["Sent", "Would send"], "a new login to", |it| it.key.is_some()),
        line(["Raised", "Would raise"], "the bootstrap version of", |it| it.raised_to.is_some()),
        line(["Deleted", "Would delete"], &format!("{tags} of"), |it| !it.deleted.is_empty()),
    ];
    lines.into_iter().flatten().collect()
}

/// Says when the new logins expire, and lists the clusters that lose a permanent token by them.
fn expiry(rows: &[Row]) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(first) = rows.iter().filter_map(|it| it.done.expires).min() {
        let sentence = format!(
            "The new logins expire at {first}. An agent that has taken its login renews it. For a cluster that is off until then, run \
             this again."
        );
        lines.extend([String::new(), sentence]);
    }
    let permanent: Vec<_> = rows.iter().filter(|it| it.is_permanent && it.done.key.is_some()).collect();
    if !permanent.is_empty() {
        let heading = format!(
            "A new login is not permanent ({}). These need --permanent again:",
            counted(permanent.len(), "Target")
        );
        lines.extend([String::new(), heading]);
    }
    let commands = permanent
        .iter()
        .map(|it| format!("    solar-controller connect {} --cluster-context CONTEXT --permanent", it.name));
    lines.into_iter().chain(commands).collect()
}

/// Lists the Targets with one `standing`, each with its cause or its command.
fn left(standing: Standing, rows: &[&Row]) -> Vec<String> {
    let connect = "connect TARGET --cluster-context CONTEXT";
    let (heading, command) = match standing {
        Standing::Reports | Standing::Unused => return Vec::new(),
        Standing::Stopped => ("Not recovered (COUNT). Correct the cause, and run this again:", None),
        Standing::NotContinued => (
            "The earlier charts were not continued (COUNT), because the Registry's push Secret may not list tags. Nothing was held, \
             so check what these clusters run, and let that account list tags. For a cluster without an agent, delete the earlier \
             bootstrap tags. An agent needs:",
            Some(connect),
        ),
        Standing::AwaitsChart => (
            "No new chart yet (COUNT). Check that the controller runs, and run this again:",
            Some("trace target/TARGET"),
        ),
        Standing::AwaitsReport => (
            "No report of the new chart (COUNT). A cluster that is off follows when it returns. A pinned one follows when you end the \
             pin. If an agent cannot reach this address, run this again with --server. Or else:",
            Some(connect),
        ),
        Standing::Doubtful => ("Reports that do not count (COUNT):", None),
        Standing::WithoutKey => (
            "No key for a login (COUNT). An agent that runs elsewhere needs the output of `agent-account`, and a site needs a new \
             carried report. An older agent needs:",
            Some(connect),
        ),
        Standing::Suspended => (
            "Suspended, so no login is delivered (COUNT). Run this again after `resume`. To keep the suspension:",
            Some(connect),
        ),
        Standing::AwaitsImport => (
            "The login has to reach a mirror (COUNT). Import a new file there:",
            Some("export TARGET --output FILE"),
        ),
        Standing::Unreported => (
            "No agent is known (COUNT). A chart from an earlier release names none, and neither does a lost one. If the cluster has an \
             agent:",
            Some(connect),
        ),
    };
    let mut lines = vec![String::new(), heading.replace("COUNT", &counted(rows.len(), "Target"))];
    for row in rows {
        let detail = row.detail.as_ref().filter(|_| command.is_none() || standing.is_awaited());
        lines.extend(detail.map(|it| format!("  {}: {it}", row.name)));
        let reset = if command == Some(connect) && !row.has_server { " --reset server" } else { "" };
        let command = command.map(|it| it.replace("TARGET", &row.name.to_string()) + reset);
        lines.extend(command.map(|it| format!("    solar-controller {it}")));
    }
    lines
}
