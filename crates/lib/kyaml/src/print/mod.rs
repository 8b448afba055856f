//! The printer. Its output is the same as that of kpt, byte for byte.
//!
//! Comments are queued in [`Comments`] until they can be printed. As in kpt, some comments are therefore printed at the
//! next node instead of their own. The comment after a list is an exception: it may be a setter, so it stays in place.

mod scalars;

use std::fmt::Write;

use self::scalars::Traits;
use super::resolve::resolve_plain;
use super::scan::break_length;
use super::{Comment, Document, Kind, Node, SequenceIndent, Style};

/// The maximum length of a key without `?`, in bytes.
const MAX_KEY_LENGTH: usize = 128;

pub(super) fn print<'a>(documents: impl IntoIterator<Item = &'a Document>) -> String {
    let mut printer = Printer { at_indent: true, after_space: true, ..Printer::default() };
    for (index, document) in documents.into_iter().enumerate() {
        if index > 0 {
            printer.new_line();
            printer.indicator("---");
            printer.new_line();
        }
        printer.wide = document.sequence_indent == SequenceIndent::Wide;
        printer.document(&document.root, &document.head_comment, &document.foot_comment);
    }
    printer.out
}

/// Formats a value as a document.
pub(super) fn print_root(root: &Node) -> String {
    let mut printer = Printer { at_indent: true, after_space: true, ..Printer::default() };
    printer.document(root, "", "");
    printer.out
}

/// Queued comments.
#[derive(Default)]
struct Comments<'a> {
    head: &'a str,
    line: &'a str,
    foot: &'a str,
    /// The foot comment of the previous key.
    tail: &'a str,
    /// The comment after a key, which is printed after its value.
    key: &'a str,
}

#[derive(Default)]
struct Printer<'a> {
    out: String,
    /// The number of bytes on the current line.
    column: usize,
    /// The indentation of the current collection.
    indent: Option<usize>,
    /// The number of open flow collections.
    flow: usize,
    wide: bool,
    /// Whether the last character is a space or a line break.
    after_space: bool,
    /// Whether the line contains only indentation and indicators.
    at_indent: bool,
    /// An empty line must precede the next line with this indentation, because a foot comment was printed.
    gap_at: Option<usize>,
    comments: Comments<'a>,
}

/// The position of a node in its parent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Root,
    Item,
    Key,
    Value,
}

/// A node whose comments are queued.
struct Ready<'a> {
    node: &'a Node,
    place: Place,
    tag: Option<&'a str>,
    style: Style,
    traits: Traits,
    /// Whether this is a key without `?`.
    simple_key: bool,
    /// The line comment and the foot comment at the end of a collection.
    end: (&'a str, &'a str),
}

impl<'a> Printer<'a> {
    fn document(&mut self, root: &'a Node, head_comment: &'a str, foot_comment: &'a str) {
        self.expect(head_comment, "", "", "");
        if !self.comments.head.is_empty() {
            self.head_comment();
            self.line_break();
        }
        let root = self.ready(root, Place::Root, "");
        self.head_comment();
        self.node(&root);
        self.line_comment();
        self.foot_comment();
        self.children(&root);

        self.expect("", "", foot_comment, "");
        self.gap_at = Some(0);
        self.foot_comment();
        self.gap_at = None;
        self.new_line();
    }

    /// Queues comments.
    fn expect(&mut self, head: &'a str, line: &'a str, foot: &'a str, tail: &'a str) {
        let waiting = &mut self.comments;
        for (waiting, new) in [
            (&mut waiting.head, head),
            (&mut waiting.line, line),
            (&mut waiting.foot, foot),
            (&mut waiting.tail, tail),
        ] {
            if !new.is_empty() {
                *waiting = new;
            }
        }
    }

