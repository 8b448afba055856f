//! Reads and writes nested fields.

use crate::resource::text;
use crate::yaml::{Node, Style};

/// A field on the path has the wrong type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WrongType;

/// Returns a string, or `None` if the field does not exist.
pub(super) fn string<'n>(node: &'n Node, path: &[&str]) -> Result<Option<&'n str>, WrongType> {
    let mut current = node;
    for (depth, key) in path.iter().enumerate() {
        if depth > 0 && !current.is_mapping() {
            return Err(WrongType);
        }
        let Some(value) = current.get(key) else { return Ok(None) };
        current = value;
    }
    current.as_str().map(Some).ok_or(WrongType)
}

/// Sets a string and creates the mappings above it. Comments are kept, unnecessary quotes are not.
pub(super) fn set_string(node: &mut Node, path: &[&str], value: &str) -> Result<(), WrongType> {
    let Some((last, above)) = path.split_last() else { return Err(WrongType) };
    let mut current = node;
    for key in above {
        if current.get(key).is_none() {
            current.set(key, Node::mapping());
        }
        current = current.get_mut(key).filter(|value| value.is_mapping()).ok_or(WrongType)?;
    }
    match current.get_mut(last) {
        Some(old) => replace(old, text_value(value)),
        None => current.set(last, text_value(value)),
    }
    Ok(())
}

/// Creates a string, with quotes if it would otherwise have another type.
pub(super) fn text_value(value: &str) -> Node {
    let is_text = Node::plain(value).tag == "!!str";
    Node { style: if is_text { Style::Plain } else { Style::DoubleQuoted }, ..Node::string(value) }
}

/// Like [`text_value`], but also quotes the booleans of YAML 1.1.
pub(super) fn careful_text_value(value: &str) -> Node {
    const YAML_1_1_BOOLEANS: [&str; 8] = ["y", "n", "yes", "no", "on", "off", "true", "false"];
    let is_boolean = YAML_1_1_BOOLEANS.iter().any(|old| old.eq_ignore_ascii_case(value));
    let value = text_value(value);
    Node { style: if is_boolean { Style::DoubleQuoted } else { value.style }, ..value }
}

/// Replaces a value and keeps its comments.
pub(super) fn replace(old: &mut Node, new: Node) {
    let before = std::mem::replace(old, new);
    old.head_comment = before.head_comment;
    old.line_comment = before.line_comment;
    old.foot_comment = before.foot_comment;
}

/// Sets the value of a scalar. Its type is inferred again, unless it has quotes.
pub(super) fn set_scalar(node: &mut Node, value: &str) {
    let plain = Node::plain(value);
    node.tag = if matches!(node.style, Style::Plain | Style::Flow) { plain.tag } else { "!!str".into() };
    node.explicit_tag = false;
    node.value = plain.value;
}

/// Returns a description of a resource for messages.
pub(super) fn describe(resource: &Node) -> String {
    format!(
        "Resource(apiVersion={}, kind={}, namespace={}, name={})",
        text(resource, &["apiVersion"]),
        text(resource, &["kind"]),
        text(resource, &["metadata", "namespace"]),
        text(resource, &["metadata", "name"]),
    )
}
