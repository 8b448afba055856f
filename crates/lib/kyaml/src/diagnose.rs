//! Finds the cause of a syntax error that the parser notices too late, or cannot name.

use super::ParseError;
use super::parse::{MAX_NODES, parse_document};
use super::scan::{COLON_MISSING, KEY_NOT_ALLOWED};

/// Returns a more precise error for the document `text`, or `error` itself.
pub(super) fn refine(text: &str, error: ParseError) -> ParseError {
    find_lookalike(text, &error).or_else(|| find_broken_key(text, &error)).unwrap_or(error)
}

/// Returns the name of a character that looks like YAML syntax, and the text that it stands for.
fn lookalike(character: char) -> Option<(&'static str, &'static str)> {
    Some(match character {
        '\u{A0}' | '\u{2007}' | '\u{202F}' => ("a no-break space", " "),
        '\u{1680}' | '\u{2000}'..='\u{200A}' | '\u{205F}' | '\u{3000}' => ("a special space", " "),
        '\u{AD}' | '\u{200B}'..='\u{200F}' | '\u{2060}' | '\u{FEFF}' => ("an invisible character", ""),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "-"),
        '\u{FF1A}' => ("a full-width colon", ":"),
        _ => return None,
    })
}

/// Finds the lookalike that causes `error`, by parsing the text again with lookalikes replaced.
fn find_lookalike(text: &str, error: &ParseError) -> Option<ParseError> {
    let found: Vec<_> = (text.char_indices())
        .filter_map(|(at, character)| Some((at, character, lookalike(character)?)))
        .collect();
    // Returns whether the error disappears if all lookalikes up to the byte `last` are replaced.
    let is_repaired = |last: usize| {
        let (mut repaired, mut copied) = (String::with_capacity(text.len()), 0);
        for (at, character, (_, meant)) in found.iter().take_while(|(at, ..)| *at <= last) {
            repaired.extend([&text[copied..*at], meant]);
            copied = at + character.len_utf8();
        }
        repaired.push_str(&text[copied..]);
        parse_document(&repaired, &mut { MAX_NODES }).err().is_none_or(|other| other.line > error.line)
    };
    let end: usize = text.split_inclusive('\n').take(error.line as usize).map(str::len).sum();
    let above = &found[..found.partition_point(|(at, ..)| *at < end)];
    // The unchanged text parses if the error is about the size of the whole file.
    if above.is_empty() || parse_document(text, &mut { MAX_NODES }).is_ok() || !is_repaired(end - 1) {
        return None;
    }
    let &(at, character, (name, meant)) = above.get(above.partition_point(|(at, ..)| !is_repaired(*at)))?;
    let advice = match meant {
        "" => "remove it".to_owned(),
        " " => "replace it with a space".to_owned(),
        _ => format!("replace it with `{meant}`"),
    };
    Some(ParseError {
        line: u32::try_from(text[..at].matches('\n').count() + 1).ok()?,
        message: format!("{name} (U+{:04X}) is not YAML syntax; {advice}", u32::from(character)),
    })
}

/// Finds a key that lacks its colon or the space after it.
///
/// The first key of a mapping then starts a string, and the parser fails only at the next intact key.
fn find_broken_key(text: &str, error: &ParseError) -> Option<ParseError> {
    let lines: Vec<&str> = text.split('\n').take(error.line as usize).collect();
    let mut at = lines.len().checked_sub(1)?;
    let column = |line: &str| line.len() - line.trim_start_matches([' ', '-']).len();
    if error.message == KEY_NOT_ALLOWED {
        let (last, expected) = (at, column(lines[at]));
        let is_key = |line: &str| line.contains(": ") || line.trim_end().ends_with(':');
        for candidate in (0..last).rev().filter(|at| !lines[*at].trim().is_empty()) {
            let line = lines[candidate];
            if column(line) != expected || is_key(line) || line.trim_start().starts_with('#') {
                // The lines continue the value of this key, so the indentation of the last one is wrong.
                let value = line.split_once(": ").map_or("", |(_, value)| value.trim());
                if !value.is_empty() && !value.starts_with('#') && !line.trim_start().starts_with('#') {
                    return None;
                }
                break;
            }
            at = candidate;
            if line[..expected].contains('-') {
                break;
            }
        }
        if at == last {
            return None;
        }
    } else if error.message != COLON_MISSING {
        return None;
    }
    let has_colon = lines[at].split_whitespace().find(|word| *word != "-")?.contains(':');
    let message = if has_colon { "the space after the colon is missing" } else { COLON_MISSING };
    Some(ParseError { line: u32::try_from(at + 1).ok()?, message: message.into() })
}
