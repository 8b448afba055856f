//! The page of recent changes. It is read with the reader's own permissions, when they ask for it.

use jiff::{SignedDuration, Timestamp};
use maud::{Markup, html};
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::{counted, grouped};
use solar_core::rollout::target_name;
use solar_explain::phase::Phase;
use solar_fleet::activity::{Activity, Entry};

use super::filter::Filter;
use super::parts::{self, Page, badge, field, link, text};
use super::readers::Reader;

const PERIOD: SignedDuration = SignedDuration::from_hours(24);
const ROWS: usize = 200;

pub(super) async fn page(reader: &Reader, filter: &Filter, now: Timestamp) -> Page {
    let own = reader.source.snapshot().namespace.clone();
    let namespace = own.as_deref().or(filter.get("namespace"));
    if namespace.is_some_and(|it| !ObjectName::new(it, "any").is_possible()) {
        return Page::missing("Activity", "No namespace can have this name.");
    }
    let read = Activity::read(&reader.client, namespace, now.checked_sub(PERIOD).unwrap_or(now)).await;
    let body = html! {
        (parts::headline(Phase::Idle, "Activity", html! { "The last 24 hours, the newest first. Reload the page to see later changes." }))
        @if own.is_none() { form role="search" { (field(filter, "namespace", "Namespace", "all", [])) button { "Apply" } } }
        @match &read {
            Ok(activity) => (entries(activity, now)),
            Err(problem) => p.note.failed { "Nothing could be read: " (text(&problem.to_string())) ". Choose a namespace in which you may list events." },
        }
    };
    Page { is_live: false, ..Page::new("Activity", body) }
}

fn entries(activity: &Activity, now: Timestamp) -> Markup {
    html! {
        @for gap in &activity.not_checked { p.note.idle { "Not shown: " (text(gap)) } }
        p.soft {
            @if let Some(oldest) = activity.events_since { "The oldest event is from " (parts::time(oldest, now)) } @else { "There are no events" }
            ": Kubernetes keeps them for an hour by default. Only Releases with stages have revisions."
        }
        div.table hidden[activity.entries.is_empty()] { table.wide {
            thead { tr { th { "When" } th { "Object" } th { "What" } } }
            tbody { @for Entry { time, kind, objects, reason, message, is_warning, .. } in activity.entries.iter().take(ROWS) {
                tr {
                    td { (parts::time(*time, now)) }
                    th scope="row" {
                        @if let Some(first) = objects.first() { (link(if kind == "Target" { "targets" } else { "releases" }, &target_name(first, ""))) }
                        @if objects.len() > 1 { small { "and " (counted(objects.len() - 1, "other Target")) } }
                    }
                    td { (badge(if *is_warning { Phase::Failed } else { Phase::Idle }, reason)) small { (parts::prose(message, now)) } }
                }
            } }
        } }
        @if activity.entries.len() > ROWS { p.soft { "And " (grouped(activity.entries.len() - ROWS)) " earlier ones. " code { "solar-controller activity" } " lists all." } }
    }
}
