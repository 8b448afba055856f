//! The frame of the pages, and the parts that they share. `maud` escapes all text.

use std::collections::BTreeMap;

use http::{StatusCode, Uri};
use jiff::Timestamp;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use solar_api::conditions::{installed, releases_resolved};
use solar_cluster::unreachable;
use solar_core::delivery::WorkloadState;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition::fit_text;
use solar_core::reporting::wording::grouped;
use solar_explain::advice::{self, Advice};
use solar_explain::fleet::{INSTALL_FAILED, State};
use solar_explain::grid::Cell;
use solar_explain::phase::Phase;
use solar_explain::standing::Standing;
use solar_explain::{Explanation, Gap, Object, Snapshot, escape};
use solar_terminal::age;
use solar_terminal::program::as_typed;

use super::filter::Filter;

/// The longest message on a page, in bytes.
const MAX_MESSAGE: usize = 600;

/// A page without its frame.
pub(super) struct Page {
    pub status: StatusCode,
    /// Whether it keeps itself up to date. A question must not change while the reader answers it.
    pub is_live: bool,
    pub title: String,
    pub body: Markup,
}

impl Page {
    pub fn new(title: impl Into<String>, body: Markup) -> Self {
        Self { status: StatusCode::OK, is_live: true, title: title.into(), body }
    }

    /// Shows a page of the manual, which is given as its title and its HTML.
    pub fn of_manual(read: Option<(String, String)>) -> Self {
        let Some((title, text)) = read else { return Self::missing("Manual", "It has no such page.") };
        Self { is_live: false, ..Self::new(title, html! { article { (PreEscaped(text)) } }) }
    }

    pub fn missing(title: &str, why: &str) -> Self {
        Self {
            status: StatusCode::NOT_FOUND,
            ..Self::new(title, headline(Phase::Idle, title, html! { (text(why)) }))
        }
    }
}

/// Returns the whole document for the page at `uri`. `cluster` is the address of the API server.
pub(super) fn frame(
    page: &Page,
    uri: &Uri,
    user: Option<&str>,
    snapshot: &Snapshot,
    cluster: &str,
) -> Markup {
    let (path, filter) = (uri.path(), &Filter::of(uri));
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (page.title) " · solar-controller" }
                link rel="stylesheet" href="/style.css";
                link rel="icon" href="/icon.svg";
                @if page.is_live { script src="/live.js" defer {} }
            }
            body {
                a.skip href="#main" { "Skip to the content" }
                nav aria-label="Pages" {
                    b { "solar-controller" }
                    @for (href, name) in [("/", "Fleet"), ("/releases", "Releases"), ("/activity", "Activity"), ("/catalog", "Catalog")] {
                        a href=(href) aria-current=[(href == path).then_some("page")] { (name) }
                    }
                    span.cluster { (text(user.unwrap_or(cluster))) @if let Some(namespace) = &snapshot.namespace { " · " (namespace) } }
                }
                p #lost .note.failed role="alert" hidden { "The connection is lost, so this page is out of date. It keeps trying. " @if user.is_some() { "Reload it to log in again." } @else { "Is solar-controller still running?" } }
                main #main { div.notes { (notes(filter, snapshot, cluster)) } (page.body) }
            }
        }
    }
}

/// Returns a note for each kind that is missing or out of date, and for each warning.
fn notes(filter: &Filter, snapshot: &Snapshot, cluster: &str) -> Markup {
    let mut kinds: BTreeMap<Option<String>, Vec<&str>> = BTreeMap::new();
    let hidden: Vec<_> = super::kinds().filter(|kind| !snapshot.shows(kind, None)).collect();
    for kind in super::kinds().filter(|kind| !hidden.contains(kind)) {
        match snapshot.listing(kind) {
            Some(Ok(())) => {}
            None => kinds.entry(None).or_default().push(kind),
            Some(Err(gap)) => kinds.entry(Some(describe(gap, snapshot, cluster))).or_default().push(kind),
        }
    }
    let unreadable = &snapshot.cache.unreadable;
    let unreadable =
        super::kinds().filter_map(|kind| unreadable.sentence(kind, unreadable.names(kind).next()?));
    html! {
        @for (why, kinds) in kinds {
            @if let Some(why) = why {
                // The remedy is a CRD or a role, which needs the exact kinds.
                @let kinds = if kinds.len() == super::kinds().count() { "everything".to_owned() } else { kinds.join(", ") };
                p.note.failed role="status" { b { "Missing or out of date: " (kinds) ". " } "Cause: " (text(&why)) "." }
            } @else {
                p.note.updating role="status" { "Still loading: " (in_words(&kinds)) "." }
            }
        }
        @if !hidden.is_empty() {
            p.note.idle role="status" { b { "Not shown: " (in_words(&hidden)) ". " } "You may not list them in any namespace with objects." }
        }
        @for warning in snapshot.warnings().into_iter().chain(unreadable) {
            p.note.failed role="status" { b { "Warning: " } (text(&warning)) }
        }
        @for problem in &filter.problems {
            p.note.failed role="status" { b { "This filter was not understood, and has no effect: " } (text(problem)) }
        }
    }
}

