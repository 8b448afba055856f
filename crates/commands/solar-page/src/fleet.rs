//! The first page: is the fleet fine?

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use maud::{Markup, html};
use solar_api::conditions::ready;
use solar_core::delivery::WorkloadState::{Behind, Current, Failed, NotConfirmed, Silent, Updating};
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::{counted, grouped};
use solar_core::store::table::IndexKey;
use solar_explain::fleet::{HELD, State};
use solar_explain::grid::{Cell, Grid};
use solar_explain::phase::Phase;
use solar_explain::standing::Standing::{self, Worst};
use solar_explain::standing::Standings;
use solar_explain::triage::{self, FleetFinding, Severity};
use solar_explain::{Object, Snapshot, lines, releases};

use super::filter::Filter;
use super::memo::Memo;
use super::parts::{self, Page, badge, field, link, names, text};
use super::{findings, release};

/// These limits keep the page small, whatever the size of the fleet.
const ROWS: usize = 100;
const COLUMNS: usize = 12;
const GROUPS: usize = 50;
const ROLLOUTS: usize = 6;

/// A Target.
struct Row<'s> {
    name: &'s ObjectName,
    state: Cow<'s, State>,
    standing: Standing,
}

/// The number of Targets with each standing.
#[derive(Default)]
struct Totals(BTreeMap<Standing, usize>);

impl Totals {
    fn add(&mut self, standing: Standing) {
        *self.0.entry(standing).or_default() += 1;
    }

    fn of(&self, standing: Standing) -> usize {
        self.0.get(&standing).copied().unwrap_or_default()
    }

    fn total(&self) -> usize {
        self.0.values().sum()
    }

    fn bar(&self) -> Markup {
        parts::bar(self.0.iter().map(|(standing, count)| (standing.phase(), *count)), self.total())
    }
}

impl FromIterator<Standing> for Totals {
    fn from_iter<I: IntoIterator<Item = Standing>>(standings: I) -> Self {
        let mut totals = Self::default();
        standings.into_iter().for_each(|standing| totals.add(standing));
        totals
    }
}

