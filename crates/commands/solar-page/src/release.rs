//! The list of Releases, and the page of one.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use maud::{Markup, html};
use solar_api::conditions::{self, rolled_out};
use solar_api::{RolloutPhase, StageStatus, WorkloadCounts};
use solar_core::delivery::WorkloadState;
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::reporting::condition;
use solar_core::reporting::wording::{counted, grouped};
use solar_core::rollout::{id_in, installed, target_name};
use solar_explain::advice::{self, Advice};
use solar_explain::grid::{ACCEPTED, Cell, Grid};
use solar_explain::lines::{self, Line};
use solar_explain::phase::Phase;
use solar_explain::standing::{Standing, sees_all};
use solar_explain::{Explanation, Object, Snapshot};
use solar_rollout::Order;
use solar_terminal::program::as_typed;

use super::filter::Filter;
use super::memo::Memo;
use super::parts::{self, Page, badge, field, link, text};
use super::readers::Grade;
use super::{action, revisions, timeline};

const ROWS: usize = 50;
/// The most lines of versions, and the most Targets in each.
const VERSIONS: usize = 30;
const TARGETS: usize = 12;

fn rollout(release: &CachedRelease) -> Option<Condition> {
    condition::find(&release.status.get().conditions, rolled_out::TYPE).cloned()
}

pub(super) fn is_rolling(release: &CachedRelease) -> bool {
    rollout(release).is_some_and(|it| it.status != "True")
}

/// Returns whether the Target of `cell` may keep a rollout from going on, so that a skip helps. A Target that waits for its turn does not.
fn can_stop_rollout(cell: &Cell, has_revision: bool) -> bool {
    match (cell.state, cell.cause) {
        (Some(WorkloadState::Current), _) | (None, ACCEPTED) => false,
        (Some(WorkloadState::Updating), _) | (Some(WorkloadState::Behind), "" | "Waiting") => has_revision,
        _ => true,
    }
}

fn phase_of(rollout: &Condition) -> Phase {
    Phase::of("Release", rollout)
}

/// What a rollout waits for, and a bar for each stage. If that `is_told` elsewhere on the page, one word is enough.
pub(super) fn progress(release: &CachedRelease, is_told: bool, now: Timestamp) -> Markup {
    let status = release.status.get();
    let stages = status.rollout.map(|it| it.stages).unwrap_or_default();
    // A rollout can end without some Targets, such as silent ones after an undo.
    let has_rest = |it: &WorkloadCounts| {
        WorkloadState::present(*it).any(|(state, _)| state < WorkloadState::NotConfirmed)
    };
    let workloads = status.summary.and_then(|it| it.workloads).filter(has_rest);
    html! {
        @if release.is_paused() && rollout(release).is_none_or(|it| it.reason != rolled_out::PAUSED) {
            p { b { (badge(Phase::Idle, rolled_out::PAUSED)) } br; "The next change waits until the rollout is resumed." }
        }
        @if let Some((rollout, workloads)) = rollout(release).filter(|it| it.status == "True").zip(workloads) {
            p { b { (legend(workloads)) } br; (parts::prose(&rollout.message, now)) }
        } @else if let Some(rollout) = rollout(release).filter(|it| is_told && (phase_of(it).is_broken() || phase_of(it) == Phase::Idle)) {
            p { b { (badge(phase_of(&rollout), &rollout.reason)) } }
        } @else if let Some(rollout) = rollout(release) {
            p { b { (badge(phase_of(&rollout), &rollout.reason)) } br; (parts::prose(&rollout.message, now)) }
            @if phase_of(&rollout).is_broken() || phase_of(&rollout) == Phase::Idle {
                @let Advice { fix, command, .. } = advice::for_release(release, &rollout.reason);
                p { (parts::prose(&fix, now)) " " code { (text(&as_typed(&command))) } }
            }
        }
        div.stages { @for stage in &stages { (self::stage(stage)) } }
    }
}

