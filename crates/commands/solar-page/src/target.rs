//! The page of a Target: its workloads, and the cause that `trace` finds.

use jiff::Timestamp;
use maud::{Markup, html};
use solar_core::naming::object::ObjectName;
use solar_explain::grid::{Grid, Row};
use solar_explain::phase::Phase;
use solar_explain::standing::Standing;
use solar_explain::{Object, Snapshot, Tree};
use solar_terminal::age;
use solar_terminal::program::as_typed;

use super::filter::Filter;
use super::parts::{self, Page, text};

pub(super) fn page(snapshot: &Snapshot, name: &ObjectName, tree: &Tree, now: Timestamp) -> Page {
    let (title, state, target) =
        (format!("Target {name}"), snapshot.shown_state(name), snapshot.cache.targets.get(name));
    let report = target.and_then(|target| snapshot.cache.reports.get(name)?.of_target(target).ok());
    let cells = Grid::new(snapshot, now).row(name);
    let standing = state.as_ref().map(|it| Standing::of(snapshot, it, &cells));
    let below = html! {
        @if let Some((state, standing)) = state.as_ref().zip(standing) {
            (parts::state(standing, state)) @if let Some(since) = state.since.filter(|_| state.phase != Phase::Ready) { " for " (age(since, now)) } " · "
        }
        @if let Some(report) = report {
            "Last report " (age(report.time(), now)) " ago"
        } @else if target.is_some() && snapshot.listing("TargetReport") == Some(&Ok(())) {
            "The cluster has sent no report"
        } @else {
            "Its report cannot be shown"
        }
    };
    let body = html! {
        (parts::headline(standing.map_or(tree.root.phase().min(Phase::Idle), Standing::phase), &title, below))
        p.names { @for (key, value) in target.iter().flat_map(|it| &it.labels) {
            @let label = format!("{key}={value}");
            a.label href={ "/" (Filter::default().link("label", &label)) } { (label) }
        } }
        (parts::links(snapshot, &Object::new("Target", name)))
        div { @if let Some((explanation, _, finding)) = tree.cause() { (parts::cause(snapshot, explanation, &finding.message, now)) } }
        h2 { "Workloads" }
        (workloads(&cells))
        p.soft { "Each step of the delivery: " code { (text(&as_typed(&format!("solar-controller trace target/{name}")))) } }
    };
    Page::new(title, body)
}

/// What the Target runs, the worst first.
fn workloads(cells: &Row) -> Markup {
    let mut cells: Vec<_> = cells.0.iter().collect();
    cells.sort_by_key(|(_, cell)| cell.phase);
    html! {
        @if cells.is_empty() { p.soft { "No Release that you may see is bound to it." } } @else {
            div.table { table.wide {
                thead { tr { th { "Release" } th { "Runs" } } }
                tbody { @for (release, cell) in cells {
                    tr {
                        th scope="row" { (parts::link("releases", release)) }
                        td { (parts::cell(cell)) @if let Some(message) = &cell.message { small { (text(message)) } } }
                    }
                } }
            } }
        }
    }
}
