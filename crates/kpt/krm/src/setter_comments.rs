//! Keeps `# kpt-set:` comments with their lists.
//!
//! The comment of a block list belongs to its key, and that of an empty or flow list to the list itself. If a list
//! changes its form, kpt prints the comment after the next field or drops it. A later rendering then sets the
//! wrong field.

use crate::yaml::{Node, Style};

/// The start of a comment that links a field to setters.
pub(crate) const PREFIX: &str = "# kpt-set: ";

/// Moves the setter comment of a field to the node where it is printed on the line of the key.
pub(crate) fn place(key: &mut Node, value: &mut Node) {
    if !value.is_sequence() && !value.is_mapping() {
        return;
    }
    let is_flow = value.style == Style::Flow || value.content.is_empty();
    let (from, to) = if is_flow { (key, &mut *value) } else { (&mut *value, key) };
    if from.line_comment.starts_with(PREFIX) {
        let comment = std::mem::take(&mut from.line_comment);
        if !to.line_comment.starts_with(PREFIX) {
            to.line_comment = comment;
        }
        if is_flow {
            value.style = Style::Flow;
        }
    }
}

/// Calls [`place`] for all fields below `node`.
pub(crate) fn place_all(node: &mut Node) {
    for (key, value) in node.pairs_mut() {
        place(key, value);
    }
    node.content.iter_mut().for_each(place_all);
}