pub(super) fn page(snapshot: &Snapshot, memo: &mut Memo, filter: &Filter, now: Timestamp) -> Page {
    let grid = Grid::new(snapshot, now);
    let explained: Vec<_> =
        triage::to_explain(snapshot, now).filter_map(|name| memo.explain(snapshot, name)).collect();
    let mut found = triage::findings(snapshot, &explained, false, now);
    let (mut rows, others): (Vec<_>, Vec<_>) = selected(snapshot, memo, &grid, filter, &found)
        .into_iter()
        .partition(|it| filter.has_state(it.standing, it.state.phase));
    rows.sort_by_key(|it| (it.standing, it.state.phase));
    narrow(&mut found, snapshot, filter, &rows);
    let scope = || rows.iter().chain(&others);
    let counts: Totals = scope().map(|it| it.standing).collect();
    let elsewhere = releases::elsewhere(snapshot);
    let (phase, title) = verdict(
        &with_losses(scope(), &found),
        snapshot.listing("Target") == Some(&Ok(())) && snapshot.warning.is_none(),
        filter.narrows(),
    );
    let is_blind = counts.total() == 0 && (!elsewhere.is_empty() || !snapshot.shows("Target", None));
    // The reason of a Target may be about any of its Releases.
    let held = rows.iter().filter(|it| it.state.reason == HELD && filter.get("release").is_none()).count();
    let title = if held > 0 && phase >= Phase::Idle && snapshot.warning.is_none() {
        format!(
            "{} of {} {} a Release",
            grouped(held),
            counted(counts.total(), "Target"),
            if held == 1 { "holds" } else { "hold" }
        )
    } else {
        title
    };
    let title = if is_blind { "You may not see the Targets".to_owned() } else { title };
    let worst = found.iter().find(|it| it.needs_attention).map(|it| it.severity.phase());
    let phase = phase.min(worst.unwrap_or(Phase::Ready));
    let rollouts = snapshot.cache.releases.by(&IndexKey::Staged).filter(|it| {
        let mut bindings = snapshot.cache.release_bindings.by(&IndexKey::Release(it.meta.name.clone()));
        release::is_rolling(it)
            && filter
                .get("namespace")
                .is_none_or(|namespace| bindings.any(|it| *it.target.namespace == *namespace))
            && filter.get("release").is_none_or(|name| is_named(&it.meta.name, name))
    });
    let rollouts: Vec<_> = rollouts.collect();
    let is_told = |release: &ObjectName| {
        let object = Object::new("Release", release);
        let of_rollout = |it: &&FleetFinding| [Severity::Stuck, Severity::Waiting].contains(&it.severity);
        found.iter().filter(of_rollout).any(|it| it.object.as_ref() == Some(&object))
    };
    // No tile shows these while their workloads are current.
    let suspended = scope().filter(|it| it.state.reason == ready::SUSPENDED).count();
    let paused = snapshot.cache.releases.by(&IndexKey::Staged).filter(|it| it.is_paused()).count();
    let below = html! {
        @if !found.is_empty() { b { (triage::tally(&found)) } " · " }
        (counted(snapshot.cache.releases.len(), "Release")) " · " (counted(rollouts.len(), "open rollout"))
        @if paused > 0 { " · " (counted(paused, "paused Release")) }
        @if suspended > 0 { " · " (counted(suspended, "suspended Target")) }
    };
    let body = html! {
        (parts::headline(phase, &title, below))
        @if !is_blind { (tiles(filter, &counts)) }
        div.columns {
            div hidden[found.is_empty()] { (findings::list(&found, now)) }
            div.group hidden[rollouts.is_empty()] {
                h2 { "Rollouts" }
                @for release in rollouts.iter().take(ROLLOUTS) {
                    div.panel { h3 { (link("releases", &release.meta.name)) } (release::progress(release, is_told(&release.meta.name), now)) }
                }
                @if rollouts.len() > ROLLOUTS { p { a href="/releases" { "And " (counted(rollouts.len() - ROLLOUTS, "other rollout")) } } }
            }
        }
        div { @if !elsewhere.is_empty() { (out_of_sight(snapshot, &elsewhere, now)) } }
        h2 #targets { "Targets" }
        (form(snapshot, filter))
        div { @if let Some(by) = filter.get("group") { (groups(snapshot, memo, &grid, filter, by, &rows)) } }
        @if rows.is_empty() { p.soft { "No Target to show." } } @else { (table(snapshot, memo, &grid, filter, &rows)) }
    };
    Page::new(title, body)
}

/// Returns the Targets that match `filter`, whatever their state. With a filter for a Release, only its workload counts. Otherwise a
/// Target with an outage in `found` never looks better than that.
fn selected<'s>(
    snapshot: &'s Snapshot,
    memo: &mut Memo,
    grid: &Grid<'_>,
    filter: &Filter,
    found: &[FleetFinding],
) -> Vec<Row<'s>> {
    let (standings, down) = (Standings::new(snapshot), targets_with(found, Severity::Outage));
    let row = |(name, state): (&'s ObjectName, Cow<'s, State>)| {
        let standing = if let Some(release) = filter.get("release") {
            let cells = memo.row(grid, name);
            cells.0.iter().filter(|(it, _)| is_named(it, release)).map(|(_, it)| standing_of(it)).min()?
        } else if state.phase != Phase::Silent && down.contains(name) {
            Worst(Failed)
        } else {
            standings.get(name, &state, || memo.row(grid, name))
        };
        Some(Row { name, state, standing })
    };
    snapshot.shown_targets().filter(|(name, _)| is_selected(snapshot, filter, name)).filter_map(row).collect()
}

/// Returns the standing that a Target would have with only this workload.
fn standing_of(cell: &Cell) -> Standing {
    cell.state.map_or(if cell.is_unseen() { Standing::Ready } else { Standing::NoReleases }, Worst)
}

fn targets_with(found: &[FleetFinding], severity: Severity) -> BTreeSet<&ObjectName> {
    found.iter().filter(|it| it.severity == severity).flat_map(|it| &it.targets).collect()
}

