//! Sets fields that are linked to setters by comments, such as `image: nginx:1.0 # kpt-set: ${image}:${tag}`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::fields::set_scalar;
use super::limits::WriteBudget;
use super::walk::{Visitor, walk};
use super::{FunctionLog, ResourceList, data, finish, quoted};
use crate::resource::path;
use crate::results::ResultItem;
use crate::setter_comments::{self, PREFIX};
use crate::yaml::{self, Node, Style};

struct Setters {
    values: BTreeMap<String, String>,
    file: String,
    results: Vec<ResultItem>,
    budget: WriteBudget,
}

/// Returns the setter pattern in a comment.
fn pattern(comment: &str) -> Option<&str> {
    comment.strip_prefix(PREFIX).map(str::trim).filter(|pattern| !pattern.is_empty())
}

/// Returns the setters in a pattern, such as `${name}`.
fn setters(pattern: &str) -> impl Iterator<Item = &str> {
    static SETTER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\$\{[^}]*\}").expect("the pattern is valid"));
    SETTER.find_iter(pattern).map(|found| found.as_str())
}

/// Returns the same `values` with each one as short as possible, instead of as long. `separators` are the texts between them.
fn shortest(values: &[&str], separators: &[&str]) -> Vec<String> {
    let mut rest: String =
        values.iter().zip(separators.iter().chain([&""])).flat_map(|(value, text)| [*value, *text]).collect();
    let mut split = Vec::new();
    for separator in separators {
        let first = rest.chars().next().map_or(0, char::len_utf8);
        let Some(end) = rest[first..].find(separator).map(|at| first + at) else { break };
        split.push(rest[..end].to_owned());
        rest.drain(..end + separator.len());
    }
    split.push(rest);
    split
}

/// Returns the current values of the setters in `pattern`. `None` stands for a value that depends on how the text is split.
fn current_values<'t>(pattern: &'t str, value: &'t str) -> Vec<(&'t str, Option<&'t str>)> {
    let names: Vec<&str> = setters(pattern).collect();
    // The literal text before, between and after the setters.
    let mut texts = Vec::with_capacity(names.len() + 1);
    let mut rest = pattern;
    for name in &names {
        let (before, behind) = rest.split_once(name).unwrap_or_default();
        texts.push(before);
        rest = behind;
    }
    let values = value.split('\n').find_map(|line| {
        // Setters match greedily, so the search for the text after them starts at the end.
        let mut end = line.rfind(rest)?;
        let mut values = vec![&line[..end]];
        for text in texts.iter().skip(1).rev() {
            let start = line[..end].rfind(text)?;
            if let Some(value) = values.last_mut() {
                *value = &line[start + text.len()..end];
            }
            values.push(&line[..start]);
            end = start;
        }
        let first = values.last_mut()?;
        *first = &first[first.find(texts.first()?)? + texts.first()?.len()..];
        values.reverse();
        Some(values)
    });
    let values = values.filter(|values| values.iter().all(|value| !value.is_empty())).unwrap_or_default();
    let other = shortest(&values, texts.get(1..).unwrap_or_default());
    // Equal texts are not enough: they must be at the same place.
    let certain = values.into_iter().enumerate().scan(0_isize, |shift, (at, value)| {
        let began_alike = *shift == 0;
        *shift += value.len().cast_signed() - other.get(at).map_or(0, String::len).cast_signed();
        Some(Some(value).filter(|_| began_alike && *shift == 0))
    });
    names.into_iter().zip(certain).collect()
}

/// Returns the alphabetically first setter in `text` that has a value and comes after `previous`.
fn next_setter<'v>(
    values: &'v BTreeMap<String, String>,
    text: &str,
    previous: Option<&String>,
) -> Option<(&'v String, &'v String)> {
    let names =
        text.split_inclusive('}').filter_map(|part| Some(part.strip_suffix('}')?.rsplit_once("${")?.1));
    names.filter_map(|name| values.get_key_value(name)).filter(|(name, _)| Some(*name) > previous).min()
}

impl Setters {
    fn has_value_for(&self, pattern: &str) -> bool {
        next_setter(&self.values, pattern, None).is_some()
    }

    fn report(&mut self, path: &str, value: &str) {
        let message = format!("set field value to {}", quoted(value));
        self.results.push(ResultItem::about_field(message, path, &self.file));
    }
}

