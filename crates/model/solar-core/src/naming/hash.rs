//! SHA-256 hashes of texts and JSON payloads.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Serialize, Serializer};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use solar_api::JsonObject;

const HEX: &[u8; 16] = b"0123456789abcdef";

/// Returns the SHA-256 of `bytes` as 64 lower-case hex characters.
pub fn sha256_hex(bytes: &[u8]) -> String {
    PayloadHash::of_bytes(bytes).to_hex()
}

/// Returns the first 8 hex characters of the SHA-256 of `text`. Generated object names end in it.
pub fn hash8(text: &str) -> String {
    let mut hex = sha256_hex(text.as_bytes());
    hex.truncate(8);
    hex
}

/// Returns a number from 0 to 1 that depends only on `text`.
pub fn fraction(text: &str) -> f64 {
    f64::from(u32::from_str_radix(&hash8(text), 16).unwrap_or_default()) / f64::from(u32::MAX)
}

/// Returns whether `text` has the form of a [`hash8`].
pub fn is_hash8(text: &str) -> bool {
    text.len() == 8 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The SHA-256 of a payload's canonical JSON. Equal payloads have equal hashes, whatever the order of their keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PayloadHash(pub(crate) [u8; 32]);

impl PayloadHash {
    /// Parses a digest such as `sha256:…`.
    pub fn of_digest(digest: &str) -> Option<Self> {
        Self::from_hex(digest.strip_prefix("sha256:")?)
    }

    /// Returns the hash of `bytes`.
    pub fn of_bytes(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    /// Returns the hash of `payload` as canonical JSON.
    ///
    /// A payload that has no JSON form (a map whose keys are not strings) counts as `null`. No API type is one.
    pub fn of<T: Serialize + ?Sized>(payload: &T) -> Self {
        let value = serde_json::to_value(payload).unwrap_or(Value::Null);
        Self::of_bytes(canonical_json(value).as_bytes())
    }

    /// Returns the hash of an optional object. An absent object has the hash of an empty one.
    pub fn of_object(object: Option<&JsonObject>) -> Self {
        // Parsed values take up to a hundred times the memory of their text, so they are not copied.
        let text = serde_json::to_vec(&Sorted::Object(object.unwrap_or(&JsonObject::new())));
        Self::of_bytes(&text.unwrap_or_default())
    }

    /// Returns 64 lower-case hex characters.
    pub fn to_hex(self) -> String {
        let mut hex = [0; 64];
        for (at, byte) in self.0.into_iter().enumerate() {
            (hex[2 * at], hex[2 * at + 1]) = (HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 0xf)]);
        }
        str::from_utf8(&hex).unwrap_or_default().to_owned()
    }

    /// Parses the result of [`Self::to_hex`], and nothing else.
    pub(crate) fn from_hex(hex: &str) -> Option<Self> {
        let digit = |character: u8| match character {
            b'0'..=b'9' => Some(character - b'0'),
            b'a'..=b'f' => Some(character - b'a' + 10),
            _ => None,
        };
        let (mut hash, hex) = (Self([0; 32]), <&[u8; 64]>::try_from(hex.as_bytes()).ok()?);
        for (at, byte) in hash.0.iter_mut().enumerate() {
            *byte = (digit(hex[2 * at])? << 4) | digit(hex[2 * at + 1])?;
        }
        Some(hash)
    }
}

impl fmt::Debug for PayloadHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_hex())
    }
}

/// Returns `value` as JSON without white space. Keys are sorted by their bytes at every depth; numbers and strings are
/// written as serde_json writes them.
pub fn canonical_json(mut value: Value) -> String {
    // The maps keep insertion order if another crate of the build enables that feature of serde_json.
    value.sort_all_objects();
    value.to_string()
}

/// Serializes like [`canonical_json`].
enum Sorted<'a> {
    Object(&'a JsonObject),
    Value(&'a Value),
}

impl Serialize for Sorted<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Self::Object(object) | Self::Value(Value::Object(object)) => {
                let sorted: BTreeMap<_, _> =
                    object.iter().map(|(key, value)| (key, Sorted::Value(value))).collect();
                sorted.serialize(serializer)
            }
            Self::Value(Value::Array(items)) => serializer.collect_seq(items.iter().map(Sorted::Value)),
            Self::Value(scalar) => scalar.serialize(serializer),
        }
    }
}

/// Length of the content hash in a tag.
const TAG_HASH: usize = 8;

/// The part of a content hash that appears in a tag: 8 hex characters, at least one of them a letter.
///
/// A tag must be a semantic version as well. There, a pre-release of digits only must not begin with a zero.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentHash(Box<str>);

impl ContentHash {
    /// Returns the first 8 consecutive characters of the hash's hex form that contain a letter.
    pub fn of(content: PayloadHash) -> Self {
        let hex = content.to_hex();
        let letter = hex.find(|c: char| c.is_ascii_alphabetic()).unwrap_or_default();
        let start = (letter + 1).saturating_sub(TAG_HASH);
        Self(hex[start..start + TAG_HASH].into())
    }

    /// Parses the content hash of a tag.
    pub fn parse(text: &str) -> Option<Self> {
        let hex = text.len() == TAG_HASH && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        (hex && text.contains(|c: char| c.is_ascii_alphabetic())).then(|| Self(text.into()))
    }

    /// Returns the 8 characters.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ContentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for ContentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
