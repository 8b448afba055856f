//! Finds the values that clusters share by design. Others are only equal by chance, as a tag is right after its promotion.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde_json::{Value, json};
use solar_input::documents;

use crate::application::{Application, Fate, Kind};
use crate::family::ancestors;
use crate::json::{is_set, items, text};
use crate::snapshot::generators;
use crate::{Disk, argo, values};

/// Where the values of an application have come from.
#[derive(Debug, Default)]
pub(crate) struct Provenance {
    /// Is equal for the clusters of one application whose values all come from the same files.
    pub source: usize,
    /// The values from the files that all its clusters read. It is only set if their sources differ.
    pub common: Option<Rc<Value>>,
}

/// Sets each `provenance`.
pub(crate) fn trace(all: &mut [Application<'_>], disk: &dyn Disk) {
    let written = all.iter().enumerate().filter(|it| matches!(it.1.fate, Fate::Moves | Fate::SetAside));
    let by_name = solar_build::grouped(written.map(|(at, it)| (it.name.clone(), at)));
    let mut files = Files { disk, read: BTreeMap::new() };
    for members in by_name.into_values() {
        let mut numbers = BTreeMap::new();
        let number = |at: &usize| {
            let next = numbers.len() + 1;
            *numbers.entry(source(all, *at)).or_insert(next)
        };
        let sources: Vec<_> = members.iter().map(number).collect();
        if numbers.len() < 2 {
            continue;
        }
        let common = Rc::new(common(all, &members, &mut files));
        for (at, source) in members.into_iter().zip(sources) {
            // Without values of its own, it needs no override of its own.
            let source = if all[at].values == *common { 0 } else { source };
            all[at].provenance = Provenance { source, common: Some(Rc::clone(&common)) };
        }
    }
}

/// Returns a text that is equal for two applications if their parents make them from the same input.
fn source(all: &[Application<'_>], at: usize) -> BTreeSet<String> {
    let describe = |it: usize| {
        let (parent, spec) = (&all[it], &all[it].object.spec);
        let reads_cluster = is_set(&spec["postBuild"]["substituteFrom"]) || is_set(&spec["valuesFrom"]);
        let reads_files = generators(spec).iter().any(|it| it.0 == "git" && is_set(&it.1["files"]));
        let target = (reads_cluster || reads_files).then_some(&all[at].target);
        let files: Vec<_> = parent.values_files.iter().map(|it| it.to_string_lossy()).collect();
        json!([parent.kind as u8, spec, files, target]).to_string()
    };
    let files = declaring_files(all, at).into_iter().map(|it| it.to_string_lossy().into_owned());
    ancestors(all, at).into_iter().map(describe).chain(files).collect()
}

/// Returns the files in which the parents of `at` declare or patch it.
pub(crate) fn declaring_files<'a>(all: &'a [Application<'_>], at: usize) -> BTreeSet<&'a PathBuf> {
    all[at].parents.iter().flat_map(|it| all[*it].files_of(all[at].object)).collect()
}

/// Returns the values that a file or a template for all `members` spells out, and that no other file sets again.
fn common(all: &[Application<'_>], members: &[usize], files: &mut Files<'_>) -> Value {
    let own: Vec<_> = members.iter().map(|it| declaring_files(all, *it)).collect();
    let (mut for_all, mut for_some) = (Vec::new(), Vec::new());
    for (at, paths) in members.iter().zip(&own) {
        for path in paths {
            if own.iter().any(|it| !it.contains(path)) {
                for_some.extend(files.values(path, &all[*at]));
            } else if *at == members[0] {
                for_all.extend(files.values(path, &all[*at]));
            }
        }
    }
    let template = |at: &usize| {
        let set = all[*at].parents.iter().map(|it| &all[*it]).find(|it| it.kind == Kind::ApplicationSet)?;
        Some((set.object, declaring_files(all, *all[*at].parents.first()?)))
    };
    if let Some((set, paths)) = template(&members[0]) {
        let is_same = |at: &usize| {
            template(at).is_some_and(|it| it.0.spec["template"] == set.spec["template"] && it.1 == paths)
        };
        for_all.extend(members.iter().all(is_same).then(|| written_values(&set.spec["template"]["spec"])));
    }
    let running = values::shared(&members.iter().map(|it| &all[*it].values).collect::<Vec<_>>());
    let mut found = json!({});
    for written in &for_all {
        values::add(&mut found, values::shared(&[&running, written]));
    }
    for written in &for_some {
        values::remove(&mut found, written);
    }
    found
}

/// Returns the values in the spec of a HelmRelease, a Kustomization or an Application, as a Release has them.
fn written_values(spec: &Value) -> Value {
    let mut found = json!({});
    values::add(&mut found, spec["values"].clone());
    crate::json::put(&mut found, "variables", spec["postBuild"]["substitute"].clone());
    for helm in argo::sources(spec).iter().map(|it| &it["helm"]) {
        values::add(&mut found, helm["valuesObject"].clone());
        for written in documents(text(&helm["values"])).unwrap_or_default() {
            values::add(&mut found, written);
        }
    }
    found
}

/// Parses each file once.
struct Files<'a> {
    disk: &'a dyn Disk,
    read: BTreeMap<PathBuf, Vec<Value>>,
}

impl Files<'_> {
    /// Returns the values that `file` gives `application`, for each of its documents.
    fn values(&mut self, file: &Path, application: &Application<'_>) -> Vec<Value> {
        let read = || documents(&self.disk.text(file).unwrap_or_default()).unwrap_or_default();
        let found = self.read.entry(file.to_owned()).or_insert_with(read);
        let object = application.object;
        let manifests = found.iter().flat_map(|it| items(&it["items"]).iter().chain([it]));
        let own = manifests.filter(|it| it["kind"] == object.kind && it["metadata"]["name"] == object.name);
        own.map(|it| written_values(&it["spec"])).collect()
    }
}
