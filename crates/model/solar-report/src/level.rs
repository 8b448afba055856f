//! The state of one HelmRelease with its OCIRepository.

use jiff::Timestamp;
use solar_api::ChartState;

use crate::advice;
use crate::objects::{BOOTSTRAP, Common, Condition, Deployed, HelmRelease, OciRepository};
use crate::unfinished::Unfinished;

/// How the reasons begin that report the result of a Helm action. Other failures keep Flux from trying one.
const ACTIONS: [&str; 5] = ["Install", "Upgrade", "Test", "Rollback", "Uninstall"];

/// Returns whether a HelmRelease only waits for its source, which says whether that is a failure.
fn waits_for_source(ready: &Condition) -> bool {
    ready.reason == "SourceNotReady"
        || ready.reason == "ArtifactFailed" && !ready.message.starts_with("Could not load chart")
}

/// Returns the name of the HelmRelease in `dependsOn` that `release` waits for.
pub(crate) fn awaited(release: &HelmRelease) -> Option<&str> {
    let ready = release.common.ready.as_ref().filter(|ready| ready.reason == "DependencyNotReady")?;
    // Flux writes it as 'NAMESPACE/NAME'.
    Some(ready.message.split('\'').nth(1).and_then(|name| name.rsplit('/').next()).unwrap_or_default())
}

/// A state with its cause.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LevelState {
    pub state: ChartState,
    pub message: Option<String>,
    pub since: Option<Timestamp>,
}

impl LevelState {
    pub fn new(state: ChartState, message: String) -> Self {
        Self { state, message: Some(message), since: None }
    }

    pub fn waits_for(kind: &str, name: &str) -> Self {
        Self::new(ChartState::Installing, format!("Waits for {kind} {name}"))
    }

    fn failed(release: &HelmRelease, condition: &Condition) -> Self {
        Self { message: Some(advice::message(release, condition)), ..Self::of(ChartState::Failed, condition) }
    }

    fn of(state: ChartState, condition: &Condition) -> Self {
        let message = (state != ChartState::Installed).then(|| condition.message.clone());
        Self { state, message, since: condition.since }
    }
}

/// Returns how an object was changed on the cluster.
fn interference(kind: &str, object: &Common) -> Option<LevelState> {
    let name = &object.name;
    if object.is_suspended {
        return Some(LevelState::new(ChartState::Suspended, format!("{kind} {name} has spec.suspend")));
    }
    let editor = object.editor.as_ref()?;
    Some(LevelState::new(ChartState::Edited, format!("{editor} has changed the spec of {kind} {name}")))
}

fn failure(condition: Option<&Condition>) -> Option<&Condition> {
    condition.filter(|condition| condition.holds == Some(false))
}

