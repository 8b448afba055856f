//! The full address of an artifact, as `oci-client` parses it.

use std::fmt;

use super::Reference;

/// Stands in for the host. The parser knows no IPv6 addresses, and takes a host without a dot for a part of the
/// repository.
const ANY_HOST: &str = "a.b";

/// Host, repository, and tag or digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The text before the first slash. It is neither normalised nor validated.
    pub host: String,
    /// The repository.
    pub repository: String,
    /// The digest if there is one, or else the tag, which is `latest` by default.
    pub reference: Reference,
}

impl Address {
    /// Parses `[oci://]HOST/REPOSITORY[:TAG][@DIGEST]`. Returns `None` for any other text, and for a repository of more
    /// than 251 characters.
    pub fn parse(text: &str) -> Option<Self> {
        let (host, rest) = text.strip_prefix("oci://").unwrap_or(text).split_once('/')?;
        let parsed: oci_client::Reference = format!("{ANY_HOST}/{rest}").parse().ok()?;
        let reference = match parsed.digest() {
            Some(digest) => Reference::Digest(digest.parse().ok()?),
            None => Reference::tag(parsed.tag()?),
        };
        Some(Self { host: host.to_owned(), repository: parsed.repository().to_owned(), reference })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}{}", self.host, self.repository, self.reference)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digest;

    #[test]
    fn any_host_stays_as_it_is_and_a_digest_takes_precedence() {
        let digest = Digest::of(b"x");
        for (text, expected) in [
            ("oci://r.example:5000/a/b_c:v1".to_owned(), Some("r.example:5000 a/b_c :v1".to_owned())),
            ("registry/a".to_owned(), Some("registry a :latest".to_owned())),
            (format!("[::1]:5000/a:v1@{digest}"), Some(format!("[::1]:5000 a @{digest}"))),
            ("r.example".to_owned(), None),
            ("r.example/a/../b:v1".to_owned(), None),
            ("r.example/a@sha256:0".to_owned(), None),
        ] {
            let parsed =
                Address::parse(&text).map(|it| format!("{} {} {}", it.host, it.repository, it.reference));
            assert_eq!(parsed, expected, "{text}");
        }
    }
}
