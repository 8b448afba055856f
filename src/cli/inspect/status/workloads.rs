//! `status NAME`: the clusters of a Release, or the Releases of a Target, each with what it runs.

use std::collections::BTreeMap;

use futures::future::join_all;
use jiff::Timestamp;
use kube::Client;
use serde::Serialize;
use solar_api::WorkloadCounts;
use solar_core::delivery::WorkloadState;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::listed_grouped;
use solar_explain::grid::{Cell, Grid};
use solar_explain::phase::Phase;
use solar_explain::{DELIVERIES, Gap, Object, Snapshot, escape, names};
use solar_fleet::Source;
use solar_terminal::{self as terminal, Color, Output, Terminal, table};

use super::releases::{Line, color, review};

/// The most objects that are named in front of a message.
const NAMED: usize = 3;
/// The kinds that the argument can name.
const NAMEABLE: [&str; 2] = ["Release", "Target"];

/// One Release on one Target, in JSON.
#[derive(Serialize)]
struct Workload<'a> {
    release: String,
    target: String,
    state: Option<&'static str>,
    cause: &'static str,
    runs: Option<&'a str>,
    wants: Option<&'a str>,
    message: Option<&'a str>,
}

/// Returns the output for the object `name`. `namespace` limits what is read.
pub(super) async fn show(
    name: &str,
    namespace: Option<&str>,
    output: Output,
    (client, url): (&Client, &str),
    now: Timestamp,
) -> Result<String, String> {
    let mut source = Source::new(client.clone(), namespace);
    source.list(&NAMEABLE, |_, _| ()).await;
    let is_forbidden = matches!(source.snapshot().listing("Release"), Some(Err(Gap::Forbidden(_))));
    // A team may only read its own namespace.
    if let Some(own) = name.rsplit('/').nth(1).filter(|_| is_forbidden && namespace.is_none()) {
        source = Source::new(client.clone(), Some(own));
        source.list(&NAMEABLE, |_, _| ()).await;
    }
    if let Some(Err(gap)) = source.snapshot().listing("Release") {
        return Err(super::refused(gap, "Release", namespace, url));
    }
    let object = names::release_or_target(&source.snapshot().cache, name)?;
    let others = DELIVERIES.iter().filter(|kind| !NAMEABLE.contains(kind));
    join_all(others.map(|kind| source.list_part(kind, selector(kind, &object)))).await;
    source.check(now).await;
    Ok(print(&source.into_snapshot(), &object, output, Terminal::of_stdout(), now))
}

/// Returns the field selector for the objects of `kind` that the output for `object` needs.
fn selector(kind: &str, object: &Object) -> String {
    let field = match (object.kind, kind) {
        ("Target", "ReleaseBinding") => "spec.targetRef.name",
        ("Target", "RenderBinding" | "RenderTask") => "spec.ownerName",
        ("Target", "TargetReport") => "metadata.name",
        _ => return String::new(),
    };
    format!("{field}={}", object.name.name)
}

/// Returns the cells of `object` by the name of their Target or their Release.
fn cells(snapshot: &Snapshot, grid: &Grid<'_>, Object { kind, name }: &Object) -> Vec<(ObjectName, Cell)> {
    if *kind == "Target" {
        return grid.row(name).0.into_vec();
    }
    // Of a Target that the reader does not see, only the status of the Release tells.
    let mut cells: BTreeMap<_, _> =
        Cell::published(&snapshot.cache, name).into_iter().map(|(it, cell)| (it.clone(), cell)).collect();
    cells.extend(
        grid.targets_of(name)
            .into_iter()
            .filter_map(|it| Some((it.clone(), grid.row(it).get(name)?.clone()))),
    );
    cells.into_iter().collect()
}

