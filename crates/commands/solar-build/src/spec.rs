//! Finds the variables, variants and patches in the spec of a Release that has not been built.

use std::collections::BTreeSet;

use serde_json::Value;
use solar_api::{HealthCheck, HelmPatch, JsonObject};

use crate::annotations;
use crate::folder::Objects;

/// Returns the spec and its overrides: all that can have values.
pub(crate) fn layers(spec: &Value) -> impl Iterator<Item = &Value> {
    [spec].into_iter().chain(spec["overrides"].as_array().into_iter().flatten())
}

/// Returns the paths in the values that come from a Target or from a cluster.
pub(crate) fn paths_set_later(spec: &Value) -> impl Iterator<Item = &str> {
    let entries = |field: &str| spec[field].as_array().into_iter().flatten();
    let from_target = entries("valuesFromTarget").map(|it| &it["to"]);
    from_target.chain(entries("valuesFrom").map(|it| &it["targetPath"])).filter_map(Value::as_str)
}

/// Returns the patches without unknown fields, such as a `path` that kustomize would read. A later check names their faults.
pub(crate) fn patches(spec: &Value) -> Vec<HelmPatch> {
    serde_json::from_value(spec["helm"]["patches"].clone()).unwrap_or_default()
}

/// Returns whether `spec` has a rule for the health of ExternalSecrets.
pub(crate) fn judges_external_secrets(spec: &Value) -> bool {
    let checks: Vec<HealthCheck> =
        serde_json::from_value(spec["helm"]["healthCheckExprs"].clone()).unwrap_or_default();
    checks.iter().any(|it| it.judges(HealthCheck::EXTERNAL_SECRET))
}

/// Returns what would have no effect in the values of `spec`, and in the patches that stay there.
pub(crate) fn doubts_in_settings(spec: &Value, objects: Option<&Objects>) -> Vec<String> {
    let in_values = layers(spec).flat_map(|it| annotations::lost_in_text(&format!("{:#}", it["values"])));
    let mut doubts: Vec<_> = in_values.map(|it| format!("a value {it}")).collect();
    if objects.is_none_or(|it| it.patches.is_none()) {
        for (at, HelmPatch { patch, target }) in patches(spec).iter().enumerate() {
            // The path of a JSON patch has `~1` for a slash.
            let mut found = annotations::lost_in_text(&patch.replace("~1", "/"));
            found.extend(objects.and_then(|it| it.variables.doubt_in_patch(patch)));
            let names_secret = patch.lines().any(|it| it.trim_end() == "kind: Secret")
                || target.as_ref().is_some_and(|it| it.kind.as_deref() == Some("Secret"));
            if names_secret && objects.is_some_and(|it| it.has_key) {
                found.extend(["does not reach encrypted Secrets: patch those in a kustomization".to_owned()]);
            }
            doubts.extend(found.iter().map(|it| format!("spec.helm.patches[{at}] {it}")));
        }
    }
    doubts
}

/// Returns the variables that `spec` sets for at least some clusters.
pub(crate) fn listed_variables(spec: &Value) -> BTreeSet<String> {
    let in_values =
        layers(spec).filter_map(|it| it["values"]["variables"].as_object()).flat_map(JsonObject::keys);
    let later = paths_set_later(spec).filter_map(|path| path.strip_prefix("variables."));
    in_values.cloned().chain(later.map(|name| name.replace("\\.", "."))).collect()
}

/// Refuses a variable whose text is lost when YAML is read, such as `1.10`.
pub(crate) fn check_variables(spec: &Value) -> Result<(), String> {
    let mut variables = layers(spec).filter_map(|it| it["values"]["variables"].as_object()).flatten();
    match variables.find(|(_, value)| value.is_f64() || value.is_array() || value.is_object()) {
        Some((name, _)) => Err(format!("the value variables.{name} must be text: put it in quotes")),
        None => Ok(()),
    }
}

/// Returns why clusters may get none of the variants with these `names`, or another one than intended.
pub(crate) fn variant_doubts(spec: &Value, names: &[&str]) -> Vec<String> {
    let written = layers(spec).map(|it| &it["values"]["variant"]).filter(|it| !it.is_null());
    let written: BTreeSet<_> =
        written.map(|it| it.as_str().map_or_else(|| it.to_string(), str::to_owned)).collect();
    let all = names.join(", ");
    let may_be_set = !written.is_empty()
        || paths_set_later(spec).any(|it| it == "variant")
        || !spec["valuesFrom"].is_null();
    if !may_be_set {
        return vec![format!("nothing sets the value `variant`, which picks one of {all}")];
    }
    let unknown = written.iter().filter(|it| !names.contains(&it.as_str()));
    unknown.map(|name| format!("its values name the variant {name}, but there are only {all}")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_variable_is_listed_if_any_cluster_gets_it() {
        let spec = json!({
            "values": { "variables": { "A": null }, "other": { "X": 1 } },
            "overrides": [{ "values": { "variables": { "B": "b" } } }, {}],
            "valuesFromTarget": [{ "to": "variables.C" }, { "to": "variant" }],
            "valuesFrom": [{ "targetPath": r"variables.d\.e" }, { "name": "all" }],
        });
        assert_eq!(Vec::from_iter(listed_variables(&spec)), ["A", "B", "C", "d.e"]);
    }

    #[test]
    fn a_variant_that_nothing_picks_or_that_does_not_exist_is_doubtful() {
        for (spec, expected) in [
            (json!({}), "nothing sets the value `variant`, which picks one of 1, prod"),
            (json!({ "valuesFromTarget": [{ "to": "variant" }] }), ""),
            (json!({ "values": { "variant": 1 }, "overrides": [{ "values": { "variant": "prod" } }] }), ""),
            (
                json!({ "values": { "variant": "prdo" } }),
                "its values name the variant prdo, but there are only 1, prod",
            ),
        ] {
            assert_eq!(variant_doubts(&spec, &["1", "prod"]).concat(), expected, "{spec}");
        }
    }
}
