//! Finds the words of a text that look like images.

use component_model::ImageReference;

const SEPARATORS: [char; 16] =
    [' ', '\t', '\r', ',', ';', '"', '\'', '[', ']', '{', '}', '(', ')', '<', '>', '\\'];

/// Finds them in the `value` of the field, flag or variable `name`. In a file, the key before a word is its name.
pub(super) fn candidates(name: &str, value: &str, found: &mut impl FnMut(String)) {
    for line in value.lines() {
        let mut name = name;
        for word in line.split(SEPARATORS).flat_map(|it| it.split(":-")).filter(|it| !it.is_empty()) {
            if let Some(key) = word.strip_suffix(':') {
                name = if key.is_empty() { name } else { key };
                continue;
            }
            let (name, word) = word.rsplit_once('=').unwrap_or((name, word));
            let word = word.trim_start_matches("docker://");
            // A template may hold the manifest of a Pod.
            let is_field = line
                .trim_start_matches([' ', '-'])
                .strip_prefix("image: ")
                .map(|it| it.trim().trim_matches(['"', '\'']));
            let is_image = is_field == Some(word) || looks_like_image(name, word);
            if is_image
                && (!is_confidential(name) || is_full_name(word))
                && ImageReference::parse(word).is_ok()
            {
                found(word.to_owned());
            }
        }
    }
}

/// Two signs are needed, because addresses of servers and logins have one, too.
fn looks_like_image(name: &str, word: &str) -> bool {
    let signs = [has_host(word), has_version(word), has_release(word), is_about_images(name)];
    signs.into_iter().filter(|it| *it).count() >= 2 && !word.contains("://")
}

/// Returns whether `word` has a path, and a tag such as `v1.2`.
fn has_release(word: &str) -> bool {
    let tag = word.rsplit_once(':').map_or("", |(_, tag)| tag).trim_start_matches('v');
    word.contains('/')
        && has_version(word)
        && tag.starts_with(|it: char| it.is_ascii_digit())
        && tag.contains('.')
}

pub(super) fn is_about_images(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace(['_', '-'], "");
    ["image", "images", "imagename", "imageref"].iter().any(|ending| name.ends_with(ending))
        || name.starts_with("relatedimage")
}

/// Returns whether the value may be a login, which looks like an image with a tag.
/// Warnings print the words that are found, and must not reveal credentials.
pub(super) fn is_confidential(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    !is_about_images(name)
        && ["auth", "cred", "password", "secret", "token"].iter().any(|word| lower.contains(word))
}

/// Returns whether `word` has a domain, a path and a version number, which no login has.
pub(super) fn is_full_name(word: &str) -> bool {
    let has_domain = word
        .split_once('/')
        .is_some_and(|(first, _)| first.contains('.') && !first.contains(['@', ' ', ':']));
    has_domain && has_release(word) && ImageReference::parse(word).is_ok()
}

/// Returns whether the name of an image begins with a host.
pub(super) fn has_host(name: &str) -> bool {
    name.split_once('/').is_some_and(|(first, _)| first.contains(['.', ':']))
}

/// Returns whether the name of an image has a tag or a digest.
pub(in crate::export) fn has_version(name: &str) -> bool {
    name.rsplit('/').next().is_some_and(|last| last.contains(':'))
}
