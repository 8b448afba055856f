//! What a site has imported for a Target. It is stored in the site's registry, so it needs no other file.

use std::collections::BTreeSet;

use jiff::Timestamp;
use oci_registry::image_layout::{Entry, Inventory};
use oci_registry::{Address, Digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::label::{Label, Reason};

/// The most bytes of a record.
pub(super) const MAX_RECORD: usize = 16 << 20;
/// The room for the fields that make it the configuration of an image.
const IMAGE_FIELDS: usize = 1 << 10;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    /// `NAMESPACE/NAME`.
    pub target: String,
    /// See [`Label::chart_path`].
    pub chart_path: String,
    /// The last one first.
    pub files: Vec<Imported>,
}

/// A file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Imported {
    pub version: i64,
    pub created: Option<Timestamp>,
    /// The last one is the bootstrap chart.
    pub tags: Vec<Tag>,
}

/// A tag at the site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tag {
    /// The repository below the site's hostname.
    pub path: String,
    pub name: String,
    pub digest: String,
    /// See [`Label::needed_by`].
    pub reasons: BTreeSet<Reason>,
    /// Its platforms, each like `linux/arm/v7`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub platforms: BTreeSet<String>,
}

/// Returns the platforms of an index or an image. `config` returns a blob. Attestations have the platform `unknown/unknown`.
fn platforms(manifest: &[u8], config: impl Fn(&Digest) -> Option<Value>) -> BTreeSet<String> {
    let manifest: Value = serde_json::from_slice(manifest).unwrap_or_default();
    let own = manifest["config"]["digest"].as_str().and_then(|it| config(&it.parse().ok()?));
    let name = |platform: &Value| {
        let parts = ["os", "architecture", "variant"].into_iter().filter_map(|key| platform[key].as_str());
        // Images state this variant or leave it out.
        parts.collect::<Vec<_>>().join("/").replace("/arm64/v8", "/arm64")
    };
    let listed = manifest["manifests"].as_array().into_iter().flatten().map(|it| &it["platform"]);
    listed.chain(&own).map(name).filter(|name| !name.is_empty() && name != "unknown/unknown").collect()
}

/// Returns all that gets a tag at the site, each with the entry that needs it. The manifests in an index get one, too, because
/// the garbage collection of Distribution 2 would delete them.
pub(super) fn tagged(inventory: &Inventory) -> Vec<(Entry, &Entry)> {
    let entries = inventory.entries();
    let listed = inventory.manifests().iter().filter(|part| part.digest != entries[part.entry].manifest);
    let listed = listed.map(|part| {
        let index = &entries[part.entry];
        let address = Address { reference: part.digest.clone().into(), ..index.address.clone() };
        (Entry { address, manifest: part.digest.clone() }, index)
    });
    listed.chain(entries.iter().map(|entry| (entry.clone(), entry))).collect()
}

impl Imported {
    /// `config` returns the configuration of an image by its digest.
    pub fn of(label: &Label, inventory: &Inventory, config: impl Fn(&Digest) -> Option<Value>) -> Self {
        let tags = tagged(inventory).into_iter().map(|(it, entry)| Tag {
            path: it.path(),
            name: it.tag(),
            digest: it.manifest.to_string(),
            reasons: label.needed_by.get(entry.manifest.as_str()).cloned().unwrap_or_default(),
            platforms: platforms(&inventory.manifest(&it.manifest).bytes, &config),
        });
        Self { version: label.version, created: label.created, tags: tags.collect() }
    }

    /// Adds the tags of other Targets that this one now uses, too. Otherwise pruning could take the parts of a shared image.
    pub fn relying_on(mut self, others: &[Tag]) -> Self {
        for theirs in others {
            let is_same_tag = |it: &Tag| (&it.path, &it.name) == (&theirs.path, &theirs.name);
            if !self.tags.iter().any(is_same_tag) {
                let ours = self.tags.iter().filter(|it| it.path == theirs.path);
                let reasons = ours.flat_map(|it| it.reasons.clone()).collect();
                self.tags.insert(0, Tag { reasons, ..theirs.clone() });
            }
        }
        self
    }
}

