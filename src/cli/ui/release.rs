//! The list of Releases, and the page of one.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use maud::{Markup, html};
use solar_api::StageStatus;
use solar_api::conditions::rolled_out;
use solar_core::condition;
use solar_core::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::rollout::id_in;
use solar_core::table::IndexKey;
use solar_explain::advice::{self, Advice};
use solar_explain::fleet::{Counts, Phase};
use solar_explain::{Explanation, Object, Snapshot};

use super::filter::Filter;
use super::grid::Grid;
use super::parts::{self, Page, badge, field, link, text};
use crate::cli::as_typed;
use crate::terminal::{age, counted, grouped};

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

fn phase_of(rollout: &Condition) -> Phase {
    Phase::of("Release", rollout)
}

/// What a rollout waits for, and a bar for each stage.
pub(super) fn progress(release: &CachedRelease) -> Markup {
    let stages = release.status.get().rollout.map(|it| it.stages).unwrap_or_default();
    html! {
        @if let Some(rollout) = rollout(release) {
            p { b { (badge(phase_of(&rollout), &rollout.reason)) } br; (text(&rollout.message)) }
            @if phase_of(&rollout).is_broken() || phase_of(&rollout) == Phase::Idle {
                @let Advice { fix, command, .. } = advice::rollout(&release.meta.name, &rollout.reason);
                p { (fix) " " code { (as_typed(&command)) } }
            }
        }
        div.stages { @for stage in &stages { (self::stage(stage)) } }
    }
}

fn stage(stage: &StageStatus) -> Markup {
    let StageStatus { name, total, done, pending, failed, silent } = stage;
    let count = |number: &i32| usize::try_from(*number).unwrap_or_default();
    let mut counts = Counts::default();
    for (phase, number) in [(Phase::Updating, pending), (Phase::Failed, failed), (Phase::Silent, silent)] {
        counts[phase] = count(number);
    }
    let word = |phase| if phase == Phase::Updating { "pending" } else { parts::slug(phase) };
    let legend = parts::legend(&counts, word);
    counts[Phase::Ready] = count(done);
    html! { b { (text(name)) } (parts::bar(&counts, count(total))) span { (grouped(count(done))) " of " (grouped(count(total))) " done " (legend) } }
}

/// The words for the cells of a Release.
fn word(phase: Phase) -> &'static str {
    match phase {
        Phase::Ready => "installed",
        Phase::Updating => "not yet",
        Phase::Idle => "other",
        Phase::Failed => "failed or blocked",
        Phase::Silent => "silent",
    }
}

pub(super) fn list(snapshot: &Snapshot, filter: &Filter, now: Timestamp) -> Page {
    let releases = snapshot.cache.releases.iter().filter(|it| {
        filter.get("name").is_none_or(|name| it.meta.name.to_string().contains(&name.to_lowercase()))
    });
    let mut releases: Vec<_> = releases.collect();
    releases.sort_by_cached_key(|it| (!is_rolling(it), it.meta.name.clone()));
    let (page, title) = (filter.page(releases.len(), ROWS), counted(releases.len(), "Release"));
    let shown: Vec<_> = releases.into_iter().skip((page.0 - 1) * ROWS).take(ROWS).collect();
    let grid = Grid::new(snapshot, now);
    let targets: BTreeSet<_> = shown.iter().flat_map(|it| grid.targets_of(&it.meta.name)).collect();
    let mut by_release: BTreeMap<ObjectName, Counts> = BTreeMap::new();
    for (release, cell) in targets.into_iter().flat_map(|target| grid.row(target)) {
        by_release.entry(release).or_default().add(cell.phase);
    }
    let body = html! {
        (parts::headline(Phase::Idle, &title, html! { "Open rollouts come first." }))
        form role="search" { (field(filter, "name", "Name", "contains", [])) button { "Apply" } }
        div.table { table.wide.groups {
            thead { tr { th { "Release" } th { "Wants" } th colspan="2" { "Targets" } th { "Rollout" } } }
            tbody { @for release in &shown {
                @let name = &release.meta.name;
                @let counts = by_release.get(name).copied().unwrap_or_default();
                tr {
                    th scope="row" { (link("releases", name)) }
                    td { (text(grid.wanted(name).unwrap_or("unknown"))) }
                    td { (parts::bar(&counts, counts.total())) }
                    td { @if counts.total() == 0 { span.soft { "none" } } (parts::legend(&counts, word)) }
                    td { @if let Some(it) = rollout(release) { (badge(phase_of(&it), &it.reason)) } }
                }
            } }
        } }
        (parts::pager(filter, page))
    };
    Page::new("Releases", body)
}