/// Lists `kinds`. The kinds that the controller derives from a Release share one name, because most users never write them.
fn in_words(kinds: &[&str]) -> String {
    let is_derived = |kind: &&str| ["Profile", "ReleaseBinding", "RenderTask"].contains(kind);
    let mut words: Vec<_> = kinds.iter().copied().filter(|it| !is_derived(it)).collect();
    words.extend(kinds.iter().any(is_derived).then_some("details of deliveries"));
    if kinds.len() == super::kinds().count() { "everything".to_owned() } else { words.join(", ") }
}

/// Returns a text without the kind, so that kinds with the same problem share a note.
fn describe(gap: &Gap, snapshot: &Snapshot, cluster: &str) -> String {
    let restart = "After a change of the kubeconfig, start this command again";
    match (gap, &snapshot.namespace) {
        (Gap::Undefined, _) => "the CRD is not installed: apply crds/, or correct --context".to_owned(),
        (Gap::Forbidden(_), Some(_)) => "you may not list and watch them in this namespace".to_owned(),
        (Gap::Forbidden(_), None) => {
            "you may not list and watch them in all namespaces: choose one with --namespace".to_owned()
        }
        (Gap::Unreachable(why), _) => format!("{}. {restart}", unreachable(cluster, why)),
        (gap, _) => format!("{}. {restart}", gap.describe("them")),
    }
}

/// Returns foreign text as one line of limited length, without invisible characters.
pub(super) fn text(foreign: &str) -> String {
    escape::line(&fit_text(foreign, MAX_MESSAGE))
}

/// Like [`text`], with what is between backticks as code, and with relative times.
pub(super) fn prose(foreign: &str, now: Timestamp) -> Markup {
    let line = text(foreign);
    let pieces: Vec<_> = line.split('`').collect();
    html! { @for (at, piece) in pieces.iter().enumerate() {
        @if at % 2 == 0 { (words(piece, now)) } @else if at + 1 < pieces.len() { code { (piece) } } @else { "`" (words(piece, now)) }
    } }
}

/// Returns `sentence` with relative times. `since`, `until` or `at` before a time changes with it, as in `for another 20s`.
fn words(sentence: &str, now: Timestamp) -> Markup {
    let mut parts: Vec<Markup> = Vec::new();
    let mut before = "";
    for word in sentence.split_inclusive(' ') {
        let bare = word.trim_end_matches([' ', ',', '.', ';', ':', ')']);
        let part = bare.parse().map_or_else(
            |_| html! { (word) },
            |at: Timestamp| {
                let phrase = match before {
                    "since " if at <= now => Some(format!("for {}", age(at, now))),
                    "until " if at > now => Some(format!("for another {}", age(now, at))),
                    "at " => Some(relative(at, now)),
                    _ => None,
                };
                parts.truncate(parts.len() - usize::from(phrase.is_some()));
                html! { (stamped(at, &phrase.unwrap_or_else(|| relative(at, now)))) (word[bare.len()..]) }
            },
        );
        parts.push(part);
        before = word;
    }
    html! { @for part in parts { (part) } }
}

fn relative(at: Timestamp, now: Timestamp) -> String {
    if at > now { format!("in {}", age(now, at)) } else { format!("{} ago", age(at, now)) }
}

fn stamped(at: Timestamp, phrase: &str) -> Markup {
    html! { time datetime=(at) title=(at) { (phrase) } }
}

