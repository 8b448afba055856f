//! Compares the checkouts with the commits that the clusters run. Both sides of an application are rendered from its checkout, so
//! the rendering cannot show that difference.
//!
//! A kustomization can lead anywhere, also through links and submodules. So an edited or deleted file counts for all applications
//! of its checkout. No file of the cluster's commit names a new file, so that only counts where a tool would find it by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use solar_core::reporting::escape::word;

use crate::application::{Application, Fate};
use crate::checkout::relative;
use crate::{Disk, Options};

/// The user edits it to add the submodules that the report asks for.
const SUBMODULES: &str = ".gitmodules";

/// How a checkout differs from a commit. All paths are absolute.
#[derive(Debug, Default)]
pub struct Changes {
    /// The files of the commit that are edited or deleted.
    pub edited: Vec<PathBuf>,
    /// The files that the commit lacks, unless git ignores them.
    pub new: Vec<PathBuf>,
}

/// A checkout that an application reads, and the commit that its cluster has of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Running {
    pub root: PathBuf,
    /// Empty if the cluster does not say.
    pub commit: String,
}

/// How a checkout relates to the commit on a cluster.
enum Relation {
    Known(Changes),
    /// The checkout has this other commit, and lacks that of the cluster.
    Other(String),
    Unknown,
}

fn relation(running: &Running, disk: &dyn Disk, options: &Options) -> Relation {
    if running.commit.is_empty() || !running.commit.bytes().all(|it| it.is_ascii_hexdigit()) {
        return Relation::Unknown;
    }
    if let Some(mut changes) = disk.changes(&running.root, &running.commit) {
        for files in [&mut changes.edited, &mut changes.new] {
            files.retain(|it| !it.starts_with(&options.output) && *it != running.root.join(SUBMODULES));
        }
        return Relation::Known(changes);
    }
    match disk.commit(&running.root) {
        Some(commit) if commit == running.commit => Relation::Known(Changes::default()),
        Some(commit) => Relation::Other(commit),
        None => Relation::Unknown,
    }
}

/// Returns the folder and the files in which a new file would become a part of `application`.
fn places<'a>(application: &'a Application<'_>) -> impl Iterator<Item = &'a PathBuf> {
    application.origin.iter().map(|it| &it.folder).chain(&application.values_files)
}

/// Sets aside each application whose files may differ from what its cluster runs, and records a doubt where git cannot tell.
///
/// Only the checkouts that [`guards`] must check again stay in `running`.
pub(crate) fn check(all: &mut [Application<'_>], disk: &dyn Disk, options: &Options) {
    let mut relations = BTreeMap::new();
    for application in all {
        for running in std::mem::take(&mut application.running) {
            let (folder, commit) = (options.show(&running.root), &running.commit);
            match relations.entry(running.clone()).or_insert_with_key(|it| relation(it, disk, options)) {
                Relation::Known(Changes { edited, new }) => {
                    let found = new.iter().find(|file| places(application).any(|it| file.starts_with(it)));
                    let Some(file) = edited.first().or(found) else {
                        application.running.push(running);
                        continue;
                    };
                    application.has_other_commit = true;
                    application.set_aside(format!(
                        "Your checkout differs from what {} runs, as in {}. The Release could deliver that change with the move. \
                         Check out the cluster's commit, or wait until the cluster has yours",
                        application.target,
                        options.show(file)
                    ));
                }
                Relation::Other(own) => {
                    application.has_other_commit = true;
                    application.doubts.insert(format!(
                        "The cluster has the commit {commit}, but the folder {folder} has {own}. Pull it, or the first script stops"
                    ));
                    application.running.push(running);
                }
                Relation::Unknown => {
                    let doubt =
                        format!("Nothing shows that the folder {folder} has the files that the cluster runs");
                    application.doubts.insert(doubt);
                }
            }
        }
    }
}

/// Returns the calls with which the first script repeats the comparison, because the user may have edited or pulled since.
pub(crate) fn guards(all: &[Application<'_>], options: &Options) -> Vec<String> {
    let mut checkouts = BTreeMap::<_, BTreeSet<_>>::new();
    for application in all.iter().filter(|it| it.fate == Fate::Moves) {
        for running in &application.running {
            checkouts
                .entry(running)
                .or_default()
                .extend(places(application).filter(|it| it.starts_with(&running.root)));
        }
    }
    let call = |(Running { root, commit }, places): (&Running, BTreeSet<&PathBuf>)| {
        let own =
            if options.output.starts_with(root) { options.output.clone() } else { root.join(SUBMODULES) };
        let paths = [&own].into_iter().chain(places).map(|it| relative(root, it));
        let arguments = [options.show(root), commit.clone()].into_iter().chain(paths);
        arguments.fold("same_files".to_owned(), |text, it| text + " " + &word(&it))
    };
    checkouts.into_iter().map(call).collect()
}
