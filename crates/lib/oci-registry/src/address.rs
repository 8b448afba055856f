//! The full address of an artifact.
//!
//! `oci-client` parses the same grammar, but its regular expression takes most of a second to compile in an unoptimized build.

use std::fmt;

use super::{Reference, check_repository};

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
    /// than 255 characters.
    pub fn parse(text: &str) -> Option<Self> {
        let (host, rest) = text.strip_prefix("oci://").unwrap_or(text).split_once('/')?;
        let (name, digest) = rest.split_once('@').map_or((rest, None), |(name, digest)| (name, Some(digest)));
        let (repository, tag) = name.split_once(':').unwrap_or((name, "latest"));
        let reference = match digest {
            Some(digest) => Reference::Digest(digest.parse().ok()?),
            None => Reference::tag(tag),
        };
        (is_repository(repository) && is_tag(tag)).then(|| Self {
            host: host.to_owned(),
            repository: repository.to_owned(),
            reference,
        })
    }
}

fn is_repository(text: &str) -> bool {
    let is_separator = |it: &str| matches!(it, "/" | "." | "_" | "__") || it.chars().all(|c| c == '-');
    check_repository(text).is_ok() && text.split(char::is_alphanumeric).all(is_separator)
}

/// Letters outside of ASCII pass here, so that the request fails with an error that names the tag.
fn is_tag(text: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    text.starts_with(is_word)
        && text.chars().all(|c| is_word(c) || ".-".contains(c))
        && text.chars().count() <= 128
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

    #[test]
    fn the_same_addresses_are_valid_as_in_oci_client() {
        let (digest, long) = (format!("@{}", Digest::of(b"x")), "a".repeat(127));
        let parts = ["", "a", "B", "é", "/", ".", "_", "__", "-", ":", "+", &digest, &long];
        let pairs = || parts.iter().flat_map(|first| parts.map(|second| format!("{first}{second}")));
        for text in pairs().flat_map(|start| pairs().map(move |end| format!("r.example/{start}{end}"))) {
            let theirs = text.parse::<oci_client::Reference>().ok().map(|it| it.repository().to_owned());
            assert_eq!(Address::parse(&text).map(|it| it.repository), theirs, "{text}");
        }
    }
}
