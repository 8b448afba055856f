//! Reads a file that came from elsewhere.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Seek, SeekFrom};

use bytes::Bytes;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::{
    BLOBS, BLOCK, Entry, INDEX, Inventory, LayoutError, MARKER, MAX_INDEX, MAX_PARTS, NAME_ANNOTATION, refuse,
};
use crate::transfer::is_digest_of;
use crate::{Address, Digest, MANIFEST_LIMIT};

/// How many bytes of a blob are read at once.
const CHUNK: u64 = 256 << 10;
/// The most bytes of `oci-layout`.
const MAX_MARKER: u64 = 4 << 10;
/// The most zeros at the end. Some programs fill up a last record with them.
const MAX_PADDING: u64 = 1 << 20;

/// A file whose structure, index and manifests are intact.
#[derive(Debug)]
pub struct LayoutFile {
    /// Its artifacts.
    pub inventory: Inventory,
    /// Its manifests and blobs. A blob of the inventory is missing here if the writer has left it out.
    pub extents: BTreeMap<Digest, Extent>,
}

/// The place of a manifest or a blob in a file.
#[derive(Clone, Debug)]
pub struct Extent {
    digest: Digest,
    place: Place,
}

#[derive(Clone, Copy, Debug)]
struct Place {
    offset: u64,
    size: u64,
}

impl LayoutFile {
    /// Reads the headers, the index and the manifests. The time does not depend on the size of the blobs.
    pub fn read(mut file: impl Read + Seek) -> Result<Self, LayoutError> {
        let places = scan(&mut file)?;
        let (entries, annotations) = entries(&index(&mut file, &places)?)?;
        let extents = places.into_iter().filter_map(|(path, place)| {
            let digest = blob_digest(&path)?;
            Some((digest.clone(), Extent { digest, place }))
        });
        let extents: BTreeMap<Digest, Extent> = extents.collect();

        let inventory = Inventory::new(entries, |digest| match extents.get(digest) {
            None => refuse(format!("the manifest {digest} is missing")),
            Some(extent) if extent.place.size > MANIFEST_LIMIT as u64 => {
                refuse(format!("the manifest {digest} has more than {} MiB", MANIFEST_LIMIT >> 20))
            }
            Some(extent) => Ok(extent.chunks(&mut file).collect::<io::Result<Vec<_>>>()?.concat().into()),
        })?;
        let mut unlisted: BTreeSet<&Digest> = extents.keys().collect();
        for part in inventory.manifests().iter().chain(inventory.blobs()) {
            unlisted.remove(&part.digest);
            if extents.get(&part.digest).is_some_and(|extent| extent.place.size != part.size) {
                return refuse(format!("the blob {} does not have the size in its manifest", part.digest));
            }
        }
        if let Some(digest) = unlisted.first() {
            return refuse(format!("the blob {digest} belongs to no artifact"));
        }
        Ok(Self { inventory: inventory.with_annotations(annotations), extents })
    }
}

impl Extent {
    /// Reads the content from `file`. If it does not match its digest, an error takes the place of the last chunk, so
    /// that no receiver gets all of it.
    pub fn chunks<F: Read + Seek>(&self, mut file: F) -> impl Iterator<Item = io::Result<Bytes>> + use<F> {
        let Self { digest, place } = self.clone();
        let mut hash = Sha256::new();
        // An empty blob has one chunk, too.
        (0..place.size.div_ceil(CHUNK).max(1)).map(move |number| {
            let start = number * CHUNK;
            let size = CHUNK.min(place.size - start);
            let chunk = bytes_at(&mut file, Place { offset: place.offset + start, size })
                .map_err(|error| io::Error::other(format!("the blob {digest} cannot be read: {error}")))?;
            hash.update(&chunk);
            if start + size == place.size && !is_digest_of(&digest, hash.clone()) {
                return Err(io::Error::other(format!("the blob {digest} does not match its digest")));
            }
            Ok(chunk.into())
        })
    }
}

fn bytes_at(file: &mut (impl Read + Seek), place: Place) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(place.size).map_err(io::Error::other)?];
    file.seek(SeekFrom::Start(place.offset))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn blob_digest(path: &str) -> Option<Digest> {
    format!("sha256:{}", path.strip_prefix(BLOBS)?).parse().ok()
}

