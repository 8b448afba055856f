//! Runs one function.

use std::collections::HashSet;

use allowance::{Allowance, Exceeded, most_nodes};

use super::image::image_name;
use super::renderer::Place;
use crate::functions::{self, BuiltIn, Context, ResourceList};
use crate::memory::{self, COPIES, NODE};
use crate::package::clean_path;
use crate::resource::{
    ID, INDEX, OLD_ID, OLD_INDEX, OLD_PATH, PACKAGE, PATH, annotation, clear_annotation, index, path,
    set_annotation, text,
};
use crate::restore::restore_format;
use crate::results::{FunctionResult, Severity};
use crate::runner::{FunctionError, FunctionRequest, FunctionRunner};
use crate::yaml::{Document, Kind, Node, Style};

/// An annotation that identifies resources, to find out which annotations a function changed.
const MIGRATION_ID: &str = "internal.config.kubernetes.io/annotations-migration-resource-id";

/// The implementation of a function.
#[derive(Clone, Copy)]
pub(super) enum Program<'p> {
    BuiltIn(&'static BuiltIn, Context<'p>),
    External(&'p dyn FunctionRunner),
}

/// A call of a function.
pub(super) struct Call<'c> {
    pub program: Program<'c>,
    pub place: &'c Place<'c>,
    pub config: Option<Node>,
    /// See [`ResourceList::keeps_files`].
    pub keeps_files: bool,
    pub allowance: Allowance,
}

/// Why a function failed.
pub(super) enum StepError {
    /// The function failed. Its results or its log contain the reason.
    Failed,
    /// The function did not start, or its output was rejected.
    Refused(String),
    /// The function is temporarily unavailable.
    Unavailable(String),
}

impl From<Exceeded> for StepError {
    fn from(exceeded: Exceeded) -> Self {
        Self::Refused(exceeded.to_string())
    }
}

/// Checks that a resource has the required fields. Kustomizations need none.
pub(super) fn check_resource(resource: &Node) -> Result<(), &'static str> {
    let name = path(resource).rsplit('/').next().unwrap_or_default();
    let [api_version, kind] = [text(resource, &["apiVersion"]), text(resource, &["kind"])];
    let is_kustomization = ["kustomization.yaml", "kustomization.yml", "Kustomization"].contains(&name)
        || api_version.starts_with("kustomize.config.k8s.io")
        || (api_version.is_empty() && kind == "Kustomization");
    if is_kustomization {
        Ok(())
    } else if api_version.is_empty() {
        Err("a resource must have `apiVersion`")
    } else if kind.is_empty() {
        Err("a resource must have `kind`")
    } else if text(resource, &["metadata", "name"]).is_empty() {
        Err("a resource must have `metadata.name`")
    } else {
        Ok(())
    }
}

fn check_resources<'r>(resources: impl IntoIterator<Item = &'r Node>) -> Result<(), StepError> {
    resources.into_iter().try_for_each(|resource| {
        check_resource(resource).map_err(|reason| StepError::Refused(format!("{}: {reason}", path(resource))))
    })
}

/// Returns whether printing and parsing a resource leaves it unchanged.
fn is_stable(node: &Node) -> bool {
    let is_plain = node.head_comment.is_empty()
        && node.foot_comment.is_empty()
        && node.anchor.is_none()
        && node.kind != Kind::Alias
        && node.style != Style::Folded
        && node.tag != "!!merge";
    is_plain && node.content.iter().all(is_stable) && (!node.is_mapping() || has_unique_keys(node))
}

fn has_unique_keys(mapping: &Node) -> bool {
    let keys = || mapping.pairs().map(|(key, _)| &*key.value);
    if mapping.content.len() <= 16 {
        return keys().enumerate().all(|(at, key)| keys().take(at).all(|earlier| earlier != key));
    }
    let mut seen = HashSet::with_capacity(mapping.content.len() / 2);
    keys().all(|key| seen.insert(key))
}

/// Prints and parses resources, as kpt does before and after each function.
fn through_text(items: Vec<Node>) -> Result<Vec<Node>, StepError> {
    let text = ResourceList { items, ..ResourceList::default() }.print();
    let list = ResourceList::parse(&text).map_err(|error| StepError::Refused(error.to_string()))?;
    Ok(list.items)
}

/// The output of a function.
struct Returned {
    items: Vec<Node>,
    /// The original resources, if comments or the order of fields may be lost.
    before: Vec<Document>,
    /// Whether the function succeeded.
    is_ok: bool,
}

