//! The commit's changes to the Releases of other sets.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use kube::ResourceExt as _;
use serde_json::{Value, json};
use solar_api::names::{
    APPLIED_ANNOTATION, SOURCE_COMMIT_ANNOTATION, SOURCE_FILE_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION,
    SOURCE_VARIANTS_ANNOTATION,
};
use solar_api::{GROUP, Release};
use solar_build::Outline;
use solar_core::naming::object::ObjectName;
use solar_core::rollout::source::DIRTY;

use super::{OtherSets, Since, Standing};
use crate::git::{self, Checkout, Tree};
use crate::stamp::{self, Stamp};

/// The fields that decide which Targets get which values.
pub(super) const FIELDS: [&str; 4] = ["targetSelector", "values", "overrides", "valuesFromTarget"];

/// A document of the kind Release, and its file.
pub(super) type Document = (PathBuf, Value);

/// How a [`Document`] relates to its Release.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// It is the only one.
    Whole,
    /// It is a manifest with patches, or one of these.
    Part,
    /// It is the output of a kustomization, which may have changed since the set's last commit.
    Built { is_pending: bool },
}

/// Returns the `namesakes` that belong to `stored`. Several results are a manifest and its patches.
fn own<'a>(stored: &Release, namesakes: &'a [Document], default_namespace: &str) -> Vec<&'a Document> {
    let file = stored.annotations().get(SOURCE_FILE_ANNOTATION);
    let is_in = |it: &Document, default: &str| {
        stored.metadata.namespace.as_deref()
            == Some(it.1["metadata"]["namespace"].as_str().unwrap_or(default))
    };
    let namespace = stored.namespace().unwrap_or_default();
    let mut found: Vec<_> = namesakes.iter().filter(|it| is_in(it, &namespace)).collect();
    let is_recorded = |it: &Document| file.is_some_and(|file| it.0.ends_with(file));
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

/// Returns `stored` with those [`FIELDS`] of `spec` that differ from the manifest which was applied last. Any other difference is a
/// hotfix. Unless `spec` `is_all`, a missing field may come from elsewhere, and stays.
fn with_fields(stored: &Release, stamp: &Stamp, spec: &Value, is_all: bool) -> Option<Release> {
    let hashes = stamp::hashes(&stamp.key, &json!({ "spec": spec }));
    let mut merged = serde_json::to_value(&stored.spec).ok()?;
    for field in FIELDS.into_iter().filter(|it| hashes.get(*it) != stamp.spec.get(*it)) {
        if !spec[field].is_null() {
            merged[field] = spec[field].clone();
        } else if is_all {
            merged.as_object_mut()?.remove(field);
        }
    }
    let later = Release { spec: serde_json::from_value(merged).ok()?, ..stored.clone() };
    Some(later.with_defaults().into_owned())
}

pub(super) fn releases_in(text: &str) -> impl Iterator<Item = Value> + use<> {
    solar_input::objects(text).into_iter().flatten().filter(|it| it["kind"] == "Release")
}

/// Returns the commit that has last changed `release`.
pub(super) fn source_commit(release: &Release) -> Option<&str> {
    Some(release.annotations().get(SOURCE_COMMIT_ANNOTATION)?.trim_end_matches(DIRTY))
}

