//! Artifacts in a file, which may be damaged or hostile.

use std::collections::BTreeMap;
use std::io::{Cursor, Read as _};

use bytes::Bytes;
use oci_registry::image_layout::{self, Entry, Inventory, LayoutFile, hex, read_arbitrary};
use oci_registry::{Address, Artifact, Digest};
use serde_json::{Value, json};
use tar::EntryType;

use crate::support::chart;

fn entry(name: &str, manifest: &Digest) -> Entry {
    Entry { address: Address::parse(name).unwrap(), manifest: manifest.clone() }
}

fn inventory(charts: &[(&str, &Artifact)]) -> Inventory {
    let entries = charts.iter().map(|(name, chart)| entry(name, chart.digest())).collect();
    let load =
        |digest: &Digest| Ok(charts.iter().find(|it| it.1.digest() == digest).unwrap().1.manifest().clone());
    Inventory::new(entries, load).unwrap()
}

fn file(charts: &[(&str, &Artifact)], base: &Inventory) -> Vec<u8> {
    let (inventory, mut file) = (inventory(charts), Cursor::new(Vec::new()));
    for (part, offset) in image_layout::write(&mut file, &inventory, base).unwrap() {
        let blob = charts[part.entry].1.blobs().find(|blob| blob.digest == part.digest).unwrap();
        file.get_mut()[usize::try_from(offset).unwrap()..][..blob.bytes.len()].copy_from_slice(&blob.bytes);
    }
    file.into_inner()
}

fn sample() -> Vec<u8> {
    file(&[("r.example:5000/a:v1", &chart("tgz"))], &Inventory::default())
}

type Blobs = BTreeMap<Digest, Vec<u8>>;

/// Reads all of a file, and returns its entries and the content of its blobs.
fn read(bytes: &[u8]) -> Result<(Vec<Entry>, Blobs), String> {
    let file = LayoutFile::read(Cursor::new(bytes)).map_err(|error| error.to_string())?;
    let mut blobs = BTreeMap::new();
    for (digest, extent) in &file.extents {
        let chunks: Result<Vec<Bytes>, _> = extent.chunks(Cursor::new(bytes)).collect();
        blobs.insert(digest.clone(), chunks.map_err(|error| error.to_string())?.concat());
    }
    Ok((file.inventory.entries().to_vec(), blobs))
}

type Member = (EntryType, String, Vec<u8>);

fn unpack(bytes: &[u8]) -> Vec<Member> {
    let mut archive = tar::Archive::new(bytes);
    let members = archive.entries().unwrap().map(Result::unwrap).map(|mut member| {
        let mut content = Vec::new();
        member.read_to_end(&mut content).unwrap();
        (EntryType::Regular, member.path().unwrap().display().to_string(), content)
    });
    members.collect()
}

fn pack(members: impl IntoIterator<Item = Member>) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (kind, path, content) in members {
        let mut header = tar::Header::new_gnu();
        // `set_path` would refuse a path that leaves the archive.
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_cksum();
        archive.append(&header, &*content).unwrap();
    }
    archive.into_inner().unwrap()
}

#[test]
fn a_file_is_a_tar_that_can_be_packed_again_in_any_order() {
    let (entries, blobs) = read(&sample()).unwrap();
    assert_eq!((entries[0].path(), entries[0].tag()), ("r.example_5000/a".to_owned(), "v1".to_owned()));
    assert_eq!(blobs[&Digest::of(b"tgz")], b"tgz");
    let members = unpack(&sample());
    assert_eq!([&members[0].1, &members[1].1], ["oci-layout", "index.json"]);
    let folders =
        ["./", "./blobs/", "./blobs/sha256/"].map(|path| (EntryType::Directory, path.into(), vec![]));
    let files = members.into_iter().rev().map(|(kind, path, content)| (kind, format!("./{path}"), content));
    assert_eq!(read(&pack(folders.into_iter().chain(files))), Ok((entries, blobs)));
}

#[test]
fn a_blob_is_only_left_out_if_the_base_lists_it_for_the_same_repository() {
    let (old, new) = (chart("old"), chart("new"));
    let base = file(&[("r.example/a:1", &old)], &inventory(&[("r.example/a:1", &old)]));
    let base = LayoutFile::read(Cursor::new(base)).unwrap().inventory;
    for (charts, expected) in [
        (&[("r.example/a:1", &old), ("r.example/a:2", &new)], [false, true]),
        (&[("r.example/a:1", &old), ("r.example/b:1", &old)], [true, false]),
    ] {
        let (_, blobs) = read(&file(charts, &base)).unwrap();
        assert_eq!([b"old", b"new"].map(|content| blobs.contains_key(&Digest::of(content))), expected);
        assert!(blobs.contains_key(old.digest()), "every file has all manifests");
    }
}

#[test]
fn no_cut_is_accepted_and_no_changed_byte_changes_what_is_read() {
    let (file, intact) = (sample(), read(&sample()).unwrap());
    for length in (0..file.len()).step_by(64) {
        let said = read(&file[..length]).unwrap_err();
        assert!(
            said.contains(if length < 1024 { "not an uncompressed tar" } else { "it is cut" }),
            "{length}: {said}"
        );
    }
    for position in (0..file.len()).step_by(5) {
        let mut damaged = file.clone();
        damaged[position] ^= 1;
        // Padding has no meaning.
        assert!(read(&damaged).ok().is_none_or(|read| read == intact), "{position}");
        read_arbitrary(&damaged);
    }
    for (_, _, content) in unpack(&file) {
        read_arbitrary(&content);
    }
}

