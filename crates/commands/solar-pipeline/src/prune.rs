//! Decides which members a prune spares, for `apply` and for `plan`. A spared member is missing from the files, but was not deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::git::{Checkout, Tree};
use crate::record::Key;
use crate::stamp::Stamp;

/// An object of a set that the files lack.
pub struct Member<'a> {
    /// Its kind and name.
    pub key: &'a Key,
    /// The object, as it was last applied.
    pub object: &'a Value,
    /// The commit that has last changed it, if that is known. A move may take several commits, so a file that is younger than
    /// that may be its first half.
    pub last_written: Option<&'a str>,
}

/// Where manifests are searched.
pub struct Search<'a> {
    /// The checkout with the files.
    pub checkout: &'a Checkout,
    /// Which of its files count.
    pub tree: Tree,
    /// The commit that was last applied. Without one, any file that may be the manifest counts.
    pub base: Option<&'a str>,
    /// The files with the manifests of the set. A kustomization may turn one into an object of another name or namespace.
    pub applied: BTreeSet<&'a Path>,
}

/// Why a member is not pruned.
#[derive(Debug)]
pub enum Reason {
    /// Its manifest has only moved.
    Manifest {
        /// The file that has it, from the top of the checkout.
        file: PathBuf,
        /// Whether `build` has also written the object into the checkout.
        is_built: bool,
    },
    /// It has this annotation or label.
    Mark(String),
}

impl fmt::Display for Reason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Manifest { file, .. } => write!(out, "{} still has its manifest", file.display()),
            Self::Mark(mark) => write!(out, "it has {mark}"),
        }
    }
}

/// Whether a file has the manifest of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    No,
    /// It has a UID, so the server has printed it. That may be for a backup, or for `plan --targets`.
    Export,
    /// It names no namespace, or cannot be parsed. So it may be a namesake of another team, or a template.
    Maybe,
    Yes,
}

/// The content of a file.
enum Content<'a> {
    Objects(Vec<Value>),
    /// The words of a text that cannot be parsed.
    Words(Vec<&'a str>),
}

/// Returns the words of a text that cannot be parsed, such as a template.
fn words(text: &str) -> Vec<&str> {
    text.split(|it: char| it.is_whitespace() || "\"',:{}".contains(it)).filter(|it| !it.is_empty()).collect()
}

/// Returns whether the [`words`] have a `field`, which is a key and its value.
fn has_field(words: &[&str], field: [&str; 2]) -> bool {
    words.windows(2).any(|it| it == field)
}

impl<'a> Content<'a> {
    fn of(text: &'a str) -> Self {
        solar_input::written_objects(text).map_or_else(|_| Self::Words(words(text)), Self::Objects)
    }

    fn has(&self, key: &Key) -> Match {
        let of_object = |it: &Value| {
            let group =
                it["apiVersion"].as_str().map(|it| it.rsplit_once('/').map_or("", |(group, _)| group));
            if group != Some(&key.group) || it["kind"] != *key.kind || it["metadata"]["name"] != *key.name {
                return Match::No;
            }
            match it["metadata"]["namespace"].as_str().unwrap_or_default() {
                namespace if key.namespace.is_empty() || key.namespace == namespace => {
                    if it["metadata"]["uid"].is_string() {
                        Match::Export
                    } else {
                        Match::Yes
                    }
                }
                "" => Match::Maybe,
                _ => Match::No,
            }
        };
        match self {
            Self::Objects(all) => all.iter().map(of_object).max().unwrap_or(Match::No),
            Self::Words(words) => {
                let has = |field| has_field(words, field);
                if has(["kind", &key.kind]) && has(["name", &key.name]) { Match::Maybe } else { Match::No }
            }
        }
    }
}

impl Search<'_> {
    /// Returns whether `file` counts as the manifest of `member`.
    async fn is_manifest(&self, file: &Path, found: Match, member: &Member<'_>) -> Result<bool, String> {
        Ok(match (found, self.base) {
            (Match::No, _) => false,
            // Only a move makes a doubtful file the manifest. The stamp remembers that for later commits.
            (Match::Export | Match::Maybe, Some(base)) => {
                Stamp::of(member.object).is_some_and(|it| it.is_spared)
                    || self.checkout.has_touched(base, self.tree, file).await?
                    || found == Match::Maybe
                        && self.checkout.has_added(member.last_written.unwrap_or(base), file).await?
            }
            (_, None) | (Match::Yes, _) => true,
        })
    }
}

/// Returns the `members` that are spared without a checkout: those with a mark against pruning.
pub fn marked(members: &[Member<'_>]) -> BTreeMap<Key, Reason> {
    let marked =
        members.iter().filter_map(|it| Some((it.key, solar_build::mark_against_pruning(it.object)?)));
    marked.map(|(key, mark)| (key.clone(), Reason::Mark(mark.to_owned()))).collect()
}

/// Returns the `members` that are spared, because of a manifest elsewhere in the checkout or a mark.
pub async fn spared(search: &Search<'_>, members: &[Member<'_>]) -> Result<BTreeMap<Key, Reason>, String> {
    let Search { checkout, tree, applied, .. } = search;
    let kinds: BTreeSet<_> = members.iter().map(|it| &*it.key.kind).collect();
    let names: Vec<_> = members.iter().map(|it| &*it.key.name).collect();
    let with_kind = checkout.files_with(&Vec::from_iter(kinds), *tree).await?;
    let with_name = checkout.files_with(&names, *tree).await?;
    let (mut moved, mut built) = (BTreeMap::new(), BTreeSet::new());
    for file in with_kind.intersection(&with_name).filter(|it| !applied.contains(it.as_path())) {
        let Some(text) = checkout.text(file).await? else { continue };
        let content = Content::of(&text);
        // Prose may quote a manifest.
        if matches!(content, Content::Words(_)) && !solar_build::is_manifest(file) {
            continue;
        }
        for member in members {
            let found = content.has(member.key);
            if search.is_manifest(file, found, member).await? {
                moved.entry(member.key).or_insert(file);
            }
            if found != Match::No && solar_build::output::is_own(&text) {
                built.insert(member.key);
            }
        }
    }
    let mut reasons = marked(members);
    for (key, file) in moved {
        let reason = Reason::Manifest { file: file.clone(), is_built: built.contains(key) };
        reasons.entry(key.clone()).or_insert(reason);
    }
    Ok(reasons)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_is_known_by_its_group_kind_namespace_and_name() {
        let key = Key::try_from("Secret./fleet/web".to_owned()).unwrap();
        let secret = |metadata: &str| format!("apiVersion: v1\nkind: Secret\nmetadata: {{{metadata}}}\n");
        let own = secret("name: web, namespace: fleet");
        for (text, expected) in [
            (own.clone(), Match::Yes),
            (format!("{}---\n{own}", secret("name: web")), Match::Yes),
            (secret("name: web, namespace: fleet, uid: a"), Match::Export),
            (secret("name: web"), Match::Maybe),
            (format!("{own}data: [\n"), Match::Maybe),
            (format!("{own}{}", secret("name: db")), Match::Maybe),
            (secret("name: web, namespace: other"), Match::No),
            (secret("name: web-2, namespace: fleet"), Match::No),
            (own.replace("v1", "vault.example/v1"), Match::No),
            (own.replace("Secret", "ConfigMap"), Match::No),
            ("secretRef: {kind: Secret, name: web}".to_owned(), Match::No),
            ("kind: Service\nname: web\n{{ .Secret }} [".to_owned(), Match::No),
        ] {
            assert_eq!(Content::of(&text).has(&key), expected, "{text}");
        }
    }
}
