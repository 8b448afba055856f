//! Finds out whether the commit brings a new chart or new settings to a Release of another set.
//!
//! With stages, new userdata would then meet the earlier revision, whichever job runs first.

use std::path::Path;

use serde_json::{Value, json};
use solar_api::Release;
use solar_build::Outline;

use super::releases::{Document, FIELDS, releases_in, source_commit};
use super::selection::follow;
use super::{OtherSets, Since};
use crate::stamp::{self, Stamp};

/// Stands for the version of a folder's next chart, which only a build knows.
const NEXT_VERSION: &str = "0.0.0-next";
/// The fields that the build of a folder rewrites.
const BUILT_FIELDS: [&str; 4] = ["chart", "decryption", "helm", "uniqueName"];

fn names_folder(spec: &Value) -> bool {
    spec["chart"]["url"].as_str().is_some_and(|it| it.starts_with("file:"))
}

/// Returns `spec` with the stored value of each field that differs from the manifest in the `stamp`.
fn as_applied(stored: &Release, stamp: &Stamp, spec: &Value) -> Value {
    let (hashes, stored) = (stamp::hashes(&stamp.key, &json!({ "spec": spec })), json!(stored.spec));
    let is_built = |field: &str| names_folder(spec) && BUILT_FIELDS.contains(&field);
    let mut old = spec.clone();
    for field in hashes.keys().chain(stamp.spec.keys()).filter(|it| !is_built(it)) {
        if hashes.get(field) != stamp.spec.get(field) && old.is_object() {
            old[field] = stored[field].clone();
        }
    }
    old
}

/// Returns `stored` after the step from the spec `old` to `new`, apart from the [`FIELDS`] and the stages.
fn stepped(stored: &Release, [old, new]: [&Value; 2], has_new_files: bool) -> Option<Release> {
    let mut spec = serde_json::to_value(&stored.spec).ok()?;
    let [old, new] = [old, new].map(|it| {
        let fields = it.as_object().into_iter().flatten();
        let others = fields.filter(|(key, _)| !FIELDS.contains(&key.as_str()) && *key != "rollout");
        Value::Object(others.map(|(key, value)| (key.clone(), value.clone())).collect())
    });
    follow(&mut spec, &old, &new);
    // A build turns these fields into the chart.
    let has_new_recipe =
        names_folder(&new) && ["/chart", "/helm/patches"].iter().any(|it| old.pointer(it) != new.pointer(it));
    if (has_new_files || has_new_recipe) && spec["chart"].is_object() {
        spec["chart"]["version"] = NEXT_VERSION.into();
    }
    Some(Release { spec: serde_json::from_value(spec).ok()?, ..stored.clone() })
}

impl OtherSets<'_> {
    /// Returns `stored` with the chart and the settings that its set has yet to apply, if there are any.
    /// A document that `is_rebuilt` comes from a changed kustomization, so git does not have its earlier version.
    pub(super) async fn with_content(
        &mut self,
        (stored, stamp): (&Release, &Stamp),
        ((file, document), is_rebuilt): (&Document, bool),
        outline: Option<&Outline>,
    ) -> Result<Option<Release>, String> {
        let Some(base) = self.base(stored, &stamp.set).await? else { return Ok(None) };
        let Since::Files(files) = self.since(&base).await? else { return Ok(None) };
        let mut old = None;
        if !is_rebuilt
            && files.iter().any(|it| Path::new(it) == file)
            && !self.checkout.has_added(&base, file).await?
        {
            let text = self.checkout.text_in(&base, file).await?.unwrap_or_default();
            let is_same = |it: &Value, field| it["metadata"][field] == document["metadata"][field];
            old = releases_in(&text).find(|it| is_same(it, "name") && is_same(it, "namespace"));
        }
        let in_chart = |file: &&String| outline.is_some_and(|it| it.has_in_chart(Path::new(file)));
        let mut new_files: Vec<_> = files.iter().filter(in_chart).collect();
        // Older changes do not count: without the set's record, an ignored file would seem new until the Release changes.
        if let Some(own) = self.own_commit.filter(|_| !new_files.is_empty())
            && let Since::Files(recent) = self.since(own).await?
        {
            new_files.retain(|it| recent.contains(it));
        }
        let rebuilt =
            outline.filter(|_| is_rebuilt).map(|it| (as_applied(stored, stamp, &it.spec), &it.spec));
        let specs = match &rebuilt {
            Some((old, new)) => [old, *new],
            None => [old.as_ref().unwrap_or(document), document].map(|it| &it["spec"]),
        };
        Ok(stepped(stored, specs, !new_files.is_empty()).filter(|it| it.spec != stored.spec))
    }

    /// Returns whether another set has already changed `stored` with the commits that bring the changes of this run.
    pub async fn is_applied_early(&mut self, stored: &Release) -> Result<bool, String> {
        let commits = source_commit(stored).zip(self.own_commit).filter(|_| self.stamp(stored).is_some());
        let Some((theirs, own)) = commits else { return Ok(false) };
        if self.job.origin.commit.as_deref() == Some(theirs) {
            return Ok(true);
        }
        let is_between = self.checkout.contains("HEAD", theirs).await? == Some(true)
            && self.checkout.contains(own, theirs).await? == Some(false);
        Ok(is_between && self.checkout.changed(own, theirs).await?.iter().any(|it| self.is_own(it)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_chart_or_setting_is_expected_unless_it_is_stored_or_patched() {
        let parse = |it: &str| solar_input::documents(&format!("{{{it}}}")).unwrap().remove(0);
        let chart = |version: &str| format!("chart: {{url: 'oci://a/b', version: {version}}}");
        let (one, two, three, next) =
            (&*chart("1.0.0"), &*chart("2.0.0"), &*chart("3.0.0"), &*chart(NEXT_VERSION));
        let (folder, moved) = ("chart: {url: 'file://a'}", "chart: {url: 'file://b'}");
        let elsewhere = &*format!("{one}, targetNamespace: b");
        for (stored, old, new, has_new_files, expected) in [
            (one, one, two, false, two),
            (three, one, two, false, three),
            (one, "chart: {version: 1.0.0}", "chart: {version: 2.0.0}", false, two),
            (one, one, elsewhere, false, elsewhere),
            (one, one, &format!("{one}, values: {{a: b}}, rollout: {{}}"), false, one),
            (one, folder, folder, false, one),
            (one, folder, folder, true, next),
            (one, folder, moved, false, next),
            (
                "componentVersionRef: {name: a}",
                "componentVersionRef: {name: a}",
                "componentVersionRef: {name: b}",
                false,
                "componentVersionRef: {name: b}",
            ),
        ] {
            let release = |spec| Release::new("web", serde_json::from_value(parse(spec)).unwrap());
            let found = stepped(&release(stored), [&parse(old), &parse(new)], has_new_files).unwrap();
            assert_eq!(found.spec, release(expected).spec, "{stored} | {old} | {new}");
        }
    }
}
