//! Decides what a Release of another set becomes, from its manifest in the commit.

use std::path::PathBuf;
use std::sync::Arc;

use kube::ResourceExt as _;
use serde_json::json;
use solar_api::Release;
use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_VARIANTS_ANNOTATION};
use solar_build::{Outline, names_folder};
use solar_core::rollout::source::DIRTY;

use super::Since;
use crate::stamp::{self, Stamp};

/// Stands for the version of a folder's next chart, which only a build knows.
const NEXT_VERSION: &str = "0.0.0-next";
/// The fields that the build of a folder rewrites.
const BUILT_FIELDS: [&str; 4] = ["chart", "decryption", "helm", "uniqueName"];

/// What has changed in the checkout.
pub(super) struct Changes<'a> {
    /// Since the last commit of the Release's set.
    pub pending: &'a Since,
    /// Since the last commit of the run's own set.
    pub recent: &'a Since,
    /// Whether the Release's kustomization is among the changes.
    pub is_rebuilt: bool,
}

/// A Release after the job of its set.
pub(super) enum Next {
    Same,
    Changed(Arc<Release>),
    /// It comes from uncommitted files, or the commit does not explain a difference. So a script may change its files.
    Unknown,
}

/// Returns `stored` with those fields of the `outline` that differ from the manifest in the `stamp`. Any other difference is a hotfix.
fn edited((stored, stamp): (&Release, &Stamp), outline: &Outline, has_new_chart: bool) -> Option<Release> {
    let (hashes, mut spec) =
        (stamp::hashes(&stamp.key, &json!({ "spec": outline.spec })), json!(stored.spec));
    let is_folder = names_folder(&outline.spec);
    for field in hashes.keys().chain(stamp.spec.keys()).filter(|it| hashes.get(*it) != stamp.spec.get(*it)) {
        if !(is_folder && BUILT_FIELDS.contains(&field.as_str())) {
            spec[field] = outline.spec[field].clone();
        }
    }
    if is_folder && has_new_chart {
        spec["chart"] = json!({ "url": solar_build::NO_PREFIX, "version": NEXT_VERSION });
    }
    spec.as_object_mut()?.retain(|_, it| !it.is_null());
    let mut next = Release { spec: serde_json::from_value(spec).ok()?, ..stored.clone() };
    next.annotations_mut()
        .extend(outline.variants.clone().map(|it| (SOURCE_VARIANTS_ANNOTATION.to_owned(), it)));
    Some(next.with_defaults().into_owned())
}

/// Decides for a Release whose manifest is in `file`. The chart of a folder counts as new if any file of the Release has changed.
pub(super) fn next(
    (stored, stamp): (&Release, &Stamp),
    (file, mut outline): (PathBuf, Outline),
    Changes { pending, recent, is_rebuilt }: &Changes<'_>,
) -> Next {
    outline.inputs.insert(file);
    let inputs = &outline.inputs;
    let is_touched = *is_rebuilt || pending.may_touch(inputs);
    // Older changes do not count: without the set's record, a new comment would seem pending until the Release changes.
    let has_new_chart = *is_rebuilt || is_touched && recent.may_touch(inputs);
    let was_dirty = stored.annotations().get(SOURCE_COMMIT_ANNOTATION).is_some_and(|it| it.ends_with(DIRTY));
    match edited((stored, stamp), &outline, has_new_chart) {
        _ if was_dirty => Next::Unknown,
        Some(next) if next.spec == stored.spec && next.annotations() == stored.annotations() => Next::Same,
        Some(next) if is_touched => Next::Changed(Arc::new(next)),
        _ => Next::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_release_changes_as_its_changed_files_say_or_is_unknown() {
        let parse = |it: &str| -> Value { solar_input::documents(&format!("{{{it}}}")).unwrap().remove(0) };
        let release =
            |it| Release::new("web", serde_json::from_value(parse(it)).unwrap()).with_defaults().into_owned();
        let chart = |version: &str| format!("chart: {{url: 'oci://a/b', version: {version}}}");
        let (one, two) = (&*chart("1.0.0"), &*chart("2.0.0"));
        let built = &*chart(NEXT_VERSION).replace("oci://a/b", solar_build::NO_PREFIX);
        let (folder, valued) = ("chart: {url: 'file://a'}", &*format!("{one}, values: {{a: b}}"));
        let (named, staged) = ("componentVersionRef: {name: a}", &*format!("{one}, rollout: {{}}"));
        // The stored spec, the applied one, the one in the commit, the changed file, and the result.
        for (stored, applied, written, file, expected) in [
            (one, one, two, "web.yaml", two),
            (one, one, two, "defaults.yaml", two),
            (one, one, two, "other.yaml", "unknown"),
            (one, one, one, "web.yaml", "same"),
            (two, one, one, "web.yaml", "same"),
            (one, one, valued, "web.yaml", valued),
            (valued, valued, one, "web.yaml", one),
            (one, one, named, "web.yaml", named),
            (one, one, staged, "web.yaml", staged),
            (one, one, folder, "other.yaml", "same"),
            (one, one, folder, "web.yaml", built),
            (one, one, folder, "charts/a/Chart.yaml", built),
            (one, one, folder, "charts", built),
            (one, one, folder, "charts/ab", "same"),
        ] {
            let mut stamp: Stamp =
                serde_json::from_value(json!({ "set": "n/s", "key": "Release/n/web", "manifest": "" }))
                    .unwrap();
            stamp.spec = stamp::hashes(&stamp.key, &json!({ "spec": parse(applied) }));
            let inputs = ["defaults.yaml".into(), "charts/a".into()].into();
            let outline = Outline { spec: parse(written), variants: None, inputs };
            let since = &Since::Files([file.to_owned()].into());
            let changes = Changes { pending: since, recent: since, is_rebuilt: false };
            let is_right = match next((&release(stored), &stamp), ("web.yaml".into(), outline), &changes) {
                Next::Same => expected == "same",
                Next::Unknown => expected == "unknown",
                Next::Changed(next) => expected.contains(':') && next.spec == release(expected).spec,
            };
            assert!(is_right, "{stored} | {applied} | {written} | {file}");
        }
    }
}
