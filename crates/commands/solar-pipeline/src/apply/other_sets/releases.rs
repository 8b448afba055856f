//! The commit's changes to the Releases of other sets.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use kube::ResourceExt as _;
use serde_json::Value;
use solar_api::names::{
    SOURCE_COMMIT_ANNOTATION, SOURCE_FILE_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION,
    SOURCE_VARIANTS_ANNOTATION,
};
use solar_api::{GROUP, Release};
use solar_build::Outline;
use solar_core::naming::object::ObjectName;
use solar_core::rollout::source::DIRTY;

use super::other_set;
use crate::apply::Job;
use crate::git::{self, Checkout, Tree};

/// The fields that decide which Targets get which values.
const FIELDS: [&str; 4] = ["targetSelector", "values", "overrides", "valuesFromTarget"];

/// A document of the kind Release, and its file.
type Written = (PathBuf, Value);

/// Returns those of the documents with the name of `stored` that belong to it. Several are a manifest and its patches.
fn own<'a>(stored: &Release, namesakes: &'a [Written], default_namespace: &str) -> Vec<&'a Written> {
    let file = stored.annotations().get(SOURCE_FILE_ANNOTATION);
    let is_in = |it: &Written, default: &str| {
        stored.metadata.namespace.as_deref()
            == Some(it.1["metadata"]["namespace"].as_str().unwrap_or(default))
    };
    let namespace = stored.namespace().unwrap_or_default();
    let mut found: Vec<_> = namesakes.iter().filter(|it| is_in(it, &namespace)).collect();
    let is_recorded = |it: &Written| file.is_some_and(|file| it.0.ends_with(file));
    if found.iter().any(|it| is_recorded(it)) {
        found.retain(|it| is_recorded(it) || !is_whole(&it.1["spec"]));
    } else if found.len() > 1 {
        found.retain(|it| is_in(it, default_namespace));
    }
    found
}

fn is_whole(spec: &Value) -> bool {
    spec["chart"]["url"].is_string() || spec["componentVersionRef"].is_object()
}

/// Returns `stored` with the [`FIELDS`] of `spec`. Unless that `is_all`, a missing field may come from elsewhere, and stays.
fn with_fields(stored: &Release, spec: &Value, is_all: bool) -> Option<Release> {
    let mut merged = serde_json::to_value(&stored.spec).ok()?;
    for field in FIELDS.into_iter().filter(|it| is_all || !spec[it].is_null()) {
        merged.as_object_mut()?.remove(field);
        if !spec[field].is_null() {
            merged[field] = spec[field].clone();
        }
    }
    let later = Release { spec: serde_json::from_value(merged).ok()?, ..stored.clone() };
    Some(later.with_defaults().into_owned())
}

