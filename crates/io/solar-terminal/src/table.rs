//! Prints cells in aligned columns.

use solar_explain::escape;

use crate::screen::{Color, Terminal, length};

/// The widest cell that [`columns`] aligns other cells to.
const WIDEST: usize = 60;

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
        (body > 0).then(|| body.max(length(&rows[0][column].text)))
    };
    print(rows, &std::array::from_fn::<_, N, _>(width), terminal)
}

/// Like [`table`], for text that must stay whole: nothing is cut or left out. A very long cell shifts the rest of its line.
pub fn columns(rows: &[Vec<Cell>], terminal: Terminal) -> String {
    let width = |column: usize| {
        let lengths = rows.iter().filter_map(|row| row.get(column)).map(|cell| length(&cell.text));
        lengths.filter(|length| *length <= WIDEST).max().or(Some(0))
    };
    let widths: Vec<_> = (0..rows.iter().map(Vec::len).max().unwrap_or_default()).map(width).collect();
    print(rows, &widths, Terminal { width: None, ..terminal })
}

/// Prints the columns that have a width.
fn print(rows: &[impl AsRef<[Cell]>], widths: &[Option<usize>], terminal: Terminal) -> String {
    let mut text = String::new();
    for row in rows {
        let (mut start, mut end) = (0, 0);
        for (cell, width) in
            row.as_ref().iter().zip(widths).filter_map(|(cell, width)| Some((cell, (*width)?)))
        {
            let most = if cell.spans { usize::MAX } else { width };
            let shown = cut(&cell.text, terminal.width.map(|all| all.saturating_sub(start).min(most)));
            if !shown.is_empty() {
                text.push_str(&" ".repeat(start - end));
                text.push_str(
                    &cell.color.map_or_else(|| shown.clone(), |color| terminal.paint(color, &shown)),
                );
                end = start + length(&shown);
            }
            start += 2 + if cell.spans { width } else { width.max(length(&shown)) };
        }
        text.push('\n');
    }
    text
}

fn cut(text: &str, room: Option<usize>) -> String {
    match room {
        Some(0) => String::new(),
        Some(room) if length(text) > room => text.chars().take(room - 1).chain(['…']).collect(),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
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
    fn a_text_from_the_cluster_cannot_control_the_terminal() {
        let rows = [["A"].map(Cell::from), [Cell::colored("a\nb\x1b[2J", Color::Bad)]];
        assert_eq!(table(&rows, Terminal::default()), "A\na b\\u001b[2J\n");
    }
}
