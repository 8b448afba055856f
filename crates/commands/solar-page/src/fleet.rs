//! The first page: is the fleet fine?

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use maud::{Markup, html};
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::{counted, grouped};
use solar_core::rollout::target_name;
use solar_core::store::table::IndexKey;
use solar_explain::fleet::{Counts, HELD, State};
use solar_explain::grid::Grid;
use solar_explain::phase::Phase;
use solar_explain::releases::{self, Elsewhere};
use solar_explain::triage::{self, FleetFinding, Severity};
use solar_explain::{Object, Snapshot};

use super::filter::Filter;
use super::memo::Memo;
use super::parts::{self, Page, badge, field, link, slug, text};
use super::{findings, release};

/// These limits keep the page small, whatever the size of the fleet.
const ROWS: usize = 100;
const COLUMNS: usize = 12;
const GROUPS: usize = 50;
const ROLLOUTS: usize = 6;

type Row<'w> = (&'w ObjectName, Cow<'w, State>);

pub(super) fn page(snapshot: &Snapshot, memo: &mut Memo, filter: &Filter, now: Timestamp) -> Page {
    let scope: Vec<_> =
        snapshot.shown_targets().filter(|(name, _)| is_selected(snapshot, filter, name)).collect();
    let counts: Counts = scope.iter().map(|(_, state)| state.phase).collect();
    let mut rows: Vec<_> = scope
        .into_iter()
        .filter(|(_, it)| filter.get("state").is_none_or(|state| state == slug(it.phase)))
        .collect();
    rows.sort_by_key(|(_, state)| (state.phase, !state.is_unconfirmed()));
    let found = findings_of(snapshot, memo, filter, &rows, now);
    let elsewhere = releases::elsewhere(snapshot);
    let (phase, title) = verdict(
        &with_losses(counts, &rows, &found),
        snapshot.listing("Target") == Some(&Ok(())) && snapshot.warning.is_none(),
        filter.narrows(),
    );
    let is_blind = counts.total() == 0 && (!elsewhere.is_empty() || !snapshot.shows("Target", None));
    let held = rows.iter().filter(|(_, state)| state.reason == HELD).count();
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
    let unconfirmed = rows.iter().filter(|(_, state)| state.is_unconfirmed()).count();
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
    let below = html! {
        @if !found.is_empty() { b { (triage::tally(&found)) } " · " }
        (counted(snapshot.cache.releases.len(), "Release")) " · " (counted(rollouts.len(), "open rollout"))
        @if unconfirmed > 0 { " · " (counted(unconfirmed, "ready Target")) " without a report" }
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
        div { @if !elsewhere.is_empty() { (out_of_sight(&elsewhere)) } }
        h2 #targets { "Targets" }
        (form(snapshot, filter))
        div { @if let Some(by) = filter.get("group") { (groups(snapshot, filter, by, &rows)) } }
        @if rows.is_empty() { p.soft { "No Target to show." } } @else { (table(snapshot, memo, filter, &rows, now)) }
    };
    Page::new(title, body)
}

