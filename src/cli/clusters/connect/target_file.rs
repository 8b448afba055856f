//! The Target's manifest for git, which `--output` writes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use kube::ResourceExt as _;
use serde_json::{Value, json};
use solar_api::names::{LAST_APPLIED_ANNOTATION, SET_LABEL};
use solar_api::{ConnectSettings, GROUP, Target};
use solar_core::naming::object::ObjectName;
use solar_input::write::{self, Existing};

use super::{ConnectClusterArgs, note, stated, warning};
use crate::cli::clusters::agent::account::yaml;

/// The names of files that mean something else in a repository.
const RESERVED: [&str; 2] = ["defaults", "kustomization"];

/// The file of one Target.
pub(super) struct TargetFile {
    path: PathBuf,
    /// Its text and its Target, if it exists.
    existing: Option<(String, Target)>,
}

impl TargetFile {
    /// Reads the file of the Target `name` in `folder`.
    ///
    /// # Errors
    /// If it exists, and cannot be read or has other content.
    pub fn read(folder: &Path, name: &ObjectName) -> Result<Self, String> {
        let suffix = if RESERVED.contains(&&*name.name) { ".target" } else { "" };
        let path = folder.join(format!("{}{suffix}.yaml", name.name));
        match fs::read_to_string(&path) {
            Ok(text) => Self::parse(path, &text, name),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self { path, existing: None }),
            Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        }
    }

    fn parse(path: PathBuf, text: &str, name: &ObjectName) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        if text.trim().is_empty() {
            return Ok(Self { path, existing: None });
        }
        let failed = |why: &str| format!("{} {why}: correct it, or choose another --output", path.display());
        // The parser's message quotes the file, which may be any file.
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(&text).map_err(|_| failed("is not valid YAML"))?;
        let is_own = |it: &Value| {
            it["kind"] == "Target"
                && it["metadata"]["name"] == *name.name
                && it["metadata"]["namespace"].as_str().is_none_or(|it| *it == *name.namespace)
        };
        let own =
            documents.into_iter().find(is_own).ok_or_else(|| failed(&format!("has no Target {name}")))?;
        let mut target: Target = serde_json::from_value(own)
            .map_err(|error| failed(&format!("has an invalid Target ({error})")))?;
        target.metadata.namespace = Some(name.namespace.to_string());
        Ok(Self { path, existing: Some((text, target)) })
    }

    /// Returns the Target in the file.
    pub fn target(&self) -> Option<Target> {
        self.existing.as_ref().map(|(_, target)| portable(target))
    }

    /// Returns the text to write, if any. An existing file only gets the labels and the settings from the command line, and the settings that it lacks, because git may be ahead of
    /// the management cluster, which has `target`.
    ///
    /// # Errors
    /// If that would lose an edit.
    pub fn new_text(&self, target: &Target, args: &ConnectClusterArgs) -> Result<Option<String>, String> {
        let (path, labels) = (self.path.display(), &args.label);
        let Some((text, in_file)) = &self.existing else {
            if target.labels().contains_key(SET_LABEL) {
                warning(&format!(
                    "`apply` already has this Target from a file. Keep only that one or {path}"
                ));
            }
            return manifest(target).map(Some);
        };
        let mut labelled = in_file.clone();
        labelled.labels_mut().extend(labels.iter().cloned());
        let [before, recorded] = [in_file, target].map(|it| it.spec.connect.clone().unwrap_or_default());
        let settings = stated::for_file(&before, &recorded, args);
        if settings != before {
            labelled.spec.connect = Some(settings.clone()).filter(|it| *it != ConnectSettings::default());
        }
        if (portable(&labelled).labels(), &labelled.spec) != (portable(target).labels(), &target.spec) {
            warning(&format!(
                "the Target has other labels or another spec than {path}, which `apply` will set"
            ));
        }
        if labelled == *in_file {
            return Ok(None);
        }
        if manifest(in_file)?.trim_end() != text.trim_end() {
            // The cluster and its Target get the settings all the same, so that a comment blocks no repair.
            if labelled.labels() == in_file.labels() {
                warning(&format!(
                    "{path} has your edits or comments, so it is not replaced: set its spec.connect to {}",
                    json!(settings)
                ));
                return Ok(None);
            }
            let missing = labels.iter().filter(|(key, value)| in_file.labels().get(key) != Some(value));
            let missing: Vec<_> = missing.map(|(key, value)| format!("{key}={value}")).collect();
            return Err(format!(
                "{path} has your edits or comments, so it is not replaced: set {} in its labels, and run this again",
                missing.join(" and ")
            ));
        }
        manifest(&labelled).map(Some)
    }

    /// Replaces the file in one step, so that a kill leaves no half of it.
    pub fn write(&self, text: &str) -> Result<(), String> {
        let folder = self.path.parent().map_or(Ok(()), fs::create_dir_all);
        let written =
            folder.and_then(|()| write::whole(&self.path, text.as_bytes(), 0o666, Existing::Replace));
        written.map_err(|error| format!("cannot write {}: {error}", self.path.display()))?;
        note(&format!("Wrote {}. Commit it for `apply`.", self.path.display()));
        Ok(())
    }
}

