//! Recognizes and checks a file of defaults.

use serde_json::Value;
use solar_api::{JsonObject, ReleaseSpec};
use solar_core::rollout::Stages;

use super::{FILE, KIND};
use crate::check;

/// The fields of the spec that only make sense for one Release, and so cannot have a default.
pub const OWN_FIELDS: [&str; 17] = [
    "antiAffinity",
    "chart",
    "componentVersionRef",
    "dependsOn",
    "helm.releaseName",
    "helm.storageNamespace",
    "overrides",
    "rollout.approvals",
    "rollout.expedite",
    "rollout.skips",
    "targetNamespace",
    "targetSelector",
    "uniqueName",
    "values",
    "valuesFiles",
    "valuesFrom",
    "valuesFromTarget",
];

/// Returns whether `document` has the kind of defaults, in any case and with or without its last letter.
pub(crate) fn has_kind(document: &Value) -> bool {
    let kind = document["kind"].as_str().unwrap_or_default();
    [KIND, KIND.trim_end_matches('s')].iter().any(|it| kind.eq_ignore_ascii_case(it))
}

/// Returns whether a `document` in a file named [`FILE`] is meant as defaults, even if its first lines are wrong or missing.
pub(super) fn is_meant(document: &Value) -> bool {
    let has_unknown_kind = check::is_own_kind(document) && check::own_kind(document).is_err();
    let is_bare = keys(document).all(|it| ["apiVersion", "kind", "spec"].contains(&it));
    let has_own_field = document["spec"]["defaults"] == "Safe"
        || ["/rollout/stages", "/rollout/paused", "/rollout/undoAfter", "/helm/keep", "/restartOnConfig"]
            .iter()
            .any(|it| document["spec"].pointer(it).is_some());
    // Passing over such a file would silently take the defaults from its Releases.
    has_kind(document) || has_unknown_kind || is_bare && has_own_field
}

fn keys(value: &Value) -> impl Iterator<Item = &str> {
    value.as_object().into_iter().flat_map(JsonObject::keys).map(String::as_str)
}

/// A checked file of defaults.
#[derive(Debug)]
pub(super) struct Defaults {
    /// It keeps each null, which opts out of an outer file.
    pub spec: Value,
}

impl Defaults {
    /// Reads the `text` of a file named [`FILE`]. Returns `None` if it belongs to another tool.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        match solar_input::objects(text) {
            Ok(documents) if documents.iter().any(is_meant) => {}
            Err(_) if text.contains(KIND) || text.contains(&format!("{}/v1", solar_api::GROUP)) => {}
            // The file of a filter of git may hide any content.
            _ => return solar_input::filters::check(text.as_bytes()).map(|()| None),
        }
        match &solar_input::strict_objects(text)?[..] {
            [document] => Self::of(document).map(Some),
            _ => Err(format!("{FILE} must have one {KIND} and nothing else: move the other documents")),
        }
    }

    fn of(document: &Value) -> Result<Self, String> {
        let version = format!("{}/{}", solar_api::GROUP, solar_api::VERSION);
        for (field, expected) in [("apiVersion", &*version), ("kind", KIND)] {
            if document[field] != expected {
                return Err(format!("{field} is wrong or missing: write `{field}: {expected}`"));
            }
        }
        if let Some(key) = keys(document).find(|it| !["apiVersion", "kind", "metadata", "spec"].contains(it))
        {
            return Err(format!("the field {key} is unknown: the defaults belong below spec"));
        }
        if let Some(key) = keys(&document["metadata"]).find(|it| *it != "name") {
            return Err(format!("metadata.{key} cannot have a default: set it in each Release"));
        }
        let spec = document["spec"].clone();
        let is_set = |field: &&str| spec.pointer(&format!("/{}", field.replace('.', "/"))).is_some();
        if let Some(field) = OWN_FIELDS.into_iter().find(is_set) {
            return Err(format!("spec.{field} cannot have a default: set it in each Release"));
        }
        if let Some(field) = check::unknown_in_spec("Release", &spec) {
            return Err(format!("the field spec{field} is unknown"));
        }
        let mut bare = spec.clone();
        solar_input::drop_nulls(&mut bare);
        match bare {
            Value::Null => {}
            Value::Object(_) => check_types(&bare)?,
            _ => return Err("spec must be a map, such as `defaults: Safe`".to_owned()),
        }
        Ok(Self { spec })
    }

    /// Returns whether it pauses the rollouts of its Releases, or `None` if it leaves that to the outer files.
    pub fn pauses(&self) -> Option<bool> {
        match self.spec.get("rollout")? {
            Value::Null => Some(false),
            rollout => Some(*rollout.get("paused")? == true),
        }
    }
}