/// Keeps the findings about the Targets in `rows`, and about other objects in the namespace of the filter. A filter for a
/// Release leaves out the findings about other Releases.
fn narrow(found: &mut Vec<FleetFinding>, snapshot: &Snapshot, filter: &Filter, rows: &[Row<'_>]) {
    let chosen: Option<BTreeSet<_>> =
        (rows.len() < snapshot.states.len()).then(|| rows.iter().map(|it| it.name).collect());
    found.retain_mut(|finding| {
        let release = finding.object.as_ref().filter(|it| it.kind == "Release").map(|it| &it.name);
        if let Some((wanted, release)) = filter.get("release").zip(release)
            && !finding.other_releases.iter().chain([release]).any(|it| is_named(it, wanted))
        {
            return false;
        }
        if finding.targets.is_empty() {
            let both = filter.get("namespace").zip(finding.object.as_ref());
            return both.is_none_or(|(namespace, object)| *namespace == *object.name.namespace);
        }
        finding.targets.retain(|it| chosen.as_ref().is_none_or(|chosen| chosen.contains(it)));
        !finding.targets.is_empty()
    });
}

/// The Releases whose Targets the reader does not see, as their own statuses describe them.
fn out_of_sight(snapshot: &Snapshot, elsewhere: &[releases::Elsewhere], now: Timestamp) -> Markup {
    let names: BTreeSet<_> = elsewhere.iter().map(|it| &it.release).collect();
    let lines = lines::all(snapshot, now).into_iter().filter(|it| names.contains(&it.release));
    html! { h2 { "Releases on Targets that are not shown" } (release::table(snapshot, lines.take(ROWS))) }
}

/// Returns the totals for the headline, in which a Target that is about to lose a workload needs attention like a failed one.
fn with_losses<'a>(rows: impl Iterator<Item = &'a Row<'a>>, found: &[FleetFinding]) -> Totals {
    let losing = targets_with(found, Severity::Loss);
    rows.map(|it| if losing.contains(it.name) { Worst(Failed) } else { it.standing }).collect()
}

fn verdict(counts: &Totals, is_current: bool, is_filtered: bool) -> (Phase, String) {
    let (total, broken) = (counts.total(), counts.of(Worst(Failed)) + counts.of(Worst(Silent)));
    let targets = counted(total, if is_filtered { "matching Target" } else { "Target" });
    let of_all =
        |count, one, many| format!("{} of {targets} {}", grouped(count), if count == 1 { one } else { many });
    let order = [
        Worst(Updating),
        Worst(Behind),
        Worst(Current),
        Standing::Ready,
        Worst(NotConfirmed),
        Standing::NoReleases,
    ];
    match order.into_iter().find(|it| counts.of(*it) > 0) {
        _ if !is_current => (Phase::Idle, "The state of the fleet is not known".to_owned()),
        _ if broken > 0 => (Phase::Failed, of_all(broken, "needs attention", "need attention")),
        None => {
            (Phase::Idle, if is_filtered { "No Target matches" } else { "There are no Targets" }.to_owned())
        }
        Some(first) => {
            (first.phase(), format!("{} {}", of_all(counts.of(first), "is", "are"), first.in_words()))
        }
    }
}

/// Returns whether `text` is the name of `object`, with or without its namespace.
fn is_named(object: &ObjectName, text: &str) -> bool {
    text.split_once('/').map_or(*object.name == *text, |(namespace, name)| {
        (&*object.namespace, &*object.name) == (namespace, name)
    })
}

/// Returns whether `text` is a part of the name of `object`. A text with a slash can also match the namespace.
fn has_in_name(object: &ObjectName, text: &str) -> bool {
    let text = text.to_lowercase();
    if text.contains('/') { object.to_string().contains(&text) } else { object.name.contains(&text) }
}

fn is_selected(snapshot: &Snapshot, filter: &Filter, target: &ObjectName) -> bool {
    filter.get("namespace").is_none_or(|it| *it == *target.namespace)
        && filter.get("name").is_none_or(|it| has_in_name(target, it))
        && filter
            .get("label")
            .is_none_or(|_| filter.has_labels(snapshot.cache.targets.get(target).map(|it| &it.labels)))
}

/// A tile for each of the five states, and for each other standing that occurs.
fn tiles(filter: &Filter, counts: &Totals) -> Markup {
    let is_always_shown = |standing| match standing {
        // A reader who sees no Target as a whole cannot know that none is current.
        Worst(Current) => counts.of(Standing::Ready) == 0,
        Worst(state) => state != NotConfirmed,
        Standing::Ready | Standing::NoReleases => false,
    };
    html! {
        div.tiles {
            @for standing in Standing::all().filter(|it| counts.of(*it) > 0 || is_always_shown(*it)) {
                @let (count, (label, value)) = (counts.of(standing), names(standing));
                @let is_chosen = filter.get("state") == Some(value);
                a.none[count == 0] href=(filter.link("state", if is_chosen { "" } else { value })) aria-current=[is_chosen.then_some("true")] {
                    b { (grouped(count)) } (badge(standing.phase(), label))
                }
            }
        }
    }
}

