//! The commit's changes to the Releases of other sets.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use kube::ResourceExt as _;
use serde_json::Value;
use solar_api::names::{
    APPLIED_ANNOTATION, SOURCE_COMMIT_ANNOTATION, SOURCE_FILE_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION,
};
use solar_api::{GROUP, Release};
use solar_core::naming::object::ObjectName;
use solar_core::rollout::source::DIRTY;

use super::content::{self, Changes, Next};
use super::{OtherSets, Since, Standing};
use crate::git::{self, Checkout, Tree};
use crate::stamp::Stamp;

/// A document of the kind Release, and its file.
type Document = (PathBuf, Value);

/// Where the commit has a Release.
enum Source {
    /// In this document. The flag is set if its kustomization has changed since the set's last commit.
    Known(Document, bool),
    Deleted,
    Unknown,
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

fn releases_in(text: &str) -> impl Iterator<Item = Value> + use<> {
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

impl OtherSets<'_> {
    /// Returns the stamp of a Release that another set applies from this repository.
    pub(super) fn stamp(&self, release: &Release) -> Option<Stamp> {
        let annotations = release.annotations();
        let repository = annotations.get(SOURCE_REPOSITORY_ANNOTATION).and_then(|it| git::repository(it));
        let stamp = serde_json::from_str(annotations.get(APPLIED_ANNOTATION)?).ok()?;
        (self.is_other(&stamp) && repository == self.job.origin.repository).then_some(stamp)
    }

    /// Returns the last commit of the `set` of `stored`, unless that has nothing of HEAD left to apply.
    async fn base(&mut self, stored: &Release, set: &str) -> Result<Option<String>, String> {
        let base = match (self.standing(set).await?, source_commit(stored)) {
            (Standing::At(commit), _) => commit,
            (Standing::Unknown(_), Some(commit)) => commit.to_owned(),
            _ => return Ok(None),
        };
        let is_rewritten = self.own_commit.is_some() && matches!(self.recent().await?, Since::Unknown);
        Ok(match self.since(&base).await? {
            Since::Nothing => None,
            // Without a remote, only an intact history shows whether the repository is the same.
            Since::Unknown if self.job.origin.repository.is_none() && !is_rewritten => None,
            Since::Files(_) | Since::Unknown => Some(base),
        })
    }

    /// Returns whether the commits after `base` have removed a manifest of the Release `name`.
    async fn is_deleted(&self, name: &str, base: &str) -> Result<bool, String> {
        let checkout = self.checkout;
        let Some(base) = checkout.resolve(base).await? else { return Ok(false) };
        for file in checkout.changed_with(&base, &base, &[name]).await? {
            let text = checkout.text_in(&base, file.as_ref()).await?.unwrap_or_default();
            if releases_in(&text).any(|it| it["metadata"]["name"] == name) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the one document from which its set builds `stored`. `namesakes` are the documents with its name.
    async fn source(
        &mut self,
        (stored, stamp, base): (&Release, &Stamp, &str),
        namesakes: &[Document],
    ) -> Result<Source, String> {
        if stamp.generated_in.is_some() {
            return Ok(Source::Unknown);
        }
        if let Some(built) = self.built(&stamp.set).await?.get(&stamp.key) {
            return Ok(Source::Known((built.file.clone(), built.manifest.clone()), built.is_pending));
        }
        Ok(match own(stored, namesakes, stamp.set.split('/').next().unwrap_or_default())[..] {
            [document] if stamp.kustomization.is_none() && !self.is_kustomized(&document.0)? => {
                Source::Known(document.clone(), false)
            }
            _ if namesakes.is_empty() && self.is_deleted(&stamp.key.name, base).await? => Source::Deleted,
            _ => Source::Unknown,
        })
    }

    /// Returns the next state of each `stored` Release that another set has yet to change. A deleted Release is `None`.
    /// [`Self::doubts`] reports those whose next state cannot be read.
    pub async fn releases(
        &mut self,
        stored: &BTreeMap<ObjectName, Arc<Release>>,
    ) -> Result<BTreeMap<ObjectName, Option<Arc<Release>>>, String> {
        let (mut others, mut known, mut changed) = (Vec::new(), Vec::new(), BTreeMap::new());
        for (name, release) in stored {
            if let Some(stamp) = self.stamp(release)
                && let Some(base) = self.base(release, &stamp.set).await?
            {
                self.note_kustomization(&stamp);
                others.push((name, stamp, base));
            }
        }
        if others.is_empty() {
            return Ok(changed);
        }
        let names: Vec<_> = others.iter().map(|(name, ..)| &*name.name).collect();
        let written = documents(self.checkout, &names).await?;
        for (name, stamp, base) in others {
            let namesakes = written.get(&*name.name).map_or(&[][..], Vec::as_slice);
            match self.source((&stored[name], &stamp, &base), namesakes).await? {
                Source::Known(document, is_rebuilt) => known.push((name, stamp, base, document, is_rebuilt)),
                Source::Deleted => {
                    changed.insert(name.clone(), None);
                    self.awaited.insert(stamp.set);
                }
                Source::Unknown => drop(self.generated.insert(name.clone())),
            }
        }
        let wanted: Vec<_> = known.iter().map(|(.., (file, document), _)| (&**file, document)).collect();
        let (outlines, recent) = (solar_build::outlines(&self.checkout.top, &wanted)?, self.recent().await?);
        for ((name, stamp, base, (file, _), is_rebuilt), outline) in known.into_iter().zip(outlines) {
            let changes = Changes { pending: &self.since(&base).await?, recent: &recent, is_rebuilt };
            match outline
                .map_or(Next::Unknown, |it| content::next((&stored[name], &stamp), (file, it), &changes))
            {
                Next::Same => {}
                Next::Changed(next) => {
                    changed.insert(name.clone(), Some(next));
                    self.awaited.insert(stamp.set);
                }
                Next::Unknown => drop(self.generated.insert(name.clone())),
            }
        }
        Ok(changed)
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
        let may_be_input = |file: &String| self.job.origin.read.has_generated || self.is_own(file);
        Ok(is_between && self.checkout.changed(own, theirs).await?.iter().any(may_be_input))
    }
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
