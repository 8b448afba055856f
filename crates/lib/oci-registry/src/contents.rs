//! What a manifest or an index contains, as `oci-client` parses it.

use std::collections::BTreeMap;

use oci_client::manifest::OciManifest;

use super::Digest;

/// A blob or a manifest that a manifest refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// Its media type.
    pub media_type: String,
    /// Its digest.
    pub digest: Digest,
    /// Its stated size in bytes.
    pub size: u64,
}

impl Descriptor {
    fn new(media_type: String, digest: &str, size: i64) -> Option<Self> {
        Some(Self { media_type, digest: digest.parse().ok()?, size: size.try_into().ok()? })
    }
}

/// The parts that a manifest refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parts {
    /// The blobs of an image or another artifact.
    Image {
        /// The configuration.
        config: Descriptor,
        /// The layers, in their order.
        layers: Vec<Descriptor>,
    },
    /// The manifests of an index.
    Index(Vec<Descriptor>),
}

/// A parsed manifest or index, in the format of OCI or Docker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// What it refers to.
    pub parts: Parts,
    /// Its own annotations.
    pub annotations: BTreeMap<String, String>,
}

impl Contents {
    /// Parses `manifest`. Returns `None` if it is neither a manifest nor an index, or has an invalid digest or size.
    pub fn parse(manifest: &[u8]) -> Option<Self> {
        let (parts, annotations) = match serde_json::from_slice(manifest).ok()? {
            OciManifest::Image(image) => {
                let config =
                    Descriptor::new(image.config.media_type, &image.config.digest, image.config.size)?;
                let layers =
                    image.layers.into_iter().map(|it| Descriptor::new(it.media_type, &it.digest, it.size));
                (Parts::Image { config, layers: layers.collect::<Option<_>>()? }, image.annotations)
            }
            OciManifest::ImageIndex(index) => {
                let manifests =
                    index.manifests.into_iter().map(|it| Descriptor::new(it.media_type, &it.digest, it.size));
                (Parts::Index(manifests.collect::<Option<_>>()?), index.annotations)
            }
        };
        Some(Self { parts, annotations: annotations.unwrap_or_default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_lists_its_manifests_unless_one_is_invalid() {
        let index = |digest: &str, size: i64| {
            let entry = format!(r#"{{"mediaType":"m","digest":"{digest}","size":{size}}}"#);
            Contents::parse(format!(r#"{{"schemaVersion":2,"manifests":[{entry}]}}"#).as_bytes())
                .map(|it| it.parts)
        };
        let digest = Digest::of(b"x");
        assert_eq!(index("sha256:0", 1), None);
        assert_eq!(index(digest.as_str(), -1), None);
        assert_eq!(
            index(digest.as_str(), 1),
            Some(Parts::Index(vec![Descriptor { media_type: "m".into(), digest, size: 1 }]))
        );
    }
}
