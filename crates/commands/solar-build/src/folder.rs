//! Makes the chart of one folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_api::HealthCheck;
use solar_render::folder::{self as chart, Content, Files, Resources};

use crate::context::Context;
use crate::parallel::lock;
use crate::reads::Search;
use crate::root::is_hidden;
use crate::unbuilt::{Unbuilt, faults};
use crate::variables::{Syntax, Variables};
use crate::{Package, annotations, helm, ignore, kustomize, objects, parallel, patches, sops};

/// What a folder contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Chart,
    Kustomization,
    Manifests,
}

impl Kind {
    pub fn of(folder: &Path) -> Self {
        if folder.join(helm::CHART_YAML).symlink_metadata().is_ok() {
            Self::Chart
        } else if kustomize::file_in(folder).is_some() {
            Self::Kustomization
        } else {
            Self::Manifests
        }
    }
}

/// All that decides a chart, besides the files. Releases with the same recipe share one build.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Recipe {
    pub folder: PathBuf,
    pub ignored: ignore::Lists,
    /// `None` for a folder with Chart.yaml.
    pub objects: Option<Objects>,
}

/// How manifests or kustomizations become a chart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Objects {
    pub variants: Option<BTreeMap<String, PathBuf>>,
    /// The name of the chart.
    pub name: String,
    /// The namespace of objects that name none, if it is known.
    pub namespace: String,
    pub variables: Variables,
    /// `spec.helm.patches` as JSON, if they move from the Release into the chart.
    pub patches: Option<String>,
    /// Whether the Release has `spec.decryption`.
    pub has_key: bool,
    /// Whether the Release has a rule for the health of ExternalSecrets.
    pub judges_external_secrets: bool,
    /// The value of `spec.restartOnConfig`.
    pub restarts_on_config: bool,
}

impl Recipe {
    /// Returns the chart, or all errors.
    pub fn build(&self, context: &Context<'_>) -> Result<Package, Vec<Unbuilt>> {
        let Self { folder, ignored, objects } = self;
        let shown = context.root.show(folder);
        let in_folder = |why: String| vec![Unbuilt::Faulty(why).at(&shown)];
        let variants = objects.iter().flat_map(|it| &it.variants).flat_map(BTreeMap::values);
        variants.chain([folder]).for_each(|it| warn_of_overrides(context, it));
        let files = match objects {
            None => helm::files(context, folder, ignored)?,
            Some(recipe @ Objects { variants, name, variables, restarts_on_config, .. }) => {
                let read = |folder: &Path| resources(context, folder, ignored, recipe);
                let content = match variants {
                    None => Content::Same(read(folder)?),
                    Some(variants) => Content::Variants(each_variant(variants, read)?),
                };
                let files = match variables.syntax {
                    Syntax::Flux => chart::of_manifests_with_flux_syntax(name, content),
                    Syntax::Plain | Syntax::Unset => chart::of_manifests(name, content, &variables.listed),
                };
                let mut files = files.map_err(|error| in_folder(error.to_string()))?;
                if *restarts_on_config {
                    chart::add_checksums(&mut files);
                }
                files
            }
        };
        let package = pack(files).map_err(in_folder)?;
        if let Some(warning) = &package.size_warning {
            context.warn(format!("{shown}: {warning}"));
        }
        Ok(package)
    }
}

/// Warns of the files with which Argo CD overrides the images and values of `folder`.
fn warn_of_overrides(context: &Context<'_>, folder: &Path) {
    for file in context.root.children(folder).unwrap_or_default() {
        if file.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b".argocd-source")) {
            let shown = context.root.show(&file);
            context.warn(format!(
                "{shown} has no effect: move its parameters to the Release or the kustomization"
            ));
        }
    }
}

fn pack(files: Files) -> Result<Package, String> {
    let text = files.get(helm::CHART_YAML).map(|it| String::from_utf8_lossy(it)).unwrap_or_default();
    let Some(Value::Object(metadata)) = solar_input::parse(&text)?.pop() else {
        return Err("its package has no Chart.yaml".to_owned());
    };
    if metadata.get("type").is_some_and(|it| it == "library") {
        return Err("it is a library chart, which cannot be installed: name a chart that uses it".to_owned());
    }
    chart::package(metadata, files).map_err(|error| error.to_string())
}

