//! Reads tar archives within limits.

use std::cell::Cell;
use std::io::{self, Read};

use allowance::Allowance;
use flate2::read::MultiGzDecoder;

use crate::{Invalid, invalid};

/// The most bytes between the contents of two entries: headers, long names and attributes. `tar` keeps them in memory.
const MAX_HEADERS: u64 = 128 << 10;
/// The memory of a kept file, besides its path and its content.
const FILE: usize = 128;

/// Returns the files of a tar archive, with or without gzip, whose paths are `wanted`. Reads at most `limit` bytes.
pub(crate) fn files(
    bytes: &[u8],
    limit: usize,
    allowance: &Allowance,
    wanted: impl Fn(&str) -> bool,
) -> Result<Files, Invalid> {
    let plain: Box<dyn Read> =
        if bytes.starts_with(&[0x1f, 0x8b]) { Box::new(MultiGzDecoder::new(bytes)) } else { Box::new(bytes) };
    let mut limited = plain.take(limit as u64 + 1);
    let files = read(&mut limited, limit, allowance, wanted);
    if limited.limit() == 0 {
        return invalid(format!("the archive unpacks to more than {} MiB", limit >> 20));
    }
    // The error of `tar` may quote binary content.
    files.unwrap_or_else(|_| invalid("the archive is damaged, or is not a tar archive"))
}

type Files = Vec<(String, Vec<u8>)>;

fn read(
    source: impl Read,
    limit: usize,
    allowance: &Allowance,
    wanted: impl Fn(&str) -> bool,
) -> io::Result<Result<Files, Invalid>> {
    let (mut files, room) = (Vec::new(), Cell::new(MAX_HEADERS));
    for entry in tar::Archive::new(Rationed { source, room: &room }).entries()? {
        if room.replace(u64::MAX) == 0 {
            return Ok(invalid(format!("the archive has a header of more than {} KiB", MAX_HEADERS >> 10)));
        }
        let mut entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).trim_start_matches("./").to_owned();
        let kind = entry.header().entry_type();
        if let Some(size) = usize::try_from(entry.size()).ok().filter(|size| *size <= limit)
            && kind.is_file()
            && wanted(&path)
        {
            if let Err(exceeded) = allowance.take(FILE + path.len() + size) {
                return Ok(Err(exceeded.into()));
            }
            let mut content = vec![0; size];
            entry.read_exact(&mut content)?;
            files.push((path, content));
        } else if !kind.is_gnu_sparse() {
            // The holes of a sparse file would not count towards the limit.
            io::copy(&mut entry, &mut io::sink())?;
        }
        room.set(MAX_HEADERS);
    }
    Ok(Ok(files))
}

/// Fails once it has read as many bytes as `room` allows.
struct Rationed<'a, R> {
    source: R,
    room: &'a Cell<u64>,
}

impl<R: Read> Read for Rationed<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.room.get() == 0 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let count = self.source.by_ref().take(self.room.get()).read(buffer)?;
        self.room.set(self.room.get() - count as u64);
        Ok(count)
    }
}
