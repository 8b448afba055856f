//! The parser. It attaches comments to the same nodes as kpt.

use std::borrow::Cow;
use std::collections::HashSet;

use super::resolve::resolve_plain;
use super::scan::{Mark, Scanner, Token};
use super::{Comment, Document, Kind, Node, ParseError, SequenceIndent, Style};

/// The maximum nesting depth.
const MAX_DEPTH: usize = 250;
/// The maximum number of nodes in a file. Files of 6 MiB have fewer.
pub(super) const MAX_NODES: usize = 1_000_000;
const STANDARD_TAG: &str = "tag:yaml.org,2002:";

type Result<T> = std::result::Result<T, ParseError>;

/// Parses a text with at most one document. The number of nodes is subtracted from `budget`.
pub(super) fn parse_document(text: &str, budget: &mut usize) -> Result<Option<Document>> {
    let (anchors, handles) = (HashSet::new(), Vec::new());
    let mut parser = Parser { scanner: Scanner::new(text), anchors, handles, depth: 0, budget: *budget };
    let document = parser.document();
    *budget = parser.budget;
    document
}

struct Parser<'t> {
    scanner: Scanner<'t>,
    anchors: HashSet<&'t str>,
    /// Tag handles and their prefixes.
    handles: Vec<(&'t str, String)>,
    depth: usize,
    /// The number of nodes that are still allowed.
    budget: usize,
}

/// The properties before the content of a node.
#[derive(Default)]
struct Properties<'t> {
    anchor: Option<&'t str>,
    tag: Option<String>,
}

impl<'t> Parser<'t> {
    fn document(&mut self) -> Result<Option<Document>> {
        self.scanner.peek()?;
        self.scanner.next();
        if *self.scanner.peek()? == Token::StreamEnd {
            return Ok(None);
        }
        let explicit = self.directives()?;
        let mut head_comment = Comment::default();
        let root = if explicit {
            self.scanner.next();
            match self.scanner.peek()? {
                Token::Version { .. }
                | Token::TagDirective { .. }
                | Token::DocumentStart
                | Token::DocumentEnd
                | Token::StreamEnd => self.empty()?,
                _ => self.node(true, false)?,
            }
        } else {
            head_comment = split_document_comment(&mut self.scanner.pending.head).into();
            self.node(true, false)?
        };
        self.scanner.peek()?;
        let pending = std::mem::take(&mut self.scanner.pending);
        let foot_comment = if pending.foot.is_empty() { pending.head } else { pending.foot }.into();
        self.end_of_document()?;
        Ok(Some(Document { root, head_comment, foot_comment, sequence_indent: SequenceIndent::default() }))
    }

    /// Fails if more content follows, which kpt silently drops.
    fn end_of_document(&mut self) -> Result<()> {
        while matches!(self.scanner.peek()?, Token::DocumentEnd | Token::DocumentStart) {
            self.scanner.next();
        }
        if *self.scanner.peek()? != Token::StreamEnd {
            let message = "the document above ends before this; start a new one with `---`";
            return Scanner::error(self.scanner.position(), message);
        }
        Ok(())
    }

    /// Parses directives. Returns whether a `---` follows.
    fn directives(&mut self) -> Result<bool> {
        let mut found = false;
        loop {
            let position = self.scanner.position();
            match self.scanner.peek()? {
                Token::Version { major: 1, minor: 1 } | Token::TagDirective { .. } => {}
                Token::Version { major, minor } => {
                    let message = format!(
                        "YAML {major}.{minor} is not supported; remove the line or write `%YAML 1.1`"
                    );
                    return Scanner::error(position, message);
                }
                Token::DocumentStart => return Ok(true),
                _ if found => return Scanner::error(position, "a line with `---` must follow directives"),
                _ => return Ok(false),
            }
            found = true;
            if let Token::TagDirective { handle, prefix } = self.scanner.next() {
                if self.handles.iter().any(|(known, _)| *known == handle) {
                    return Scanner::error(position, format!("duplicate `%TAG {handle}`"));
                }
                self.handles.push((handle, prefix));
            }
        }
    }

