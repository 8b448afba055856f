//! `set-image` v0.1, which sets the images of containers and init containers in resources of all kinds.

use super::kustomize::{Config, rebuild};
use crate::functions::field_spec::{FieldSpec, split_path};
use crate::functions::{FunctionLog, ResourceList, about_config, limits, terminated, value};
use crate::resource::text;
use crate::results::{Field, ResultItem, Severity};

const DEFAULT_PATHS: [&str; 4] = [
    "spec/containers[]/image",
    "spec/initContainers[]/image",
    "spec/template/spec/containers[]/image",
    "spec/template/spec/initContainers[]/image",
];

/// Splits an image before the `@` of its digest, or else before the `:` of its tag.
fn split(image: &str) -> (&str, &str) {
    let host = image.find('/').unwrap_or(0);
    let tag = image[host..].rfind(':').map(|at| host + at);
    image.split_at(image.rfind('@').or(tag).unwrap_or(image.len()))
}

fn set(list: &mut ResourceList) -> Result<Vec<ResultItem>, String> {
    let (config, key, mut fields) = match Config::read(list.config.as_ref(), &["SetImage"])? {
        Config::Map(config) => (config, "data", Vec::new()),
        Config::Own(config) => (config, "image", FieldSpec::read_all(config.get("additionalImageFields"))),
    };
    fields.extend(DEFAULT_PATHS.map(|path| FieldSpec::new("", path)));
    let [name, new_name, new_tag, digest] =
        ["name", "newName", "newTag", "digest"].map(|field| text(config, &[key, field]));
    let version = match (new_tag, digest) {
        _ if name.is_empty() => return Err("missing image name".into()),
        ("", "") if new_name.is_empty() => return Err("missing image newName, newTag, or digest".into()),
        ("", "") => None,
        (tag, "") => Some(format!(":{tag}")),
        ("", digest) => Some(format!("@{digest}")),
        _ => return Err("image newTag and digest both set".into()),
    };
    let pattern = limits::pattern(&format!("^{name}(@sha256)?(:[a-zA-Z0-9_.{{}}-]*)?$"))?;
    let mut results = Vec::new();
    for resource in &mut list.items {
        rebuild(resource)?;
        if text(resource, &["kind"]) == "CustomResourceDefinition" {
            continue;
        }
        let mut changes = Vec::new();
        for field in &fields {
            field.visit(resource, &mut |node| {
                if node.is_scalar() && pattern.is_match(&node.value) {
                    let (name, old_version) = split(&node.value);
                    let name = if new_name.is_empty() { name } else { new_name };
                    let new = format!("{name}{}", version.as_deref().unwrap_or(old_version));
                    let old = std::mem::replace(node, value::string(&new));
                    let path = split_path(&field.path, '/').join(".").replace("[]", "");
                    changes.push(Field { path, current_value: old.value, proposed_value: new });
                }
                Ok(())
            })?;
        }
        results.extend(changes.into_iter().map(|field| {
            let message = format!("set image from {} to {}", field.current_value, field.proposed_value);
            ResultItem { field: Some(field), ..about_config(Severity::Info, message, Some(resource)) }
        }));
    }
    results.sort_by_cached_key(|result| {
        (result.file.as_ref().map(|file| (file.path.clone(), file.index)), result.to_string())
    });
    if results.is_empty() {
        results.push(ResultItem::new(Severity::Info, "no images changed"));
    }
    Ok(results)
}

pub(in crate::functions) fn run(list: &mut ResourceList) -> FunctionLog {
    match set(list) {
        Ok(results) => {
            list.results.extend(results);
            Ok(String::new())
        }
        Err(message) => terminated(list, &message),
    }
}