/// Returns the documents of the Releases with these `names`.
async fn documents(checkout: &Checkout, names: &[&str]) -> Result<BTreeMap<String, Vec<Document>>, String> {
    let (mut found, files) = (BTreeMap::<_, Vec<_>>::new(), checkout.files_with(names, Tree::Commit).await?);
    for file in files.intersection(&checkout.files_with(&[GROUP], Tree::Commit).await?) {
        let text = checkout.text(file).await?.unwrap_or_default();
        for value in releases_in(&text) {
            let name = value["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            found.entry(name).or_default().push((file.clone(), value));
        }
    }
    Ok(found)
}

/// Returns the next state of `stored` and its source files, or `None` if the document changes nothing.
fn later(
    (stored, stamp): (&Release, &Stamp),
    ((file, document), outline): (&Document, Option<Outline>),
    is_alone: bool,
) -> Option<(Release, Vec<PathBuf>)> {
    let is_all = is_alone && outline.as_ref().is_some_and(|it| is_whole(&it.spec));
    // A sparse checkout may lack the files for an outline.
    let Outline { spec, variants, files, .. } = outline.unwrap_or_else(|| {
        let mut spec = document["spec"].clone();
        if spec["valuesFiles"].is_array() {
            spec["values"] = Value::Null;
        }
        Outline { spec, ..Outline::default() }
    });
    let mut later = with_fields(stored, stamp, &spec, is_all)?;
    later.annotations_mut().extend(variants.map(|it| (SOURCE_VARIANTS_ANNOTATION.to_owned(), it)));
    let differs = later.spec != stored.spec || later.annotations() != stored.annotations();
    differs.then(|| (later, files.into_iter().chain([file.clone()]).collect()))
}

impl OtherSets<'_> {
    /// Returns the stamp of a Release that another set applies from this repository.
    pub(super) fn stamp(&self, release: &Release) -> Option<Stamp> {
        let annotations = release.annotations();
        let repository = annotations.get(SOURCE_REPOSITORY_ANNOTATION).and_then(|it| git::repository(it));
        let stamp = serde_json::from_str(annotations.get(APPLIED_ANNOTATION)?).ok()?;
        (self.is_other(&stamp) && repository == self.job.origin.repository).then_some(stamp)
    }

    /// Returns the last commit of the `set` of `stored`, unless that has nothing of HEAD left to apply.
    pub(super) async fn base(&mut self, stored: &Release, set: &str) -> Result<Option<String>, String> {
        let base = match (self.standing(set).await?, source_commit(stored)) {
            (Standing::At(commit, _), _) => commit,
            (_, Some(commit)) => commit.to_owned(),
            (_, None) => return Ok(None),
        };
        Ok((!matches!(self.since(&base).await?, Since::Nothing)).then_some(base))
    }

    /// Returns whether the commits that its `set` has yet to apply have removed a manifest of `stored`.
    async fn is_deleted(&mut self, stored: &Release, set: &str) -> Result<bool, String> {
        let (checkout, name) = (self.checkout, stored.name_any());
        let base = self.base(stored, set).await?.unwrap_or_default();
        let Some(base) = checkout.resolve(&base).await? else { return Ok(false) };
        for file in checkout.changed_with(&base, &base, &[&name]).await? {
            let text = checkout.text_in(&base, file.as_ref()).await?.unwrap_or_default();
            if releases_in(&text).any(|it| it["metadata"]["name"] == name) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the step from `stored` to `later` comes from a commit that its `set` has yet to apply. Otherwise a script
    /// or a namesake explains it.
    async fn is_pending(
        &mut self,
        (stored, set): (&Release, &str),
        (later, files): &(Release, Vec<PathBuf>),
    ) -> Result<bool, String> {
        let Some(base) = self.base(stored, set).await? else { return Ok(false) };
        let mut is_pending = later.annotations() != stored.annotations();
        for file in files {
            is_pending = is_pending || self.checkout.has_touched(&base, file).await?;
        }
        Ok(is_pending)
    }

    /// Returns the next state of each `stored` Release that another set has yet to change. A deleted Release is `None`.
    pub async fn releases(
        &mut self,
        stored: &BTreeMap<ObjectName, Arc<Release>>,
    ) -> Result<BTreeMap<ObjectName, Option<Arc<Release>>>, String> {
        let others: Vec<_> = stored.iter().filter_map(|(name, it)| Some((name, self.stamp(it)?))).collect();
        let mut changed = BTreeMap::<_, Option<Arc<Release>>>::new();
        if others.is_empty() {
            return Ok(changed);
        }
        for (_, stamp) in &others {
            self.note_kustomization(stamp);
        }
        let names: Vec<_> = others.iter().map(|(name, _)| &*name.name).collect();
        let (written, mut all) = (documents(self.checkout, &names).await?, Vec::new());
        for (name, stamp) in &others {
            if let Some(built) = self.built(&stamp.set).await?.get(&stamp.key) {
                let document = (built.file.clone(), built.manifest.clone());
                all.push((*name, stamp, document, Source::Built { is_pending: built.is_pending }));
                continue;
            }
            let namesakes = written.get(&*name.name).map_or(&[][..], Vec::as_slice);
            let own = own(&stored[*name], namesakes, stamp.set.split('/').next().unwrap_or_default());
            if namesakes.is_empty() && self.is_deleted(&stored[*name], &stamp.set).await? {
                changed.insert((*name).clone(), None);
                self.awaited.insert(stamp.set.clone());
            } else if own.is_empty() || own.iter().any(|it| self.is_kustomized(&it.0)) {
                self.generated.insert((*name).clone());
            }
            let source = if own.len() == 1 { Source::Whole } else { Source::Part };
            all.extend(own.into_iter().map(|it| (*name, stamp, it.clone(), source)));
        }
        let wanted: Vec<_> = all.iter().map(|(.., (file, document), _)| (&**file, document)).collect();
        let outlines = solar_build::outlines(&self.checkout.top, &wanted)?;
        for ((name, stamp, document, source), outline) in all.into_iter().zip(outlines) {
            let stored = changed.get(name).and_then(Option::as_ref).unwrap_or(&stored[name]);
            let is_rebuilt = source == Source::Built { is_pending: true }
                && self.base(stored, &stamp.set).await?.is_some();
            let mut next = match stored.spec.rollout {
                Some(_) => {
                    self.with_content((stored, stamp), (&document, is_rebuilt), outline.as_ref()).await?
                }
                None => None,
            };
            let start = next.as_ref().unwrap_or(stored);
            if let Some(later) = later((start, stamp), (&document, outline), source != Source::Part) {
                if is_rebuilt || self.is_pending((start, &stamp.set), &later).await? {
                    next = Some(later.0);
                } else {
                    self.generated.insert(name.clone());
                }
            }
            if let Some(next) = next {
                changed.insert(name.clone(), Some(Arc::new(next)));
                self.awaited.insert(stamp.set.clone());
            }
        }
        Ok(changed)
    }

    /// Returns whether [`Self::releases`] could not read the next state of some Release.
    pub fn has_generated(&self) -> bool {
        !self.generated.is_empty()
    }
}

#[cfg(test)]
mod tests {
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
            let all: Vec<Document> = files.split(' ').map(written).collect();
            let mut stored = Release::new("web", solar_api::ReleaseSpec::default());
            stored.metadata.namespace = Some(namespace.to_owned());
            stored.annotations_mut().extend(recorded.map(|it| (SOURCE_FILE_ANNOTATION.into(), it.into())));
            let found: Vec<_> =
                own(&stored, &all, "fleet").iter().map(|it| it.0.display().to_string()).collect();
            assert_eq!(found.join(" "), expected, "{namespace} {recorded:?} {files}");
        }
    }
}
