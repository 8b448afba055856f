//! Text for people: tables, colours, ages and durations.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use clap::ValueEnum;
use jiff::Timestamp;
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

/// Returns `text` as one word of a printed command.
pub fn shell_word(text: impl std::fmt::Display) -> String {
    let text = text.to_string();
    let is_plain = !text.is_empty() && text.chars().all(|it| it.is_alphanumeric() || "/._-:@".contains(it));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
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

/// A cell of a table. Its text cannot control the terminal.
#[derive(Clone, Debug, Default)]
pub struct Cell {
    text: String,
    color: Option<Color>,
    spans: bool,
}

impl Cell {
    /// A cell in a colour.
    pub fn colored(text: impl Into<String>, color: Color) -> Self {
        Self { color: Some(color), ..Self::from(text) }
    }

    /// Lets the text run into the following columns, which must be empty, instead of widening its own.
    pub fn spanning(self) -> Self {
        Self { spans: true, ..self }
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self { text: escape::line(&text.into()), color: None, spans: false }
    }
}

/// Aligns the cells of all rows below the first one, which has the titles. Leaves out empty columns, and cuts lines at the
/// edge of the terminal, because wrapped lines are hard to read. No column but the last takes more than half of the width.
pub fn table<const N: usize>(rows: &[[Cell; N]], terminal: Terminal) -> String {
    let width = |column: usize| {
        let cells = rows.iter().skip(1).map(|row| &row[column]).filter(|cell| !cell.spans);
        let body = cells.map(|cell| length(&cell.text)).max().unwrap_or_default();
        let body = terminal.width.filter(|_| column + 1 < N).map_or(body, |all| body.min(all.div_ceil(2)));
        if body > 0 { body.max(length(&rows[0][column].text)) } else { 0 }
    };
    let widths: [usize; N] = std::array::from_fn(width);
    let mut text = String::new();
    for row in rows {
        let (mut start, mut end) = (0, 0);
        for (cell, width) in row.iter().zip(widths).filter(|(_, width)| *width > 0) {
            let most = if cell.spans { usize::MAX } else { width };
            let shown = cut(&cell.text, terminal.width.map(|all| all.saturating_sub(start).min(most)));
            if !shown.is_empty() {
                text.push_str(&" ".repeat(start - end));
                text.push_str(
                    &cell.color.map_or_else(|| shown.clone(), |color| terminal.paint(color, &shown)),
                );
                end = start + length(&shown);
            }
            start += width + 2;
        }
        text.push('\n');
    }
    text
}

/// Removes the escape sequences for colours, which end in `m`.
pub fn without_colours(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once('m').map_or("", |(_, rest)| rest))
}

fn length(text: &str) -> usize {
    text.chars().count()
}

fn cut(text: &str, room: Option<usize>) -> String {
    match room {
        Some(0) => String::new(),
        Some(room) if length(text) > room => text.chars().take(room - 1).chain(['…']).collect(),
        _ => text.to_owned(),
    }
}

/// Returns the time since `since`, as short as kubectl shows it.
pub fn age(since: Timestamp, now: Timestamp) -> String {
    let seconds = now.as_second().saturating_sub(since.as_second()).max(0);
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// Parses a duration such as `90s`, `5m` or `1h30m`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let span = solar_core::time::duration::parse(text)
        .ok_or_else(|| format!("{text:?} is not a duration: write it like 90s, 5m or 1h30m"))?;
    Duration::try_from(span).map_err(|_| format!("{text:?} is less than zero"))
}

#[cfg(test)]
mod tests {
    use solar_core::reporting::wording::grouped;

    use super::*;

    #[test]
    fn columns_are_aligned_and_empty_ones_are_left_out() {
        let rows = [
            ["EMPTY", "A", "LONGER", "TEXT"].map(Cell::from),
            ["", "bbb", "", "ä b"].map(Cell::from),
            ["", "c", "d", ""].map(Cell::from),
        ];
        let expected = "A    LONGER  TEXT\nbbb          ä b\nc    d\n";
        assert_eq!(table(&rows, Terminal::default()), expected);
    }

    #[test]
    fn lines_are_cut_at_the_edge_and_colours_take_no_space() {
        let long = "x".repeat(50);
        let rows = [
            ["A", "B"].map(Cell::from),
            [Cell::colored("a", Color::Bad), long.as_str().into()],
            ["bc", "d"].map(Cell::from),
        ];
        let terminal = Terminal { width: Some(40), has_colors: true, ..Terminal::default() };
        let expected = format!("A   B\n\x1b[1;31ma\x1b[0m   {}…\nbc  d\n", "x".repeat(35));
        assert_eq!(table(&rows, terminal), expected);
        let narrow = Terminal { width: Some(4), ..terminal };
        assert_eq!(table(&rows, narrow), "A\n\x1b[1;31ma\x1b[0m\nbc\n");
    }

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

    #[test]
    fn ages_have_one_unit() {
        let since = Timestamp::UNIX_EPOCH;
        for (seconds, expected) in
            [(-5, "0s"), (119, "119s"), (120, "2m"), (7_199, "119m"), (7_200, "2h"), (200_000, "2d")]
        {
            assert_eq!(age(since, Timestamp::from_second(seconds).unwrap()), expected);
        }
    }

    #[test]
    fn a_text_from_the_cluster_cannot_control_the_terminal() {
        let rows = [["A"].map(Cell::from), [Cell::colored("a\nb\x1b[2J", Color::Bad)]];
        assert_eq!(table(&rows, Terminal::default()), "A\na b\\u001b[2J\n");
    }

    #[test]
    fn numbers_are_grouped_by_thousands() {
        assert_eq!([7, 1_000, 12_345, 1_234_567].map(grouped), ["7", "1,000", "12,345", "1,234,567"]);
    }
}
