//! Refuses charts whose release Helm cannot store.
//!
//! Helm gzips the chart together with the manifest that it has rendered from it. The manifest repeats the content of
//! values.yaml, so the release is about twice as large as the packaged chart.

use std::io::Write as _;

use flate2::write::DeflateEncoder;

use crate::error::RenderError;
use crate::limits::MAX_RELEASE;
use crate::package::LEVEL;

/// gzip stores a repeated text almost for free if it is shorter than this.
const WINDOW: usize = 32 * 1024;

/// Helm compresses with a higher level, which can save this share. A chart that may fit is not refused.
const TOLERANCE_PERCENT: usize = 10;

/// A text that the manifest contains several times.
#[derive(Clone, Copy, Default)]
pub(crate) struct Repeated<'a> {
    pub text: &'a str,
    pub times: usize,
}

/// Checks a chart with a package of `tgz` bytes.
pub(crate) fn check(tgz: usize, repeated: Repeated<'_>, advice: &str) -> Result<(), RenderError> {
    check_size(release_size(tgz, repeated), advice)
}

/// Checks a release of `size` compressed bytes.
pub(crate) fn check_size(size: usize, advice: &str) -> Result<(), RenderError> {
    if size - size * TOLERANCE_PERCENT / 100 <= MAX_RELEASE {
        return Ok(());
    }
    Err(RenderError(format!(
        "Helm would need about {size} bytes for the compressed chart and its manifest, but its Secret only has room for \
         {MAX_RELEASE}: {advice}"
    )))
}

fn release_size(tgz: usize, Repeated { text, times }: Repeated<'_>) -> usize {
    if text.len() <= WINDOW {
        return 2 * tgz;
    }
    let packed = compressed_size(text.as_bytes());
    (2 * tgz + times * packed).saturating_sub(packed)
}

pub(crate) fn compressed_size(bytes: &[u8]) -> usize {
    let mut encoder = DeflateEncoder::new(Vec::new(), LEVEL);
    // Writing to a vector cannot fail.
    encoder.write_all(bytes).and_then(|()| encoder.finish()).map_or(0, |it| it.len())
}
