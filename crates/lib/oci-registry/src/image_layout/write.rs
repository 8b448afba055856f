//! Writes a file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Seek, SeekFrom, Write};

use serde_json::json;

use super::{
    BLOBS, BLOCK, INDEX, INDEX_MEDIA_TYPE, Inventory, LayoutError, MARKER, MAX_INDEX, NAME_ANNOTATION, Part,
    hex, refuse,
};
use crate::Digest;

/// Writes an empty `file`, but leaves gaps for the content of the blobs. Returns each gap's blob and offset. The caller
/// fills them, in any order.
///
/// A blob is left out if `base` lists it for each repository that needs it.
pub fn write<'a>(
    mut file: impl Write + Seek,
    inventory: &'a Inventory,
    base: &Inventory,
) -> Result<Vec<(&'a Part, u64)>, LayoutError> {
    let index = index(inventory);
    if index.len() as u64 > MAX_INDEX {
        return refuse(format!("{INDEX} would have more than {} MiB", MAX_INDEX >> 20));
    }
    // Without this digest, nothing would reveal damage to the names in the index.
    let marker =
        json!({ "imageLayoutVersion": "1.0.0", "indexDigest": Digest::of(index.as_bytes()).as_str() });
    append(&mut file, MARKER, marker.to_string().as_bytes())?;
    append(&mut file, INDEX, index.as_bytes())?;

    let path = |digest| format!("{BLOBS}{}", hex(digest));
    let mut written = BTreeSet::new();
    for Part { digest, .. } in inventory.manifests() {
        if written.insert(digest) {
            append(&mut file, &path(digest), &inventory.manifest(digest).bytes)?;
        }
    }
    let mut known: BTreeMap<String, BTreeSet<&Digest>> = BTreeMap::new();
    for blob in base.blobs() {
        known.entry(base.entries()[blob.entry].path()).or_default().insert(&blob.digest);
    }
    let mut gaps = Vec::new();
    for blob in inventory.blobs() {
        let repository = inventory.entries()[blob.entry].path();
        let is_known = known.get(&repository).is_some_and(|it| it.contains(&blob.digest));
        if !is_known && written.insert(&blob.digest) {
            let offset = header(&mut file, &path(&blob.digest), blob.size)?;
            file.seek(SeekFrom::Start(offset + blob.size.next_multiple_of(BLOCK)))?;
            gaps.push((blob, offset));
        }
    }
    // Two empty blocks end an archive.
    file.write_all(&[0; 1024])?;
    Ok(gaps)
}

fn index(inventory: &Inventory) -> String {
    let manifests = inventory.entries().iter().map(|entry| {
        let manifest = inventory.manifest(&entry.manifest);
        json!({
            "mediaType": manifest.media_type,
            "digest": manifest.digest.as_str(),
            "size": manifest.bytes.len(),
            "annotations": { NAME_ANNOTATION: entry.address.to_string() },
        })
    });
    let manifests: Vec<_> = manifests.collect();
    let mut index = json!({ "schemaVersion": 2, "mediaType": INDEX_MEDIA_TYPE, "manifests": manifests });
    if !inventory.annotations().is_empty() {
        index["annotations"] = json!(inventory.annotations());
    }
    index.to_string()
}

fn append(file: &mut (impl Write + Seek), path: &str, content: &[u8]) -> io::Result<()> {
    let size = content.len() as u64;
    let offset = header(file, path, size)?;
    file.write_all(content)?;
    file.seek(SeekFrom::Start(offset + size.next_multiple_of(BLOCK))).map(drop)
}

/// Writes a header, and returns the offset of the content. GNU's format allows sizes above 8 GiB.
fn header(file: &mut (impl Write + Seek), path: &str, size: u64) -> io::Result<u64> {
    let mut header = tar::Header::new_gnu();
    header.set_path(path)?;
    header.set_entry_type(tar::EntryType::Regular);
    header.set_size(size);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_cksum();
    file.write_all(header.as_bytes())?;
    file.stream_position()
}
