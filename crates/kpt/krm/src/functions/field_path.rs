//! Finds fields by the paths of `apply-replacements`, such as `spec.containers.[name=web].image`.

use std::borrow::Cow;

use regex::Regex;

use super::field_spec::split_path;
use super::limits;
use crate::yaml::{self, Kind, Node, Style};

const INVALID_CONDITION: &str = "list path element must contain fieldName=fieldValue for element to match";

/// Returns the text in a part such as `[name=web]`.
fn condition(part: &str) -> Option<&str> {
    part.strip_prefix('[')?.strip_suffix(']')
}

/// Splits a path at dots, except inside brackets. `[a.b]` names a field with a dot.
pub(super) fn split_field_path(path: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut open: Option<String> = None;
    for part in split_path(path, '.') {
        let part = match open.take() {
            Some(before) => format!("{before}.{part}"),
            None => part,
        };
        if part.starts_with('[') && !part.ends_with(']') {
            open = Some(part);
        } else if part.contains('.') && part.starts_with('[') && !part.contains('=') {
            parts.push(part.trim_matches(['[', ']']).to_owned());
        } else {
            parts.push(part);
        }
    }
    parts.extend(open);
    parts
}

/// One part of a path to the fields of a target.
pub(super) enum Step {
    Field(String),
    Index(usize),
    /// All items of a list.
    Every,
    /// The items with a matching field. If `field` is empty, the items themselves are compared.
    Items {
        field: String,
        value: String,
        pattern: Option<Regex>,
    },
}

impl Step {
    pub(super) fn parse(part: &str) -> Result<Self, String> {
        if let Ok(index) = part.parse() {
            return Ok(Step::Index(index));
        }
        if part == "*" {
            return Ok(Step::Every);
        }
        let Some(condition) = condition(part) else {
            return Ok(Step::Field(part.into()));
        };
        let Some((field, value)) = condition.split_once('=') else {
            return Err(INVALID_CONDITION.into());
        };
        // Most values contain no special characters, so they need no regular expression.
        let pattern = if regex::escape(value) == value { None } else { Some(limits::pattern(value)?) };
        Ok(Step::Items { field: field.into(), value: value.into(), pattern })
    }
}

fn printed(node: &Node) -> Cow<'_, str> {
    let is_bare = node.is_scalar()
        && node.style == Style::Plain
        && !node.value.contains('\n')
        && node.line_comment.is_empty()
        && node.head_comment.is_empty()
        && node.foot_comment.is_empty();
    if is_bare { Cow::Borrowed(&node.value) } else { Cow::Owned(yaml::print_node(node)) }
}

/// Creates the node that precedes `next`, or the last node of the path.
fn new_node(next: Option<&Step>, last: Kind) -> Node {
    match (next, last) {
        (Some(Step::Field(_)), _) | (None, Kind::Mapping) => Node::mapping(),
        (Some(_), _) | (None, Kind::Sequence) => Node::sequence(Vec::new()),
        // The type is inferred from the value.
        (None, _) => Node::scalar("", ""),
    }
}

/// Creates a list item that meets a condition.
fn new_item(field: &str, value: &str) -> Node {
    if field.is_empty() {
        return Node::plain(value);
    }
    let mut item = Node::mapping();
    item.set(field, Node::plain(value));
    item
}

fn expect(node: &Node, expected: Kind) -> Result<(), String> {
    let name = |kind| match kind {
        Kind::Mapping => "MappingNode",
        Kind::Sequence => "SequenceNode",
        Kind::Scalar => "ScalarNode",
        Kind::Alias => "AliasNode",
    };
    if node.is_null() || node.kind == expected {
        return Ok(());
    }
    Err(format!("wrong node kind: expected {} but got {}", name(expected), name(node.kind)))
}

