//! The known seeds, and the runs of `make sim` and `make digests`.

mod signatures;

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::stale::{self, Flaw};
use crate::trace::Keep;
use crate::{Story, all, story};

/// The seeds that always run as tests. Seeds that once found a bug stay here.
const SEEDS: &[u64] =
    &[2, 4, 5, 7, 11, 15, 18, 22, 25, 36, 41, 65, 73, 100, 137, 140_975, 141_572, 1_799_097_661_095];
/// The same for the story of rollouts. For each of the five rules for gates, one of them fails without that rule.
/// 3, 17 and 30 have `maxOffline`.
const ROLLOUT_SEEDS: &[u64] =
    &[0, 3, 6, 8, 15, 17, 25, 30, 38, 41, 2148, 100_224, 110_176, 121_308, 121_312, 141_078];
/// The same for the story of health.
const HEALTH_SEEDS: &[u64] = &[0, 1, 2, 3, 100_077, 121_809, 130_037, 130_319];
/// The same for the story of teams.
const TEAM_SEEDS: &[u64] = &[
    0, 1, 4, 9, 14, 18, 26, 30, 62, 1243, 1326, 2031, 2192, 2248, 5290, 5937, 8312, 8976, 9145, 9992,
    140_761, 141_686, 141_961,
];
/// The same for the story of versions.
const VERSION_SEEDS: &[u64] = &[
    0, 1, 32, 119, 1168, 1289, 20039, 20220, 20454, 20688, 30381, 30760, 30962, 31279, 31435, 40270, 40711,
    41662, 41680, 41811, 42314, 50623, 51192, 80994, 81275, 100_165, 141_612, 4_001_931, 7_700_036,
];
/// The same for the story of limits.
const LIMIT_SEEDS: &[u64] = &[0, 1, 2, 3, 16, 1000, 1_799_182_985_029];
/// The same for the story of recovery.
const RECOVERY_SEEDS: &[u64] = &[
    1_799_539_742_012, // a Release is added while its Targets are outdated
    0,
    1,
    2,
    8,
    26,
    28,
    42,
    78,
    179,
    306,
    2_000_122,
    3_000_306,
    3_000_552,
    3_000_763,
    3_000_793,
    4_001_399,
    1_799_505_997_006,
];
/// The same for the story of takeovers.
const TAKEOVER_SEEDS: &[u64] = &[0, 1, 2, 3, 4, 5, 6, 7];
/// The same for the story of a rebuild.
const REBUILD_SEEDS: &[u64] = &[0, 1, 2, 8, 10, 13];
/// The same for the story of stale caches.
const STALE_SEEDS: &[u64] =
    &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 116, 2_000_084, 2_000_134];
/// The same for the story of a pipeline.
const PIPELINE_SEEDS: &[u64] = &[0, 1, 2, 27, 1011, 1_799_072_024_097];
/// The same for the story of environments.
const ENVIRONMENT_SEEDS: &[u64] = &[0, 1, 2, 3, 4, 5];
const CHECK_SEEDS: &[u64] = &[0, 1, 2, 3];
const LABEL_SEEDS: &[u64] = &[0, 1, 2, 3, 21, 1_799_485_952_016, 1_799_485_952_022];
/// The seed that runs several times, to compare the traces.
const REPLAYED: u64 = 12;