fn print(snapshot: &Snapshot, object: &Object, output: Output, terminal: Terminal, now: Timestamp) -> String {
    let (grid, is_target) = (Grid::new(snapshot, now), object.kind == "Target");
    let mut cells = cells(snapshot, &grid, object);
    cells.sort_by_key(|(_, cell)| cell.state);
    if output == Output::Json {
        let all = cells.iter().map(|(other, cell)| {
            let (release, target) = if is_target { (other, &object.name) } else { (&object.name, other) };
            Workload {
                release: release.to_string(),
                target: target.to_string(),
                state: cell.state.map(WorkloadState::as_str),
                cause: cell.cause,
                runs: cell.version.as_deref(),
                wants: grid.wanted(release),
                message: cell.message.as_deref(),
            }
        });
        let all =
            serde_json::json!({ "workloads": all.collect::<Vec<_>>(), "warnings": snapshot.warnings() });
        return escape::lines(&format!("{all:#}"));
    }
    let mut counts = WorkloadCounts::default();
    for state in cells.iter().filter_map(|(_, cell)| cell.state) {
        *state.in_counts(&mut counts) += 1;
    }
    let release = snapshot.cache.releases.get(&object.name).filter(|_| !is_target);
    let wants = release
        .and_then(|it| grid.wanted(&it.meta.name))
        .map(|it| format!(" wants {it}"))
        .unwrap_or_default();
    let counts = if counts == WorkloadCounts::default() {
        String::new()
    } else {
        format!(": {}", WorkloadState::describe(counts))
    };
    let mut lines = vec![format!("{object}{wants}{counts}")];
    lines.extend(
        release.map(|it| Line::of(&grid, it)).iter().flat_map(|it| [it.sentence(), review(it)]).flatten(),
    );
    lines.extend(snapshot.warnings().into_iter().map(|it| format!("Warning: {it}")));
    let heading = lines.iter().map(|it| escape::line(it)).collect::<Vec<_>>().join("\n");
    if cells.is_empty() {
        return format!("{heading}\nNothing is bound to it.");
    }
    let message = |(other, cell): &(ObjectName, Cell)| {
        let release = snapshot.cache.releases.get(other).filter(|_| is_target);
        explained(cell, || Line::of(&grid, release?).sentence())
    };
    // The edge of a screen would cut the messages, so they follow the table there.
    let has_column = terminal.width.is_none();
    let row = |entry @ (other, cell): &(ObjectName, Cell)| {
        [
            other.to_string().into(),
            terminal::Cell::colored(cell.label(), cell.state.map_or(Color::Dim, color)),
            cell.version.as_deref().unwrap_or("unknown").into(),
            grid.wanted(other).filter(|_| is_target).unwrap_or_default().into(),
            has_column.then(|| message(entry)).flatten().unwrap_or_default().into(),
        ]
    };
    let titles = [if is_target { "RELEASE" } else { "TARGET" }, "STATE", "RUNS", "WANTS", "MESSAGE"]
        .map(terminal::Cell::from);
    let rows: Vec<_> = [titles].into_iter().chain(cells.iter().map(row)).collect();
    let below = cells.iter().filter(|_| !has_column).filter_map(|it| Some((&it.0, message(it)?)));
    format!("{heading}\n\n{}{}", table(&rows, terminal), notes(below))
}

/// Returns the message of `cell`. If the workload waits for its Release, adds the reason from `of_release`.
fn explained(cell: &Cell, of_release: impl FnOnce() -> Option<String>) -> Option<String> {
    let waits = cell.is_unseen() || cell.state == Some(WorkloadState::Behind) && cell.phase == Phase::Idle;
    let parts: Vec<_> = cell.message.clone().into_iter().chain(waits.then(of_release).flatten()).collect();
    (!parts.is_empty()).then(|| parts.join(". "))
}

/// Returns each message once, below the objects that have it. The messages keep their order.
fn notes<'a>(messages: impl Iterator<Item = (&'a ObjectName, String)>) -> String {
    let mut groups = BTreeMap::<_, (usize, Vec<_>)>::new();
    for (at, (name, message)) in messages.enumerate() {
        groups.entry(message).or_insert((at, Vec::new())).1.push(name);
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, (first, _))| *first);
    let note = |(message, (_, names)): &(String, (usize, Vec<&ObjectName>))| {
        format!("\n{}:\n  {}\n", escape::line(&listed_grouped(names, NAMED)), escape::line(message))
    };
    groups.iter().map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_target_narrows_the_lists_of_the_numerous_kinds() {
        let name = ObjectName::new("fleet", "edge");
        let narrowed = |of| {
            let all = DELIVERIES.iter().map(|kind| selector(kind, &Object::new(of, &name)));
            all.filter(|it| !it.is_empty()).collect::<Vec<_>>()
        };
        let fields = ["spec.targetRef.name", "spec.ownerName", "spec.ownerName", "metadata.name"];
        assert_eq!(narrowed("Target"), fields.map(|field| format!("{field}=edge")));
        assert!(narrowed("Release").is_empty());
    }

    #[test]
    fn a_workload_that_waits_for_its_release_says_why() {
        use WorkloadState::{Behind, Current};
        for (state, phase, cause, message, expected) in [
            (Some(Behind), Phase::Idle, "", None, Some("Paused")),
            (Some(Behind), Phase::Idle, "Waiting", Some("Not reached"), Some("Not reached. Paused")),
            (None, Phase::Idle, "Wanted version unknown", None, Some("Paused")),
            (Some(Behind), Phase::Failed, "Held", Some("No Registry"), Some("No Registry")),
            (None, Phase::Idle, "Not accepted", Some("A rival"), Some("A rival")),
            (Some(Current), Phase::Ready, "", None, None),
        ] {
            let cell = Cell { state, phase, cause, version: None, message: message.map(str::to_owned) };
            assert_eq!(explained(&cell, || Some("Paused".to_owned())).as_deref(), expected, "{cell:?}");
        }
    }

    #[test]
    fn a_message_that_objects_share_is_printed_once() {
        let names = ["a", "b", "c", "d", "e"].map(|it| ObjectName::new("f", it));
        let messages = ["slow", "held\nhere", "slow", "slow", "slow"].map(str::to_owned);
        let expected = "\nf/a, f/c, f/d and 1 more:\n  slow\n\nf/b:\n  held here\n";
        assert_eq!(notes(names.iter().zip(messages)), expected);
    }
}
