//! Packages charts reproducibly, and unpacks them.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeMap;
use std::io::{self, Read};

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;

use crate::limits::{MAX_CHART, MAX_FILE};

/// The files of a chart by their path.
pub type ChartFiles = BTreeMap<&'static str, Cow<'static, [u8]>>;

/// Helm expects this file first in a package.
pub(crate) const CHART_YAML: &str = "Chart.yaml";

/// Charts are small, so higher levels take more time without saving much.
const LEVEL: Compression = Compression::new(6);

/// Packages `files` in the folder `name`.
///
/// Equal files give equal bytes on every machine: Chart.yaml comes first and the others follow by path, all with mode
/// 0644, owner 0 and time 0. The gzip header has no time, name or operating system.
pub(crate) fn pack<P, B>(name: &str, files: &BTreeMap<P, B>) -> io::Result<Vec<u8>>
where
    P: Borrow<str> + Ord,
    B: AsRef<[u8]>,
{
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), LEVEL));
    let first = files.get_key_value(CHART_YAML).into_iter();
    let others = files.iter().filter(|(path, _)| (*path).borrow() != CHART_YAML);
    for (path, bytes) in first.chain(others) {
        let (path, bytes): (&str, &[u8]) = (path.borrow(), bytes.as_ref());
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(0);
        archive.append_data(&mut header, format!("{name}/{path}"), bytes)?;
    }
    archive.into_inner()?.finish()
}

/// Returns the files of a packaged chart by their path, without the chart's own folder.
///
/// Like Helm, it skips entries that are not files. It reads at most 10 MiB. Fails if two files have the same path.
pub fn unpack(tgz: &[u8]) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    // The archive also contains headers and padding.
    let limit = 2 * MAX_CHART as u64;
    let mut archive = tar::Archive::new(MultiGzDecoder::new(tgz).take(limit));
    let mut total = 0;
    for entry in archive.entries()? {
        let entry = entry?;
        if !entry.header().entry_type().is_file() {
            continue;
        }
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let mut bytes = Vec::new();
        entry.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)?;
        total += bytes.len();
        if bytes.len() > MAX_FILE || total > MAX_CHART {
            return Err(io::Error::other(format!("the chart has more than {MAX_CHART} bytes")));
        }
        if inner_path(&path).is_none_or(|inner| files.insert(inner.to_owned(), bytes).is_some()) {
            return Err(io::Error::other(format!("the path {path:?} in the chart is invalid or duplicate")));
        }
    }
    Ok(files)
}

/// Returns a path without its first folder.
fn inner_path(path: &str) -> Option<&str> {
    let (folder, inner) = path.split_once('/')?;
    (!folder.is_empty() && !inner.is_empty() && !inner.split('/').any(|part| part == "..")).then_some(inner)
}