impl Story {
    fn known_seeds(self) -> &'static [u64] {
        match self {
            Self::Fleet => SEEDS,
            Self::Rollouts => ROLLOUT_SEEDS,
            Self::Health => HEALTH_SEEDS,
            Self::Teams => TEAM_SEEDS,
            Self::Versions => VERSION_SEEDS,
            Self::Limits => LIMIT_SEEDS,
            Self::Recovery => RECOVERY_SEEDS,
            Self::Rebuild => REBUILD_SEEDS,
            Self::Takeover => TAKEOVER_SEEDS,
            Self::Stale => STALE_SEEDS,
            Self::Pipeline => PIPELINE_SEEDS,
            Self::Environments => ENVIRONMENT_SEEDS,
            Self::Checks => CHECK_SEEDS,
            Self::Labels => LABEL_SEEDS,
        }
    }

    /// Returns one digest of all that the controller writes in a run.
    fn digest(self, seed: u64) -> String {
        match self.run(seed, Keep::Nothing) {
            Ok((_, writes)) => {
                format!(
                    "{} writes {}",
                    writes.len(),
                    solar_core::naming::hash::sha256_hex(writes.join("\n").as_bytes())
                )
            }
            // One failed check must not cost the digests of all other seeds.
            Err(why) => format!("failed: {}", why.lines().next().unwrap_or_default()),
        }
    }

    /// Returns the story in `STORY`, or all.
    fn selected() -> Vec<Self> {
        let wanted = std::env::var("STORY").unwrap_or_default();
        let mut stories = Self::ALL.to_vec();
        stories.retain(|story| wanted.is_empty() || story.name() == wanted);
        assert!(
            !stories.is_empty(),
            "there is no story {wanted}: set STORY to one of {:?}",
            Self::ALL.map(Self::name)
        );
        stories
    }
}

