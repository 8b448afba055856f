//! The self-signed certificate of a key.
//!
//! **Its bytes must never change.** Flux compares them, so every cluster would refuse new charts. That is why the
//! certificate consists of constant parts, and does not depend on the encoding that a library chooses.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use p256::ecdsa::signature::Signer as _;
use p256::ecdsa::{Signature, SigningKey};

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;

/// Version 3, serial number 1.
const VERSION_AND_SERIAL: &[u8] = b"\xa0\x03\x02\x01\x02\x02\x01\x01";
/// `ecdsa-with-SHA256`.
const ALGORITHM: &[u8] = b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02";
/// `CN=solar-controller`.
const NAME: &[u8] = b"\x30\x1b\x31\x19\x30\x17\x06\x03\x55\x04\x03\x0c\x10solar-controller";
/// From 1970 to 9999, so that the clock of a cluster does not matter.
const VALIDITY: &[u8] = b"\x30\x20\x17\x0d700101000000Z\x18\x0f99991231235959Z";
/// The public key up to its uncompressed point: `id-ecPublicKey` on `prime256v1`.
const KEY_INFO: &[u8] =
    b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";
/// The key usage `digitalSignature`, which is critical, and the extended key usage `codeSigning`.
const EXTENSIONS: &[u8] = b"\xa3\x27\x30\x25\
    \x30\x0e\x06\x03\x55\x1d\x0f\x01\x01\xff\x04\x04\x03\x02\x07\x80\
    \x30\x13\x06\x03\x55\x1d\x25\x04\x0c\x30\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x03";

/// Returns the certificate of `key` in DER.
pub(crate) fn self_signed(key: &SigningKey) -> Vec<u8> {
    let point = key.verifying_key().to_sec1_point(false);
    let parts = [VERSION_AND_SERIAL, ALGORITHM, NAME, VALIDITY, NAME, KEY_INFO, point.as_bytes(), EXTENSIONS];
    let content = value(SEQUENCE, &parts);
    let signature: Signature = key.sign(&content);
    let (r, s) = signature.split_bytes();
    let signature = value(SEQUENCE, &[&integer(&r), &integer(&s)]);
    value(SEQUENCE, &[&content, ALGORITHM, &value(BIT_STRING, &[&[0], &signature])])
}

/// Returns a certificate in PEM.
pub(crate) fn pem(der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

/// Encodes a value of less than 64 KiB.
fn value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let [.., high, low] = content.len().to_be_bytes();
    let header = match content.len() {
        0..0x80 => vec![tag, low],
        0x80..0x100 => vec![tag, 0x81, low],
        _ => vec![tag, 0x82, high, low],
    };
    [header, content].concat()
}

/// Encodes a positive big-endian number.
fn integer(bytes: &[u8]) -> Vec<u8> {
    let digits = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
    let sign: &[u8] = if digits.first().is_some_and(|first| *first < 0x80) { &[] } else { &[0] };
    value(INTEGER, &[sign, digits])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_their_shortest_positive_encoding() {
        for (number, encoded) in [
            (&[0x7f, 1][..], &[2, 2, 0x7f, 1][..]),
            (&[0x80, 1], &[2, 3, 0, 0x80, 1]),
            (&[0, 0, 0x7f], &[2, 1, 0x7f]),
            (&[0, 0x80], &[2, 2, 0, 0x80]),
        ] {
            assert_eq!(integer(number), encoded);
        }
    }
}
