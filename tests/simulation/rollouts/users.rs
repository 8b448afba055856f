//! Chooses what happens next. Users react to the status, so that a short story gets far.

use super::cluster::{Quality, Trouble, WorkloadState};
use super::commands::Undo;
use super::recent::REACTION;
use super::world::World;

/// Each further Target makes a seed slower.
const MAX_TARGETS: usize = 5;
pub const MAX_REVISIONS: usize = 5;

impl World {
    /// Lets one thing happen, and then some time pass.
    pub async fn step(&mut self) {
        let one_in = if self.has_api_faults() { 4 } else { 10 };
        if self.plan.has_api_faults && self.rng.u32(0..one_in) == 0 {
            self.note(format!("API faults: {}", !self.has_api_faults()));
            if self.has_api_faults() { self.end_api_faults() } else { self.begin_api_faults() }
        }
        if self.rng.u32(0..3) == 0 {
            self.bind_all();
        }
        if self.rng.u32(0..16) == 0 {
            let writes = self.rng.u32(0..25);
            self.kill_after(writes);
        }
        if !(self.rng.bool() && self.react().await) {
            self.act().await;
        }
        self.look();
        let seconds = match self.rng.u32(0..10) {
            0 => 0,
            1..4 => self.rng.u64(1..REACTION),
            4..9 => self.rng.u64(REACTION..2 * REACTION),
            _ => self.rng.u64(30..60),
        };
        self.pass(seconds).await;
    }

    /// Does what the status suggests. Returns false if it suggests nothing.
    async fn react(&mut self) -> bool {
        match self.rolled_out("reason").to_owned().as_str() {
            "Complete" => self.change().await,
            _ if self.plan.is_urgent && self.judge.is_open() && self.rng.bool() => self.expedite().await,
            "AwaitingApproval" => self.approve().await,
            "Paused" | "Withdrawn" if self.is_settled() && self.rng.bool() => self.resume().await,
            "BudgetExceeded" => self.disturb_a_target().await,
            "Progressing" | "Soaking" => self.note("wait"),
            _ => return false,
        }
        true
    }

    async fn act(&mut self) {
        match self.rng.u32(0..100) {
            _ if self.plan.is_about_health && self.rng.u32(0..3) == 0 => {
                let Some(name) = self.pick_target() else { return };
                let trouble = if self.rng.u32(0..3) == 0 { Trouble::SailsAway } else { Trouble::LostNode };
                self.trouble(&name, trouble).await;
            }
            _ if self.qualities.len() == 1 && self.rng.bool() => self.change().await,
            0..10 => self.change().await,
            10..40 => self.disturb_a_target().await,
            40..50 if self.sites.len() < MAX_TARGETS => {
                let stage = self.rng.usize(0..self.plan.stages.len());
                self.join(stage);
            }
            50..60 => {
                let Some(name) = self.rng.choice(self.sites.keys()).cloned() else { return };
                let troubles = [Trouble::Silent, Trouble::FailsToInstall, Trouble::Crashes];
                let trouble = troubles[self.rng.usize(0..troubles.len())];
                self.trouble(&name, trouble).await;
            }
            60..66 => self.repair_all().await,
            66..70 => self.pause().await,
            70..73 if self.is_settled() => self.resume().await,
            73..76 => self.approve().await,
            76..80 => self.skip_a_target().await,
            80..88 if self.is_settled() => self.undo_by_command().await,
            88..92 => self.apply(self.judge.stable.get()).await,
            92..95 if self.is_settled() => {
                let earlier = self.rng.choice(self.qualities.keys()).copied().unwrap();
                self.apply(earlier).await;
            }
            95..96 if self.copied.is_none() => self.copy_release(),
            96..98 => self.restore_etcd().await,
            98..99 => self.restore_backup().await,
            _ => self.note("wait"),
        }
    }

