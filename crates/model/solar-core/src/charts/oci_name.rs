//! Checks whether an OCI registry can hold a tag at all.

use oci_names::{check_repository, check_tag};

use crate::access::host;

/// Returns why no registry can hold `tag` of `repository` on the normalised `host`, or `None` if one can.
pub fn impossible(host: &str, repository: &str, tag: &str) -> Option<String> {
    let host = host::validate(host).err().map(|error| error.to_string());
    let name = || check_repository(repository).and_then(|()| check_tag(tag)).err();
    host.or_else(|| name().map(|error| error.to_string()))
}