/// Returns the state of the chart that `source` names. Without a source, it is that of the last attempt.
pub(crate) fn of(release: &HelmRelease, source: Option<&OciRepository>) -> LevelState {
    let (name, ready) = (&release.common.name, release.common.ready.as_ref());
    if release.common.is_deleting {
        // `Ready` is also False after an uninstall that has succeeded, and may still describe an earlier action.
        return match failure(ready).filter(|it| it.reason == "UninstallFailed") {
            Some(failed) => LevelState::failed(release, failed),
            None => {
                LevelState::new(ChartState::Installing, format!("HelmRelease {name} is being uninstalled"))
            }
        };
    }
    let of_source = || interference("OCIRepository", &source?.common);
    if let Some(finding) = interference("HelmRelease", &release.common).or_else(of_source) {
        return finding;
    }
    // The current content is not at fault, so this must not withdraw its revision.
    let awaits_repetition = |why: &str| {
        let message = format!(
            "{why}, so its installation must be repeated: if that does not happen, run `flux reconcile helmrelease {} --force` on \
             the cluster",
            release.owner.as_deref().unwrap_or_default()
        );
        LevelState::new(ChartState::Installing, message)
    };
    match &release.unfinished {
        Some(Unfinished::OwnNamespace) if release.is_workload => {
            return awaits_repetition("The chart contains the namespace that Flux has just created");
        }
        Some(Unfinished::OwnNamespace) | None => {}
        Some(Unfinished::Interrupted { is_repeatable: true, .. }) => {
            return awaits_repetition(
                "helm-controller stopped before it had run the post-install hooks of the chart",
            );
        }
        Some(Unfinished::Interrupted { is_repeatable: false, .. }) => {
            let message = format!(
                "helm-controller stopped during the installation. {}",
                advice::between_hooks(release)
            );
            return LevelState::new(ChartState::Installing, message);
        }
        Some(_) if release.has_new_content(source) => {
            return awaits_repetition(
                "The workload has changed while an attempt with earlier content was failing",
            );
        }
        Some(
            Unfinished::Hook(failed) | Unfinished::BeforeHooks(failed) | Unfinished::BetweenHooks(failed),
        ) => {
            return LevelState::failed(release, failed);
        }
    }
    if let Some(source) = source {
        // Flux writes the conditions before the artifact that they describe.
        let has_pinned = source.pinned.as_deref().is_none_or(|it| source.digest() == Some(it));
        // A failed poll changes nothing about a chart that is there. Only for the bootstrap chart it hides later versions.
        let needs_no_poll = source.has_artifact && has_pinned && name != BOOTSTRAP;
        match &source.common.ready {
            Some(failed) if failed.holds == Some(false) && needs_no_poll => {}
            Some(failed) if failed.holds == Some(false) => {
                return LevelState::of(ChartState::FetchFailed, failed);
            }
            Some(ready) if ready.holds == Some(true) && has_pinned && source.has_finished_spec => {}
            _ => return LevelState::waits_for("OCIRepository", &source.common.name),
        }
    }
    if let Some(dependency) = awaited(release) {
        return LevelState::waits_for("HelmRelease", dependency);
    }
    let wanted = source.map_or(release.attempted_digest.as_deref(), OciRepository::digest);
    let has_tried = release.has_tried_spec && release.attempted_digest.as_deref() == wanted;
    // With `DisableChartDigestTracking`, the version has no digest at its end, and Flux ignores a new digest.
    let has_version = |it: &Deployed| {
        it.chart_version.is_some() && source.is_some_and(|source| source.version == it.chart_version)
    };
    let is_deployed = release.has_finished_spec
        && (release.deployed.as_ref())
            .is_some_and(|it| it.is_latest && (it.digest.as_deref() == wanted || has_version(it)));
    // `Released` keeps the cause during a retry or a rollback, but also during the first attempt with the next chart.
    let names_attempt =
        |it: &&Condition| release.attempted_version.as_ref().is_some_and(|v| it.message.contains(v));
    let released = failure(release.released.as_ref()).filter(|_| has_tried).filter(names_attempt);
    let failed = failure(ready).filter(|ready| !ready.is_cancelled()).filter(|ready| {
        if ACTIONS.iter().any(|action| ready.reason.starts_with(action)) {
            has_tried
        } else {
            source.is_none() || !waits_for_source(ready)
        }
    });
    // Before Flux 2.8, the failure of an upgrade that Helm never stored stays when the installed content is wanted again.
    let is_undone = is_deployed && release.has_earlier_failure && !release.lacks_patches;
    match (ready, released.or(failed)) {
        (Some(ready), _) if ready.reason == "UpgradeFailed" && is_undone => {
            LevelState::of(ChartState::Installed, ready)
        }
        // If only the patches have changed, and their upgrade fails before Helm stores it, Flux calls its retry a success.
        (Some(ready), _) if ready.holds == Some(true) && is_deployed && release.lacks_patches => {
            let message = format!(
                "Flux has not applied the change of spec.helm.patches or spec.helm.keep: correct it, or run `flux reconcile \
                 helmrelease {name} --force` on the cluster, which also shows the cause"
            );
            LevelState { message: Some(message), ..LevelState::of(ChartState::Failed, ready) }
        }
        (Some(ready), _) if ready.holds == Some(true) && is_deployed => {
            LevelState::of(ChartState::Installed, ready)
        }
        (Some(ready), Some(failed)) if ready.holds != Some(true) => LevelState::failed(release, failed),
        (Some(ready), _) if ready.holds.is_none() => LevelState::of(ChartState::Installing, ready),
        _ => LevelState::waits_for("HelmRelease", name),
    }
}