    /// Prepares a node and queues its comments. `tail` is the foot comment of the previous key.
    fn ready(&mut self, node: &'a Node, place: Place, tail: &'a str) -> Ready<'a> {
        // The foot comment of a key is printed after its value.
        let foot = if place == Place::Key { "" } else { &*node.foot_comment };
        match node.kind {
            Kind::Mapping => self.expect(&node.head_comment, "", "", tail),
            Kind::Sequence => self.expect(&node.head_comment, "", "", ""),
            Kind::Alias => self.expect(&node.head_comment, &node.line_comment, foot, ""),
            Kind::Scalar => self.expect(&node.head_comment, &node.line_comment, foot, tail),
        }
        let (tag, is_text) = shown_tag(node);
        let traits = if node.is_scalar() { Traits::of(&node.value) } else { Traits::default() };
        let style = match node.style {
            Style::Plain if traits.multiline && node.value.contains('\n') => Style::Literal,
            Style::Plain if is_text => Style::DoubleQuoted,
            style => style,
        };
        let anchor = node.anchor.as_ref().map_or(0, String::len);
        let length = anchor + tag.map_or(0, str::len) + node.value.len();
        let simple_key =
            place == Place::Key && !traits.multiline && node.content.is_empty() && length <= MAX_KEY_LENGTH;
        Ready { node, place, tag, style, traits, simple_key, end: (&node.line_comment, foot) }
    }

    /// Prints a scalar or an alias, or the properties of a collection.
    fn node(&mut self, ready: &Ready<'a>) {
        let node = ready.node;
        if node.kind == Kind::Alias {
            self.indicator("*");
            self.word(&node.value);
            return;
        }
        if let Some(anchor) = &node.anchor {
            self.indicator("&");
            self.word(anchor);
        }
        if let Some(tag) = ready.tag {
            self.tag(tag);
        }
        if node.is_scalar() {
            let outer = self.indent;
            self.indent = Some(self.deeper(true));
            self.scalar(ready);
            self.indent = outer;
        }
    }

    /// Prints the children of a collection.
    fn children(&mut self, ready: &Ready<'a>) {
        let node = ready.node;
        let flow = self.flow > 0 || node.style == Style::Flow || node.content.is_empty();
        match node.kind {
            Kind::Sequence if flow => self.flow_sequence(ready),
            Kind::Sequence => self.block_sequence(ready),
            Kind::Mapping if flow => self.flow_mapping(ready),
            Kind::Mapping => self.block_mapping(ready),
            Kind::Scalar | Kind::Alias => {}
        }
    }

    fn block_sequence(&mut self, ready: &Ready<'a>) {
        let outer = self.indent;
        let below_key =
            matches!(ready.place, Place::Key | Place::Value) && (self.column == 0 || !self.at_indent);
        if !below_key || self.wide {
            self.indent = Some(self.deeper(false));
        }
        for item in &ready.node.content {
            let item = self.ready(item, Place::Item, "");
            self.head_comment();
            self.new_line();
            self.indicator("-");
            self.at_indent = true;
            self.node(&item);
            self.line_comment();
            self.foot_comment();
            self.children(&item);
        }
        self.expect_end(ready, "");
        self.indent = outer;
    }

    fn block_mapping(&mut self, ready: &Ready<'a>) {
        let outer = self.indent.replace(self.deeper(false));
        let mut tail = "";
        for (at, (key, value)) in ready.node.pairs().enumerate() {
            let (foot, after_key) = (&*key.foot_comment, &key.line_comment);
            let key = self.ready(key, Place::Key, tail);
            tail = foot;
            self.head_comment();
            self.new_line();
            if !self.comments.line.is_empty() {
                self.comments.key = std::mem::take(&mut self.comments.line);
            }
            if !key.simple_key {
                self.indicator("?");
                self.at_indent = true;
            }
            self.node(&key);
            self.children(&key);

            let mut value = self.ready(value, Place::Value, "");
            if key.simple_key {
                self.word(":");
            } else {
                self.new_line();
                self.indicator(":");
                self.at_indent = true;
            }
            if !repeats_harmlessly(&ready.node.content[2 * at..]) {
                self.place_collection_comment(after_key, &mut value);
            }
            self.key_comment(value.node);
            self.node(&value);
            self.line_comment();
            self.foot_comment();
            self.children(&value);
        }
        self.expect_end(ready, tail);
        self.head_comment();
        self.indent = outer;
    }

    /// Keeps the line comment of a collection on its field, where kpt would move it to the next field or drop it.
    ///
    /// The comment belongs after the key of a block list, and after the closing bracket of a flow collection.
    fn place_collection_comment(&mut self, after_key: &'a Comment, value: &mut Ready<'a>) {
        let node = value.node;
        let is_flow = node.style == Style::Flow || node.content.is_empty();
        if !(node.is_sequence() || node.is_mapping() && is_flow) {
            return;
        }
        let (first, second) =
            if after_key.is_empty() || node.line_comment.is_setter() && !after_key.is_setter() {
                (&*node.line_comment, &**after_key)
            } else {
                (&**after_key, &*node.line_comment)
            };
        if first.is_empty() {
            return;
        }
        (self.comments.key, value.end.0) = if is_flow { ("", first) } else { (first, "") };
        // A line has room for one comment, so the other goes below a flow collection or above the first item.
        if second != first && !second.is_empty() {
            if is_flow {
                value.end.1 = second;
            } else {
                self.comments.head = second;
            }
        }
    }

    /// Prints the comment after a key immediately if an indented block follows, otherwise with the value.
    fn key_comment(&mut self, value: &Node) {
        if self.comments.key.is_empty() {
            return;
        }
        match value.kind {
            Kind::Scalar if self.comments.line.is_empty() => {
                self.comments.line = std::mem::take(&mut self.comments.key);
            }
            // The comment is left over from an earlier key. As in kpt, the next value gets it.
            Kind::Mapping | Kind::Sequence if value.style == Style::Flow || value.content.is_empty() => {}
            // kpt prints the comment first and then the anchor or tag on the next line, which makes the file invalid.
            Kind::Mapping | Kind::Sequence if value.anchor.is_some() || shown_tag(value).0.is_some() => {
                self.comments.line = std::mem::take(&mut self.comments.key);
            }
            Kind::Mapping | Kind::Sequence => {
                std::mem::swap(&mut self.comments.line, &mut self.comments.key);
                self.line_comment();
                std::mem::swap(&mut self.comments.line, &mut self.comments.key);
            }
            _ => {}
        }
    }

    fn flow_sequence(&mut self, ready: &Ready<'a>) {
        let outer = self.indent;
        let mut comma = false;
        self.open("[");
        for item in &ready.node.content {
            let item = self.ready(item, Place::Item, "");
            self.start_flow_part(comma);
            comma = self.end_flow_part(&item);
        }
        self.expect_end(ready, "");
        self.flow -= 1;
        self.indent = outer;
        if self.column == 0 {
            self.new_line();
        }
        self.word("]");
        self.line_comment();
        self.foot_comment();
    }

    fn flow_mapping(&mut self, ready: &Ready<'a>) {
        let outer = self.indent;
        let mut comma = false;
        let mut tail = "";
        self.open("{");
        for (key, value) in ready.node.pairs() {
            let foot = &*key.foot_comment;
            let key = self.ready(key, Place::Key, tail);
            tail = foot;
            self.start_flow_part(comma);
            if !key.simple_key {
                self.indicator("?");
            }
            self.node(&key);
            self.children(&key);

            let value = self.ready(value, Place::Value, "");
            if key.simple_key {
                self.word(":");
            } else {
                self.indicator(":");
            }
            comma = self.end_flow_part(&value);
        }
        self.expect_end(ready, tail);
        if comma
            && !(self.comments.head.is_empty()
                && self.comments.foot.is_empty()
                && self.comments.tail.is_empty())
        {
            self.word(",");
        }
        self.head_comment();
        self.flow -= 1;
        self.indent = outer;
        self.word("}");
        self.line_comment();
        self.foot_comment();
    }

    fn start_flow_part(&mut self, comma: bool) {
        if comma {
            self.word(",");
        }
        self.head_comment();
        if self.column == 0 {
            self.new_line();
        }
    }

    /// Prints an item or a value of a flow collection. Returns whether a comma must follow.
    fn end_flow_part(&mut self, part: &Ready<'a>) -> bool {
        let comments = &self.comments;
        let commented = !(comments.line.is_empty() && comments.foot.is_empty() && comments.tail.is_empty());
        self.node(part);
        if commented {
            self.word(",");
        }
        self.line_comment();
        self.foot_comment();
        self.children(part);
        !commented
    }

    /// Queues the comments at the end of a collection.
    fn expect_end(&mut self, ready: &Ready<'a>, tail: &'a str) {
        self.expect("", ready.end.0, ready.end.1, tail);
    }

    fn deeper(&self, flow: bool) -> usize {
        match self.indent {
            Some(indent) => indent + 2,
            None if flow => 2,
            None => 0,
        }
    }

    fn open(&mut self, bracket: &str) {
        self.indicator(bracket);
        self.after_space = true;
        self.indent = Some(self.deeper(true));
        self.flow += 1;
    }

    // Comments.

    fn head_comment(&mut self) {
        if !self.comments.tail.is_empty() {
            let tail = std::mem::take(&mut self.comments.tail);
            self.new_line();
            self.comment(tail);
            self.gap_at = Some(self.indent.unwrap_or(0));
        }
        if !self.comments.head.is_empty() {
            let head = std::mem::take(&mut self.comments.head);
            self.new_line();
            self.comment(head);
        }
    }

    fn line_comment(&mut self) {
        if !self.comments.line.is_empty() {
            let line = std::mem::take(&mut self.comments.line);
            if !self.after_space {
                self.push(" ");
            }
            self.comment(line);
        }
    }

    fn foot_comment(&mut self) {
        if !self.comments.foot.is_empty() {
            let foot = std::mem::take(&mut self.comments.foot);
            self.new_line();
            self.comment(foot);
            self.gap_at = Some(self.indent.unwrap_or(0));
        }
    }

    fn comment(&mut self, text: &str) {
        let mut rest = text;
        let mut broken = false;
        while !rest.is_empty() {
            let length = line_length(rest);
            if length > 0 {
                if broken {
                    self.new_line();
                }
                if !rest.starts_with('#') {
                    self.push("# ");
                }
                self.push(&rest[..length]);
                self.at_indent = false;
            }
            broken = length < rest.len();
            rest = &rest[length..];
            if broken {
                rest = self.copy_break(rest);
            }
        }
        if !broken {
            self.line_break();
        }
        self.after_space = true;
    }

    // Characters.

    fn push(&mut self, text: &str) {
        self.out.push_str(text);
        self.column += text.len();
    }

    fn line_break(&mut self) {
        self.out.push('\n');
        self.column = 0;
        self.at_indent = true;
    }

    /// Copies a line break at the start of `text` and returns the rest.
    fn copy_break<'t>(&mut self, text: &'t str) -> &'t str {
        let (line_break, rest) = text.split_at(break_length(text.as_bytes(), 0));
        if !line_break.is_empty() {
            self.out.push_str(line_break);
            self.column = 0;
            self.at_indent = true;
        }
        rest
    }

    /// Moves to the indentation of the current collection, on a new line if necessary.
    fn new_line(&mut self) {
        let indent = self.indent.unwrap_or(0);
        if !self.at_indent || self.column > indent || self.column == indent && !self.after_space {
            self.line_break();
        }
        if self.gap_at == Some(indent) {
            self.line_break();
        }
        while self.column < indent {
            self.push(" ");
        }
        self.after_space = true;
        self.gap_at = None;
    }

    /// Prints an indicator, after a space.
    fn indicator(&mut self, indicator: &str) {
        if !self.after_space {
            self.push(" ");
        }
        self.word(indicator);
    }

    /// Prints text directly after the previous text.
    fn word(&mut self, text: &str) {
        self.push(text);
        self.after_space = false;
        self.at_indent = false;
    }

    fn tag(&mut self, tag: &str) {
        let (start, name, end) = match (tag.strip_prefix("!!"), tag.strip_prefix('!')) {
            (Some(name), _) => ("!!", name, ""),
            (_, Some(name)) => ("!", name, ""),
            _ => ("!<", tag, ">"),
        };
        self.indicator(start);
        for byte in name.bytes() {
            if byte.is_ascii_alphanumeric() || b"-_;/?:@&=+$,.~*'()[]".contains(&byte) {
                self.out.push(char::from(byte));
            } else {
                // Writing to a string cannot fail.
                let _ = write!(self.out, "%{byte:02X}");
            }
            self.column += 1;
        }
        self.out.push_str(end);
    }
}

