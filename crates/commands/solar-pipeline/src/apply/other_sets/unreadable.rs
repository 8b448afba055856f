//! The commit's changes to objects that the account may not read. It only has git, and cannot see whether their job has run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_api::GROUP;

use super::together::{Span, Unseen};
use super::{OtherSets, is_prose, template};
use crate::git::Tree;

/// The namespaces in which the account can read an object, by its kind and name.
pub(in crate::apply) type Visible<'a> = BTreeMap<(&'a str, &'a str), BTreeSet<&'a str>>;

/// The kinds that give Targets their workloads.
const SELECTING: [&str; 3] = ["Release", "Profile", "ReleaseBinding"];

/// Returns whether a step changes what Releases read of a Target that exists.
fn alters((old, new): &(Value, Value)) -> bool {
    let differs = |path: &&str| old.pointer(path) != new.pointer(path);
    !old.is_null() && (new.is_null() || ["/metadata/labels", "/spec/userdata"].iter().any(differs))
}

/// Returns the manifests that are not `visible`. Of several without a namespace, any may be the unseen one.
fn unseen<'a>(all: &'a [(&'a Path, Value)], visible: &Visible<'_>) -> Vec<(&'a Path, &'a Value)> {
    let id = |it: &'a Value| {
        (it["kind"].as_str().unwrap_or_default(), it["metadata"]["name"].as_str().unwrap_or_default())
    };
    let mut files = BTreeMap::<_, BTreeSet<_>>::new();
    for (file, manifest) in all {
        files.entry(id(manifest)).or_default().insert(file);
    }
    let is_seen = |it: &'a Value| {
        visible.get(&id(it)).is_some_and(|namespaces| match it["metadata"]["namespace"].as_str() {
            Some(namespace) => namespaces.contains(namespace),
            None => files[&id(it)].len() <= namespaces.len(),
        })
    };
    all.iter().filter(|(_, it)| !is_seen(it)).map(|(file, it)| (*file, it)).collect()
}

