//! Takes the steps that [`Repair`] names: it marks a first installation that has `post-install` hooks, and has a release chart
//! rendered again if its workload needs that to recover.

use std::collections::BTreeMap;
use std::time::Duration;

use solar_report::{
    HelmRelease, InstallHooks, OciRepository, POST_INSTALL_ANNOTATION, REQUESTED_AT_ANNOTATION, Repair,
};
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep_until};

use super::follow::Listing;
use super::hooks::read_hooks;
use super::{Agent, ProblemLog, flux};

const WHAT: &str = "repair the installation of a workload";
/// With the same value as [`REQUESTED_AT_ANNOTATION`], it makes Flux upgrade a release that has not changed.
const FORCE_AT_ANNOTATION: &str = "reconcile.fluxcd.io/forceAt";
const RETRY: Duration = Duration::from_mins(1);

struct Task {
    repair: Repair,
    /// `None` once it is done.
    due: Option<Instant>,
}

/// Takes each step once, and again after a while if it fails.
pub(super) async fn repair(
    agent: &Agent,
    mut releases: Receiver<Listing<HelmRelease>>,
    mut sources: Receiver<Listing<OciRepository>>,
) {
    if !agent.requests_fetches {
        return;
    }
    let (mut tasks, mut log) = (BTreeMap::new(), ProblemLog::default());
    loop {
        if let Listing::Current(releases) = &*releases.borrow_and_update() {
            update(&mut tasks, releases, &sources.borrow_and_update());
        }
        for (name, task) in tasks.iter_mut().filter(|(_, it)| it.due.is_some_and(|due| due <= Instant::now()))
        {
            let is_done = log.note(WHAT, carry_out(agent, name, &task.repair).await);
            task.due = (!is_done).then(|| Instant::now() + RETRY);
        }
        let next = tasks.values().filter_map(|it| it.due).min();
        tokio::select! {
            biased;
            _ = releases.changed() => {}
            _ = sources.changed() => {}
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
        }
    }
}

fn update(
    tasks: &mut BTreeMap<String, Task>,
    releases: &BTreeMap<String, HelmRelease>,
    sources: &Listing<OciRepository>,
) {
    tasks.retain(|name, _| releases.get(name).is_some_and(|it| !it.is_ready()));
    for (name, release) in releases {
        let known = tasks.get(name);
        match Repair::of(release, |name| sources.get(name)) {
            Some(repair) if known.is_none_or(|it| it.repair != repair) => {
                let wait = if let Repair::Render { after, .. } = repair { after } else { Duration::ZERO };
                tasks.insert(name.clone(), Task { repair, due: Instant::now().checked_add(wait) });
            }
            // A step that is done is remembered, because Flux hides a failure during each retry.
            None if known.is_some_and(|it| it.due.is_some()) => drop(tasks.remove(name)),
            _ => {}
        }
    }
}

async fn carry_out(agent: &Agent, name: &str, repair: &Repair) -> Result<(), String> {
    let helm_releases = flux::helm_releases();
    match repair {
        Repair::Render { owner, .. } => {
            flux::request(agent, &helm_releases, owner, &[REQUESTED_AT_ANNOTATION, FORCE_AT_ANNOTATION]).await
        }
        Repair::ReadChart { url, has_failed } => {
            let hooks = match read_hooks(url).await {
                Err(problem) if !has_failed => {
                    return Err(format!("the chart of {name} cannot be read: {problem}"));
                }
                read => read.unwrap_or(InstallHooks::ALL),
            };
            let Some(value) = hooks.annotation() else { return Ok(()) };
            flux::annotate(agent, &helm_releases, name, &[POST_INSTALL_ANNOTATION], value).await
        }
    }
}
