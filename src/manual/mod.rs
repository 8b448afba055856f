//! The manual, which the program carries because many of its users have no internet.

pub mod html;
mod pages;
mod search;

use std::fmt::Write as _;
use std::ops::Range;

use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd};

pub use self::pages::PAGES;

/// The start of the line before the generated fields of a kind. The kind follows.
pub(crate) const FIELDS_MARKER: &str = "<!-- fields: ";

/// How many further matches [`look_up`] names.
const MAX_FURTHER: usize = 10;

/// A page of the manual.
#[derive(Debug)]
pub struct Page {
    /// The name by which users ask for it.
    pub name: &'static str,
    /// Its file, from the root of the repository.
    pub path: &'static str,
    /// Its Markdown.
    pub text: &'static str,
    /// The heading under which the table of contents lists it.
    group: &'static str,
}

/// A heading of a page.
#[derive(Debug)]
struct Heading {
    level: HeadingLevel,
    title: String,
    /// The offset of its line in the page.
    start: usize,
}

impl Heading {
    /// Returns the anchor that GitHub gives to the heading.
    fn anchor(&self) -> String {
        let kept = self.title.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>().to_lowercase()
    }
}

impl Page {
    /// Finds a page by its name or its file, in any case.
    pub fn find(spelled: &str) -> Option<&'static Self> {
        let name = name_of(spelled);
        PAGES.iter().find(|page| page.name == name)
    }

    /// Returns the first heading.
    pub fn title(&self) -> String {
        self.headings().into_iter().next().map(|heading| heading.title).unwrap_or_default()
    }

    /// Returns the anchors of all sections below the title.
    pub fn anchors(&self) -> Vec<String> {
        self.headings().iter().skip(1).map(Heading::anchor).collect()
    }

    /// Returns a section with its subsections, or the whole page if `anchor` is empty.
    pub fn section(&self, anchor: &str) -> Option<&'static str> {
        if anchor.is_empty() {
            return Some(self.text);
        }
        let headings = self.headings();
        let mut from_there = headings.iter().skip_while(|heading| heading.anchor() != anchor);
        let first = from_there.next()?;
        let next = from_there.find(|heading| heading.level <= first.level);
        Some(&self.text[first.start..next.map_or(self.text.len(), |heading| heading.start)])
    }

    fn events(&self) -> impl Iterator<Item = (Event<'static>, Range<usize>)> {
        Parser::new_ext(self.text, Options::ENABLE_TABLES).into_offset_iter()
    }

    fn headings(&self) -> Vec<Heading> {
        let (mut headings, mut open) = (Vec::new(), None);
        for (event, range) in self.events() {
            match (event, &mut open) {
                (Event::Start(Tag::Heading { level, .. }), _) => {
                    open = Some(Heading { level, title: String::new(), start: range.start });
                }
                (Event::Text(text) | Event::Code(text), Some(heading)) => heading.title.push_str(&text),
                (Event::End(TagEnd::Heading(_)), _) => headings.extend(open.take()),
                _ => {}
            }
        }
        headings
    }
}

/// Splits `PAGE` or `PAGE#SECTION` into the page and the anchor.
fn split(address: &str) -> (&str, &str) {
    address.split_once('#').unwrap_or((address, ""))
}

/// The reverse of [`split`].
fn join(name: &str, anchor: &str) -> String {
    if anchor.is_empty() { name.to_owned() } else { format!("{name}#{anchor}") }
}

/// Returns the name of a page that a user or a link has spelled in another case, or as a file in any folder.
fn name_of(spelled: &str) -> String {
    let path = spelled.trim_start_matches("../").to_lowercase();
    let file = path.rsplit('/').next().unwrap_or_default();
    let page = PAGES.iter().find(|page| page.path.eq_ignore_ascii_case(&path));
    page.map_or(file.trim_end_matches(".md"), |page| page.name).to_owned()
}

/// Returns the Markdown of `PAGE` or `PAGE#SECTION`, without comments.
///
/// # Errors
/// Suggests three addresses for an unknown page, and names the sections of a known one.
pub fn read(address: &str) -> Result<String, String> {
    let (name, anchor) = split(address);
    let Some(page) = Page::find(name) else {
        return Err(format!(
            "the manual has no page {name:?}. Try {}",
            search::nearest(PAGES, name).join(", ")
        ));
    };
    let section = page.section(&anchor.to_lowercase()).ok_or_else(|| {
        let anchors = page.anchors().join(", ");
        format!("the page {} has no section {anchor:?}. Its sections are: {anchors}", page.name)
    })?;
    let lines: Vec<_> = section.lines().filter(|line| !line.starts_with("<!--")).collect();
    Ok(lines.join("\n").replace("\n\n\n", "\n\n").trim_end().to_owned() + "\n")
}

