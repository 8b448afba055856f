//! Sets annotations of resources and their pod templates.

use std::collections::{BTreeMap, HashSet};

use super::field_spec::{FieldSpec, id, split_path};
use super::fields::{careful_text_value, replace};
use super::{FunctionLog, ResourceList, data};
use crate::resource::{index, path, string_map, text};
use crate::results::{Field, File, ResultItem, Severity};
use crate::yaml::Node;

/// Returns the standard fields for annotations.
fn default_fields() -> Vec<FieldSpec> {
    let template = "spec/template/metadata/annotations";
    let create = |kind: &str, path: &str| FieldSpec { create: true, ..FieldSpec::new(kind, path) };
    let batch = |kind: &str, path: &str| FieldSpec { group: "batch".into(), ..create(kind, path) };
    let mut fields = vec![
        create("", "metadata/annotations"),
        FieldSpec { version: "v1".into(), ..create("ReplicationController", template) },
    ];
    fields
        .extend(["Deployment", "ReplicaSet", "DaemonSet", "StatefulSet"].map(|kind| create(kind, template)));
    fields.extend([
        batch("Job", template),
        batch("CronJob", "spec/jobTemplate/metadata/annotations"),
        batch("CronJob", "spec/jobTemplate/spec/template/metadata/annotations"),
    ]);
    fields
}

struct Config {
    annotations: BTreeMap<String, String>,
    fields: Vec<FieldSpec>,
}

fn read_config(config: Option<&Node>) -> Result<Config, String> {
    let of = |config: &Node| (text(config, &["apiVersion"]).to_owned(), text(config, &["kind"]).to_owned());
    let (api_version, kind) = config.map(of).unwrap_or_default();
    let (annotations, mut fields) = match (&*api_version, &*kind, config) {
        ("v1", "ConfigMap", config) => (data(config), Vec::new()),
        ("fn.kpt.dev/v1alpha1", "SetAnnotations" | "SetAnnotationConfig", Some(config)) => {
            let fields = FieldSpec::read_additional(config, "additionalAnnotationFields")?;
            (string_map(config.get("annotations")), fields)
        }
        _ => return Err("`functionConfig` must be a `ConfigMap` or `SetAnnotations`".into()),
    };
    if annotations.is_empty() {
        return Err("input annotation list cannot be empty".into());
    }
    fields.extend(default_fields());
    Ok(Config { annotations, fields })
}

/// Rejects resources with the same type, namespace and name, like kustomize.
pub(super) fn check_unique(items: &[Node]) -> Result<(), String> {
    let mut seen = HashSet::new();
    match items.iter().map(id).find(|id| !seen.insert(id.clone())) {
        Some(id) => Err(format!("may not add resource with an already registered id: {id}")),
        None => Ok(()),
    }
}

fn set(list: &mut ResourceList) -> Result<Vec<ResultItem>, String> {
    let config = read_config(list.config.as_ref())
        .map_err(|error| format!("failed to configure function: {error}"))?;
    let failed = |error| format!("failed to run function: {error}");
    check_unique(&list.items).map_err(failed)?;
    // The annotations that were set, by file, index and field.
    let mut done: BTreeMap<(String, i64, String), BTreeMap<&str, &str>> = BTreeMap::new();
    for resource in &mut list.items {
        let file = (path(resource).to_owned(), index(resource).parse().unwrap_or(0));
        for (key, value) in &config.annotations {
            for field in &config.fields {
                let mut count = 0;
                field
                    .visit(resource, &mut |annotations| {
                        count += 1;
                        if !annotations.is_mapping() {
                            return Err("wrong node kind: expected MappingNode".into());
                        }
                        match annotations.get_mut(key) {
                            Some(old) => {
                                let style = old.style;
                                replace(old, Node { style, ..careful_text_value(value) });
                            }
                            None => annotations.set(key, careful_text_value(value)),
                        }
                        Ok(())
                    })
                    .map_err(|error| failed(format!("failed to run transformer: {error}")))?;
                if count > 0 {
                    let field = split_path(&field.path, '/').join(".");
                    done.entry((file.0.clone(), file.1, field)).or_default().insert(key, value);
                }
            }
        }
    }
    if done.is_empty() {
        return Ok(vec![ResultItem { message: "no annotations applied".into(), ..ResultItem::default() }]);
    }
    Ok((done.into_iter())
        .map(|((path, index, field), annotations)| {
            let mut node = Node::mapping();
            for (key, value) in annotations {
                node.set(key, Node::string(value));
            }
            ResultItem {
                message: format!("set annotations: {}", compact_json(&node)),
                field: Some(Field { path: field, ..Field::default() }),
                file: Some(File { path, index }),
                ..ResultItem::default()
            }
        })
        .collect())
}

/// Formats a mapping of strings as JSON on one line.
fn compact_json(strings: &Node) -> String {
    let text = crate::yaml::print_json(strings).unwrap_or_default();
    // In JSON, strings contain no line breaks.
    text.lines().map(str::trim_start).collect::<Vec<_>>().join("").replace("\": \"", "\":\"")
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    match set(list) {
        Ok(results) => {
            list.results = results;
            Ok(String::new())
        }
        Err(message) => {
            let log = format!("[error]: {message}");
            list.results = vec![ResultItem::new(Severity::Error, message)];
            Err(log)
        }
    }
}
