//! The versions of the agents that run.

use std::collections::BTreeMap;

use serde::Serialize;
use solar_core::reporting::wording::counted;
use solar_explain::Snapshot;
use solar_explain::phase::Phase;

/// The most Targets that a line names.
const NAMED: usize = 3;

/// The agents of one version.
#[derive(Debug, Serialize)]
pub struct Version {
    /// `None` for agents that are too old to report it.
    version: Option<String>,
    targets: Vec<String>,
}

impl Version {
    /// Returns a line with the version and its Targets.
    pub fn line(&self) -> String {
        let version = self.version.as_deref().unwrap_or("of an unreported version");
        let such_as = if self.targets.len() > NAMED { ", such as" } else { ":" };
        let named = self.targets[..self.targets.len().min(NAMED)].join(", ");
        format!("Agent {version} on {}{such_as} {named}", counted(self.targets.len(), "Target"))
    }
}

/// Returns the versions of the running agents, the most common first. A Target is left out if its cluster is silent, or if its
/// report does not come from an agent.
pub fn versions(snapshot: &Snapshot) -> Vec<Version> {
    let (cache, mut targets) = (&snapshot.cache, BTreeMap::<_, Vec<_>>::new());
    for target in cache.targets.iter() {
        let name = &target.meta.name;
        let is_silent = snapshot.shown_state(name).is_some_and(|it| it.phase == Phase::Silent);
        if let Some(report) = snapshot.report(target).filter(|it| it.is_from_agent() && !is_silent) {
            targets.entry(report.agent_version.as_deref()).or_default().push(name.to_string());
        }
    }
    let version = |(version, mut targets): (Option<&str>, Vec<String>)| {
        targets.sort();
        Version { version: version.map(str::to_owned), targets }
    };
    let mut found: Vec<_> = targets.into_iter().map(version).collect();
    found.sort_by_key(|it| std::cmp::Reverse(it.targets.len()));
    found
}
