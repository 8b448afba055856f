//! Older versions of the functions that differ from the latest.

mod add_namespace;
mod kustomize;
mod replace_namespace;
mod set_image;
mod set_labels;

pub(super) use add_namespace::{Accounts, run as add_namespace};
pub(super) use replace_namespace::{OldNamespaces, run as replace_namespace};
pub(super) use set_image::run as set_image;
pub(super) use set_labels::run as set_labels;

use super::{FunctionLog, ResourceList, data, finish};

/// Runs `apply-setters` v0.1, which fails if it sets no field.
pub(super) fn apply_setters(list: &mut ResourceList) -> FunctionLog {
    let results = super::apply_setters::apply(list).and_then(|results| match &*results {
        _ if data(list.config.as_ref()).is_empty() => Err("input setters list cannot be empty".into()),
        [] => Err("no matches for the input list of setters".into()),
        _ => Ok(results),
    });
    finish(list, results, |error| format!("failed to apply setters: {error}"))
}

/// Runs `search-replace` v0.1, which needs a value or a path, and cannot select files.
pub(super) fn search_replace(list: &mut ResourceList) -> FunctionLog {
    let data = data(list.config.as_ref());
    let is_set = |key: &str| data.get(key).is_some_and(|value| !value.is_empty());
    let problem = if data.contains_key("by-file-path") {
        "`by-file-path` needs v0.2.0 or later"
    } else if !["by-value", "by-value-regex", "by-path"].into_iter().any(is_set) {
        "one of `by-value`, `by-value-regex` and `by-path` must be set"
    } else {
        return super::search_replace::run(list);
    };
    finish(list, Err(problem.into()), str::to_owned)
}

/// Runs `set-annotations` v0.1.4, which does not report its changes.
pub(super) fn set_annotations(list: &mut ResourceList) -> FunctionLog {
    super::set_annotations::run(list).inspect(|_| list.results.clear())
}