/// Returns the documents of the Releases with these `names`.
async fn documents(checkout: &Checkout, names: &[&str]) -> Result<BTreeMap<String, Vec<Written>>, String> {
    let (mut found, files) = (BTreeMap::<_, Vec<_>>::new(), checkout.files_with(names, Tree::Commit).await?);
    for file in files.intersection(&checkout.files_with(&[GROUP], Tree::Commit).await?) {
        let text = checkout.text(file).await?.unwrap_or_default();
        for value in solar_input::objects(&text).into_iter().flatten().filter(|it| it["kind"] == "Release") {
            let name = value["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            found.entry(name).or_default().push((file.clone(), value));
        }
    }
    Ok(found)
}

/// Returns `stored` as a document has it, if the files have changed since the commit of `stored`. Any other difference is a hotfix.
async fn later(
    checkout: &Checkout,
    stored: &Release,
    ((file, document), outline): (&Written, Option<Outline>),
    is_alone: bool,
) -> Result<Option<Release>, String> {
    let Some(base) = stored.annotations().get(SOURCE_COMMIT_ANNOTATION) else { return Ok(None) };
    let base = base.trim_end_matches(DIRTY);
    // A sparse checkout may lack the files for an outline.
    let mut spec = outline.as_ref().map_or(&document["spec"], |it| &it.spec).clone();
    if outline.is_none() && spec["valuesFiles"].is_array() {
        spec["values"] = Value::Null;
    }
    let is_all = is_alone && outline.is_some() && is_whole(&spec);
    let mut later = stored.clone();
    if let Some(edited) = with_fields(stored, &spec, is_all).filter(|it| it.spec != stored.spec) {
        let further =
            outline.iter().flat_map(|it| &it.files).filter_map(|it| it.strip_prefix(&checkout.top).ok());
        for file in further.chain([&**file]) {
            if checkout.has_touched(base, file).await? {
                later = edited;
                break;
            }
        }
    }
    if let Some(variants) = outline.and_then(|it| it.variants) {
        later.annotations_mut().insert(SOURCE_VARIANTS_ANNOTATION.to_owned(), variants);
    }
    let differs = later.spec != stored.spec || later.annotations() != stored.annotations();
    Ok((differs && checkout.contains(base, "HEAD").await? != Some(true)).then_some(later))
}

/// Returns the `releases` of other sets that the commit changes, as they will be.
pub(in crate::apply) async fn anticipate(
    job: &Job<'_>,
    releases: &BTreeMap<ObjectName, Arc<Release>>,
) -> Result<BTreeMap<ObjectName, Arc<Release>>, String> {
    let is_from_here = |it: &Release| {
        let address = it.annotations().get(SOURCE_REPOSITORY_ANNOTATION);
        address.and_then(|it| git::repository(it)) == job.origin.repository
    };
    let others: Vec<_> = releases
        .iter()
        .filter(|(_, it)| other_set(job, &it.metadata).is_some() && is_from_here(it))
        .collect();
    let mut changed = BTreeMap::<_, Arc<Release>>::new();
    let Some(checkout) = job.origin.checkout.as_ref().filter(|_| !others.is_empty()) else {
        return Ok(changed);
    };
    let names: Vec<_> = others.iter().map(|(name, _)| &*name.name).collect();
    let written = documents(checkout, &names).await?;
    let mut all = Vec::new();
    for (name, stored) in others {
        let own = own(stored, written.get(&*name.name).map_or(&[], Vec::as_slice), &job.set.namespace);
        all.extend(own.iter().map(|it| (name, *it, own.len() == 1)));
    }
    let wanted: Vec<_> = all.iter().map(|(_, (file, document), _)| (&**file, document)).collect();
    for ((name, written, is_alone), outline) in all.iter().zip(solar_build::outlines(&checkout.top, &wanted)?)
    {
        let stored = changed.get(*name).unwrap_or(&releases[*name]);
        if let Some(later) = later(checkout, stored, (written, outline), *is_alone).await? {
            changed.insert((*name).clone(), Arc::new(later));
        }
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_namesake_is_not_taken_for_the_manifest_of_a_release() {
        // Each word is a file, with the namespace in it. Only a `patch` has no chart.
        for (namespace, recorded, files, expected) in [
            ("team", None, "a", "a"),
            ("team", None, "a:other", ""),
            ("team", None, "a b", ""),
            ("team", None, "a:team b", "a"),
            ("team", Some("b"), "a b patch", "b patch"),
            ("fleet", None, "a b:other patch", "a patch"),
        ] {
            let written = |word: &str| {
                let (file, namespace) = word.split_once(':').map_or((word, None), |it| (it.0, Some(it.1)));
                let chart = (file != "patch").then(|| json!({ "url": "file://web" }));
                (file.into(), json!({ "metadata": { "namespace": namespace }, "spec": { "chart": chart } }))
            };
            let all: Vec<Written> = files.split(' ').map(written).collect();
            let mut stored = Release::new("web", solar_api::ReleaseSpec::default());
            stored.metadata.namespace = Some(namespace.to_owned());
            stored.annotations_mut().extend(recorded.map(|it| (SOURCE_FILE_ANNOTATION.into(), it.into())));
            let found: Vec<_> =
                own(&stored, &all, "fleet").iter().map(|it| it.0.display().to_string()).collect();
            assert_eq!(found.join(" "), expected, "{namespace} {recorded:?} {files}");
        }
    }
}