/// Finds the fields at a path. If `create` is set, creates missing fields, the last one with that kind.
pub(super) fn find<'n>(
    node: &'n mut Node,
    path: &[Step],
    create: Option<Kind>,
    found: &mut Vec<&'n mut Node>,
) -> Result<(), String> {
    let Some((step, rest)) = path.split_first() else {
        found.push(node);
        return Ok(());
    };
    if let Step::Field(name) = step {
        expect(node, Kind::Mapping)?;
        if let Some(kind) = create
            && node.is_mapping()
            && node.get(name).is_none()
        {
            node.set(name, new_node(rest.first(), kind));
        }
        return node.get_mut(name).map_or(Ok(()), |value| find(value, rest, create, found));
    }
    expect(node, Kind::Sequence)?;
    if let Some(kind) = create
        && node.is_sequence()
    {
        match step {
            Step::Index(index) if *index == node.content.len() => {
                node.content.push(new_node(rest.first(), kind));
            }
            Step::Items { field, value, .. } if !node.items().iter().any(|item| step.selects(item)) => {
                node.content.push(new_item(field, value));
            }
            _ => {}
        }
    }
    if let Step::Index(index) = step {
        let count = node.items().len();
        let Some(item) = node.items_mut().get_mut(*index) else {
            return Err(format!("index {index} specified but only {count} elements found"));
        };
        return find(item, rest, create, found);
    }
    for item in node.items_mut().iter_mut().filter(|item| step.selects(item)) {
        match step {
            Step::Items { field, .. } if field.is_empty() => found.push(item),
            _ => find(item, rest, create, found)?,
        }
    }
    Ok(())
}

impl Step {
    fn selects(&self, item: &Node) -> bool {
        let Step::Items { field, value, pattern } = self else { return true };
        let compared = if field.is_empty() { Some(item) } else { item.get(field) };
        // As in kustomize, the expression may match any part of the string.
        compared.map(printed).is_some_and(|text| match pattern {
            Some(pattern) => pattern.is_match(&text),
            None => text.contains(&**value),
        })
    }
}

/// Returns the field at a path. Conditions must match exactly.
pub(super) fn look_up<'n>(node: &'n Node, path: &[String]) -> Option<&'n Node> {
    path.iter().map(|part| part.trim()).filter(|part| !part.is_empty()).try_fold(node, |node, part| {
        if let Ok(index) = part.parse::<usize>() {
            return node.items().get(index);
        }
        if part == "-" {
            return node.items().last();
        }
        match part
            .strip_prefix('[')
            .and_then(|part| part.strip_suffix(']'))
            .and_then(|part| part.split_once('='))
        {
            Some(("", value)) => node.items().iter().find(|item| item.value == value),
            Some((field, value)) => {
                node.items().iter().find(|item| item.get(field).is_some_and(|found| found.value == value))
            }
            None => node.get(part),
        }
    })
}

/// Finds the first field at a path whose conditions match exactly. Like [`find`], it can create missing fields.
pub(super) fn find_exact<'n>(
    node: &'n mut Node,
    path: &[&str],
    create: Option<Kind>,
) -> Result<Option<&'n mut Node>, String> {
    let Some((part, rest)) = path.split_first() else { return Ok(Some(node)) };
    if node.is_null() {
        return Ok(None);
    }
    let next = if let Some(condition) = condition(part) {
        let (field, value) = condition.split_once('=').ok_or(INVALID_CONDITION)?;
        expect(node, Kind::Sequence)?;
        let is_match = |item: &Node| {
            if field.is_empty() { Some(item) } else { item.get(field) }
                .is_some_and(|found| found.value == value)
        };
        if create.is_some() && !node.content.iter().any(is_match) {
            node.content.push(new_item(field, value));
        }
        node.content.iter_mut().find(|item| is_match(item))
    } else if let Ok(index) = part.parse::<i64>() {
        let index = usize::try_from(index).map_err(|_| format!("array index {index} cannot be negative"))?;
        expect(node, Kind::Sequence)?;
        node.content.get_mut(index)
    } else if *part == "-" {
        expect(node, Kind::Sequence)?;
        node.content.last_mut()
    } else {
        expect(node, Kind::Mapping)?;
        if let Some(last) = create.filter(|_| node.get(part).is_none()) {
            let kind = rest
                .first()
                .map_or(last, |next| if condition(next).is_some() { Kind::Sequence } else { Kind::Mapping });
            node.set(part, new_node(None, kind));
        }
        node.get_mut(part)
    };
    next.map_or(Ok(None), |next| find_exact(next, rest, create))
}
