//! Finds out how many concurrent reconciles keep the server busy.
//!
//! Further reconciles would only wait in the server: every object would take longer, and the total time would stay the
//! same. The window grows while writes stay fast, and shrinks when they slow down, like the congestion window of TCP.

use std::time::Duration;

use tokio::time::Instant;

/// The smallest window.
const MIN_SIZE: usize = 4;
/// The number of reconciles with writes between two changes of the size.
const SAMPLES: usize = 32;
/// Writes that are this fast never shrink the window.
const FAST: Duration = Duration::from_millis(20);
/// How long the window applies after a write. Writes that take longer are ignored, because they may hang.
const RECENT: Duration = Duration::from_secs(1);
/// A reconcile leaves the window after the time of this many typical writes.
const WRITES_IN_WINDOW: u32 = 8;

/// The number of running reconciles at which a long queue of new actors has to wait.
#[derive(Debug)]
pub(crate) struct Window {
    size: usize,
    max_size: usize,
    applies_until: Option<Instant>,
    /// The median time per write at the last change of the size.
    latency: Duration,
    /// Slower writes shrink the window.
    tolerated: Duration,
    /// The time per write of each reconcile since the last change of the size.
    samples: Vec<Duration>,
    /// Whether one of them ended while few reconciles were running.
    was_light: bool,
}

impl Window {
    /// Creates a window of the smallest size, which can grow to `limit`.
    pub fn new(limit: usize) -> Self {
        Self {
            size: MIN_SIZE,
            max_size: limit.max(MIN_SIZE),
            applies_until: None,
            latency: FAST,
            tolerated: FAST,
            samples: Vec::new(),
            was_light: false,
        }
    }

    /// Returns the size, or `None` without recent writes. So reconciles that only read hold nothing back.
    pub fn size(&self, now: Instant) -> Option<usize> {
        self.applies_until.filter(|until| now < *until).map(|_| self.size)
    }

    /// Returns how long a running reconcile counts. An older one probably waits for a slow webhook, and must not keep
    /// healthy objects out.
    pub fn max_age(&self) -> Duration {
        self.latency.max(FAST) * WRITES_IN_WINDOW
    }

    /// Applies the window for a while, even without writes.
    pub fn apply(&mut self, now: Instant) {
        self.applies_until = Some(now + RECENT);
    }

    /// Adapts the size to a reconcile that has ended. `running` is the number of reconciles in the window.
    pub fn record(&mut self, took: Duration, writes: u16, running: usize, now: Instant) {
        let Some(per_write) = took.checked_div(writes.into()).filter(|time| *time < RECENT) else { return };
        self.apply(now);
        self.samples.push(per_write);
        self.was_light |= running <= MIN_SIZE;
        if self.samples.len() == SAMPLES {
            self.latency = *self.samples.select_nth_unstable(SAMPLES / 2).1;
            self.adapt();
            self.samples.clear();
            self.was_light = false;
        }
    }

    fn adapt(&mut self) {
        let latency = self.latency;
        self.tolerated = self.tolerated.min(latency * 3 / 2).max(FAST);
        if latency <= self.tolerated {
            self.size = (self.size + self.size / 4).min(self.max_size);
        } else if self.size > MIN_SIZE {
            self.size = (self.size * 3 / 4).max(MIN_SIZE);
        } else if self.was_light {
            // So few reconciles cannot be the cause. The server may be far away, or call slow webhooks.
            self.tolerated = (self.tolerated * 5 / 4).max(latency / 2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the smallest and the largest size in the second half of a rollout. `latency` returns the milliseconds of a
    /// write for the number of running reconciles. At least `begun` of them run, whatever the size.
    fn sizes(window: &mut Window, begun: usize, latency: fn(u64) -> u64) -> (usize, usize) {
        let now = Instant::now();
        let mut sizes = Vec::new();
        for _ in 0..80 * SAMPLES {
            let running = window.size.max(begun);
            window.record(Duration::from_millis(2 * latency(running as u64)), 2, running, now);
            sizes.push(window.size);
        }
        let late = &sizes[sizes.len() / 2..];
        (*late.iter().min().unwrap(), *late.iter().max().unwrap())
    }

    #[test]
    fn the_size_settles_where_more_reconciles_would_only_wait() {
        type Case = (&'static str, usize, fn(u64) -> u64, (usize, usize));
        let table: [Case; 6] = [
            ("a fast server", 0, |_| 5, (50, 50)),
            ("a server that is far away", 0, |_| 300, (50, 50)),
            ("a server for one request at a time", 0, |running| 10 * running, (4, 5)),
            ("a fast server for one request at a time", 0, |running| running, (16, 25)),
            ("a slow server for 16 requests at a time", 0, |running| 3 * running.max(16), (13, 20)),
            ("begun work slows the server down", 40, |running| 10 * running, (4, 4)),
        ];
        for (case, begun, latency, expected) in table {
            assert_eq!(sizes(&mut Window::new(50), begun, latency), expected, "{case}");
        }
    }

    #[test]
    fn the_size_follows_a_server_that_changes() {
        let mut window = Window::new(50);
        assert_eq!(sizes(&mut window, 0, |_| 5), (50, 50));
        assert_eq!(sizes(&mut window, 0, |_| 500), (50, 50), "a slow webhook is installed");
        assert_eq!(sizes(&mut window, 0, |_| 5), (50, 50), "it is removed");
        assert_eq!(sizes(&mut window, 40, |running| 10 * running), (4, 4), "a rollout begins with a burst");
        assert_eq!(
            sizes(&mut window, 0, |running| 10 * running),
            (4, 5),
            "the burst was not taken for normal"
        );
    }

    #[test]
    fn the_window_only_applies_for_a_second_after_a_write_that_did_not_hang() {
        let now = Instant::now();
        for (case, took, writes, later, expected) in [
            ("a write", 10, 1, 999, Some(4)),
            ("an old write", 10, 1, 1_000, None),
            ("only reads", 10, 0, 0, None),
            ("a write that hung", 1_000, 1, 0, None),
            ("many writes", 1_000, 64, 0, Some(4)),
        ] {
            let mut window = Window::new(50);
            window.record(Duration::from_millis(took), writes, 1, now);
            assert_eq!(window.size(now + Duration::from_millis(later)), expected, "{case}");
        }
    }
}
