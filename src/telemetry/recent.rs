//! Keeps the last log lines in memory, for the bundle of a bug report.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

use solar_terminal::without_colours;

/// The maximum number of bytes.
const BYTES: usize = 256 * 1_024;

/// The last log lines of this process.
pub static RECENT_LINES: RecentLines = RecentLines::new();

/// A bounded buffer of log lines.
pub struct RecentLines(Mutex<VecDeque<u8>>);

impl RecentLines {
    const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// Returns the lines, the oldest first, without colours.
    pub fn text(&self) -> String {
        let lines: Vec<u8> = self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
        String::from_utf8_lossy(&lines).split_inclusive('\n').map(without_colours).collect()
    }
}

impl Write for &RecentLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lines.extend(line);
        while lines.len() > BYTES {
            let first = lines.iter().position(|byte| *byte == b'\n').unwrap_or(BYTES);
            lines.drain(..=first);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_lines_are_kept_without_colours() {
        let recent = RecentLines::new();
        let write = |line: &str| (&recent).write_all(line.as_bytes()).unwrap();
        write("the first\n");
        for number in 0..BYTES / 8 {
            write(&format!("{number:07}\n"));
        }
        write("\u{1b}[2m12:00\u{1b}[0m \u{1b}[33m WARN\u{1b}[0m it fails\n");
        let text = recent.text();
        assert!(text.len() <= BYTES && text.len() > BYTES - 100, "{}", text.len());
        assert!(text.ends_with("\n12:00  WARN it fails\n"), "{}", &text[text.len() - 50..]);
        assert!(!text.contains("first"));
    }
}