impl Call<'_> {
    /// Runs the function and records its result.
    pub fn run(
        self,
        mut input: Vec<Document>,
        result: &mut FunctionResult,
    ) -> Result<Vec<Document>, StepError> {
        check_resources(input.iter().map(|document| &document.root))?;
        let (validates, allowance) = (self.place.validates, self.allowance.clone());
        let size_before = allowance.is_limited().then(|| memory::size(&input));
        // The original path and index of each resource.
        let mut origins = Vec::new();
        for (number, Document { root, .. }) in input.iter_mut().enumerate() {
            if !validates {
                origins.push([path(root).to_owned(), index(root).to_owned()]);
                set_annotation(root, MIGRATION_ID, &number.to_string());
            }
            let id = (number + 1).to_string();
            set_annotation(root, ID, &id);
            set_annotation(root, OLD_ID, &id);
        }
        let folder = self.config.as_ref().map(folder_for_new).unwrap_or_default();
        let package = format!("/{}", self.place.folder);
        let Returned { items, before, is_ok } = self.call(input, result)?;

        let mut output: Vec<Document> = Vec::with_capacity(items.len());
        for mut item in items {
            let id = annotation(&item, ID).or_else(|| annotation(&item, OLD_ID));
            if let Some(id) = id.and_then(|id| id.parse::<usize>().ok()) {
                if let Some(before) = id.checked_sub(1).and_then(|at| before.get(at)) {
                    restore_format(before, &mut item).map_err(StepError::Refused)?;
                }
                clear_annotation(&mut item, ID);
                clear_annotation(&mut item, OLD_ID);
            }
            if is_ok {
                set_default_path(&mut item, &folder);
            }
            if annotation(&item, PACKAGE).is_none_or(str::is_empty) {
                set_annotation(&mut item, PACKAGE, &package);
            }
            output.push(item.into());
        }
        check_places(&output)?;
        check_resources(output.iter().map(|document| &document.root))?;
        if !is_ok {
            return Err(StepError::Failed);
        }
        if let Some(before) = size_before {
            let growth = if validates { 0 } else { memory::size(&output).saturating_sub(before) };
            allowance.take(growth.saturating_add(memory::size_of_result(result)).saturating_mul(COPIES))?;
        }
        if !validates {
            output.iter_mut().try_for_each(|document| reconcile(&mut document.root, &origins))?;
        }
        Ok(output)
    }

    fn call(self, input: Vec<Document>, result: &mut FunctionResult) -> Result<Returned, StepError> {
        match self.program {
            Program::BuiltIn(function, context) => {
                let is_stable = input.iter().all(|document| {
                    document.head_comment.is_empty()
                        && document.foot_comment.is_empty()
                        && is_stable(&document.root)
                });
                let before = if is_stable && !function.rebuilds { Vec::new() } else { input.clone() };
                let items = input.into_iter().map(|document| document.root).collect();
                let items = if is_stable { items } else { through_text(items)? };
                let mut list = ResourceList {
                    items,
                    config: self.config,
                    keeps_files: self.keeps_files,
                    allowance: self.allowance,
                    ..ResourceList::default()
                };
                let outcome = function.run(&mut list, context);
                let is_ok = outcome.is_ok();
                let (Ok(log) | Err(log)) = outcome;
                log.trim().clone_into(&mut result.stderr);
                result.exit_code = i32::from(!is_ok);
                result.results = list.results;
                let items = if is_stable { list.items } else { through_text(list.items)? };
                Ok(Returned { items, before, is_ok })
            }
            Program::External(runner) => {
                let items = input.iter().map(|document| document.root.clone()).collect();
                let list = ResourceList { items, config: self.config, ..ResourceList::default() }.print();
                let tag = &*self.place.function.tag;
                let request = FunctionRequest { image: &result.image, tag, resource_list: &list };
                let (exit_code, output) = match runner.run(request) {
                    Ok(output) => (0, output),
                    Err(FunctionError::Failed { exit_code, output }) => (exit_code, output),
                    Err(FunctionError::Unknown) => {
                        let suggestion = functions::suggestion(image_name(&result.image));
                        return Err(StepError::Refused(format!(
                            "the function runner does not know this image{suggestion}"
                        )));
                    }
                    Err(FunctionError::Unavailable(reason)) => return Err(StepError::Unavailable(reason)),
                };
                let added =
                    most_nodes(output.resource_list.as_bytes()).saturating_sub(most_nodes(list.as_bytes()));
                self.allowance.check(added * NODE * COPIES + output.resource_list.len())?;
                let list = ResourceList::parse(&output.resource_list).map_err(|error| {
                    StepError::Refused(format!("its output is not a ResourceList: {error}"))
                })?;
                output.log.trim().clone_into(&mut result.stderr);
                result.exit_code = exit_code;
                result.results = list.results;
                Ok(Returned { items: list.items, before: input, is_ok: exit_code == 0 })
            }
        }
    }
}

