//! First installations that wait for their repetition. The conditions mirror `solar.mayAct` in the release chart.

use serde_json::Value;

use crate::hooks::REPEATABLE;
use crate::objects::{Condition, POST_INSTALL_ANNOTATION, annotation, condition};

/// The release chart sets it to the attempt whose record it has deleted.
const REPEATS_ANNOTATION: &str = "solar.opendefense.cloud/repeats-install";

/// Why a first installation waits until its release chart repeats it. Flux would retry it as an upgrade, which skips install hooks.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Unfinished {
    /// An install hook has failed, as this condition says.
    Hook(Condition),
    /// It has failed, as this condition says, before Helm came to the `post-install` hooks of its chart.
    BeforeHooks(Condition),
    /// The same, but the chart also has `pre-install` hooks, so only a person may have it repeated.
    BetweenHooks(Condition),
    /// The chart contains the namespace that Flux has created for it.
    OwnNamespace,
    /// helm-controller has stopped without a result, and the chart has `post-install` hooks.
    Interrupted {
        /// The name of the attempt.
        attempt: String,
        /// Whether the chart has no `pre-install` hooks.
        is_repeatable: bool,
    },
}

impl Unfinished {
    /// Returns `None` once the release chart has prepared another installation.
    pub fn of(object: &Value) -> Option<Self> {
        let Some((attempt, hooks)) =
            attempt_without_result(object).zip(annotation(object, POST_INSTALL_ANNOTATION))
        else {
            return Self::after_failure(object);
        };
        // An attempt that is still running has no result either. Only an ended one is followed by a look at `dependsOn`.
        let has_ended = condition(object, "Ready")?["reason"] == "DependencyNotReady";
        let is_repeated = annotation(object, REPEATS_ANNOTATION).as_ref() == Some(&attempt);
        (has_ended && !is_repeated).then(|| Self::Interrupted { attempt, is_repeatable: hooks == REPEATABLE })
    }

    fn after_failure(object: &Value) -> Option<Self> {
        let (released, attempt) =
            (Condition::of(condition(object, "Released")?), &object["status"]["history"][0]);
        let is_repeated =
            annotation(object, REPEATS_ANNOTATION).is_some_and(|repeated| attempt["digest"] == repeated);
        if released.reason != "InstallFailed" || attempt["status"] != "failed" || is_repeated {
            return None;
        }
        if ["failed pre-install", "failed post-install"].iter().any(|it| released.message.contains(it)) {
            return Some(Self::Hook(released));
        }
        let after_name = released.message.split_once("namespaces \"").and_then(|(_, it)| it.split_once('"'));
        if after_name.is_some_and(|(_, it)| it.starts_with(" already exists")) {
            return Some(Self::OwnNamespace);
        }
        annotation(object, POST_INSTALL_ANNOTATION).map(|it| {
            if it == REPEATABLE { Self::BeforeHooks(released) } else { Self::BetweenHooks(released) }
        })
    }
}

/// Returns the name of Flux's last attempt, if nothing is deployed, and Flux has recorded neither a result nor an error for it.
fn attempt_without_result(object: &Value) -> Option<String> {
    let status = &object["status"];
    // Failed upgrades push the deployed record out of the history.
    let is_upgrade = status["lastAttemptedReleaseAction"] == "upgrade";
    let generation = status["lastAttemptedGeneration"].as_i64().filter(|_| !is_upgrade)?;
    let ready = condition(object, "Ready")?;
    let has_error = ready["status"] != "Unknown" && ready["reason"] != "DependencyNotReady";
    let has_result =
        condition(object, "Released").is_some_and(|it| it["observedGeneration"].as_i64() >= Some(generation));
    let is_deployed = status["history"].as_array().into_iter().flatten().any(|it| it["status"] == "deployed");
    (!has_error && !has_result && !is_deployed).then(|| format!("generation-{generation}"))
}
