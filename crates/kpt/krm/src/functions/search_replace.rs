//! Finds fields by value or path, and replaces them or adds comments.

use regex::Regex;

use super::fields::set_scalar;
use super::limits::{self, WriteBudget};
use super::walk::{Visitor, walk};
use super::{FunctionLog, ResourceList, data, finish, quoted};
use crate::glob;
use crate::resource::path;
use crate::results::ResultItem;
use crate::setter_comments;
use crate::yaml::{Comment, Node, Style, print_node};

const MATCHERS: [&str; 6] =
    ["by-value", "by-file-path", "by-value-regex", "by-path", "put-value", "put-comment"];

struct Search {
    by_value: String,
    by_regex: Option<Regex>,
    by_path: String,
    by_file: String,
    put_value: String,
    put_comment: String,
    file: String,
    results: Vec<ResultItem>,
    budget: WriteBudget,
}

impl Search {
    fn read(list: &ResourceList) -> Result<Self, String> {
        let mut data = data(list.config.as_ref());
        if let Some(unknown) = data.keys().find(|key| !MATCHERS.contains(&&***key)) {
            let known: Vec<String> = MATCHERS.iter().map(|name| quoted(name)).collect();
            return Err(format!("invalid matcher {}, must be one of [{}]", quoted(unknown), known.join(" ")));
        }
        let mut take = |key| data.remove(key).unwrap_or_default();
        let (by_value, by_regex) = (take("by-value"), take("by-value-regex"));
        if !by_value.is_empty() && !by_regex.is_empty() {
            return Err("only one of [\"by-value\", \"by-value-regex\"] can be provided".into());
        }
        let by_regex = Some(by_regex).filter(|regex| !regex.is_empty());
        Ok(Self {
            by_value,
            by_regex: by_regex.map(|text| limits::pattern(&text)).transpose()?,
            by_path: take("by-path"),
            by_file: take("by-file-path"),
            put_value: take("put-value"),
            put_comment: take("put-comment"),
            file: String::new(),
            results: Vec::new(),
            budget: WriteBudget::of(list),
        })
    }

    /// Returns whether the value is set at exactly one path, which is created if it does not exist.
    fn puts_at_path(&self) -> bool {
        !self.put_value.is_empty()
            && self.by_value.is_empty()
            && self.by_regex.is_none()
            && !self.by_path.contains('[')
            && self.by_path.split('.').all(|part| !part.is_empty() && !part.contains('*'))
    }

    fn path_matches(&self, path: &str) -> bool {
        let parts: Vec<&str> = path.split('.').collect();
        let pattern: Vec<&str> = self.by_path.split('.').collect();
        !self.by_path.is_empty() && glob::matches_parts(&pattern, &parts, part_matches)
    }

    fn matches(&self, value: &str, path: &str) -> bool {
        let by_value = !self.by_value.is_empty() || self.by_regex.is_some();
        let value_matches = by_value
            && (self.by_value == value || self.by_regex.as_ref().is_some_and(|regex| regex.is_match(value)));
        match (by_value, self.by_path.is_empty()) {
            (true, true) => value_matches,
            (true, false) => value_matches && self.path_matches(path),
            (false, _) => self.path_matches(path),
        }
    }

