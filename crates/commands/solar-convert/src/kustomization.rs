//! Translates a Kustomization of Flux.

use std::rc::Rc;

use serde_json::{Value, json};
use solar_input::documents;

use crate::application::{Application, Content, Fate, Kind, Origin};
use crate::checkout::Checkouts;
use crate::generated::has_hash;
use crate::input::SOURCE;
use crate::json::{is_set, items, put, text, text_or};
use crate::scan::{Entry, Reader, Scan, Sign};
use crate::{fields, metadata, overlay, sources, variables, waiting};

/// The kinds of sources that a Release delivers even where it leaves out the applications beside them.
pub(crate) const DELIVERED_SOURCES: [&str; 2] = ["GitRepository", "Bucket"];

pub(crate) fn translate(application: &mut Application<'_>, checkouts: &Checkouts<'_>) {
    let object = application.object;
    let spec = &object.spec;
    fields::check(application, fields::KUSTOMIZATION, spec, "");
    application.translate_flux_settings();
    settings(application);
    content(application, checkouts);
    let is_flux = |it: &Entry| {
        it.kind == "Deployment"
            && ["source-controller", "kustomize-controller", "helm-controller"].contains(&&*it.name)
            || it.installer() == Some(Kind::Kustomization)
                && it.name == object.name
                && it.namespace == object.namespace
    };
    if application.entries.iter().any(is_flux) || object.has_key("fluxcd.controlplane.io/name") {
        application.fate = Fate::IsFlux;
    }
}

fn settings(application: &mut Application<'_>) {
    let object = application.object;
    let spec = &object.spec;
    // Without the field, each object names its namespace. Then this one only gets the record of Helm.
    let namespace = text_or(&spec["targetNamespace"], &object.namespace);
    application.spec["targetNamespace"] = json!(namespace);
    application.helm("storageNamespace", namespace);
    application.helm("takeOwnership", true);
    let mut drift = json!({ "mode": "enabled" });
    put(&mut drift, "ignore", spec["ignore"].clone());
    application.helm("driftDetection", drift);
    if spec["prune"] != true {
        application.helm("keep", ["*"]);
    }
    waiting::kustomization(application);
    let variables = &spec["postBuild"]["substitute"];
    let substitutes = is_set(variables)
        || is_set(&spec["postBuild"]["substituteFrom"])
        || spec["postBuild"]["substituteStrategy"] == "Always";
    application.spec["chart"]["variableSyntax"] = json!(if substitutes { "Flux" } else { "Plain" });
    put(&mut application.values, "variables", variables.as_object().cloned().unwrap_or_default());
    if is_set(&spec["decryption"]) {
        let mut decryption = json!({});
        put(&mut decryption, "secretRef", spec["decryption"]["secretRef"].clone());
        let is_needed =
            application.entries.is_empty() || application.entries.iter().any(|it| it.kind == "Secret");
        if is_needed && let Some(name) = decryption["secretRef"]["name"].as_str() {
            application.needs_in_flux_namespace(&format!("the Secret {name} with the keys"));
        }
        application.spec["decryption"] = decryption;
    }
}