fn each_variant(
    variants: &BTreeMap<String, PathBuf>,
    read: impl Fn(&Path) -> Result<Resources, Vec<Unbuilt>> + Sync,
) -> Result<BTreeMap<String, Resources>, Vec<Unbuilt>> {
    let results = parallel::map(&variants.values().collect::<Vec<_>>(), |folder| read(folder));
    let (mut all, mut errors) = (BTreeMap::new(), BTreeSet::new());
    for (name, result) in variants.keys().zip(results) {
        match result {
            Ok(resources) => drop(all.insert(name.clone(), resources)),
            Err(found) => errors.extend(found),
        }
    }
    if errors.is_empty() { Ok(all) } else { Err(errors.into_iter().collect()) }
}

fn resources(
    context: &Context<'_>,
    folder: &Path,
    ignored: &ignore::Lists,
    Objects { namespace, variables, patches, has_key, judges_external_secrets, .. }: &Objects,
) -> Result<Resources, Vec<Unbuilt>> {
    let shown = context.root.show(folder);
    let ((mut found, encrypted), mut errors) = match Kind::of(folder) {
        Kind::Chart => return Err(vec![format!("{shown} is a chart, which cannot be a variant").into()]),
        Kind::Kustomization => (kustomize::build(context, folder, *has_key)?, Vec::new()),
        Kind::Manifests => {
            let (found, errors) = objects::in_folder(context, folder, ignored).map_err(faults)?;
            let encrypted = found.iter().filter(|(_, it)| it["sops"].is_object()).cloned().collect();
            ((found, encrypted), errors)
        }
    };
    // Returns for each object whether Flux must decrypt it, and the faults of all.
    let examine = |found: &objects::Found| {
        let (mut are_encrypted, mut faults) = (Vec::new(), Vec::new());
        for (file, object) in found {
            let is_encrypted = sops::examine(object, *has_key);
            are_encrypted.push(is_encrypted == Ok(true));
            let fault = is_encrypted.and_then(|_| sops::check_places(object, &encrypted));
            let fault =
                fault.map_err(|why| sops::with_title(object, &why)).and_then(|()| objects::check(object));
            faults.extend(fault.err().map(|why| format!("{file}: {why}")));
        }
        let all = found.iter().map(|(file, object)| (file.as_str(), object));
        faults.extend(objects::duplicates(all, namespace));
        (are_encrypted, faults)
    };
    let (mut are_encrypted, in_objects) = examine(&found);
    errors.extend(in_objects);
    if let Some(list) = patches.as_ref().filter(|_| errors.is_empty() && !found.is_empty()) {
        found = patches::apply(context, folder, &found, list)
            .map_err(|why| vec![why.at(&format!("{shown}: spec.helm.patches cannot be applied"))])?;
        (are_encrypted, errors) = examine(&found);
    }
    if found.is_empty() && errors.is_empty() {
        errors.push(format!("{shown} has no objects, so its chart would remove all that clusters run of it"));
    }
    if !errors.is_empty() {
        return Err(faults(errors));
    }
    let mut resources = Resources::new();
    for ((file, mut object), is_encrypted) in found.into_iter().zip(are_encrypted) {
        let name = format!("{file}: {}", objects::title(&object));
        if !is_encrypted {
            sops::remove_metadata(&mut object);
        }
        let mut doubts = annotations::translate(&mut object, is_encrypted);
        doubts.extend(variables.doubt(&object));
        if !is_encrypted && objects::is_filled_secret(&object) {
            doubts.insert(objects::READABLE_SECRET.to_owned());
        }
        if !judges_external_secrets && objects::is_external_secret(&object) {
            doubts.insert(format!(
                "would pass a rollout even if it is broken: add {} to spec.helm.healthCheckExprs",
                HealthCheck::FOR_EXTERNAL_SECRETS
            ));
        }
        for doubt in doubts {
            context.warn(format!("{name} {doubt}"));
        }
        if let Value::Object(mut object) = object {
            if is_encrypted {
                chart::mark_encrypted(&mut object);
            }
            resources.push((name, object));
        }
    }
    Ok(resources)
}

