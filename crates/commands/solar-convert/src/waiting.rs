//! Translates how long the old tool waits, and for what.

use std::collections::BTreeSet;

use serde_json::Value;
use solar_core::time::duration;

use crate::application::Application;
use crate::json::{is_set, text};

/// The longest timeout of a Release, in seconds.
const LONGEST: i64 = 24 * 60 * 60;
/// The timeout of a HelmRelease and of a Release that name none.
const HELM_DEFAULT: i64 = 5 * 60;
/// The shortest timeout of a Kustomization, and the part of its interval that its default leaves free.
const MARGIN: i64 = 30;

/// The API groups of Kubernetes itself that have a dot, without `.k8s.io`. Some CRDs have that suffix, too.
const BUILT_IN: &str = "admissionregistration apiextensions apiregistration certificates coordination discovery \
                        flowcontrol.apiserver networking node rbac.authorization resource scheduling storage";

fn seconds(value: &Value) -> Option<i64> {
    duration::parse(value.as_str()?).map(|it| it.as_secs())
}

/// Sets `helm.timeout` to `seconds`, as far as a Release allows.
fn set_timeout(application: &mut Application<'_>, seconds: i64) {
    if seconds > LONGEST {
        application.note("Flux has waited for more than 24h, which is the longest `helm.timeout`");
    }
    let seconds = seconds.min(LONGEST);
    let parts = [(seconds / 3600, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    let parts = parts.iter().filter(|it| it.0 > 0).map(|(count, unit)| format!("{count}{unit}"));
    application.helm("timeout", parts.collect::<Vec<_>>().concat());
}

/// Returns whether a Kustomization is only ready when what it creates is ready.
pub(crate) fn waits(spec: &Value) -> bool {
    spec["wait"] == true || is_set(&spec["healthChecks"])
}

/// Translates `wait`, `healthChecks` and `timeout` of a Kustomization.
pub(crate) fn kustomization(application: &mut Application<'_>) {
    let spec = &application.object.spec;
    let timeout = seconds(&spec["timeout"]).or_else(|| Some(seconds(&spec["interval"])? - MARGIN));
    if let Some(timeout) = timeout.filter(|_| waits(spec)) {
        set_timeout(application, timeout.max(MARGIN));
    }
    if spec["wait"] != true {
        application
            .release_notes
            .push("Helm waits for its objects. If they never all become ready, set `helm.disableWait`");
    }
}

/// Translates the timeouts, `disableWait` and `waitStrategy` of a HelmRelease, once `helm.test` is set.
pub(crate) fn helm_release(application: &mut Application<'_>) {
    let spec = &application.object.spec;
    // A Release has one timeout for all actions, so it gets the longest.
    let actions = ["install", "upgrade", "test"].into_iter();
    let actions = actions.filter(|it| *it != "test" || application.spec["helm"]["test"] == true);
    let timeouts = actions.map(|it| seconds(&spec[it]["timeout"]).or_else(|| seconds(&spec["timeout"])));
    if let Some(longest) = timeouts.max_by_key(|it| it.unwrap_or(HELM_DEFAULT)).flatten() {
        set_timeout(application, longest);
    }
    if spec["install"]["disableWait"] == true || spec["upgrade"]["disableWait"] == true {
        application.helm("disableWait", true);
        // Flux only evaluates these rules while it waits, and a Release refuses both fields together.
        application.spec["helm"].as_object_mut().and_then(|it| it.remove("healthCheckExprs"));
        return;
    }
    match text(&spec["waitStrategy"]["name"]) {
        "" | "poller" => {}
        "legacy" => legacy(application),
        name => {
            application
                .set_aside(format!("spec.waitStrategy {name} is unknown. Find out whether it matters"));
        }
    }
}

/// Names the wait of Helm 3, which passes over custom resources. A Release cannot choose it.
fn legacy(application: &mut Application<'_>) {
    let is_built_in = |group: &str| match group.strip_suffix(".k8s.io") {
        Some(name) => BUILT_IN.split(' ').any(|it| it == name),
        None => !group.contains('.'),
    };
    let custom = application.entries.iter().filter(|it| !is_built_in(&it.group));
    let kinds = Vec::from_iter(custom.map(|it| &*it.kind).collect::<BTreeSet<_>>()).join(", ");
    if kinds.is_empty() {
        application.note(
            "spec.waitStrategy: Helm now also waits for custom resources. If one never becomes ready, set `helm.disableWait`",
        );
    } else {
        application.set_aside(format!(
            "spec.waitStrategy: Helm would now wait for its custom resources ({kinds}). Check that they are ready, or set \
             `helm.disableWait`"
        ));
    }
}

/// Names an Application whose objects are not ready. Argo CD syncs in spite of that, but Helm waits for them.
pub(crate) fn argo(application: &mut Application<'_>) {
    let health = text(&application.object.status["health"]["status"]);
    if ["Degraded", "Progressing", "Missing"].contains(&health) {
        application.doubts.insert(format!(
            "It is {health}, and its Release fails unless all objects become ready. Repair it first, or set `helm.disableWait`"
        ));
    }
}
