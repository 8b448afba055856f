//! Merges upstream changes into a local resource, field by field.
//!
//! Comments are merged too, because setters are comments. If both sides changed a comment, the local one is kept.

use std::collections::BTreeSet;

use super::lists::{self, Lists};
use super::order;
use crate::functions::value::string;
use crate::yaml::{Kind, Node, Style};

/// A three-way merge. Upstream takes precedence in conflicts.
pub(super) struct Merge {
    pub lists: Lists,
    /// The path of the current field.
    path: Vec<String>,
    /// The fields that were changed both locally and upstream.
    pub conflicts: Vec<String>,
    /// Whether the last merged scalar or list keeps its own format, instead of taking the local one.
    keeps_format: bool,
}

/// The original and the updated value of upstream.
#[derive(Clone, Copy)]
struct Change<'n> {
    original: Option<&'n Node>,
    updated: Option<&'n Node>,
}

fn is_missing(node: Option<&Node>) -> bool {
    node.is_none_or(Node::is_null)
}

impl Merge {
    pub fn new(lists: Lists) -> Self {
        Self { lists, path: Vec::new(), conflicts: Vec::new(), keeps_format: false }
    }

    /// Sets the path of the next field to merge.
    pub fn start_at(&mut self, path: &[&str]) {
        self.path = path.iter().map(|&part| part.to_owned()).collect();
    }

    /// Returns the merged value, or `None` if it was removed.
    pub fn merge(
        &mut self,
        local: Option<Node>,
        original: Option<&Node>,
        updated: Option<&Node>,
    ) -> Result<Option<Node>, String> {
        let change = Change { original, updated };
        let versions =
            || [local.as_ref(), original, updated].into_iter().flatten().filter(|node| !node.is_null());
        let kind = versions().next().map_or(Kind::Mapping, |node| node.kind);
        if versions().any(|node| node.kind != kind) {
            let field = self.path.join(".");
            return Err(format!(
                "`{field}` is a mapping in one version, and a list or a single value in another"
            ));
        }
        match kind {
            Kind::Mapping => self.mapping(local, change),
            Kind::Sequence => match self.lists.keys(&self.path, &versions().collect::<Vec<_>>())? {
                Some(keys) if !versions().any(|it| lists::repeats_item(it, &keys)) => {
                    self.keyed_list(local, change, &keys)
                }
                _ => Ok(self.whole(local, change, same_value)),
            },
            // As in kpt, aliases are compared by name only.
            Kind::Scalar | Kind::Alias => {
                Ok(self.whole(local, change, |left, right| left.value == right.value))
            }
        }
    }

    fn mapping(&mut self, local: Option<Node>, change: Change<'_>) -> Result<Option<Node>, String> {
        if change.clears(local.as_ref()) || local.is_none() && change.updated.is_none() {
            return Ok(None);
        }
        let mut merged = local.unwrap_or_else(Node::mapping);
        let names: BTreeSet<String> = [Some(&merged), change.original, change.updated]
            .into_iter()
            .flatten()
            .flat_map(Node::pairs)
            .map(|(key, _)| key.value.clone())
            .collect();
        for name in names {
            let original = change.original.and_then(|node| pair(node, &name));
            let updated = change.updated.and_then(|node| pair(node, &name));
            let position = merged.position(&name);
            if let (Some(position), Some((updated, _))) = (position, updated) {
                let key = &mut merged.content[position];
                if original.is_none_or(|(original, _)| same_comments(original, key)) {
                    copy_comments(updated, key);
                }
            }
            let local = position.map(|position| merged.content[position + 1].clone());
            self.path.push(name);
            let value = self.merge(local, original.map(|pair| pair.1), updated.map(|pair| pair.1));
            let name = self.path.pop().unwrap_or_default();
            let value = value?;
            let format =
                position.map(|at| (merged.content[at + 1].style, merged.content[at + 1].explicit_tag));
            let format = format.filter(|_| !self.keeps_format);
            let (original, updated) = (original.map(|pair| pair.0), updated.map(|pair| pair.0));
            let has_new_comments =
                original.zip(updated).is_none_or(|(original, updated)| !same_comments(original, updated));
            set(&mut merged, &name, value, format, updated, has_new_comments);
        }
        Ok(Some(merged))
    }

