//! Subpackages that only name their upstream. `kpt pkg get` downloads their files.

use super::kptfile::{self, put};
use super::upstream::{Upstream, set_upstream};
use crate::Package;
use crate::error::Invalid;
use crate::package::{KPTFILE, join};
use crate::resource::text;
use crate::yaml;

/// Returns the folder and the upstream of each subpackage that has an `upstream`, but no `upstreamLock`.
pub fn missing_subpackages(package: &Package) -> Vec<(String, Upstream)> {
    let missing = |folder: &str| {
        let root = kptfile::read(Some(package.text(&join(folder, KPTFILE))?)).ok()?.root;
        let has = |key| root.get(key).is_some_and(|it| !it.is_null());
        let [repo, directory, reference] =
            ["repo", "directory", "ref"].map(|key| text(&root, &["upstream", "git", key]).to_owned());
        let upstream = Upstream { repo, directory, reference, commit: String::new() };
        (has("upstream") && !has("upstreamLock")).then(|| (folder.to_owned(), upstream))
    };
    package.package_folders().into_iter().filter(|folder| !folder.is_empty()).filter_map(missing).collect()
}

/// Puts the `downloaded` files of `upstream` into the subpackage in `folder`. The two Kptfiles are merged, and other
/// files of the subpackage stay unless the download has them, too.
pub fn fill_subpackage(
    package: &mut Package,
    folder: &str,
    mut downloaded: Package,
    upstream: &Upstream,
) -> Result<(), Invalid> {
    let path = join(folder, KPTFILE);
    let in_file = |error: String| format!("{path}: {error}");
    let (merged, _) =
        kptfile::merge(package.text(&path), None, downloaded.text(KPTFILE), false, false).map_err(in_file)?;
    let declared = kptfile::read(Some(&merged)).map_err(in_file)?.root;
    downloaded.put(KPTFILE.to_owned(), merged);
    set_upstream(&mut downloaded, folder.rsplit('/').next().unwrap_or(folder), upstream)?;
    // It may have an `updateStrategy`.
    let mut document = kptfile::read(downloaded.text(KPTFILE)).map_err(in_file)?;
    put(&mut document.root, "upstream", declared.get("upstream").cloned());
    downloaded.put(KPTFILE.to_owned(), yaml::print([&document]));
    for (inner, content) in downloaded.files() {
        package.insert(&join(folder, inner), content).map_err(|error| error.to_string())?;
    }
    Ok(())
}
