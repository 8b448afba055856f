//! Unpacks git packs into memory, within a limit.

use std::collections::HashMap;
use std::path::PathBuf;

use gix_hash::ObjectId;
use gix_object::Kind;
use gix_pack::data::decode::entry::ResolvedBase;
use gix_pack::data::entry::Header;
use gix_pack::data::{Entry, File};
use gix_zlib::Inflate;

use crate::blocking::Cancellation;
use crate::error::{Error, ErrorKind, amount, malformed};

pub(crate) const HASH: gix_hash::Kind = gix_hash::Kind::Sha1;
/// The bytes that each object counts for in addition to its content. This bounds the number of empty objects.
const OVERHEAD: u64 = 256;

/// The objects of one fetch. Their IDs are computed from their content, so a server cannot substitute one.
pub(crate) struct Objects {
    by_id: HashMap<ObjectId, (Kind, Vec<u8>)>,
    limit: usize,
    inflated: usize,
}

/// The object that a delta applies to.
#[derive(PartialEq, Eq, Hash)]
enum Base {
    Offset(u64),
    Id(ObjectId),
}

impl Objects {
    /// Returns an empty store. All objects and deltas together may inflate to `limit` bytes.
    pub(crate) fn new(limit: usize) -> Self {
        Self { by_id: HashMap::new(), limit, inflated: 0 }
    }

    pub(crate) fn get(&self, id: ObjectId) -> Option<(Kind, &[u8])> {
        self.by_id.get(&id).map(|(kind, content)| (*kind, content.as_slice()))
    }

    #[cfg(fuzzing)]
    pub(crate) fn ids(&self) -> impl Iterator<Item = ObjectId> {
        self.by_id.keys().copied()
    }

    /// Adds the objects of a pack. The pack must contain the bases of its deltas.
    pub(crate) fn unpack(&mut self, pack: &[u8], cancellation: &Cancellation) -> Result<(), Error> {
        let pack = File::from_data(pack, PathBuf::new(), HASH).map_err(corrupt)?;
        let mut inflate = Inflate::default();
        let mut deltas = HashMap::<Base, Vec<Entry>>::new();
        let mut resolved = Vec::new();

        let mut offset = gix_pack::data::header::SIZE as u64;
        for _ in 0..pack.num_objects() {
            cancellation.check()?;
            let entry = pack.entry(offset).map_err(corrupt)?;
            self.reserve(OVERHEAD)?;
            let mut content = vec![0; self.reserve(entry.decompressed_size)?];
            let length = pack.decompress_entry(&entry, &mut inflate, &mut content).map_err(corrupt)?;
            let next = entry.data_offset + length as u64;
            if let Some(kind) = entry.header.as_kind() {
                resolved.push((offset, self.insert(kind, content)?));
            } else {
                self.reserve(result_size(&content).ok_or_else(|| corrupt(()))?)?;
                deltas.entry(base_of(&entry).ok_or_else(|| corrupt(()))?).or_default().push(entry);
            }
            offset = next;
        }

        while let Some((offset, base_id)) = resolved.pop() {
            let dependents = [Base::Offset(offset), Base::Id(base_id)].map(|base| deltas.remove(&base));
            for delta in dependents.into_iter().flatten().flatten() {
                cancellation.check()?;
                let offset = delta.pack_offset();
                let (kind, content) = self.apply(&pack, delta, base_id, &mut inflate)?;
                resolved.push((offset, self.insert(kind, content)?));
            }
        }
        if deltas.is_empty() { Ok(()) } else { Err(malformed("a delta without its base")) }
    }

    /// Applies a delta to a stored object. The decoder gets the base ready-made, so it never walks a chain.
    fn apply(
        &self,
        pack: &File<&[u8]>,
        mut delta: Entry,
        base_id: ObjectId,
        inflate: &mut Inflate,
    ) -> Result<(Kind, Vec<u8>), Error> {
        delta.header = Header::RefDelta { base_id };
        let mut content = Vec::new();
        let outcome = pack.decode_entry(
            delta,
            &mut content,
            inflate,
            &|_, out| {
                Ok(self.get(base_id).map(|(kind, base)| {
                    base.clone_into(out);
                    ResolvedBase::OutOfPack { kind, end: base.len() }
                }))
            },
            &mut gix_pack::cache::Never,
        );
        content.shrink_to_fit();
        Ok((outcome.map_err(corrupt)?.kind, content))
    }

