//! The file format: a header line, followed by records that start with their length and two checksums.
//!
//! Each record is written by one `write`, so that a killed process leaves at most the last one incomplete. The length
//! has its own checksum. Otherwise, a damaged length could make the rest of the file look like an incomplete record.

use std::{
    fs::File,
    io::{ErrorKind, Write as _},
    path::{Path, PathBuf},
};

use super::{StorageError, Torn};

const HEADER: &[u8] = b"kube-embedded log 1\n";
/// The beginning of the header in all formats. The number of the format follows.
const MAGIC: &[u8] = b"kube-embedded log ";
const FORMAT: u32 = 1;
/// The maximum number of digits in the number of a format.
const MAX_DIGITS: usize = 10;
/// The size of a record without its content: the length, its checksum, and the checksum of the content.
const PREFIX: usize = 12;

/// Encodes a record.
pub(super) fn record(content: &[u8]) -> Result<Vec<u8>, ErrorKind> {
    let length = u32::try_from(content.len()).map_err(|_| ErrorKind::FileTooLarge)?.to_le_bytes();
    let mut record = Vec::with_capacity(PREFIX + content.len());
    record.extend_from_slice(&length);
    record.extend_from_slice(&crc32fast::hash(&length).to_le_bytes());
    record.extend_from_slice(&crc32fast::hash(content).to_le_bytes());
    record.extend_from_slice(content);
    Ok(record)
}

/// The path of a new log until it replaces the old one.
pub(crate) fn unfinished(path: &Path) -> PathBuf {
    path.with_added_extension("new")
}

/// Creates an empty file that only its owner can read, because objects may contain secrets.
fn create_private(path: &Path) -> std::io::Result<File> {
    let mut options = File::options();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    // An existing file, left by a killed process, may have other permissions.
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    options.open(path)
}

/// A log that is open for writing.
#[derive(Debug)]
pub(super) struct Log {
    file: File,
    path: PathBuf,
}

impl Log {
    /// Replaces the file by a new one with these records. If the process is killed meanwhile, the old file remains.
    pub fn replace(path: &Path, records: &[u8]) -> Result<Self, StorageError> {
        let new = unfinished(path);
        let write = || {
            let mut file = create_private(&new)?;
            file.write_all(HEADER)?;
            file.write_all(records)?;
            file.sync_all()?;
            std::fs::rename(&new, path)?;
            Ok(file)
        };
        let file = write().map_err(|error| StorageError::Io { path: path.to_owned(), error })?;
        Ok(Self { file, path: path.to_owned() })
    }

    /// Appends a record. After an error, do not append another one: the file may end with an incomplete record.
    pub fn append(&mut self, record: &[u8]) -> Result<(), StorageError> {
        self.file.write_all(record).map_err(|error| StorageError::Io { path: self.path.clone(), error })
    }
}

/// The content of a log.
#[derive(Debug)]
pub(super) struct Contents<'a> {
    /// The records and their offsets.
    pub records: Vec<(usize, &'a [u8])>,
    pub torn: Option<Torn>,
}

/// Parses a log.
pub(super) fn parse<'a>(path: &Path, bytes: &'a [u8]) -> Result<Contents<'a>, StorageError> {
    let corrupt = |offset: usize, problem: &str| StorageError::Corrupt {
        path: path.to_owned(),
        offset,
        problem: problem.to_owned(),
    };
    if let Some(found) = format_of(bytes).filter(|found| *found != FORMAT) {
        return Err(StorageError::Format { path: path.to_owned(), found, known: FORMAT });
    }
    if !bytes.starts_with(HEADER) {
        return Err(corrupt(0, "the file is not a kube-embedded log"));
    }
    let mut records = Vec::new();
    let mut offset = HEADER.len();
    while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        let torn = Some(Torn { path: path.to_owned(), offset, bytes: rest.len() });
        let Some((head, rest)) = rest.split_at_checked(PREFIX) else {
            return Ok(Contents { records, torn });
        };
        if crc32fast::hash(&head[..4]) != number(&head[4..8]) {
            return Err(corrupt(offset, "the length of a record does not match its checksum"));
        }
        let Some(content) = rest.get(..number(&head[..4]) as usize) else {
            return Ok(Contents { records, torn });
        };
        if crc32fast::hash(content) != number(&head[8..12]) {
            return Err(corrupt(offset, "a record does not match its checksum"));
        }
        records.push((offset, content));
        offset += PREFIX + content.len();
    }
    Ok(Contents { records, torn: None })
}

/// The format of a log, according to its header.
fn format_of(bytes: &[u8]) -> Option<u32> {
    let number = bytes.strip_prefix(MAGIC)?;
    let end = number.iter().take(MAX_DIGITS + 1).position(|byte| *byte == b'\n')?;
    str::from_utf8(&number[..end]).ok()?.parse().ok()
}

fn number(bytes: &[u8]) -> u32 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{HEADER, parse, record};
    use crate::StorageError;

    fn file() -> Vec<u8> {
        [HEADER, &record(b"first").unwrap(), &record(b"second").unwrap()].concat()
    }

    #[test]
    fn a_truncated_log_keeps_its_complete_records_and_reports_the_last_one() {
        let file = file();
        let second = HEADER.len() + record(b"first").unwrap().len();
        for end in HEADER.len()..file.len() {
            let contents = parse(Path::new("log"), &file[..end]).unwrap();
            assert_eq!(contents.records.len(), usize::from(end >= second), "cut at {end}");
            let clean = end == HEADER.len() || end == second;
            assert_eq!(contents.torn.is_none(), clean, "cut at {end}");
        }
    }

    #[test]
    fn a_flipped_bit_is_reported_with_its_offset() {
        for index in 0..file().len() {
            let mut file = file();
            file[index] ^= 0x10;
            let refused = parse(Path::new("log"), &file).unwrap_err();
            match refused {
                StorageError::Corrupt { offset, .. } => assert!(offset <= index, "byte {index}: {offset}"),
                // A damaged format number looks like another format.
                StorageError::Format { .. } => assert_eq!(index, super::MAGIC.len()),
                other @ StorageError::Io { .. } => panic!("{other}"),
            }
        }
    }

    #[test]
    fn unknown_formats_are_reported() {
        for (line, expected) in [
            ("kube-embedded log 2\n", "log is of format 2; this version reads format 1"),
            ("kube-embedded log 0\n", "log is of format 0; this version reads format 1"),
            ("kube-embedded log x\n", "log is damaged at byte 0"),
            ("kube-embedded log 99999999999999\n", "log is damaged at byte 0"),
            ("", "log is damaged at byte 0"),
        ] {
            let message = parse(Path::new("log"), line.as_bytes()).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{line:?}: {message}");
        }
    }
}
