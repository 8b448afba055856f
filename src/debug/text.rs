//! Prints a page as plain text.

use solar_terminal::{Cell, Color, Terminal};

use super::page::{Block, Document, Mark, Value};

/// Returns the page as text for `terminal`.
pub fn print(page: &Document, terminal: Terminal) -> String {
    let mut text = format!("{}\n{}\n", painted(&page.headline, terminal), page.subtitle);
    let mut cards = 0;
    for block in &page.blocks {
        match block {
            Block::Heading(heading) => line(&mut text, &format!("\n{}", heading.to_uppercase())),
            Block::Text(value) => line(&mut text, &format!("\n{}", painted(value, terminal))),
            Block::Card(title, lines) => {
                cards += 1;
                let title = terminal.paint(Color::Bad, &format!("{cards}. {}", title.text));
                line(&mut text, &format!("\n{title}"));
                let lines = lines.iter().map(|(label, value)| [format!("   {label}").into(), value.clone()]);
                columns(&mut text, &lines.collect::<Vec<_>>(), terminal);
            }
            Block::Facts(facts) => {
                let facts = facts.iter().map(|(name, value)| [name.as_str().into(), value.clone()]);
                columns(&mut text, &facts.collect::<Vec<_>>(), terminal);
            }
            Block::Table(names, rows) => {
                let names = names.iter().map(|name| name.to_uppercase().into()).collect();
                let rows = rows.iter().map(|row| row.iter().map(shown).collect());
                columns(&mut text, &[names].into_iter().chain(rows).collect::<Vec<Vec<_>>>(), terminal);
            }
        }
    }
    text
}

fn shown(value: &Value) -> Value {
    if value.text.is_empty() { "-".into() } else { value.clone() }
}

fn color(value: &Value) -> Option<Color> {
    match value.mark {
        Mark::Good => Some(Color::Good),
        Mark::Bad => Some(Color::Bad),
        Mark::Plain | Mark::Code => None,
    }
}

fn painted(value: &Value, terminal: Terminal) -> String {
    color(value).map_or_else(|| value.text.clone(), |color| terminal.paint(color, &value.text))
}

fn line(text: &mut String, line: &str) {
    text.push_str(line.trim_end_matches(' '));
    text.push('\n');
}

/// Prints rows with aligned columns.
fn columns<R: AsRef<[Value]>>(text: &mut String, rows: &[R], terminal: Terminal) {
    let cell = |value: &Value| match color(value) {
        Some(color) => Cell::colored(&value.text, color),
        None => Cell::from(&value.text),
    };
    let rows: Vec<_> = rows.iter().map(|row| row.as_ref().iter().map(cell).collect()).collect();
    text.push_str(&solar_terminal::columns(&rows, terminal));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_control_characters_do_not_reach_the_terminal() {
        let long = "x".repeat(80);
        let rows = vec![
            vec!["edge-1".into(), "idle".into(), "".into()],
            vec!["edge-100".into(), "a\nb\u{1b}[2J".into(), "yes".into()],
            vec![long.as_str().into(), "idle".into(), "no".into()],
        ];
        let page = Document {
            headline: "1 problem".into(),
            subtitle: "now".to_owned(),
            blocks: vec![
                Block::Card("It hangs".into(), vec![("why", "a bug".into()), ("since", "2m".into())]),
                Block::Heading("Actors"),
                Block::Table(&["name", "state", "is it"], rows),
            ],
        };
        let expected = format!(
            "1 problem\nnow\n\n1. It hangs\n   why    a bug\n   since  2m\n\nACTORS\n\
             NAME      STATE         IS IT\n\
             edge-1    idle          -\n\
             edge-100  a b\\u001b[2J  yes\n\
             {long}  idle          no\n"
        );
        assert_eq!(print(&page, Terminal::default()), expected);
    }

    #[test]
    fn colours_do_not_shift_columns() {
        let rows = vec![
            vec!["True".into(), Value::from("ready").marked(Mark::Good), "x".into()],
            vec!["False".into(), Value::from("not ready").marked(Mark::Bad), "y".into()],
        ];
        let page = Document {
            headline: Value::from("1 problem").marked(Mark::Bad),
            subtitle: "now".to_owned(),
            blocks: vec![Block::Table(&["status", "reason", "n"], rows)],
        };
        let terminal = Terminal { has_colors: true, ..Terminal::default() };
        let expected = "\x1b[1;31m1 problem\x1b[0m\nnow\n\
                        STATUS  REASON     N\n\
                        True    \x1b[32mready\x1b[0m      x\n\
                        False   \x1b[1;31mnot ready\x1b[0m  y\n";
        assert_eq!(print(&page, terminal), expected);
    }
}