/// A time relative to `now`. The exact one is its tooltip.
pub(super) fn time(at: Timestamp, now: Timestamp) -> Markup {
    stamped(at, &relative(at, now))
}

/// Returns the name of a phase in addresses and styles.
pub(super) fn slug(phase: Phase) -> &'static str {
    match phase {
        Phase::Failed => "failed",
        Phase::Silent => "silent",
        Phase::Updating => "updating",
        Phase::Idle => "idle",
        Phase::Ready => "ready",
    }
}

pub(super) fn headline(phase: Phase, title: &str, below: Markup) -> Markup {
    html! { header class=(slug(phase)) { h1 { (text(title)) } p { (below) } } }
}

/// A state as a color, a symbol and a word.
pub(super) fn badge(phase: Phase, word: &str) -> Markup {
    html! { span class={ "state " (slug(phase)) } { (text(word)) } }
}

/// Returns the label of a standing, and its name in addresses.
pub(super) fn names(standing: Standing) -> (&'static str, &'static str) {
    match standing {
        Standing::Worst(WorkloadState::NotConfirmed) => ("Not confirmed", "not-confirmed"),
        Standing::Worst(state) => (state.as_str(), state.in_words()),
        Standing::Ready => ("Ready", "partly-seen"),
        Standing::NoReleases => ("No Releases", "no-releases"),
    }
}

/// The standing of a Target, with the reason of its own `state` if that says more.
pub(super) fn state(standing: Standing, state: &State) -> Markup {
    let plain = [
        INSTALL_FAILED,
        installed::FAILED,
        installed::INSTALLING,
        installed::SILENT,
        releases_resolved::NO_RELEASE_BINDINGS,
    ];
    let has_cause = state.phase != Phase::Ready && !plain.contains(&&*state.reason);
    html! { span class={ "state " (slug(standing.phase())) } { (names(standing).0) @if has_cause { span { ": " (text(&state.reason)) } } } }
}

/// A link to the page of an object. `section` is `targets` or `releases`.
pub(super) fn link(section: &str, name: &ObjectName) -> Markup {
    html! { a href=(href(section, name)) title=(text(&name.to_string())) { span.soft { (text(&name.namespace)) "/" } (text(&name.name)) } }
}

pub(super) fn href(section: &str, name: &ObjectName) -> String {
    let [namespace, name] = [&name.namespace, &name.name]
        .map(|it| form_urlencoded::byte_serialize(it.as_bytes()).collect::<String>());
    format!("/{section}/{namespace}/{name}")
}

/// The links in the annotations of an object.
pub(super) fn links(snapshot: &Snapshot, object: &Object) -> Markup {
    html! { p.names { @for link in snapshot.links.get(object).into_iter().flatten() {
        @if let Some(address) = &link.address {
            a href=(address) rel="noopener noreferrer" title=(text(address)) { (text(&link.name)) " ↗" }
        } @else {
            span.soft { (text(&link.name)) " is no http or https address" }
        }
    } } }
}

/// Links to the first `most` of `count` Targets.
pub(super) fn some_targets<'a>(
    names: impl IntoIterator<Item = &'a ObjectName>,
    count: usize,
    most: usize,
) -> Markup {
    html! {
        span.names {
            @for name in names.into_iter().take(most) { (link("targets", name)) " " }
            @if count > most { span.soft { "and " (grouped(count - most)) " more" } }
        }
    }
}

/// The version in the last report, with the state. The word is only left to screen readers if all is well.
pub(super) fn cell(cell: &Cell) -> Markup {
    html! {
        span class={ "state " (slug(cell.phase)) } {
            @if let Some(version) = &cell.version { b { (text(&fit_text(version, 40))) } " " }
            span.unseen[cell.phase == Phase::Ready && cell.cause.is_empty() && cell.version.is_some()] { (cell.label()) }
        }
    }
}

/// A bar with a part for each phase. The rest up to `total` stays empty.
pub(super) fn bar(counts: impl IntoIterator<Item = (Phase, usize)>, total: usize) -> Markup {
    let mut sums = BTreeMap::<Phase, usize>::new();
    for (phase, count) in counts {
        *sums.entry(phase).or_default() += count;
    }
    let mut end = 0;
    let parts = sums.into_iter().rev().filter(|(_, count)| *count > 0).map(|(phase, count)| {
        end += count;
        (phase, end - count, count)
    });
    html! {
        svg.bar viewBox={ "0 0 " (total.max(1)) " 1" } preserveAspectRatio="none" aria-hidden="true" {
            @for (phase, start, count) in parts { rect class=(slug(phase)) x=(start) width=(count) height="1" {} }
        }
    }
}

