//! Prints scalars in their original style if possible.

use std::fmt::Write;

use super::{Printer, Ready, line_length};
use crate::Style;
use crate::scan::{break_length, is_blank};

/// The styles that can represent a string.
#[derive(Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each flag is independent")]
pub(super) struct Traits {
    /// Whether it contains a line break.
    pub multiline: bool,
    /// Plain in flow collections.
    flow_plain: bool,
    /// Plain in block collections.
    plain: bool,
    single_quoted: bool,
    /// Literal or folded.
    block: bool,
}

impl Traits {
    pub fn of(text: &str) -> Self {
        let bytes = text.as_bytes();
        if is_ordinary(bytes) {
            return Self {
                multiline: false,
                flow_plain: true,
                plain: true,
                single_quoted: true,
                block: true,
            };
        }
        let Some((&first, &last)) = bytes.first().zip(bytes.last()) else {
            return Self { plain: true, single_quoted: true, ..Self::default() };
        };
        // Indicators, which have a special meaning in some positions.
        let mut flow_indicator = text.starts_with("---") || text.starts_with("...");
        let mut indicator = flow_indicator;
        let (mut multiline, mut special, mut tab) = (false, false, false);
        let (mut space_before_break, mut space_after_break) = (false, false);
        // Properties of the previous character.
        let (mut space, mut line_break, mut blank) = (false, false, true);

        let mut at = 0;
        while let Some(&byte) = bytes.get(at) {
            let width = character_length(byte);
            let next_blank = bytes.get(at + width).is_none_or(|next| is_blank(*next));
            match byte {
                b'#' | b',' | b'[' | b']' | b'{' | b'}' | b'&' | b'*' | b'!' | b'|' | b'>' | b'\'' | b'"'
                | b'%' | b'@' | b'`'
                    if at == 0 =>
                {
                    (flow_indicator, indicator) = (true, true);
                }
                b'-' if at == 0 && next_blank => (flow_indicator, indicator) = (true, true),
                b',' | b'?' | b'[' | b']' | b'{' | b'}' => {
                    flow_indicator = true;
                    indicator |= at == 0 && next_blank;
                }
                b':' => {
                    flow_indicator = true;
                    indicator |= next_blank;
                }
                b'#' if blank => (flow_indicator, indicator) = (true, true),
                _ => {}
            }
            let is_break = break_length(bytes, at) > 0;
            tab |= byte == b'\t';
            special |= byte != b'\t' && !is_printable(&bytes[at..]);
            multiline |= is_break;
            space_after_break |= byte == b' ' && line_break;
            space_before_break |= is_break && space;
            (space, line_break, blank) = (byte == b' ', is_break, is_blank(byte) || is_break);
            at += width;
        }

        let starts_blank = first == b' ' || break_length(bytes, 0) > 0;
        let ends_blank = space || line_break;
        let quotes_needed = space_after_break || space_before_break || tab || special;
        let plain = !(starts_blank || ends_blank || quotes_needed || multiline);
        Self {
            multiline,
            flow_plain: plain && !flow_indicator,
            plain: plain && !indicator,
            single_quoted: !quotes_needed,
            block: last != b' ' && !space_before_break && !special,
        }
    }
}