/// Names the rules with which a Kustomization that is deleted has judged the objects of its children.
pub(crate) fn note_lost_health_rules(all: &mut [Application<'_>]) {
    for at in 0..all.len() {
        let object = all[at].object;
        if !all[at].fate.goes() {
            continue;
        }
        let is_named = |kind: &&str| items(&object.spec["healthChecks"]).iter().any(|it| it["kind"] == *kind);
        for kind in
            items(&object.spec["healthCheckExprs"]).iter().map(|it| text(&it["kind"])).filter(is_named)
        {
            for child in all[at].children.clone() {
                all[child].note(format!(
                    "{} no longer judges its {kind}, if it has one. Copy that rule to `helm.healthCheckExprs`",
                    object.title()
                ));
            }
        }
    }
}

fn content(application: &mut Application<'_>, checkouts: &Checkouts<'_>) {
    let object = application.object;
    let spec = &object.spec;
    let Some(root) = sources::root(application, checkouts, &object.namespace, &spec["sourceRef"]) else {
        return;
    };
    let Some(folder) = application.or_aside(checkouts.folder(&root, text(&spec["path"]))) else { return };
    application.origin = Some(Origin { root: root.clone(), folder: folder.clone() });
    let components = overlay::components(application, checkouts, (&root, &folder), spec);
    let scan = checkouts.scan(&root, &folder, Reader::Flux, &components);
    if application.entries.is_empty() {
        application.entries = Rc::clone(&scan.entries);
    }
    let mut added = json!({});
    put(&mut added, "namespace", spec["targetNamespace"].clone());
    for key in ["namePrefix", "nameSuffix", "images", "buildMetadata"] {
        put(&mut added, key, spec[key].clone());
    }
    let removed = removed_kinds(application);
    let mut patches = overlay::flux_patches(spec);
    patches.retain(|it| !removed.iter().any(|(_, kind)| patched_kind(it) == **kind));
    for (group, kind) in &removed {
        let patch = format!("$patch: delete\napiVersion: {group}/v1\nkind: {kind}\nmetadata:\n  name: any\n");
        patches.push(json!({ "patch": patch, "target": { "group": group, "kind": kind } }));
    }
    put(&mut added, "patches", patches);
    if application.spec["chart"]["variableSyntax"] == "Flux" {
        check_variables(application, &scan, &added);
    }
    put(&mut added, "transformers", metadata::transformers(&spec["commonMetadata"]));
    note_renamed_secrets(application, &scan);
    if !removed.is_empty() {
        application.release_notes.push("Its overlay leaves out the applications that it has created, and the sources of their charts. Those sources stay on the cluster");
    }
    let is_removed = |it: &Entry| removed.iter().any(|(group, kind)| (group, kind) == (&it.group, &it.kind));
    overlay::set_content(application, &folder, &scan, added, components, is_removed);
    if scan.kustomization.is_null() {
        let is_listed = matches!(application.content, Some(Content::Overlay(_)));
        if sources::has_ignore_rules(application, &spec["sourceRef"])
            || is_listed && scan.has(Sign::SourceIgnore)
        {
            application.set_aside("Its source ignores files, which may be in this folder. Add a kustomization that lists the others");
        } else if scan.has(Sign::SourceIgnore) {
            application.spec["chart"]["ignoreFiles"] = json!([".sourceignore"]);
        }
    }
    if scan.has(Sign::HelmHook) {
        application.set_aside("An object with the annotation helm.sh/hook would become a hook, which Helm deletes and creates again. Remove the annotation");
    }
    application.scan = Some(scan);
}

/// Names the variables that a Release would not replace as Flux does. `added` has the fields of the overlay.
fn check_variables(application: &mut Application<'_>, scan: &Scan, added: &Value) {
    for name in &scan.definitions_with_variables {
        application.set_aside(format!(
            "The CRD {name} has a variable, which a Release does not replace. Write its result there"
        ));
    }
    let common = application.object.spec["commonMetadata"].to_string();
    if ["${", "$$", variables::OPT_OUT].iter().any(|it| common.contains(it)) {
        application.set_aside(
            "spec.commonMetadata: Flux sets it after the variables, and an overlay before them. Move what concerns variables into the manifests",
        );
    }
    let settings = &application.object.spec["postBuild"];
    if is_set(&settings["substituteFrom"]) {
        return;
    }
    let patched = variables::required(&added.to_string());
    for name in scan.variables.iter().chain(&patched).filter(|it| settings["substitute"][*it].is_null()) {
        application.values["variables"][name] = json!("");
        application.note(format!(
            "The variable {name} has no value, so Flux has left it empty. `values.variables` does the same"
        ));
    }
}

/// Names the generated Secrets whose hash changes, because Flux has hashed the decrypted file, and `build` has no key.
fn note_renamed_secrets(application: &mut Application<'_>, scan: &Scan) {
    if application.spec["decryption"].is_null() {
        return;
    }
    for name in &scan.encrypted_generators {
        // Another kustomization may have turned the hash off, or have removed the Secret.
        let is_hashed = |it: &Entry| it.kind == "Secret" && it.name.contains(name) && has_hash(&it.name);
        if Rc::ptr_eq(&application.entries, &scan.entries) || application.entries.iter().any(is_hashed) {
            application.note(format!(
                "The generated Secret {name} gets another hash in its name, so Pods that use it restart. The old Secret stays: delete it afterwards"
            ));
        }
    }
}

/// Returns the kind that the target of a patch names, or else the patch itself.
fn patched_kind(patch: &Value) -> Value {
    match documents(text(&patch["patch"])).as_deref() {
        Ok([only]) if patch["target"].is_null() => only["kind"].clone(),
        _ => patch["target"]["kind"].clone(),
    }
}

/// Returns the groups and kinds that the Release must not deliver, because other Releases take their place.
fn removed_kinds(application: &Application<'_>) -> Vec<(String, String)> {
    if !application.entries.iter().any(|it| it.installer().is_some()) {
        return Vec::new();
    }
    let is_removed = |it: &&Entry| {
        it.installer().is_some() || it.group == SOURCE && !DELIVERED_SOURCES.contains(&&*it.kind)
    };
    let mut kinds: Vec<_> =
        application.entries.iter().filter(is_removed).map(|it| (it.group.clone(), it.kind.clone())).collect();
    kinds.sort();
    kinds.dedup();
    kinds
}