/// The numbers of a bar, each with its color and its words.
pub(super) fn legend(counts: impl IntoIterator<Item = (Phase, &'static str, usize)>) -> Markup {
    html! { span.names { @for (phase, words, count) in counts {
        @if count > 0 { (badge(phase, &format!("{} {words}", grouped(count)))) " " }
    } } }
}

/// A cause with its message, what to do, a command to copy, and the page of the manual.
pub(super) fn cause(snapshot: &Snapshot, explanation: &Explanation, message: &str, now: Timestamp) -> Markup {
    let explanation = &explanation.as_written(&snapshot.cache);
    let Advice { fix, command, docs } = advice::in_cache(&snapshot.cache, explanation);
    let (first, subject) = (explanation.path[0].object.to_string(), explanation.subject());
    html! {
        section class=(slug(explanation.phase())) {
            h3 { "Cause: " (text(&subject)) }
            dl {
                dt { "Message" } dd { (prose(message, now)) }
                @if first != subject { dt { "Affects" } dd { (text(&first)) } }
                dt { "Advice" } dd { (prose(&fix, now)) " " code { (text(&as_typed(&command))) } }
                dt { "Manual" } dd { (manual(&docs)) }
            }
        }
    }
}

/// A link to the section of the manual that the `command` of an advice prints.
pub(super) fn manual(command: &str) -> Markup {
    let address = command.trim_start_matches(advice::DOCS);
    html! { a href={ "/docs/" (address) } { (address) } }
}

pub(super) fn pager(filter: &Filter, (page, pages): (usize, usize)) -> Markup {
    html! {
        @if pages > 1 {
            p.names {
                @if page > 1 { a href=(filter.link("page", &(page - 1).to_string())) rel="prev" { "Previous" } }
                span.soft { "Page " (grouped(page)) " of " (grouped(pages)) }
                @if page < pages { a href=(filter.link("page", &(page + 1).to_string())) rel="next" { "Next" } }
            }
        }
    }
}

/// A field of a filter form, which suggests the first of `options`.
pub(super) fn field(
    filter: &Filter,
    name: &str,
    label: &str,
    hint: &str,
    options: impl IntoIterator<Item = String>,
) -> Markup {
    html! {
        label {
            (label)
            input type="search" name=(name) value=[filter.typed.get(name)] placeholder=(hint) list={ "of-" (name) } autocomplete="off";
            datalist id={ "of-" (name) } { @for option in options.into_iter().take(100) { option value=(option) {} } }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_note_names_no_kind_that_the_controller_derives() {
        for (kinds, expected) in [
            (vec!["Target", "Release"], "Target, Release"),
            (vec!["Profile", "Target", "ReleaseBinding", "RenderTask"], "Target, details of deliveries"),
            (crate::kinds().collect(), "everything"),
        ] {
            assert_eq!(super::in_words(&kinds), expected);
        }
    }

    #[test]
    fn a_message_gets_code_and_relative_times_but_no_other_markup() {
        let time = |at: &str, phrase: &str| format!(r#"<time datetime="{at}" title="{at}">{phrase}</time>"#);
        let (past, future) = ("1969-12-31T23:59:42Z", "1970-01-01T00:05:00Z");
        for (message, expected) in [
            ("run `a <b>` now", "run <code>a &lt;b&gt;</code> now".to_owned()),
            ("a ` <i>", "a ` &lt;i&gt;".to_owned()),
            (&format!("soaks until {future}, or"), format!("soaks {}, or", time(future, "for another 5m"))),
            (&format!("was valid until {past}"), format!("was valid until {}", time(past, "18s ago"))),
            (&format!("silent since {past}: a"), format!("silent {}: a", time(past, "for 18s"))),
            (&format!("starts at {future}"), format!("starts {}", time(future, "in 5m"))),
            (past, time(past, "18s ago")),
        ] {
            assert_eq!(super::prose(message, jiff::Timestamp::UNIX_EPOCH).into_string(), expected);
        }
    }
}
