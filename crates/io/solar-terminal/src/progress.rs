//! Shows how far some work is.

use std::fmt::Write;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};

/// The most drawings in a second.
const RATE: u8 = 10;
/// The width of the bar in the line of a [`Progress`].
const BAR: u64 = 20;

/// A line with the progress of numbered transfers. It is drawn on standard error, if that is a terminal. Clones share it.
#[derive(Clone)]
pub struct Progress {
    line: ProgressBar,
    /// How far each transfer has come.
    reached: Arc<Mutex<Vec<u64>>>,
}

impl Progress {
    /// Starts to follow work on a number of charts.
    pub fn counting(verb: &'static str, charts: usize) -> Self {
        let total = charts as u64;
        Self::start(1, total, move |done, _| format!("{verb} [{}] {done} of {total}", bar(done, total, BAR)))
    }

    /// Notes that this many charts are done.
    pub fn count(&self, done: usize) {
        self.reach(0, done as u64);
    }

    /// Starts to follow transfers with `sizes` in bytes.
    pub fn new(verb: &'static str, sizes: impl Iterator<Item = u64>) -> Self {
        let (count, total) = sizes.fold((0, 0), |(count, total), size| (count + 1, total + size));
        Self::start(count, total, move |done, elapsed| line(verb, done, total, elapsed))
    }

    /// `text` gets the amount that is done, and the time since the start.
    fn start(
        transfers: usize,
        total: u64,
        text: impl Fn(u64, Duration) -> String + Clone + Send + Sync + 'static,
    ) -> Self {
        let write = move |state: &ProgressState, to: &mut dyn Write| {
            let _ = to.write_str(&text(state.pos(), state.elapsed()));
        };
        let style = ProgressStyle::with_template("{line}").unwrap_or_else(|_| ProgressStyle::default_bar());
        let line = ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::stderr_with_hz(RATE));
        Self {
            line: line.with_style(style.with_key("line", write)),
            reached: Arc::new(Mutex::new(vec![0; transfers])),
        }
    }

    /// Notes that the transfer with `number` has reached `bytes`.
    pub fn reach(&self, number: usize, bytes: u64) {
        let mut reached = self.reached.lock().unwrap_or_else(PoisonError::into_inner);
        reached[number] = bytes;
        if !self.line.is_hidden() {
            self.line.set_position(reached.iter().sum());
        }
    }

    /// Removes the line for good.
    pub fn finish(&self) {
        self.line.finish_and_clear();
    }
}

/// Returns a bar of `width` characters. It is full if there is nothing to do.
pub fn bar(done: u64, total: u64, width: u64) -> String {
    let filled = (done * width).checked_div(total).unwrap_or(width);
    (0..width).map(|at| if at < filled { '#' } else { '-' }).collect()
}

fn line(verb: &str, done: u64, total: u64, elapsed: Duration) -> String {
    let bar = bar(done, total, BAR);
    let millis = u64::try_from(elapsed.as_millis()).ok().filter(|millis| *millis >= 1000);
    let rate = millis.map(|millis| format!(", {}/s", size(done.saturating_mul(1000) / millis)));
    format!("{verb} [{bar}] {} of {}{}", size(done), size(total), rate.unwrap_or_default())
}

/// Returns a number of bytes for people, such as `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
    let Some((shift, unit)) = units.into_iter().find(|(shift, _)| bytes >> shift > 0) else {
        return format!("{bytes} B");
    };
    let tenths = (u128::from(bytes) * 10) >> shift;
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_a_bar_the_sizes_and_after_a_second_the_rate() {
        for (done, total, millis, expected) in [
            (0, 0, 0, "Pulling [####################] 0 B of 0 B"),
            (1023, 1536, 0, "Pulling [#############-------] 1023 B of 1.5 KiB"),
            (5 << 29, 10 << 30, 2500, "Pulling [#####---------------] 2.5 GiB of 10.0 GiB, 1.0 GiB/s"),
        ] {
            assert_eq!(line("Pulling", done, total, Duration::from_millis(millis)), expected);
        }
    }
}