impl OtherSets<'_> {
    /// Returns the inputs of the kustomizations that read one of the `files`.
    async fn beside(&self, files: &BTreeSet<PathBuf>) -> Result<BTreeSet<PathBuf>, String> {
        if files.is_empty() {
            return Ok(BTreeSet::new());
        }
        let all = self.checkout.files("HEAD").await?;
        let folders: Vec<_> =
            all.iter().filter_map(|it| solar_build::kustomized_folder(Path::new(it))).collect();
        // A sparse checkout may lack the kustomization, which could then read any manifest.
        let is_lacking = |it: &&Path| !solar_build::has_kustomization(&self.checkout.top.join(it));
        if folders.iter().any(|folder| files.iter().any(|it| it.starts_with(folder)) && is_lacking(folder)) {
            return Ok(all.iter().map(PathBuf::from).filter(|it| solar_build::is_manifest(it)).collect());
        }
        let inputs = solar_build::kustomization_inputs(&self.checkout.top, &folders)?;
        Ok(inputs.into_iter().filter(|it| !it.is_disjoint(files)).flatten().collect())
    }

    /// Names a Target that is not `visible`, and changes together with the files of this run. If a kustomization or a template makes
    /// the Targets, it names a changed file that may go into them.
    pub async fn unseen_target(&mut self, visible: &Visible<'_>) -> Result<Option<Unseen>, String> {
        let Some(together) = self.together("targetSelector").await? else { return Ok(None) };
        let is_unseen = |kind: &str, name: &str| kind == "Target" && !visible.contains_key(&(kind, name));
        let up_to_head = together.span.as_ref().filter(|it| it.end.is_none());
        for ((kind, name, _), steps) in self.steps(up_to_head.map(|it| &*it.start)).await? {
            if is_unseen(kind, &name) && steps.iter().any(alters) {
                return Ok(Some(together.unseen(format!("Target {name}"))));
            }
        }
        let written = self.written().await?;
        let unseen = written.manifests.iter().filter(|((kind, name), _)| is_unseen(kind, name));
        let files: BTreeSet<_> = unseen.flat_map(|(_, all)| all).map(|(file, _)| file.clone()).collect();
        let template = written.templates.get("Target").cloned();
        // The commit that brings a repository both its first Targets and its first Releases cannot hurt a workload.
        if let Some(span) = together.span.as_ref().filter(|_| self.own_commit.is_none()) {
            let earlier = self.checkout.files(&span.start).await?;
            if !earlier.iter().map(Path::new).any(|it| files.contains(it) || template.as_deref() == Some(it))
            {
                return Ok(None);
            }
        }
        let beside = self.beside(&files).await?;
        // The steps have shown that the manifests themselves change nothing that Releases read.
        let inputs = if up_to_head.is_some() { &beside - &files } else { &beside | &files };
        Ok(together.find("Targets", &inputs, template.or(self.script(&files).await?).as_ref()))
    }

    /// Names a file that changes together with those of this run, and may go into a Release, a Profile or a binding that is not
    /// `visible`.
    pub async fn unseen_release(&self, visible: &Visible<'_>) -> Result<Option<Unseen>, String> {
        let Some(together) = self.together("kind: Target").await? else { return Ok(None) };
        let (checkout, mut texts) = (self.checkout, Vec::new());
        let files = checkout.files_with(&SELECTING, Tree::Commit).await?;
        for file in files.intersection(&checkout.files_with(&[GROUP], Tree::Commit).await?) {
            texts.push((file.clone(), checkout.text(file).await?));
        }
        // The commit may have deleted the manifest.
        if let Some(Span { start, .. }) = &together.span {
            for file in checkout.changed_with(start, start, &SELECTING).await? {
                texts.push((PathBuf::from(&file), checkout.text_in(start, file.as_ref()).await?));
            }
        }
        let is_selecting = |it: &Value| {
            it["apiVersion"].as_str().is_some_and(|it| it.starts_with(GROUP))
                && SELECTING.iter().any(|kind| it["kind"] == *kind)
        };
        let (mut all, mut template) = (Vec::new(), None);
        for (file, text) in texts.iter().filter(|(file, _)| !is_prose(file)) {
            let text = text.as_deref().unwrap_or_default();
            if !template::kinds(text, &SELECTING).is_empty() {
                template = Some(file.clone());
            }
            let objects = solar_input::objects(text).unwrap_or_default();
            all.extend(objects.into_iter().filter(is_selecting).map(|it| (&**file, it)));
        }
        let mut unseen = unseen(&all, visible);
        unseen.retain(|(file, _)| !self.is_own(&file.to_string_lossy()));
        let mut inputs: BTreeSet<_> = unseen.iter().map(|(file, _)| file.to_path_buf()).collect();
        let template = template.or(self.script(&inputs).await?);
        inputs.extend(self.beside(&inputs).await?);
        unseen.retain(|(_, it)| it["kind"] == "Release");
        for outline in solar_build::outlines(&checkout.top, &unseen)?.into_iter().flatten() {
            inputs.extend(outline.inputs);
        }
        Ok(together.find("Releases", &inputs, template.as_ref()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_namesake_of_a_visible_release_may_be_unseen() {
        let visible: Visible<'_> = [(("Release", "web"), ["fleet"].into())].into();
        // Each word is a file, with the name and the namespace in it.
        for (files, expected) in [
            ("a:web", ""),
            ("a:api", "a"),
            ("a:web:fleet b:web:team", "b"),
            ("a:web:fleet b:web", "b"),
            ("a:web b:web", "a b"),
        ] {
            let written = |word: &'static str| {
                let parts: Vec<_> = word.split(':').collect();
                let metadata = json!({ "name": parts[1], "namespace": parts.get(2) });
                (Path::new(parts[0]), json!({ "kind": "Release", "metadata": metadata }))
            };
            let all: Vec<_> = files.split(' ').map(written).collect();
            let found: Vec<_> = unseen(&all, &visible).iter().map(|it| it.0.display().to_string()).collect();
            assert_eq!(found.join(" "), expected, "{files}");
        }
    }
}
