//! Refuses charts whose release Helm cannot store.
//!
//! Helm gzips one JSON document. It has the chart's values, its other files in base64, and the manifest, which repeats both.

use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::write::DeflateEncoder;

use crate::error::RenderError;
use crate::limits::{LARGE_TGZ, MAX_RELEASE};
use crate::package::ChartFiles;

/// gzip stores a text almost for free if it has occurred within this many bytes.
const WINDOW: usize = 32_000;
/// It then needs at most one byte for this many.
const REPETITION: usize = 50;
/// The most bytes of a HelmRelease in the manifest, without its values.
const HELM_RELEASE: usize = 2_500;
/// The most compressed bytes that the two objects of a release need, without what they repeat from values.yaml.
const PER_RELEASE: usize = 100;
/// The most compressed bytes that a release needs besides its files and its manifest.
const FRAME: usize = 2_000;

/// The estimate can be too high by this share. Within it, a chart that gets a warning anyway is not refused.
const TOLERANCE_PERCENT: usize = 10;

/// A text of values.yaml that the manifest contains once for each release, and not otherwise.
#[derive(Clone, Copy, Default)]
pub(crate) struct Repeated<'a> {
    pub text: &'a str,
    /// For each copy, the bytes of other values before it.
    pub gaps: &'a [usize],
}

/// Checks a chart with these `files`, whose package has `tgz` bytes.
pub(crate) fn check(
    files: &ChartFiles,
    tgz: usize,
    repeated: Repeated<'_>,
    advice: &str,
) -> Result<(), RenderError> {
    let plain = files.values().map(|it| it.len()).sum::<usize>() + repeated.gaps.len() * repeated.text.len();
    if plain + repeated.gaps.len() * PER_RELEASE < MAX_RELEASE / 3 {
        return Ok(());
    }
    let size = release_size(files, repeated);
    if tgz > LARGE_TGZ && size - size * TOLERANCE_PERCENT / 100 <= MAX_RELEASE {
        return Ok(());
    }
    check_size(size, advice)
}

/// Checks a release of `size` compressed bytes.
pub(crate) fn check_size(size: usize, advice: &str) -> Result<(), RenderError> {
    if size <= MAX_RELEASE {
        return Ok(());
    }
    Err(RenderError(format!(
        "Helm would need about {size} bytes for the compressed chart and its manifest, but its Secret only has room for \
         {MAX_RELEASE}: {advice}"
    )))
}

fn release_size(files: &ChartFiles, Repeated { text, gaps }: Repeated<'_>) -> usize {
    let mut size = FRAME + gaps.len() * PER_RELEASE;
    for (path, bytes) in files {
        let encoded = || compressed_size(BASE64_STANDARD.encode(bytes).as_bytes());
        size += match *path {
            "values.yaml" => 2 * printed_size(bytes),
            path if path.starts_with("crds/") => encoded(),
            _ => encoded() + printed_size(bytes),
        };
    }
    // The template indents each line.
    let copy = as_json(text.replace('\n', "\n      ").as_bytes());
    let whole = compressed_size(copy.as_bytes());
    let of_copy = |(position, gap): (usize, &usize)| {
        let is_within_window = position > 0 && copy.len() + HELM_RELEASE + 2 * gap <= WINDOW;
        if is_within_window { copy.len() / REPETITION } else { whole }
    };
    let copies: usize = gaps.iter().enumerate().map(of_copy).sum();
    (size + copies).saturating_sub(printed_size(text.as_bytes()))
}

/// Returns `text` as Go writes a string in JSON.
fn as_json(text: &[u8]) -> String {
    let json = serde_json::Value::from(String::from_utf8_lossy(text)).to_string();
    json.replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
}

/// Returns the compressed size of `text` in a manifest.
pub(crate) fn printed_size(text: &[u8]) -> usize {
    compressed_size(as_json(text).as_bytes())
}

/// Compresses as Helm does. Its library may need a fiftieth more.
pub(crate) fn compressed_size(bytes: &[u8]) -> usize {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
    // Writing to a vector cannot fail.
    let size = encoder.write_all(bytes).and_then(|()| encoder.finish()).map_or(0, |it| it.len());
    size + size / 50
}