impl Visitor for Setters {
    fn list(&mut self, key: &mut Node, value: &mut Node, path: &str) -> Result<(), String> {
        setter_comments::place(key, value);
        let comment = if value.style == Style::Flow { &value.line_comment } else { &key.line_comment };
        let comment = comment.clone();
        let Some(pattern) = pattern(&comment).filter(|pattern| self.has_value_for(pattern)) else {
            return Ok(());
        };
        if setters(pattern).count() != 1 || !pattern.starts_with("${") || !pattern.ends_with('}') {
            return Err(format!("invalid setter pattern for array node: {}", quoted(pattern)));
        }
        let new = self.values.get(&pattern[2..pattern.len() - 1]).cloned().unwrap_or_default();
        self.budget.spend(new.len())?;
        if new.is_empty() {
            value.content.clear();
            value.style = Style::Flow;
            value.line_comment.clone_from(&comment);
            key.line_comment.clear();
        } else {
            let parsed = yaml::parse(&new).ok().and_then(|mut documents| documents.pop());
            let Some(items) = parsed.map(|document| document.root).filter(Node::is_sequence) else {
                return Err(format!(
                    "input to array setter must be an array of values, but found {}",
                    quoted(&new)
                ));
            };
            value.content = items.content;
            value.style = Style::Plain;
            key.line_comment.clone_from(&comment);
        }
        setter_comments::place(key, value);
        self.report(path, &new);
        Ok(())
    }

    fn scalar(&mut self, node: &mut Node, path: &str) -> Result<(), String> {
        let Some(pattern) = pattern(&node.line_comment).filter(|pattern| self.has_value_for(pattern)) else {
            return Ok(());
        };
        let mut new = pattern.to_owned();
        // As in the catalog, a value may contain setters that come later in the alphabet.
        let mut previous = None;
        while let Some((name, value)) = next_setter(&self.values, &new, previous) {
            self.budget.replace(&mut new, &format!("${{{name}}}"), value)?;
            previous = Some(name);
        }
        for (setter, value) in current_values(pattern, &node.value).into_iter().rev() {
            match value {
                Some(value) => self.budget.replace(&mut new, setter, value)?,
                None if new.contains(setter) => {
                    return Err(format!(
                        "{path} in {} matches {} in more than one way, so the value of {setter} is not known: provide it, too",
                        self.file,
                        quoted(pattern)
                    ));
                }
                None => {}
            }
        }
        let missing: Vec<&str> = setters(&new).collect();
        if !missing.is_empty() {
            return Err(format!("values for setters [{}] must be provided", missing.join(" ")));
        }
        if new.is_empty() {
            node.style = Style::DoubleQuoted;
        }
        set_scalar(node, &new);
        self.report(path, &new);
        Ok(())
    }
}

/// Sets the fields, and returns a result for each.
pub(super) fn apply(list: &mut ResourceList) -> Result<Vec<ResultItem>, String> {
    let mut setters = Setters {
        values: data(list.config.as_ref()),
        file: String::new(),
        results: Vec::new(),
        budget: WriteBudget::of(list),
    };
    list.items.iter_mut().try_for_each(|resource| {
        path(resource).clone_into(&mut setters.file);
        walk(resource, &mut setters)
    })?;
    Ok(setters.results)
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    let results = apply(list).map(|results| match &*results {
        [] => vec![ResultItem { message: "no matches for input setter(s)".into(), ..ResultItem::default() }],
        _ => results,
    });
    finish(list, results, |error| format!("failed to apply setters: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setters_without_a_value_keep_what_is_there_if_the_text_splits_in_one_way() {
        const UNKNOWN: &str = "?";
        for (pattern, value, expected) in [
            ("${image}:${tag}", "nginx:1.0", &["nginx", "1.0"][..]),
            ("a-${b}.${c}.d", "a-x.y.d", &["x", "y"]),
            ("a-${b}.${c}.d", "a-x.y.z.d", &[UNKNOWN, UNKNOWN]),
            ("${a}-${b}", "shop-eu-west", &[UNKNOWN, UNKNOWN]),
            ("x.${a}-${b}:${c}.y", "x.shop-eu-west:1.y", &[UNKNOWN, UNKNOWN, "1"]),
            ("${a}-${b}-${c}", "web-1-1-prod", &[UNKNOWN, UNKNOWN, UNKNOWN]),
            ("${a}", "shop-eu-west", &["shop-eu-west"]),
            ("a${b}", "first\nxxay", &["y"]),
            ("${a}-${a}", "x-y", &["x", "y"]),
            ("${a}${b}", "xy", &[]),
            ("a${b}", "a", &[]),
            ("a${b}c", "abd", &[]),
            ("aba${b}ba", "ababa", &[]),
        ] {
            let values: Vec<&str> = current_values(pattern, value)
                .into_iter()
                .map(|(_, value)| value.unwrap_or(UNKNOWN))
                .collect();
            assert_eq!(values, expected, "{pattern} {value}");
        }
    }
}