    /// Merges a value that is not merged recursively.
    fn whole(
        &mut self,
        local: Option<Node>,
        change: Change<'_>,
        same: impl Fn(&Node, &Node) -> bool,
    ) -> Option<Node> {
        let Change { original, updated } = change;
        if change.clears(local.as_ref()) {
            return None;
        }
        let changed = match (original.filter(|node| !node.is_null()), updated.filter(|node| !node.is_null()))
        {
            (None, None) => false,
            (Some(original), Some(updated)) => !same(original, updated),
            _ => true,
        };
        self.keeps_format = !changed;
        if !changed {
            // Upstream may still have changed comments or the type. They are taken unless there are local changes.
            return match (local, original, updated) {
                (Some(local), Some(original), Some(updated))
                    if same_with_comments(&local, original) && !same_with_comments(original, updated) =>
                {
                    self.keeps_format = local.tag != updated.tag;
                    Some(Node { anchor: local.anchor.or_else(|| updated.anchor.clone()), ..updated.clone() })
                }
                (local, ..) => local,
            };
        }
        let is = |other: Option<&Node>| match (&local, other) {
            (Some(local), Some(other)) => same(local, other),
            (local, other) => is_missing(local.as_ref()) && is_missing(other),
        };
        if !is(original) && !is(updated) {
            self.conflicts.push(self.path.join("."));
        }
        updated.cloned()
    }

    /// Merges a list whose items have `keys`. An empty key means that the item itself is the key.
    fn keyed_list(
        &mut self,
        local: Option<Node>,
        change: Change<'_>,
        keys: &[&str],
    ) -> Result<Option<Node>, String> {
        if is_missing(change.updated) && !is_missing(change.original) {
            if local
                .as_ref()
                .zip(change.original)
                .is_some_and(|(local, original)| !local.is_null() && !same_value(local, original))
            {
                self.conflicts.push(self.path.join("."));
            }
            return Ok(None);
        }
        let mut merged = local.filter(|node| !node.is_null()).unwrap_or_else(|| Node::sequence(Vec::new()));
        // The setter of a list in flow style is a comment of the list, not of its key.
        if let Some(updated) = change.updated
            && *merged.line_comment == *change.original.map_or("", |original| &original.line_comment)
        {
            merged.line_comment.clone_from(&updated.line_comment);
        }
        let mut identities: Vec<Vec<String>> = Vec::new();
        let versions = [Some(&merged), change.original, change.updated];
        for item in versions.into_iter().flatten().flat_map(|list| &list.content) {
            let identity = lists::identity(item, keys);
            if !identities.contains(&identity) {
                identities.push(identity);
            }
        }
        if keys.len() > 1 {
            lists::complete(&mut identities);
        }
        let is_used = |at: &usize| identities.iter().any(|identity| !identity[*at].is_empty());
        let mut used: Vec<usize> = (0..keys.len()).filter(is_used).collect();
        if used.is_empty() {
            used.extend(0..keys.len());
        }
        let keys: Vec<&str> = used.iter().map(|at| keys[*at]).collect();

        let mut changed = Node::sequence(Vec::new());
        for identity in &identities {
            let values: Vec<&str> = used.iter().map(|at| &*identity[*at]).collect();
            let find = |list: &Node| lists::position(list, &keys, &values);
            let item = |list: Option<&Node>| list.and_then(|list| Some(list.content[find(list)?].clone()));
            let (original, updated) = (item(change.original), item(change.updated));
            let position = find(&merged);
            self.path.push(format!("[{}]", values.join(",")));
            let item = self.merge(item(Some(&merged)), original.as_ref(), updated.as_ref());
            self.path.pop();
            let is_empty = |item: &Node| item.is_mapping() && item.content.is_empty();
            let item = item?;
            if let Some(at) = position.filter(|_| item.as_ref().is_some_and(is_empty)) {
                merged.content.remove(at);
            }
            match item.filter(|item| !item.is_null() && !is_empty(item)) {
                Some(mut item) => {
                    for (key, value) in keys.iter().zip(&values) {
                        if item.is_mapping() && item.get(key).is_none() && !value.is_empty() {
                            item.set(key, Node::string(*value));
                        }
                    }
                    lists::set(&mut changed, Some(item), &keys, &values);
                }
                None => lists::set(&mut merged, None, &keys, &values),
            }
        }
        for item in changed.content {
            let identity = lists::identity(&item, &keys);
            let values: Vec<&str> =
                identity.iter().map(String::as_str).filter(|value| !value.is_empty()).collect();
            if keys.len() > 1 {
                lists::set(&mut merged, None, &keys, &values);
            }
            lists::set(&mut merged, Some(item), &keys, &values);
        }
        if let Some((original, updated)) = change.original.zip(change.updated)
            && order::follow_upstream(&mut merged, original, updated, &keys)
        {
            self.conflicts.push(format!("{} (the order)", self.path.join(".")));
        }
        Ok(Some(merged))
    }
}

