//! Shows how far a long piece of work is, on standard error.

use std::io::IsTerminal as _;
use std::sync::OnceLock;

use solar_terminal::progress::Progress;

/// Without a terminal, a line is printed after this many items.
const STEP: usize = 25;

pub(super) struct Meter {
    verb: &'static str,
    line: OnceLock<Progress>,
}

impl Meter {
    pub fn new(verb: &'static str) -> Self {
        Self { verb, line: OnceLock::new() }
    }

    pub fn count(&self, done: usize, all: usize) {
        if std::io::stderr().is_terminal() {
            self.line.get_or_init(|| Progress::counting(self.verb, all)).count(done);
        } else if all > STEP && done.is_multiple_of(STEP) {
            solar_terminal::warn(&format!("{}: {done} of {all}", self.verb));
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.line.get().iter().for_each(|line| line.finish());
    }
}
