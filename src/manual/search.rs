//! Finds the section about a word, such as a kind, a reason or an alert.

use pulldown_cmark::{Event, Tag, TagEnd};

use super::{FIELDS_MARKER, Page, join, split};

/// How many addresses [`nearest`] suggests.
const SUGGESTIONS: usize = 3;

/// How a page has a word. The best match comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    /// It is the name of the page, or a kind whose fields the page lists.
    Page,
    /// It is a heading, a command, or an alert whose runbook has the heading.
    Heading,
    /// A row of a table explains it as a reason.
    Reason,
    /// Another row of a table explains it.
    Row,
    PartOfHeading,
    /// The text has it as code.
    Mention,
}

/// Returns the page and the anchor of each best match for `word`, in the order of `pages`.
pub(super) fn best<'a>(pages: &'a [Page], word: &str) -> Vec<(&'a Page, String)> {
    let wanted = key(word);
    if wanted.is_empty() {
        return Vec::new();
    }
    let mut found = Vec::new();
    for page in pages {
        found.extend(matches(page, &wanted).into_iter().map(|(how, anchor)| (how, page, anchor)));
    }
    let best = found.iter().map(|(how, ..)| *how).min();
    found.retain(|(how, ..)| Some(*how) == best);
    found.dedup_by_key(|(_, page, anchor)| (page.name, anchor.clone()));
    found.into_iter().map(|(_, page, anchor)| (page, anchor)).collect()
}

/// Returns the addresses of the pages and sections whose names are most like `word`, the best first.
pub(super) fn nearest(pages: &[Page], word: &str) -> Vec<String> {
    let wanted = key(word);
    let likeness = |text: &str| strsim::normalized_damerau_levenshtein(&wanted, &key(text));
    let mut all = Vec::new();
    for page in pages {
        all.push((likeness(page.name), page.name.to_owned()));
        for heading in page.headings().iter().skip(1) {
            // One word of a heading says less than a whole name.
            let words = heading.title.split(' ').map(|word| 0.9 * likeness(word));
            all.push((words.fold(likeness(&heading.title), f64::max), join(page.name, &heading.anchor())));
        }
    }
    all.sort_by(|a, b| b.0.total_cmp(&a.0));
    all.into_iter().take(SUGGESTIONS).map(|(_, address)| address).collect()
}

/// Returns what is compared of a text. Case, punctuation and a final `s` do not count.
fn key(text: &str) -> String {
    let key = text.replace(|c: char| !c.is_alphanumeric(), "").to_lowercase();
    key.strip_suffix('s').unwrap_or(&key).to_owned()
}

/// Returns each match for the key `wanted`, with the anchor of its section.
fn matches(page: &Page, wanted: &str) -> Vec<(Match, String)> {
    let kinds = page.text.lines().filter_map(|line| line.strip_prefix(FIELDS_MARKER));
    if kinds.chain([page.name]).any(|name| key(name) == wanted) {
        return vec![(Match::Page, String::new())];
    }
    let (headings, mut found) = (page.headings(), Vec::new());
    for heading in &headings {
        let words: Vec<_> = heading.title.split(' ').collect();
        let mut parts = (1..words.len()).flat_map(|length| words.windows(length));
        if key(heading.title.trim_start_matches("solar-controller ")) == wanted {
            found.push((Match::Heading, heading.anchor()));
        } else if parts.any(|part| key(&part.concat()) == wanted) {
            found.push((Match::PartOfHeading, heading.anchor()));
        }
    }
    let section_at = |offset: usize| {
        headings.iter().rfind(|it| it.start <= offset).map(super::Heading::anchor).unwrap_or_default()
    };
    // The titles of the current table's columns, the current column, and whether the current row is about the word.
    let (mut titles, mut column, mut is_subject) = (Vec::new(), 0, false);
    for (event, range) in page.events() {
        let title = titles.get(column).copied();
        match event {
            Event::Start(Tag::TableHead) => {
                titles = page.text[range].trim().trim_matches('|').split('|').map(str::trim).collect();
            }
            Event::End(TagEnd::TableCell) => column += 1,
            Event::End(TagEnd::TableHead | TagEnd::TableRow) => (column, is_subject) = (0, false),
            Event::End(TagEnd::Table) => titles.clear(),
            Event::Code(code) if names(&code, wanted) => {
                let how = match (title, column) {
                    (Some("reason"), _) => Match::Reason,
                    (Some("event"), _) | (Some(_), 0) => Match::Row,
                    _ => Match::Mention,
                };
                is_subject |= how != Match::Mention;
                found.push((how, section_at(range.start)));
            }
            Event::Start(Tag::Link { dest_url, .. }) if is_subject && title == Some("runbook") => {
                if let ("", anchor) = split(&dest_url) {
                    found.push((Match::Heading, anchor.to_owned()));
                }
            }
            _ => {}
        }
    }
    found
}

