//! Reads the objects of a chart that `build` has made of manifests, without Helm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde_json::Value;
use solar_render::folder::{self, Content, Files};

use crate::objects::Key;
use crate::program::parse;

const TEMPLATE: &str = "templates/resources.yaml";

/// The templates that print one file of objects, and only replace the variables in its strings.
static TEMPLATES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let empty = || Content::Same(Vec::new());
    let charts = [
        folder::of_manifests("a", empty(), &BTreeSet::new()),
        folder::of_manifests_with_flux_syntax("a", empty()),
    ];
    charts.into_iter().filter_map(|files| files.ok()?.remove(TEMPLATE)).collect()
});

/// Returns the objects of all variants, whose names and namespaces may have variables.
///
/// Returns `None` unless the chart has nothing else, always renders the same for the same values, and has no folder `crds`.
pub(crate) fn objects(files: &Files) -> Option<Vec<Key>> {
    let mut files = files.contains_key("folder.json").then(|| files.clone())?;
    folder::remove_checksums(&mut files);
    let is_usual = |path: &String| {
        ["Chart.yaml", "folder.json", "strings.json", TEMPLATE].contains(&path.as_str())
            || path.starts_with("objects/")
    };
    if !files.keys().all(is_usual) || !TEMPLATES.contains(files.get(TEMPLATE)?) {
        return None;
    }
    let index: Value = serde_json::from_slice(files.get("folder.json")?).ok()?;
    let variants: BTreeMap<String, String> = serde_json::from_value(index["variants"].clone()).ok()?;
    let mut keys = Vec::new();
    for path in variants.into_values().collect::<BTreeSet<_>>() {
        for object in parse(files.get(&path)?).ok()?.iter().filter(|it| !it.is_null()) {
            keys.push(key(object)?);
        }
    }
    Some(keys)
}

/// Returns `None` for a list, and if a variable could change more than the name and the namespace.
fn key(object: &Value) -> Option<Key> {
    let fields = object.as_object()?.keys().chain(object["metadata"].as_object()?.keys());
    let (version, kind) = (object["apiVersion"].as_str()?, object["kind"].as_str()?);
    let has_variable = fields.map(String::as_str).chain([version, kind]).any(|it| it.contains("${"));
    (!has_variable && !kind.ends_with("List")).then(|| Key::of(object))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn names(files: &Files) -> Option<BTreeSet<String>> {
        Some(objects(files)?.into_iter().map(|it| it.name).collect())
    }

    #[test]
    fn only_the_template_of_build_says_which_objects_a_chart_has() {
        let variant = |kind: &str, name: &str| {
            let object = json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": name } });
            (name.to_owned(), vec![(name.to_owned(), object.as_object().unwrap().clone())])
        };
        let chart = |kind: &str| {
            let variants = Content::Variants([variant("ConfigMap", "a"), variant(kind, "b")].into());
            folder::of_manifests("app", variants, &BTreeSet::new()).unwrap()
        };
        assert_eq!(names(&chart("Secret")), Some(["a".to_owned(), "b".to_owned()].into()));
        assert_eq!(names(&chart("${KIND}")), None);
        let mut with_checksums = chart("containers");
        folder::add_checksums(&mut with_checksums);
        assert_ne!(with_checksums, chart("containers"));
        assert_eq!(names(&with_checksums), names(&chart("Secret")));
        for path in [TEMPLATE, "templates/more.yaml", "crds/a.yaml", "charts/a.tgz"] {
            let mut files = chart("Secret");
            files.insert(path.to_owned(), b"{{ randAlpha 5 }}".to_vec());
            assert_eq!(names(&files), None, "{path}");
        }
    }
}
