//! The lexer.
//!
//! It accepts the same input as kpt, which is YAML 1.1 with small differences, and attaches each comment to the same
//! token. That depends on indentation, empty lines, and how far the lexer has read ahead. So it must keep the same
//! number of tokens in a queue.

mod comments;
mod properties;
mod scalars;

use std::borrow::Cow;
use std::collections::VecDeque;

use self::comments::{Comment, Comments};
use super::ParseError;
use super::node::Style;

/// The minimum number of queued tokens before one is taken, so that later comments are known.
const LOOKAHEAD: usize = 3;
/// The maximum length of a key without `?`, in characters.
const MAX_KEY_LENGTH: usize = 1024;
const TAB: &str = "a tab is used for indentation; use spaces";
pub(super) const COLON_MISSING: &str = "the colon after this key is missing";
pub(super) const KEY_NOT_ALLOWED: &str =
    "a key is not allowed here; check the indentation or quote the string";

/// A position in the text. All values are in characters, from 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Mark {
    pub index: usize,
    pub line: usize,
    pub column: usize,
}

impl Mark {
    /// Returns the line, counted from 1.
    pub fn line_number(self) -> u32 {
        u32::try_from(self.line + 1).unwrap_or(u32::MAX)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token<'t> {
    StreamStart,
    StreamEnd,
    Version { major: u8, minor: u8 },
    TagDirective { handle: &'t str, prefix: String },
    DocumentStart,
    DocumentEnd,
    BlockSequenceStart,
    BlockMappingStart,
    BlockEnd,
    FlowSequenceStart,
    FlowSequenceEnd,
    FlowMappingStart,
    FlowMappingEnd,
    BlockEntry,
    FlowEntry,
    Key,
    Value,
    Alias(&'t str),
    Anchor(&'t str),
    Tag { handle: &'t str, suffix: String },
    Scalar { value: Cow<'t, str>, style: Style },
}

#[derive(Debug)]
struct Queued<'t> {
    token: Token<'t>,
    start: Mark,
    /// The flow level on which this token may turn out to be a key.
    key_level: Option<usize>,
}

/// A token that becomes a key if a `:` follows.
#[derive(Debug, Clone, Copy, Default)]
struct PossibleKey {
    open: bool,
    /// Whether a missing `:` is an error.
    required: bool,
    token: usize,
    start: Mark,
}

#[derive(Debug)]
pub(super) struct Scanner<'t> {
    text: &'t str,
    bytes: &'t [u8],
    /// The position of the next byte.
    at: usize,
    /// The number of UTF-8 continuation bytes before `at`.
    continuation: usize,
    line: usize,
    line_start: usize,
    /// The column of the current block plus one, or 0 outside of blocks.
    inner: usize,
    outer: Vec<usize>,
    /// The possible key of each flow level. The first entry is for blocks.
    keys: Vec<PossibleKey>,
    key_allowed: bool,
    tokens: VecDeque<Queued<'t>>,
    /// The number of tokens that were taken.
    taken: usize,
    /// Whether `peek` was called for the first token.
    peeked: bool,
    comments: VecDeque<Comment>,
    pub pending: Comments,
}

type Result<T> = std::result::Result<T, ParseError>;

impl<'t> Scanner<'t> {
    /// Creates a lexer. The text must not contain NUL or other control characters.
    pub fn new(text: &'t str) -> Self {
        let mut tokens = VecDeque::with_capacity(16);
        tokens.push_back(Queued { token: Token::StreamStart, start: Mark::default(), key_level: None });
        Self {
            text,
            bytes: text.as_bytes(),
            at: 0,
            continuation: 0,
            line: 0,
            line_start: 0,
            inner: 0,
            outer: Vec::new(),
            keys: vec![PossibleKey::default()],
            key_allowed: true,
            tokens,
            taken: 0,
            peeked: false,
            comments: VecDeque::new(),
            pending: Comments::default(),
        }
    }

    /// Returns the next token without taking it. Moves its comments to `pending`.
    #[inline]
    pub fn peek(&mut self) -> Result<&Token<'t>> {
        if !self.peeked {
            self.prepare()?;
        }
        Ok(&self.tokens[0].token)
    }

    fn prepare(&mut self) -> Result<()> {
        while self.tokens.len() < LOOKAHEAD || self.first_may_be_key()? {
            self.fetch()?;
        }
        self.attach_comments();
        self.peeked = true;
        Ok(())
    }

    /// Takes the token that [`Scanner::peek`] returned.
    pub fn next(&mut self) -> Token<'t> {
        self.taken += 1;
        self.peeked = false;
        self.tokens.pop_front().map_or(Token::StreamEnd, |queued| queued.token)
    }

    /// Returns the position of the next token.
    pub fn position(&self) -> Mark {
        self.tokens.front().map_or_else(|| self.mark(), |queued| queued.start)
    }

    /// Returns an error at `mark`.
    pub fn error<T>(mark: Mark, message: impl Into<String>) -> Result<T> {
        Err(ParseError { line: mark.line_number(), message: message.into() })
    }

    // Reading characters.

    fn byte(&self, ahead: usize) -> u8 {
        // The text contains no NUL, so 0 means the end.
        self.bytes.get(self.at + ahead).copied().unwrap_or(0)
    }

    fn rest(&self) -> &'t [u8] {
        &self.bytes[self.at..]
    }

    fn index(&self) -> usize {
        self.at - self.continuation
    }

    fn column(&self) -> usize {
        self.index() - self.line_start
    }

    fn mark(&self) -> Mark {
        Mark { index: self.index(), line: self.line, column: self.column() }
    }

    /// Advances by `length` bytes, which must not contain a line break.
    fn advance(&mut self, length: usize) {
        let passed = &self.bytes[self.at..self.at + length];
        self.continuation += passed.iter().filter(|byte| is_continuation(**byte)).count();
        self.at += length;
    }

    /// Returns the next `length` bytes, which must not contain a line break.
    fn take(&mut self, length: usize) -> &'t str {
        let start = self.at;
        self.advance(length);
        &self.text[start..self.at]
    }