/// Whether `code` names the key `wanted`. The value of a flag, and the prefix of a field or an annotation, may be left out.
fn names(code: &str, wanted: &str) -> bool {
    let short =
        if code.starts_with("--") { code.split([' ', '=']).next() } else { code.rsplit(['.', '/']).next() };
    short.into_iter().chain([code]).any(|name| key(name) == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_word_gets_the_three_nearest_addresses() {
        let texts = [
            ("week", "# Week\n## Hotfix\n## End a freeze\n"),
            ("target", "# Target\n## Add a Target\n## Limits\n"),
        ];
        let pages = texts.map(|(name, text)| Page { name, path: "", text, group: "" });
        for (word, expected) in [
            ("tragets", "target target#add-a-target"),
            ("hot-fixes", "week#hotfix"),
            ("freez", "week#end-a-freeze"),
        ] {
            let found = nearest(&pages, word);
            assert!(found.len() == 3 && found.join(" ").starts_with(expected), "{word}: {found:?}");
        }
    }

    #[test]
    fn a_word_finds_the_sections_that_match_it_best() {
        let guide = "# Guide\n\n## Grants\n\n`HeldBack`, `Rare`\n\n## Pull Secrets expire\n\n## Limits\n\n## Alerts\n\n\
            | alert | runbook |\n| - | - |\n| `Down`, `Gone` | [x](#limits) |\n| `HeldBack` | |\n| `Slow` | [x](#grants) |\n";
        let reference = "# Reference\n\n<!-- fields: ReferenceGrant -->\n\n## Secrets\n\n## Limits\n\n\
            | name | use |\n| - | - |\n| `spec.maxFailed` | `Rare` |\n| `--stale-grace DURATION` | |\n\n## Ready\n\n\
            | status | reason |\n| - | - |\n| False | `HeldBack` |\n| True | `HeldBack` |\n\n`maxFailed`\n\n\
            ## When to connect\n\n## solar-controller connect\n";
        let pages = [("rollouts", guide), ("grants", reference)].map(|(name, text)| Page {
            name,
            path: "",
            text,
            group: "",
        });
        for (word, expected) in [
            ("rollout", "rollouts#"),
            ("Grant", "grants#"),
            ("referencegrant", "grants#"),
            ("secret", "grants#secrets"),
            ("limits", "rollouts#limits grants#limits"),
            ("Gone", "rollouts#limits"),
            ("heldback", "grants#ready"),
            ("maxFailed", "grants#limits"),
            ("stale-grace", "grants#limits"),
            ("pull secret", "rollouts#pull-secrets-expire"),
            ("Rare", "rollouts#grants grants#limits"),
            ("connect", "grants#solar-controller-connect"),
            ("pul", ""),
            ("?", ""),
        ] {
            let found: Vec<_> =
                best(&pages, word).iter().map(|(page, anchor)| format!("{}#{anchor}", page.name)).collect();
            assert_eq!(found.join(" "), expected, "{word}");
        }
    }
}
