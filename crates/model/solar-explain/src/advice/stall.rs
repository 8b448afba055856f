//! The commands that end the stall of a rollout.

use solar_api::{RolloutStatus, Stall};
use solar_core::naming::object::ObjectName;

use super::Advice;
use crate::escape::word;

const PAGE: &str = "troubleshoot#a-rollout-has-stalled";

/// Returns the remedy if `rollout undo` or `rollout skip` ends the `stall` in `state`.
pub(super) fn advice(release: &ObjectName, state: &RolloutStatus, stall: &Stall) -> Option<Advice> {
    let command = |verb: &str| {
        format!(
            "solar-controller rollout {verb} {} --revision {}",
            word(&release.to_string()),
            word(&state.revision)
        )
    };
    let targets: Vec<_> = stall.targets.iter().map(|it| word(it)).collect();
    let skip = (!targets.is_empty()).then(|| format!("{} {}", command("skip"), targets.join(" ")));
    match &*stall.reason {
        // An undo would return to this very revision.
        Stall::FAILED if state.revision == state.stable => None,
        Stall::FAILED => {
            let other = skip.map(|it| format!(" If only the Targets are at fault, run `{it}` instead."));
            let fix = format!(
                "Correct the {}, or take the revision back with the command.{}",
                if state.target_edits.is_some() { "edit of the Targets" } else { "Release" },
                other.unwrap_or_default()
            );
            Some(Advice::new(fix, command("undo"), PAGE))
        }
        Stall::SILENT | Stall::MISSING => {
            let fix = "Bring the Targets back, or resume them if they are suspended. Only run the command to go on without them.";
            // Only a rollout with `maxOffline` has this time.
            let budget = match (&*stall.reason, &state.open_time) {
                (Stall::MISSING, _) => "",
                (_, None) => {
                    " Set spec.rollout.maxOffline, so that later revisions do not wait for switched-off clusters."
                }
                (_, Some(_)) => {
                    " maxOffline only covers Targets that were already silent before the change, and never all Targets of the first stage."
                }
            };
            Some(Advice::new(format!("{fix}{budget}"), skip?, PAGE))
        }
        // Skipping a Target that gets no chart would leave that cause in place.
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(stable: &str) -> RolloutStatus {
        RolloutStatus { revision: "r1".into(), stable: stable.into(), ..RolloutStatus::default() }
    }

    #[test]
    fn no_undo_is_offered_for_the_stable_revision() {
        let stall = Stall { reason: Stall::FAILED.to_owned(), ..Stall::default() };
        assert_eq!(advice(&ObjectName::new("f", "web"), &state("r1"), &stall), None);
    }

    #[test]
    fn a_stall_for_silence_suggests_max_offline_unless_the_rollout_has_it() {
        let opened = serde_json::from_str(r#""2026-01-02T03:04:05Z""#).unwrap();
        for (reason, open_time, expected) in
            [(Stall::SILENT, None, true), (Stall::SILENT, Some(opened), false), (Stall::MISSING, None, false)]
        {
            let stall = Stall { reason: reason.to_owned(), targets: vec!["f/a".into()], ..Stall::default() };
            let state = RolloutStatus { open_time, ..state("r0") };
            let fix = advice(&ObjectName::new("f", "web"), &state, &stall).unwrap().fix;
            assert_eq!(fix.contains("Set spec.rollout.maxOffline"), expected, "{fix}");
        }
    }

    #[test]
    fn the_command_names_the_revision_and_the_targets_of_the_stall() {
        for (reason, targets, expected) in [
            (Stall::FAILED, &[][..], Some("undo f/web --revision r1")),
            (Stall::FAILED, &["f/a"], Some("undo f/web --revision r1")),
            (Stall::STOPPED, &["f/a"], None),
            (Stall::SILENT, &["f/a"], Some("skip f/web --revision r1 f/a")),
            (Stall::MISSING, &["f/a", "f/b"], Some("skip f/web --revision r1 f/a f/b")),
            (Stall::MISSING, &[], None),
            ("OfALaterVersion", &["f/a"], None),
        ] {
            let targets = targets.iter().map(ToString::to_string).collect();
            let stall = Stall { reason: reason.to_owned(), targets, ..Stall::default() };
            assert_eq!(
                advice(&ObjectName::new("f", "web"), &state("r0"), &stall).map(|it| it.command),
                expected.map(|it| format!("solar-controller rollout {it}")),
                "{stall:?}"
            );
        }
    }
}
