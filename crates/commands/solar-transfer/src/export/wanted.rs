//! The artifacts that a Target needs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use component_model::ImageReference;
use oci_registry::image_layout::Entry;
use oci_registry::{Address, Digest, Reference};
use solar_api::ResolvedResourceAccess;
use solar_core::access::host;

/// Why an artifact is exported. The order is that of the tags at the site, where the bootstrap chart starts the update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    /// Signatures or attestations of an image.
    Attachment,
    Image,
    /// A further chart among the resources of a ComponentVersion.
    OtherChart,
    WorkloadChart,
    ReleaseChart,
    Signatures,
    BootstrapChart,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Attachment => "attachment",
            Self::Image => "image",
            Self::OtherChart | Self::WorkloadChart => "chart",
            Self::ReleaseChart => "release chart",
            Self::Signatures => "signatures",
            Self::BootstrapChart => "bootstrap chart",
        })
    }
}

/// An artifact to export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub role: Role,
    /// What needs it, such as `Release fleet/web`.
    pub owner: String,
    /// Its address, with the tag if it has one.
    pub address: Address,
    /// The digest that it is pinned to.
    pub digest: Option<Digest>,
    pub plain_http: bool,
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} {} of {}", self.role, self.address, self.owner)
    }
}

impl Wanted {
    /// Parses the reference of an image as a container runtime does. The error does not repeat it.
    pub fn image(owner: &str, text: &str) -> Result<Self, String> {
        let image = ImageReference::parse(text).map_err(|error| error.to_string())?;
        let host = host::normalise(&image.host);
        let is_official = host == host::DOCKER_HUB && !image.repository.contains('/');
        let repository = if is_official { format!("library/{}", image.repository) } else { image.repository };
        let digest: Option<Digest> = image.digest.parse().ok();
        Ok(Self {
            role: Role::Image,
            owner: owner.to_owned(),
            address: Address { host, repository, reference: reference(&image.tag, digest.as_ref()) },
            digest,
            plain_http: image.is_plain_http,
        })
    }

    /// Returns a chart at the address that Flux uses. `tag` may end in `@DIGEST`.
    pub fn chart(role: Role, owner: &str, repository: &str, tag: &str, plain_http: bool) -> Self {
        let (host, repository) = host::split_repository(repository);
        let host = host::for_flux(&host, plain_http);
        let (tag, digest) =
            tag.split_once('@').map_or((tag, None), |(tag, digest)| (tag, digest.parse().ok()));
        let address = Address { host, repository, reference: reference(tag, digest.as_ref()) };
        Self { role, owner: owner.to_owned(), address, digest, plain_http }
    }

    /// Returns a resource of a ComponentVersion.
    pub fn resource(
        owner: &str,
        resource: &ResolvedResourceAccess,
        is_entrypoint: bool,
    ) -> Result<Self, String> {
        let ResolvedResourceAccess { repository, tag, insecure, .. } = resource;
        if is_entrypoint {
            return Ok(Self::chart(Role::WorkloadChart, owner, repository, tag, *insecure));
        }
        // Rendering has only checked the entrypoint. Any other address may contain a password, or an invalid digest.
        let image = Self::image(owner, &format!("{}:{tag}", repository.trim().trim_end_matches('/')))?;
        if resource.helm.is_some() {
            return Ok(Self::chart(Role::OtherChart, owner, repository, tag, *insecure));
        }
        Ok(Self { plain_http: image.plain_http || *insecure, ..image })
    }

    /// Returns its digest if it is pinned, and otherwise its tag.
    pub fn pulled_by(&self) -> Reference {
        self.digest.clone().map_or_else(|| self.address.reference.clone(), Reference::from)
    }

    /// Returns another tag in its repository.
    pub fn beside(&self, role: Role, tag: &str) -> Self {
        let address = Address { reference: Reference::tag(tag), ..self.address.clone() };
        Self { role, address, digest: None, ..self.clone() }
    }
}

fn reference(tag: &str, digest: Option<&Digest>) -> Reference {
    match (tag, digest) {
        ("", Some(digest)) => digest.clone().into(),
        ("", None) => Reference::tag("latest"),
        (tag, _) => Reference::tag(tag),
    }
}