    fn node(&mut self, block: bool, may_be_list: bool) -> Result<Node> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            let message = format!("lists and mappings are nested more than {MAX_DEPTH} levels deep");
            return Scanner::error(self.scanner.position(), message);
        }
        self.count()?;
        let node = self.node_inside(block, may_be_list);
        self.depth -= 1;
        node
    }

    /// Counts a node. Fails if the limit is exceeded.
    fn count(&mut self) -> Result<()> {
        if self.budget == 0 {
            let message = format!("more than {MAX_NODES} values in a file");
            return Scanner::error(self.scanner.position(), message);
        }
        self.budget -= 1;
        Ok(())
    }

    /// Parses a node. `may_be_list` allows a list whose items have the same indentation as their key.
    fn node_inside(&mut self, block: bool, may_be_list: bool) -> Result<Node> {
        self.scanner.peek()?;
        let start = self.scanner.position();
        let properties = self.properties(start)?;
        // Aliases inside the node may already refer to its anchor.
        self.anchors.extend(properties.anchor);
        let token = self.scanner.peek()?;
        let mut node = match token {
            Token::Alias(name) if properties.anchor.is_none() && properties.tag.is_none() => {
                let name = *name;
                if !self.anchors.contains(name) {
                    // The name may be an unquoted password, so the message does not contain it.
                    return Scanner::error(
                        start,
                        "there is no anchor for this alias; a string that starts with `*` needs quotes",
                    );
                }
                self.scanner.next();
                let mut node = Node::scalar("", name);
                node.kind = Kind::Alias;
                self.take_comments(&mut node);
                node
            }
            Token::BlockEntry if may_be_list => self.block_sequence(false)?,
            Token::Scalar { .. } => self.scalar(),
            Token::FlowSequenceStart => self.flow_sequence()?,
            Token::FlowMappingStart => self.flow_mapping()?,
            Token::BlockSequenceStart if block => self.block_sequence(true)?,
            Token::BlockMappingStart if block => self.block_mapping()?,
            _ if properties.anchor.is_some() || properties.tag.is_some() => self.empty()?,
            _ => return Scanner::error(self.scanner.position(), "a value is missing here"),
        };
        node.line = start.line_number();
        node.content.shrink_to_fit();
        node.anchor = properties.anchor.map(str::to_owned);
        if let Some(tag) = properties.tag.filter(|tag| tag != "!") {
            node.tag = short_tag(tag);
            node.explicit_tag = true;
        }
        Ok(node)
    }

    /// Parses an anchor and a tag, in any order.
    fn properties(&mut self, start: Mark) -> Result<Properties<'t>> {
        let mut properties = Properties::default();
        loop {
            match self.scanner.peek()? {
                Token::Anchor(_) if properties.anchor.is_none() => {
                    if let Token::Anchor(name) = self.scanner.next() {
                        properties.anchor = Some(name);
                    }
                }
                Token::Tag { .. } if properties.tag.is_none() => {
                    if let Token::Tag { handle, suffix } = self.scanner.next() {
                        properties.tag = Some(self.resolve_tag(start, handle, suffix)?);
                    }
                }
                _ => return Ok(properties),
            }
        }
    }

    fn resolve_tag(&self, start: Mark, handle: &str, suffix: String) -> Result<String> {
        if handle.is_empty() {
            return Ok(suffix);
        }
        let prefix = match self.handles.iter().find(|(known, _)| *known == handle) {
            Some((_, prefix)) => prefix,
            None if handle == "!" => "!",
            None if handle == "!!" => STANDARD_TAG,
            None => return Scanner::error(start, format!("the tag handle `{handle}` is not defined")),
        };
        Ok(format!("{prefix}{suffix}"))
    }

    fn take_comments(&mut self, node: &mut Node) {
        if self.scanner.pending.is_empty() {
            return;
        }
        let pending = std::mem::take(&mut self.scanner.pending);
        (node.head_comment, node.line_comment, node.foot_comment) =
            (pending.head.into(), pending.line.into(), pending.foot.into());
    }

    /// Creates a null for a missing value.
    fn empty(&mut self) -> Result<Node> {
        self.count()?;
        let mut node = Node::scalar("!!null", "");
        node.line = self.scanner.position().line_number();
        Ok(node)
    }

    fn scalar(&mut self) -> Node {
        let Token::Scalar { value, style } = self.scanner.next() else { return Node::null() };
        let tag = match &*value {
            _ if style != Style::Plain => "!!str",
            "<<" => "!!merge",
            plain => resolve_plain(plain),
        };
        let mut node = Node::scalar(tag, value);
        node.style = style;
        self.take_comments(&mut node);
        node
    }

    /// Parses a block sequence. `framed` means that tokens mark its start and end.
    fn block_sequence(&mut self, framed: bool) -> Result<Node> {
        let mut sequence = Node::sequence(Vec::new());
        if framed {
            self.scanner.next();
            sequence.head_comment = std::mem::take(&mut self.scanner.pending.stem).into();
        }
        while *self.scanner.peek()? == Token::BlockEntry {
            let comments = self.scanner.pending.head.len();
            self.scanner.next();
            self.split_stem_comment(comments)?;
            let item = match self.scanner.peek()? {
                Token::BlockEntry | Token::BlockEnd => self.empty()?,
                Token::Key | Token::Value if !framed => self.empty()?,
                _ => self.node(true, false)?,
            };
            sequence.content.push(item);
        }
        if framed {
            if *self.scanner.peek()? != Token::BlockEnd {
                return Scanner::error(
                    self.scanner.position(),
                    "the next item of the list must start with `- `",
                );
            }
            self.scanner.next();
        }
        Ok(sequence)
    }

    /// Attaches the comment above a dash to the collection after the dash, not to its first key or item.
    fn split_stem_comment(&mut self, length: usize) -> Result<()> {
        if length > 0 && matches!(self.scanner.peek()?, Token::BlockSequenceStart | Token::BlockMappingStart)
        {
            let head = &mut self.scanner.pending.head;
            let rest = head.get(length + 1..).unwrap_or_default().to_owned();
            head.truncate(length);
            self.scanner.pending.stem = std::mem::replace(head, rest);
        }
        Ok(())
    }

    fn block_mapping(&mut self) -> Result<Node> {
        let mut mapping = Node::mapping();
        self.scanner.next();
        mapping.head_comment = std::mem::take(&mut self.scanner.pending.stem).into();
        loop {
            match self.scanner.peek()? {
                Token::Key => {
                    self.scanner.next();
                    let key = self.block_part()?;
                    push_key(&mut mapping, key);
                }
                Token::BlockEnd => break,
                _ => {
                    return Scanner::error(
                        self.scanner.position(),
                        "a key is missing here, or the indentation is wrong",
                    );
                }
            }
            let value = self.after_colon(Self::block_part)?;
            push_value(&mut mapping, value);
        }
        let end = std::mem::take(&mut self.scanner.pending);
        mapping.line_comment = end.line.into();
        mapping.foot_comment = end.foot.into();
        if let [.., key, _] = &mut *mapping.content
            && !mapping.foot_comment.is_empty()
        {
            key.foot_comment = std::mem::take(&mut mapping.foot_comment);
        }
        self.scanner.next();
        Ok(mapping)
    }

    /// Parses the value of a key, or creates a null if no colon follows.
    fn after_colon(&mut self, part: impl FnOnce(&mut Self) -> Result<Node>) -> Result<Node> {
        if *self.scanner.peek()? != Token::Value {
            return self.empty();
        }
        self.scanner.next();
        part(self)
    }

    /// Parses a key or a value of a block mapping.
    fn block_part(&mut self) -> Result<Node> {
        match self.scanner.peek()? {
            Token::Key | Token::Value | Token::BlockEnd => self.empty(),
            _ => self.node(true, true),
        }
    }

    fn flow_sequence(&mut self) -> Result<Node> {
        let mut sequence = Node { style: Style::Flow, ..Node::sequence(Vec::new()) };
        sequence.head_comment = std::mem::take(&mut self.scanner.pending).head.into();
        self.scanner.next();
        while *self.scanner.peek()? != Token::FlowSequenceEnd {
            if !sequence.content.is_empty() && !self.next_flow_entry(&Token::FlowSequenceEnd)? {
                break;
            }
            let item = match self.scanner.peek()? {
                Token::Key => {
                    let mut pair = Node { style: Style::Flow, ..Node::mapping() };
                    let start = self.scanner.position();
                    self.flow_pair(&mut pair)?;
                    if pair.content[0].is_null() && pair.content[0].value.is_empty() {
                        return Scanner::error(start, "a key is missing here");
                    }
                    pair
                }
                _ => self.node(false, false)?,
            };
            sequence.content.push(item);
        }
        self.end_flow(&mut sequence);
        Ok(sequence)
    }

    fn flow_mapping(&mut self) -> Result<Node> {
        let mut mapping = Node { style: Style::Flow, ..Node::mapping() };
        mapping.head_comment = std::mem::take(&mut self.scanner.pending).head.into();
        self.scanner.next();
        while *self.scanner.peek()? != Token::FlowMappingEnd {
            if !mapping.content.is_empty() && !self.next_flow_entry(&Token::FlowMappingEnd)? {
                break;
            }
            if *self.scanner.peek()? == Token::Key {
                self.flow_pair(&mut mapping)?;
            } else {
                let key = self.node(false, false)?;
                push_key(&mut mapping, key);
                let value = self.empty()?;
                push_value(&mut mapping, value);
            }
        }
        self.end_flow(&mut mapping);
        Ok(mapping)
    }

    /// Parses the comma after an entry. Returns whether another entry follows.
    fn next_flow_entry(&mut self, end: &Token<'_>) -> Result<bool> {
        if *self.scanner.peek()? != Token::FlowEntry {
            let bracket = if *end == Token::FlowSequenceEnd { ']' } else { '}' };
            return Scanner::error(self.scanner.position(), format!("`,` or `{bracket}` is missing here"));
        }
        self.scanner.next();
        Ok(self.scanner.peek()? != end)
    }

    /// Parses `key: value` in flow style.
    fn flow_pair(&mut self, mapping: &mut Node) -> Result<()> {
        self.scanner.next();
        let key = self.flow_part()?;
        push_key(mapping, key);
        let value = self.after_colon(Self::flow_part)?;
        push_value(mapping, value);
        Ok(())
    }

    fn flow_part(&mut self) -> Result<Node> {
        match self.scanner.peek()? {
            Token::Value | Token::FlowEntry | Token::FlowSequenceEnd | Token::FlowMappingEnd => self.empty(),
            _ => self.node(false, false),
        }
    }

    fn end_flow(&mut self, collection: &mut Node) {
        let end = std::mem::take(&mut self.scanner.pending);
        (collection.line_comment, collection.foot_comment) = (end.line.into(), end.foot.into());
        self.scanner.next();
    }
}

