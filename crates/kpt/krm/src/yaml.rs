//! Parses and formats YAML like kpt. Comments, order, quotes and anchors are preserved.

pub(crate) use kyaml::print_node;
pub use kyaml::{Comment, Document, Kind, Node, ParseError, SequenceIndent, Style};

use crate::error::Invalid;

/// Parses all documents of a file. Empty documents are omitted.
pub fn parse(text: &str) -> Result<Vec<Document>, ParseError> {
    kyaml::parse(text)
}

/// Formats documents, separated by `---`.
pub fn print<'a>(documents: impl IntoIterator<Item = &'a Document>) -> String {
    kyaml::print(documents)
}

/// Formats a value as JSON, with sorted keys and resolved aliases and merge keys.
pub fn print_json(root: &Node) -> Result<String, Invalid> {
    Ok(kyaml::print_json(root)?)
}
