//! The third story of each seed: several teams share a fleet, and keep their Releases in git. They make typos, rename and
//! migrate Releases, and edit selectors. Meanwhile lookups fail, the controller is killed, the management cluster is
//! restored or rebuilt, and clusters skip versions or go back.
//!
//! The [judge] only knows what is in git, what people have confirmed, and what the clusters run.

mod app;
mod ending;
mod events;
mod former;
mod git;
mod judge;
mod limits;
mod platform;
mod rebuild;
mod recovery;
mod site;
mod statuses;
mod versions;
mod world;

use crate::story::{in_system, on_own_thread, paused_runtime};
use crate::trace::Keep;
use world::World;

/// The number of things that happen in a story before its ending.
const STEPS: u32 = 10;

/// What happens in a story.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Plot {
    Mistakes,
    /// The events of [versions], too.
    Versions,
    /// The events of [versions] and [limits], too.
    Limits,
    /// The events of [recovery], too.
    Recovery,
    /// Only the events of [rebuild].
    Rebuild,
    /// The events of [former], too.
    Takeover,
}

/// Runs the story of `seed`. Returns what has happened and the writes, or the message of the failed check.
pub fn run(seed: u64, keep: Keep, plot: Plot) -> Result<(String, Vec<String>), String> {
    on_own_thread(seed, move || {
        let (runtime, mut steps_left) = (
            paused_runtime(),
            if matches!(plot, Plot::Mistakes | Plot::Recovery | Plot::Rebuild | Plot::Takeover) {
                STEPS
            } else {
                2 * STEPS
            },
        );
        let mut world = in_system(&runtime, async {
            let mut world = World::new(seed, keep, plot).await;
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
        if world.rebuild.is_some() {
            world.step_of_rebuild().await;
        } else {
            world.step().await;
        }
        if world.is_down && world.rng.u32(0..3) > 0 {
            return;
        }
    }
    world.end_faults();
    if !world.is_down {
        world.end().await;
    }
}
