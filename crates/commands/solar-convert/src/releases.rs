//! Merges the clusters of each application into as few Releases as possible.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::application::{Application, Content};
use crate::checkout::relative;
use crate::json::{is_set, put};
use crate::output::{ASIDE, File, manifest};
use crate::{LABEL, Options, names, values};

/// The most entries of `spec.overrides`. `build` may make one of each values file.
const MAX_OVERRIDES: usize = 64;

type Members<'a> = Vec<&'a Application<'a>>;

/// Returns one file for each application with its overlays, and the names of the Releases for the `moving` applications.
pub(crate) fn files<'a>(
    moving: &[&'a Application<'a>],
    aside: &[&'a Application<'a>],
    options: &Options,
) -> (Vec<File>, Vec<String>) {
    let mut taken: BTreeSet<_> = moving.iter().chain(aside).map(|it| it.name.clone()).collect();
    let (mut files, mut named, mut releases) = (Vec::new(), BTreeSet::new(), Vec::new());
    for (folder, applications) in [("releases", moving), (ASIDE, aside)] {
        let mut by_name = BTreeMap::<_, Members<'_>>::new();
        for application in applications {
            by_name.entry(&application.name).or_default().push(application);
        }
        for (unique, mut members) in by_name {
            members.sort_by_key(|it| &it.target);
            let (mut documents, mut first) = (Vec::new(), None);
            for group in groups(&members) {
                let name = if named.insert(unique) {
                    unique.clone()
                } else {
                    names::take(&mut taken, &[format!("{unique}-{}", group[0].target)])
                };
                documents.push(manifest(
                    "Release",
                    &name,
                    options,
                    spec(&group, Path::new(folder), &name, options, &mut files),
                ));
                releases.extend((folder != ASIDE).then(|| name.clone()));
                first.get_or_insert(name);
            }
            let path = Path::new(folder).join(format!("{}.yaml", first.unwrap_or_default()));
            files.push(File::new(path, &comments(&members), &documents));
        }
    }
    (files, releases)
}

fn comments(members: &[&Application<'_>]) -> Vec<String> {
    let origins: BTreeSet<_> = members.iter().map(|it| format!("From {}.", it.object.title())).collect();
    let obstacles: BTreeSet<_> =
        members.iter().flat_map(|it| &it.obstacles).map(|it| format!("TO DO: {it}.")).collect();
    let notes: BTreeSet<_> = members.iter().flat_map(|it| &it.notes).map(|it| format!("{it}.")).collect();
    origins.into_iter().chain(obstacles).chain(notes).collect()
}

/// Returns the members that can share a Release.
fn groups<'a>(members: &[&'a Application<'a>]) -> Vec<Members<'a>> {
    // Each group has its members, and one of them for each override.
    let mut groups: Vec<(Members<'_>, Members<'_>)> = Vec::new();
    for member in members.iter().copied() {
        let is_alike = |it: &&Application<'_>| {
            (&it.values, &it.values_files, &it.content)
                == (&member.values, &member.values_files, &member.content)
        };
        let fits = |(all, distinct): &(Members<'_>, Members<'_>)| {
            let same_chart =
                all[0].content == member.content || can_be_variant(all[0]) && can_be_variant(member);
            let overrides: usize = distinct.iter().chain([&member]).map(|it| 1 + it.values_files.len()).sum();
            same_chart
                && all[0].spec == member.spec
                && (overrides <= MAX_OVERRIDES || distinct.iter().any(is_alike))
        };
        let at = groups.iter().position(fits).unwrap_or(groups.len());
        groups.resize_with(groups.len().max(at + 1), Default::default);
        let (all, distinct) = &mut groups[at];
        all.push(member);
        if !distinct.iter().any(is_alike) {
            distinct.push(member);
        }
    }
    groups.into_iter().map(|it| it.0).collect()
}

/// All variants of a chart must have the same CRDs, so a folder with any is none.
fn can_be_variant(application: &Application<'_>) -> bool {
    matches!(application.content, Some(Content::Manifests(_) | Content::Overlay(_)))
        && !application.entries.iter().any(|it| it.kind == "CustomResourceDefinition")
}

pub(crate) fn selector<'a>(targets: impl IntoIterator<Item = &'a String>) -> Value {
    match &Vec::from_iter(BTreeSet::from_iter(targets))[..] {
        [only] => json!({ "matchLabels": { LABEL: only } }),
        all => json!({ "matchExpressions": [{ "key": LABEL, "operator": "In", "values": all }] }),
    }
}

