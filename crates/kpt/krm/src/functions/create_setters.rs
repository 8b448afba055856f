//! Adds comments that link fields to setters with the same value.

use std::collections::HashMap;

use aho_corasick::{AhoCorasick, AhoCorasickKind, Input, MatchKind};

use super::limits::WriteBudget;
use super::walk::{Visitor, walk};
use super::{FunctionLog, ResourceList, data, finish, list_text, quoted};
use crate::resource::path;
use crate::results::ResultItem;
use crate::setter_comments;
use crate::yaml::{self, Node, Style};

/// What happens if the values of setters overlap in a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overlaps {
    /// The longest value becomes a setter.
    LongestWins,
    /// The function fails, because v0.1.0 replaces values one after the other, in no defined order.
    Refused,
}

struct Setters {
    overlaps: Overlaps,
    /// Finds values of setters in strings. Longer values take precedence.
    scalars: AhoCorasick,
    /// The setters of these values, such as `${name}`.
    names: Vec<String>,
    /// Sorted values and the names of their setters.
    lists: HashMap<Vec<String>, String>,
    file: String,
    results: Vec<ResultItem>,
    budget: WriteBudget,
}

fn sorted_values(list: &Node) -> Vec<String> {
    let mut values: Vec<String> = list.items().iter().map(|item| item.value.clone()).collect();
    values.sort();
    values
}

impl Setters {
    fn read(list: &ResourceList, overlaps: Overlaps) -> Result<Self, String> {
        let data = data(list.config.as_ref());
        if data.is_empty() {
            return Err("config map cannot be empty".into());
        }
        let (mut scalars, mut lists) = (Vec::new(), HashMap::new());
        for (name, value) in data {
            let mut documents = yaml::parse(&value).map_err(|_| "parsing error")?;
            let Some(document) = documents.pop() else { return Err("parsing error".into()) };
            if document.root.is_sequence() {
                lists.entry(sorted_values(&document.root)).or_insert(name);
            } else if document.root.is_scalar() {
                scalars.push((value, format!("${{{name}}}")));
            }
        }
        scalars.sort_by_key(|(value, _)| std::cmp::Reverse(value.len()));
        let (values, names): (Vec<_>, Vec<_>) = scalars.into_iter().unzip();
        let scalars = AhoCorasick::builder()
            .match_kind(MatchKind::LeftmostFirst)
            .kind(Some(AhoCorasickKind::NoncontiguousNFA))
            .build(values)
            .map_err(|error| error.to_string())?;
        let (file, results, budget) = (String::new(), Vec::new(), WriteBudget::of(list));
        Ok(Self { overlaps, scalars, names, lists, file, results, budget })
    }

    /// Returns whether v0.1.0 may add another comment to `value` than later versions.
    fn is_ambiguous(&self, value: &str) -> bool {
        self.scalars.find_iter(value).filter(|found| !found.is_empty()).any(|found| {
            // Another value begins inside this one, or this one begins with another.
            let next = self.scalars.find(Input::new(value).range(found.start() + 1..));
            value.contains('\n')
                || next.is_some_and(|next| next.start() < found.end())
                || self.scalars.is_match(&value.as_bytes()[found.start()..found.end() - 1])
                || self.scalars.is_match(&self.names[found.pattern()])
        })
    }

    fn report(&mut self, path: &str, value: &str, comment: &str) {
        let message =
            format!("Added line comment {} for field with value {}", quoted(comment), quoted(value));
        self.results.push(ResultItem::about_field(message, path, &self.file));
    }
}

impl Visitor for Setters {
    fn list(&mut self, key: &mut Node, value: &mut Node, path: &str) -> Result<(), String> {
        let values = sorted_values(value);
        let setter = self.lists.get(&values).cloned();
        // In flow style, there is no place for comments on items and on the list itself.
        if values.iter().any(|value| self.scalars.is_match(&**value))
            || (setter.is_some() && !values.is_empty())
        {
            value.style = Style::Plain;
            setter_comments::place(key, value);
        }
        let Some(name) = setter else { return Ok(()) };
        let comment = format!("kpt-set: ${{{name}}}");
        let commented = if value.style == Style::Flow { value } else { key };
        commented.line_comment = format!("# {comment}").into();
        self.report(path, &list_text(&values), &comment);
        Ok(())
    }

    fn scalar(&mut self, node: &mut Node, path: &str) -> Result<(), String> {
        if self.overlaps == Overlaps::Refused && self.is_ambiguous(&node.value) {
            return Err(format!(
                "in `{path}`, setters overlap or match a value with several lines. \
                 The result of v0.1.0 is unknown: use `latest`"
            ));
        }
        if node.value.contains('\n') {
            return Ok(());
        }
        let written =
            self.scalars.find_iter(&node.value).map(|found| self.names[found.pattern()].len()).sum();
        self.budget.spend(written)?;
        let pattern = self.scalars.replace_all(&node.value, &self.names);
        if pattern != node.value {
            let comment = format!("kpt-set: {pattern}");
            node.line_comment = format!("# {comment}").into();
            self.report(path, &node.value, &comment);
        }
        Ok(())
    }
}

pub(super) fn run(list: &mut ResourceList, overlaps: Overlaps) -> FunctionLog {
    let results = Setters::read(list, overlaps).and_then(|mut setters| {
        for resource in &mut list.items {
            path(resource).clone_into(&mut setters.file);
            walk(resource, &mut setters)?;
        }
        if setters.results.is_empty() {
            Err("no matches for the input list of setters".into())
        } else {
            Ok(setters.results)
        }
    });
    finish(list, results, |error| format!("failed to create setters: {error}"))
}
