//! Runs a Starlark program on the resources.

use serde_json::{Map, Value, json};

use super::{Context, FunctionLog, ResourceList, failed, group_version, value};
use crate::resource::text;
use crate::results::{ResultItem, Severity};
use crate::starlark::{self, GvkMatch};
use crate::yaml::Node;

/// Returns the name and the source of the program.
fn read_program(config: Option<&Node>) -> Result<(String, String), String> {
    let Some(config) = config.filter(|config| !config.content.is_empty()) else {
        return Err("FunctionConfig is missing. Expect `ConfigMap` or `StarlarkRun`".into());
    };
    let [api_version, kind] = [text(config, &["apiVersion"]), text(config, &["kind"])];
    let source = match (group_version(api_version).0, kind) {
        ("", "ConfigMap") => text(config, &["data", "source"]),
        ("fn.kpt.dev", "StarlarkRun") => text(config, &["source"]),
        _ => {
            return Err(format!(
                "`functionConfig` must be either /v1, Kind=ConfigMap or fn.kpt.dev/v1alpha1, Kind=StarlarkRun, \
                 but we got: {api_version}, Kind={kind}"
            ));
        }
    };
    if source.is_empty() {
        return Err("`source` must not be empty".into());
    }
    let name = text(config, &["metadata", "name"]);
    let name = if name.is_empty() { "starlark-function-run" } else { name };
    Ok((name.to_owned(), source.to_owned()))
}

fn evaluate(
    list: &mut ResourceList,
    context: Context<'_>,
    gvk_match: GvkMatch,
    log: &mut String,
) -> Result<(), String> {
    let (name, program) = read_program(list.config.as_ref())?;
    let mut resource_list = Map::new();
    resource_list.insert("apiVersion".into(), json!("config.kubernetes.io/v1"));
    resource_list.insert("kind".into(), json!("ResourceList"));
    resource_list.insert("items".into(), list.items.iter().map(value::read).collect::<Result<_, _>>()?);
    if let Some(config) = &list.config {
        resource_list.insert("functionConfig".into(), value::read(config)?);
    }
    let resource_list = starlark::run(
        &name,
        &program,
        &Value::Object(resource_list),
        gvk_match,
        context.cancellation,
        &list.allowance,
        log,
    )?;
    list.items = match resource_list.get("items") {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(items)) if items.iter().all(Value::is_object) => {
            items.iter().map(value::write).collect()
        }
        Some(_) => return Err("`items` must be a list of resources".into()),
    };
    Ok(())
}

pub(super) fn run(list: &mut ResourceList, context: Context<'_>, gvk_match: GvkMatch) -> FunctionLog {
    let mut log = String::new();
    match evaluate(list, context, gvk_match, &mut log) {
        Ok(()) => Ok(log),
        Err(message) => {
            list.results = vec![ResultItem::new(Severity::Error, message)];
            failed().map_err(|failure| log + &failure)
        }
    }
}
