//! The address of an OCI artifact.

use std::fmt;

use oci_names::{Digest, check_repository, check_tag};

use crate::{Invalid, invalid};

/// The address of an OCI artifact. Missing parts are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageReference {
    /// Whether it begins with `http://`.
    pub is_plain_http: bool,
    /// The host, with an optional port.
    pub host: String,
    /// The repository on that host.
    pub repository: String,
    /// The tag.
    pub tag: String,
    /// The digest.
    pub digest: String,
}

impl ImageReference {
    /// Parses `[SCHEME://][HOST/]REPOSITORY[:TAG][@DIGEST]`. The default host is Docker Hub.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let (rest, digest) = rest.split_once('@').unwrap_or((rest, ""));
        let is_host = |first: &str| !scheme.is_empty() || first.contains(['.', ':']) || first == "localhost";
        let (host, rest) =
            rest.split_once('/').filter(|(first, _)| is_host(first)).unwrap_or(("docker.io", rest));
        // OCM writes `HOST//REPOSITORY` to mark where the host ends.
        let rest = rest.trim_start_matches('/');
        let (repository, tag) = rest.split_once(':').unwrap_or((rest, ""));
        let is_valid = !host.is_empty()
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte))
            && check_repository(repository).is_ok()
            && (tag.is_empty() || check_tag(tag).is_ok())
            && (digest.is_empty() || digest.parse::<Digest>().is_ok());
        if !is_valid {
            // It may contain a password.
            return invalid("the image reference is not of the form HOST/REPOSITORY:TAG@DIGEST");
        }
        let library = if host == "docker.io" && !repository.contains('/') { "library/" } else { "" };
        Ok(Self {
            is_plain_http: scheme == "http",
            host: host.to_owned(),
            repository: format!("{library}{repository}"),
            tag: tag.to_owned(),
            digest: digest.to_owned(),
        })
    }
}

/// Prints `HOST/REPOSITORY:TAG`, as SolAr's values templates do.
impl fmt::Display for ImageReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let colon = if self.tag.is_empty() { "" } else { ":" };
        write!(f, "{}/{}{colon}{}", self.host, self.repository, self.tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_is_split_into_its_parts() {
        let digest = Digest::of(b"").to_string();
        for (text, expected) in [
            ("r.example/a/b:1".to_owned(), Some("r.example/a/b:1 false 0")),
            (format!("http://r:5000/a:v1@{digest}"), Some("r:5000/a:v1 true 71")),
            (format!("oci://r.example//a@{digest}"), Some("r.example/a false 71")),
            ("nginx:1".to_owned(), Some("docker.io/library/nginx:1 false 0")),
            ("acme/web".to_owned(), Some("docker.io/acme/web false 0")),
            ("user:password@r.example/a".to_owned(), None),
            ("r.example/../a".to_owned(), None),
            ("r.example/a:{{x}}".to_owned(), None),
            (String::new(), None),
        ] {
            let parsed = ImageReference::parse(&text)
                .map(|it| format!("{it} {} {}", it.is_plain_http, it.digest.len()));
            assert_eq!(parsed.ok().as_deref(), expected, "{text}");
        }
    }
}