/// Returns whether `fields` start with a block list that has its key's comment, followed by a block mapping.
///
/// kpt then repeats the comment after the key of the mapping. Setters have no effect there, so its output is matched.
fn repeats_harmlessly(fields: &[Node]) -> bool {
    let is_block = |node: &Node| node.style != Style::Flow && !node.content.is_empty();
    matches!(fields, [key, list, _, next, ..]
        if list.is_sequence() && is_block(list) && list.line_comment == key.line_comment
            && next.is_mapping() && is_block(next))
}

/// Returns the tag that must be printed to preserve the type of a node. The second value is `true` if quotes are
/// enough.
fn shown_tag(node: &Node) -> (Option<&str>, bool) {
    let tag = &*node.tag;
    if tag.is_empty() || node.explicit_tag {
        return ((!tag.is_empty()).then_some(tag), false);
    }
    let own = match node.kind {
        Kind::Mapping => "!!map",
        Kind::Sequence => "!!seq",
        Kind::Alias => tag,
        Kind::Scalar if tag == "!!str" && !matches!(node.style, Style::Plain | Style::Flow) => tag,
        Kind::Scalar => resolve_plain(&node.value),
    };
    match tag {
        _ if tag == own => (None, false),
        "!!str" if node.is_scalar() => (None, true),
        _ => (Some(tag), false),
    }
}

fn line_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    (0..bytes.len()).find(|at| break_length(bytes, *at) > 0).unwrap_or(bytes.len())
}
