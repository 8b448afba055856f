//! A line on the terminal that shows how far the transfers are.

use std::io::{self, IsTerminal as _, Write as _};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The shortest time between two drawings.
const INTERVAL: Duration = Duration::from_millis(100);
/// The width of the bar.
const BAR: u64 = 20;

/// The progress of numbered transfers. It is drawn on standard error, if that is a terminal. Clones share it.
#[derive(Clone)]
pub struct Progress(Arc<Mutex<State>>);

struct State {
    verb: &'static str,
    /// How many bytes each transfer has reached.
    reached: Vec<u64>,
    total: u64,
    unit: Unit,
    is_shown: bool,
    began: Instant,
    drawn: Option<Instant>,
}

#[derive(Clone, Copy)]
enum Unit {
    Bytes,
    Charts,
}

impl Progress {
    /// Starts to follow work on a number of charts.
    pub fn counting(verb: &'static str, charts: usize) -> Self {
        let progress = Self::new(verb, [charts as u64].into_iter());
        progress.0.lock().unwrap_or_else(PoisonError::into_inner).unit = Unit::Charts;
        progress
    }

    /// Notes that this many charts are done.
    pub fn count(&self, done: usize) {
        self.reach(0, done as u64);
    }

    /// Starts to follow transfers with `sizes` in bytes.
    pub fn new(verb: &'static str, sizes: impl Iterator<Item = u64>) -> Self {
        let sizes: Vec<u64> = sizes.collect();
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        Self(Arc::new(Mutex::new(State {
            verb,
            reached: vec![0; sizes.len()],
            total: sizes.iter().sum(),
            unit: Unit::Bytes,
            is_shown: io::stderr().is_terminal() && !is_dumb,
            began: Instant::now(),
            drawn: None,
        })))
    }

    /// Notes that the transfer with `number` has reached `bytes`.
    pub fn reach(&self, number: usize, bytes: u64) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.reached[number] = bytes;
        if state.is_shown && state.drawn.is_none_or(|drawn| drawn.elapsed() >= INTERVAL) {
            state.drawn = Some(Instant::now());
            let (verb, done, total) = (state.verb, state.reached.iter().sum(), state.total);
            let mut line = match state.unit {
                Unit::Bytes => line(verb, done, total, state.began.elapsed()),
                Unit::Charts => format!("{verb} [{}] {done} of {total}", bar(done, total)),
            };
            // A line that wraps could not be replaced.
            let columns = rustix::termios::tcgetwinsize(io::stderr()).map_or(0, |size| size.ws_col);
            line.truncate(usize::from(columns).checked_sub(1).unwrap_or(usize::MAX));
            let _ = write!(io::stderr(), "\r{line}\x1b[K");
        }
    }

    /// Removes the line for good.
    pub fn finish(&self) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::take(&mut state.is_shown) {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

fn bar(done: u64, total: u64) -> String {
    let filled = (done * BAR).checked_div(total).unwrap_or(BAR);
    (0..BAR).map(|at| if at < filled { '#' } else { '-' }).collect()
}

fn line(verb: &str, done: u64, total: u64, elapsed: Duration) -> String {
    let bar = bar(done, total);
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
