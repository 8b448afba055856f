//! The Components with their versions, and where each is in use.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use maud::{Markup, html};
use solar_api::conditions::{available, discovered};
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::reporting::wording::counted;
use solar_core::store::table::IndexKey;
use solar_explain::phase::Phase;
use solar_explain::{Object, Snapshot};

use super::filter::Filter;
use super::parts::{self, Page, badge, field, link, text};

const COMPONENTS: usize = 25;
/// The versions of each Component in the list, and on a page of its own.
const FEW: usize = 8;
const MANY: usize = 200;
const RELEASES: usize = 10;

pub(super) fn page(snapshot: &Snapshot, filter: &Filter) -> Page {
    // A version may name a Component that does not exist.
    let names: BTreeSet<_> = snapshot
        .cache
        .components
        .names()
        .chain(snapshot.cache.component_versions.iter().map(|it| &it.component))
        .collect();
    let total = names.len();
    let is_selected = |name: &&ObjectName| {
        let name = name.to_string();
        filter.get("name").is_none_or(|it| name.contains(&it.to_lowercase()))
            && filter.get("component").is_none_or(|it| name == it)
    };
    let names: Vec<_> = names.into_iter().filter(is_selected).collect();
    let page = filter.page(names.len(), COMPONENTS);
    let below = html! { (counted(total, "Component")) " with " (counted(snapshot.cache.component_versions.len(), "version")) };
    let body = html! {
        (parts::headline(Phase::Idle, "Catalog", below))
        form role="search" { (field(filter, "name", "Name", "contains", [])) button { "Apply" } @if filter.narrows() { a href="/catalog" { "Clear" } } }
        @for name in names.iter().skip((page.0 - 1) * COMPONENTS).take(COMPONENTS) { (component(snapshot, filter, name)) }
        @if names.is_empty() { p.soft { "No Component to show." } }
        (parts::pager(filter, page))
    };
    Page::new("Catalog", body)
}

/// Orders tags by their numbers, and a pre-release before its release.
fn order(tag: &str) -> (Vec<u64>, bool, &str) {
    let (release, suffix) = tag.split_once('-').unwrap_or((tag, ""));
    (
        release.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok()).collect(),
        suffix.is_empty(),
        suffix,
    )
}

fn component(snapshot: &Snapshot, filter: &Filter, name: &ObjectName) -> Markup {
    let mut versions: Vec<_> = snapshot
        .cache
        .component_versions
        .by(&IndexKey::Component(name.clone()))
        .map(|it| (&**it, users(snapshot, it)))
        .collect();
    versions.sort_by_cached_key(|(it, users)| (users.is_empty(), Reverse(order(&it.tag))));
    let is_alone = filter.get("component").is_some();
    let (size, page) = if is_alone { (MANY, filter.page(versions.len(), MANY)) } else { (FEW, (1, 1)) };
    let component = snapshot.cache.components.get(name);
    let conditions = component.map(|it| it.conditions.get()).unwrap_or_default();
    html! {
        div.panel {
            h3 { span.soft { (text(&name.namespace)) "/" } (text(&name.name)) }
            @if let Some(component) = component {
                p.soft { (text(&component.registry.to_string())) @if component.package.is_some() { " · from a package" } @else { "/" (text(&component.repository)) } }
            } @else if versions.iter().any(|(it, _)| it.needs_component) && snapshot.is_missing(&Object::new("Component", name)) {
                p { (badge(Phase::Failed, "The Component does not exist")) }
            }
            @if let Some(it) = condition::find(&conditions, discovered::TYPE).filter(|it| it.status != "True") {
                p { (badge(Phase::of("Component", it), &it.reason)) " " (text(&it.message)) }
            }
            div.table { table.wide.versions {
                thead { tr { th { "Version" } th { "Name" } th { "Availability" } th { "In use by" } } }
                tbody { @for (version, users) in versions.iter().skip((page.0 - 1) * size).take(size) { (row(snapshot, version, users)) } }
            } }
            @if !is_alone && versions.len() > FEW {
                p { a href=(Filter::default().link("component", &name.to_string())) { "All " (counted(versions.len(), "version")) } }
            }
            (parts::pager(filter, page))
        }
    }
}

/// Returns the Releases that name a version, or that have it in the stable revision of a rollout.
fn users<'w>(snapshot: &'w Snapshot, version: &CachedComponentVersion) -> BTreeSet<&'w ObjectName> {
    let key = IndexKey::ComponentVersion(version.meta.name.clone());
    let revisions = snapshot.cache.revisions.by(&key).filter(|revision| {
        let state =
            snapshot.cache.releases.get(&revision.release).and_then(|it| it.rollout.as_ref()?.state.as_ref());
        state.is_some_and(|it| it.stable == solar_core::rollout::id_in(&revision.meta.name.name))
    });
    snapshot.cache.releases.by(&key).map(|it| &it.meta.name).chain(revisions.map(|it| &it.release)).collect()
}

fn row(snapshot: &Snapshot, version: &CachedComponentVersion, users: &BTreeSet<&ObjectName>) -> Markup {
    let conditions = version.status.get().conditions;
    let availability = match condition::find(&conditions, available::TYPE) {
        None => badge(Phase::Idle, "Not checked yet"),
        Some(it) if it.status == "True" => badge(Phase::Ready, "Available"),
        Some(it) if it.reason == available::NO_DIGEST => badge(Phase::Idle, "Not checked: no digest"),
        Some(it) => {
            html! { (badge(if it.status == "False" { Phase::Failed } else { Phase::Silent }, &it.reason)) small { (text(&it.message)) } }
        }
    };
    let targets = |release: &ObjectName| {
        let bindings = snapshot.cache.release_bindings.by(&IndexKey::Release(release.clone()));
        bindings.map(|it| &it.target).collect::<BTreeSet<_>>().len()
    };
    html! {
        tr {
            th scope="row" { (text(&version.tag)) } td { (version.meta.name.name) } td { (availability) }
            td { span.names {
                @for release in users.iter().take(RELEASES) { span { (link("releases", release)) span.soft { " (" (counted(targets(release), "Target")) ")" } } }
                @if users.len() > RELEASES { span.soft { "and " (counted(users.len() - RELEASES, "other Release")) } }
                @if users.is_empty() { span.soft { "no Release" } }
            } }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn tags_are_ordered_by_their_numbers() {
        assert!(
            ["latest", "v1", "1.9.0", "1.10.0-rc.1", "1.10.0", "v2", "v10"].map(super::order).is_sorted()
        );
    }
}