pub(super) fn stage(stage: &StageStatus) -> Markup {
    let (StageStatus { name, done, pending, failed, silent, unchanged, .. }, total) =
        (stage, &stage.changed());
    let count = |number: &i32| usize::try_from(*number).unwrap_or_default();
    let open = [(Phase::Updating, pending), (Phase::Silent, silent), (Phase::Failed, failed)];
    let open = open.map(|(phase, number)| (phase, count(number)));
    let legend = parts::legend(open.map(|(phase, number)| (phase, parts::slug(phase), number)));
    let bar = parts::bar(open.into_iter().chain([(Phase::Ready, count(done))]), count(total));
    html! { b { (text(name)) } (bar) span { (grouped(count(done))) " of " (grouped(count(total))) " done " @if let Some(it) = unchanged { "(" (grouped(count(it))) " unchanged) " } (legend) } }
}

/// The numbers of workloads by their states, the best first.
fn legend(workloads: WorkloadCounts) -> Markup {
    let states = WorkloadState::present(workloads).rev();
    parts::legend(states.map(|(it, count)| (Standing::Worst(it).phase(), it.in_words(), count)))
}

pub(super) fn list(snapshot: &Snapshot, filter: &Filter, now: Timestamp) -> Page {
    let mut lines = lines::all(snapshot, now);
    lines.retain(|it| filter.get("name").is_none_or(|name| it.release.contains(&name.to_lowercase())));
    let (page, title) = (filter.page(lines.len(), ROWS), counted(lines.len(), "Release"));
    let body = html! {
        (parts::headline(Phase::Idle, &title, html! { "The worst come first." }))
        form role="search" { (field(filter, "name", "Name", "contains", [])) button { "Apply" } }
        (table(snapshot, lines.into_iter().skip((page.0 - 1) * ROWS).take(ROWS)))
        (parts::pager(filter, page))
    };
    Page::new("Releases", body)
}

/// The table of Releases that `status` prints.
pub(super) fn table(snapshot: &Snapshot, lines: impl Iterator<Item = Line>) -> Markup {
    html! { div.table { table.wide.groups {
        thead { tr { th { "Release" } th { "Wants" } th colspan="2" { "Targets" } th { "Reason" } } }
        tbody { @for line in lines { (row(snapshot, &line)) } }
    } } }
}

fn row(snapshot: &Snapshot, line: &Line) -> Markup {
    let (name, workloads) = (target_name(&line.release, ""), line.workloads.unwrap_or_default());
    let total: usize = WorkloadState::present(workloads).map(|(_, count)| count).sum();
    let counts = WorkloadState::present(workloads).map(|(it, count)| (Standing::Worst(it).phase(), count));
    let conditions = snapshot.cache.releases.get(&name).into_iter().flat_map(|it| it.status.get().conditions);
    let phase =
        conditions.filter(|it| line.reason.as_ref() == Some(&it.reason)).map(|it| phase_of(&it)).min();
    html! { tr {
        th scope="row" { (link("releases", &name)) }
        td data-label="Wants" { (text(line.wants.as_deref().unwrap_or("unknown"))) }
        td { (parts::bar(counts, total)) }
        td { @if total == 0 { span.soft { (line.counts()) } } (legend(workloads)) }
        td { @if let Some(reason) = &line.reason { (badge(phase.unwrap_or_default().min(Phase::Idle), reason)) } }
    } }
}

/// A link to the `count` Targets of `release` on the first page.
fn in_fleet(release: &ObjectName, count: usize) -> Markup {
    let query = Filter::default().link("release", &release.to_string());
    html! { @if count > 0 { a href={ "/" (query) } { "Show " (counted(count, "Target")) " in the fleet" } } }
}

