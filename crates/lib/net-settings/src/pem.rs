//! Reads files with certificates, keys and tokens, whichever editor or shell has written them.
//!
//! The parser of rustls silently skips a block unless its first line is exact. So each PEM file goes through
//! [`certificates`] or [`private_key`] first.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";

/// Why a PEM file cannot be used. It contains nothing of the file. Blocks are counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPem {
    /// The file has no block of the wanted kind.
    #[error("it has no such block in PEM format")]
    Missing,
    /// This block lacks its first or last line, or has invalid content.
    #[error("its PEM block {0} is damaged or incomplete")]
    Damaged(usize),
    /// This block is an encrypted key, or has a format such as `TRUSTED CERTIFICATE`.
    #[error("its PEM block {0} is encrypted or has an unsupported format: convert it with openssl")]
    Unsupported(usize),
}

/// Returns the text of a file that should be ASCII, without byte order marks. The file may be in UTF-8 or UTF-16, or be
/// joined from both. Other characters only survive in UTF-8.
pub fn text(bytes: &[u8]) -> String {
    // Read as UTF-8, ASCII in UTF-16 has a NUL beside each character, and its byte order mark is invalid.
    String::from_utf8_lossy(bytes).replace(['\0', '\u{feff}', char::REPLACEMENT_CHARACTER], "")
}

/// Returns all certificates in a file as plain PEM.
pub fn certificates(bytes: &[u8]) -> Result<String, InvalidPem> {
    blocks(bytes, "CERTIFICATE", &[""])
}

/// Returns the private key in a file as plain PEM.
pub fn private_key(bytes: &[u8]) -> Result<String, InvalidPem> {
    blocks(bytes, "PRIVATE KEY", &["", "RSA ", "EC "])
}

/// Returns the blocks whose label ends in `kind`. The label must begin with one of the `formats`.
fn blocks(bytes: &[u8], kind: &str, formats: &[&str]) -> Result<String, InvalidPem> {
    let text = text(bytes);
    let lines: Vec<_> = text.split(['\r', '\n']).filter(|line| !line.trim_start().starts_with('#')).collect();
    let text = lines.join("\n");
    let mut pieces = text.split(BEGIN);
    if pieces.next().is_some_and(|before| before.contains(END)) {
        return Err(InvalidPem::Damaged(1));
    }
    let mut plain = String::new();
    for (number, piece) in (1..).zip(pieces) {
        let damaged = InvalidPem::Damaged(number);
        let (label, rest) = piece.split_once("-----").ok_or(damaged)?;
        let (body, after) = rest.split_once(&format!("{END}{label}-----")).ok_or(damaged)?;
        if after.contains(END) {
            return Err(InvalidPem::Damaged(number + 1));
        }
        let Some(format) = label.strip_suffix(kind) else { continue };
        if !formats.contains(&format) || body.contains("Proc-Type:") {
            return Err(InvalidPem::Unsupported(number));
        }
        let lines: Vec<_> = body.split_whitespace().collect();
        if !STANDARD.decode(lines.concat()).is_ok_and(|der| is_whole(&der)) {
            return Err(damaged);
        }
        // Writing to a string cannot fail.
        let _ = writeln!(plain, "{BEGIN}{label}-----\n{}\n{END}{label}-----", lines.join("\n"));
    }
    if plain.is_empty() { Err(InvalidPem::Missing) } else { Ok(plain) }
}

/// Returns whether `der` is a sequence of the length that it states. A block that has lost a line is still valid base64.
fn is_whole(der: &[u8]) -> bool {
    match der {
        [0x30, length @ 0..=0x7f, rest @ ..] | [0x30, 0x81, length, rest @ ..] => {
            rest.len() == usize::from(*length)
        }
        [0x30, 0x82, high, low, rest @ ..] => rest.len() == usize::from(u16::from_be_bytes([*high, *low])),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::InvalidPem::{Damaged, Missing, Unsupported};
    use super::*;

    const A: &str = "-----BEGIN CERTIFICATE-----\nMARh\nYWFh\n-----END CERTIFICATE-----\n";
    const B: &str = "-----BEGIN CERTIFICATE-----\nMAFi\n-----END CERTIFICATE-----\n";
    const KEY: &str = "-----BEGIN EC PRIVATE KEY-----\nMAFr\n-----END EC PRIVATE KEY-----\n";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn each_way_to_save_and_join_files_gives_the_same_certificates() {
        let both = format!("{A}{B}");
        for bytes in [
            both.clone().into_bytes(),
            format!("\u{feff}{A}\u{feff}{B}").into_bytes(),
            both.replace('\n', "\r\n").into_bytes(),
            both.replace('\n', "\r").into_bytes(),
            both.replace('\n', " ").into_bytes(),
            both.replace('\n', "\t\n  ").into_bytes(),
            format!("{}{B}", A.trim_end()).into_bytes(),
            format!("subject=Müller\n{A}{KEY}# {}\n{B}", A.replace('\n', "\n# ")).into_bytes(),
            [b"M\xfcller\n".as_slice(), both.as_bytes()].concat(),
            utf16(&both.replace('\n', "\r\n"), u16::to_le_bytes),
            utf16(&both, u16::to_be_bytes),
            [A.as_bytes(), utf16(B, u16::to_le_bytes).as_slice()].concat(),
        ] {
            assert_eq!(certificates(&bytes), Ok(both.clone()), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn a_bad_block_among_good_ones_is_named() {
        for (bad, expected) in [
            (A.replace("YWFh\n", ""), Damaged(2)),
            (A.replace("YWFh", "YW!h"), Damaged(2)),
            (A.replace("-----BEGIN", "----BEGIN"), Damaged(2)),
            (A.replace("-----END CERTIFICATE-----", ""), Damaged(2)),
            (A.replace("CERTIFICATE", "TRUSTED CERTIFICATE"), Unsupported(2)),
        ] {
            assert_eq!(certificates(format!("{B}{bad}{B}").as_bytes()), Err(expected), "{bad}");
        }
        assert_eq!(certificates(format!("{}{B}", &A[1..]).as_bytes()), Err(Damaged(1)));
        assert_eq!(certificates(KEY.as_bytes()), Err(Missing));
    }

    #[test]
    fn a_key_is_found_beside_certificates_unless_it_is_encrypted() {
        for (file, expected) in [
            (format!("{A}\u{feff}{KEY}"), Ok(KEY.to_owned())),
            (A.to_owned(), Err(Missing)),
            (KEY.replace("EC ", "ENCRYPTED "), Err(Unsupported(1))),
            (KEY.replace("MAFr", "Proc-Type: 4,ENCRYPTED\n\nMAFr"), Err(Unsupported(1))),
        ] {
            assert_eq!(private_key(file.as_bytes()), expected, "{file}");
        }
    }

    #[test]
    fn a_token_loses_its_byte_order_mark() {
        for bytes in
            [b"\xef\xbb\xbfa.b".to_vec(), utf16("a.b", u16::to_le_bytes), utf16("a.b", u16::to_be_bytes)]
        {
            assert_eq!(text(&bytes), "a.b");
        }
    }
}