    /// Applies a new revision. Some of the good ones fail on one cluster.
    async fn change(&mut self) {
        if self.qualities.len() == MAX_REVISIONS {
            return;
        }
        if self.plan.max_offline.is_some() && self.rng.u32(0..4) > 0 && self.lose_a_cluster().await {
            return;
        }
        let quality = match self.rng.u32(0..10) {
            0..2 => Quality::FailsToInstall,
            2..4 => Quality::Crashes(self.rng.u64(0..10)),
            4..6 if self.plan.is_about_health => Quality::Restarts,
            _ => Quality::Good,
        };
        if quality == Quality::Good && self.rng.u32(0..3) == 0 {
            let first = self.sites.iter().min_by_key(|(_, site)| site.stage.get());
            if let Some(name) = first.map(|(name, _)| name.clone()) {
                let trouble =
                    if self.plan.is_about_health { Trouble::LostNode } else { Trouble::FailsToInstall };
                self.trouble(&name, trouble).await;
            }
        }
        self.edit(quality).await;
    }

    /// Picks a Target, most often a failing Target, or else a Target that has the open revision.
    fn pick_target(&mut self) -> Option<String> {
        let (content, is_any) = (self.judge.content.get(), self.rng.u32(0..3) == 0);
        let mut names: Vec<_> = self.sites.iter().collect();
        self.rng.shuffle(&mut names);
        let picked = names.into_iter().max_by_key(|(_, site)| {
            let has_it = !is_any && site.given.get() == Some(content);
            (has_it, has_it && site.heard.is_some_and(|it| it.outcome != WorkloadState::Healthy))
        });
        picked.map(|(name, _)| name.clone())
    }

    async fn disturb_a_target(&mut self) {
        let Some(name) = self.pick_target() else { return };
        match self.rng.u32(0..12) {
            0..2 if self.sites.len() > 2 => self.delete_target(&name).await,
            0..5 => {
                let count = self.plan.stages.len();
                let other = (self.sites[&name].stage.get() + self.rng.usize(1..count)) % count;
                self.relabel(&name, other).await;
            }
            5..7 => self.suspend(&name, !self.sites[&name].is_suspended.get()).await,
            7..8 => self.pin(&name),
            8..9 => self.repair(&name).await,
            _ => self.unbind(&name).await,
        }
    }

    /// Returns the Targets that the message of the rollout names, even deleted ones.
    pub fn named_targets(&self) -> Vec<String> {
        let after = self.rolled_out("message").split("fleet/").skip(1);
        let names = after.filter_map(|rest| rest.split(|it: char| !it.is_ascii_alphanumeric()).next());
        names.filter(|name| *name != "web").map(Into::into).collect()
    }

    async fn skip_a_target(&mut self) {
        let named = self.named_targets();
        if let Some(name) = self.rng.choice(named).or_else(|| self.pick_target()) {
            self.skip(&name).await;
        }
    }

    pub async fn unsuspend_all(&mut self) {
        let suspended = self.sites.iter().filter(|(_, site)| site.is_suspended.get());
        for name in suspended.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.suspend(&name, false).await;
        }
    }

    pub async fn repair_all(&mut self) {
        self.unsuspend_all().await;
        let troubled = self.sites.iter().filter(|(_, site)| {
            site.cluster.trouble.is_some() || !site.cluster.is_responsive() || site.has_short_interval()
        });
        for name in troubled.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.repair(&name).await;
        }
    }

    /// Undoes, and names a revision if the command refuses to choose. Sometimes the next edit follows at once.
    async fn undo_by_command(&mut self) {
        let how = if !self.judge.is_open() && self.rng.bool() { Undo::Now } else { Undo::Plain };
        if !self.undo(how).await && self.judge.is_open() {
            let running = self.sites.values().filter_map(|site| site.given.get());
            let others =
                running.filter(|it| *it != self.judge.content.get() && !self.judge.is_withdrawn(*it));
            let others: Vec<_> = others.filter(|it| self.ids.contains_key(it)).collect();
            if let Some(revision) = self.rng.choice(others) {
                self.undo(Undo::To(revision)).await;
            }
        }
        if how == Undo::Plain && self.rng.u32(0..3) == 0 {
            self.change().await;
        }
    }
}
