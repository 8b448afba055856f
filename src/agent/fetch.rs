//! Asks Flux to fetch a new bootstrap chart at once, instead of at its next interval.

use solar_report::{BOOTSTRAP, OciRepository, REQUESTED_AT_ANNOTATION};
use tokio::sync::watch::Receiver;

use super::follow::Listing;
use super::{Agent, ProblemLog, Target, flux};

const WHAT: &str = "ask Flux to fetch the bootstrap chart";

/// Asks once for each chart. If that fails, or the cluster is pinned to another version, Flux keeps to its interval.
pub(super) async fn request_fetches(
    agent: &Agent,
    mut sources: Receiver<Listing<OciRepository>>,
    mut targets: Receiver<Listing<Target>>,
) {
    if !agent.requests_fetches {
        return;
    }
    let (mut asked_for, mut log) = (None, ProblemLog::default());
    loop {
        let wanted =
            targets.borrow_and_update().get(&agent.target.name).and_then(|target| target.tag.clone());
        let is_behind =
            sources.borrow_and_update().get(BOOTSTRAP).is_some_and(|it| it.tag() != wanted.as_deref());
        if is_behind && wanted.is_some() && wanted != asked_for {
            asked_for = wanted;
            let kind = flux::oci_repositories();
            log.note(WHAT, flux::request(agent, &kind, BOOTSTRAP, &[REQUESTED_AT_ANNOTATION]).await);
        }
        tokio::select! {
            biased;
            _ = sources.changed() => {}
            _ = targets.changed() => {}
        }
    }
}
