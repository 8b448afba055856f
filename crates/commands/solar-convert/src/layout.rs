//! Fits the sections of the report into a number of lines.

use std::collections::{BTreeMap, BTreeSet};

use crate::family::STAYS_ELSEWHERE;
use crate::output::one_line;

/// The most characters in a line.
const WIDTH: usize = 140;
/// The fewest lines of a section: the title, the number of its findings, and the empty line after it.
const LEAST: usize = 3;
const ITEM_INDENT: &str = "      ";

/// Texts, each with the items that it is about.
pub(crate) type Entries = BTreeMap<String, BTreeSet<String>>;

/// How a section gets shorter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shortening {
    /// Long lists of items end early, and then rare texts are left out.
    Cut,
    /// Each item is named, if need be with only the start of one text. One line for each does not count towards the limit.
    LinePerItem,
}

pub(crate) struct Section {
    pub title: String,
    pub entries: Entries,
    /// Its share of the lines, if there are too few for all sections.
    pub weight: usize,
    pub shortening: Shortening,
}

/// Returns all `sections` in full.
pub(crate) fn whole(sections: &[Section]) -> String {
    join(sections.iter().flat_map(|it| it.lines(usize::MAX)))
}

/// Returns `sections` in at most `limit` lines. If anything is cut, they end with the name of `file`, which has it all.
pub(crate) fn fitted(sections: &[Section], limit: usize, file: &str) -> String {
    let free: Vec<_> = sections.iter().map(Section::free_lines).collect();
    let with = |most: usize| -> Vec<_> { sections.iter().map(|it| it.lines(most)).collect() };
    let fits = |lines: &Vec<Vec<String>>, limit: usize| {
        lines.iter().zip(&free).map(|(it, free)| it.len().saturating_sub(*free)).sum::<usize>() <= limit
    };
    if fits(&with(usize::MAX), limit) {
        return whole(sections);
    }
    let hint = [clip(&format!("This is a part. {file} has all findings, with all names.")), String::new()];
    let limit = limit.saturating_sub(hint.len());
    // A further text says more than further items do.
    let lines = [4, 3, 2].into_iter().map(with).find(|it| fits(it, limit));
    let lines = lines.unwrap_or_else(|| shared_out(sections, with(1), &free, limit));
    join(lines.into_iter().flatten().chain(hint))
}

/// Shortens the `lines` of each section that has more than its share of `limit`.
fn shared_out(
    sections: &[Section],
    mut lines: Vec<Vec<String>>,
    free: &[usize],
    limit: usize,
) -> Vec<Vec<String>> {
    // Short sections come first, and leave what they do not need to the others.
    let mut order: Vec<_> = (0..sections.len()).filter(|it| !lines[*it].is_empty()).collect();
    order.sort_by_key(|it| lines[*it].len().saturating_sub(LEAST + free[*it]) * 100 / sections[*it].weight);
    let mut left = limit.saturating_sub(LEAST * order.len());
    let mut weights: usize = order.iter().map(|it| sections[*it].weight).sum();
    for at in order {
        let section = &sections[at];
        let allowed = LEAST + free[at] + left * section.weight / weights;
        if lines[at].len() > allowed {
            lines[at] = section.framed(match section.shortening {
                Shortening::LinePerItem => section.line_per_item(allowed - 2),
                Shortening::Cut => section.cut(allowed - 2),
            });
        }
        left = left + LEAST - lines[at].len().saturating_sub(free[at]);
        weights -= section.weight;
    }
    lines
}

/// Wraps the lines of `text` that are no commands. Beyond `limit` lines, its last list items give way to the name of `file`.
pub(crate) fn wrapped(text: &str, limit: usize, file: &str) -> String {
    let block = |line: &str| match line.strip_prefix("  - ") {
        _ if line.is_empty() || line.starts_with("  $ ") => vec![line.to_owned()],
        Some(item) => wrap(words(item), "  - ", "    "),
        None => wrap(words(line), "", "    "),
    };
    let mut blocks: Vec<_> = text.lines().map(block).collect();
    let mut gap = None;
    while blocks.iter().map(Vec::len).sum::<usize>() + usize::from(gap.is_some()) > limit
        && let Some(at) = blocks.iter().rposition(|it| it[0].starts_with("  - "))
    {
        blocks.remove(at);
        gap = Some(at);
    }
    if let Some(at) = gap {
        blocks.insert(at, vec![clip(&format!("  - And more, which {file} lists"))]);
    }
    join(blocks.into_iter().flatten())
}

fn join(lines: impl Iterator<Item = String>) -> String {
    lines.flat_map(|it| [it, "\n".to_owned()]).collect()
}

