//! Finds comments and decides to which tokens they belong.

use std::collections::BTreeMap;

use super::{Mark, Scanner, Token, is_blank};

/// The maximum number of spaces and line breaks between comments that belong together.
const MAX_GAP: usize = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Head,
    Line,
    Foot,
}

#[derive(Debug)]
pub(super) struct Comment {
    place: Place,
    text: String,
    /// The comment belongs to the first token at or after this index.
    taken_from: usize,
    /// The position of the `#`. For comments on their own lines, the column starts at 1.
    start: Mark,
    /// The end of the comment, or 0 for a comment after a token.
    end: usize,
    /// The end of the previous token or comment.
    scanned_from: usize,
}

/// Comments that belong to the next node.
#[derive(Debug, Default)]
pub(in super::super) struct Comments {
    pub head: String,
    pub line: String,
    pub foot: String,
    /// The head comment of a collection after a dash.
    pub stem: String,
}

impl Comments {
    pub fn is_empty(&self) -> bool {
        self.head.is_empty() && self.line.is_empty() && self.foot.is_empty() && self.stem.is_empty()
    }
}

impl Scanner<'_> {
    /// Moves the comments of the next token to `pending`.
    pub(super) fn attach_comments(&mut self) {
        let Some(next) = self.tokens.front() else { return };
        while let Some(comment) = self.comments.front() {
            // The end of a block has no head comment, so the comment belongs to the next token.
            if next.start.index < comment.taken_from
                || comment.place == Place::Head && next.token == Token::BlockEnd
            {
                break;
            }
            let target = match comment.place {
                Place::Head => &mut self.pending.head,
                Place::Line => &mut self.pending.line,
                Place::Foot => &mut self.pending.foot,
            };
            if !target.is_empty() {
                target.push('\n');
            }
            target.push_str(&comment.text);
            self.comments.pop_front();
        }
    }

    /// Returns the first comment at each column, from 1, among those directly before `end`.
    pub(super) fn last_comments(&self, end: usize) -> BTreeMap<usize, Mark> {
        let mut first = BTreeMap::new();
        let mut from = end;
        for comment in self.comments.iter().rev() {
            if comment.end < from {
                break;
            }
            first.insert(comment.start.column, comment.start);
            from = comment.scanned_from;
        }
        first
    }

    /// Reads a comment after a token on the same line.
    pub(super) fn scan_line_comment(&mut self, belongs_to: Mark) {
        let gap = self.rest().iter().take(MAX_GAP).take_while(|byte| is_blank(**byte)).count();
        if self.byte(gap) != b'#' || gap == MAX_GAP || self.breaks_before() > 0 {
            return;
        }
        self.at += gap;
        let start = self.mark();
        let text = self.take_line().to_owned();
        self.comments.push_back(Comment {
            place: Place::Line,
            text,
            taken_from: belongs_to.index,
            start,
            end: 0,
            scanned_from: 0,
        });
    }

    /// Turns the comment after a key into the head comment of the first list item, if that was not read yet.
    pub(super) fn move_comment_to_first_item(&mut self) {
        let Some(last) = self.tokens.len().checked_sub(1) else { return };
        if last == 0
            || self.tokens[last].token != Token::BlockEntry
            || self.tokens[last - 1].token != Token::BlockSequenceStart
            || self.break_length(0) > 0
        {
            return;
        }
        let (index, line) = (self.index(), self.line);
        if let Some(comment) = self.comments.back_mut().filter(|comment| comment.place == Place::Line) {
            comment.place = Place::Head;
            if comment.start.line + 1 == line {
                comment.taken_from = index;
            }
        }
    }

    /// Reads comments on their own lines, up to the next token.
    ///
    /// A comment directly below a value is its foot comment if an empty line follows. So are comments with less
    /// indentation than the current block, and the last ones in a flow collection. All others are head comments of the
    /// next token.
    pub(super) fn scan_comments(&mut self, scanned_from: Mark) {
        let mut tokens = self.tokens.iter().rev();
        let previous = match (tokens.next(), tokens.next()) {
            (Some(last), Some(before)) if last.token == Token::FlowEntry => Some(before),
            (last, _) => last,
        };
        let behind_colon = previous.is_some_and(|previous| previous.token == Token::Value);
        // Adjacent comment lines.
        let mut group = Comment {
            place: Place::Head,
            text: String::new(),
            taken_from: previous.map_or(0, |previous| previous.start.index),
            start: Mark::default(),
            end: 0,
            scanned_from: scanned_from.index,
        };

        let block = self.inner.saturating_sub(1);
        let breaks = self.breaks_before();
        // The line after the last token. Only a comment that starts there can be a foot comment.
        let foot_line = (scanned_from.line > 0)
            .then(|| self.line + 1 - breaks + usize::from(breaks == 0 && self.column() > 1));
        let mut no_gap_yet = breaks <= 1;
        let mut in_gap = false;

        let (mut line, mut column) = (self.line, self.column());
        let mut ahead = 0;
        while ahead < MAX_GAP {
            column += 1;
            let byte = self.byte(ahead);
            if is_blank(byte) {
                ahead += 1;
                continue;
            }
            let here = Mark { index: self.index() + ahead, line, column };
            let closes = self.flow_level() > 0 && matches!(byte, b']' | b'}');
            let is_break = self.break_length(ahead) > 0;
            if closes || is_break || byte == 0 {
                let dedented = group.start.column <= block;
                let foot = no_gap_yet && (Some(group.start.line) == foot_line && !behind_colon || dedented);
                if closes || !in_gap && foot {
                    if dedented && !group.text.is_empty() {
                        group.taken_from = group.start.index;
                    }
                    self.push_foot(&mut group, here.index);
                } else if !in_gap && !group.text.is_empty() && byte != 0 {
                    group.text.push('\n');
                }
                if !is_break {
                    break;
                }
                (no_gap_yet, in_gap) = (false, true);
                (line, column) = (line + 1, 0);
                ahead += 1;
                continue;
            }
            if column <= block && column != group.start.column {
                self.push_foot(&mut group, here.index);
            }
            if byte != b'#' {
                break;
            }
            if group.text.is_empty() {
                group.start = here;
            } else {
                group.text.push('\n');
            }
            in_gap = false;
            while self.index() < here.index {
                if self.break_length(0) > 0 { self.skip_break() } else { self.at += 1 }
            }
            group.text.push_str(self.take_line());
            // Continue after the line break.
            (line, column, ahead) = (self.line, 0, 1);
        }

        if !group.text.is_empty() {
            let end = self.index() + ahead - 1;
            self.comments.push_back(Comment { taken_from: group.start.index, end, ..group });
        }
    }

    /// Ends a group of comments, as the foot comment of the previous token.
    fn push_foot(&mut self, group: &mut Comment, end: usize) {
        if group.text.is_empty() {
            return;
        }
        let text = std::mem::take(&mut group.text);
        self.comments.push_back(Comment { place: Place::Foot, text, end, ..*group });
        (group.scanned_from, group.taken_from) = (end, end);
    }

    /// Returns the number of line breaks since the last visible character.
    fn breaks_before(&self) -> usize {
        let mut breaks = 0;
        let mut end = self.at;
        loop {
            match self.bytes[..end] {
                [.., b' ' | b'\t'] => end -= 1,
                [.., b'\r', b'\n'] | [.., 0xC2, 0x85] => (breaks, end) = (breaks + 1, end - 2),
                [.., b'\r' | b'\n'] => (breaks, end) = (breaks + 1, end - 1),
                [.., 0xE2, 0x80, 0xA8 | 0xA9] => (breaks, end) = (breaks + 1, end - 3),
                _ => return breaks,
            }
        }
    }
}
