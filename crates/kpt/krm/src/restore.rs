//! Restores comments and the order of fields after a function.
//!
//! Functions may lose both, because many only handle the data. kpt restores them in the same way.

use std::collections::{HashMap, HashSet};

use crate::setter_comments;
use crate::yaml::{Comment, Document, Kind, Node, Style};

/// Copies the comments and the order of fields from `before` to `after`.
///
/// As in kpt, it is an error if the type of a field has changed.
pub(crate) fn restore_format(before: &Document, after: &mut Node) -> Result<(), String> {
    fill(&mut after.head_comment, &before.head_comment);
    fill(&mut after.foot_comment, &before.foot_comment);
    copy_comments(&before.root, after, &mut Vec::new())?;
    copy_order(&before.root, after);
    move_comments_to_items(after);
    Ok(())
}

/// Copies the comments and the order of fields from a value to its replacement.
pub(crate) fn restore_value_format(before: &Node, after: &mut Node) -> Result<(), String> {
    copy_comments(before, after, &mut Vec::new())?;
    copy_order(before, after);
    Ok(())
}

fn fill(to: &mut Comment, from: &Comment) {
    if to.is_empty() {
        to.clone_from(from);
    }
}

fn copy_missing_comments(from: &Node, to: &mut Node) {
    fill(&mut to.head_comment, &from.head_comment);
    fill(&mut to.line_comment, &from.line_comment);
    fill(&mut to.foot_comment, &from.foot_comment);
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Mapping => "mapping",
        Kind::Sequence => "list",
        Kind::Scalar => "scalar",
        Kind::Alias => "alias",
    }
}

/// Finds the first field with a name. It uses an index for large mappings.
struct Fields<'n> {
    mapping: &'n Node,
    positions: Option<HashMap<&'n str, usize>>,
}

impl<'n> Fields<'n> {
    fn of(mapping: &'n Node) -> Self {
        let positions = (mapping.content.len() > 32).then(|| {
            let mut positions = HashMap::new();
            for (pair, (key, _)) in mapping.pairs().enumerate() {
                positions.entry(&*key.value).or_insert(pair * 2);
            }
            positions
        });
        Self { mapping, positions }
    }

    fn position(&self, name: &str) -> Option<usize> {
        match &self.positions {
            Some(positions) => positions.get(name).copied(),
            None => self.mapping.pairs().position(|(key, _)| key.value == name).map(|pair| pair * 2),
        }
    }
}

fn unfold(node: &mut Node) {
    if node.is_scalar() && node.style == Style::Folded {
        node.style = Style::DoubleQuoted;
    }
}

fn copy_comments<'n>(from: &'n Node, to: &mut Node, path: &mut Vec<&'n str>) -> Result<(), String> {
    if from.is_null() || to.is_null() {
        if from.is_scalar() && to.is_scalar() {
            copy_missing_comments(from, to);
        }
        return Ok(());
    }
    if from.kind != to.kind {
        let field = path.join(".");
        let (before, after) = (kind_name(from.kind), kind_name(to.kind));
        return Err(format!("`{field}` changed from a {before} to a {after}"));
    }
    match from.kind {
        Kind::Mapping => {
            copy_missing_comments(from, to);
            let fields = Fields::of(from);
            for (key, value) in to.pairs_mut() {
                unfold(key);
                let Some(before) = fields.position(&key.value) else {
                    unfold(value);
                    continue;
                };
                copy_missing_comments(&from.content[before], key);
                path.push(&from.content[before].value);
                copy_comments(&from.content[before + 1], value, path)?;
                path.pop();
                setter_comments::place(key, value);
            }
        }
        Kind::Sequence => {
            copy_missing_comments(from, to);
            for (before, item) in from.content.iter().zip(&mut to.content) {
                if before.value == item.value {
                    copy_missing_comments(before, item);
                    copy_comments(before, item, path)?;
                }
            }
        }
        Kind::Scalar => {
            unfold(to);
            copy_missing_comments(from, to);
        }
        Kind::Alias => {}
    }
    Ok(())
}

/// Sorts the fields of `to` like those of `from`. New fields come last.
fn copy_order(from: &Node, to: &mut Node) {
    if from.kind != to.kind {
        return;
    }
    if from.is_sequence() {
        for (before, item) in from.content.iter().zip(&mut to.content) {
            copy_order(before, item);
        }
    } else if from.is_mapping() && !from.content.is_empty() {
        sort_fields(from, to);
        let fields = Fields::of(from);
        for (key, value) in to.pairs_mut() {
            if let Some(before) = fields.position(&key.value) {
                copy_order(&from.content[before + 1], value);
            }
        }
    }
}

/// Sorts only the fields of `to` itself. If a name occurs several times, the first field replaces the others.
fn sort_fields(from: &Node, to: &mut Node) {
    let same_order = to.content.len() >= from.content.len()
        && from.pairs().zip(to.pairs()).all(|((before, _), (after, _))| before.value == after.value);
    let mut names = HashSet::with_capacity(if same_order { to.content.len() / 2 } else { 0 });
    if same_order && to.pairs().all(|(key, _)| names.insert(&*key.value)) {
        return;
    }
    let mut waiting: HashMap<&str, usize> = HashMap::new();
    for (key, _) in to.pairs() {
        *waiting.entry(&key.value).or_default() += 1;
    }
    let fields = Fields::of(to);
    let mut order = Vec::with_capacity(to.content.len() / 2);
    for (key, _) in from.pairs().chain(to.pairs()) {
        if let Some(count) = waiting.get_mut(&*key.value).filter(|count| **count > 0) {
            *count -= 1;
            order.extend(fields.position(&key.value));
        }
    }
    let sorted =
        order.into_iter().flat_map(|at| [to.content[at].clone(), to.content[at + 1].clone()]).collect();
    to.content = sorted;
}

/// Moves comments above the first field of a list item to the item.
fn move_comments_to_items(node: &mut Node) {
    if node.is_mapping() {
        node.content.iter_mut().for_each(move_comments_to_items);
        return;
    }
    for item in node.items_mut() {
        let Some(first) = item.content.first_mut().filter(|first| first.is_scalar()) else { continue };
        if item.head_comment.is_empty() {
            item.head_comment.clone_from(&first.head_comment);
        } else if !first.head_comment.is_empty() {
            let below = std::mem::take(&mut first.head_comment);
            item.head_comment = format!("{}\n{}", &*item.head_comment, &*below).into();
        }
    }
}
