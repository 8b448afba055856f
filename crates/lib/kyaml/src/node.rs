//! The nodes of a YAML document.

use std::borrow::Cow;

use super::Comment;
use super::resolve::resolve_plain;

/// The kind of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `content` alternates between keys and values.
    Mapping,
    /// `content` contains the items.
    Sequence,
    /// `value` contains the text.
    Scalar,
    /// `value` contains the name of the anchor.
    Alias,
}

/// The format of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Style {
    /// Block collections and plain scalars.
    #[default]
    Plain,
    /// `{}` and `[]`.
    Flow,
    /// `'text'`
    SingleQuoted,
    /// `"text"`
    DoubleQuoted,
    /// `|`
    Literal,
    /// `>`
    Folded,
}

/// A YAML node with its comments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The kind.
    pub kind: Kind,
    /// The format.
    pub style: Style,
    /// The resolved tag in short form, such as `!!str`, `!!int`, `!!map` or `!custom`.
    pub tag: Cow<'static, str>,
    /// Whether the tag is written in the document, as in `!!str 5`.
    pub explicit_tag: bool,
    /// The text of a scalar, or the name of an alias.
    pub value: String,
    /// The anchor that aliases refer to.
    pub anchor: Option<String>,
    /// The items of a sequence, or the alternating keys and values of a mapping.
    pub content: Vec<Node>,
    /// Comment lines above the node, including the `#`.
    pub head_comment: Comment,
    /// The comment after the node on the same line.
    pub line_comment: Comment,
    /// Comment lines below the node, followed by an empty line.
    pub foot_comment: Comment,
    /// The line in the document, from 1, or 0 for a node that was not parsed.
    pub line: u32,
}

impl Node {
    fn new(kind: Kind, tag: impl Into<Cow<'static, str>>) -> Self {
        Self {
            kind,
            style: Style::Plain,
            tag: tag.into(),
            explicit_tag: false,
            value: String::new(),
            anchor: None,
            content: Vec::new(),
            head_comment: Comment::default(),
            line_comment: Comment::default(),
            foot_comment: Comment::default(),
            line: 0,
        }
    }

    /// Creates an empty mapping.
    pub fn mapping() -> Self {
        Self::new(Kind::Mapping, "!!map")
    }

    /// Creates a sequence.
    pub fn sequence(items: Vec<Node>) -> Self {
        Self { content: items, ..Self::new(Kind::Sequence, "!!seq") }
    }

    /// Creates a string. It is quoted if a plain scalar would have another type.
    pub fn string(value: impl Into<String>) -> Self {
        Self { value: value.into(), ..Self::new(Kind::Scalar, "!!str") }
    }

    /// Creates a plain scalar and infers its type: `5` is an integer, `true` a boolean, `abc` a string.
    pub fn plain(text: impl Into<String>) -> Self {
        let value = text.into();
        Self { tag: Cow::Borrowed(resolve_plain(&value)), value, ..Self::new(Kind::Scalar, "") }
    }

    /// Creates a scalar with a tag, such as `!!int`.
    pub fn scalar(tag: impl Into<Cow<'static, str>>, value: impl Into<String>) -> Self {
        Self { value: value.into(), ..Self::new(Kind::Scalar, tag) }
    }

    /// Creates a null.
    pub fn null() -> Self {
        Self::scalar("!!null", "null")
    }

    /// Creates an integer.
    pub fn integer(value: i64) -> Self {
        Self::scalar("!!int", value.to_string())
    }

    /// Creates a boolean.
    pub fn boolean(value: bool) -> Self {
        Self::scalar("!!bool", if value { "true" } else { "false" })
    }

    /// Returns whether this is a mapping.
    pub fn is_mapping(&self) -> bool {
        self.kind == Kind::Mapping
    }

    /// Returns whether this is a sequence.
    pub fn is_sequence(&self) -> bool {
        self.kind == Kind::Sequence
    }

    /// Returns whether this is a scalar of any type.
    pub fn is_scalar(&self) -> bool {
        self.kind == Kind::Scalar
    }

    /// Returns whether this is null: `null`, `~` or an empty plain scalar.
    pub fn is_null(&self) -> bool {
        self.is_scalar() && self.tag == "!!null"
    }

