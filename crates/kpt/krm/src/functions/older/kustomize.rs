//! What the versions that were built on kustomize's transformers have in common.

use crate::functions::field_spec::FieldSpec;
use crate::functions::set_annotations::check_unique;
use crate::functions::{FunctionLog, ResourceList, value};
use crate::resource::text;
use crate::results::{ResultItem, Severity};
use crate::yaml::Node;

/// The configuration of a function.
pub(super) enum Config<'c> {
    /// A ConfigMap.
    Map(&'c Node),
    /// A resource of the function's own kind.
    Own(&'c Node),
}

impl<'c> Config<'c> {
    /// Accepts a ConfigMap or one of `kinds`. Messages name the first kind.
    pub fn read(config: Option<&'c Node>, kinds: &[&str]) -> Result<Self, String> {
        match config.map(|config| (text(config, &["apiVersion"]), text(config, &["kind"]), config)) {
            Some(("v1", "ConfigMap", config)) => Ok(Self::Map(config)),
            Some(("fn.kpt.dev/v1alpha1", kind, config)) if kinds.contains(&kind) => Ok(Self::Own(config)),
            _ => Err(format!("`functionConfig` must be a `ConfigMap` or `{}`", kinds[0])),
        }
    }
}

/// Creates a spec for a kind in an API group.
pub(super) fn field(group: &str, kind: &str, path: &str, create: bool) -> FieldSpec {
    FieldSpec { group: group.into(), create, ..FieldSpec::new(kind, path) }
}

/// Converts a value to JSON and back, which resolves aliases and removes unnecessary quotes.
pub(super) fn rebuild(node: &mut Node) -> Result<(), String> {
    *node = value::write(&value::read(node)?);
    Ok(())
}

/// Rebuilds and changes each resource, including local configuration.
pub(super) fn transform(
    items: &mut [Node],
    mut change: impl FnMut(&mut Node) -> Result<(), String>,
) -> Result<(), String> {
    check_unique(items)?;
    items.iter_mut().try_for_each(|item| {
        rebuild(item)?;
        change(item)?;
        // The second conversion sorts new fields, and writes mappings that were empty as blocks.
        rebuild(item)
    })
}

/// Reports a failure in the results and in the log.
pub(super) fn report(list: &mut ResourceList, outcome: Result<(), String>) -> FunctionLog {
    outcome.map(|()| String::new()).map_err(|message| {
        list.results.push(ResultItem::new(Severity::Error, &*message));
        format!("[error]: {message}")
    })
}
