//! Scans plain, quoted and block scalars.

use std::borrow::Cow;

use super::{Mark, Result, Scanner, TAB, break_length, is_blank};
use crate::Style;

impl<'t> Scanner<'t> {
    /// Scans a plain scalar, which may have several lines.
    pub(super) fn scan_plain(&mut self) -> Result<Cow<'t, str>> {
        let start = self.mark();
        let flow = self.flow_level() > 0;
        let mut value = Cow::Borrowed("");
        // The line breaks since the last text, with the first one separate.
        let mut breaks: Option<(&str, String)> = None;
        while !self.is_document_mark() && self.byte(0) != b'#' {
            let text = self.take(plain_length(self.rest(), flow));
            if !text.is_empty() {
                match breaks.take() {
                    None => value = Cow::Borrowed(text),
                    Some((first, others)) => {
                        let value = value.to_mut();
                        fold(value, first, &others);
                        value.push_str(text);
                    }
                }
            }
            if self.byte(0) == 0 || !self.is_space(0) {
                break;
            }
            loop {
                if is_blank(self.byte(0)) {
                    if breaks.is_some() && self.byte(0) == b'\t' && self.column() < self.inner {
                        return Self::error(start, TAB);
                    }
                    self.at += 1;
                } else if self.break_length(0) > 0 {
                    let line_break = self.take_break();
                    match &mut breaks {
                        None => breaks = Some((line_break, String::new())),
                        Some((_, others)) => others.push_str(line_break),
                    }
                } else {
                    break;
                }
            }
            if !flow && self.column() < self.inner {
                break;
            }
        }
        if breaks.is_some() {
            self.key_allowed = true;
        }
        Ok(value)
    }

    /// Scans a scalar in single or double quotes.
    pub(super) fn scan_quoted(&mut self, quote: u8) -> Result<Cow<'t, str>> {
        let start = self.mark();
        self.at += 1;
        let mut value = Cow::Borrowed("");
        loop {
            if self.is_document_mark() {
                return Self::error(start, "this quoted string is not closed before the end of the document");
            }
            let mut escaped_break = false;
            loop {
                let text = self.take(quoted_length(self.rest(), quote));
                if value.is_empty() {
                    value = Cow::Borrowed(text);
                } else if !text.is_empty() {
                    value.to_mut().push_str(text);
                }
                match self.byte(0) {
                    b'\'' if quote == b'\'' && self.byte(1) == b'\'' => {
                        value.to_mut().push('\'');
                        self.at += 2;
                    }
                    b'\\' if quote == b'"' && self.break_length(1) > 0 => {
                        self.at += 1;
                        self.skip_break();
                        escaped_break = true;
                        break;
                    }
                    b'\\' if quote == b'"' => {
                        let character = self.take_escape(start)?;
                        value.to_mut().push(character);
                    }
                    _ => break,
                }
            }
            match self.byte(0) {
                0 => return Self::error(start, "this quoted string is not closed"),
                byte if byte == quote => break,
                _ => {}
            }
            let blanks = self.take(self.rest().iter().take_while(|byte| is_blank(**byte)).count());
            if escaped_break || self.break_length(0) > 0 {
                let first = if escaped_break { "" } else { self.take_break() };
                let mut others = String::new();
                loop {
                    self.skip_blanks();
                    if self.break_length(0) == 0 {
                        break;
                    }
                    others.push_str(self.take_break());
                }
                fold(value.to_mut(), first, &others);
            } else {
                value.to_mut().push_str(blanks);
            }
        }
        self.at += 1;
        Ok(value)
    }

    /// Scans an escape sequence in double quotes.
    fn take_escape(&mut self, start: Mark) -> Result<char> {
        let code = self.byte(1);
        let digits = match code {
            b'x' => 2,
            b'u' => 4,
            b'U' => 8,
            _ => 0,
        };
        let character = match code {
            b'0' => '\0',
            b'a' => '\x07',
            b'b' => '\x08',
            b't' | b'\t' => '\t',
            b'n' => '\n',
            b'v' => '\x0B',
            b'f' => '\x0C',
            b'r' => '\r',
            b'e' => '\x1B',
            b' ' | b'"' | b'\'' | b'\\' => char::from(code),
            b'N' => '\u{85}',
            b'_' => '\u{A0}',
            b'L' => '\u{2028}',
            b'P' => '\u{2029}',
            b'x' | b'u' | b'U' => {
                let hex = self.bytes.get(self.at + 2..self.at + 2 + digits).unwrap_or_default();
                let value = hex.iter().try_fold(0, |value, digit| {
                    char::from(*digit).to_digit(16).map(|digit| (value << 4) | digit)
                });
                match value.filter(|_| !hex.is_empty()).and_then(char::from_u32) {
                    Some(character) => character,
                    None => {
                        return Self::error(
                            start,
                            format!("`\\{}` is not a valid character", char::from(code)),
                        );
                    }
                }
            }
            _ => {
                return Self::error(start, "invalid escape sequence in double quotes");
            }
        };
        self.at += 2 + digits;
        Ok(character)
    }

    /// Scans a block scalar, which starts with `|` or `>`.
    pub(super) fn scan_block_scalar(&mut self, style: Style) -> Result<Cow<'t, str>> {
        let start = self.mark();
        self.at += 1;
        let (mut chomp, mut indent) = (None, 0);
        for _ in 0..2 {
            match self.byte(0) {
                sign @ (b'+' | b'-') if chomp.is_none() => chomp = Some(sign),
                digit @ b'1'..=b'9' if indent == 0 => {
                    indent = self.inner.saturating_sub(1) + usize::from(digit - b'0');
                }
                _ => break,
            }
            self.at += 1;
        }
        self.skip_blanks();
        if self.byte(0) == b'#' {
            self.scan_line_comment(start);
        }
        if !self.is_line_end() {
            return Self::error(start, "the content of a block scalar must start on the next line");
        }
        if self.break_length(0) > 0 {
            self.skip_break();
        }

        let mut value = String::new();
        let mut first_break = "";
        let mut other_breaks = String::new();
        self.skip_indentation(&mut indent, &mut other_breaks, start)?;
        let mut after_indented = false;
        while self.column() == indent && self.byte(0) != 0 {
            // Lines with more indentation are not folded.
            let indented = is_blank(self.byte(0));
            if style == Style::Folded && !after_indented && !indented && first_break == "\n" {
                if other_breaks.is_empty() {
                    value.push(' ');
                }
            } else {
                value.push_str(first_break);
            }
            value.push_str(&other_breaks);
            other_breaks.clear();
            after_indented = indented;

            value.push_str(self.take_line());
            first_break = if self.break_length(0) > 0 { self.take_break() } else { "" };
            self.skip_indentation(&mut indent, &mut other_breaks, start)?;
        }
        if chomp != Some(b'-') {
            value.push_str(first_break);
        }
        if chomp == Some(b'+') {
            value.push_str(&other_breaks);
        }
        Ok(value.into())
    }

    /// Skips empty lines and the indentation of the next line. Detects the indentation of the block if `indent` is 0.
    fn skip_indentation(&mut self, indent: &mut usize, breaks: &mut String, start: Mark) -> Result<()> {
        let mut widest = 0;
        loop {
            while (*indent == 0 || self.column() < *indent) && self.byte(0) == b' ' {
                self.at += 1;
            }
            widest = widest.max(self.column());
            if (*indent == 0 || self.column() < *indent) && self.byte(0) == b'\t' {
                return Self::error(start, TAB);
            }
            if self.break_length(0) == 0 {
                break;
            }
            breaks.push_str(self.take_break());
        }
        if *indent == 0 {
            *indent = widest.max(self.inner).max(1);
        }
        Ok(())
    }
}

