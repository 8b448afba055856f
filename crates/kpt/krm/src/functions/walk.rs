//! Visits all fields of a resource.

use crate::yaml::Node;

/// Handles the fields of a resource.
pub(super) trait Visitor {
    /// Called for each list in a mapping, before its items.
    fn list(&mut self, key: &mut Node, value: &mut Node, path: &str) -> Result<(), String>;

    /// Called for each scalar value and item.
    fn scalar(&mut self, node: &mut Node, path: &str) -> Result<(), String>;
}

/// Visits all fields of `resource`. Paths look like `spec.containers[0].image`.
pub(super) fn walk(resource: &mut Node, visitor: &mut impl Visitor) -> Result<(), String> {
    visit(resource, &mut String::new(), visitor)
}

fn visit(node: &mut Node, path: &mut String, visitor: &mut impl Visitor) -> Result<(), String> {
    let length = path.len();
    let push_key = |path: &mut String, key: &str| {
        if !path.is_empty() {
            path.push('.');
        }
        path.push_str(key);
    };
    if node.is_mapping() {
        for (key, value) in node.pairs_mut().filter(|(_, value)| value.is_sequence()) {
            push_key(path, &key.value);
            visitor.list(key, value, path)?;
            path.truncate(length);
        }
        for (key, value) in node.pairs_mut() {
            push_key(path, &key.value);
            visit(value, path, visitor)?;
            path.truncate(length);
        }
    } else if node.is_sequence() {
        for (index, item) in node.items_mut().iter_mut().enumerate() {
            path.extend(["[", &index.to_string(), "]"]);
            visit(item, path, visitor)?;
            path.truncate(length);
        }
    } else if node.is_scalar() {
        visitor.scalar(node, path)?;
    }
    Ok(())
}
