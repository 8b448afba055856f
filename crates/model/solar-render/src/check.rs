//! Validates fields that Helm, Flux, Kubernetes or the registry would reject later. Errors name the field and the fix.

use solar_core::access::host;
use solar_core::naming::identity::Identity;

use crate::error::RenderError;

/// The maximum length of a chart name in Helm.
const MAX_CHART_NAME: usize = 250;
/// The maximum length of a Kubernetes object name.
const MAX_SUBDOMAIN: usize = 253;
/// The maximum length of a DNS label.
const MAX_LABEL: usize = 63;
/// The maximum length of a tag.
const MAX_TAG: usize = 128;

/// Checks the name of a chart. It is also the last segment of a repository, and the name of a folder.
pub(crate) fn chart_name(field: &str, name: &str) -> Result<(), RenderError> {
    let characters = name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'));
    let begins = name.starts_with(|c: char| c.is_ascii_alphanumeric());
    if characters && begins && name.len() <= MAX_CHART_NAME {
        return Ok(());
    }
    Err(RenderError(format!(
        "{field} {name:?} is not a valid chart name: use 1 to {MAX_CHART_NAME} letters, digits, dots, dashes \
         or underscores, the first one a letter or digit"
    )))
}

/// Checks the version of a chart: a semantic version with an optional `v` prefix.
pub(crate) fn chart_version(field: &str, version: &str) -> Result<(), RenderError> {
    let bare = version.strip_prefix('v').unwrap_or(version);
    semver::Version::parse(bare).map(drop).map_err(|error| {
        RenderError(format!("{field} {version:?} is not a semantic version ({error}): use one like 1.2.3"))
    })
}

/// Checks a DNS subdomain, the name of most Kubernetes objects.
pub(crate) fn subdomain(field: &str, name: &str) -> Result<(), RenderError> {
    if name.len() <= MAX_SUBDOMAIN && name.split('.').all(is_label) {
        return Ok(());
    }
    Err(RenderError(format!(
        "{field} {name:?} is not a valid Kubernetes name: use at most {MAX_SUBDOMAIN} lower-case letters, \
         digits, dashes and dots, with a letter or digit at both ends and around each dot"
    )))
}

/// Checks a DNS label, such as the name of a namespace.
pub(crate) fn label(field: &str, name: &str) -> Result<(), RenderError> {
    if name.len() <= MAX_LABEL && is_label(name) {
        return Ok(());
    }
    Err(RenderError(format!(
        "{field} {name:?} is not a DNS label: use at most {MAX_LABEL} lower-case letters, digits and dashes, \
         with a letter or digit at both ends"
    )))
}

/// Checks the identity of a workload, and returns it.
pub(crate) fn identity<'a>(field: &str, text: &'a str) -> Result<Identity<'a>, RenderError> {
    let identity = Identity::parse(text).filter(|identity| identity.workload.is_some()).ok_or_else(|| {
        RenderError(format!(
            "{field} {text:?} is not an identity: use NAME/RELEASE CHART/COMPONENT/NAMESPACE/CHART"
        ))
    })?;
    label(&format!("the first part of {field}"), identity.name)?;
    Ok(identity)
}

fn is_label(name: &str) -> bool {
    let edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.starts_with(edge) && name.ends_with(edge) && name.chars().all(|c| edge(c) || c == '-')
}

/// Returns the `oci://` URL of a repository, with a normalised host.
pub(crate) fn repository_url(field: &str, repository: &str, insecure: bool) -> Result<String, RenderError> {
    let (host, path) = host::split_repository(repository);
    host::validate(&host).map_err(|error| {
        RenderError(format!("{field} {repository:?} has no valid host in front of its first slash: {error}"))
    })?;
    if path.is_empty() {
        return Err(RenderError(format!(
            "{field} {repository:?} has no host or no path: write it as <host>/<path>"
        )));
    }
    if path.contains([':', '@']) {
        return Err(RenderError(format!(
            "{field} {repository:?} carries a tag or digest: move it to the field tag (a digest after an @)"
        )));
    }
    if !path.split('/').all(is_repository_segment) {
        return Err(RenderError(format!(
            "{field} {repository:?} is not a valid OCI repository: its path has lower-case letters and \
             digits, with dots, dashes and underscores between them"
        )));
    }
    Ok(format!("oci://{}/{path}", host::for_flux(&host, insecure)))
}

fn is_repository_segment(segment: &str) -> bool {
    let edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let separator = |text: &str| matches!(text, "" | "." | "_" | "__") || text.bytes().all(|b| b == b'-');
    segment.starts_with(edge) && segment.ends_with(edge) && segment.split(edge).all(separator)
}

/// Checks a tag.
pub(crate) fn tag(field: &str, tag: &str) -> Result<(), RenderError> {
    if oci_names::check_tag(tag).is_ok() {
        return Ok(());
    }
    Err(RenderError(format!(
        "{field} {tag:?} is not a valid tag: use at most {MAX_TAG} letters, digits, dots, dashes and \
         underscores (a + of a version is written as _)"
    )))
}

/// Checks a digest.
pub(crate) fn digest(field: &str, digest: &str) -> Result<(), RenderError> {
    let hex = |text: &str| text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    let valid = digest.split_once(':').is_some_and(|(algorithm, text)| {
        matches!((algorithm, text.len()), ("sha256", 64) | ("sha384", 96) | ("sha512", 128)) && hex(text)
    });
    if valid {
        return Ok(());
    }
    Err(RenderError(format!("{field} {digest:?} is not a digest: use sha256: and 64 lower-case hex digits")))
}