/// Returns the findings about the Targets in `rows`, and about other objects in the namespace of the filter.
fn findings_of(
    snapshot: &Snapshot,
    memo: &mut Memo,
    filter: &Filter,
    rows: &[Row<'_>],
    now: Timestamp,
) -> Vec<FleetFinding> {
    let explained: Vec<_> =
        triage::to_explain(snapshot, now).filter_map(|name| memo.explain(snapshot, name)).collect();
    let mut found = triage::findings(snapshot, &explained, false, now);
    let chosen: Option<BTreeSet<_>> =
        (rows.len() < snapshot.states.len()).then(|| rows.iter().map(|(name, _)| *name).collect());
    found.retain_mut(|finding| {
        if finding.targets.is_empty() {
            let both = filter.get("namespace").zip(finding.object.as_ref());
            return both.is_none_or(|(namespace, object)| *namespace == *object.name.namespace);
        }
        finding.targets.retain(|it| chosen.as_ref().is_none_or(|chosen| chosen.contains(it)));
        !finding.targets.is_empty()
    });
    found
}

/// The Releases whose Targets the reader does not see, as their own statuses describe them.
fn out_of_sight(releases: &[Elsewhere]) -> Markup {
    html! {
        h2 { "Releases on Targets that are not shown" }
        div.table { table.wide {
            thead { tr { th { "Release" } th { "State" } th { "Targets" } } }
            tbody { @for it in releases.iter().take(ROWS) {
                tr { th scope="row" { (link("releases", &target_name(&it.release, ""))) } td { (it.state) } td { (grouped(it.targets)) } }
            } }
        } }
    }
}

/// Returns `counts` for the headline, in which a Target that is about to lose a workload needs attention like a failed one.
fn with_losses(mut counts: Counts, rows: &[Row<'_>], found: &[FleetFinding]) -> Counts {
    let losing: BTreeSet<_> =
        found.iter().filter(|it| it.severity == Severity::Loss).flat_map(|it| &it.targets).collect();
    for (_, state) in rows.iter().filter(|(name, state)| !state.phase.is_broken() && losing.contains(name)) {
        counts[state.phase] -= 1;
        counts.add(Phase::Failed);
    }
    counts
}

fn verdict(counts: &Counts, is_current: bool, is_filtered: bool) -> (Phase, String) {
    let (total, broken, updating) =
        (counts.total(), counts[Phase::Failed] + counts[Phase::Silent], counts[Phase::Updating]);
    let targets = counted(total, if is_filtered { "matching Target" } else { "Target" });
    let of_all =
        |count, one, many| format!("{} of {targets} {}", grouped(count), if count == 1 { one } else { many });
    match () {
        () if !is_current => (Phase::Idle, "The state of the fleet is not known".to_owned()),
        () if total == 0 => {
            (Phase::Idle, if is_filtered { "No Target matches" } else { "There are no Targets" }.to_owned())
        }
        () if broken > 0 => (Phase::Failed, of_all(broken, "needs attention", "need attention")),
        () if updating > 0 => (Phase::Updating, of_all(updating, "is updating", "are updating")),
        () if counts[Phase::Ready] == 0 => (Phase::Idle, of_all(total, "is idle", "are idle")),
        () => (Phase::Ready, of_all(counts[Phase::Ready], "is ready", "are ready")),
    }
}

/// Returns whether `text` is the name of `object`, with or without its namespace.
fn is_named(object: &ObjectName, text: &str) -> bool {
    text.split_once('/').map_or(*object.name == *text, |(namespace, name)| {
        (&*object.namespace, &*object.name) == (namespace, name)
    })
}

fn is_selected(snapshot: &Snapshot, filter: &Filter, target: &ObjectName) -> bool {
    let has_release = |name| {
        snapshot
            .cache
            .release_bindings
            .by(&IndexKey::Target(target.clone()))
            .any(|it| is_named(&it.release, name))
            // A Target that is losing the Release has no binding.
            || snapshot.cache.targets.get(target).is_some_and(|it| it.holds.iter().any(|(held, _)| is_named(held, name)))
    };
    filter.get("namespace").is_none_or(|it| *it == *target.namespace)
        && filter.get("name").is_none_or(|it| target.name.contains(&it.to_lowercase()))
        && filter
            .get("label")
            .is_none_or(|_| filter.has_labels(snapshot.cache.targets.get(target).map(|it| &it.labels)))
        && filter.get("release").is_none_or(has_release)
}

fn tiles(filter: &Filter, counts: &Counts) -> Markup {
    html! {
        div.tiles {
            @for (phase, count) in counts.iter() {
                @let is_chosen = filter.get("state") == Some(slug(phase));
                a.none[count == 0] href=(filter.link("state", if is_chosen { "" } else { slug(phase) })) aria-current=[is_chosen.then_some("true")] {
                    b { (grouped(count)) } (badge(phase, &format!("{phase:?}")))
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
            (select("state", "State", "all", Phase::ALL.map(|it| slug(it).to_owned()).into()))
            (select("group", "Group by", "nothing", groups.take(100).collect()))
            button { "Apply" }
            @if *filter != Filter::default() { a href="/" { "Clear" } }
        }
    }
}

/// A line for each group, the worst first. It links to the filter for the group.
fn groups(snapshot: &Snapshot, filter: &Filter, by: &str, rows: &[Row<'_>]) -> Markup {
    let (parameter, key) = by.split_once(':').unwrap_or((by, ""));
    let mut groups: BTreeMap<String, Counts> = BTreeMap::new();
    for (name, state) in rows {
        let values = match parameter {
            "namespace" => vec![name.namespace.to_string()],
            "state" => vec![slug(state.phase).to_owned()],
            "release" => {
                let bindings = snapshot.cache.release_bindings.by(&IndexKey::Target((*name).clone()));
                bindings.map(|it| it.release.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
            }
            "label" => {
                let value = snapshot.cache.targets.get(name).and_then(|it| it.labels.get(key));
                vec![value.map_or_else(|| format!("!{key}"), |value| format!("{key}={value}"))]
            }
            _ => return html! { p.note.idle { "Group by namespace, release, state or label:KEY." } },
        };
        for value in values {
            groups.entry(value).or_default().add(state.phase);
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, counts)| std::cmp::Reverse((counts[Phase::Failed], counts[Phase::Silent])));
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
                    td { (grouped(counts.total())) } td { (parts::bar(counts, counts.total())) } td { (parts::legend(counts, slug)) }
                }
            } }
        } }
        @if groups.len() > GROUPS { p.soft { "And " (counted(groups.len() - GROUPS, "other group")) "." } }
    }
}

