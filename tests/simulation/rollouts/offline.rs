//! What happens to a fleet with `maxOffline`: clusters are switched off before a change, or cut off by it.

use super::cluster::{Quality, Revision, Trouble};
use super::users::MAX_REVISIONS;
use super::world::World;

/// The seconds after which a Target with a short interval is silent.
const UNTIL_SILENT: u64 = 35;
/// The seconds in which a healthy revision passes the stages, unless something stops it.
const FOR_ROLLOUT: u64 = 60;

impl World {
    /// Lets a cluster fall silent, and commits a healthy revision afterwards. Returns false if the story has no room for that.
    pub async fn lose_a_cluster(&mut self) -> bool {
        let has_room = self.qualities.len() + 2 <= MAX_REVISIONS;
        let Some(name) = self.rng.choice(self.sites.keys()).cloned().filter(|_| has_room) else {
            return false;
        };
        if self.rng.bool() {
            let trouble = Trouble::CutOffBy(self.qualities.len() as Revision + 1);
            self.trouble(&name, trouble).await;
            self.edit(Quality::Good).await;
            self.roll_out_while(|world| world.sites[&name].cluster.trouble == Some(trouble)).await;
        }
        self.switch_off(&name).await;
        self.pass(UNTIL_SILENT).await;
        self.edit(Quality::Good).await;
        self.roll_out_while(|world| world.judge.is_open()).await;
        true
    }

    async fn roll_out_while(&mut self, goes_on: impl Fn(&Self) -> bool) {
        let deadline = self.second + FOR_ROLLOUT;
        while goes_on(self) && self.second < deadline {
            if self.rolled_out("reason") == "AwaitingApproval" {
                self.approve().await;
            }
            self.pass(2).await;
        }
    }
}
