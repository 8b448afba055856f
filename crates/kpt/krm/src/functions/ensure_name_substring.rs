//! Adds a prefix or suffix to names that do not contain it.

use std::collections::HashSet;

use super::field_spec::FieldSpec;
use super::fields::set_scalar;
use super::name_references::{Renamed, follow};
use super::set_annotations::check_unique;
use super::set_namespace::{DEPENDS_ON, dependency};
use super::{FunctionLog, ResourceList, group_version};
use crate::resource::{INDEX, OLD_INDEX, OLD_PATH, PATH, SEQUENCE_INDENT, annotation, text};
use crate::yaml::Node;

/// Whether resources stay in their files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Files {
    Kept,
    /// Each resource gets a new file, unless [`ResourceList::keeps_files`] is set.
    Lost,
}

struct Config {
    substring: String,
    append: bool,
    fields: Vec<FieldSpec>,
}

impl Config {
    fn add_to(&self, name: &str) -> String {
        if self.append { format!("{name}{}", self.substring) } else { format!("{}{name}", self.substring) }
    }
}

fn read_config(config: Option<&Node>) -> Result<Config, String> {
    let Some(config) = config else { return Err("missing kind in object".into()) };
    let [api_version, kind] = [text(config, &["apiVersion"]), text(config, &["kind"])];
    let mut fields = vec![FieldSpec::new("", "metadata/name")];
    let (mode, substring) = match (api_version, kind) {
        ("v1", "ConfigMap") => {
            let data = config.get("data").map(|data| data.pairs().collect::<Vec<_>>()).unwrap_or_default();
            let [(mode, substring)] = *data else {
                return Err(format!("only 1 entry is allowed in the ConfigMap, but got: {}", data.len()));
            };
            (&*mode.value, substring.text().unwrap_or_default())
        }
        ("fn.kpt.dev/v1alpha1", "EnsureNameSubstring") => {
            fields.extend(FieldSpec::read_additional(config, "additionalNameFields")?);
            let mode = text(config, &["editMode"]);
            (if mode.is_empty() { "prepend" } else { mode }, text(config, &["substring"]))
        }
        _ => {
            return Err(format!(
                "function config must be either /v1, Kind=ConfigMap or fn.kpt.dev/v1alpha1, \
                 Kind=EnsureNameSubstring, but we got: {api_version}, Kind={kind}"
            ));
        }
    };
    if !["prepend", "append"].contains(&mode) {
        return Err(format!("unknown editMode: {mode}, only prepend and append are allowed"));
    }
    if substring.is_empty() {
        return Err("substring must not be empty".into());
    }
    Ok(Config { substring: substring.into(), append: mode == "append", fields })
}

/// Returns whether the name of a resource must never change.
fn is_skipped(resource: &Node) -> bool {
    let (group, _) = group_version(text(resource, &["apiVersion"]));
    matches!(
        (group, text(resource, &["kind"])),
        (_, "CustomResourceDefinition" | "Namespace")
            | ("apiregistration.k8s.io", "APIService")
            | ("kpt.dev", "Kptfile")
    )
}

fn ensure(list: &mut ResourceList, files: Files) -> Result<(), String> {
    let config = read_config(list.config.as_ref())
        .map_err(|error| format!("failed to load the `functionConfig`: {error}"))?;
    check_unique(&list.items).map_err(|error| format!("failed to convert items to resource map: {error}"))?;
    let known: HashSet<[String; 3]> = (list.items.iter())
        .map(|item| {
            let (group, _) = group_version(text(item, &["apiVersion"]));
            [group, text(item, &["kind"]), text(item, &["metadata", "name"])].map(str::to_owned)
        })
        .collect();
    let mut renamed = Vec::new();
    for resource in list.items.iter_mut().filter(|item| !is_skipped(item)) {
        for field in &config.fields {
            let mut found = false;
            let old_name = text(resource, &["metadata", "name"]).to_owned();
            field
                .visit(resource, &mut |node| {
                    if node.is_scalar() && !node.value.contains(&config.substring) {
                        let new = config.add_to(&node.value);
                        set_scalar(node, &new);
                        found = true;
                    }
                    Ok(())
                })
                .map_err(|error| format!("failed to transform name substring: {error}"))?;
            if !found {
                continue;
            }
            if field.path == "metadata/name" {
                renamed.push(Renamed::new(resource, old_name));
            }
            let depends_on = annotation(resource, DEPENDS_ON).unwrap_or_default().to_owned();
            if dependency(&depends_on)
                .is_some_and(|[group, _, kind, name]| known.contains(&[group, kind, name].map(str::to_owned)))
                && let Some((before, name)) = depends_on.rsplit_once('/')
                && let Some(value) = resource.at_mut(&["metadata", "annotations", DEPENDS_ON])
            {
                set_scalar(value, &format!("{before}/{}", config.add_to(name)));
            }
        }
    }
    follow(&mut list.items, &renamed)
        .map_err(|error| format!("failed to fix name back reference: {error}"))?;
    // In v0.2.1 to v0.2.4 the origin of resources is lost, so each gets its own file. Annotations are formatted again,
    // without unnecessary quotes.
    let lost: &[&str] = if list.keeps_files || files == Files::Kept {
        &[]
    } else {
        &[PATH, OLD_PATH, INDEX, OLD_INDEX, SEQUENCE_INDENT]
    };
    for annotations in list.items.iter_mut().filter_map(|item| item.at_mut(&["metadata", "annotations"])) {
        for key in lost {
            annotations.remove(key);
        }
        for (_, value) in annotations.pairs_mut() {
            let text = value.text().unwrap_or_default().to_owned();
            super::fields::replace(value, Node::string(text));
        }
    }
    Ok(())
}

pub(super) fn run(list: &mut ResourceList, files: Files) -> FunctionLog {
    ensure(list, files).map(|()| String::new())
}
