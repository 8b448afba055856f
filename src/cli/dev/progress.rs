//! Prints the progress of Targets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use solar_api::conditions::available::NO_DIGEST;
use solar_api::conditions::installed::{self, FAILED, UNHEALTHY, UP_TO_DATE};
use solar_api::names::SIMULATE_LABEL;
use solar_core::naming::object::ObjectName;
use solar_core::release::RELEASE;
use solar_core::reporting::condition;
use solar_core::targets::CachedTarget;
use solar_terminal::say;

use crate::actors::shared::app::App;

/// How often the cache is read.
const INTERVAL: Duration = Duration::from_millis(20);

/// The progress of a Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stage {
    /// Whether its actor has written a status.
    pub reconciled: bool,
    /// Whether it is ready.
    pub ready: bool,
    /// The reason and message of `Ready`.
    pub text: String,
}

impl Stage {
    fn of(target: &CachedTarget) -> Self {
        let status = target.status.get();
        let ready = condition::find(&status.conditions, "Ready");
        let text = match ready {
            None => "not reconciled yet".to_owned(),
            Some(ready) if ready.status == "True" => {
                format!("Ready: {}", status.chart_url.as_deref().unwrap_or_default())
            }
            Some(ready) => format!("{}: {}", ready.reason, ready.message),
        };
        Self { reconciled: ready.is_some(), ready: ready.is_some_and(|it| it.status == "True"), text }
    }
}

/// Prints each change of a Target's stage until all of `expected` are ready.
pub(super) async fn until_ready(shared: &Arc<App>, expected: &[ObjectName]) {
    let mut shown = BTreeMap::new();
    let show = |stages: &BTreeMap<ObjectName, Stage>| {
        for (name, stage) in stages {
            if stage.reconciled && shown.get(name) != Some(stage) {
                say(&format!("  {name}  {}", stage.text));
            }
        }
        shown.clone_from(stages);
        stages.values().all(|stage| stage.ready)
    };
    until(shared, expected, show).await;
}

/// Waits until `reached` returns true for the stages of `expected`.
pub(super) async fn until(
    shared: &Arc<App>,
    expected: &[ObjectName],
    mut reached: impl FnMut(&BTreeMap<ObjectName, Stage>) -> bool,
) {
    while !reached(&stages(shared, expected)) {
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Waits up to 5 s until each of `releases` has its version and its first revision, so that no Target starts with a warning.
pub(super) async fn until_versions_exist(shared: &App, releases: &[ObjectName]) {
    let is_complete = |name: &ObjectName| {
        let cache = shared.cache.read();
        let version = cache.releases.get(name).filter(|it| !it.is_undecided).and_then(|it| it.version());
        version.is_some_and(|version| cache.component_versions.get(version).is_some())
    };
    let found = async {
        while !releases.iter().all(is_complete) {
            tokio::time::sleep(INTERVAL).await;
        }
    };
    // After a timeout, the Target reports the missing version.
    let _ = tokio::time::timeout(Duration::from_secs(5), found).await;
}

/// Waits until the simulated clusters of `expected` have installed their charts, or say why not.
pub(super) async fn until_installed(shared: &Arc<App>, expected: &[ObjectName]) {
    let is_waiting = |target: &Arc<CachedTarget>| {
        let is_active = target.labels.get(SIMULATE_LABEL).is_some_and(|mode| mode != "silent");
        let conditions = target.status.get().conditions;
        is_active
            && condition::find(&conditions, installed::TYPE)
                .is_none_or(|it| ![UP_TO_DATE, FAILED, UNHEALTHY].contains(&&*it.reason))
    };
    while expected.iter().any(|name| shared.cache.read().targets.get(name).is_some_and(is_waiting)) {
        tokio::time::sleep(INTERVAL).await;
    }
    until_counted(shared, expected).await;
}

/// Waits until the Releases have counted the Targets among `expected` that are installed.
async fn until_counted(shared: &Arc<App>, expected: &[ObjectName]) {
    let is_counted = || {
        let cache = shared.cache.read();
        let is_installed = |name: &&ObjectName| cache.targets.get(name).is_some_and(|it| is_installed(it));
        let reports =
            expected.iter().filter(is_installed).filter_map(|it| cache.reports.get(it)?.observation.as_ref());
        let counted = cache.releases.iter().filter_map(|release| release.status.get().targets);
        let counted: i32 = counted.map(|counts| counts.installed).sum();
        usize::try_from(counted).is_ok_and(|counted| counted >= reports.map(|it| it.releases.len()).sum())
    };
    while shared.options.runs(RELEASE) && !is_counted() {
        tokio::time::sleep(INTERVAL).await;
    }
}

fn is_installed(target: &CachedTarget) -> bool {
    condition::is_true(&target.status.get().conditions, installed::TYPE)
}

/// Returns how many of `expected` are installed.
pub(super) fn installed(shared: &Arc<App>, expected: &[ObjectName]) -> usize {
    let cache = shared.cache.read();
    let targets = expected.iter().filter_map(|name| cache.targets.get(name));
    targets.filter(|target| is_installed(target)).count()
}

/// Waits until each ComponentVersion has the condition `Available`. Prints it, unless there was nothing to look for.
pub(super) async fn until_checked(shared: &Arc<App>, versions: &[ObjectName]) {
    for name in versions {
        let (reason, message) = loop {
            match availability(shared, name) {
                Some(found) => break found,
                None => tokio::time::sleep(INTERVAL).await,
            }
        };
        if reason != NO_DIGEST {
            say(&format!("  {name}  {reason}: {message}"));
        }
    }
}

fn availability(shared: &Arc<App>, version: &ObjectName) -> Option<(String, String)> {
    let cache = shared.cache.read();
    let status = cache.component_versions.get(version)?.status.get();
    let available = condition::find(&status.conditions, "Available")?;
    Some((available.reason.clone(), available.message.clone()))
}

/// Returns the current stages of `expected`.
pub(super) fn stages(shared: &Arc<App>, expected: &[ObjectName]) -> BTreeMap<ObjectName, Stage> {
    let cache = shared.cache.read();
    let absent = Stage { reconciled: false, ready: false, text: "not in the cache yet".to_owned() };
    expected
        .iter()
        .map(|name| {
            let stage = cache.targets.get(name).map_or_else(|| absent.clone(), |target| Stage::of(target));
            (name.clone(), stage)
        })
        .collect()
}