/// Adds a key. Its foot comment is above it, so it belongs to the previous key.
fn push_key(mapping: &mut Node, mut key: Node) {
    if mapping.style != Style::Flow
        && !key.foot_comment.is_empty()
        && let [.., previous, _] = &mut *mapping.content
    {
        previous.foot_comment = std::mem::take(&mut key.foot_comment);
    }
    mapping.content.push(key);
}

/// Adds the value of the last key. The key stores the foot comment of both.
fn push_value(mapping: &mut Node, mut value: Node) {
    if let Some(key) = mapping.content.last_mut()
        && key.foot_comment.is_empty()
    {
        key.foot_comment = std::mem::take(&mut value.foot_comment);
    }
    mapping.content.push(value);
}

/// Splits off the comment above the last empty line, which belongs to the document.
fn split_document_comment(head: &mut String) -> String {
    let bytes = head.as_bytes();
    let split = (1..bytes.len()).rev().find_map(|at| match bytes[at] {
        b'\n' if at == bytes.len() - 1 => Some((at, at + 1)),
        b'\n' if bytes[at - 1] == b'\n' => Some((at - 1, at + 1)),
        _ => None,
    });
    let Some((end, start)) = split else { return String::new() };
    let rest = head.split_off(start);
    head.truncate(end);
    std::mem::replace(head, rest)
}

/// Shortens standard tags, such as `tag:yaml.org,2002:int` to `!!int`.
fn short_tag(tag: String) -> Cow<'static, str> {
    match tag.strip_prefix(STANDARD_TAG) {
        Some(name) => format!("!!{name}").into(),
        None => tag.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::parse_document;

    #[test]
    fn the_number_of_nodes_is_limited() {
        let text = "a: [1, 2]\n---";
        let mut budget = 5;
        assert!(parse_document(text, &mut budget).is_ok());
        assert_eq!(budget, 0);
        let error = parse_document(text, &mut 4).unwrap_err();
        assert!(error.message.starts_with("more than 1000000 values"));
    }
}
