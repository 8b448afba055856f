//! Splits files into documents and detects their indentation.

use super::SequenceIndent;

/// A document without its separator.
pub(super) struct Part<'t> {
    pub text: &'t str,
    /// The number of lines before it.
    pub line: usize,
}

/// Splits a file at lines that start with `---`. The error is the number of a separator line with other content.
///
/// A separator at the start of the file or directly after another one is left to the parser.
pub(super) fn split(text: &str) -> Result<Vec<Part<'_>>, usize> {
    let mut parts = Vec::new();
    let (mut start, mut line) = (0, 0);
    while let Some(length) = text[start..].find("\n---") {
        let end = start + length + 1;
        let Some((separator, _)) = text[end..].split_once('\n') else { break };
        let lines = text[start..end].matches('\n').count();
        let comment = separator[3..].trim();
        if !comment.is_empty() && !comment.starts_with('#') {
            return Err(line + lines);
        }
        parts.push(Part { text: &text[start..end], line });
        line += lines + 1;
        start = end + separator.len() + 1;
    }
    parts.push(Part { text: &text[start..], line });
    Ok(parts)
}

/// Returns the position of the first character that YAML does not allow.
pub(super) fn find_forbidden(text: &str) -> Option<usize> {
    // Most files pass this fast check of their bytes.
    let suspicious = |byte: &u8| matches!(byte, 0..=8 | 11 | 12 | 14..=31 | 0x7F | 0xC2 | 0xEF);
    if !text.as_bytes().iter().fold(false, |found, byte| found | suspicious(byte)) {
        return None;
    }
    text.find(|character: char| match character {
        '\t' | '\n' | '\r' | '\u{85}' => false,
        '\u{FFFE}' | '\u{FFFF}' => true,
        _ => character.is_control(),
    })
}

/// Returns the indentation of the first sequence below a key.
pub(super) fn sequence_indent(text: &str) -> SequenceIndent {
    let indent = |line: &str| line.len() - line.trim_start_matches(' ').len();
    let mut key = "";
    for line in text.split('\n') {
        let dash = indent(line);
        if line[dash..].starts_with("- ") {
            let trimmed = key.trim_matches(' ');
            if trimmed.find(':').is_some_and(|colon| colon + 1 == trimmed.len()) {
                match dash.checked_sub(indent(key)) {
                    Some(0) => return SequenceIndent::Compact,
                    Some(2) => return SequenceIndent::Wide,
                    _ => {}
                }
            }
        }
        if !line[dash..].starts_with('#') {
            key = line.split('#').next().unwrap_or_default();
        }
    }
    SequenceIndent::Compact
}