/// Returns the place of each file in the archive. Extended headers are refused like links, so none is ever loaded.
fn scan(file: &mut (impl Read + Seek)) -> Result<BTreeMap<String, Place>, LayoutError> {
    let length = file.seek(SeekFrom::End(0))?;
    let (mut places, mut offset, mut previous) = (BTreeMap::new(), 0, None::<String>);
    // The marker, the index, three folders and the end are no parts.
    for _ in 0..MAX_PARTS + 6 {
        let broken = |how: &str| match &previous {
            Some(previous) => refuse(format!("it is {how} after {previous}")),
            None => refuse("it is not an uncompressed tar archive"),
        };
        let rest = length.saturating_sub(offset);
        if rest < 2 * BLOCK {
            return broken("cut");
        }
        let block = bytes_at(file, Place { offset, size: BLOCK })?;
        if is_zeros(&block) {
            let is_end = rest <= MAX_PADDING && is_zeros(&bytes_at(file, Place { offset, size: rest })?);
            return if is_end { Ok(places) } else { broken("damaged") };
        }
        let header = tar::Header::from_byte_slice(&block);
        let Some(size) = header.entry_size().ok().filter(|_| has_valid_checksum(header)) else {
            return broken("damaged");
        };
        let path = path_in_layout(header, size)?;
        let name = blob_digest(&path).map_or_else(|| path.clone(), |digest| format!("the blob {digest}"));
        if size > rest - BLOCK {
            return refuse(format!("it is cut within {name}"));
        }
        let place = Place { offset: offset + BLOCK, size };
        if header.entry_type().is_file() && places.insert(path, place).is_some() {
            return refuse(format!("it contains {name} twice"));
        }
        offset = place.offset + size.next_multiple_of(BLOCK);
        previous = Some(name);
    }
    refuse(format!("it contains more than {MAX_PARTS} files"))
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

fn has_valid_checksum(header: &tar::Header) -> bool {
    let mut expected = header.clone();
    expected.set_cksum();
    header.cksum().ok() == expected.cksum().ok()
}

/// Returns the path of a file or folder that belongs in a layout. Folders appear if `tar` has packed the files again.
fn path_in_layout(header: &tar::Header, size: u64) -> Result<String, LayoutError> {
    let written = String::from_utf8_lossy(&header.path_bytes()).into_owned();
    let path = written.strip_prefix("./").unwrap_or(&written);
    let belongs = match header.entry_type() {
        tar::EntryType::Regular => [MARKER, INDEX].contains(&path) || blob_digest(path).is_some(),
        tar::EntryType::Directory => size == 0 && ["", "blobs/", BLOBS].contains(&path),
        tar::EntryType::Link | tar::EntryType::Symlink => return refuse(format!("{written:?} is a link")),
        _ => return refuse(format!("{written:?} is not a plain file")),
    };
    if belongs { Ok(path.to_owned()) } else { refuse(format!("the path {written:?} is outside the layout")) }
}

/// Returns the verified content of `index.json`.
fn index(file: &mut (impl Read + Seek), places: &BTreeMap<String, Place>) -> Result<Vec<u8>, LayoutError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Marker {
        index_digest: String,
    }
    let mut content = |path: &str, limit: u64| match places.get(path) {
        None => refuse(format!("{path} is missing")),
        Some(place) if place.size > limit => refuse(format!("{path} has more than {} KiB", limit >> 10)),
        Some(place) => Ok(bytes_at(file, *place)?),
    };
    let (marker, index) = (content(MARKER, MAX_MARKER)?, content(INDEX, MAX_INDEX)?);
    match serde_json::from_slice::<Marker>(&marker) {
        Ok(marker) if marker.index_digest == Digest::of(&index).as_str() => Ok(index),
        Ok(_) => refuse(format!("{INDEX} does not match its digest")),
        Err(_) => refuse(format!("{MARKER} does not state the digest of {INDEX}")),
    }
}

/// Returns the entries and the annotations of `index.json`.
pub(super) fn entries(index: &[u8]) -> Result<(Vec<Entry>, BTreeMap<String, String>), LayoutError> {
    #[derive(Deserialize)]
    struct Index {
        manifests: Vec<Listed>,
        #[serde(default)]
        annotations: BTreeMap<String, String>,
    }
    #[derive(Deserialize)]
    struct Listed {
        digest: String,
        annotations: BTreeMap<String, String>,
    }
    let Ok(Index { manifests, annotations }) = serde_json::from_slice(index) else {
        return refuse(format!("{INDEX} is not an index of named artifacts"));
    };
    let entry = |listed: Listed| {
        let address = Address::parse(listed.annotations.get(NAME_ANNOTATION)?)?;
        Some(Entry { address, manifest: listed.digest.parse().ok()? })
    };
    let entries = manifests.into_iter().zip(1..).map(|(listed, number): (_, usize)| {
        entry(listed)
            .ok_or_else(|| LayoutError(format!("entry {number} of {INDEX} has no valid name or digest")))
    });
    Ok((entries.collect::<Result<_, _>>()?, annotations))
}
