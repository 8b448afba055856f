//! Images of functions.

use crate::functions::{self, BuiltIn};
use crate::kptfile::Function;

/// Splits an image into the name with registry, and the tag or digest.
fn split_image(image: &str) -> (&str, &str) {
    let name = image.rfind('/').map_or(0, |slash| slash + 1);
    let end = image[name..].find([':', '@']).map_or(image.len(), |end| name + end);
    image.split_at(end)
}

/// Returns the last segment of an image without tag, such as `set-labels`.
pub(super) fn image_name(image: &str) -> &str {
    let (name, _) = split_image(image);
    name.rsplit('/').next().unwrap_or(name)
}

/// Returns the built-in version of the function with this full image.
pub(super) fn built_in(image: &str) -> Option<&'static BuiltIn> {
    let (repository, version) = split_image(image);
    // A digest overrides a tag before it. The two together are not a known version.
    functions::find_version(repository, version.strip_prefix(':').unwrap_or(version))
}

/// Explains why an image cannot run without a function runner.
pub(super) fn missing_runner(image: &str) -> String {
    let name = image_name(image);
    if functions::find(name).is_none() {
        let suggestion = functions::suggestion(name);
        return format!(
            "the function is not built in, and `--function-runner-address` is not set{suggestion}"
        );
    }
    let version = split_image(image).1.trim_start_matches([':', '@']);
    let tags = functions::known_tags(name);
    format!(
        "version `{version}` of `{name}` is not built in. \
         Set `--function-runner-address`, or use one of these tags: {tags}"
    )
}

/// Returns the image with registry and tag.
pub(super) fn full_image(function: &Function, prefix: &str) -> String {
    let image = &*function.image;
    let (name, version) = split_image(image);
    let registry = match prefix.trim_end_matches('/') {
        _ if image.is_empty() => return String::new(),
        prefix if prefix.is_empty() || name.contains('/') => String::new(),
        prefix => format!("{prefix}/"),
    };
    match (&*function.tag, version) {
        ("", "") => format!("{registry}{name}:latest"),
        ("", version) => format!("{registry}{name}{version}"),
        (tag, _) => format!("{registry}{name}:{tag}"),
    }
}
