//! Writes the Registries with their bindings, and the Targets for `plan`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::application::{Application, Content, Fate};
use crate::json::text;
use crate::output::{File, TARGETS, manifest};
use crate::releases::selector;
use crate::{LABEL, Options, names, sources};

pub(crate) const FILE: &str = "registries.yaml";

/// Names the applications whose source has other settings than the Registry that stands for all sources on its host.
pub(crate) fn note_conflicts(all: &mut [Application<'_>], options: &Options) {
    let own = options.push.as_deref().map(sources::registry).unwrap_or_default();
    let mut moving: Vec<_> = all.iter_mut().filter(|it| it.fate == Fate::Moves).collect();
    // As in `files`, the last source wins.
    let mut chosen = BTreeMap::new();
    for spec in moving.iter().filter_map(|it| it.registry.as_ref()) {
        for (key, value) in spec.as_object().into_iter().flatten() {
            chosen.insert((text(&spec["hostname"]).to_owned(), key.clone()), value.clone());
        }
    }
    for application in &mut moving {
        let Some(spec) = application.registry.clone().filter(|it| it["hostname"] != own["hostname"]) else {
            continue;
        };
        let host = text(&spec["hostname"]);
        for (key, value) in spec.as_object().into_iter().flatten() {
            let chosen = &chosen[&(host.to_owned(), key.clone())];
            if chosen != value {
                application.note(format!(
                    "The sources on {host} share one Registry, whose {key} is {}, and not {}. Check that it works for this chart and cluster",
                    text(chosen),
                    text(value)
                ));
            }
        }
    }
}

pub(crate) fn files(moving: &[&Application<'_>], options: &Options) -> Vec<File> {
    let own = options.push.as_deref().map(sources::registry).unwrap_or_default();
    let mut hosts = BTreeMap::<_, (Value, BTreeSet<&String>)>::new();
    let mut comments = BTreeSet::new();
    for application in moving {
        let Some(spec) = application.registry.as_ref().filter(|it| it["hostname"] != own["hostname"]) else {
            continue;
        };
        let host = text(&spec["hostname"]);
        let (merged, targets) = hosts.entry(host).or_insert_with(|| (json!({}), BTreeSet::new()));
        for (key, value) in spec.as_object().into_iter().flatten() {
            if merged.get(key).is_some_and(|it| it != value) {
                comments
                    .insert(format!("The sources on {host} differ in {key}. Choose one for all clusters."));
            }
            merged[key] = value.clone();
        }
        // The clusters pull a copy of a chart from a Helm repository.
        if matches!(&application.content, Some(Content::Published(chart)) if chart["name"].is_null()) {
            targets.insert(&application.target);
        }
    }
    let (mut taken, mut documents, mut files) = (BTreeSet::new(), Vec::new(), Vec::new());
    for (host, (spec, targets)) in hosts {
        let name = names::take(&mut taken, &[host.to_owned()]);
        documents.push(manifest("Registry", &name, options, spec));
        if !targets.is_empty() {
            let binding = json!({ "registryRef": { "name": name }, "targetSelector": selector(targets) });
            // A later run for other Targets must not replace it.
            let name = format!("{name}-{}", &names::digest(&binding.to_string())[..6]);
            documents.push(manifest("RegistryBinding", &name, options, binding));
        }
    }
    if !documents.is_empty() {
        files.push(File::new(FILE.into(), &Vec::from_iter(comments), &documents));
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
