//! Writes the Releases of each application. Clusters only share one that has stages, so that no edit reaches them all at once.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::application::{Application, Content};
use crate::checkout::relative;
use crate::defaults::Defaults;
use crate::earlier::Earlier;
use crate::json::{fields, is_set, put};
use crate::output::{ASIDE, File, manifest};
use crate::report::Entries;
use crate::{LABEL, Options, names, values};

/// The most entries of `spec.overrides`. `build` may make one of each values file.
const MAX_OVERRIDES: usize = 64;

type Members<'a> = Vec<&'a Application<'a>>;

/// The Releases of all applications.
#[derive(Default)]
pub(crate) struct Releases {
    /// One file for each application, and its overlays.
    pub files: Vec<File>,
    /// The names of the Releases for the applications that move, by unique name.
    pub names: BTreeMap<String, Vec<String>>,
    /// The Releases that `--canary` does not protect, by the reason.
    pub without_canary: Entries,
    /// The Releases whose clusters share what they may have set separately.
    pub shared: Entries,
}

/// Which clusters of an application may share a Release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merging<'a> {
    Never,
    /// Only the Release for this Target gets a stage.
    WithCanary(&'a str),
    Always,
}

impl<'a> Merging<'a> {
    pub fn of(options: &'a Options, defaults: &Defaults) -> Self {
        let canary = options.canary.as_deref().map_or(Self::Never, Self::WithCanary);
        if defaults.has_stages() { Self::Always } else { canary }
    }
}

/// What lies around the Releases.
pub(crate) struct Setting<'a> {
    pub options: &'a Options,
    pub defaults: &'a Defaults,
    pub earlier: &'a Earlier,
    pub merging: Merging<'a>,
}

/// Returns the Releases of the `moving` applications, and the drafts of those that are set `aside`.
pub(crate) fn files<'a>(
    moving: &[&'a Application<'a>],
    aside: &[&'a Application<'a>],
    setting: &Setting<'_>,
) -> Releases {
    // A Release of an earlier move keeps its name and its clusters.
    let mut named = setting.earlier.releases.clone();
    let mut taken: BTreeSet<_> =
        moving.iter().chain(aside).map(|it| &it.name).chain(&setting.earlier.names).cloned().collect();
    let (mut releases, options) = (Releases::default(), setting.options);
    for (folder, applications) in [("releases", moving), (ASIDE, aside)] {
        for (unique, mut members) in solar_build::grouped(applications.iter().map(|it| (&it.name, *it))) {
            members.sort_by_key(|it| &it.target);
            let (mut documents, mut first) = (Vec::new(), None);
            let mut groups = groups(&members, setting.merging);
            // The Release with the canary gets the plain name.
            groups.sort_by_key(|all| !all.iter().any(|it| Some(&it.target) == options.canary.as_ref()));
            for group in groups {
                let name = if named.insert(unique.clone()) {
                    unique.clone()
                } else {
                    names::take(&mut taken, &[format!("{unique}-{}", group[0].target)])
                };
                let spec = spec(&group, Path::new(folder), &name, setting, &mut releases.files);
                documents.push(manifest("Release", &name, options, spec));
                if folder != ASIDE {
                    releases.names.entry(unique.clone()).or_default().push(name.clone());
                    if let Some(why) =
                        options.canary.as_ref().and_then(|it| lacks_canary(&group, &members, it))
                    {
                        releases.without_canary.entry(why).or_default().insert(name.clone());
                    }
                    if let Some(what) = shared(&group) {
                        releases.shared.entry(what.to_owned()).or_default().insert(name.clone());
                    }
                }
                first.get_or_insert(name);
            }
            let path = Path::new(folder).join(format!("{}.yaml", first.unwrap_or_default()));
            releases.files.push(File::new(path, &comments(&members), &documents));
        }
    }
    releases
}