fn check_types(spec: &Value) -> Result<(), String> {
    if spec.get("restartOnConfig").is_some_and(|it| !it.is_boolean()) {
        return Err("spec.restartOnConfig must be true or false".to_owned());
    }
    solar_api::malformed_text("Release", spec).map_or(Ok(()), Err)?;
    let spec: ReleaseSpec =
        serde_path_to_error::deserialize(spec).map_err(|error| format!("spec.{error}"))?;
    spec.rollout.as_ref().map(Stages::parse).transpose().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: ReleaseDefaults\n";

    #[test]
    fn a_fault_names_its_field() {
        for (rest, expected) in [
            ("spec: {values: {a: 1}}", "spec.values cannot have a default"),
            ("spec: {helm: {releaseName: a}}", "spec.helm.releaseName cannot have a default"),
            ("metadata: {namespace: a}", "metadata.namespace cannot have a default"),
            ("spec: {rollout: {stages: [{name: a, sook: 1m}]}}", "spec.rollout.stages[0].sook is unknown"),
            ("spec: {rolout: null}", "spec.rolout is unknown"),
            ("rollout: {paused: true}", "the field rollout is unknown"),
            ("spec: {defaults: safe}", "spec.defaults: unknown variant"),
            ("spec: {rollout: {paused: 'true'}}", "spec.rollout.paused: invalid type"),
            ("spec: {rollout: {undoAfter: soon}}", "spec.rollout.undoAfter"),
            ("spec: {rollout: {stages: [{name: a}, {name: b}]}}", "stages[0].targetSelector is missing"),
            ("spec: {restartOnConfig: 1}", "must be true or false"),
            ("spec: [a]", "spec must be a map"),
            ("spec:\n  rollout: {undoAfter: 5m}\n  rollout: {paused: true}", "`rollout` is set twice"),
            ("spec: {}\n---\nkind: Secret", "nothing else"),
            ("spec: {", "neither YAML nor JSON"),
        ] {
            let error = Defaults::parse(&format!("{HEAD}{rest}")).unwrap_err();
            assert!(error.contains(expected), "{rest}: {error}");
        }
    }

    #[test]
    fn the_file_of_another_tool_is_left_alone_but_wrong_first_lines_are_named() {
        for (text, expected) in [
            ("", "Ok(None)"),
            ("replicas: 2\nrollout: {paused: true}", "Ok(None)"),
            ("spec: {replicas: 2}", "Ok(None)"),
            ("{{ template }}: [", "Ok(None)"),
            ("apiVersion: v1\nkind: LimitRange\nmetadata: {name: defaults}", "Ok(None)"),
            (&HEAD.replace("ReleaseDefaults", "Release"), "Ok(None)"),
            (&HEAD.replace("ReleaseDefaults", "ReleaseDefualts"), "write `kind: ReleaseDefaults`"),
            (&HEAD.replace("opendefense", "opendefence"), "apiVersion is wrong"),
            ("kind: releasedefault", "apiVersion is wrong"),
            ("spec: {defaults: Safe}", "apiVersion is wrong or missing"),
        ] {
            let found = format!("{:?}", Defaults::parse(text));
            assert!(found.contains(expected), "{text}: {found}");
        }
    }
}
