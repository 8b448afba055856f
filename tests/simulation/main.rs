//! Simulates the whole controller on one thread, in virtual time and from a seed. Users change and delete objects, the
//! API server and the registries fail, and the controller is killed at any point and restarted. The invariants are
//! checked after every step. When the faults stop, everything must converge.
//!
//! Each seed tells several stories: `fleet` in [`story`], [`rollouts`], [`teams`], [`stale`], [`environments`], [`checks`], [`labels`] and [`pipeline`]. `make sim SEED=n` replays a
//! seed, and `STORY` selects one of them.

#![cfg_attr(
    not(feature = "all-tests"),
    allow(dead_code, unused_imports, reason = "the quick tier uses a part of the stories")
)]

mod backup;
mod checks;
mod clusters;
mod deletions;
mod descriptors;
mod environments;
mod fleet;
mod invariants;
mod keeping;
mod kill;
mod labels;
mod packages;
mod pages;
mod person;
mod pipeline;
mod rate_limit;
mod registries;
mod reports;
mod rollouts;
#[cfg(feature = "all-tests")]
mod simulated;
mod sleepers;
mod stale;
mod story;
mod teams;
mod trace;
mod weather;

use std::num::NonZeroUsize;
use std::sync::Mutex;

use stale::Flaw;
use teams::Plot;
use trace::Keep;

/// A run spends most of its time on allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Story {
    Fleet,
    Rollouts,
    /// The story of rollouts, with lost nodes, old reports and restarts.
    Health,
    Teams,
    /// The story of teams, with ranges, publishers and undos.
    Versions,
    /// The story of versions, with the limits and checks of a grant.
    Limits,
    /// The story of teams, with snapshots of the API server's store, tags that move, and safe defaults.
    Recovery,
    /// The story of teams, with nothing but stopped changes and rebuilds from git.
    Rebuild,
    /// The story of teams, with management clusters that return.
    Takeover,
    Stale,
    Pipeline,
    Environments,
    Checks,
    Labels,
}

impl Story {
    const ALL: [Self; 14] = [
        Self::Fleet,
        Self::Rollouts,
        Self::Health,
        Self::Teams,
        Self::Versions,
        Self::Limits,
        Self::Recovery,
        Self::Rebuild,
        Self::Takeover,
        Self::Stale,
        Self::Pipeline,
        Self::Environments,
        Self::Checks,
        Self::Labels,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Fleet => "fleet",
            Self::Rollouts => "rollouts",
            Self::Health => "health",
            Self::Teams => "teams",
            Self::Versions => "versions",
            Self::Limits => "limits",
            Self::Recovery => "recovery",
            Self::Rebuild => "rebuild",
            Self::Takeover => "takeover",
            Self::Stale => "stale",
            Self::Pipeline => "pipeline",
            Self::Environments => "environments",
            Self::Checks => "checks",
            Self::Labels => "labels",
        }
    }

    /// Returns a summary of the run and the controller's writes, or the message of the failed check.
    fn run(self, seed: u64, keep: Keep) -> Result<(String, Vec<String>), String> {
        solar_core::store::memo::audit();
        match self {
            Self::Fleet => {
                story::run(seed, keep).map(|(report, writes)| (format!("{:?}", report.summary), writes))
            }
            Self::Rollouts | Self::Health => rollouts::run(seed, self == Self::Health),
            Self::Teams => teams::run(seed, keep, Plot::Mistakes),
            Self::Versions => teams::run(seed, keep, Plot::Versions),
            Self::Limits => teams::run(seed, keep, Plot::Limits),
            Self::Recovery => teams::run(seed, keep, Plot::Recovery),
            Self::Rebuild => teams::run(seed, keep, Plot::Rebuild),
            Self::Takeover => teams::run(seed, keep, Plot::Takeover),
            Self::Stale => stale::run(seed, Flaw::None),
            Self::Pipeline => pipeline::run(seed),
            Self::Environments => environments::run(seed),
            Self::Checks => checks::run(seed),
            Self::Labels => labels::run(seed),
        }
    }
}

/// Runs seeds on all cores. Returns the failures.
#[allow(clippy::disallowed_methods, reason = "each run has its own thread and its own virtual time")]
fn all(stories: &[Story], seeds: impl Iterator<Item = u64> + Send) -> Vec<String> {
    let seeds = Mutex::new(seeds);
    let failed = Mutex::new(Vec::new());
    let threads = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let Some(seed) = seeds.lock().unwrap().next() else { return };
                    for story in stories {
                        let Err(why) = story.run(seed, Keep::Nothing) else { continue };
                        println!("seed {seed} failed: {}", why.lines().next().unwrap_or_default());
                        failed.lock().unwrap().push(format!(
                            "seed {seed} failed; replay it with `make sim STORY={} SEED={seed}`\n{why}",
                            story.name()
                        ));
                    }
                }
            });
        }
    });
    failed.into_inner().unwrap()
}

/// Returns `--max-concurrent-reconciles` for `seed`. With few slots, even three Targets postpone their bookkeeping.
fn slots(seed: u64) -> usize {
    if seed % 4 == 1 { 4 } else { 50 }
}

#[test]
fn a_seed_of_three_stories_keeps_their_promises() {
    let failed = all(&[Story::Rollouts, Story::Teams, Story::Stale], [2].into_iter());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}