#[test]
fn known_seeds_converge() {
    let failed = all(&[Story::Fleet], SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_keep_the_promises_of_rollouts() {
    let failed = all(&[Story::Rollouts], ROLLOUT_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_count_a_result_only_in_its_attempt() {
    let failed = all(&[Story::Checks], CHECK_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_only_change_a_workload_on_its_turn() {
    let failed = all(&[Story::Labels], LABEL_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_keep_a_bad_override_or_variant_on_one_target() {
    let failed = all(&[Story::Environments], ENVIRONMENT_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_only_withdraw_a_revision_for_its_own_faults() {
    let failed = all(&[Story::Health], HEALTH_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_keep_the_mistakes_of_teams_small() {
    let failed = all(&[Story::Teams], TEAM_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_follow_versions_and_undo_only_what_failed() {
    let failed = all(&[Story::Versions], VERSION_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_keep_a_team_within_its_limits() {
    let failed = all(&[Story::Limits], LIMIT_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_take_no_cluster_back_after_a_restore() {
    let failed = all(&[Story::Recovery], RECOVERY_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_deliver_no_stopped_change_after_a_rebuild() {
    let failed = all(&[Story::Rebuild], REBUILD_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_let_no_replaced_controller_write() {
    let failed = all(&[Story::Takeover], TAKEOVER_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_delete_nothing_on_the_word_of_a_stale_cache() {
    let failed = all(&[Story::Stale], STALE_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_are_only_green_if_the_commit_runs() {
    let failed = all(&[Story::Pipeline], PIPELINE_SEEDS.iter().copied());
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn known_seeds_fail_without_the_barrier_or_the_list_after_a_restore() {
    for (flaw, loss) in [
        (Flaw::EveryRoundPasses, stale::LOST_WORKLOAD),
        (Flaw::EveryRoundPasses, stale::LOST_TAG),
        (Flaw::HiddenRestore, stale::LOST_TAG),
    ] {
        let mut failures = STALE_SEEDS.iter().filter_map(|seed| stale::run(*seed, flaw).err());
        assert!(failures.any(|it| it.starts_with(loss)), "{flaw:?} has not led to: {loss}");
    }
}

#[test]
fn one_seed_is_one_run_twice_in_a_process_and_once_in_another() {
    let (first, _) = story::run(REPLAYED, Keep::Text).unwrap_or_else(|why| panic!("{why}"));
    let (second, _) = story::run(REPLAYED, Keep::Text).unwrap_or_else(|why| panic!("{why}"));
    assert!(first.summary.lines > 1_000, "{:?}", first.summary);
    assert_eq!(first.summary, second.summary, "{:?}", difference(&first, &second));
    let text = first.text.as_deref().unwrap_or_default();
    for what in ["killed", "LoseAnswer", "Latency", "a late request lands"] {
        assert!(text.contains(what), "the seed that is compared has no {what}");
    }
    let other = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "simulated::the_trace_of_a_seed", "--ignored", "--nocapture"])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&other.stdout);
    assert!(
        printed.contains(&format!("{:?}", first.summary)),
        "{:?} in this process, in the other:\n{printed}",
        first.summary
    );
}

/// Returns the first line in which two runs differ.
fn difference(a: &story::Report, b: &story::Report) -> Option<String> {
    let (a, b) = (a.text.as_deref().unwrap_or_default(), b.text.as_deref().unwrap_or_default());
    let line = a.lines().zip(b.lines()).position(|(a, b)| a != b)?;
    Some(format!("line {line}: {:?} and {:?}", a.lines().nth(line), b.lines().nth(line)))
}

#[test]
#[ignore = "the other half of the replay test"]
fn the_trace_of_a_seed() {
    let (report, _) = story::run(REPLAYED, Keep::Summary).unwrap_or_else(|why| panic!("{why}"));
    println!("{:?}", report.summary);
}

/// Runs for `make sim`: `SEEDS` seeds beginning with `FROM`, for at most `LIMIT` seconds; or one `SEED`, with its trace
/// in the file `TRACE` and its writes in the file `WRITES`. `STORY` selects one story.
#[test]
#[ignore = "runs as many seeds as it is told to: make sim"]
fn many_seeds() {
    let stories = Story::selected();
    if let Some(seed) = number("SEED") {
        let keep = std::env::var_os("TRACE").map_or(Keep::Summary, |path| Keep::File(path.into()));
        for story in stories {
            match story.run(seed, keep.clone()) {
                Err(why) => panic!("seed {seed}: {why}"),
                Ok((summary, writes)) => {
                    println!("seed {seed}, {}: {summary}", story.name());
                    if let Some(path) = std::env::var_os("WRITES") {
                        std::fs::write(path, writes.join("\n")).unwrap();
                    }
                }
            }
        }
        return;
    }
    let from = number("FROM").unwrap_or(0);
    let limit = number("LIMIT").map(Duration::from_secs);
    let to = from.saturating_add(number("SEEDS").unwrap_or(if limit.is_some() { u64::MAX } else { 100 }));
    let began = wall();
    let done = AtomicU64::new(0);
    let seeds = (from..to).take_while(|_| {
        let in_time = limit.is_none_or(|limit| began.elapsed() < limit);
        done.fetch_add(u64::from(in_time), Ordering::Relaxed);
        in_time
    });
    let failed = all(&stories, seeds);
    println!("{} seeds from {from} on in {:.0} s", done.into_inner(), began.elapsed().as_secs_f64());
    assert!(failed.is_empty(), "{} failed:\n{}", failed.len(), failed.join("\n\n"));
}

#[test]
fn the_writes_of_each_story_only_depend_on_the_seed() {
    for story in Story::ALL {
        assert_eq!(story.digest(0), story.digest(0), "{}", story.name());
    }
    assert_ne!(Story::Stale.digest(0), Story::Stale.digest(1));
}

/// Runs for `make digests`: prints a digest of the writes for each known seed, and for `SEEDS` others beginning with `FROM`.
#[test]
#[ignore = "run by `make digests`"]
fn digests() {
    let from = number("FROM").unwrap_or(1_000_000);
    let others = from..from + number("SEEDS").unwrap_or(300);
    let seeds = |story: Story| {
        story.known_seeds().iter().copied().chain(others.clone()).map(move |seed| (story, seed))
    };
    let runs: Vec<_> = Story::selected().into_iter().flat_map(seeds).collect();
    let digests = solar_build::parallel::map(&runs, |(story, seed)| story.digest(*seed));
    for ((story, seed), digest) in runs.iter().zip(digests) {
        println!("digest {} {seed}: {digest}", story.name());
    }
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is {text}: set it to a number")))
}

#[allow(clippy::disallowed_methods, reason = "how long the seeds take is real time")]
fn wall() -> Instant {
    Instant::now()
}