    /// Replaces `${1}` and so on in `text` by the groups that matched.
    fn resolve(&mut self, text: &str, value: &str) -> Result<String, String> {
        self.budget.spend(text.len())?;
        let Some(regex) = &self.by_regex else { return Ok(text.into()) };
        let mut resolved = text.to_owned();
        if let Some(groups) = regex.captures(value) {
            for (index, group) in groups.iter().enumerate().skip(1) {
                let group = group.map_or("", |group| group.as_str());
                self.budget.replace(&mut resolved, &format!("${{{index}}}"), group)?;
            }
        }
        let is_open = resolved.split("${").skip(1).any(|rest| {
            rest.split_once('}')
                .is_some_and(|(name, _)| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit()))
        });
        if is_open { Err("unable to resolve capture groups".into()) } else { Ok(resolved) }
    }

    fn report(&mut self, path: &str, value: &str) {
        let changed = !self.put_value.is_empty() || !self.put_comment.is_empty();
        let verb = if changed { "Mutated field value to" } else { "Matched field value" };
        let message = format!("{verb} {}", quoted(value));
        self.results.push(ResultItem::about_field(message, path, &self.file));
    }

    fn put_at_path(&mut self, resource: &mut Node) -> Result<(), String> {
        self.budget.spend(self.by_path.len() + self.put_value.len())?;
        let mut node = resource;
        let path = self.by_path.clone();
        let (above, last) = path.rsplit_once('.').unwrap_or(("", &path));
        for key in above.split('.').filter(|key| !key.is_empty()) {
            node = node.mapping_at(key);
            if !node.is_mapping() {
                return Err(format!("`{key}` in `{path}` is no mapping"));
            }
        }
        match node.get_mut(last) {
            Some(value) if value.is_scalar() => set_scalar(value, &self.put_value),
            _ => node.set(last, Node::plain(self.put_value.as_str())),
        }
        let value = self.put_value.clone();
        self.report(&path, &value);
        Ok(())
    }
}

/// Matches an element such as `containers[0]` with `*`, `containers[*]` or `containers[0]`.
fn part_matches(pattern: &str, part: &str) -> bool {
    if pattern == "*" || pattern == part {
        return true;
    }
    // As in the catalog, only the first index of nested lists is compared.
    let (mut found, mut wanted) = (part.split('['), pattern.split('['));
    let (name, wanted_name) = (found.next(), wanted.next());
    let (index, wanted_index) = (found.next(), wanted.next());
    (wanted_name == Some("*") || wanted_name == name)
        && index.is_some()
        && (wanted_index == Some("*]") || wanted_index == index)
}

/// Creates a comment. `text` may already start with `#`.
fn comment(text: &str) -> Comment {
    if text.starts_with('#') { text.into() } else { format!("# {text}").into() }
}

impl Visitor for Search {
    fn list(&mut self, key: &mut Node, value: &mut Node, path: &str) -> Result<(), String> {
        if self.put_comment.is_empty() || value.content.is_empty() || !self.path_matches(path) {
            return Ok(());
        }
        value.style = Style::Plain;
        setter_comments::place(key, value);
        key.line_comment = comment(&self.put_comment);
        value.style = Style::Flow;
        let text = print_node(value);
        value.style = Style::Plain;
        let path = format!("{} # {}", self.by_path, self.put_comment);
        self.report(&path, &text);
        Ok(())
    }

    fn scalar(&mut self, node: &mut Node, path: &str) -> Result<(), String> {
        if !self.matches(&node.value, path) {
            return Ok(());
        }
        if !self.put_comment.is_empty() {
            let text = self.resolve(&self.put_comment.clone(), &node.value)?;
            node.line_comment = comment(&text);
        }
        if !self.put_value.is_empty() {
            let value = self.resolve(&self.put_value.clone(), &node.value)?;
            set_scalar(node, &value);
        }
        if !self.file.is_empty() {
            self.report(path, &print_node(node));
        }
        Ok(())
    }
}

fn search(list: &mut ResourceList) -> Result<Vec<ResultItem>, String> {
    let mut search = Search::read(list)?;
    for resource in &mut list.items {
        path(resource).clone_into(&mut search.file);
        if !search.by_file.is_empty() && !glob::matches_path(&search.by_file, &search.file) {
            continue;
        }
        if search.puts_at_path() {
            search.put_at_path(resource)?;
        } else {
            walk(resource, &mut search)?;
        }
    }
    if search.results.is_empty() {
        search.results.push(ResultItem { message: "no matches".into(), ..ResultItem::default() });
    }
    Ok(search.results)
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    let results = search(list);
    finish(list, results, |error| format!("failed to perform search-replace operation: {}", quoted(error)))
}
