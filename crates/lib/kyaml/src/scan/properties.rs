//! Scans anchors, aliases, tags and directives.

use super::{Mark, Result, Scanner, Token, is_blank};

impl<'t> Scanner<'t> {
    /// Scans `&name` or `*name`.
    pub(super) fn scan_anchor(&mut self) -> Result<&'t str> {
        let start = self.mark();
        self.at += 1;
        let name = self.take_name();
        if name.is_empty() || !self.is_space(0) && !b"?:,]}%@`".contains(&self.byte(0)) {
            return Self::error(
                start,
                "the name after `&` or `*` may contain only letters, digits, `-` and `_`",
            );
        }
        Ok(name)
    }

    /// Scans `!name`, `!!name`, `!handle!name` or `!<name>`.
    pub(super) fn scan_tag(&mut self) -> Result<Token<'t>> {
        let start = self.mark();
        let tag = if self.byte(1) == b'<' {
            self.at += 2;
            let suffix = self.scan_uri(start)?;
            if suffix.is_empty() || self.byte(0) != b'>' {
                return Self::error(start, "a tag that starts with `!<` must end with `>`");
            }
            self.at += 1;
            Token::Tag { handle: "", suffix }
        } else {
            let handle = self.take_handle();
            let suffix = self.scan_uri(start)?;
            if handle.len() > 1 && handle.ends_with('!') {
                if suffix.is_empty() {
                    return Self::error(start, "the name of the tag is missing");
                }
                Token::Tag { handle, suffix }
            } else {
                match handle[1..].to_owned() + &suffix {
                    suffix if suffix.is_empty() => Token::Tag { handle: "", suffix: "!".into() },
                    suffix => Token::Tag { handle: "!", suffix },
                }
            }
        };
        if !self.is_space(0) {
            return Self::error(start, "a tag must end with a space");
        }
        Ok(tag)
    }

    /// Scans `%YAML 1.1` or `%TAG !handle! prefix`.
    pub(super) fn fetch_directive(&mut self) -> Result<()> {
        let start = self.mark();
        self.at += 1;
        let name = self.take_name();
        self.skip_blanks();
        let directive = match name {
            "YAML" => {
                let major = self.take_number(start)?;
                if self.byte(0) != b'.' {
                    return Self::error(start, "`%YAML` must be followed by a version such as `1.1`");
                }
                self.at += 1;
                Token::Version { major, minor: self.take_number(start)? }
            }
            "TAG" => {
                let handle = if self.byte(0) == b'!' { self.take_handle() } else { "" };
                if handle.is_empty() || !handle.ends_with('!') || !is_blank(self.byte(0)) {
                    return Self::error(start, "`%TAG` must be followed by a handle such as `!name!`");
                }
                self.skip_blanks();
                let prefix = self.scan_uri(start)?;
                if prefix.is_empty() || !self.is_space(0) {
                    return Self::error(start, "`%TAG` must end with a prefix");
                }
                Token::TagDirective { handle, prefix }
            }
            _ => return Self::error(start, "a line can start with `%` only for `%YAML` and `%TAG`"),
        };
        self.skip_blanks();
        if self.byte(0) == b'#' {
            self.take_line();
        }
        if !self.is_line_end() {
            return Self::error(start, "only a comment can follow a directive");
        }
        if self.break_length(0) > 0 {
            self.skip_break();
        }
        self.push(directive, start, None);
        Ok(())
    }

    fn take_name(&mut self) -> &'t str {
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        self.take(self.rest().iter().take_while(is_part).count())
    }

    /// Scans `!`, `!name` or `!name!`.
    fn take_handle(&mut self) -> &'t str {
        let start = self.at;
        self.at += 1;
        self.take_name();
        self.at += usize::from(self.byte(0) == b'!');
        &self.text[start..self.at]
    }

    fn take_number(&mut self, start: Mark) -> Result<u8> {
        let length = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
        match self.take(length) {
            digits if length <= 2 && length > 0 => Ok(digits.parse().unwrap_or(0)),
            _ => Self::error(start, "`%YAML` must be followed by a version such as `1.1`"),
        }
    }

    fn scan_uri(&mut self, start: Mark) -> Result<String> {
        let mut uri = Vec::new();
        loop {
            match *self.rest() {
                [b'%', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                    let digits = &self.text[self.at + 1..self.at + 3];
                    uri.push(u8::from_str_radix(digits, 16).unwrap_or(0));
                    self.at += 3;
                }
                [b'%', ..] => {
                    return Self::error(start, "`%` in a tag must be followed by two hexadecimal digits");
                }
                [byte, ..] if byte.is_ascii_alphanumeric() || b"-_;/?:@&=+$,.!~*'()[]".contains(&byte) => {
                    uri.push(byte);
                    self.at += 1;
                }
                _ => break,
            }
        }
        String::from_utf8(uri).or_else(|_| Self::error(start, "the tag is not valid UTF-8"))
    }
}