/// Returns `target` without the fields that the API server, the controller and the commands have added.
pub(super) fn portable(target: &Target) -> Target {
    // When `apply` adopts an object, it removes the fields from `kubectl apply` that the manifest lacks.
    let applied =
        target.annotations().get(LAST_APPLIED_ANNOTATION).map(|it| serde_json::from_str::<Value>(it));
    let applied = applied.and_then(Result::ok).unwrap_or_default();
    let is_from_user = |key: &str| {
        let is_own = key.split_once('/').is_some_and(|(domain, _)| domain.ends_with(GROUP));
        key != LAST_APPLIED_ANNOTATION && (!is_own || applied["metadata"]["annotations"][key].is_string())
    };
    let only = |all: &BTreeMap<String, String>, is_kept: &dyn Fn(&str) -> bool| {
        let mut kept = all.clone();
        kept.retain(|key, _| is_kept(key));
        Some(kept).filter(|it| !it.is_empty())
    };
    let mut portable = Target::new(&target.name_any(), target.spec.clone());
    portable.metadata.namespace = target.namespace();
    portable.metadata.labels = only(target.labels(), &|key| key != SET_LABEL);
    portable.metadata.annotations = only(target.annotations(), &is_from_user);
    portable
}

fn manifest(target: &Target) -> Result<String, String> {
    let mut object = json!(portable(target));
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    Ok(format!("{}\n", yaml(&object)?.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::super::settings::tests::args;
    use super::*;

    const CLEAN: &str = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Target\nmetadata:\n  labels:\n    ring: canary\n  \
                         name: a\n  namespace: fleet\nspec:\n  renderRegistryRef:\n    name: charts\n";

    fn stored(labels: &Value, annotations: &Value) -> Target {
        let metadata = json!({
            "name": "a", "namespace": "fleet", "uid": "1", "finalizers": ["x"], "labels": labels, "annotations": annotations,
        });
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        serde_json::from_value(
            json!({ "metadata": metadata, "spec": spec, "status": { "bootstrapVersion": 3 } }),
        )
        .unwrap()
    }

    #[test]
    fn the_manifest_has_only_what_a_user_has_set() {
        let own = json!({ "solar.opendefense.cloud/suspend": "true", LAST_APPLIED_ANNOTATION: "{}" });
        assert_eq!(manifest(&stored(&json!({ "ring": "canary", SET_LABEL: "fleet" }), &own)).unwrap(), CLEAN);

        let labels = json!({ "a": "true", "b": "1.10", "c": "no", "d": "", "e": "007", "f": "null" });
        let by_kubectl = json!({ "solar.opendefense.cloud/allow-empty": "true" });
        let mut annotations = by_kubectl.clone();
        annotations[LAST_APPLIED_ANNOTATION] =
            json!({ "metadata": { "annotations": by_kubectl } }).to_string().into();
        let read: Value =
            serde_yaml_ng::from_str(&manifest(&stored(&labels, &annotations)).unwrap()).unwrap();
        assert_eq!([&read["metadata"]["labels"], &read["metadata"]["annotations"]], [&labels, &by_kubectl]);
    }

    #[test]
    fn a_file_is_only_replaced_if_that_loses_nothing() {
        let commented = format!("# In Kiel.\n{CLEAN}");
        let as_on_windows = format!("\u{feff}{}", CLEAN.trim_end().replace('\n', "\r\n"));
        let relabelled = CLEAN.replace("canary", "edge");
        for (text, ring, expected) in [
            ("", "canary", Ok(Some(CLEAN))),
            (CLEAN, "canary", Ok(None)),
            (&commented, "canary", Ok(None)),
            (CLEAN, "edge", Ok(Some(&*relabelled))),
            (&as_on_windows, "edge", Ok(Some(&*relabelled))),
            (&commented, "edge", Err("set ring=edge in its labels")),
            (&CLEAN.replace("fleet", "other"), "canary", Err("has no Target fleet/a")),
            ("# A comment.\n", "canary", Err("has no Target fleet/a")),
            ("a: [", "canary", Err("is not valid YAML")),
        ] {
            let (target, labels) =
                (stored(&json!({ "ring": ring }), &json!({})), args(&format!("--label=ring={ring}")));
            let file = TargetFile::parse("a.yaml".into(), text, &ObjectName::new("fleet", "a"));
            match (file.and_then(|it| it.new_text(&target, &labels)), expected) {
                (Err(error), Err(part)) => assert!(error.contains(part), "{error}"),
                (found, _) => assert_eq!(
                    found.as_ref().map(Option::as_deref).map_err(String::as_str),
                    expected,
                    "{text}"
                ),
            }
        }
    }
}