/// The grid of Targets by Releases. Releases with failures on this page come first, then open rollouts, then the most common.
fn table(snapshot: &Snapshot, memo: &mut Memo, filter: &Filter, rows: &[Row<'_>], now: Timestamp) -> Markup {
    let grid = Grid::new(snapshot, now);
    let page = filter.page(rows.len(), ROWS);
    let rows: Vec<_> = rows
        .iter()
        .skip((page.0 - 1) * ROWS)
        .take(ROWS)
        .map(|(name, state)| (*name, state, memo.row(&grid, name)))
        .collect();
    let mut uses: BTreeMap<&ObjectName, Counts> = BTreeMap::new();
    for (release, cell) in rows.iter().flat_map(|(.., cells)| &cells.0) {
        uses.entry(release).or_default().add(cell.phase);
    }
    let mut releases: Vec<_> = uses.keys().copied().collect();
    releases.sort_by_cached_key(|it| {
        let is_chosen = filter.get("release").is_some_and(|name| is_named(it, name));
        let is_rolling = snapshot.cache.releases.get(it).is_some_and(|it| release::is_rolling(it));
        std::cmp::Reverse((is_chosen, uses[it][Phase::Failed] > 0, is_rolling, uses[it].total()))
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
            tbody { @for (name, state, cells) in &rows {
                tr {
                    th scope="row" { (link("targets", name)) }
                    td { (parts::state(snapshot, state, cells)) }
                    @for release in &columns {
                        td { @if let Some(cell) = cells.get(release) { (parts::cell(cell)) } }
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
    use Phase::{Failed, Idle, Ready, Silent, Updating};

    use super::*;

    #[test]
    fn the_verdict_is_only_good_if_the_fleet_is_known_and_nothing_is_broken() {
        for (phases, is_current, expected) in [
            (&[Ready, Idle][..], true, (Ready, "1 of 2 Targets is ready")),
            (&[Ready], false, (Idle, "The state of the fleet is not known")),
            (&[Idle], true, (Idle, "1 of 1 Target is idle")),
            (&[], true, (Idle, "There are no Targets")),
            (&[Updating, Ready], true, (Updating, "1 of 2 Targets is updating")),
            (&[Silent, Failed, Updating], true, (Failed, "2 of 3 Targets need attention")),
        ] {
            let (phase, title) = verdict(&phases.iter().copied().collect(), is_current, false);
            assert_eq!((phase, &*title), expected);
        }
    }
}