impl Section {
    fn free_lines(&self) -> usize {
        match self.shortening {
            Shortening::Cut => 0,
            Shortening::LinePerItem => self.entries.values().flatten().collect::<BTreeSet<_>>().len(),
        }
    }

    /// Returns its lines, with at most `most` lines of items for each text.
    fn lines(&self, most: usize) -> Vec<String> {
        let most = if self.shortening == Shortening::Cut { most } else { usize::MAX };
        let entries: Vec<_> =
            self.entries.iter().flat_map(|(text, items)| entry(text, items, most)).collect();
        if entries.is_empty() { entries } else { self.framed(entries) }
    }

    fn framed(&self, lines: Vec<String>) -> Vec<String> {
        [vec![clip(&format!("{}:", self.title))], lines, vec![String::new()]].concat()
    }

    /// Returns the entries, the most common first.
    fn by_frequency(&self) -> Vec<(&String, &BTreeSet<String>)> {
        let mut entries: Vec<_> = self.entries.iter().filter(|it| !it.1.is_empty()).collect();
        entries.sort_by_key(|it| std::cmp::Reverse(it.1.len()));
        entries
    }

    /// Returns at most `room` lines: the entries that fit, and one line for each item that they lack.
    fn line_per_item(&self, room: usize) -> Vec<String> {
        let (mut lines, mut unnamed) = (Vec::new(), BTreeMap::new());
        // An application that stays on one cluster stays on all, and that must not hide the cause.
        let (effects, entries): (Vec<_>, Vec<_>) =
            self.by_frequency().into_iter().partition(|it| it.0.ends_with(STAYS_ELSEWHERE));
        for (text, items) in effects.iter().chain(entries.iter().rev()) {
            unnamed.extend(items.iter().map(|it| (it, *text)));
        }
        for (text, items) in entries {
            let (whole, named) =
                (entry(text, items, usize::MAX), items.iter().filter(|it| unnamed.contains_key(it)).count());
            let gains =
                items.len() > 1 || items.iter().any(|it| short_line(it, text) != format!("  - {it}: {text}"));
            if gains && lines.len() + whole.len() + unnamed.len() - named <= room {
                lines.extend(whole);
                unnamed.retain(|it, _| !items.contains(*it));
            }
        }
        lines.extend(unnamed.into_iter().map(|(item, text)| short_line(item, text)));
        lines
    }

    /// Returns at most `room` lines: the entries that fit, and the number of the others.
    fn cut(&self, room: usize) -> Vec<String> {
        let (mut lines, mut omitted) = (Vec::new(), 0);
        for (text, items) in self.by_frequency() {
            match entry(text, items, 1) {
                more if lines.len() + more.len() < room => lines.extend(more),
                _ => omitted += 1,
            }
        }
        lines.push(format!("  - Findings that are not shown: {omitted}"));
        lines
    }
}

/// Returns `item` with the sentences of `text` that fit into one line. A command that is cut off could still be pasted.
fn short_line(item: &str, text: &str) -> String {
    let line = format!("  - {item}: {text}");
    let ends = line.match_indices(". ").map(|it| it.0).chain([line.len()]);
    clip(ends.map(|it| &line[..it]).take_while(|it| it.chars().count() <= WIDTH).last().unwrap_or(&line))
}

/// Returns the lines of `text`, and at most `most` lines of `items`.
fn entry(text: &str, items: &BTreeSet<String>, most: usize) -> Vec<String> {
    if items.is_empty() {
        return Vec::new();
    }
    let mut lines = wrap(words(&format!("{}:", one_line(text))), "  - ", "    ");
    let list = |count: usize| {
        let rest = (count < items.len()).then(|| format!("and {} more", items.len() - count));
        let shown = items.iter().take(count).enumerate();
        let shown = shown.map(|(at, it)| one_line(it) + if at + 1 < items.len() { "," } else { "" });
        wrap(shown.chain(rest), ITEM_INDENT, ITEM_INDENT)
    };
    // An item needs at least three characters.
    let counts: Vec<_> = (1..=items.len().min(most.saturating_mul(WIDTH / 3))).collect();
    let all = list(counts.len());
    lines.extend(if all.len() <= most {
        all
    } else {
        list(counts.partition_point(|it| list(*it).len() <= most))
    });
    lines
}

/// Splits `text` at its spaces. A command between backticks stays whole if it fits into a line.
fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match words.last_mut() {
            Some(last) if last.matches('`').count() % 2 == 1 && last.len() + word.len() < WIDTH - 10 => {
                last.extend([" ", word]);
            }
            _ => words.push(word.to_owned()),
        }
    }
    words
}