    /// Returns whether this is a string.
    pub fn is_string(&self) -> bool {
        self.is_scalar() && self.tag == "!!str"
    }

    /// Returns the value of a string. For other scalars, use [`Node::text`].
    pub fn as_str(&self) -> Option<&str> {
        self.is_string().then_some(self.value.as_str())
    }

    /// Returns the text of a scalar of any type except null.
    pub fn text(&self) -> Option<&str> {
        (self.is_scalar() && self.tag != "!!null").then_some(self.value.as_str())
    }

    /// Returns the value of a boolean.
    pub fn as_bool(&self) -> Option<bool> {
        (self.is_scalar() && self.tag == "!!bool").then(|| self.value.eq_ignore_ascii_case("true"))
    }

    /// Returns the value of `key` in a mapping. If the key is duplicated, the first value is returned.
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.pairs().find(|(name, _)| name.is_key(key)).map(|(_, value)| value)
    }

    /// Like [`Node::get`], but mutable.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.pairs_mut().find(|(name, _)| name.is_key(key)).map(|(_, value)| value)
    }

    /// Returns the value at a path of nested keys.
    pub fn at(&self, keys: &[&str]) -> Option<&Node> {
        keys.iter().try_fold(self, |node, key| node.get(key))
    }

    /// Like [`Node::at`], but mutable.
    pub fn at_mut(&mut self, keys: &[&str]) -> Option<&mut Node> {
        keys.iter().try_fold(self, |node, key| node.get_mut(key))
    }

    /// Returns the value of `key`. If it is missing or null, it becomes an empty mapping.
    pub fn mapping_at(&mut self, key: &str) -> &mut Node {
        let index = self.position(key).unwrap_or(self.content.len());
        if index == self.content.len() {
            self.content.extend([Node::string(key), Node::mapping()]);
        } else if self.content[index + 1].is_null() {
            self.content[index + 1] = Node::mapping();
        }
        &mut self.content[index + 1]
    }

    /// Sets the value of `key` in a mapping. New keys are appended.
    ///
    /// The comments of the key are kept, those of the old value are lost.
    pub fn set(&mut self, key: &str, value: Node) {
        match self.position(key) {
            Some(index) => self.content[index + 1] = value,
            None => self.content.extend([Node::string(key), value]),
        }
    }

    /// Removes `key` from a mapping and returns its value.
    pub fn remove(&mut self, key: &str) -> Option<Node> {
        let index = self.position(key)?;
        self.content.drain(index..index + 2).next_back()
    }

    /// Returns the keys and values of a mapping. Empty for other nodes.
    pub fn pairs(&self) -> impl DoubleEndedIterator<Item = (&Node, &Node)> + ExactSizeIterator {
        let content: &[Node] = if self.is_mapping() { &self.content } else { &[] };
        content.chunks_exact(2).map(|pair| (&pair[0], &pair[1]))
    }

    /// Like [`Node::pairs`], but mutable.
    pub fn pairs_mut(
        &mut self,
    ) -> impl DoubleEndedIterator<Item = (&mut Node, &mut Node)> + ExactSizeIterator {
        let content: &mut [Node] = if self.is_mapping() { &mut self.content } else { &mut [] };
        content.chunks_exact_mut(2).map(|pair| {
            let (key, value) = pair.split_at_mut(1);
            (&mut key[0], &mut value[0])
        })
    }

    /// Returns the items of a sequence. Empty for other nodes.
    pub fn items(&self) -> &[Node] {
        if self.is_sequence() { &self.content } else { &[] }
    }

    /// Like [`Node::items`], but mutable.
    pub fn items_mut(&mut self) -> &mut [Node] {
        if self.is_sequence() { &mut self.content } else { &mut [] }
    }

    /// Returns the index of `key` in `content`. Its value is at the next index.
    pub fn position(&self, key: &str) -> Option<usize> {
        self.pairs().position(|(name, _)| name.is_key(key)).map(|pair| pair * 2)
    }

    fn is_key(&self, key: &str) -> bool {
        self.is_scalar() && self.value == key
    }
}