/// Folds line breaks: a single one becomes a space, otherwise the first one is removed.
fn fold(value: &mut String, first: &str, others: &str) {
    match (first, others) {
        ("\n", "") => value.push(' '),
        ("\n", _) => value.push_str(others),
        _ => value.extend([first, others]),
    }
}

/// Returns the length of plain text on this line, without trailing spaces.
fn plain_length(text: &[u8], flow: bool) -> usize {
    let (mut at, mut end) = (0, 0);
    while let Some(&byte) = text.get(at) {
        match byte {
            b' ' | b'\t' => {
                at += 1;
                continue;
            }
            b'#' if at > end => break,
            b':' if text.get(at + 1).is_none_or(|next| is_blank(*next)) || break_length(text, at + 1) > 0 => {
                break;
            }
            b',' | b'?' | b'[' | b']' | b'{' | b'}' if flow => break,
            b'\n' | b'\r' | 0xC2 | 0xE2 if break_length(text, at) > 0 => break,
            _ => {}
        }
        at += 1;
        end = at;
    }
    end
}

/// Returns the length of quoted text up to an escape sequence, the closing quote, or trailing spaces.
fn quoted_length(text: &[u8], quote: u8) -> usize {
    let (mut at, mut end) = (0, 0);
    while let Some(&byte) = text.get(at) {
        match byte {
            b' ' | b'\t' => {
                at += 1;
                continue;
            }
            b'\\' if quote == b'"' => return at,
            b'\n' | b'\r' | 0xC2 | 0xE2 if break_length(text, at) > 0 => return end,
            _ if byte == quote => return at,
            _ => {}
        }
        at += 1;
        end = at;
    }
    end
}
