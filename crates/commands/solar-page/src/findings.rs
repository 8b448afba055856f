//! The findings on the first page, under a heading for each severity.

use std::collections::BTreeSet;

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
        @let group = new_targets_first(group);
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

/// Moves the findings that only name the Targets of earlier ones to the end, so that one broken cluster hides no other.
fn new_targets_first(findings: &[FleetFinding]) -> Vec<&FleetFinding> {
    let mut named = BTreeSet::new();
    let (new, repeated): (Vec<_>, Vec<_>) = findings.iter().partition(|it| {
        let before = named.len();
        named.extend(&it.targets);
        it.targets.is_empty() || named.len() > before
    });
    [new, repeated].concat()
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

#[cfg(test)]
mod tests {
    use solar_core::naming::object::ObjectName;

    use super::*;

    #[test]
    fn a_cluster_with_many_findings_does_not_fold_another_one_away() {
        // Each word is a finding, and each of its letters is a Target.
        for (findings, expected) in
            [("a a a b", ["a b", "a a"]), ("ab a b c", ["ab c", "a b"]), ("a a - -", ["a -", "- a"])]
        {
            let finding = |word: &str| {
                let names = word.matches(char::is_alphabetic).map(|it| ObjectName::new("fleet", it));
                FleetFinding { targets: names.collect(), ..FleetFinding::incomplete(word.to_owned()) }
            };
            let findings: Vec<_> = findings.split(' ').map(finding).collect();
            let words: Vec<_> = new_targets_first(&findings).iter().map(|it| &*it.message).collect();
            let (open, folded) = words.split_at(OPEN);
            assert_eq!([open.join(" "), folded.join(" ")], expected);
        }
    }
}
