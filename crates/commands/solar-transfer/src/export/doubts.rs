//! The reasons why a file may not work at the site.

use std::cell::RefCell;
use std::collections::BTreeSet;

use solar_core::reporting::wording::counted;
use solar_terminal::warning;

/// The warnings so far.
#[derive(Default)]
pub(super) struct Doubts(RefCell<BTreeSet<String>>);

impl Doubts {
    /// Prints a warning, once.
    pub fn raise(&self, text: &str) {
        if self.0.borrow_mut().insert(text.to_owned()) {
            warning(text);
        }
    }

    /// Fails if there was a warning.
    pub fn refuse_any(&self) -> Result<(), String> {
        match self.0.borrow().len() {
            0 => Ok(()),
            count => Err(format!(
                "no file was written, because of {} above. Remove the causes, or accept them by leaving out --strict",
                counted(count, "warning")
            )),
        }
    }
}
