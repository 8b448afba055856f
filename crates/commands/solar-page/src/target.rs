//! The page of a Target: its workloads, and the tree of `trace` as a picture.

use jiff::Timestamp;
use maud::{Markup, html};
use solar_api::conditions::installed;
use solar_core::naming::object::ObjectName;
use solar_explain::grid::{Grid, Row};
use solar_explain::phase::Phase;
use solar_explain::standing::Standing;
use solar_explain::{Node, Object, ObjectFinding, Snapshot, Tree};
use solar_terminal::age;

use super::filter::Filter;
use super::parts::{self, Page, badge, text};

/// Returns how a finding looks. A notice must not look like a success.
fn phase(finding: &ObjectFinding) -> Phase {
    finding.phase.min(Phase::Idle)
}

pub(super) fn page(
    snapshot: &Snapshot,
    name: &ObjectName,
    tree: &Tree,
    filter: &Filter,
    now: Timestamp,
) -> Page {
    let (title, state, target) =
        (format!("Target {name}"), snapshot.shown_state(name), snapshot.cache.targets.get(name));
    let report = target.and_then(|target| snapshot.cache.reports.get(name)?.of_target(target).ok());
    let grid = Grid::new(snapshot, now);
    let picture = Picture { target: name, cells: grid.row(name), grid, now };
    let standing = state.as_ref().map(|it| Standing::of(snapshot, it, &picture.cells));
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
        (workloads(&picture.cells))
        // The tree names the objects that the controller derives, so a reader has to ask for it.
        @if filter.get("trace").is_some() {
            h2 #trace { "Trace" }
            div.table tabindex="0" role="region" aria-label="Tree" { ul.tree { (picture.branch(&tree.root)) } }
        } @else {
            p { a href="?trace=true#trace" { "Trace the delivery" } }
        }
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

struct Picture<'a> {
    grid: Grid<'a>,
    target: &'a ObjectName,
    /// The Target's cells by Release.
    cells: Row,
    now: Timestamp,
}

impl Picture<'_> {
    fn branch(&self, node: &Node) -> Markup {
        let workload = (node.kind == "Release").then(|| self.workload(&node.object().name)).flatten();
        html! {
            li {
                (self.node(node))
                @if !node.children.is_empty() || workload.is_some() {
                    ul { @for child in &node.children { (self.branch(child)) } @if let Some(workload) = workload { li { (workload) } } }
                }
            }
        }
    }

    fn node(&self, node: &Node) -> Markup {
        if node.kind.is_empty() {
            return html! { div.node.line { (text(&node.detail)) } };
        }
        let name = node.object().name;
        let shown =
            text(&if name.namespace == self.target.namespace { node.name.clone() } else { name.to_string() });
        // `Installed` of a Release is about all its Targets.
        let is_about_others = |it: &&ObjectFinding| node.kind == "Release" && it.type_ == installed::TYPE;
        let finding = node.worst().filter(|it| !is_about_others(it));
        html! {
            div class={ "node " (parts::slug(finding.map_or(Phase::Ready, phase))) @if node.is_cause { " cause" } } {
                small { (node.kind) @if node.is_cause { b { "Cause" } } }
                @if node.kind == "Release" { a href=(parts::href("releases", &name)) { (shown) } } @else { span.name title=(shown) { (shown) } }
                @if let Some(finding) = finding {
                    span { (badge(phase(finding), &finding.reason)) @if let Some(since) = finding.since { span.soft { " " (age(since, self.now)) } } }
                    p title=(text(&finding.message)) { (text(&finding.message)) }
                } @else {
                    (badge(Phase::Ready, "OK"))
                    @if !node.detail.is_empty() { p title=(text(&node.detail)) { (text(&node.detail)) } }
                }
            }
        }
    }

    fn workload(&self, release: &ObjectName) -> Option<Markup> {
        let cell = self.cells.get(release)?;
        Some(html! {
            div class={ "node " (parts::slug(cell.phase)) } {
                small { "Workload" }
                span.name { (text(cell.version.as_deref().unwrap_or("no version"))) @if let Some(wanted) = self.grid.wanted(release) { span.soft { " · wants " (text(wanted)) } } }
                (badge(cell.phase, &cell.label()))
                @if let Some(message) = &cell.message { p title=(text(message)) { (text(message)) } }
            }
        })
    }
}
