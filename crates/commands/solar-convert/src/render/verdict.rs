//! Decides what the outcome of a comparison means for an application, and what is safe without one.

use serde_json::Value;
use solar_review::moving_in::{Finding, Outcome};

use super::former::own_source;
use crate::application::{Application, Kind, Verdict};
use crate::json::{is_set, items};
use crate::parameters;
use crate::scan::Sign;

const HOOKS: &str = "It has hooks of Argo CD, which Helm would install as ordinary objects. Annotate them with helm.sh/hook instead";
const UNSEEN_HOOKS: &str =
    "It has run hooks. Check that all have the annotation helm.sh/hook, because Helm ignores that of Argo CD";
const FIRST: &str = "For Helm this is a first installation, so its install hooks run";
const LOOKUP: &str =
    "Its chart calls `lookup`, which has found nothing under Argo CD, and starts to find objects";

/// What is known about an application without rendering it.
#[derive(Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
struct Facts {
    is_of_argo: bool,
    /// Whether its status names a hook.
    has_run_hooks: bool,
    /// Whether a manifest in its folder is a hook of Argo CD.
    has_written_hooks: bool,
    /// Whether some of its values are on the cluster.
    has_unread_values: bool,
    /// Whether the rendered files may be others than its cluster runs.
    has_other_commit: bool,
    /// The parameters whose numbers the Release has as text.
    numbers: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Decision {
    verdict: Verdict,
    obstacles: Vec<String>,
    notes: Vec<String>,
}

/// Gives `application` its verdict, with the obstacles and notes that follow. Without an `outcome`, it stays with its tool anyway.
pub(super) fn give(application: &mut Application<'_>, outcome: Option<Outcome>) {
    let (spec, status) = (&application.object.spec, &application.object.status);
    let synced = items(&status["operationState"]["syncResult"]["resources"]).iter();
    let is_hook = |it: &Value| is_set(&it["hookType"]) || it["hook"] == true;
    let facts = Facts {
        is_of_argo: application.kind == Kind::Application,
        has_run_hooks: synced.chain(items(&status["resources"])).any(is_hook),
        has_written_hooks: application.scan.as_ref().is_some_and(|it| it.has(Sign::ArgoHook)),
        has_unread_values: is_set(&spec["valuesFrom"]),
        has_other_commit: application.has_other_commit,
        numbers: parameters::with_long_numbers(&own_source(spec)["helm"]["parameters"]),
    };
    let Decision { verdict, obstacles, notes } = decide(&facts, outcome);
    application.verdict = verdict;
    application.obstacles.extend(obstacles);
    application.notes.extend(notes);
}

fn decide(facts: &Facts, outcome: Option<Outcome>) -> Decision {
    let mut decision = Decision::default();
    let hooks = outcome.as_ref().and_then(|it| it.hooks.clone());
    let has_hooks =
        facts.is_of_argo && hooks.as_ref().map_or(facts.has_written_hooks, |it| !it.of_argo.is_empty());
    let has_event = |word: &str| hooks.iter().flat_map(|it| &it.events).any(|it| it.contains(word));
    let has_lookup = outcome.as_ref().is_some_and(|it| it.has_lookup);
    for (applies, note) in [(has_lookup, LOOKUP), (has_event("install"), FIRST)] {
        decision.notes.extend((applies && facts.is_of_argo).then(|| note.to_owned()));
    }
    let mut is_proved = false;
    decision.verdict = match outcome.map(|it| it.finding) {
        _ if has_hooks => Verdict::Differs(HOOKS.to_owned()),
        None => Verdict::Unrendered,
        Some(Finding::NotCompared(why)) => Verdict::NotCompared(why),
        Some(Finding::Differs(how)) => Verdict::Differs(format!(
            "Its Release would deliver other objects. The first difference is: {how}"
        )),
        Some(Finding::Invalid(why)) => {
            Verdict::Invalid(format!("Its Release would fail: {}", why.trim_end_matches('.')))
        }
        Some(Finding::Alike { restarts, random_secrets }) => {
            is_proved = true;
            // With `lookup`, a chart usually keeps the data that exists.
            let renewed = random_secrets.into_iter().filter(|_| !has_lookup);
            decision.notes.extend(
                renewed
                    .map(|it| format!("Its chart fills the {it} at random, so the move changes that data")),
            );
            match (restarts.is_empty(), facts.has_unread_values) {
                _ if facts.has_other_commit => {
                    Verdict::NotCompared("the cluster may run other files than your checkout has".to_owned())
                }
                (false, _) => Verdict::Restarts(restarts),
                (true, true) => {
                    Verdict::NotCompared("the values of `valuesFrom` are on the cluster".to_owned())
                }
                (true, false) => Verdict::Same,
            }
        }
    };
    if let Verdict::Differs(why) | Verdict::Invalid(why) = &decision.verdict {
        decision.obstacles.push(why.clone());
    }
    // Only hooks of Helm in the rendering can explain the hooks that have run.
    if facts.has_run_hooks && !has_hooks && !has_event("pre-") && !has_event("post-") {
        decision.obstacles.push(UNSEEN_HOOKS.to_owned());
    }
    if !is_proved {
        decision.obstacles.extend(facts.numbers.iter().map(|name| {
            format!(
                "The parameter {name} is a long number, which Helm would print with an exponent, so `values` has it as text. \
                 Check that the chart takes text there"
            )
        }));
    }
    decision
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use solar_review::moving_in::Hooks;

    use super::*;

    fn names(words: &str) -> BTreeSet<String> {
        words.split_whitespace().map(str::to_owned).collect()
    }

    /// Each word is a fact, or a part of the outcome.
    fn decided(words: &str) -> String {
        let has = |word: &str| names(words).contains(word);
        let facts = Facts {
            is_of_argo: !has("flux"),
            has_run_hooks: has("ran"),
            has_written_hooks: has("written"),
            has_unread_values: has("valuesFrom"),
            has_other_commit: has("other-commit"),
            numbers: has("number").then(|| "tag".to_owned()).into_iter().collect(),
        };
        let some = |word: &str| names(if has(word) { "a" } else { "" });
        let finding = match words.split(' ').next() {
            Some("alike") => {
                Some(Finding::Alike { restarts: some("restart"), random_secrets: some("random") })
            }
            Some("differs") => Some(Finding::Differs("how".to_owned())),
            Some("invalid") => Some(Finding::Invalid("why".to_owned())),
            Some("unknown") => Some(Finding::NotCompared("why".to_owned())),
            _ => None,
        };
        let events: BTreeSet<_> =
            names(words).into_iter().filter(|it| it.starts_with("pre-") || it == "test").collect();
        let hooks = (!has("unknown")).then(|| Hooks { of_argo: some("argo-hook"), events });
        let Decision { verdict, obstacles, notes } =
            decide(&facts, finding.map(|finding| Outcome { finding, hooks, has_lookup: has("lookup") }));
        let start = |text: &String| text.split(' ').take(4).collect::<Vec<_>>().join(" ");
        let verdict = format!("{verdict:?}").split('(').next().unwrap().to_owned();
        [verdict].into_iter().chain(obstacles.iter().chain(&notes).map(start)).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn only_a_rendering_clears_a_hook_or_a_long_number() {
        for (words, expected) in [
            ("alike", "Same"),
            ("alike restart", "Restarts"),
            ("alike written number", "Same"),
            ("alike ran pre-upgrade", "Same"),
            ("alike pre-install", "Same; For Helm this is"),
            ("alike pre-install flux", "Same"),
            ("alike ran test", "Same; It has run hooks."),
            ("alike ran argo-hook pre-upgrade", "Differs; It has hooks of"),
            ("alike argo-hook flux", "Same"),
            ("alike valuesFrom flux", "NotCompared"),
            ("alike other-commit", "NotCompared"),
            ("alike restart other-commit", "NotCompared"),
            ("alike random", "Same; Its chart fills the"),
            ("alike random lookup", "Same; Its chart calls `lookup`,"),
            ("differs number", "Differs; Its Release would deliver; The parameter tag is"),
            ("invalid", "Invalid; Its Release would fail:"),
            ("unknown", "NotCompared"),
            ("unknown ran", "NotCompared; It has run hooks."),
            ("unknown written", "Differs; It has hooks of"),
            ("unknown number", "NotCompared; The parameter tag is"),
            ("aside ran", "Unrendered; It has run hooks."),
        ] {
            assert_eq!(decided(words), expected, "{words}");
        }
    }
}