/// Parses a file with one image in each line. A `#` begins a comment.
pub(super) fn of_list(owner: &str, text: &str) -> Result<Vec<Wanted>, String> {
    let text = text.replace("\r\n", "\n");
    let lines =
        text.split(['\n', '\r']).map(|line| line.split('#').next().unwrap_or_default().trim()).enumerate();
    let images = lines.filter(|(_, line)| !line.is_empty()).map(|(index, line)| {
        Wanted::image(owner, line).map_err(|why| format!("{owner}, line {}: {why}", index + 1))
    });
    images.collect()
}

/// Returns the entries of the file for artifacts and the digests of their manifests, each with the first artifact that
/// needs it.
///
/// If a tag stands for several digests, it goes to the artifact that is pulled by that tag. The others are pinned, so
/// they do without it.
pub(super) fn entries(found: &[(Wanted, Digest)]) -> Vec<(&Wanted, Entry)> {
    let mut by_need: Vec<_> = found.iter().collect();
    by_need.sort_by_key(|(wanted, _)| {
        let is_own = wanted.role >= Role::ReleaseChart;
        (Reverse(is_own), wanted.digest.is_some(), Reverse(wanted.role))
    });
    let mut named = BTreeMap::<String, (&Wanted, Entry)>::new();
    for (wanted, manifest) in by_need {
        let mut address = wanted.address.clone();
        if named.get(&address.to_string()).is_some_and(|(_, entry)| entry.manifest != *manifest) {
            address.reference = manifest.clone().into();
        }
        // A later file may move the tag, and garbage collection would then delete what Pods still ask for.
        if wanted.digest.is_some() && wanted.role < Role::ReleaseChart {
            let address = Address { reference: manifest.clone().into(), ..address.clone() };
            named
                .entry(address.to_string())
                .or_insert((wanted, Entry { address, manifest: manifest.clone() }));
        }
        named.entry(address.to_string()).or_insert((wanted, Entry { address, manifest: manifest.clone() }));
    }
    let mut entries: Vec<_> = named.into_values().collect();
    entries.sort_by_key(|(wanted, _)| wanted.role);
    entries
}

#[cfg(test)]
mod tests {
    use oci_registry::image_layout::hex;

    use super::*;

    #[test]
    fn a_list_may_have_comments_empty_lines_and_any_line_ends() {
        let digest = Digest::of(b"a");
        let text = format!(
            "# images\r\n\r\n  nginx  \r\nindex.docker.io/redis:7 # cache\nR.example:443/a@{digest}\nr:5000/a:1@{digest}"
        );
        let listed: Vec<_> =
            of_list("list", &text).unwrap().iter().map(|it| it.address.to_string()).collect();
        let pinned = format!("r.example/a@{digest}");
        assert_eq!(
            listed,
            ["docker.io/library/nginx:latest", "docker.io/library/redis:7", &pinned, "r:5000/a:1"]
        );
        let error = of_list("list", "nginx\n\nme:sesame@r.example/a").unwrap_err();
        assert!(error.starts_with("list, line 3: ") && !error.contains("sesame"), "{error}");
    }

    #[test]
    fn a_chart_has_the_host_that_its_template_passes_to_the_mirror() {
        let chart = Wanted::chart(Role::WorkloadChart, "a", "oci://Registry:80/a", "1", true);
        assert_eq!(chart.address.to_string(), "registry:80/a:1");
    }

    #[test]
    fn a_tag_with_two_digests_goes_to_the_artifact_that_is_not_pinned() {
        let (old, new) = (Digest::of(b"old"), Digest::of(b"new"));
        let image = |text: &str, digest: &Digest| (Wanted::image("a", text).unwrap(), digest.clone());
        let found = [
            (Wanted::chart(Role::BootstrapChart, "a", "a.example/b", "v0.0.1", false), new.clone()),
            (Wanted::chart(Role::WorkloadChart, "a", "r.example/a", &format!("1@{old}"), false), old.clone()),
            image(&format!("r.example/a:1@{old}"), &old),
            image("r.example/a:1", &new),
            image("r.example/a:1", &new),
        ];
        let entries: Vec<_> = entries(&found).into_iter().map(|(_, it)| (it.tag(), it.manifest)).collect();
        let pinned = format!("pinned-{}", hex(&old));
        assert_eq!(entries, [("1".to_owned(), new.clone()), (pinned, old), ("v0.0.1".to_owned(), new)]);
    }
}
