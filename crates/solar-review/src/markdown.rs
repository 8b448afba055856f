//! A comment for a pull request. Foreign text only appears inside code blocks, so that `@name` in it sends no notification.

use solar_explain::escape;
use solar_explain::fleet::{counted, grouped};

/// The most bytes of a comment. GitHub accepts 65,536 characters.
const MAX_COMMENT: usize = 65_000;
/// The most bytes of each block that is not folded.
const MAX_OPEN: usize = 10_000;
/// The most folded blocks.
const MAX_FOLDED: usize = 60;
/// The most characters of a line, and of the title of a block.
const MAX_LINE: usize = 600;
const MAX_TITLE: usize = 200;
/// The bytes that are reserved for a note about a cut.
const NOTE: usize = 200;

/// Lines of any text.
#[derive(Clone, Debug, Default)]
pub struct Block {
    /// What is shown while it is folded.
    pub title: String,
    /// Its lines.
    pub lines: Vec<String>,
}

/// Returns a comment with a `heading`, which must be our own text, up to two `open` blocks, and the `folded` ones.
///
/// If they do not fit, the longest blocks are cut, so that one large chart does not hide the others.
pub fn comment(heading: &str, open: [&[String]; 2], folded: &[Block]) -> String {
    let mut text = format!("### {heading}\n\n");
    for lines in open.into_iter().filter(|it| !it.is_empty()) {
        text += &code("text", lines, MAX_OPEN);
    }
    let (shown, omitted) = folded.split_at(folded.len().min(MAX_FOLDED));
    let sizes: Vec<_> = shown.iter().map(|it| details(it, MAX_COMMENT).len()).collect();
    let share = share(&sizes, MAX_COMMENT - NOTE - text.len());
    for (block, size) in shown.iter().zip(sizes) {
        text += &details(block, if size <= share { MAX_COMMENT } else { share });
    }
    if !omitted.is_empty() {
        return format!(
            "{text}Cut here: {} left out. `-o text` shows all.\n",
            counted(omitted.len(), "further group")
        );
    }
    text
}

/// Returns the highest limit with which all `sizes` fit into `room`.
fn share(sizes: &[usize], mut room: usize) -> usize {
    let mut sizes = sizes.to_vec();
    sizes.sort_unstable();
    for (done, size) in sizes.iter().enumerate() {
        let even = room / (sizes.len() - done);
        if *size > even {
            return even;
        }
        room -= size;
    }
    usize::MAX
}

fn details(block: &Block, room: usize) -> String {
    let mut title = String::new();
    for character in escape::line(&block.title).chars() {
        match character {
            _ if title.len() >= MAX_TITLE => break,
            '&' => title += "&amp;",
            '<' => title += "&lt;",
            '>' => title += "&gt;",
            other => title.push(other),
        }
    }
    let (start, end) = (format!("<details><summary><code>{title}</code></summary>\n\n"), "</details>\n\n");
    let code = code("diff", &block.lines, room.saturating_sub(start.len() + end.len()));
    format!("{start}{code}{end}")
}

/// Returns a block of code of at most `room` bytes, or of a note if there is no more room than that.
fn code(language: &str, lines: &[String], room: usize) -> String {
    let mut text = format!("```{language}\n");
    for (done, line) in lines.iter().enumerate() {
        let line = escape::line(line);
        let end = line.char_indices().nth(MAX_LINE).map_or(line.len(), |(at, _)| at);
        // Leading backticks would end the block, and GitLab could run a line with a leading slash as a quick action.
        let guard = if line.trim_start().starts_with('`') || line.starts_with('/') { "\\" } else { "" };
        let line = format!("{guard}{}{}\n", &line[..end], if end < line.len() { " ... (cut)" } else { "" });
        if text.len() + line.len() + NOTE > room {
            let left = grouped(lines.len() - done);
            return format!("{text}```\n\nCut here: {left} more lines. `-o text` shows all.\n\n");
        }
        text += &line;
    }
    text + "```\n\n"
}

#[cfg(test)]
mod tests {
    use pulldown_cmark::{Event, Parser, Tag, TagEnd};

    use super::*;

    fn block(title: &str, line: &str, count: usize) -> Block {
        Block { title: title.to_owned(), lines: vec![line.to_owned(); count] }
    }

    #[test]
    fn a_comment_fits_and_one_large_block_hides_no_other() {
        let many = vec!["ä".repeat(2_000); 1_000];
        let folded = [block("large", "+ a line", 50_000), block("small", "+ the end", 3)];
        let text = comment("Plan", [&many, &many], &folded);
        assert!((60_000..=MAX_COMMENT).contains(&text.len()), "{}", text.len());
        assert_eq!((text.matches("Cut here").count(), text.matches("the end").count()), (3, 3));

        let text = comment("Plan", [&many, &many], &vec![block(&"<".repeat(500), "+ a line", 500); 300]);
        assert!(text.len() <= MAX_COMMENT && text.contains("240 further groups"), "{}", text.len());
        assert!(!comment("Plan", [&[], &[]], &folded[1..]).contains("Cut here"));
    }

    #[test]
    fn foreign_text_stays_in_its_code() {
        let foreign =
            ["```", "   `````", "a\n```\n@team", "</details>@team", "\r```\r@team", "/merge", "@team"];
        let lines: Vec<_> = foreign.map(str::to_owned).into();
        let folded = Block { title: "</code>\n\n@team".to_owned(), lines: lines.clone() };
        let text = comment("Plan", [&lines, &[]], &[folded]);
        let (mut is_code, mut outside) = (false, String::new());
        for event in Parser::new(&text) {
            match event {
                Event::Start(Tag::CodeBlock(_)) => is_code = true,
                Event::End(TagEnd::CodeBlock) => is_code = false,
                Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) if !is_code => {
                    outside += &text;
                }
                _ => {}
            }
        }
        let (before, rest) = outside.split_once("<code>").unwrap();
        let after = rest.split_once("</code>").unwrap().1;
        assert_eq!([before, after], ["Plan<details><summary>", "</summary>\n</details>\n"]);
        assert!(!text.lines().any(|it| it.starts_with('/')), "{text}");
    }
}
