//! Writes the Registries with their bindings, and the Targets for `plan`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use solar_core::naming::hash::hash8;

use crate::application::{Application, Content, Fate};
use crate::json::text;
use crate::output::{File, TARGETS, manifest};
use crate::releases::selector;
use crate::{LABEL, Options, names, sources};

pub(crate) const FILE: &str = "registries.yaml";

/// The spec of the Registry for each host, and the Targets that pull from it.
type Hosts = BTreeMap<String, (Value, BTreeSet<String>)>;

/// Gives each host one Registry, in which the last source wins. Names the applications whose source has other settings.
pub(crate) fn merge(all: &mut [Application<'_>], options: &Options) -> Hosts {
    let own = options.push.as_deref().map(sources::registry).unwrap_or_default();
    let mut hosts = Hosts::new();
    for application in all.iter_mut().rev().filter(|it| it.fate == Fate::Moves) {
        let Some(spec) = application.registry.clone().filter(|it| it["hostname"] != own["hostname"]) else {
            continue;
        };
        let host = text(&spec["hostname"]);
        let (merged, targets) = hosts.entry(host.to_owned()).or_default();
        for (key, value) in spec.as_object().into_iter().flatten() {
            if merged[key].is_null() {
                merged[key] = value.clone();
            } else if merged[key] != *value {
                application.note(format!(
                    "The sources on {host} share one Registry, whose {key} is {}, and not {}. Check that it works for this chart and cluster",
                    text(&merged[key]),
                    text(value)
                ));
            }
        }
        // The clusters pull a copy of a chart from a Helm repository.
        if matches!(&application.content, Some(Content::Published(chart)) if chart["name"].is_null()) {
            targets.insert(application.target.clone());
        }
    }
    hosts
}

pub(crate) fn files(hosts: Hosts, moving: &[&Application<'_>], options: &Options) -> Vec<File> {
    let (mut taken, mut documents, mut files) = (BTreeSet::new(), Vec::new(), Vec::new());
    for (host, (spec, targets)) in hosts {
        let name = names::take(&mut taken, &[host]);
        documents.push(manifest("Registry", &name, options, spec));
        if !targets.is_empty() {
            let binding = json!({ "registryRef": { "name": name }, "targetSelector": selector(&targets) });
            // A later run for other Targets must not replace it.
            let name = format!("{name}-{}", &hash8(&binding.to_string())[..6]);
            documents.push(manifest("RegistryBinding", &name, options, binding));
        }
    }
    if !documents.is_empty() {
        files.push(File::new(FILE.into(), &[], &documents));
    }
    files.extend((!moving.is_empty()).then(|| targets(moving, options)));
    files
}

fn targets(moving: &[&Application<'_>], options: &Options) -> File {
    let host = options
        .push
        .as_deref()
        .map_or_else(|| json!("registry.example.com"), |it| sources::registry(it)["hostname"].take());
    let registry = json!({ "hostname": host, "solarSecretRef": { "name": "charts" } });
    let mut documents = vec![manifest("Registry", "charts", options, registry)];
    for name in moving.iter().map(|it| &it.target).collect::<BTreeSet<_>>() {
        let mut target =
            manifest("Target", name, options, json!({ "renderRegistryRef": { "name": "charts" } }));
        target["metadata"]["labels"] = json!({ LABEL: name });
        documents.push(target);
    }
    File::new(TARGETS.into(), &["Stand-ins for `plan --targets`. Do not apply them.".to_owned()], &documents)
}