pub(super) fn page(
    snapshot: &Snapshot,
    memo: &mut Memo,
    name: &ObjectName,
    filter: &Filter,
    grade: Grade,
    changes: &Markup,
    now: Timestamp,
) -> Page {
    let title = format!("Release {name}");
    let problem = snapshot.explain(&Object::new("Release", name)).filter(Explanation::is_broken);
    let grid = Grid::new(snapshot, now);
    let Some(release) = snapshot.cache.releases.get(name) else {
        let why = problem.as_ref().map_or("It does not exist, or you may not see it.", |it| &it.message);
        let page = Page::missing(&title, why);
        // A deleted Release can still run.
        return Page {
            body: html! { (page.body) p { (in_fleet(name, grid.targets_of(name).len())) } },
            ..page
        };
    };
    let rows: Vec<_> = grid.targets_of(name).into_iter().map(|it| (it, memo.row(&grid, it))).collect();
    let mut unseen = Cell::published(&snapshot.cache, name);
    unseen.retain(|target, _| !snapshot.shows("Target", Some(&target.namespace)));
    let cells = rows.iter().filter_map(|(it, row)| Some((*it, row.get(name)?)));
    let cells: BTreeMap<_, _> = cells.chain(unseen.iter().map(|(it, cell)| (*it, cell))).collect();
    let mut versions: BTreeMap<_, Vec<&ObjectName>> = BTreeMap::new();
    for (target, cell) in &cells {
        versions.entry((cell.phase, cell.label(), cell.version.as_deref())).or_default().push(target);
    }
    let mut counts = WorkloadCounts::default();
    for state in cells.values().filter_map(|it| it.state) {
        *state.in_counts(&mut counts) += 1;
    }
    let phases = versions.keys().map(|(phase, ..)| *phase).chain(rollout(release).as_ref().map(phase_of));
    let phase = phases.chain(problem.as_ref().map(|_| Phase::Failed)).min().unwrap_or(Phase::Idle);
    let version = &release.content.component_version;
    let component =
        snapshot.cache.component_versions.get(version).map(|it| it.component.to_string()).unwrap_or_default();
    let below = html! {
        "Wants " a href={ "/catalog" (Filter::default().link("component", &component)) } { (text(&version.to_string())) }
    };
    let state = release.rollout.as_ref().and_then(|it| it.state.as_ref());
    let stages = release.rollout.as_ref().and_then(|it| it.stages.as_ref().ok());
    // No command steers a rollout without `spec.rollout`.
    let grade = if grade == Grade::Acts && release.rollout.as_ref().is_some_and(|it| it.lacks_stages()) {
        Grade::SeesValues
    } else {
        grade
    };
    let is_told =
        problem.as_ref().zip(rollout(release)).is_some_and(|(problem, it)| problem.message == it.message);
    let body = html! {
        (parts::headline(phase, &title, below))
        (settings(release))
        (parts::links(snapshot, &Object::new("Release", name)))
        div { @if let Some(problem) = &problem { (parts::cause(snapshot, problem, &problem.message, now)) } }
        h2 { "Rollout" }
        @if let Some(rollout) = &release.rollout {
            div.panel { (progress(release, is_told, now)) @if grade == Grade::Acts { (action::buttons(name, rollout)) } }
        } @else {
            p.soft { "It has no stages, so a change goes to all Targets at once." }
        }
        div { (changes) }
        div { @if let Some((stages, state)) = stages.zip(state) { (timeline::of(snapshot, name, stages, state, now)) } }
        h2 { "What runs where" }
        // The status also counts the Targets that the reader does not see.
        @if let Some(it) = condition::find(&release.status.get().conditions, conditions::installed::TYPE).filter(|_| !sees_all(snapshot)) { p { (parts::prose(&it.message, now)) } }
        p.names { (legend(counts)) (in_fleet(name, cells.len())) }
        div.table { table.wide {
            thead { tr { th { "Runs" } th { "State" } th { "Count" } th { "Targets" } } }
            tbody { @for ((phase, word, version), targets) in versions.iter().take(VERSIONS) {
                tr {
                    th scope="row" { (text(version.unwrap_or(if unseen.iter().any(|(it, _)| targets.contains(it)) { "not shown" } else { "not reported" }))) } td { (badge(*phase, word)) } td data-label="Targets" { (grouped(targets.len())) }
                    td {
                        (parts::some_targets(targets.iter().copied(), targets.len(), TARGETS))
                        @if let Some(message) = targets.iter().take(ROWS).find_map(|it| cells[it].message.as_ref()) { small { (text(message)) } }
                    }
                }
            } }
        } }
        @if versions.len() > VERSIONS { p.soft { "And " (counted(versions.len() - VERSIONS, "other line")) "." } }
        @if let Some(state) = state { (revisions::list(snapshot, name, state, grade, now)) (targets(snapshot, release, &cells, filter, grade)) }
    };
    Page::new(title, body)
}