    /// Returns the rest of the line without the line break.
    fn take_line(&mut self) -> &'t str {
        let mut length = 0;
        while self.byte(length) != 0 && self.break_length(length) == 0 {
            length += 1;
        }
        self.take(length)
    }

    /// Returns the length of the line break after `ahead` bytes, or 0.
    fn break_length(&self, ahead: usize) -> usize {
        break_length(self.bytes, self.at + ahead)
    }

    fn skip_break(&mut self) {
        self.advance(self.break_length(0));
        self.line += 1;
        self.line_start = self.index();
    }

    /// Returns a line break. Most kinds are converted to `\n`.
    fn take_break(&mut self) -> &'t str {
        let start = self.at;
        self.skip_break();
        if self.bytes[start] == 0xE2 { &self.text[start..self.at] } else { "\n" }
    }

    fn skip_blanks(&mut self) {
        while is_blank(self.byte(0)) {
            self.at += 1;
        }
    }

    /// Returns whether a space, a line break or the end follows after `ahead` bytes.
    fn is_space(&self, ahead: usize) -> bool {
        let byte = self.byte(ahead);
        is_blank(byte) || byte == 0 || self.break_length(ahead) > 0
    }

    fn is_line_end(&self) -> bool {
        self.byte(0) == 0 || self.break_length(0) > 0
    }

    /// Returns whether `---` or `...` follows as a document marker.
    fn is_document_mark(&self) -> bool {
        self.column() == 0
            && matches!(self.rest(), [b'-', b'-', b'-', ..] | [b'.', b'.', b'.', ..])
            && self.is_space(3)
    }

    // Keys without `?`.

    fn first_may_be_key(&mut self) -> Result<bool> {
        let Some(level) = self.tokens.front().and_then(|queued| queued.key_level) else { return Ok(false) };
        match self.keys.get(level) {
            Some(key) if key.open && key.token == self.taken => self.is_key(level),
            _ => Ok(false),
        }
    }

    /// Returns whether the possible key of `level` is still close enough.
    fn is_key(&mut self, level: usize) -> Result<bool> {
        let key = self.keys[level];
        if key.open && (key.start.line < self.line || key.start.index + MAX_KEY_LENGTH < self.index()) {
            self.close_key(level)?;
        }
        Ok(self.keys[level].open)
    }

    /// Discards the possible key of `level`.
    fn close_key(&mut self, level: usize) -> Result<()> {
        let key = &mut self.keys[level];
        if key.open && key.required {
            return Self::error(key.start, COLON_MISSING);
        }
        key.open = false;
        Ok(())
    }

    fn flow_level(&self) -> usize {
        self.keys.len() - 1
    }

    /// Registers the next token as a possible key, and returns its level. No other key may start directly after it.
    fn open_key(&mut self) -> Result<Option<usize>> {
        if !std::mem::take(&mut self.key_allowed) {
            return Ok(None);
        }
        let level = self.flow_level();
        self.close_key(level)?;
        let start = self.mark();
        self.keys[level] = PossibleKey {
            open: true,
            required: level == 0 && self.inner == start.column + 1,
            token: self.taken + self.tokens.len(),
            start,
        };
        Ok(Some(level))
    }

    // Blocks.

    /// Starts a block at the column of `start`, unless it exists. `index` is its position in the queue.
    fn start_block(&mut self, start: Mark, index: Option<usize>, kind: Token<'t>) {
        if self.flow_level() > 0 || self.inner > start.column {
            return;
        }
        self.outer.push(std::mem::replace(&mut self.inner, start.column + 1));
        let queued = Queued { token: kind, start, key_level: None };
        match index {
            Some(index) => self.tokens.insert(index, queued),
            None => self.tokens.push_back(queued),
        }
    }

    /// Ends all blocks with more indentation than `inner`.
    fn end_blocks(&mut self, inner: usize, scanned_from: Mark) {
        if self.flow_level() > 0 || self.inner <= inner {
            return;
        }
        let mut end = Mark { index: scanned_from.index.saturating_sub(1), ..scanned_from };
        let comments = self.last_comments(end.index);
        while self.inner > inner {
            // A block ends before comments below it that have the same indentation.
            end = comments.get(&self.inner).copied().unwrap_or(end);
            self.tokens.push_back(Queued { token: Token::BlockEnd, start: end, key_level: None });
            self.inner = self.outer.pop().unwrap_or(0);
        }
    }

    // Tokens.

    fn push(&mut self, token: Token<'t>, start: Mark, key_level: Option<usize>) {
        self.tokens.push_back(Queued { token, start, key_level });
    }

    /// Queues an indicator of `length` bytes.
    fn push_indicator(&mut self, token: Token<'t>, length: usize, key_level: Option<usize>) {
        let start = self.mark();
        self.at += length;
        self.push(token, start, key_level);
    }

    /// Queues the next token with the comment after it.
    fn fetch(&mut self) -> Result<()> {
        let scanned_from = self.mark();
        self.skip_to_token(scanned_from);
        self.end_blocks(self.column() + 1, scanned_from);

        let start = self.mark();
        let flow = self.flow_level() > 0;
        let byte = self.byte(0);
        if byte == 0 {
            return self.fetch_end();
        }
        if start.column == 0 && (byte == b'%' || self.is_document_mark()) {
            self.end_blocks(0, start);
            self.close_key(self.flow_level())?;
            self.key_allowed = false;
            match byte {
                b'%' => return self.fetch_directive(),
                b'-' => self.push_indicator(Token::DocumentStart, 3, None),
                _ => self.push_indicator(Token::DocumentEnd, 3, None),
            }
            return Ok(());
        }

        // The comment after `key:` or `item,` belongs to the key or item.
        let belongs_to = match self.tokens.back() {
            Some(last) if byte == if flow { b',' } else { b':' } => last.start,
            _ => start,
        };
        match byte {
            b'[' | b'{' => {
                let level = self.open_key()?;
                self.keys.push(PossibleKey {
                    token: self.taken + self.tokens.len(),
                    start,
                    ..Default::default()
                });
                self.key_allowed = true;
                let token = if byte == b'[' { Token::FlowSequenceStart } else { Token::FlowMappingStart };
                self.push_indicator(token, 1, level);
            }
            b']' | b'}' => {
                self.end_flow()?;
                let token = if byte == b']' { Token::FlowSequenceEnd } else { Token::FlowMappingEnd };
                self.push_indicator(token, 1, None);
            }
            b',' => {
                self.close_key(self.flow_level())?;
                self.key_allowed = true;
                self.push_indicator(Token::FlowEntry, 1, None);
            }
            b'-' if self.is_space(1) => self.fetch_block_entry(start)?,
            b'?' if flow || self.is_space(1) => self.fetch_key(start)?,
            b':' if flow || self.is_space(1) => self.fetch_value(start)?,
            b'*' | b'&' => {
                let level = self.open_key()?;
                let name = self.scan_anchor()?;
                self.push(if byte == b'*' { Token::Alias(name) } else { Token::Anchor(name) }, start, level);
            }
            b'!' => {
                let level = self.open_key()?;
                let token = self.scan_tag()?;
                self.push(token, start, level);
            }
            b'|' | b'>' if !flow => {
                self.close_key(0)?;
                self.key_allowed = true;
                let style = if byte == b'|' { Style::Literal } else { Style::Folded };
                let value = self.scan_block_scalar(style)?;
                self.push(Token::Scalar { value, style }, start, None);
            }
            b'\'' | b'"' => {
                let level = self.open_key()?;
                let value = self.scan_quoted(byte)?;
                let style = if byte == b'"' { Style::DoubleQuoted } else { Style::SingleQuoted };
                self.push(Token::Scalar { value, style }, start, level);
            }
            b'\t' => return Self::error(start, TAB),
            b'#' | b'|' | b'>' | b'%' | b'@' | b'`' => {
                let character = char::from(byte);
                return Self::error(start, format!("a string that starts with `{character}` needs quotes"));
            }
            _ => {
                let level = self.open_key()?;
                let value = self.scan_plain()?;
                self.push(Token::Scalar { value, style: Style::Plain }, start, level);
            }
        }
        // A comment after a dash belongs to the next token.
        if !matches!(self.tokens.back(), Some(Queued { token: Token::BlockEntry, .. })) {
            self.scan_line_comment(belongs_to);
        }
        Ok(())
    }

    fn fetch_end(&mut self) -> Result<()> {
        if self.column() != 0 {
            self.line += 1;
            self.line_start = self.index();
        }
        self.end_blocks(0, self.mark());
        self.close_key(self.flow_level())?;
        self.key_allowed = false;
        self.push(Token::StreamEnd, self.mark(), None);
        Ok(())
    }

    fn end_flow(&mut self) -> Result<()> {
        self.close_key(self.flow_level())?;
        self.key_allowed = false;
        if self.flow_level() > 0
            && let Some(key) = self.keys.pop()
            && let Some(first) =
                key.token.checked_sub(self.taken).and_then(|index| self.tokens.get_mut(index))
        {
            first.key_level = None;
        }
        Ok(())
    }

    fn fetch_block_entry(&mut self, start: Mark) -> Result<()> {
        if self.flow_level() == 0 {
            if !self.key_allowed {
                return Self::error(start, "a list cannot start here");
            }
            self.start_block(start, None, Token::BlockSequenceStart);
        }
        self.close_key(self.flow_level())?;
        self.key_allowed = true;
        self.push_indicator(Token::BlockEntry, 1, None);
        Ok(())
    }

    fn fetch_key(&mut self, start: Mark) -> Result<()> {
        let flow = self.flow_level() > 0;
        if !flow {
            if !self.key_allowed {
                return Self::error(start, "a key cannot start here");
            }
            self.start_block(start, None, Token::BlockMappingStart);
        }
        self.close_key(self.flow_level())?;
        self.key_allowed = !flow;
        self.push_indicator(Token::Key, 1, None);
        Ok(())
    }

    fn fetch_value(&mut self, start: Mark) -> Result<()> {
        let level = self.flow_level();
        if self.is_key(level)? {
            let key = self.keys[level];
            let Some(index) = key.token.checked_sub(self.taken) else {
                return Self::error(start, "there is no key before this colon");
            };
            self.tokens.insert(index, Queued { token: Token::Key, start: key.start, key_level: None });
            self.start_block(key.start, Some(index), Token::BlockMappingStart);
            self.keys[level].open = false;
            self.key_allowed = false;
        } else {
            if level == 0 {
                if !self.key_allowed {
                    return Self::error(start, KEY_NOT_ALLOWED);
                }
                self.start_block(start, None, Token::BlockMappingStart);
            }
            self.key_allowed = level == 0;
        }
        self.push_indicator(Token::Value, 1, None);
        Ok(())
    }

    fn skip_to_token(&mut self, scanned_from: Mark) {
        loop {
            while self.byte(0) == b' '
                || self.byte(0) == b'\t' && (self.flow_level() > 0 || !self.key_allowed)
            {
                self.at += 1;
            }
            self.move_comment_to_first_item();
            if self.byte(0) == b'#' {
                self.scan_comments(scanned_from);
            }
            if self.break_length(0) == 0 {
                return;
            }
            self.skip_break();
            if self.flow_level() == 0 {
                self.key_allowed = true;
            }
        }
    }
}

pub(super) fn is_blank(byte: u8) -> bool {
    byte == b' ' || byte == b'\t'
}

fn is_continuation(byte: u8) -> bool {
    byte & 0xC0 == 0x80
}

/// Returns the length of the line break at `at`, or 0.
///
/// Besides `\n` and `\r\n`, YAML 1.1 supports `\r`, NEL (U+0085), LS (U+2028) and PS (U+2029).
pub(super) fn break_length(bytes: &[u8], at: usize) -> usize {
    match bytes.get(at) {
        Some(b'\n') => 1,
        Some(b'\r') => 1 + usize::from(bytes.get(at + 1) == Some(&b'\n')),
        Some(0xC2) if bytes.get(at + 1) == Some(&0x85) => 2,
        Some(0xE2) if matches!(bytes[at..], [_, 0x80, 0xA8 | 0xA9, ..]) => 3,
        _ => 0,
    }
}
