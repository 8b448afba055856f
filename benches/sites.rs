//! The time and the memory of `export` and `import` for one large image, beside `crane` for the same blobs, and the size
//! of a delta. The argument is the size in GiB, 10 by default. It needs three times as much free space, and `make tools`.
//! Prints figures and asserts nothing about them.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use oci_registry::{Blob, Digest, Endpoint, MANIFEST_MEDIA_TYPE, Reference};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use test_bed::{Generation, Guarded, Registry};
use test_support::published::{Published, chart};

const PROGRAM: &str = env!("CARGO_BIN_EXE_solar-controller");
const LAYERS: u64 = 8;
const MIB: u64 = 1 << 20;

fn main() {
    let gib: f64 = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(10.0);
    let start = || Registry::builder(Generation::Three).start();
    let (Some(crane), Some(origin)) = (test_bed::tool("crane"), start()) else {
        return println!("sites: skipped, because crane or the registry is missing. Run `make tools`");
    };
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (fleet, endpoint) = (Published::start(folder), Endpoint::anonymous(origin.host(), true));
    push_image(&fleet, &endpoint, (gib * 1024.0) as u64 / LAYERS);
    fleet.push(&endpoint, "chart", "1", &chart(&[("Chart.yaml", "name: app\nversion: 1.0.0")]));
    let resource =
        |name| json!({ "repository": format!("{}/{name}", origin.host()), "tag": "1", "insecure": true });
    let resources = json!({ "chart": resource("chart"), "image": resource("image") });
    fleet.publish(&endpoint, 1, &resources, &json!({ "message": "one" }));

    println!("an image of {gib} GiB in {LAYERS} layers; each time includes a sync");
    println!("{:<12}{:>9}{:>12}{:>14}", "", "seconds", "peak MiB", "written MiB");
    let program = Path::new(PROGRAM);
    let with_site = |work: &dyn Fn(&str) -> f64| {
        let site = start().unwrap();
        let seconds = work(&site.host());
        fs::remove_dir_all(site.folder().join("data")).unwrap();
        seconds
    };
    let image = format!("{}/image:1", origin.host());
    let pull =
        measure("crane pull", folder, &crane, &["pull", "--insecure", "--format=oci", &image, "layout"]);
    let push = with_site(&|site| {
        measure("crane push", folder, &crane, &["push", "--insecure", "layout", &format!("{site}/image:1")])
    });
    fs::remove_dir_all(folder.join("layout")).unwrap();
    let export = ["export", "fleet/edge-1", "--kubeconfig", "kubeconfig", "-o"];
    let exported = measure("export", folder, program, &[&export[..], &["full.tar"]].concat());
    let imported = with_site(&|site| {
        measure("import", folder, program, &["import", "full.tar", "--plain-http", "--to", site])
    });
    fleet.publish(&endpoint, 2, &resources, &json!({ "message": "two" }));
    measure("delta", folder, program, &[&export[..], &["delta.tar", "--since", "full.tar"]].concat());

    println!(
        "export takes {:.2} times as long as crane, and import {:.2} times",
        exported / pull,
        imported / push
    );
    println!("a delta for new values has {} KiB", folder.join("delta.tar").metadata().unwrap().len() >> 10);
    fs::remove_dir_all(origin.folder().join("data")).unwrap();
}

/// Pushes `image:1`, whose layers have `mebibytes` each.
fn push_image(fleet: &Published, registry: &Endpoint, mebibytes: u64) {
    let layers = (0..LAYERS).map(|seed| {
        let mut chunk = vec![0; MIB as usize];
        fastrand::Rng::with_seed(seed).fill(&mut chunk);
        let chunks = std::iter::repeat_n(Bytes::from(chunk), mebibytes as usize);
        let hash = chunks.clone().fold(Sha256::new(), Sha256::chain_update).finalize();
        let hex: Vec<String> = hash.iter().map(|byte| format!("{byte:02x}")).collect();
        let (digest, size): (Digest, _) = (format!("sha256:{}", hex.concat()).parse().unwrap(), mebibytes * MIB);
        let upload = fleet.client.upload(registry, "image", (&digest, size), move || chunks.clone().map(Ok));
        fleet.runtime.block_on(upload).unwrap();
        json!({ "mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": digest.as_str(), "size": size })
    });
    let layers: Vec<_> = layers.collect();
    let digests: Vec<_> = layers.iter().map(|layer| &layer["digest"]).collect();
    let config = json!({ "architecture": "amd64", "os": "linux", "rootfs": { "type": "layers", "diff_ids": digests } });
    let config = Blob::new(config.to_string(), "application/vnd.oci.image.config.v1+json");
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_MEDIA_TYPE,
        "config": { "mediaType": config.media_type, "digest": config.digest.as_str(), "size": config.bytes.len() },
        "layers": layers,
    });
    let (manifest, tag) = (Blob::new(manifest.to_string(), MANIFEST_MEDIA_TYPE), Reference::tag("1"));
    fleet
        .runtime
        .block_on(fleet.client.push_manifest(registry, "image", &tag, &manifest, &[&config]))
        .unwrap();
}

/// Runs a program in `folder`, prints its row, and returns its seconds. A temporary copy would show as written bytes.
fn measure(name: &str, folder: &Path, program: &Path, arguments: &[&str]) -> f64 {
    let sync = || assert!(Command::new("sync").status().unwrap().success());
    sync();
    let began = Instant::now();
    let mut command = Command::new(program);
    command.args(arguments).current_dir(folder).env("DOCKER_CONFIG", folder).stdout(Stdio::null());
    let mut child = Guarded::spawn(&mut command);
    let (mut peak, mut written) = (0, 0);
    let status = loop {
        peak = number(child.id(), "status", "VmHWM:").unwrap_or(peak);
        written = number(child.id(), "io", "write_bytes:").unwrap_or(written);
        match child.ended() {
            Some(status) => break status,
            None => std::thread::sleep(Duration::from_millis(10)),
        }
    };
    assert!(status.success(), "{name} has failed");
    sync();
    let seconds = began.elapsed().as_secs_f64();
    println!("{name:<12}{seconds:>9.1}{:>12}{:>14}", peak >> 10, written / MIB);
    seconds
}

/// Reads a number from a file in `/proc`.
fn number(process: u32, file: &str, field: &str) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{process}/{file}")).ok()?;
    text.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse().ok())
}