impl Change<'_> {
    /// Returns whether the value was replaced by null, locally or upstream.
    fn clears(self, local: Option<&Node>) -> bool {
        let is_null = |node: Option<&Node>| node.is_some_and(Node::is_null);
        !is_null(self.original) && (is_null(self.updated) || is_null(local))
    }
}

fn pair<'n>(mapping: &'n Node, name: &str) -> Option<(&'n Node, &'n Node)> {
    mapping.position(name).map(|at| (&mapping.content[at], &mapping.content[at + 1]))
}

fn same_comments(left: &Node, right: &Node) -> bool {
    left.head_comment == right.head_comment
        && left.line_comment == right.line_comment
        && left.foot_comment == right.foot_comment
}

/// Returns whether two values are equal, except for formatting.
fn same_with_comments(left: &Node, right: &Node) -> bool {
    (left.kind, &left.tag, &left.value, left.content.len())
        == (right.kind, &right.tag, &right.value, right.content.len())
        && same_comments(left, right)
        && left.content.iter().zip(&right.content).all(|(left, right)| same_with_comments(left, right))
}

fn copy_comments(from: &Node, to: &mut Node) {
    to.head_comment.clone_from(&from.head_comment);
    to.line_comment.clone_from(&from.line_comment);
    to.foot_comment.clone_from(&from.foot_comment);
}

/// Sets or removes a field with this `format`. Without a format, strings get quotes if any YAML version misreads them.
fn set(
    mapping: &mut Node,
    name: &str,
    value: Option<Node>,
    format: Option<(Style, bool)>,
    upstream: Option<&Node>,
    has_new_comments: bool,
) {
    let Some(mut value) = value.filter(|value| !value.is_null()) else {
        mapping.remove(name);
        return;
    };
    if let Some(format) = format {
        (value.style, value.explicit_tag) = format;
    } else if value.is_string()
        && value.style == Style::Plain
        && !value.explicit_tag
        && !value.value.contains('\n')
    {
        value.style = string(&value.value).style;
    }
    if let Some(field) = mapping.get_mut(name) {
        *field = value;
        return;
    }
    let mut key = Node::plain(name);
    if let Some(upstream) = upstream {
        if !value.is_mapping() {
            key.style = upstream.style;
        }
        if has_new_comments {
            copy_comments(upstream, &mut key);
        }
    }
    mapping.content.extend([key, value]);
}

/// Returns whether two values are equal, except for formatting and comments.
pub(super) fn same_value(left: &Node, right: &Node) -> bool {
    left.kind == right.kind
        && left.tag == right.tag
        && left.value == right.value
        && left.content.len() == right.content.len()
        && left.content.iter().zip(&right.content).all(|(left, right)| same_value(left, right))
}