fn form(snapshot: &Snapshot, filter: &Filter) -> Markup {
    let namespaces: BTreeSet<_> = snapshot.states.keys().map(|name| &name.namespace).collect();
    let mut keys = BTreeSet::new();
    keys.extend(snapshot.cache.targets.unordered().flat_map(|it| it.labels.keys()));
    let groups = ["namespace", "release", "state"]
        .map(str::to_owned)
        .into_iter()
        .chain(keys.iter().map(|key| format!("label:{key}")));
    let mut states: Vec<_> = Standing::all().map(|it| names(it).1).collect();
    states.extend(filter.get("state").filter(|it| !states.contains(it)));
    let select = |name: &str, label: &str, none: &str, options: Vec<String>| {
        html! {
            label {
                (label)
                select name=(name) {
                    option value="" { (none) }
                    @for option in options { option selected[filter.get(name) == Some(&option)] { (option) } }
                }
            }
        }
    };
    html! {
        form role="search" action="#targets" {
            (field(filter, "name", "Name", "contains", []))
            (field(filter, "namespace", "Namespace", "all", namespaces.iter().map(ToString::to_string)))
            (field(filter, "label", "Labels", "key=value", keys.iter().map(|key| format!("{key}="))))
            (field(filter, "release", "Release", "all", snapshot.cache.releases.names().map(ToString::to_string)))
            (select("state", "State", "all", states.into_iter().map(str::to_owned).collect()))
            (select("group", "Group by", "nothing", groups.take(100).collect()))
            button { "Apply" }
            @if *filter != Filter::default() { a href="/" { "Clear" } }
        }
    }
}