/// Like [`read`], but also finds the section about a word. The last lines name that section, and others that match as well.
///
/// # Errors
/// Suggests three addresses for an unknown page, and names the sections of a known one.
pub fn look_up(wanted: &str) -> Result<String, String> {
    if ["readme", "index"].contains(&&*name_of(wanted)) {
        return Ok(contents());
    }
    read(wanted).or_else(|error| {
        let found = if wanted.contains('#') { Vec::new() } else { search::best(PAGES, wanted) };
        let mut addresses = found.iter().map(|(page, anchor)| join(page.name, anchor));
        let first = addresses.next().ok_or(error)?;
        let mut text = format!("{}\nFrom: {first}\n", read(&first)?);
        let further: Vec<_> = addresses.take(MAX_FURTHER).collect();
        if !further.is_empty() {
            // Writing to a String does not fail.
            let _ = writeln!(text, "See also: {}", further.join(", "));
        }
        Ok(text)
    })
}

/// Lists all pages in their groups, with a `heading` for each group and a `line` for each page.
fn list(heading: impl Fn(&str) -> String, line: impl Fn(&Page) -> String) -> String {
    let groups = PAGES.chunk_by(|a, b| a.group == b.group).map(|pages| {
        let lines: Vec<_> = pages.iter().map(&line).collect();
        format!("{}\n{}\n", heading(pages[0].group), lines.join("\n"))
    });
    groups.collect::<Vec<_>>().join("\n")
}

/// Returns the name and the title of each page, in groups.
pub fn contents() -> String {
    let width = PAGES.iter().map(|page| page.name.len()).max().unwrap_or_default();
    list(|group| format!("{group}:"), |page| format!("  {:width$}  {}", page.name, page.title()))
}

/// Returns the page docs/README.md: the handbook page by page, and each other group in a paragraph.
pub fn index() -> String {
    let link = |page: &Page, text: &str| {
        let file = page.path.strip_prefix("docs/").map_or_else(|| format!("../{}", page.path), str::to_owned);
        format!("[{text}]({file})")
    };
    let groups = PAGES.chunk_by(|a, b| a.group == b.group).map(|pages| {
        if pages[0].group == pages::HANDBOOK {
            let lines =
                pages.iter().map(|page| format!("1. {} (`{}`)\n", link(page, &page.title()), page.name));
            return lines.chain(["\n## The rest\n".to_owned()]).collect();
        }
        let links: Vec<_> = pages.iter().map(|page| link(page, page.name)).collect();
        format!("**{}:** {}\n", pages[0].group, links.join(", "))
    });
    format!(
        "# Manual\n\n<!-- Generated by `make docs` from src/manual/pages.rs; do not edit. -->\n\n\
         The handbook is all that a team needs to run a fleet. Its first four pages lead to production.\n\n\
         `solar-controller docs PAGE` prints a page, and `docs WORD` finds the section about a word, such as `freeze`, a reason or an\n\
         alert.\n\n## The handbook\n\n{}\n\
         The program does not carry the [design decisions](development/adr/) and [CONTRIBUTING.md](../CONTRIBUTING.md).\n",
        groups.collect::<Vec<_>>().join("\n")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_ends_before_the_next_heading_of_its_level() {
        let text = "# Title\n\n## `Ready`: what's it?\n\n```sh\n# no heading\n```\n\n### Inner\n\nx\n\n## Last\n\ny\n";
        let page = Page { name: "a", path: "docs/a.md", text, group: "" };
        assert_eq!(page.title(), "Title");
        assert_eq!(page.anchors(), ["ready-whats-it", "inner", "last"]);
        for (anchor, expected) in [
            (
                "ready-whats-it",
                Some("## `Ready`: what's it?\n\n```sh\n# no heading\n```\n\n### Inner\n\nx\n\n"),
            ),
            ("inner", Some("### Inner\n\nx\n\n")),
            ("last", Some("## Last\n\ny\n")),
            ("no-heading", None),
        ] {
            assert_eq!(page.section(anchor), expected, "{anchor}");
        }
    }

    #[test]
    fn a_page_is_found_as_links_and_users_spell_it() {
        for name in ["target", "Target", "target.md", "docs/target.md", "../reference/target.md"] {
            assert_eq!(Page::find(name).map(|page| page.name), Some("target"), "{name}");
        }
        assert!(Page::find("../Cargo.toml").is_none());
    }
}
