//! The template that restarts the Pods of a folder when their ConfigMaps or Secrets change.

use super::{Files, OBJECTS, TEMPLATE_PATH, secrets};

pub(super) const TEMPLATE: &str = include_str!("../../templates/folder/checksums.yaml");
/// Where the template that fills in the variables moves.
const INNER_PATH: &str = "templates/_manifests.tpl";

/// The annotation of a Pod template with the checksum of the ConfigMaps and Secrets that it uses.
pub const CHECKSUM_ANNOTATION: &str = "solar.opendefense.cloud/config-checksum";

/// Makes the chart of manifests in `files` add [`CHECKSUM_ANNOTATION`] to its Pod templates.
///
/// These then name a copy of each encrypted Secret, whose name follows the ciphertext, so no new Pod reads an earlier content.
/// A chart without containers, or without ConfigMaps and Secrets, stays as it is, and so keeps its version.
pub fn add_checksums(files: &mut Files) {
    let mentions = |word: &str| {
        let mut variants = files.iter().filter(|(path, _)| path.starts_with(OBJECTS));
        variants.any(|(_, text)| String::from_utf8_lossy(text).contains(&format!("\"{word}\"")))
    };
    if !(mentions("containers") && (mentions("ConfigMap") || mentions("Secret"))) {
        return;
    }
    // It must see the encrypted Secrets before they become Kustomizations.
    let path = if secrets::is_wrapped(files) {
        files.insert(TEMPLATE_PATH.to_owned(), secrets::WITH_COPIES.as_bytes().to_vec());
        secrets::INNER_PATH
    } else {
        TEMPLATE_PATH
    };
    let inner = files.insert(path.to_owned(), TEMPLATE.as_bytes().to_vec());
    files.insert(INNER_PATH.to_owned(), inner.unwrap_or_default());
}

/// Undoes [`add_checksums`]. The chart then prints the same objects, without that annotation and without copies of Secrets.
pub fn remove_checksums(files: &mut Files) {
    if super::has_template(files, &secrets::WITH_COPIES)
        && let Some(inner) = files.remove(INNER_PATH)
    {
        files.insert(secrets::INNER_PATH.to_owned(), inner);
        files.insert(TEMPLATE_PATH.to_owned(), secrets::TEMPLATE.as_bytes().to_vec());
    }
    if super::has_template(files, TEMPLATE)
        && let Some(inner) = files.remove(INNER_PATH)
    {
        files.insert(TEMPLATE_PATH.to_owned(), inner);
    }
}
