//! Parses and formats YAML like kpt. Comments, order, quotes and anchors are preserved.

pub(crate) use kyaml::print_node;
pub use kyaml::{Comment, Document, Kind, Node, ParseError, SequenceIndent, Style, parse, print};

use crate::error::Invalid;

/// Formats a value as JSON, with sorted keys and resolved aliases and merge keys.
pub fn print_json(root: &Node) -> Result<String, Invalid> {
    Ok(kyaml::print_json(root)?)
}
