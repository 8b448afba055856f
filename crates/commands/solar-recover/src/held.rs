//! Describes the holds of all Targets, and how to end those that follow from a restore or a rebuild.

use std::collections::BTreeMap;

use solar_api::HeldRelease;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::listed;

use crate::summary::NAMED;

/// Precedes all commands that can downgrade or uninstall a workload.
const APPLY_FIRST: &str = "If the Releases below are not as in git, run `solar-controller apply` as your pipeline does. That ends \
                               each hold where git has what runs.";

/// Returns a paragraph for each Release in `holds`, which are the items in `status.held` with their Targets.
pub fn lines<'a>(holds: impl Iterator<Item = (&'a ObjectName, &'a HeldRelease)>) -> Vec<String> {
    let mut differing: BTreeMap<&str, BTreeMap<_, Vec<_>>> = BTreeMap::new();
    let mut unbound: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    let mut others: BTreeMap<(&str, &str), (Option<&str>, Vec<_>)> = BTreeMap::new();
    for (target, held) in holds {
        match HoldReason::of(held) {
            HoldReason::Restored => {
                let texts = [&held.wanted, &held.running].map(|it| it.as_deref().unwrap_or("other content"));
                differing.entry(&held.release).or_default().entry(texts).or_default().push(target);
            }
            HoldReason::UnbindingNotSeen => unbound.entry(&held.release).or_default().push(target),
            _ => {
                let (message, targets) = others.entry((&held.release, &held.reason)).or_default();
                *message = message.or(held.message.as_deref());
                targets.push(target);
            }
        }
    }
    let mut lines = Vec::new();
    if !(differing.is_empty() && unbound.is_empty() && others.is_empty()) {
        lines.extend([String::new(), APPLY_FIRST.to_owned()]);
    }
    for (release, differences) in differing {
        lines.extend([String::new(), format!("Release {release} is held:")]);
        for ([wanted, running], targets) in differences {
            lines.push(format!(
                "  the Release has {wanted}, but {running} runs on {}",
                listed(targets, NAMED)
            ));
        }
        lines.push("  Commit and apply what should run, or deliver it as it is:".to_owned());
        lines.push(format!("    solar-controller accept-restore {release}"));
    }
    for (release, targets) in unbound {
        lines.extend([
            String::new(),
            format!(
                "Release {release} is unbound or displaced, and still runs on {}.",
                listed(targets, NAMED)
            ),
            "  Bind it again, or uninstall it:".to_owned(),
            format!("    solar-controller confirm-removal {release}"),
        ]);
    }
    for ((release, reason), (message, targets)) in others {
        let heading =
            format!("Release {release} is held with the reason {reason} on {}.", listed(targets, NAMED));
        lines.extend([String::new(), heading].into_iter().chain(message.map(|it| format!("  {it}"))));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_with_the_same_difference_share_a_line_and_every_hold_follows_the_advice_to_apply() {
        let held = |target: &str, release: &str, reason: &str, running: &str| {
            let (wanted, running) = (Some("version 2".to_owned()), Some(running.to_owned()));
            let (release, reason) = (release.to_owned(), reason.to_owned());
            (
                ObjectName::new("f", target),
                HeldRelease { release, reason, wanted, running, ..Default::default() },
            )
        };
        let holds = [
            held("a", "f/db", "Restored", "version 1"),
            held("a", "f/old", "UnbindingNotSeen", ""),
            held("b", "f/db", "Restored", "nothing"),
            held("c", "f/db", "Restored", "version 1"),
            held("c", "f/web", "Faulty", ""),
        ];
        let expected = "
Release f/db is held:
  the Release has version 2, but nothing runs on f/b
  the Release has version 2, but version 1 runs on f/a, f/c
  Commit and apply what should run, or deliver it as it is:
    solar-controller accept-restore f/db

Release f/old is unbound or displaced, and still runs on f/a.
  Bind it again, or uninstall it:
    solar-controller confirm-removal f/old

Release f/web is held with the reason Faulty on f/c.";
        let expected = format!("\n{APPLY_FIRST}\n{expected}");
        assert_eq!(lines(holds.iter().map(|(target, held)| (target, held))).join("\n"), expected);
    }
}