    fn insert(&mut self, kind: Kind, content: Vec<u8>) -> Result<ObjectId, Error> {
        let id = gix_object::compute_hash(HASH, kind, &content).map_err(corrupt)?;
        self.by_id.insert(id, (kind, content));
        Ok(id)
    }

    /// Counts `bytes` against the limit, before they are allocated.
    fn reserve(&mut self, bytes: u64) -> Result<usize, Error> {
        let Some(bytes) = usize::try_from(bytes).ok().filter(|it| *it <= self.limit - self.inflated) else {
            return Err(ErrorKind::TooLarge.because(format!(
                "The git objects inflate to more than {}. Choose a smaller directory, or enable partial clones on the server.",
                amount(self.limit)
            )));
        };
        self.inflated += bytes;
        Ok(bytes)
    }
}

fn base_of(delta: &Entry) -> Option<Base> {
    match delta.header {
        Header::OfsDelta { base_distance } => delta.checked_base_pack_offset(base_distance).map(Base::Offset),
        Header::RefDelta { base_id } => Some(Base::Id(base_id)),
        _ => None,
    }
}

/// Returns the size of a delta's result: the second of its two leading variable-length integers.
fn result_size(delta: &[u8]) -> Option<u64> {
    let bytes = delta.split_inclusive(|byte| byte & 0x80 == 0).nth(1)?;
    bytes.iter().rev().try_fold(0_u64, |size, byte| Some(size.checked_mul(0x80)? | u64::from(byte & 0x7f)))
}

fn corrupt<Cause>(_: Cause) -> Error {
    malformed("a corrupt pack")
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::blocking;

    fn pack(entries: &[(Header, &[u8])]) -> Vec<u8> {
        let count = entries.len().try_into().unwrap();
        let mut pack = gix_pack::data::header::encode(gix_pack::data::Version::V2, count).to_vec();
        for (header, content) in entries {
            header.write_to(content.len() as u64, &mut pack).unwrap();
            let mut encoder = flate2::write::ZlibEncoder::new(&mut pack, flate2::Compression::fast());
            encoder.write_all(content).unwrap();
            encoder.finish().unwrap();
        }
        pack.extend([0; 20]);
        pack
    }

    async fn unpack(pack: Vec<u8>) -> Result<Objects, Error> {
        let mut objects = Objects::new(4096);
        blocking::run(move |cancellation| objects.unpack(&pack, cancellation).map(|()| objects)).await
    }

    fn id(content: &[u8]) -> ObjectId {
        gix_object::compute_hash(HASH, Kind::Blob, content).unwrap()
    }

    fn delta_on(base: &[u8]) -> Header {
        Header::RefDelta { base_id: id(base) }
    }

    #[tokio::test]
    async fn deltas_may_precede_their_bases() {
        let entries: [(_, &[u8]); 3] = [
            (delta_on(b"abc"), b"\x03\x04\x90\x03\x01d"),
            (delta_on(b"ab"), b"\x02\x03\x90\x02\x01c"),
            (Header::Blob, b"ab"),
        ];
        let objects = unpack(pack(&entries)).await.unwrap();
        assert_eq!(objects.get(id(b"abcd")), Some((Kind::Blob, &b"abcd"[..])));
    }

    #[tokio::test]
    async fn large_objects_large_deltas_and_many_objects_exceed_the_limit() {
        for bomb in [
            pack(&[(Header::Blob, &[0; 5000])]),
            pack(&[(Header::Blob, b"ab"), (delta_on(b"ab"), b"\x02\x80\x80\x40\x90\x02")]),
            pack(&[(Header::Blob, &b""[..]); 20]),
        ] {
            assert_eq!(unpack(bomb).await.err().map(|it| it.kind), Some(ErrorKind::TooLarge));
        }
    }

    #[tokio::test]
    async fn a_missing_base_is_an_error_and_no_damaged_byte_causes_a_panic() {
        assert!(unpack(pack(&[(delta_on(b"ab"), b"\x02\x02\x90\x02")])).await.is_err());
        let valid = pack(&[(Header::Blob, b"ab"), (delta_on(b"ab"), b"\x02\x03\x90\x02\x01c")]);
        for index in 0..valid.len() {
            let mut flipped = valid.clone();
            flipped[index] ^= 0xff;
            for damaged in [flipped, valid[..index].to_vec()] {
                assert!(unpack(damaged).await.err().is_none_or(|it| !it.message.contains("bug")), "{index}");
            }
        }
    }
}
