//! The built-in functions.
//!
//! They have the same results as the functions of kpt's catalog, including quirks that users may depend on. Comments
//! point out these quirks.

mod apply_replacements;
mod apply_setters;
mod catalog;
mod create_setters;
mod ensure_name_substring;
mod field_path;
mod field_spec;
mod fields;
mod label_selector;
pub(crate) mod limits;
mod name_references;
mod older;
mod resource_index;
mod scope;
mod search_replace;
mod set_annotations;
mod set_image;
mod set_labels;
mod set_namespace;
mod starlark;
mod upsert_resource;
pub(crate) mod value;
mod versions;
mod walk;

use std::collections::BTreeMap;
use std::fmt::Write;

use allowance::Allowance;
pub use catalog::names;
pub(crate) use catalog::{BuiltIn, find, find_version, known_tags};

use crate::cancellation::Cancellation;
use crate::resource::{annotation, index, path, string_map, text};
use crate::results::{File, ResourceRef, ResultItem, Severity};
use crate::yaml::Node;

/// The input and output of a function.
#[derive(Debug, Clone, Default)]
pub(crate) struct ResourceList {
    /// The resources. Annotations contain the paths of their files.
    pub items: Vec<Node>,
    /// The configuration of the function.
    pub config: Option<Node>,
    /// What the function reports.
    pub results: Vec<ResultItem>,
    /// Whether `ensure-name-substring` leaves resources in their files.
    pub keeps_files: bool,
    /// The memory that the function may use.
    pub allowance: Allowance,
}

/// What a function needs to know besides its input.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Context<'c> {
    pub cancellation: Cancellation<'c>,
}

/// The log of a function. `Err` means that it failed.
pub(crate) type FunctionLog = Result<String, String>;

/// Returns a question to add to an error about an unknown function. Empty if no built-in function has a similar name.
pub(crate) fn suggestion(name: &str) -> String {
    let similarity = |known: &str| strsim::normalized_damerau_levenshtein(name, known);
    let best = names().max_by(|one, other| similarity(one).total_cmp(&similarity(other)));
    let best = best.filter(|best| *best != name && similarity(best) > 0.7);
    best.map(|best| format!("; did you mean `{best}`?")).unwrap_or_default()
}

impl BuiltIn {
    /// Runs the function.
    pub fn run(&self, list: &mut ResourceList, context: Context<'_>) -> FunctionLog {
        if self.copies {
            limits::check_copies(list)?;
        }
        let outcome = (self.run)(list, context);
        if self.sorts {
            list.items.sort_by_cached_key(|item| {
                let part = |keys: &[&str]| item.at(keys).and_then(Node::as_str).unwrap_or_default();
                let [api_version, kind] = [part(&["apiVersion"]), part(&["kind"])];
                let [namespace, name] = [part(&["metadata", "namespace"]), part(&["metadata", "name"])];
                format!("{api_version} {kind} {namespace} {name}")
            });
        }
        outcome
    }
}

/// Returns the log of a function whose results contain the failure.
fn failed() -> FunctionLog {
    Err("failed to evaluate function: error: function failure".into())
}

/// Adds the results of a function, or its error as `describe` words it. As in the catalog, the log repeats the error.
fn finish(
    list: &mut ResourceList,
    results: Result<Vec<ResultItem>, String>,
    describe: impl FnOnce(&str) -> String,
) -> FunctionLog {
    match results {
        Ok(results) => {
            list.results.extend(results);
            Ok(String::new())
        }
        Err(message) => {
            list.results.push(ResultItem::new(Severity::Error, describe(&message)));
            Err(format!("{message}{message}"))
        }
    }
}

/// Reports a failure in the results and in the log.
fn terminated(list: &mut ResourceList, message: &str) -> FunctionLog {
    list.results.push(ResultItem::new(Severity::Error, message));
    Err(format!("failed to evaluate function: {message}"))
}

/// Creates a result about the configuration of a function.
fn about_config(severity: Severity, message: impl Into<String>, config: Option<&Node>) -> ResultItem {
    let text = |keys: &[&str]| {
        config.and_then(|config| config.at(keys)).and_then(Node::as_str).unwrap_or_default().to_owned()
    };
    ResultItem {
        resource: Some(ResourceRef {
            api_version: text(&["apiVersion"]),
            kind: text(&["kind"]),
            name: text(&["metadata", "name"]),
            namespace: text(&["metadata", "namespace"]),
        }),
        file: Some(File {
            path: config.map(path).unwrap_or_default().to_owned(),
            index: config.map(index).and_then(|index| index.parse().ok()).unwrap_or(-1),
        }),
        ..ResultItem::new(severity, message)
    }
}

/// Returns the `data` of a ConfigMap. Values of other types are returned as strings.
fn data(config: Option<&Node>) -> BTreeMap<String, String> {
    string_map(config.and_then(|config| config.get("data")))
}

/// Splits an `apiVersion` into group and version. The group may be empty.
fn group_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

/// Returns whether a resource has this type. Empty strings match everything, also in the resource.
fn is_type(resource: &Node, group: &str, version: &str, kind: &str) -> bool {
    let (own_group, own_version) = group_version(text(resource, &["apiVersion"]));
    [(group, own_group), (version, own_version), (kind, text(resource, &["kind"]))]
        .into_iter()
        .all(|(wanted, own)| wanted.is_empty() || own.is_empty() || wanted == own)
}

/// Returns whether a resource is for local tools only and is not applied to a cluster.
fn is_local(resource: &Node) -> bool {
    !matches!(annotation(resource, "config.kubernetes.io/local-config"), None | Some("" | "false"))
}

/// Formats strings as `[a b]`, like Go.
fn list_text<'t>(texts: impl IntoIterator<Item = &'t String>) -> String {
    let texts: Vec<&str> = texts.into_iter().map(String::as_str).collect();
    format!("[{}]", texts.join(" "))
}

/// Quotes a string like Go.
pub(crate) fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            '\0'..=' ' | '\x7F' if character != ' ' => {
                // Writing to a string cannot fail.
                let _ = write!(quoted, "\\x{:02x}", u32::from(character));
            }
            _ => quoted.push(character),
        }
    }
    quoted.push('"');
    quoted
}