impl Printer<'_> {
    pub(super) fn scalar(&mut self, ready: &Ready<'_>) {
        let (value, traits) = (&*ready.node.value, &ready.traits);
        let inline = self.flow > 0 || ready.simple_key;
        let mut style = ready.style;
        if matches!(style, Style::Plain | Style::Flow) {
            let allowed = if self.flow > 0 { traits.flow_plain } else { traits.plain };
            if allowed && !(value.is_empty() && inline) {
                if !value.is_empty() {
                    self.indicator(value);
                }
                self.at_indent = false;
                return;
            }
            style = Style::SingleQuoted;
        }
        match style {
            Style::SingleQuoted if traits.single_quoted => self.single_quoted(value),
            Style::Literal if traits.block && !inline => self.literal(value),
            Style::Folded if traits.block && !inline => self.folded(value),
            _ => self.double_quoted(value),
        }
    }

    fn single_quoted(&mut self, value: &str) {
        self.indicator("'");
        let mut rest = value;
        let mut after_break = false;
        while !rest.is_empty() {
            let (line, next) = rest.split_at(line_length(rest));
            if !line.is_empty() {
                // No line starts with a space, because that needs double quotes.
                if after_break {
                    self.new_line();
                }
                self.push(&line.replace('\'', "''"));
                self.at_indent = false;
                after_break = false;
            }
            rest = next;
            if !rest.is_empty() {
                // A single line break would be read as a space.
                if !after_break && rest.starts_with('\n') {
                    self.line_break();
                }
                rest = self.copy_break(rest);
                after_break = true;
            }
        }
        self.word("'");
    }

    fn double_quoted(&mut self, value: &str) {
        self.indicator("\"");
        // As in kpt, all characters are escaped if the string starts with a byte order mark.
        let all = value.starts_with('\u{FEFF}');
        let start = self.out.len();
        for (at, character) in value.char_indices() {
            let rest = &value.as_bytes()[at..];
            if !all && is_printable(rest) && break_length(rest, 0) == 0 && !matches!(character, '"' | '\\') {
                self.out.push(character);
            } else {
                self.escape(character);
            }
        }
        self.column += self.out.len() - start;
        self.word("\"");
    }

    fn escape(&mut self, character: char) {
        let short = match character {
            '\0' => '0',
            '\x07' => 'a',
            '\x08' => 'b',
            '\t' => 't',
            '\n' => 'n',
            '\x0B' => 'v',
            '\x0C' => 'f',
            '\r' => 'r',
            '\x1B' => 'e',
            '"' | '\\' => character,
            '\u{85}' => 'N',
            '\u{A0}' => '_',
            '\u{2028}' => 'L',
            '\u{2029}' => 'P',
            _ => {
                let code = u32::from(character);
                // Writing to a string cannot fail.
                let _ = match code {
                    0..=0xFF => write!(self.out, "\\x{code:02X}"),
                    0x100..=0xFFFF => write!(self.out, "\\u{code:04X}"),
                    _ => write!(self.out, "\\U{code:08X}"),
                };
                return;
            }
        };
        self.out.push('\\');
        self.out.push(short);
    }

    fn literal(&mut self, value: &str) {
        self.block_header("|", value);
        let mut rest = value;
        while !rest.is_empty() {
            let (line, next) = rest.split_at(line_length(rest));
            self.block_line(line);
            rest = self.copy_break(next);
        }
    }

    fn folded(&mut self, value: &str) {
        self.block_header(">", value);
        let text = value.trim_start_matches(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']);
        let starts_indented = text.starts_with([' ', '\t']);
        let mut rest = value;
        while !rest.is_empty() {
            let (line, next) = rest.split_at(line_length(rest));
            self.block_line(line);
            // A single line break would be read as a space, except next to lines with more indentation.
            if !line.is_empty()
                && !line.starts_with([' ', '\t'])
                && !starts_indented
                && next.starts_with('\n')
            {
                self.line_break();
            }
            rest = self.copy_break(next);
        }
    }

    /// Prints the header of a block scalar and its comment.
    fn block_header(&mut self, style: &str, value: &str) {
        self.indicator(style);
        if value.starts_with(' ') || break_length(value.as_bytes(), 0) > 0 {
            self.word("2");
        }
        let line_ends = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
        match value.strip_suffix(line_ends) {
            None => self.word("-"),
            Some(text) if text.is_empty() || text.ends_with(line_ends) => self.word("+"),
            Some(_) => {}
        }
        if self.comments.line.is_empty() {
            self.line_break();
        } else {
            self.line_comment();
        }
        self.after_space = true;
    }

    fn block_line(&mut self, line: &str) {
        if !line.is_empty() {
            self.new_line();
            self.push(line);
            self.at_indent = false;
        }
    }
}

/// Returns whether `text` contains only characters that are never special in YAML.
fn is_ordinary(text: &[u8]) -> bool {
    const ORDINARY: [bool; 256] = {
        let mut ordinary = [false; 256];
        let mut byte = 0;
        while byte < 128 {
            ordinary[byte as usize] =
                matches!(byte, b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'/' | b'_');
            byte += 1;
        }
        ordinary
    };
    !matches!(text, [] | [b'-' | b'.', ..]) && text.iter().all(|byte| ORDINARY[usize::from(*byte)])
}

fn character_length(first: u8) -> usize {
    match first {
        0..0x80 => 1,
        0x80..0xE0 => 2,
        0xE0..0xF0 => 3,
        0xF0.. => 4,
    }
}

/// Returns whether the first character is printed unescaped. As in kpt, emojis are escaped.
fn is_printable(text: &[u8]) -> bool {
    match *text {
        [b'\n' | b' '..=b'~' | 0xC3..=0xEC | 0xEE, ..] => true,
        [0xC2, next, ..] => next >= 0xA0,
        [0xED, next, ..] => next < 0xA0,
        [0xEF, next, last, ..] => !matches!((next, last), (0xBB, 0xBF) | (0xBF, 0xBE | 0xBF)),
        _ => false,
    }
}