impl Record {
    /// Returns whether `file` has the bootstrap chart of the last one, but would bring back earlier signatures or images.
    pub fn has_replaced(&self, file: &Imported) -> bool {
        let Some((last, earlier)) = self.files.split_first() else { return false };
        let is_older = file.created < last.created || earlier.contains(file);
        let digests = |file: &Imported| file.tags.iter().map(|it| it.digest.clone()).collect::<Vec<_>>();
        is_older && digests(file).last() == digests(last).last() && digests(file) != digests(last)
    }

    /// Returns the record after the import of `file`. If it would be too large, the first files are forgotten.
    pub fn with(&self, file: Imported) -> Self {
        let mut record = self.clone();
        if record.files.first().is_none_or(|last| last.tags != file.tags) {
            record.files.insert(0, file);
        }
        while record.files.len() > 1
            && serde_json::json!(record).to_string().len() + IMAGE_FIELDS > MAX_RECORD
        {
            record.files.pop();
        }
        record
    }

    pub fn tags(&self) -> impl Iterator<Item = &Tag> {
        self.files.iter().flat_map(|file| &file.tags)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns a file with `PATH:NAME@DIGEST[<REASON]...` for each tag, and the bootstrap chart `bVERSION`.
    pub fn file(version: i64, created: Option<i64>, tags: &str) -> Imported {
        let reason = |text: &str| match text.split_once('=') {
            Some(("chart", digest)) => Reason::Chart(digest.to_owned()),
            Some(("workload", name)) => Reason::Workload(name.to_owned()),
            Some(("kept", name)) => Reason::Kept(name.to_owned()),
            _ => Reason::Flag,
        };
        let tag = |text: &str| {
            let parts: Vec<_> = text.split([':', '@', '<']).map(str::to_owned).collect();
            Tag {
                path: parts[0].clone(),
                name: parts[1].clone(),
                digest: parts[2].clone(),
                reasons: parts[3..].iter().map(|it| reason(it)).collect(),
                platforms: BTreeSet::new(),
            }
        };
        let tags = format!("{tags} bootstrap:v{version}@b{version}").split_whitespace().map(tag).collect();
        Imported { version, created: created.map(|it| Timestamp::from_second(it).unwrap()), tags }
    }

    #[test]
    fn an_index_and_a_single_image_name_their_platforms_alike() {
        let arm = serde_json::json!({ "os": "linux", "architecture": "arm64", "variant": "v8" });
        let unknown = serde_json::json!({ "os": "unknown", "architecture": "unknown" });
        for manifest in [
            serde_json::json!({ "manifests": [{ "platform": arm }, { "platform": unknown }] }),
            serde_json::json!({ "config": { "digest": Digest::of(b"").as_str() } }),
        ] {
            let found = platforms(manifest.to_string().as_bytes(), |_| Some(arm.clone()));
            assert_eq!(Vec::from_iter(found), ["linux/arm64"], "{manifest}");
        }
    }

    #[test]
    fn a_file_keeps_the_parts_of_a_tag_that_another_target_has_moved() {
        let theirs = file(1, None, "web:pinned-b@b web:1@new");
        let ours = file(1, None, "web:pinned-a@a web:1@old").relying_on(&theirs.tags);
        assert_eq!(ours, file(1, None, "web:pinned-b@b web:pinned-a@a web:1@old"));
    }

    #[test]
    fn an_earlier_file_for_the_same_chart_is_recognized() {
        let signed = |created, key: &str| file(1, created, &format!("bootstrap:signatures@{key}"));
        for (files, next, expected) in [
            (vec![], signed(Some(1), "old"), false),
            (vec![signed(Some(2), "new")], signed(Some(1), "old"), true),
            (vec![signed(Some(2), "new")], signed(None, "old"), true),
            (vec![signed(Some(2), "new")], signed(Some(1), "new"), false),
            (vec![signed(Some(2), "new")], signed(Some(3), "old"), false),
            (vec![signed(Some(2), "new")], file(2, Some(1), ""), false),
            (vec![signed(None, "old")], signed(None, "new"), false),
            (vec![signed(None, "new"), signed(None, "old")], signed(None, "old"), true),
        ] {
            let record = Record { files, ..Record::default() };
            assert_eq!(record.has_replaced(&next), expected, "{record:?} {next:?}");
        }
    }
}
