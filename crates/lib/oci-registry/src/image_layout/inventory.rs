//! The artifacts of a file, and all that they consist of.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{
    INDEX_MEDIA_TYPE, LayoutError, MAX_BLOB, MAX_DEPTH, MAX_ENTRIES, MAX_MANIFESTS, MAX_PARTS, hex,
    mirror_path, refuse,
};
use crate::{
    Address, Blob, Contents, Descriptor, Digest, MANIFEST_MEDIA_TYPE, Parts, Reference, check_repository,
    check_tag,
};

const MEDIA_TYPES: [&str; 4] = [
    MANIFEST_MEDIA_TYPE,
    INDEX_MEDIA_TYPE,
    "application/vnd.docker.distribution.manifest.v2+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
];

/// An artifact in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its original address.
    pub address: Address,
    /// The digest of its manifest or index.
    pub manifest: Digest,
}

impl Entry {
    /// Returns its repository below a mirror.
    pub fn path(&self) -> String {
        mirror_path(&self.address.host, &self.address.repository)
    }

    /// Returns its tag in a mirror. An artifact without one gets `pinned-HEX`, so that garbage collection spares it.
    pub fn tag(&self) -> String {
        match &self.address.reference {
            Reference::Tag(tag) => tag.clone(),
            Reference::Digest(digest) => format!("pinned-{}", hex(digest)),
        }
    }
}

/// A manifest or a blob that a repository needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The position of an entry that needs it.
    pub entry: usize,
    /// Its digest.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
}

/// Artifacts whose names are valid, whose manifests are complete, and that are within the limits of a file.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    entries: Vec<Entry>,
    contents: BTreeMap<Digest, (Blob, Parts)>,
    manifests: Vec<Part>,
    blobs: Vec<Part>,
    annotations: BTreeMap<String, String>,
}

impl Inventory {
    /// Follows `entries` down to their blobs. `load` returns a manifest, and must have verified its digest.
    pub fn new(
        entries: Vec<Entry>,
        load: impl FnMut(&Digest) -> Result<Bytes, LayoutError>,
    ) -> Result<Self, LayoutError> {
        check_names(&entries)?;
        let paths: Vec<String> = entries.iter().map(Entry::path).collect();
        let mut walk = Walk {
            load,
            paths: &paths,
            found: Self::default(),
            seen: BTreeSet::new(),
            sizes: BTreeMap::new(),
            references: 0,
            bytes: 0,
        };
        for (position, entry) in entries.iter().enumerate().rev() {
            let named = |error| LayoutError(format!("{}: {error}", entry.address));
            walk.manifest(position, &entry.manifest, 0).map_err(named)?;
        }
        Ok(Self { entries, ..walk.found })
    }

    /// Replaces the annotations of `index.json`.
    pub fn with_annotations(self, annotations: BTreeMap<String, String>) -> Self {
        Self { annotations, ..self }
    }

    /// Returns the annotations of `index.json`, which describe the whole file.
    pub fn annotations(&self) -> &BTreeMap<String, String> {
        &self.annotations
    }

    /// Returns the entries with a layer that registries do not hold. Many registries refuse their manifests.
    pub fn with_foreign_layers(&self) -> Vec<&Entry> {
        let has_one = |part: &&Part| match &self.contents[&part.digest].1 {
            Parts::Image { layers, .. } => layers.iter().any(|layer| is_foreign(&layer.media_type)),
            Parts::Index(_) => false,
        };
        let positions: BTreeSet<usize> =
            self.manifests.iter().filter(has_one).map(|part| part.entry).collect();
        positions.into_iter().map(|position| &self.entries[position]).collect()
    }

    /// Returns the artifacts, in the order in which their tags are set.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the manifests of each repository, in an order that registries accept: an index follows its manifests.
    /// Later entries come first, so a signature follows the artifact whose tag it precedes.
    pub fn manifests(&self) -> &[Part] {
        &self.manifests
    }

    /// Returns the blobs of each repository.
    pub fn blobs(&self) -> &[Part] {
        &self.blobs
    }

    /// Returns a manifest or an index.
    ///
    /// # Panics
    /// If `digest` is neither that of an entry nor in [`Self::manifests`].
    pub fn manifest(&self, digest: &Digest) -> &Blob {
        &self.contents[digest].0
    }
}