#[test]
fn a_member_that_does_not_belong_is_named() {
    let path = |content: &[u8]| format!("blobs/sha256/{}", hex(&Digest::of(content)));
    let (layer, manifest) = (path(b"tgz"), path(chart("tgz").manifest()));
    let plain = |path: &str, content: &[u8]| Some((EntryType::Regular, path.to_owned(), content.to_vec()));
    let special = |kind| Some((kind, layer.clone(), Vec::new()));
    let wrong = format!("the blob {} does not match its digest", Digest::of(b"tgz"));
    for (removed, added, expected) in [
        ("", plain("../x", b""), r#"the path "../x" is outside the layout"#),
        ("", plain("/index.json", b""), "outside the layout"),
        ("", plain("blobs/sha256/../../x", b""), "outside the layout"),
        (&layer, special(EntryType::Symlink), "is a link"),
        (&layer, special(EntryType::Link), "is a link"),
        (&layer, special(EntryType::GNULongName), "is not a plain file"),
        (&layer, special(EntryType::GNUSparse), "is not a plain file"),
        (&layer, plain(&layer, b"TGZ"), &wrong),
        (&layer, plain(&layer, b"tg"), "does not have the size in its manifest"),
        ("", plain(&layer, b"tgz"), "twice"),
        ("", plain(&path(b"x"), b"x"), "belongs to no artifact"),
        (&manifest, None, "is missing"),
        (&manifest, plain(&manifest, &vec![0; (4 << 20) + 1]), "has more than 4 MiB"),
        ("index.json", plain("index.json", b"{}"), "index.json does not match its digest"),
        ("index.json", plain("index.json", &vec![0; (4 << 20) + 1]), "index.json has more than 4096 KiB"),
        ("oci-layout", plain("oci-layout", b"{}"), "does not state the digest"),
    ] {
        let kept = unpack(&sample()).into_iter().filter(|(_, path, _)| path != removed);
        let said = read(&pack(kept.chain(added))).unwrap_err();
        assert!(said.contains(expected), "{expected}: {said}");
    }
}

#[test]
fn artifacts_beyond_the_limits_are_refused() {
    let part =
        |digest: &Digest, size: u64| json!({ "mediaType": "a", "digest": digest.as_str(), "size": size });
    let (one, other) = (Digest::of(b"1"), Digest::of(b"2"));
    let image = |layers: Vec<Value>| json!({ "schemaVersion": 2, "config": part(&one, 1), "layers": layers });
    let check = |manifest: &Value, names: &[String]| {
        let entries = names.iter().map(|name| entry(name, &one)).collect();
        Inventory::new(entries, |_| Ok(manifest.to_string().into())).map_err(|error| error.to_string())
    };
    let names = |count: usize| (0..count).map(|number| format!("r.example/{number}:1")).collect::<Vec<_>>();
    let sha512 = format!("sha512:{}", "0".repeat(128)).parse().unwrap();
    let chain = (0..9).map(|number| part(&Digest::of(&[number]), 1)).collect::<Vec<_>>();
    for (manifest, names, expected) in [
        (image(vec![]), names(10_001), "more than 10000 artifacts"),
        (image(vec![part(&other, 1); 1000]), names(100), "more than 100000 references"),
        (json!({ "schemaVersion": 2, "manifests": chain }), names(1), "more than 8 levels"),
        (image(vec![part(&other, (1 << 40) + 1)]), names(1), "more than 1024 GiB"),
        (image(vec![part(&one, 2)]), names(1), "two sizes"),
        (image(vec![part(&sha512, 1)]), names(1), "not a SHA-256 digest"),
        (json!({ "schemaVersion": 1 }), names(1), "no manifest or index"),
        (image(vec![]), vec!["r:1/a:1".into(), "r_1/a:1".into()], "listed twice"),
        (image(vec![]), vec!["../a:1".into()], "no mirror can hold"),
        (image(vec![]), vec![format!("r.example/a@{other}")], "is listed with the digest"),
    ] {
        let said = check(&manifest, &names).unwrap_err();
        assert!(said.contains(expected), "{expected}: {said}");
    }
    let mut foreign = part(&other, 1);
    foreign["mediaType"] = json!("application/vnd.docker.image.rootfs.foreign.diff.tar.gzip");
    assert_eq!(check(&image(vec![foreign]), &names(1)).unwrap().blobs().len(), 1);
}

#[test]
fn a_blob_may_exceed_the_8_gib_of_a_classic_tar_header() {
    let (blob, size) = (Digest::of(b"large"), 10_u64 << 30);
    let config = json!({ "mediaType": "a", "digest": blob.as_str(), "size": size });
    let manifest = Bytes::from(json!({ "schemaVersion": 2, "config": config, "layers": [] }).to_string());
    let entries = vec![entry("r.example/a:1", &Digest::of(&manifest))];
    let inventory = Inventory::new(entries, |_| Ok(manifest.clone())).unwrap();
    // The gap takes no space.
    let file = tempfile::tempfile().unwrap();
    image_layout::write(&file, &inventory, &Inventory::default()).unwrap();
    let read = LayoutFile::read(&file).unwrap();
    assert!(read.extents.contains_key(&blob) && file.metadata().unwrap().len() > size);
}
