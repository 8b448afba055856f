//! The task that keeps the Lease.

use object_actors::{Spawner, TaskHandle};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::actors::root::Running;
use crate::adapters::kubernetes::Elector;

/// Takes part in the leader election until it is ended.
pub struct Election {
    /// Takes the Lease and renews it; ends with the reason if the Lease is lost. `None` without a Lease.
    keeping: Option<TaskHandle<(Elector, Option<String>)>>,
    canceled: CancellationToken,
}

impl Election {
    /// Starts a task that tries to take the Lease. Without an elector this process leads from the start.
    pub fn begin(elector: Option<Elector>, running: &Running, spawner: &Spawner) -> Self {
        let canceled = CancellationToken::new();
        if let Some(elector) = &elector {
            // Nothing else sets it.
            let _ = running.app.observed.lease.set(elector.holder());
        }
        // Set before the task starts, because that may take the Lease on another thread before `spawn` returns.
        metrics::gauge!("solar_leader").set(if elector.is_none() { 1.0 } else { 0.0 });
        let keeping = elector.map(|mut elector| {
            let (running, canceled) = (running.clone(), canceled.clone());
            spawner.spawn("the lease", async move {
                let tell = |problem: Option<String>| {
                    running.app.shut_out.send_modify(|known| {
                        let since = known.take().map_or_else(Instant::now, |(_, since)| since);
                        *known = problem.map(|problem| (problem, since));
                    });
                };
                let taken = elector.take(&canceled, tell).await;
                let Some(taken) = taken else { return (elector, None) };
                metrics::gauge!("solar_leader").set(1.0);
                tracing::info!(clean = taken.clean, "this process leads");
                running.lead(taken.clean).await;
                let lost = elector.keep(&canceled).await;
                metrics::gauge!("solar_leader").set(0.0);
                (elector, lost)
            })
        });
        Self { keeping, canceled }
    }

    /// Waits until the Lease is lost, and returns the reason.
    pub async fn lost(&mut self) -> String {
        let Some(keeping) = &mut self.keeping else { return std::future::pending().await };
        let ended = keeping.await;
        self.keeping = None;
        match ended {
            Ok((_, lost)) => lost.unwrap_or_else(|| "the lease was given up".to_owned()),
            Err(died) => format!("the lease: {died}"),
        }
    }

    /// Gives up the Lease. `is_clean` is called after the last request was sent. It returns whether all requests of this
    /// process were answered, so that none can arrive later.
    pub async fn end(mut self, is_clean: impl FnOnce() -> bool) {
        let Some(keeping) = self.keeping.take() else { return };
        self.canceled.cancel();
        if let Ok((mut elector, _)) = keeping.await {
            elector.give_up(is_clean).await;
        }
    }
}
