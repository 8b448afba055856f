//! Parses and formats YAML like kpt. Comments, order, quotes and anchors are preserved.
//!
//! Formatting and parsing again can change a document: comments move, and folded strings gain empty lines. kpt does
//! both before and after each function, so a pipeline must do the same to produce the same bytes.

use std::borrow::Cow;

mod comment;
mod diagnose;
mod file;
mod json;
mod node;
mod parse;
mod print;
mod resolve;
mod scan;

pub use comment::Comment;
pub use node::{Kind, Node, Style};

/// A syntax error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct ParseError {
    /// The line, counted from 1.
    pub line: u32,
    /// The problem.
    pub message: String,
}

/// The indentation of block sequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SequenceIndent {
    /// Dashes are aligned with the key.
    #[default]
    Compact,
    /// Dashes are indented by two columns.
    Wide,
}

/// A YAML document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// Its value.
    pub root: Node,
    /// Comment lines above the document, followed by an empty line.
    pub head_comment: Comment,
    /// Comment lines below the document.
    pub foot_comment: Comment,
    /// The indentation of all sequences, taken from the first one.
    pub sequence_indent: SequenceIndent,
}

impl From<Node> for Document {
    fn from(root: Node) -> Self {
        Self {
            root,
            head_comment: Comment::default(),
            foot_comment: Comment::default(),
            sequence_indent: SequenceIndent::default(),
        }
    }
}

/// Parses all documents of a file. Empty documents are omitted.
pub fn parse(text: &str) -> Result<Vec<Document>, ParseError> {
    let text = if text.contains('\r') {
        Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n"))
    } else {
        Cow::Borrowed(text)
    };
    // Some errors are detected only after the last line.
    let error = |line: usize, message: &str| ParseError {
        line: u32::try_from(line.min(text.lines().count()).max(1)).unwrap_or(u32::MAX),
        message: message.into(),
    };
    if let Some(at) = file::find_forbidden(&text) {
        let line = text[..at].matches('\n').count() + 1;
        return Err(error(line, "YAML does not allow control characters"));
    }
    let parts = file::split(&text)
        .map_err(|line| error(line + 1, "only a comment can follow `---` on the same line"))?;
    let mut documents = Vec::with_capacity(parts.len());
    let mut budget = parse::MAX_NODES;
    for part in parts {
        let text = part.text.strip_prefix('\u{FEFF}').unwrap_or(part.text);
        let document = parse::parse_document(text, &mut budget)
            .map_err(|inner| diagnose::refine(text, inner))
            .map_err(|inner| error(inner.line as usize + part.line, &inner.message))?;
        if let Some(mut document) = document.filter(|document| !document.root.is_null()) {
            document.sequence_indent = file::sequence_indent(part.text);
            documents.push(document);
        }
    }
    Ok(documents)
}

/// Formats documents, separated by `---`.
pub fn print<'a>(documents: impl IntoIterator<Item = &'a Document>) -> String {
    print::print(documents)
}

/// Formats a value as a document of its own, without a final line break.
pub fn print_node(root: &Node) -> String {
    print::print_root(root).trim().to_owned()
}

/// Formats a value as JSON, with sorted keys and resolved aliases and merge keys.
pub fn print_json(root: &Node) -> Result<String, String> {
    json::print(root)
}
