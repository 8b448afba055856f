//! The page of a Target: the tree of `trace` as a picture.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maud::{Markup, html};
use solar_api::conditions::installed;
use solar_core::object::ObjectName;
use solar_core::release_binding::CachedReleaseBinding;
use solar_explain::fleet::Phase;

use super::filter::Filter;
use super::grid::{self, Column};
use super::parts::{self, Page, badge, text};
use super::world::World;
use crate::cli::trace::{Finding, Help, Node, State};
use crate::terminal::age;

/// Returns how a finding looks.
fn phase(state: State) -> Phase {
    match state {
        State::Ready | State::Notice => Phase::Idle,
        State::Waiting => Phase::Updating,
        State::Failed => Phase::Failed,
    }
}

pub(super) fn page(world: &World, name: &ObjectName, tree: &Node, now: Timestamp) -> Page {
    let (title, state, target) = (format!("Target {name}"), world.state(name), world.cache.targets.get(name));
    let report = target.and_then(|target| world.cache.reports.get(name)?.of_target(target).ok());
    let below = html! {
        @if let Some(state) = state {
            (parts::state(state)) @if let Some(since) = state.since { " for " (age(since, now)) } " · "
        }
        @if let Some(report) = report {
            "Last report " (age(report.time(), now)) " ago"
        } @else if target.is_some() && world.has_listed("TargetReport") {
            "The cluster has sent no report"
        } @else {
            "Its report cannot be shown"
        }
    };
    let body = html! {
        (parts::headline(state.map_or(phase(tree.state), |it| it.phase), &title, below))
        p.names { @for (key, value) in target.iter().flat_map(|it| &it.labels) {
            @let label = format!("{key}={value}");
            a.label href={ "/" (Filter::default().link("label", &label)) } { (label) }
        } }
        div { @if let Some((cause, finding)) = tree.cause().and_then(|it| Some((it, it.worst()?))) {
            @let Help { purpose, command, docs } = Help::of(cause, tree);
            section class=(parts::slug(phase(finding.state))) {
                h3 { "Cause: " (text(&cause.subject())) }
                dl { dt { "Message" } dd { (text(&finding.message)) } (parts::advice(&format!("{purpose}:"), &command, &docs)) }
            }
        } }
        h2 { "From the bindings to the workloads" }
        div.table tabindex="0" role="region" aria-label="Tree" { ul.tree { (Tree { world, target: name, bindings: grid::bindings_of(world, name), now }.branch(tree)) } }
    };
    Page::new(title, body)
}

struct Tree<'a> {
    world: &'a World,
    target: &'a ObjectName,
    /// The Target's bindings by Release.
    bindings: BTreeMap<&'a ObjectName, &'a CachedReleaseBinding>,
    now: Timestamp,
}

impl Tree<'_> {
    fn branch(&self, node: &Node) -> Markup {
        let workload = (node.kind == "Release")
            .then(|| self.workload(&ObjectName::new(&*node.namespace, &*node.name)))
            .flatten();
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
        let name = ObjectName::new(&*node.namespace, &*node.name);
        let shown =
            text(&if name.namespace == self.target.namespace { node.name.clone() } else { name.to_string() });
        // `Installed` of a Release is about all its Targets.
        let is_about_others = |it: &&Finding| node.kind == "Release" && it.type_ == installed::TYPE;
        let finding = node.worst().filter(|it| !is_about_others(it));
        html! {
            div class={ "node " (parts::slug(finding.map_or(Phase::Ready, |it| phase(it.state)))) @if node.is_cause { " cause" } } {
                small { (node.kind) @if node.is_cause { b { "Cause" } } }
                @if node.kind == "Release" { a href=(parts::href("releases", &name)) { (shown) } } @else { span.name title=(shown) { (shown) } }
                @if let Some(finding) = finding {
                    span { (badge(phase(finding.state), &finding.reason)) @if let Some(since) = finding.since { span.soft { " " (age(since, self.now)) } } }
                    p title=(text(&finding.message)) { (text(&finding.message)) }
                } @else {
                    (badge(Phase::Ready, "OK"))
                    @if !node.detail.is_empty() { p title=(text(&node.detail)) { (text(&node.detail)) } }
                }
            }
        }
    }

    fn workload(&self, release: &ObjectName) -> Option<Markup> {
        let (binding, column) = (self.bindings.get(release)?, Column::of(self.world, release));
        let cell = grid::cell(self.world, binding, &column)?;
        Some(html! {
            div class={ "node " (parts::slug(cell.phase)) } {
                small { "Workload" }
                span.name { (text(cell.version.unwrap_or("no version"))) @if let Some(wanted) = &column.wanted { span.soft { " · wants " (text(wanted)) } } }
                (badge(cell.phase, cell.word))
                @if let Some(message) = &cell.message { p title=(text(message)) { (text(message)) } }
            }
        })
    }
}