/// Returns the spec of the Release `name`, whose file lies in `folder` of the output. Adds its overlays to `files`.
fn spec(
    group: &[&Application<'_>],
    folder: &Path,
    name: &str,
    options: &Options,
    files: &mut Vec<File>,
) -> Value {
    let (mut spec, here) = (group[0].spec.clone(), options.output.join(folder));
    spec["uniqueName"] = json!(group[0].name);
    spec["defaults"] = json!("Safe");
    spec["deletionPolicy"] = json!("Keep");
    spec["targetSelector"] = selector(group.iter().map(|it| &it.target));
    if let Some(canary) =
        options.canary.as_ref().filter(|canary| group.iter().any(|it| it.target == **canary))
    {
        spec["rollout"] = json!({ "stages": [{ "name": "canary", "targetSelector": selector([canary]) }] });
    }
    // Each variant is named after its first Target.
    let first_with = |it: &Application<'_>| {
        group.iter().find(|other| other.content == it.content).map_or("", |it| &*it.target)
    };
    let variants: Vec<_> = group.iter().map(|it| first_with(it)).collect();
    let has_variants = variants.iter().any(|it| *it != variants[0]);
    let mut folders = BTreeMap::new();
    for (member, variant) in group.iter().zip(&variants).filter(|(it, variant)| it.target == **variant) {
        match &member.content {
            Some(Content::Published(chart)) => spec["chart"] = chart.clone(),
            Some(Content::Chart(path) | Content::Manifests(path)) => {
                folders.insert(*variant, path.clone());
            }
            Some(Content::Overlay(overlay)) => {
                let path = if has_variants { folder.join(name).join(variant) } else { folder.join(name) };
                let absolute = options.output.join(&path);
                files.push(File::new(path.join("kustomization.yaml"), &[], &[overlay.document(&absolute)]));
                folders.insert(*variant, absolute);
            }
            None => {}
        }
    }
    if let Some(base) = folders
        .values()
        .next()
        .and_then(|first| first.ancestors().find(|it| folders.values().all(|path| path.starts_with(it))))
    {
        spec["chart"]["url"] = json!(format!("file://{}", relative(&here, base)));
        if has_variants {
            spec["chart"]["variants"] =
                folders.iter().map(|(name, path)| (*name, relative(base, path))).collect();
        }
    }
    let mut own: Vec<_> = group.iter().map(|it| it.values.clone()).collect();
    for (values, variant) in own.iter_mut().zip(variants).filter(|_| has_variants) {
        values["variant"] = json!(variant);
    }
    add_values(&mut spec, group, &own, &here);
    spec
}

/// Adds `own`, the values of each member, and their files. Paths start at `here`.
fn add_values(spec: &mut Value, group: &[&Application<'_>], own: &[Value], here: &Path) {
    let first = &group[0].values_files;
    let common = (0..first.len())
        .take_while(|at| group.iter().all(|it| it.values_files.get(*at) == first.get(*at)))
        .count();
    let paths = |files: &[PathBuf]| files.iter().map(|it| relative(here, it)).collect::<Vec<_>>();
    // Values win over all files, so they cannot be shared below the files of an override.
    let has_own_files = group.iter().any(|it| it.values_files.len() > common);
    let shared = if has_own_files { json!({}) } else { values::shared(&own.iter().collect::<Vec<_>>()) };
    let mut overrides: Vec<(Value, Vec<&String>)> = Vec::new();
    for (member, values) in group.iter().zip(own) {
        let mut entry = json!({});
        put(&mut entry, "valuesFiles", paths(&member.values_files[common..]));
        put(&mut entry, "values", values::rest(values, &shared));
        match overrides.iter_mut().find(|it| it.0 == entry) {
            Some((_, targets)) => targets.push(&member.target),
            None => overrides.push((entry, vec![&member.target])),
        }
    }
    let finish = |(mut entry, targets): (Value, Vec<&String>)| {
        entry["targetSelector"] = selector(targets);
        entry
    };
    put(spec, "valuesFiles", paths(&first[..common]));
    put(spec, "values", shared);
    put(spec, "overrides", overrides.into_iter().filter(|it| is_set(&it.0)).map(finish).collect::<Vec<_>>());
}