/// Returns the folder for new resources, which is the folder of the function's configuration.
fn folder_for_new(config: &Node) -> String {
    let folder = clean_path(path(config)).ok().and_then(|path| Some(path.rsplit_once('/')?.0.to_owned()));
    let folder = folder.unwrap_or_default();
    match folder.rsplit_once('/') {
        Some((above, "functions")) => above.into(),
        None if folder == "functions" => String::new(),
        _ => folder,
    }
}

/// Assigns a new file to a resource without one.
fn set_default_path(resource: &mut Node, folder: &str) {
    for (key, old) in [(PATH, OLD_PATH), (INDEX, OLD_INDEX)] {
        copy_missing(resource, key, old);
    }
    if annotation(resource, PATH).is_none() {
        let name = text(resource, &["metadata", "name"]);
        let file = format!("{}_{name}.yaml", text(resource, &["kind"]).to_lowercase());
        let namespace = text(resource, &["metadata", "namespace"]);
        let parts: Vec<&str> =
            [folder, namespace, &file].into_iter().filter(|part| !part.is_empty()).collect();
        let path = parts.join("/");
        set_annotation(resource, PATH, &path);
        set_annotation(resource, OLD_PATH, &path);
    }
}

/// Copies an annotation between its current and its old name if one of them is missing.
fn copy_missing(resource: &mut Node, key: &str, old: &str) {
    let value = |key| annotation(resource, key).filter(|value| !value.is_empty()).map(str::to_owned);
    match (value(key), value(old)) {
        (Some(value), None) => set_annotation(resource, old, &value),
        (None, Some(value)) => set_annotation(resource, key, &value),
        _ => {}
    }
}

/// Synchronises the current and old annotations for path and index. A value that the function changed takes precedence.
fn reconcile(resource: &mut Node, origins: &[[String; 2]]) -> Result<(), StepError> {
    let origin = annotation(resource, MIGRATION_ID).and_then(|id| origins.get(id.parse::<usize>().ok()?));
    for (at, (key, old)) in [(PATH, OLD_PATH), (INDEX, OLD_INDEX)].into_iter().enumerate() {
        let original = origin.map(|origin| &origin[at]).filter(|value| !value.is_empty());
        copy_missing(resource, key, old);
        let value = |key| annotation(resource, key).unwrap_or_default().to_owned();
        let (new, new_in_old) = (value(key), value(old));
        if new == new_in_old {
            continue;
        }
        match original {
            Some(original) if *original == new => set_annotation(resource, key, &new_in_old),
            Some(original) if *original == new_in_old => set_annotation(resource, old, &new),
            _ => {
                let reason = format!("`{key}` is `{new}`, but `{old}` is `{new_in_old}`");
                return Err(StepError::Refused(reason));
            }
        }
    }
    clear_annotation(resource, MIGRATION_ID);
    Ok(())
}

/// Rejects paths outside the package, and two resources in the same place.
fn check_places(resources: &[Document]) -> Result<(), StepError> {
    let mut taken = HashSet::with_capacity(resources.len());
    for Document { root, .. } in resources {
        let path = path(root);
        let package = annotation(root, PACKAGE).unwrap_or_default();
        let clean = clean_path(path).map_err(|error| {
            StepError::Refused(format!("it returned a resource with an invalid path: {error}"))
        })?;
        if !taken.insert((package, clean, index(root))) {
            let reason = format!("two resources have the path `{path}` and the index `{}`", index(root));
            return Err(StepError::Refused(reason));
        }
    }
    Ok(())
}

/// Returns a short reason why a function failed.
pub(super) fn failure_reason(result: &FunctionResult) -> String {
    let errors: Vec<String> = (result.results.iter())
        .filter(|item| item.severity == Some(Severity::Error))
        .map(|item| {
            let resource =
                item.resource.as_ref().map(|resource| format!("{} `{}`", resource.kind, resource.name));
            let file = item.file.as_ref().map(|file| file.path.clone());
            let place = [resource, file].into_iter().flatten().filter(|place| !place.trim().is_empty());
            place.chain([item.message.clone()]).collect::<Vec<_>>().join(": ")
        })
        .collect();
    match (errors.is_empty(), result.stderr.is_empty()) {
        (false, _) => errors.join("; "),
        (true, false) => result.stderr.clone(),
        (true, true) => format!("exit code {}", result.exit_code),
    }
}
