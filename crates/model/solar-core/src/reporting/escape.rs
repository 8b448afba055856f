//! Makes text from objects, servers and files safe for terminals and shells.

use std::fmt::Write as _;

/// Returns `text` with `\uXXXX` instead of each character that controls a terminal or the direction of text. Line feeds
/// and tabs stay. JSON stays valid, and keeps its meaning.
pub fn lines(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let is_invisible = matches!(
            character,
            '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        );
        if is_invisible || character.is_control() && !matches!(character, '\n' | '\t') {
            // Writing to a String does not fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Like [`lines`], with spaces instead of line breaks and tabs, so that the text cannot forge a line of its own.
pub fn line(text: &str) -> String {
    lines(&text.replace(['\n', '\r', '\t'], " "))
}

/// Like [`line()`], and quoted if a shell would not take the text as one word.
pub fn word(text: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:@=".contains(character);
    if text.chars().all(is_plain) && !text.is_empty() {
        return text.to_owned();
    }
    format!("'{}'", line(text).replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_text_stays_text() {
        for (text, as_lines, as_word) in [
            ("edge-1", "edge-1", "edge-1"),
            ("Größe 日本", "Größe 日本", "'Größe 日本'"),
            ("a\x1b[2J\x07\u{9b}", r"a\u001b[2J\u0007\u009b", r"'a\u001b[2J\u0007\u009b'"),
            ("\u{202e}a\u{2066}\u{200f}", r"\u202ea\u2066\u200f", r"'\u202ea\u2066\u200f'"),
            ("a\r\nCause:", "a\\u000d\nCause:", "'a  Cause:'"),
            ("$(id)';", "$(id)';", r"'$(id)'\'';'"),
        ] {
            assert_eq!((&*lines(text), &*word(text)), (as_lines, as_word));
        }
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = serde_json::json!({ "a\u{202e}": "\\\u{9b}\x1b\n" });
        assert_eq!(serde_json::from_str::<serde_json::Value>(&lines(&format!("{value:#}"))).unwrap(), value);
    }
}
