//! When the controller tries again: every backoff, and every fixed delay after a refusal.
//!
//! Which of them applies to an error is decided by `consequence` in the actors. The engine and the clients of the API
//! server and of registries repeat their own requests, with their own delays.

use std::time::Duration;

use backoff::Backoff;

const fn seconds(first: u64, longest: u64) -> Backoff {
    Backoff { first: Duration::from_secs(first), longest: Duration::from_secs(longest) }
}

/// A chart or a package whose job failed for a cause outside of it, and reading what a chart needs from its registry.
pub const JOB: Backoff = seconds(5, 300);
/// A chart that was outdated twice in a row. The watch only needs a moment.
pub const OUTDATED_CHART: Backoff =
    Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(5) };
/// Checking or deleting a tag.
pub const TAG: Backoff = seconds(1, 300);
/// Checking a tag for a Target that wants to bind it.
pub const TAG_FOR_BIND: Backoff = seconds(5, 300);
/// A failed check of a Registry.
pub const REGISTRY_CHECK: Backoff = seconds(5, 300);
/// The checks of a Registry that pushes cause. The delay grows as long as they come to the same result, because the
/// registry may refuse only some repositories.
pub const REGISTRY_RECHECK: Backoff = seconds(10, 3_600);
/// A scan of a registry that has failed, or has skipped a version that may work later. A shorter interval wins.
pub const SCAN: Backoff = seconds(30, 3_600);
/// Writing the condition `Accepted` of a binding.
pub const ACCEPTANCE: Backoff = seconds(1, 300);
/// Looking again for something that a Target is missing.
pub const MISSING: Backoff = seconds(5, 300);
/// Continuing an interrupted watch.
pub const WATCH: Backoff = Backoff { first: Duration::from_millis(800), longest: Duration::from_secs(30) };
/// Starting a watch again that has crashed.
pub const WATCH_RESTART: Backoff = seconds(1, 16);
/// The requests of an agent. Thousands may lose their connection at once, so the whole delay is random.
pub const AGENT: Backoff = seconds(1, 60);

/// The longest delay after a failed reconcile.
pub const LONGEST: Duration = Duration::from_secs(300);
/// The longest delay while the API server fails every request, or while a watch is behind and writes conflict. No event need
/// announce the end of either.
pub const LONGEST_IN_OUTAGE: Duration = Duration::from_secs(30);
/// The longest delay after a registry has refused to delete a tag. Later attempts will probably fail, too, and there may
/// be thousands of such tags.
pub const LONGEST_AFTER_REFUSED_DELETION: Duration = Duration::from_secs(3_600);

/// The delay after the API server has refused to create an object, for example because of a webhook.
pub const AFTER_REFUSAL: Duration = Duration::from_secs(30);
/// The shortest delay after a quota has refused an object.
pub const UNDER_QUOTA: Duration = Duration::from_secs(2);
/// The delay after the mailbox of the render pool was full.
pub const POOL_MAILBOX_FULL: Duration = Duration::from_millis(500);

/// How long a watch or the registry actor has to run until its earlier crashes no longer count.
pub const FORGIVEN_AFTER: Duration = Duration::from_secs(300);