/// What a Release installs, and where.
fn settings(release: &CachedRelease) -> Markup {
    let namespace = Some(&*release.content.target_namespace).filter(|it| !it.is_empty());
    html! { dl {
        @if let Some(chart) = release.chart.as_ref().map(|it| &it.source) {
            dt { "Chart" } dd { (text(&chart.url)) @if let Some(name) = &chart.name { " " (text(name)) } }
            dt { "Range" } dd { (text(&chart.version)) }
        }
        dt { "Namespace" } dd { (text(namespace.unwrap_or("that of Flux"))) }
        @if let Some(selector) = &release.selector { dt { "Selector" } dd { (text(&selection(selector))) } }
    } }
}

/// Returns a selector in words that resemble those of kubectl.
fn selection(selector: &LabelSelector) -> String {
    let labels = selector.match_labels.iter().flatten().map(|(key, value)| format!("{key}={value}"));
    let expressions = selector.match_expressions.iter().flatten().map(|it| {
        let values = it.values.as_ref().map(|values| format!(" ({})", values.join(", "))).unwrap_or_default();
        format!("{} {}{values}", it.key, it.operator)
    });
    let parts: Vec<_> = labels.chain(expressions).collect();
    if parts.is_empty() { "all Targets".to_owned() } else { parts.join(", ") }
}

/// Each Target with its stage, the revision that it was given, and its last report, the worst first. That includes lost Targets that
/// the rollout still waits for.
fn targets(
    snapshot: &Snapshot,
    release: &CachedRelease,
    cells: &BTreeMap<&ObjectName, &Cell>,
    filter: &Filter,
    grade: Grade,
) -> Markup {
    let name = &release.meta.name;
    let rollout = release.rollout.as_ref();
    let Some((stages, state)) = rollout.and_then(|it| it.stages.as_ref().ok().zip(it.state.as_ref())) else {
        return html! {};
    };
    let remembered =
        state.records.iter().flat_map(|it| it.failed.iter().chain(&it.targets)).map(|it| target_name(it, ""));
    let lost: BTreeSet<_> = remembered
        .filter(|it| !cells.contains_key(it) && snapshot.shows("Target", Some(&it.namespace)))
        .collect();
    let gone =
        Cell { state: None, phase: Phase::Idle, cause: "No longer bound", version: None, message: None };
    let mut rows: Vec<_> =
        lost.iter().map(|it| (it, &gone)).chain(cells.iter().map(|(it, cell)| (*it, *cell))).collect();
    rows.sort_by_key(|(it, cell)| (!lost.contains(it), cell.phase));
    let page = filter.page(rows.len(), ROWS);
    let is_skipped = |target: &ObjectName| {
        stages
            .skips
            .iter()
            .any(|it| it.revision == state.revision && target_name(&it.target, &name.namespace) == *target)
    };
    let may_skip = grade == Grade::Acts && state.phase != RolloutPhase::Complete;
    html! {
        h2 #targets { "Targets" }
        div.table { table.wide {
            thead { tr { th { "Target" } th { "Stage" } th { "Given" } th colspan="2" { "Runs, as last reported" } } }
            tbody { @for (target, cell) in rows.iter().skip((page.0 - 1) * ROWS).take(ROWS) {
                @let revision = installed(&snapshot.cache, name, target).and_then(|it| it.revision.as_deref()).map(|it| id_in(&it.name));
                tr {
                    th scope="row" { (link("targets", target)) }
                    td data-label="Stage" { @if let Some(it) = snapshot.cache.targets.get(target) { (text(stages.name(stages.of(&it.labels)))) } }
                    td data-label="Given" { @if let Some(id) = revision { code { (text(id)) } " " (revisions::role(state, id)) } }
                    td data-label="Runs" { (parts::cell(cell)) }
                    td {
                        @if is_skipped(target) {
                            span.soft { "skipped" }
                        } @else if may_skip && can_stop_rollout(cell, revision == Some(&state.revision)) {
                            (action::button(name, &state.revision, &Order::Skip { targets: vec![target.to_string()] }))
                        }
                    }
                }
            } }
        } }
        (parts::pager(filter, page))
    }
}
