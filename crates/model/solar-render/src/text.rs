//! Quotes strings for YAML.

use std::fmt::Write as _;

/// Writes `text` as a JSON string that YAML 1.1 and 1.2 read the same way.
///
/// In addition to what JSON requires, it escapes all characters that YAML parsers reject or treat as a line break: DEL,
/// C1 controls, line and paragraph separators, the byte order mark, and U+FFFE and U+FFFF. Characters beyond the BMP
/// are not escaped, because YAML does not support the surrogate pairs of JSON.
pub(crate) fn write_quoted(out: &mut String, text: &str) {
    out.push('"');
    let mut plain = 0;
    for (position, c) in text.char_indices() {
        if !needs_escape(c) {
            continue;
        }
        out.push_str(&text[plain..position]);
        write_escape(out, c);
        plain = position + c.len_utf8();
    }
    out.push_str(&text[plain..]);
    out.push('"');
}

fn needs_escape(c: char) -> bool {
    matches!(c, '"' | '\\') || is_special(c) || c == '\n'
}

/// Returns whether YAML parsers reject an unescaped `c` or treat it as a line break. Line feeds are excluded: they are
/// line breaks for every parser.
pub(crate) fn is_special(c: char) -> bool {
    c != '\n'
        && matches!(c, '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

fn write_escape(out: &mut String, c: char) {
    match c {
        '"' => out.push_str("\\\""),
        '\\' => out.push_str("\\\\"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        _ => {
            // Writing to a String cannot fail.
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        }
    }
}
