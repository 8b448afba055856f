//! The paths on which the result of a build depends.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};

use crate::root::{is_hidden, join};
use crate::{defaults, ignore, sources};

/// The most links that are followed for one path, as in Linux.
const MAX_LINKS: usize = 40;

/// Which files of a folder a build takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Search {
    /// The manifests directly in it.
    Manifests,
    /// The manifests in it and in its subfolders.
    AllManifests,
    /// All files, as for a chart.
    AllFiles,
}

/// What a build has read, and where it has looked for files.
#[derive(Clone, Debug, Default)]
pub struct Reads {
    /// The files, without links.
    pub files: BTreeSet<PathBuf>,
    /// Whether some manifests come from a pipe or an ignored file. Any file of the checkout may have gone into those.
    pub has_generated: bool,
    /// The links on the way to the files.
    links: BTreeSet<PathBuf>,
    folders: BTreeMap<PathBuf, Search>,
}

impl Reads {
    /// Notes the absolute `path`, if it is a file, and the links on the way to it.
    pub(crate) fn add(&mut self, path: &Path) {
        let Ok(real) = path.canonicalize() else { return };
        let mut rest = path.to_owned();
        for _ in (0..MAX_LINKS).take_while(|_| path != real) {
            let Some(link) = rest.ancestors().filter(|it| it.is_symlink()).last() else { break };
            let (Some(folder), Ok(target), Ok(inner)) =
                (link.parent(), link.read_link(), rest.strip_prefix(link))
            else {
                break;
            };
            self.links.insert(join(Path::new("/"), link));
            rest = join(folder, &target.join(inner));
        }
        self.files.extend(real.is_file().then_some(real));
    }

    /// Notes that the files of `folder`, which has no links, were listed.
    pub(crate) fn add_folder(&mut self, folder: &Path, search: Search) {
        let known = self.folders.entry(folder.to_owned()).or_insert(search);
        *known = search.max(*known);
    }

    /// Returns whether a change of `path` can change the result. It may be a file, a link or a submodule.
    pub fn depend_on(&self, path: &Path, is_deleted: bool) -> bool {
        let leads_to_read = |start: &Path| {
            let after = (Bound::Included(start), Bound::Unbounded);
            let firsts = [&self.files, &self.links].map(|all| all.range::<Path, _>(after).next());
            firsts.into_iter().flatten().any(|it| it.starts_with(start))
        };
        // These files count for all folders below them, also by being absent or empty.
        let steers = path.ends_with(defaults::FILE) || ignore::is_list(path);
        let would_be_found = |folder: &Path| {
            let inner = path.strip_prefix(folder).unwrap_or(path);
            // A name without an extension may have been a link to a folder, or a submodule.
            let may_have_objects =
                (sources::is_manifest(path) || path.extension().is_none()) && !inner.iter().any(is_hidden);
            self.folders.get(folder).is_some_and(|search| match search {
                Search::Manifests => {
                    sources::is_manifest(path) && may_have_objects && inner.iter().count() == 1
                }
                Search::AllManifests => may_have_objects,
                Search::AllFiles => true,
            })
        };
        leads_to_read(path)
            || steers && path.parent().is_some_and(leads_to_read)
            || is_deleted && path.ancestors().any(would_be_found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_counts_if_it_was_read_or_would_have_been() {
        let mut reads = Reads {
            files: ["/fleet/a/web.yaml", "/vendor/lib/values.yaml"].map(PathBuf::from).into(),
            links: ["/current".into()].into(),
            ..Reads::default()
        };
        reads.add_folder(Path::new("/fleet"), Search::AllManifests);
        reads.add_folder(Path::new("/flat"), Search::Manifests);
        reads.add_folder(Path::new("/chart"), Search::AllFiles);
        reads.add_folder(Path::new("/chart"), Search::AllManifests);
        for (path, if_edited, if_deleted) in [
            ("/fleet/a/web.yaml", true, true),
            ("/fleet/a/web", false, true),
            ("/fleet/b/db.yaml", false, true),
            ("/fleet/README.md", false, false),
            ("/fleet/.github/ci.yaml", false, false),
            ("/fleet-old/db.yaml", false, false),
            ("/flat/db.yaml", false, true),
            ("/flat/inner/db.yaml", false, false),
            ("/chart/files/motd.txt", false, true),
            ("/vendor/lib", true, true),
            ("/vendor/lib/README.md", false, false),
            ("/current", true, true),
            ("/defaults.yaml", true, true),
            ("/fleet/.sourceignore", true, true),
            ("/tools/defaults.yaml", false, false),
            ("/tools/setup.bat", false, false),
        ] {
            let found = [false, true].map(|is_deleted| reads.depend_on(Path::new(path), is_deleted));
            assert_eq!(found, [if_edited, if_deleted], "{path}");
        }
    }
}