/// Returns what the clusters of `group` now have in common, although they may only have had it equal by chance.
fn shared(group: &[&Application<'_>]) -> Option<&'static str> {
    let mut repeated =
        (1..group.len()).filter(|at| group[..*at].iter().any(|it| it.content == group[*at].content));
    repeated.find_map(|at| match group[at].content {
        Some(Content::Published(_)) => {
            Some("Their clusters now share the chart version. A new one reaches them all, stage by stage")
        }
        Some(Content::Overlay(_)) => {
            Some("Their clusters now share an overlay. Its images and patches reach them all, stage by stage")
        }
        _ => None,
    })
}

/// Returns why the Release for `group` does not run on `canary`. `members` are all clusters of its application.
fn lacks_canary(group: &[&Application<'_>], members: &[&Application<'_>], canary: &str) -> Option<String> {
    if group.iter().any(|it| it.target == canary) {
        return None;
    }
    let Some(tried) = members.iter().find(|it| it.target == canary) else {
        return Some(format!("They do not run on {canary}. Give them `rollout.stages`"));
    };
    let (own, other) = (fields(&group[0].spec), fields(&tried.spec));
    let differing = own.iter().chain(&other).filter(|it| !own.contains(it) || !other.contains(it));
    let mut differing: BTreeSet<_> = differing.map(|it| it.0.as_str()).collect();
    match (&group[0].content, &tried.content) {
        (own, other) if own == other || can_be_variant(group[0]) && can_be_variant(tried) => {}
        (Some(Content::Published(own)), Some(Content::Published(other)))
            if own["url"] == other["url"] && own["name"] == other["name"] =>
        {
            differing.insert("chart.version");
        }
        _ if group[0].folder.is_some() && tried.folder.is_some() => {
            return Some(format!(
                "Their folder differs from that of {canary}, and folders with CRDs cannot be variants. Give the CRDs a Release of their own"
            ));
        }
        _ => drop(differing.insert("chart")),
    }
    Some(if differing.is_empty() {
        format!("The Release for {canary} has no room for further overrides. Give them `rollout.stages`")
    } else {
        let fields = Vec::from_iter(differing).join(", ");
        format!(
            "They differ from the Release for {canary} in {fields}. Make that equal and merge them, or give them `rollout.stages`"
        )
    })
}

fn comments(members: &[&Application<'_>]) -> Vec<String> {
    let origins: BTreeSet<_> = members.iter().map(|it| format!("From {}.", it.object.title())).collect();
    let obstacles: BTreeSet<_> =
        members.iter().flat_map(|it| &it.obstacles).map(|it| format!("TO DO: {it}.")).collect();
    let notes: BTreeSet<_> = members.iter().flat_map(|it| &it.notes).map(|it| format!("{it}.")).collect();
    origins.into_iter().chain(obstacles).chain(notes).collect()
}

/// Returns the members of each Release.
fn groups<'a>(members: &[&'a Application<'a>], merging: Merging<'_>) -> Vec<Members<'a>> {
    let together = match merging {
        Merging::Always => return compatible(members),
        Merging::WithCanary(canary) => {
            compatible(members).into_iter().find(|all| all.iter().any(|it| it.target == canary))
        }
        Merging::Never => None,
    };
    let alone =
        members.iter().filter(|it| !together.iter().flatten().any(|other| std::ptr::eq(**it, *other)));
    together.iter().cloned().chain(alone.map(|it| vec![*it])).collect()
}

/// Returns the members that one Release can describe.
fn compatible<'a>(members: &[&'a Application<'a>]) -> Vec<Members<'a>> {
    // Each group has its members, and one of them for each override.
    let mut groups: Vec<(Members<'_>, Members<'_>)> = Vec::new();
    for member in members.iter().copied() {
        let is_alike = |it: &&Application<'_>| {
            (it.provenance.source, &it.values, &it.values_files, &it.content)
                == (member.provenance.source, &member.values, &member.values_files, &member.content)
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
    setting: &Setting<'_>,
    files: &mut Vec<File>,
) -> Value {
    let Setting { options, defaults, .. } = setting;
    let (mut spec, here) = (group[0].spec.clone(), options.output.join(folder));
    spec["uniqueName"] = json!(group[0].name);
    put(&mut spec, "defaults", (defaults.spec["defaults"] != "Safe").then_some("Safe"));
    spec["deletionPolicy"] = json!("Keep");
    spec["targetSelector"] = selector(group.iter().map(|it| &it.target));
    if let Some(canary) = &options.canary
        && !defaults.has_stages()
        && group.iter().any(|it| it.target == *canary)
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
    // Values from separate files stay separate, so that an edit for one cluster does not reach the others.
    let provenance = &group[0].provenance;
    let is_mixed = group.iter().any(|it| it.provenance.source != provenance.source);
    let candidates: Vec<_> = own.iter().chain(provenance.common.as_deref().filter(|_| is_mixed)).collect();
    let shared = if has_own_files { json!({}) } else { values::shared(&candidates) };
    let mut overrides: Vec<(Value, usize, Vec<&String>)> = Vec::new();
    for (member, values) in group.iter().zip(own) {
        let (mut entry, source) = (json!({}), member.provenance.source);
        put(&mut entry, "valuesFiles", paths(&member.values_files[common..]));
        put(&mut entry, "values", values::rest(values, &shared));
        match overrides.iter_mut().find(|it| it.1 == source && it.0 == entry) {
            Some((.., targets)) => targets.push(&member.target),
            None => overrides.push((entry, source, vec![&member.target])),
        }
    }
    let finish = |(mut entry, _, targets): (Value, usize, Vec<&String>)| {
        entry["targetSelector"] = selector(targets);
        entry
    };
    put(spec, "valuesFiles", paths(&first[..common]));
    put(spec, "values", shared);
    put(spec, "overrides", overrides.into_iter().filter(|it| is_set(&it.0)).map(finish).collect::<Vec<_>>());
}