/// Splits a pattern at its part with the `*`, into the path before, that part, and the path after.
fn split_pattern(pattern: &str) -> Option<(&str, [&str; 2], &str)> {
    let (before, after) = pattern.split_once('*').filter(|(_, after)| !after.contains('*'))?;
    let (parent, start) = before.rsplit_once('/').unwrap_or((".", before));
    let (end, inner) = after.split_once('/').unwrap_or((after, ""));
    Some((parent, [start, end], inner))
}

/// Returns the folders that `spec.chart.variants` names from `folder`, by the name of their variant.
pub(crate) fn variants(
    context: &Context<'_>,
    folder: &Path,
    field: &Value,
) -> Result<BTreeMap<String, PathBuf>, String> {
    let Some(map) = field.as_object().filter(|it| !it.is_empty()) else {
        return matching(context, folder, field.as_str().unwrap_or_default());
    };
    let (mut variants, mut errors) = (BTreeMap::new(), Vec::new());
    for (name, path) in map {
        let path = path
            .as_str()
            .filter(|it| !it.is_empty())
            .ok_or_else(|| "it must be the path of a folder".to_owned());
        match path.and_then(|path| context.root.folder(folder, path)) {
            Ok(variant) => {
                context.note_use(&variant);
                variants.insert(name.clone(), variant);
            }
            Err(why) => errors.push(format!("{name}: {why}")),
        }
    }
    if errors.is_empty() { Ok(variants) } else { Err(errors.join("; ")) }
}

/// Returns JSON with a number for the folder of each variant. It tells a rollout which Targets run the same one.
pub(crate) fn numbered(variants: &BTreeMap<String, PathBuf>) -> String {
    let (mut numbers, mut names) = (BTreeMap::new(), serde_json::Map::new());
    for (name, folder) in variants {
        let next = numbers.len();
        names.insert(name.clone(), Value::from(*numbers.entry(folder).or_insert(next)));
    }
    Value::from(names).to_string()
}

/// Returns the folders that `pattern` matches below `folder`, by the name of the folder that its `*` matches.
fn matching(
    context: &Context<'_>,
    folder: &Path,
    pattern: &str,
) -> Result<BTreeMap<String, PathBuf>, String> {
    let (parent, [start, end], inner) = split_pattern(pattern)
        .ok_or("it must be a path with one *, such as overlays/*, or a map from names to folders")?;
    let mut variants = BTreeMap::new();
    let parent = context.root.folder(folder, parent)?;
    lock(&context.root.reads).add_folder(&parent, Search::AllManifests);
    for child in context.root.children(&parent)? {
        let Some(name) = child.file_name().filter(|it| !is_hidden(it)).and_then(|it| it.to_str()) else {
            continue;
        };
        let matches = name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end));
        // A broken link is an error, because its clusters would get the default in silence.
        let is_broken = child.is_symlink() && !child.exists();
        if matches && (child.join(inner).is_dir() || is_broken) {
            let variant = context.root.folder(&child, inner)?;
            context.note_use(&variant);
            variants.insert(name.to_owned(), variant);
        }
    }
    if variants.is_empty() {
        return Err(format!("no folder in {} matches {pattern}", context.root.show(folder)));
    }
    Ok(variants)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_names_of_one_folder_have_one_number() {
        let variants =
            [("a", "x"), ("b", "y"), ("c", "x")].map(|(name, path)| (name.to_owned(), path.into()));
        assert_eq!(super::numbered(&variants.into()), r#"{"a":0,"b":1,"c":0}"#);
    }

    #[test]
    fn a_pattern_has_one_star() {
        for (pattern, expected) in [
            ("overlays/*", Some(("overlays", ["", ""], ""))),
            ("*", Some((".", ["", ""], ""))),
            ("../a/edge-*-eu/shop/", Some(("../a", ["edge-", "-eu"], "shop/"))),
            ("overlays", None),
            ("*/*", None),
        ] {
            assert_eq!(super::split_pattern(pattern), expected, "{pattern}");
        }
    }
}
