//! What a site has imported for a Target. It is stored in the site's registry, so it needs no other file.

use std::collections::BTreeSet;

use jiff::Timestamp;
use oci_registry::Address;
use oci_registry::image_layout::{Entry, Inventory};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cli::transfer::{Label, Reason};

/// The most bytes of a record.
pub(super) const MAX_RECORD: usize = 16 << 20;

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
    /// What an index lists, each like `linux/arm/v7`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub platforms: BTreeSet<String>,
}

/// Returns the platforms in `manifest`, if it is an index. Attestations have the platform `unknown/unknown`.
fn platforms(manifest: &[u8]) -> BTreeSet<String> {
    let index: Value = serde_json::from_slice(manifest).unwrap_or_default();
    let name = |platform: &Value| {
        let parts = ["os", "architecture", "variant"].into_iter().filter_map(|key| platform[key].as_str());
        // Images state this variant or leave it out.
        parts.collect::<Vec<_>>().join("/").replace("/arm64/v8", "/arm64")
    };
    let listed = index["manifests"].as_array().into_iter().flatten().map(|it| name(&it["platform"]));
    listed.filter(|name| !name.is_empty() && name != "unknown/unknown").collect()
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
    pub fn of(label: &Label, inventory: &Inventory) -> Self {
        let tags = tagged(inventory).into_iter().map(|(it, entry)| Tag {
            path: it.path(),
            name: it.tag(),
            digest: it.manifest.to_string(),
            reasons: label.needed_by.get(entry.manifest.as_str()).cloned().unwrap_or_default(),
            platforms: platforms(&inventory.manifest(&it.manifest).bytes),
        });
        Self { version: label.version, created: label.created, tags: tags.collect() }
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
        while record.files.len() > 1 && serde_json::json!(record).to_string().len() > MAX_RECORD {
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
