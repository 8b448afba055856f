//! The findings on the first page, under a heading for each severity.

use jiff::Timestamp;
use maud::{Markup, html};
use solar_core::reporting::wording::{counted, grouped};
use solar_explain::triage::FleetFinding;
use solar_terminal::program::as_typed;

use super::parts::{self, slug, text};

/// The findings of each severity that are open, and that are folded away. So the first screen has room for each severity.
const OPEN: usize = 2;
const FOLDED: usize = 20;

/// `findings` are in their order.
pub(super) fn list(findings: &[FleetFinding], now: Timestamp) -> Markup {
    html! { @for group in findings.chunk_by(|one, other| one.severity == other.severity) { div.group {
        h2 { (group[0].severity.heading()) }
        @for finding in group.iter().take(OPEN) { (card(finding, now)) }
        @if group.len() > OPEN {
            details {
                summary { (grouped(group.len() - OPEN)) " more" }
                @for finding in group.iter().skip(OPEN).take(FOLDED) { (card(finding, now)) }
                @if group.len() > OPEN + FOLDED { p.soft { "Filter the Targets to see the rest." } }
            }
        }
    } } }
}

fn card(finding: &FleetFinding, now: Timestamp) -> Markup {
    let FleetFinding { subject, message, targets, object, advice, .. } = finding;
    let own = object.as_ref().filter(|it| it.to_string() == *subject);
    html! {
        section class=(slug(finding.severity.phase())) {
            @if subject.is_empty() { (parts::prose(message, now)) } @else {
                h3 {
                    @if !targets.is_empty() { span.count { (counted(targets.len(), "Target")) } }
                    @if let Some(release) = own.filter(|it| it.kind == "Release") { a href=(parts::href("releases", &release.name)) { (text(subject)) } } @else { (text(subject)) }
                }
                dl {
                    dt { "Cause" } dd { (parts::prose(message, now)) }
                    @if !targets.is_empty() { dt { "Affects" } dd { (parts::some_targets(targets, targets.len(), 4)) } }
                    @else if let Some(object) = object.as_ref().filter(|_| own.is_none()) { dt { "Affects" } dd { (text(&object.to_string())) } }
                    @if let Some(advice) = advice {
                        dt { "Advice" } dd { (parts::prose(&advice.fix, now)) " " code { (text(&as_typed(&advice.command))) } }
                        dt { "Manual" } dd { (parts::manual(&advice.docs)) }
                    }
                }
            }
        }
    }
}
