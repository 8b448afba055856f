//! Reads tar archives within limits.

use std::io::{self, Read};

use flate2::read::MultiGzDecoder;

use crate::{Invalid, invalid};

/// Returns the files of a tar archive, with or without gzip, whose paths are `wanted`. Reads at most `limit` bytes.
pub(crate) fn files(
    bytes: &[u8],
    limit: usize,
    wanted: impl Fn(&str) -> bool,
) -> Result<Vec<(String, Vec<u8>)>, Invalid> {
    let plain: Box<dyn Read> =
        if bytes.starts_with(&[0x1f, 0x8b]) { Box::new(MultiGzDecoder::new(bytes)) } else { Box::new(bytes) };
    let mut limited = plain.take(limit as u64 + 1);
    let files = read(&mut limited, wanted);
    if limited.limit() == 0 {
        return invalid(format!("the archive unpacks to more than {} MiB", limit >> 20));
    }
    // The error of `tar` may quote binary content.
    files.or_else(|_| invalid("the archive is damaged, or is not a tar archive"))
}

fn read(source: impl Read, wanted: impl Fn(&str) -> bool) -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut files = Vec::new();
    for entry in tar::Archive::new(source).entries()? {
        let mut entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).trim_start_matches("./").to_owned();
        // A sparse file is not regular. Its holes would not count towards the limit.
        if entry.header().entry_type().is_file() && wanted(&path) {
            let mut content = Vec::new();
            entry.read_to_end(&mut content)?;
            files.push((path, content));
        }
    }
    Ok(files)
}
