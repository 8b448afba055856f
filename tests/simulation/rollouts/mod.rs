//! The second story of each seed: a small fleet whose users disturb staged rollouts, while the controller is killed and
//! restored and the API server fails.
//!
//! A revision is known by its `replicaCount`. The [judge] sees what users did, what clusters got and reported, and the
//! Release's status. Only [agreement] calls functions of the controller.

mod agreement;
mod attempt;
mod cluster;
mod commands;
mod ending;
mod judge;
mod offline;
mod plan;
mod recent;
mod site;
mod targets;
mod users;
mod world;

use crate::story::{in_system, on_own_thread, paused_runtime};
use world::World;

/// The number of things that happen in a story before its ending.
const STEPS: u32 = 20;

/// Runs the story of `seed`. Returns what has happened and the writes, or the message of the failed check.
pub fn run(seed: u64, is_about_health: bool) -> Result<(String, Vec<String>), String> {
    on_own_thread(seed, move || {
        let (runtime, mut steps_left) = (paused_runtime(), STEPS);
        let mut world = in_system(&runtime, async {
            let mut world = World::new(seed, is_about_health).await;
            tell(&mut world, &mut steps_left).await;
            world
        });
        while world.is_down {
            in_system(&runtime, async {
                world.restart();
                tell(&mut world, &mut steps_left).await;
            });
        }
        world.log.join("\n")
    })
}

/// Goes on until the story is over, or the controller has to be started again.
async fn tell(world: &mut World, steps_left: &mut u32) {
    while *steps_left > 0 {
        *steps_left -= 1;
        world.step().await;
        if world.is_down && world.rng.u32(0..3) > 0 {
            return;
        }
    }
    world.end_faults();
    if !world.is_down {
        world.end().await;
    }
}
