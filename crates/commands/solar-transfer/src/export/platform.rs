//! Selects the platforms of an image.

use serde_json::Value;

/// The annotation with which an attestation in an index names its image.
const ATTESTS: &str = "vnd.docker.reference.digest";

/// An operating system with an architecture.
#[derive(Clone, Debug)]
pub struct Platform {
    os: String,
    architecture: String,
    /// Without one, all variants match.
    variant: Option<String>,
}

impl Platform {
    /// Parses `OS/ARCH[/VARIANT]`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut parts = text.split('/').map(str::to_owned);
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(os), Some(architecture), variant, None) if !text.split('/').any(str::is_empty) => {
                Ok(Self { os, architecture, variant })
            }
            _ => Err("write it like linux/amd64 or linux/arm/v7".to_owned()),
        }
    }

    fn matches(&self, stated: &Value) -> bool {
        let has_variant = |variant: &String| stated["variant"].is_null() || stated["variant"] == *variant;
        stated["os"] == self.os
            && stated["architecture"] == self.architecture
            && self.variant.as_ref().is_none_or(has_variant)
    }
}

/// Returns the first of the `platforms` that is missing in an index, or in the configuration of a single image. Other artifacts
/// have no platform.
pub(super) fn missing(index_or_config: &[u8], platforms: &[Platform]) -> Option<String> {
    let content: Value = serde_json::from_slice(index_or_config).ok()?;
    let listed = content["manifests"].as_array().into_iter().flatten().map(|it| &it["platform"]);
    let stated: Vec<_> = listed.chain([&content]).filter(|it| it["os"].is_string()).collect();
    let absent =
        platforms.iter().find(|one| !stated.is_empty() && !stated.iter().any(|it| one.matches(it)))?;
    Some(format!("{}/{}", absent.os, absent.architecture))
}

/// Keeps the images for `platforms` in an index, with their attestations. Returns the new index, or `None` if everything stays.
pub(super) fn select(manifest: &[u8], platforms: &[Platform]) -> Option<String> {
    let mut index: Value = serde_json::from_slice(manifest).ok()?;
    let listed = index.get_mut("manifests")?.as_array_mut().filter(|_| !platforms.is_empty())?;
    let is_wanted =
        |it: &&Value| it["platform"].is_null() || platforms.iter().any(|one| one.matches(&it["platform"]));
    let wanted: Vec<Value> = listed.iter().filter(is_wanted).map(|it| it["digest"].clone()).collect();
    let before = listed.len();
    listed.retain(|it| wanted.contains(&it["digest"]) || wanted.contains(&it["annotations"][ATTESTS]));
    let is_part = !listed.is_empty() && listed.len() < before;
    is_part.then(|| index.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_index_keeps_the_selected_images_and_their_attestations() {
        let image = |digest: &str, os: &str, architecture: &str, variant: Option<&str>| json!({ "digest": digest, "platform": { "os": os, "architecture": architecture, "variant": variant } });
        let mut attestation = image("about-a", "unknown", "unknown", None);
        attestation["annotations"] = json!({ ATTESTS: "a" });
        let all = [
            image("a", "linux", "amd64", None),
            image("b", "linux", "arm", Some("v6")),
            image("c", "linux", "arm", Some("v7")),
            attestation,
        ];
        let part = |kept: &[usize]| {
            Some(json!({ "manifests": kept.iter().map(|it| &all[*it]).collect::<Vec<_>>() }).to_string())
        };
        for (platforms, expected) in [
            ("", None),
            ("linux/amd64 linux/arm", None),
            ("linux/amd64", part(&[0, 3])),
            ("linux/arm", part(&[1, 2])),
            ("linux/arm/v7", part(&[2])),
            ("windows/amd64", None),
        ] {
            let platforms: Vec<_> =
                platforms.split_whitespace().map(|it| Platform::parse(it).unwrap()).collect();
            let index = json!({ "manifests": all }).to_string();
            assert_eq!(select(index.as_bytes(), &platforms), expected, "{platforms:?}");
            assert_eq!(select(br#"{"layers": []}"#, &platforms), None);
        }
        let both = ["linux/amd64", "linux/arm64"].map(|it| Platform::parse(it).unwrap());
        for (content, expected) in [
            (json!({ "manifests": all }), Some("linux/arm64")),
            (json!({ "os": "linux", "architecture": "arm64" }), Some("linux/amd64")),
            (json!({ "name": "a chart" }), None),
        ] {
            assert_eq!(missing(content.to_string().as_bytes(), &both).as_deref(), expected);
        }
        assert!(["linux", "linux/", "a/b/c/d"].iter().all(|text| Platform::parse(text).is_err()));
    }
}