fn check_names(entries: &[Entry]) -> Result<(), LayoutError> {
    if entries.len() > MAX_ENTRIES {
        return refuse(format!("there are more than {MAX_ENTRIES} artifacts"));
    }
    let mut names = BTreeSet::new();
    for entry in entries {
        let (address, path, tag) = (&entry.address, entry.path(), entry.tag());
        if let Err(error) = check_repository(&path).and_then(|()| check_tag(&tag)) {
            return refuse(format!("no mirror can hold {address}: {error}"));
        }
        if matches!(&address.reference, Reference::Digest(named) if *named != entry.manifest) {
            return refuse(format!("{address} is listed with the digest {}", entry.manifest));
        }
        if !names.insert((path, tag)) {
            return refuse(format!("{address} is listed twice"));
        }
    }
    Ok(())
}

struct Walk<'a, L> {
    load: L,
    /// The repository of each entry.
    paths: &'a [String],
    found: Inventory,
    /// The repository and digest of each part that was found, and whether it is a manifest.
    seen: BTreeSet<(&'a str, Digest, bool)>,
    sizes: BTreeMap<Digest, u64>,
    references: usize,
    /// The size of all manifests.
    bytes: usize,
}

impl<L: FnMut(&Digest) -> Result<Bytes, LayoutError>> Walk<'_, L> {
    fn manifest(&mut self, entry: usize, digest: &Digest, depth: usize) -> Result<(), LayoutError> {
        if depth > MAX_DEPTH {
            return refuse(format!("its indexes are nested more than {MAX_DEPTH} levels deep"));
        }
        if !self.is_new(entry, digest, true)? {
            return Ok(());
        }
        if !self.found.contents.contains_key(digest) {
            let bytes = (self.load)(digest)?;
            self.bytes += bytes.len();
            if self.bytes > MAX_MANIFESTS {
                return refuse(format!("all manifests together have more than {} MiB", MAX_MANIFESTS >> 20));
            }
            self.found.contents.insert(digest.clone(), parse(digest, bytes)?);
        }
        let (manifest, parts) = self.found.contents[digest].clone();
        match parts {
            Parts::Index(manifests) => {
                for manifest in manifests {
                    self.manifest(entry, &manifest.digest, depth + 1)?;
                }
            }
            Parts::Image { config, layers } => {
                for blob in [config].into_iter().chain(layers) {
                    self.blob(entry, blob)?;
                }
            }
        }
        self.found.manifests.push(Part { entry, digest: manifest.digest, size: manifest.bytes.len() as u64 });
        Ok(())
    }

    fn blob(&mut self, entry: usize, blob: Descriptor) -> Result<(), LayoutError> {
        let Descriptor { media_type, digest, size } = blob;
        let is_new = self.is_new(entry, &digest, false)?;
        if size > MAX_BLOB {
            return refuse(format!("the blob {digest} has more than {} GiB", MAX_BLOB >> 30));
        }
        if *self.sizes.entry(digest.clone()).or_insert(size) != size {
            return refuse(format!("the blob {digest} is listed with two sizes"));
        }
        if is_new && !is_foreign(&media_type) {
            self.found.blobs.push(Part { entry, digest, size });
        }
        Ok(())
    }

    /// Counts a reference to a part, and returns whether it is the first one in its repository.
    fn is_new(&mut self, entry: usize, digest: &Digest, is_manifest: bool) -> Result<bool, LayoutError> {
        self.references += 1;
        if self.references > MAX_PARTS {
            return refuse(format!("there are more than {MAX_PARTS} references to manifests and blobs"));
        }
        if digest.algorithm() != "sha256" {
            return refuse(format!("{digest} is not a SHA-256 digest"));
        }
        Ok(self.seen.insert((&self.paths[entry], digest.clone(), is_manifest)))
    }
}

/// Returns whether a layer lies at a URL, like the base of older Windows images.
fn is_foreign(media_type: &str) -> bool {
    media_type.contains(".foreign.") || media_type.contains(".nondistributable.")
}

/// Parses a manifest. Its media type comes from its bytes, because only those are covered by the digest.
fn parse(digest: &Digest, bytes: Bytes) -> Result<(Blob, Parts), LayoutError> {
    #[derive(serde::Deserialize)]
    struct Typed {
        #[serde(rename = "mediaType")]
        media_type: Option<String>,
    }
    let parsed = || {
        let parts = Contents::parse(&bytes)?.parts;
        let media_type = match (serde_json::from_slice::<Typed>(&bytes).ok()?.media_type, &parts) {
            (Some(stated), _) => MEDIA_TYPES.into_iter().find(|known| *known == stated)?,
            (None, Parts::Image { .. }) => MANIFEST_MEDIA_TYPE,
            (None, Parts::Index(_)) => INDEX_MEDIA_TYPE,
        };
        Some((Blob { bytes: bytes.clone(), digest: digest.clone(), media_type }, parts))
    };
    parsed().ok_or_else(|| LayoutError(format!("{digest} is no manifest or index of OCI or Docker")))
}
