//! Names in OCI registries, and the credentials for them.
//!
//! The rules are those of the distribution specification. This crate does no I/O, so that decisions can use these types
//! without depending on a client.

use std::fmt;
use std::str::FromStr;

use sha2::{Digest as _, Sha256, Sha512};

/// The longest repository path, in bytes.
const MAX_REPOSITORY: usize = 255;
/// The longest tag, in bytes.
const MAX_TAG: usize = 128;
/// How many characters of an invalid name an error message shows.
const SHOWN: usize = 128;

/// A name that the distribution specification does not allow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} {text:?} is not valid in an OCI registry{}", if *is_too_long { ": it has more than 255 characters" } else { "" })]
pub struct InvalidName {
    what: &'static str,
    text: Box<str>,
    /// Whether a repository exceeds [`MAX_REPOSITORY`].
    is_too_long: bool,
}

impl InvalidName {
    fn new(what: &'static str, text: &str) -> Self {
        Self { what, text: text.chars().take(SHOWN).collect(), is_too_long: false }
    }
}

/// Checks a repository path: lower-case segments joined by `/`, at most 255 bytes.
pub fn check_repository(repository: &str) -> Result<(), InvalidName> {
    if repository.len() > MAX_REPOSITORY {
        return Err(InvalidName { is_too_long: true, ..InvalidName::new("repository", repository) });
    }
    let valid = repository.split('/').all(is_repository_segment);
    if valid { Ok(()) } else { Err(InvalidName::new("repository", repository)) }
}

fn is_repository_segment(segment: &str) -> bool {
    let alphanumeric = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = segment.as_bytes();
    bytes.first().is_some_and(alphanumeric)
        && bytes.last().is_some_and(alphanumeric)
        && bytes.iter().all(|byte| alphanumeric(byte) || b"._-".contains(byte))
        && !segment.contains("..")
}

/// Checks a tag: `[A-Za-z0-9_][A-Za-z0-9._-]{0,127}`.
pub fn check_tag(tag: &str) -> Result<(), InvalidName> {
    let first = tag.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric() || b == b'_');
    let rest = tag.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b));
    if first && rest && tag.len() <= MAX_TAG { Ok(()) } else { Err(InvalidName::new("tag", tag)) }
}

/// A content digest: `sha256:` or `sha512:` and lower-case hex of the right length.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(String);

impl Digest {
    /// Returns the SHA-256 digest of `content`.
    pub fn of(content: &[u8]) -> Self {
        let mut text = String::with_capacity(71);
        text.push_str("sha256:");
        for byte in Sha256::digest(content) {
            text.push(hex_digit(byte >> 4));
            text.push(hex_digit(byte & 0x0f));
        }
        Self(text)
    }

    /// Returns whether `content` has this digest.
    pub fn is_of(&self, content: &[u8]) -> bool {
        let matches = |hash: &[u8], hex: &str| {
            let digits = hash.iter().flat_map(|byte| [hex_digit(byte >> 4), hex_digit(byte & 0x0f)]);
            digits.eq(hex.chars())
        };
        match self.0.split_once(':') {
            Some(("sha256", hex)) => matches(&Sha256::digest(content), hex),
            Some(("sha512", hex)) => matches(&Sha512::digest(content), hex),
            _ => false,
        }
    }

    /// Returns a digest that no content has: 64 zeros. Deleting it shows whether the registry supports deletion by
    /// digest, and changes nothing.
    pub fn impossible() -> Self {
        Self(format!("sha256:{}", "0".repeat(64)))
    }

    /// Returns the part before the colon.
    pub fn algorithm(&self) -> &str {
        self.0.split_once(':').map_or("", |(algorithm, _)| algorithm)
    }

    /// Returns `algorithm:hex`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn hex_digit(nibble: u8) -> char {
    char::from_digit(u32::from(nibble), 16).unwrap_or('0')
}

impl FromStr for Digest {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let hex_length = match text.split_once(':') {
            Some(("sha256", hex)) if is_lower_hex(hex) => (hex.len(), 64),
            Some(("sha512", hex)) if is_lower_hex(hex) => (hex.len(), 128),
            _ => (0, 1),
        };
        if hex_length.0 == hex_length.1 {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidName::new("digest", text))
        }
    }
}

fn is_lower_hex(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A manifest inside a repository, by tag or by digest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reference {
    /// By tag.
    Tag(String),
    /// By digest.
    Digest(Digest),
}

impl Reference {
    /// Returns a reference by tag. The client validates the tag when it sends a request.
    pub fn tag(tag: impl Into<String>) -> Self {
        Self::Tag(tag.into())
    }

    /// Returns the last path segment of a manifest URL.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Tag(tag) => tag,
            Self::Digest(digest) => digest.as_str(),
        }
    }
}

impl From<Digest> for Reference {
    fn from(digest: Digest) -> Self {
        Self::Digest(digest)
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tag(tag) => write!(f, ":{tag}"),
            Self::Digest(digest) => write!(f, "@{digest}"),
        }
    }
}

/// Credentials for a registry. `Debug` shows only their kind.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Credentials {
    /// None. Bearer challenges are answered with an anonymous token request.
    Anonymous,
    /// User name and password, for basic authentication and for token endpoints.
    Basic {
        /// User name.
        username: String,
        /// Password or access key; may be empty.
        password: String,
    },
    /// A refresh token for the token endpoint of the registry.
    IdentityToken {
        /// The refresh token.
        token: String,
    },
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Anonymous => "Anonymous",
            Self::Basic { .. } => "Basic(redacted)",
            Self::IdentityToken { .. } => "IdentityToken(redacted)",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_of_empty_content_is_the_known_value() {
        assert_eq!(
            Digest::of(b"").as_str(),
            "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
    }

    #[test]
    fn digests_are_parsed_strictly() {
        let good = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert_eq!(good.parse::<Digest>().map(|d| d.to_string()), Ok(good.to_owned()));
        for bad in [
            "",
            "sha256:",
            "sha256:abc",
            "md5:d41d8cd98f00b204e9800998ecf8427e",
            "nonsense",
            &good.to_uppercase(),
        ] {
            assert!(bad.parse::<Digest>().is_err(), "{bad}");
        }
    }

    #[test]
    fn names_that_could_leave_the_path_are_refused() {
        for good in ["a", "team-a/charts/release-x", "a__b/c.d"] {
            assert!(check_repository(good).is_ok(), "{good}");
        }
        for bad in ["", "/a", "a/", "a//b", "A", "a/../b", "a b", "a?x", "a#x", "a%2e", "-a"] {
            assert!(check_repository(bad).is_err(), "{bad}");
        }
        for good in ["v0.0.1-abcd1234", "_x", "A.B"] {
            assert!(check_tag(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "-a", "a/b", "a?b", "sha256:0", &"x".repeat(129)] {
            assert!(check_tag(bad).is_err(), "{bad}");
        }
    }
}
