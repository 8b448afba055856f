//! The name of a container image.

use std::fmt;

use oci_registry::{check_repository, check_tag};
use solar_core::access::host;

/// A valid name of an image, in the parts that the Helm chart takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// The name without the tag and the digest.
    pub repository: String,
    pub(crate) tag: Option<String>,
    pub(crate) digest: Option<String>,
}

impl Image {
    /// Parses `[HOST/]PATH[:TAG][@DIGEST]`. It needs a tag or a digest, because the chart and a runner would assume different tags.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, it)| (name, Some(it)));
        let tagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
        let (repository, tag) = tagged.map_or((name, None), |(repository, tag)| (repository, Some(tag)));
        let path = match repository.split_once('/') {
            Some((first, path)) if host::validate(first).is_ok() => path,
            _ => repository,
        };
        let is_hash =
            |hex: &str| hex.len() == 64 && hex.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
        let is_valid = check_repository(path).is_ok()
            && tag.is_none_or(|it| check_tag(it).is_ok())
            && digest.is_none_or(|it| it.strip_prefix("sha256:").is_some_and(is_hash));
        if !is_valid || tag.or(digest).is_none() {
            return Err(
                "write it with a tag or a digest, such as registry.example.com/tools/image:1.0".to_owned()
            );
        }
        let [tag, digest] = [tag, digest].map(|it| it.map(str::to_owned));
        Ok(Self { repository: repository.to_owned(), tag, digest })
    }

    /// Returns its registry and its path, as a container runtime reads them.
    pub(crate) fn place(&self) -> (String, &str) {
        match self.repository.split_once('/') {
            Some((first, path)) if first.contains(['.', ':']) || first == "localhost" => {
                (host::normalise(first), path)
            }
            _ => (host::DOCKER_HUB.to_owned(), &self.repository),
        }
    }
}

impl fmt::Display for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

#[cfg(test)]
mod tests {
    use super::Image;

    #[test]
    fn an_image_without_a_host_is_on_docker_hub() {
        for (text, host, path) in
            [("R.example:5000/a/b:1", "r.example:5000", "a/b"), ("acme/b:1", "docker.io", "acme/b")]
        {
            assert_eq!(Image::parse(text).unwrap().place(), (host.to_owned(), path));
        }
    }

    #[test]
    fn an_image_needs_a_valid_name_with_a_tag_or_a_digest() {
        let pinned = format!("r.example/a:1@sha256:{}", "0".repeat(64));
        for (text, expected) in [
            ("r.example:5000/a/b:1.0", Some("r.example:5000/a/b")),
            ("solar-controller:0.1.0", Some("solar-controller")),
            (pinned.as_str(), Some("r.example/a")),
            ("r.example:5000/a", None),
            ("r.example/a@sha256:00", None),
            ("https://r.example/a:1", None),
            ("r.example/a:1\nimage: b", None),
            ("IMAGE", None),
        ] {
            let image = Image::parse(text).ok();
            assert_eq!(image.as_ref().map(|it| it.repository.as_str()), expected, "{text}");
            assert!(image.is_none_or(|it| it.to_string() == text), "{text}");
        }
    }
}