/// Fills lines with `words`. The first line starts with `first`, and the others with `indent`.
fn wrap(words: impl IntoIterator<Item = String>, first: &str, indent: &str) -> Vec<String> {
    let (mut lines, mut length) = (Vec::<String>::new(), 0);
    for word in words {
        for part in word.chars().collect::<Vec<_>>().chunks(WIDTH - indent.len()) {
            match lines.last_mut() {
                Some(line) if length + 1 + part.len() <= WIDTH => {
                    line.extend([&' '].into_iter().chain(part));
                    length += 1 + part.len();
                }
                last => {
                    let start = if last.is_none() { first } else { indent };
                    length = start.len() + part.len();
                    lines.push(start.chars().chain(part.iter().copied()).collect());
                }
            }
        }
    }
    lines
}

fn clip(line: &str) -> String {
    let line = one_line(line);
    if line.chars().count() <= WIDTH {
        line
    } else {
        line.chars().take(WIDTH - 3).chain("...".chars()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a section with `texts` texts of `length` words, each about `items` items of its own.
    fn section([texts, length, items]: [usize; 3], weight: usize, shortening: Shortening) -> Section {
        let entry = |text: usize| {
            let items = (0..items).map(|it| format!("{}-{text}-{it}", "é".repeat(length)));
            (format!("{text} {}", "a `b c`\n".repeat(length)), items.collect())
        };
        Section { title: "Title".to_owned(), entries: (0..texts).map(entry).collect(), weight, shortening }
    }

    #[test]
    fn sections_of_any_size_fit_and_only_a_cut_names_the_file() {
        let sizes = [[0, 0, 0], [1, 1, 1], [3, 30, 2], [1, 2, 400], [90, 3, 1], [2, 700, 1], [12, 20, 12]];
        for (first, second, limit) in
            sizes.iter().flat_map(|a| sizes.iter().flat_map(move |b| [11, 23, 70].map(|it| (*a, *b, it))))
        {
            let sections = [
                section(first, 1, Shortening::Cut),
                section(second, 2, Shortening::LinePerItem),
                section(second, 4, Shortening::Cut),
            ];
            let (text, all) = (fitted(&sections, limit, "FILE"), whole(&sections));
            let case = format!("{first:?} {second:?} {limit}:\n{text}");
            assert!(text.lines().count() <= limit + second[0] * second[2], "{case}");
            assert!(text.lines().chain(all.lines()).all(|it| it.chars().count() <= WIDTH), "{case}");
            assert_eq!(text.contains("FILE has all"), text != all, "{case}");
        }
    }

    #[test]
    fn the_one_line_of_an_item_has_its_cause_rather_than_the_effect() {
        let effect = format!("It stays on prod, {STAYS_ELSEWHERE}");
        let entries = [(&*effect, &["db", "web"][..]), ("It is suspended", &["web"])];
        let entries =
            entries.map(|(text, items)| (text.to_owned(), items.iter().map(|it| (*it).to_owned()).collect()));
        let section = Section {
            title: String::new(),
            entries: entries.into(),
            weight: 1,
            shortening: Shortening::LinePerItem,
        };
        assert_eq!(
            section.line_per_item(2),
            [format!("  - db: {effect}"), "  - web: It is suspended".to_owned()]
        );
    }

    #[test]
    fn one_line_for_an_item_ends_with_a_sentence() {
        let text = format!("No folder. Really. Run `git {}`", "a".repeat(WIDTH));
        assert_eq!(short_line("web", &text), "  - web: No folder. Really");
    }

    #[test]
    fn steps_lose_their_last_items_but_no_command() {
        let (command, item) =
            (format!("  $ bash {}\n", "a ".repeat(WIDTH)), format!("  - {}b\n", "b ".repeat(100)));
        let text = wrapped(&format!("1. Edit:\n{}{command}", item.repeat(5)), 6, "FILE");
        assert!(text.ends_with(&format!(" b\n  - And more, which FILE lists\n{command}")), "{text}");
        assert_eq!(text.lines().count(), 5);
    }

    #[test]
    fn a_list_that_is_cut_counts_the_rest_and_a_command_is_not_split() {
        let items = (100..200).map(|it| it.to_string()).collect();
        let lines = entry(&format!("{} `git submodule add`", "a".repeat(125)), &items, 1);
        assert_eq!(lines[1], "    `git submodule add`:");
        assert!(lines[2].ends_with(" 123, and 76 more") && lines.len() == 3, "{lines:?}");
    }
}