pub(super) fn page(snapshot: &Snapshot, name: &ObjectName, now: Timestamp) -> Page {
    let title = format!("Release {name}");
    let problem = snapshot.explain(&Object::new("Release", name)).filter(Explanation::is_broken);
    let Some(release) = snapshot.cache.releases.get(name) else {
        return Page::missing(
            &title,
            problem.as_ref().map_or("It does not exist, or you may not see it.", |it| &it.message),
        );
    };
    let grid = Grid::new(snapshot, now);
    let cells: BTreeMap<_, _> =
        grid.targets_of(name).filter_map(|it| Some((it, grid.row(it).remove(name)?))).collect();
    let mut versions: BTreeMap<_, Vec<&ObjectName>> = BTreeMap::new();
    for (target, cell) in &cells {
        versions.entry((cell.phase, cell.word, cell.version)).or_default().push(target);
    }
    let counts: Counts = cells.values().map(|it| it.phase).collect();
    let phases = versions.keys().map(|(phase, ..)| *phase).chain(rollout(release).as_ref().map(phase_of));
    let phase = phases.chain(problem.as_ref().map(|_| Phase::Failed)).min().unwrap_or(Phase::Idle);
    let version = &release.content.component_version;
    let component =
        snapshot.cache.component_versions.get(version).map(|it| it.component.to_string()).unwrap_or_default();
    let below = html! {
        "Wants " a href={ "/catalog" (Filter::default().link("component", &component)) } { (text(&version.to_string())) }
    };
    let body = html! {
        (parts::headline(phase, &title, below))
        div { @if let Some(problem) = &problem { (parts::cause(problem, &problem.message)) } }
        h2 { "Rollout" }
        @if release.rollout.is_some() { div.panel { (progress(release)) } } @else { p.soft { "It has no stages, so a change goes to all Targets at once." } }
        h2 { "What runs where" }
        p.names { (parts::legend(&counts, word)) a href={ "/" (Filter::default().link("release", &name.to_string())) } { "Show " (counted(cells.len(), "Target")) " in the fleet" } }
        div.table { table.wide {
            thead { tr { th { "Installed version" } th { "State" } th { "Count" } th { "Targets" } } }
            tbody { @for ((phase, word, version), targets) in versions.iter().take(VERSIONS) {
                tr {
                    th scope="row" { (text(version.unwrap_or("not reported"))) } td { (badge(*phase, word)) } td { (grouped(targets.len())) }
                    td {
                        (parts::some_targets(targets.iter().copied(), targets.len(), TARGETS))
                        @if let Some(message) = targets.iter().find_map(|it| cells[it].message.as_ref()) { small { (text(message)) } }
                    }
                }
            } }
        } }
        @if versions.len() > VERSIONS { p.soft { "And " (counted(versions.len() - VERSIONS, "other line")) "." } }
        @if release.rollout.is_some() { (revisions(snapshot, release, now)) }
    };
    Page::new(title, body)
}

fn revisions(snapshot: &Snapshot, release: &CachedRelease, now: Timestamp) -> Markup {
    let state = release.status.get().rollout.unwrap_or_default();
    let mut revisions: Vec<_> =
        snapshot.cache.revisions.by(&IndexKey::Release(release.meta.name.clone())).collect();
    revisions.sort_by_key(|it| std::cmp::Reverse(it.created));
    let role = |id: &str| match id {
        _ if id == state.stable => badge(Phase::Ready, "Stable"),
        _ if id == state.revision => badge(Phase::Updating, "New"),
        _ if Some(id) == state.previous.as_deref() => badge(Phase::Idle, "Previous"),
        _ => badge(Phase::Idle, "Earlier"),
    };
    html! {
        h2 { "Revisions" }
        div.table { table.wide {
            thead { tr { th { "Revision" } th { "Role" } th { "ComponentVersion" } th { "Age" } } }
            tbody { @for it in revisions.iter().take(ROWS) {
                @let id = id_in(&it.meta.name.name);
                tr {
                    th scope="row" { code { (id) } } td { (role(id)) } td { (text(&it.version.meta.name.to_string())) }
                    td { (age(Timestamp::from_second(it.created).unwrap_or(now), now)) }
                }
            } }
        } }
    }
}
