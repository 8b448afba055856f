//! A comment for a pull request. Foreign text only appears inside code blocks, so that `@name` in it sends no notification.

use solar_core::reporting::wording::{counted, grouped};
use solar_explain::escape;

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
/// The most bytes of a folded block without its lines.
const FRAME: usize = MAX_TITLE + NOTE;
/// How the lines of an object begin.
const OBJECT: &str = "=== ";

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
    with_index(heading, open, folded, &[])
}

/// Like [`comment`]. If it is cut, it also has the `index` of all objects, which gets its room first.
pub fn with_index(heading: &str, open: [&[String]; 2], folded: &[Block], index: &[String]) -> String {
    let mut text = format!("### {heading}\n\n");
    for lines in open.into_iter().filter(|it| !it.is_empty()) {
        text += &code("text", lines, MAX_OPEN);
    }
    let (shown, omitted) = folded.split_at(folded.len().min(MAX_FOLDED));
    let sizes: Vec<_> = shown.iter().map(|it| details(it, usize::MAX).len()).collect();
    let room = MAX_COMMENT - NOTE - text.len();
    if !index.is_empty() && (!omitted.is_empty() || sizes.iter().sum::<usize>() > room) {
        let index = Block { title: "All objects that change".to_owned(), lines: index.to_vec() };
        text += &details(&index, room - shown.len() * FRAME);
    }
    let share = share(&sizes, MAX_COMMENT - NOTE - text.len());
    for (block, size) in shown.iter().zip(sizes) {
        text += &details(block, if size <= share { usize::MAX } else { share });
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
    let room = room.saturating_sub(start.len() + end.len());
    format!(
        "{start}{}{end}",
        code("diff", &shorten_objects(&block.lines, room.saturating_sub(2 * NOTE)), room)
    )
}

/// Cuts the longest objects among `lines` to fit into `room`, so that a large one does not hide those after it.
fn shorten_objects(lines: &[String], room: usize) -> Vec<String> {
    let objects: Vec<_> = lines.chunk_by(|_, next| !next.starts_with(OBJECT)).collect();
    let sizes: Vec<usize> =
        objects.iter().map(|lines| lines.iter().map(|it| code_line(it).len()).sum()).collect();
    let (share, mut kept) = (share(&sizes, room), Vec::new());
    for (lines, size) in objects.into_iter().zip(sizes) {
        let mut used = NOTE;
        let fitting = lines.iter().take_while(|line| {
            used += code_line(line).len();
            size <= share || used <= share
        });
        let (shown, cut) = lines.split_at(fitting.count().max(1));
        kept.extend_from_slice(shown);
        kept.extend((!cut.is_empty()).then(|| note_of_cut(cut.len())));
    }
    kept
}

fn note_of_cut(lines: usize) -> String {
    format!("Cut here: {} more lines. `-o text` shows all.", grouped(lines))
}

fn code_line(line: &str) -> String {
    let line = escape::line(line);
    let end = line.char_indices().nth(MAX_LINE).map_or(line.len(), |(at, _)| at);
    // Leading backticks would end the block, and GitLab could run a line with a leading slash as a quick action.
    let guard = if line.trim_start().starts_with('`') || line.starts_with('/') { "\\" } else { "" };
    format!("{guard}{}{}\n", &line[..end], if end < line.len() { " ... (cut)" } else { "" })
}

/// Returns a block of code of at most `room` bytes, or of a note if there is no more room than that.
fn code(language: &str, lines: &[String], room: usize) -> String {
    let mut text = format!("```{language}\n");
    for (done, line) in lines.iter().enumerate() {
        let line = code_line(line);
        if text.len() + line.len() + NOTE > room {
            return format!("{text}```\n\n{}\n\n", note_of_cut(lines.len() - done));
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
        let text = with_index("Plan", [&many, &many], &folded, &[]);
        assert!((60_000..=MAX_COMMENT).contains(&text.len()), "{}", text.len());
        assert_eq!((text.matches("Cut here").count(), text.matches("the end").count()), (3, 3));

        let text =
            with_index("Plan", [&many, &many], &vec![block(&"<".repeat(500), "+ a line", 500); 300], &many);
        assert!(text.len() <= MAX_COMMENT && text.contains("240 further groups"), "{}", text.len());
        assert!(!with_index("Plan", [&[], &[]], &folded[1..], &many).contains("Cut here"));
    }

    #[test]
    fn a_large_object_hides_no_other_and_a_cut_comment_has_the_index() {
        let mut group = block("group", "+ a line", 20_000);
        group.lines.extend(["=== Deployment web is changed", "+ image: new"].map(str::to_owned));
        for folded in [vec![group], vec![block("small", "+ image: new", 1); MAX_FOLDED + 1]] {
            let text = with_index("Plan", [&[], &[]], &folded, &["the index".to_owned()]);
            assert!(text.len() <= MAX_COMMENT && text.contains("image: new") && text.contains("the index"));
        }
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
