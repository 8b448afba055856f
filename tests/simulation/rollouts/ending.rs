//! The end of a story: once the clusters work and users do what the status asks for, a healthy revision reaches all
//! Targets.

use serde_json::json;
use solar_controller::cli::dev::cluster::StoredCharts;

use super::agreement;
use super::attempt::PromisesKept;
use super::cluster::{Cluster, Quality};
use super::commands::COPY;
use super::recent::REACTION;
use super::world::World;

/// The seconds that the ending may take. A restored rollout waits for 5 minutes, and so may a lost report.
const PATIENCE: u64 = 1_200;

impl World {
    pub async fn end(&mut self) {
        self.note("the ending begins");
        self.bind_all();
        self.unsuspend_all().await;
        self.until_agreement().await;

        self.repair_all().await;
        self.plan.stages.iter_mut().for_each(|stage| stage.window = None);
        self.patch_release(json!({ "rollout": self.plan.spec() })).await;
        if self.qualities[&self.judge.content.get()] != Quality::Good {
            self.edit(Quality::Good).await;
        }
        let deadline = self.second + PATIENCE;
        loop {
            self.pass(REACTION).await;
            let Err(why) = self.is_complete() else { break };
            if self.second > deadline {
                self.require(Err(format!("a healthy revision does not reach all Targets: {why}")));
            }
            self.help().await;
        }
        self.until_agreement().await;
        self.require(self.copy_is_installed());
        self.require(self.sim.running.app.actors.first_fault().map_or(Ok(()), |it| Err(format!("{it:?}"))));
    }

    /// Does what the rollout waits for.
    async fn help(&mut self) {
        // A restored Target holds a Release that has changed while it was suspended, for example.
        crate::person::accept(&self.sim.client, &["accept-restore", "--all"]).await.ok();
        match self.rolled_out("reason") {
            "AwaitingApproval" => self.approve().await,
            "Paused" | "Withdrawn" if self.is_settled() => self.resume().await,
            "BudgetExceeded" | "TooFewTargets" => {
                let mut deleted = self.named_targets();
                deleted.retain(|name| !self.sites.contains_key(name));
                let is_empty = |at: &usize| self.sites.values().all(|site| site.stage.get() != *at);
                let empty = (0..self.plan.stages.len()).find(is_empty);
                match (self.rolled_out("reason"), empty, deleted.first()) {
                    ("TooFewTargets", Some(stage), _) => self.join(stage),
                    (_, _, Some(name)) => self.skip(name).await,
                    _ => {}
                }
            }
            _ => {}
        }
    }

    fn is_complete(&self) -> PromisesKept {
        let content = self.judge.content.get();
        if self.rolled_out("reason") != "Complete" || self.judge.stable.get() != content {
            return Err(self.rolled_out("message").to_owned());
        }
        let behind = self.sites.iter().find(|(_, site)| site.heard.is_none_or(|it| it.revision != content));
        behind.map_or(Ok(()), |(name, _)| Err(format!("{name} does not run {content}")))
    }

    /// Waits until all views agree. They are written one after the other, and a restored Target needs a new report.
    async fn until_agreement(&mut self) {
        let deadline = self.now + 2 * REACTION;
        self.pass(2).await;
        while let Err(why) = agreement::check(&self.sim) {
            if self.now > deadline {
                self.require(Err(why));
            }
            self.pass(3).await;
        }
    }

    /// A copy is a first installation, whatever the rollout of the original was doing.
    fn copy_is_installed(&self) -> PromisesKept {
        let (mut cluster, target) = (Cluster::new(0), self.sim.server.get_object("Target", "fleet", COPY));
        cluster.follow(&target.unwrap_or_default(), &StoredCharts(vec![&self.sim.store]), 0);
        // A Target whose first chart a restart has interrupted looks restored, and waits for the delay of removals.
        let waits = self
            .sim
            .condition("Target", "fleet", COPY, "BootstrapReady")
            .is_some_and(|it| it.2.contains("an earlier Target"));
        if cluster.offered() == self.copied || waits {
            return Ok(());
        }
        Err(format!("the Target of the copy has {:?} instead of {:?}", cluster.offered(), self.copied))
    }
}