/// A line for each group, the worst first. It links to the filter for the group.
fn groups(
    snapshot: &Snapshot,
    memo: &mut Memo,
    grid: &Grid<'_>,
    filter: &Filter,
    by: &str,
    rows: &[Row<'_>],
) -> Markup {
    let (parameter, key) = by.split_once(':').unwrap_or((by, ""));
    let mut groups: BTreeMap<String, Totals> = BTreeMap::new();
    for Row { name, standing, .. } in rows {
        let values = match parameter {
            "namespace" => vec![(name.namespace.to_string(), *standing)],
            "state" => vec![(names(*standing).1.to_owned(), *standing)],
            "release" => {
                let cells = memo.row(grid, name);
                let all = cells.0.iter().map(|(release, cell)| (release.to_string(), standing_of(cell)));
                all.filter(|(_, standing)| *standing != Standing::NoReleases).collect()
            }
            "label" => {
                let value = snapshot.cache.targets.get(name).and_then(|it| it.labels.get(key));
                vec![(value.map_or_else(|| format!("!{key}"), |value| format!("{key}={value}")), *standing)]
            }
            _ => return html! { p.note.idle { "Group by namespace, release, state or label:KEY." } },
        };
        for (value, standing) in values {
            groups.entry(value).or_default().add(standing);
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, counts)| {
        std::cmp::Reverse([Failed, Silent, Updating, Behind].map(|it| counts.of(Worst(it))))
    });
    let narrowed = |value: &str| match filter
        .get("label")
        .filter(|it| parameter == "label" && !it.split(',').any(|it| it == value))
    {
        Some(others) => filter.link(parameter, &format!("{others},{value}")),
        None => filter.link(parameter, value),
    };
    html! {
        div.table { table.wide.groups {
            thead { tr { th { "Group" } th { "Targets" } th colspan="2" { "States" } } }
            tbody { @for (value, counts) in groups.iter().take(GROUPS) {
                tr {
                    th scope="row" { a href=(narrowed(value)) { @if value.starts_with('!') { "without this label" } @else { (text(value)) } } }
                    td data-label="Targets" { (grouped(counts.total())) } td { (counts.bar()) }
                    td { (parts::legend(counts.0.iter().rev().map(|(it, count)| (it.phase(), it.in_words(), *count)))) }
                }
            } }
        } }
        @if groups.len() > GROUPS { p.soft { "And " (counted(groups.len() - GROUPS, "other group")) "." } }
    }
}

/// The grid of Targets by Releases. Releases with failures on this page come first, then open rollouts, then the most common.
fn table(snapshot: &Snapshot, memo: &mut Memo, grid: &Grid<'_>, filter: &Filter, rows: &[Row<'_>]) -> Markup {
    let page = filter.page(rows.len(), ROWS);
    let rows: Vec<_> =
        rows.iter().skip((page.0 - 1) * ROWS).take(ROWS).map(|row| (row, memo.row(grid, row.name))).collect();
    let mut uses: BTreeMap<&ObjectName, Vec<Phase>> = BTreeMap::new();
    for (release, cell) in rows.iter().flat_map(|(.., cells)| &cells.0) {
        uses.entry(release).or_default().push(cell.phase);
    }
    let mut releases: Vec<_> = uses.keys().copied().collect();
    releases.sort_by_cached_key(|it| {
        let is_chosen = filter.get("release").is_some_and(|name| is_named(it, name));
        let is_rolling = snapshot.cache.releases.get(it).is_some_and(|it| release::is_rolling(it));
        std::cmp::Reverse((is_chosen, uses[it].contains(&Phase::Failed), is_rolling, uses[it].len()))
    });
    let columns: Vec<_> = releases.iter().take(COLUMNS).copied().collect();
    html! {
        p #more .soft hidden { "More Releases are to the right →" }
        div.table.scrolls tabindex="0" role="region" aria-label="Targets by Releases" { table.wide.grid {
            thead { tr {
                th { "Target" } th { "State" }
                @for release in &columns {
                    th scope="col" { (link("releases", release)) @if let Some(wanted) = grid.wanted(release) { small { "wants " (text(wanted)) } } }
                }
            } }
            tbody { @for (Row { name, state, standing }, cells) in &rows {
                tr {
                    th scope="row" { (link("targets", name)) }
                    td { @if filter.get("release").is_some() { (badge(standing.phase(), names(*standing).0)) } @else { (parts::state(*standing, state)) } }
                    @for release in &columns {
                        @if let Some(cell) = cells.get(release) { td data-label=(text(&release.to_string())) { (parts::cell(cell)) } } @else { td {} }
                    }
                }
            } }
        } }
        @if releases.len() > COLUMNS { p.soft { "These Targets have " (counted(releases.len() - COLUMNS, "more Release")) ". Filter by one to see it." } }
        (parts::pager(filter, page))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_found_by_its_name_as_the_page_prints_it() {
        let target = ObjectName::new("fleet", "store-12");
        for (text, expected) in [
            ("Store-1", true),
            ("fleet/store-12", true),
            ("fleet/", true),
            ("other/store-12", false),
            ("fleet", false),
        ] {
            assert_eq!(has_in_name(&target, text), expected, "{text}");
        }
    }

    #[test]
    fn the_verdict_is_only_good_if_the_fleet_is_known_and_nothing_is_broken() {
        let [failed, silent, updating, behind, unconfirmed, current] =
            [Failed, Silent, Updating, Behind, NotConfirmed, Current].map(Worst);
        for (standings, is_current, expected) in [
            (
                &[current, unconfirmed, Standing::NoReleases][..],
                true,
                (Phase::Ready, "1 of 3 Targets is current"),
            ),
            (&[current], false, (Phase::Idle, "The state of the fleet is not known")),
            (&[Standing::NoReleases], true, (Phase::Idle, "1 of 1 Target is without Releases")),
            (&[Standing::Ready], true, (Phase::Ready, "1 of 1 Target is ready")),
            (&[unconfirmed], true, (Phase::Idle, "1 of 1 Target is not confirmed")),
            (&[], true, (Phase::Idle, "There are no Targets")),
            (&[behind, behind, current], true, (Phase::Idle, "2 of 3 Targets are behind")),
            (&[updating, behind, current], true, (Phase::Updating, "1 of 3 Targets is updating")),
            (&[silent, failed, updating], true, (Phase::Failed, "2 of 3 Targets need attention")),
        ] {
            let (phase, title) = verdict(&standings.iter().copied().collect(), is_current, false);
            assert_eq!((phase, &*title), expected);
        }
    }
}
