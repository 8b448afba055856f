//! Shows how far a long piece of work is, on standard error.

use std::io::IsTerminal as _;
use std::sync::{Mutex, PoisonError};

use solar_terminal::progress::Progress;

/// Without a terminal, a line is printed after at least this many items.
const STEP: usize = 25;
/// About the most lines for one total.
const MAX_LINES: usize = 20;

/// A bar in a terminal, and a few lines in the log of a job.
pub struct Meter {
    verb: &'static str,
    /// The bar, and its total.
    line: Mutex<Option<(Progress, usize)>>,
}

impl Meter {
    /// Shows nothing until the first count.
    pub fn new(verb: &'static str) -> Self {
        Self { verb, line: Mutex::default() }
    }

    /// Notes that `done` of `all` items are finished. The total may grow.
    pub fn count(&self, done: usize, all: usize) {
        if std::io::stderr().is_terminal() {
            let mut line = self.line.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some((outgrown, _)) = line.take_if(|(_, total)| *total != all) {
                outgrown.finish();
            }
            line.get_or_insert_with(|| (Progress::counting(self.verb, all), all)).0.count(done);
        } else if all > STEP && done.is_multiple_of(STEP.max(all / MAX_LINES)) {
            solar_terminal::warn(&format!("{}: {done} of {all}", self.verb));
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if let Ok(Some((line, _))) = self.line.get_mut() {
            line.finish();
        }
    }
}
