//! Merges files of defaults over each other, and into a Release.

use serde_json::Value;
use solar_api::{Defaults, JsonObject, ReleaseSpec};

/// Returns the defaults that nested files give together. `specs` are those of the files, the outermost first.
pub fn combine<'a>(specs: impl IntoIterator<Item = &'a Value>) -> Value {
    let mut combined = Value::Object(JsonObject::new());
    for spec in specs.into_iter().filter(|it| it.is_object()) {
        let outer = std::mem::replace(&mut combined, spec.clone());
        inherit(&mut combined, &outer);
        solar_input::drop_nulls(&mut combined);
    }
    // Passed on, `false` would end the pauses of `rollout pause`.
    if let Some(rollout) = combined.get_mut("rollout").and_then(Value::as_object_mut) {
        rollout.retain(|key, value| key != "paused" || *value != false);
    }
    combined
}

/// Fills in the `spec` of a Release. A pause alone gives it no `rollout`, because the thaw would take that away again.
pub(super) fn fill(spec: &mut Value, defaults: &Value) {
    let had_rollout = spec.get("rollout").is_some();
    inherit(spec, defaults);
    let is_only_pause = spec["rollout"].as_object().is_some_and(|it| it.keys().all(|key| key == "paused"));
    if let Some(spec) = spec.as_object_mut().filter(|_| is_only_pause && !had_rollout) {
        spec.remove("rollout");
    }
}

fn inherit(own: &mut Value, defaults: &Value) {
    let adds_safe =
        own["defaults"] == "Safe" && defaults["defaults"] != "Safe" && own.pointer("/helm/keep").is_none();
    merge(own, defaults);
    let inherited = match defaults["helm"]["keep"].as_array() {
        // The inherited list would otherwise replace the kinds that `Safe` asks for.
        Some(_) if adds_safe => kinds_of_safe(),
        Some(kinds) => kinds.clone(),
        None if defaults["defaults"] == "Safe" && own["defaults"] == "Safe" => kinds_of_safe(),
        None => return,
    };
    // A list that already covers the defaults stays as it is, because any change would be a Helm upgrade.
    if let Some(Value::Array(kinds)) = own.pointer_mut("/helm/keep")
        && !kinds.iter().any(|it| it == "*")
    {
        let missing: Vec<_> = inherited.into_iter().filter(|it| !kinds.contains(it)).collect();
        kinds.extend(missing);
    }
}

/// Returns the kinds that `Safe` keeps. The controller only fills them in if a Release has no list.
fn kinds_of_safe() -> Vec<Value> {
    let safe = ReleaseSpec { defaults: Some(Defaults::Safe), ..ReleaseSpec::default() };
    safe.with_defaults().helm.keep.iter().flatten().map(|it| it.as_str().into()).collect()
}

/// An `own` field wins, maps merge, and a null removes the field.
fn merge(own: &mut Value, defaults: &Value) {
    let (Value::Object(own), Value::Object(defaults)) = (own, defaults) else { return };
    for (key, default) in defaults {
        match own.get_mut(key) {
            None => drop(own.insert(key.clone(), default.clone())),
            Some(Value::Null) => drop(own.remove(key)),
            Some(inner) => merge(inner, default),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn yaml(fields: &str) -> Value {
        solar_input::documents(&format!("{{{fields}}}")).unwrap().remove(0)
    }

    /// Asserts the spec of a Release. `layers` has the files from the outside in, and then the Release, with `|` between them.
    #[track_caller]
    fn assert_gives(layers: &str, expected: &str) {
        let mut files: Vec<_> = layers.split('|').map(yaml).collect();
        let mut spec = files.pop().unwrap();
        fill(&mut spec, &combine(&files));
        assert_eq!(spec, yaml(expected), "{layers}");
    }

    #[test]
    fn an_inner_field_wins_maps_merge_lists_are_replaced_and_null_opts_out() {
        let staged = "rollout: {undoAfter: 5m, stages: [{name: a}]}";
        for (outer, inner, expected) in [
            ("defaults: Safe, priority: 1", "priority: 2", "defaults: Safe, priority: 2"),
            (staged, "helm: {timeout: 9m}", &*format!("{staged}, helm: {{timeout: 9m}}")),
            (staged, "rollout: {stages: [{name: b}]}", "rollout: {undoAfter: 5m, stages: [{name: b}]}"),
            (staged, "rollout: {undoAfter: null}", "rollout: {stages: [{name: a}]}"),
            (staged, "rollout: null", ""),
            ("defaults: null", "", ""),
        ] {
            assert_gives(&format!("{outer} | {inner}"), expected);
            assert_gives(&format!("{outer} | {inner} |"), expected);
        }
        assert_gives(&format!("{staged} | values: {{a: null}}"), &format!("{staged}, values: {{a: null}}"));
        assert_gives(
            &format!("{staged} | rollout: null | rollout: {{undoAfter: 9m}} |"),
            "rollout: {undoAfter: 9m}",
        );
    }

    #[test]
    fn kept_kinds_add_up_unless_null_opts_out() {
        for (layers, expected) in [
            ("helm: {keep: [A, B]} | helm: {keep: [C, B]}", "helm: {keep: [C, B, A]}"),
            ("helm: {keep: [A]} | helm: {keep: [B]} | helm: {keep: [C]}", "helm: {keep: [C, B, A]}"),
            ("helm: {keep: [A, B]} | helm: {keep: [B, A]}", "helm: {keep: [B, A]}"),
            ("helm: {keep: [A]} | helm: {keep: []}", "helm: {keep: [A]}"),
            ("helm: {keep: [A]} | helm: {keep: ['*']}", "helm: {keep: ['*']}"),
            ("helm: {keep: ['*']} | helm: {keep: [A]}", "helm: {keep: [A, '*']}"),
            ("helm: {keep: [A]} | helm: {keep: null}", "helm: {}"),
            ("helm: {keep: [A]} | helm: null", ""),
            ("helm: {keep: [A]} | helm: {keep: null} | helm: {keep: [B]}", "helm: {keep: [B]}"),
            ("defaults: Safe |", "defaults: Safe"),
            (
                "helm: {keep: [A]} | defaults: Safe |",
                "defaults: Safe, helm: {keep: [A, CustomResourceDefinition, Namespace]}",
            ),
            ("defaults: Safe, helm: {keep: [A]} |", "defaults: Safe, helm: {keep: [A]}"),
            ("defaults: Safe | defaults: null, helm: {keep: [A]}", "helm: {keep: [A]}"),
            (
                "defaults: Safe | helm: {keep: [A]}",
                "defaults: Safe, helm: {keep: [A, CustomResourceDefinition, Namespace]}",
            ),
        ] {
            assert_gives(layers, expected);
        }
    }

    #[test]
    fn a_freeze_reaches_each_release_with_a_rollout_that_does_not_opt_out() {
        for (layers, expected) in [
            ("rollout: {paused: true} |", ""),
            ("rollout: {paused: true} | rollout: {}", "rollout: {paused: true}"),
            ("rollout: {paused: true} | rollout: {paused: false}", "rollout: {paused: false}"),
            ("rollout: {paused: false, undoAfter: 5m} |", "rollout: {undoAfter: 5m}"),
            (
                "rollout: {paused: true} | rollout: {undoAfter: 5m} |",
                "rollout: {paused: true, undoAfter: 5m}",
            ),
            (
                "rollout: {paused: true} | rollout: {paused: false, undoAfter: 5m} |",
                "rollout: {undoAfter: 5m}",
            ),
        ] {
            assert_gives(layers, expected);
        }
    }
}
