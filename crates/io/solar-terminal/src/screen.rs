//! Prints to the terminal: its size, its colours, and text that replaces earlier text.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use clap::ValueEnum;
use solar_explain::escape;
use solar_explain::phase::Phase;

/// The shortest pause between two readings with `--watch`.
const PAUSE: Duration = Duration::from_secs(2);
/// With `--watch`, reading may take this part of the time.
const SHARE: u32 = 10;

/// The format of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Text for people
    #[default]
    Text,
    /// JSON for scripts
    Json,
}

/// A colour that has a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    /// It works.
    Good,
    /// It is not ready yet.
    Waiting,
    /// It failed.
    Bad,
    /// It is less important.
    Dim,
}

impl Color {
    fn code(self) -> &'static str {
        match self {
            Self::Good => "32",
            Self::Waiting => "33",
            Self::Bad => "1;31",
            Self::Dim => "2",
        }
    }
}

impl From<Phase> for Color {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Failed | Phase::Silent => Self::Bad,
            Phase::Updating => Self::Waiting,
            Phase::Idle | Phase::Ready => Self::Dim,
        }
    }
}

/// The properties of standard output.
#[derive(Clone, Copy, Debug, Default)]
pub struct Terminal {
    /// Whether a person looks at it, so that it can be redrawn.
    pub is_screen: bool,
    /// Whether it shows colours.
    pub has_colors: bool,
    /// Its width; unlimited for files and pipes.
    pub width: Option<usize>,
    /// Its height; unlimited for files and pipes.
    pub height: Option<usize>,
}

impl Terminal {
    /// Returns the properties of standard output. The variable NO_COLOR turns colours off.
    pub fn of_stdout() -> Self {
        let stdout = io::stdout();
        let is_screen = stdout.is_terminal();
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let size = rustix::termios::tcgetwinsize(&stdout).ok().filter(|size| is_screen && size.ws_col > 0);
        Self {
            is_screen,
            has_colors: is_screen && !is_dumb && !is_set("NO_COLOR"),
            width: size.map(|size| usize::from(size.ws_col)),
            height: size.map(|size| usize::from(size.ws_row)).filter(|rows| *rows > 0),
        }
    }

    /// Returns `text` in a colour, if the terminal has colours.
    pub fn paint(self, color: Color, text: &str) -> String {
        if self.has_colors && !text.is_empty() {
            format!("\x1b[{}m{text}\x1b[0m", color.code())
        } else {
            text.to_owned()
        }
    }

    /// Prints `text`, in which foreign text must be escaped already. A closed pipe, as after `head`, is not an error.
    pub fn print(text: &str) {
        let _ = writeln!(io::stdout(), "{text}");
    }

    /// Prints `text`. On a screen it replaces what was printed before, and leaves out lines that do not fit.
    ///
    /// # Errors
    /// If standard output is closed.
    pub fn replace(self, text: &str) -> io::Result<()> {
        let mut stdout = io::stdout();
        if self.is_screen {
            // Clears the rest after the text is there, so that the screen does not flicker.
            write!(stdout, "\x1b[H{}\x1b[J", self.fit(text).replace('\n', "\x1b[K\n"))?;
        } else {
            writeln!(stdout, "{text}")?;
        }
        stdout.flush()
    }

    /// Leaves out lines of `text` if the screen is too small, because the first lines would scroll away. The last paragraph
    /// stays if it leaves enough space: it contains the cause and what to do.
    fn fit(self, text: &str) -> String {
        let lines: Vec<&str> = text.lines().collect();
        // The cursor needs the last row.
        let room = self.height.map_or(usize::MAX, |height| height.saturating_sub(1));
        if self.rows(&lines) <= room {
            return text.to_owned();
        }
        let (start, end) =
            lines.split_at(lines.iter().rposition(|line| line.is_empty()).unwrap_or(lines.len()));
        let end_rows = self.rows(end);
        let (start, end, room) = if end_rows + LEAST_START <= room {
            (start, end, room - end_rows)
        } else {
            (&*lines, &[][..], room)
        };
        let fits = |count: &usize| self.rows(&start[..*count]) < room;
        let kept = (1..start.len()).take_while(fits).last().unwrap_or_default();
        let more = format!("... {} more lines", start.len() - kept);
        [&start[..kept], &[&*more], end].concat().join("\n") + "\n"
    }

    /// Returns how many rows `lines` take on the screen, which wraps long ones.
    fn rows(self, lines: &[&str]) -> usize {
        let rows =
            |line: &&str| self.width.map_or(1, |width| length(&without_colours(line)).div_ceil(width).max(1));
        lines.iter().map(rows).sum()
    }
}

/// Prints a text without colours, which may contain foreign text.
pub fn say(text: &str) {
    Terminal::print(&escape::lines(text));
}

/// Like [`say`], to standard error.
pub fn warn(text: &str) {
    eprintln!("{}", escape::lines(text));
}

/// Prints a warning, which may contain foreign text.
pub fn warning(text: &str) {
    warn(&escape::line(&format!("warning: {text}")));
}

/// Waits before the next reading with `--watch`. `took` is the duration of the last one.
pub async fn pause(took: Duration) {
    tokio::time::sleep(PAUSE.max(took * SHARE)).await;
}

/// The least number of rows above the last paragraph, if lines are left out.
const LEAST_START: usize = 5;

/// Removes the escape sequences for colours, which end in `m`.
pub fn without_colours(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once('m').map_or("", |(_, rest)| rest))
}

pub(crate) fn length(text: &str) -> usize {
    text.chars().count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_screen_shows_the_start_and_the_advice() {
        let table = "verdict\n\nA\nB\nC\nD\nE\nF\n";
        let advice = "\nCause:\n  command\n";
        let text = format!("{table}{advice}");
        for (height, expected) in [
            (Some(12), text.clone()),
            (Some(11), format!("verdict\n\nA\nB\nC\nD\n... 2 more lines\n{advice}")),
            (Some(9), format!("verdict\n\nA\nB\n... 4 more lines\n{advice}")),
            (Some(8), "verdict\n\nA\nB\nC\nD\n... 5 more lines\n".to_owned()),
            (Some(1), "... 11 more lines\n".to_owned()),
            (None, text.clone()),
        ] {
            assert_eq!(Terminal { height, ..Terminal::default() }.fit(&text), expected, "{height:?}");
        }
    }

    #[test]
    fn wrapped_lines_take_several_rows_and_colours_none() {
        let terminal = Terminal { width: Some(20), height: Some(5), has_colors: true, is_screen: true };
        let full = terminal.paint(Color::Bad, &"x".repeat(20)) + "\n";
        assert_eq!(terminal.fit(&full.repeat(4)), full.repeat(4));
        let long = "x".repeat(21);
        assert_eq!(terminal.fit(&format!("a\n{long}\nc\nd\n")), format!("a\n{long}\n... 2 more lines\n"));
    }
}
