//! Compares the checkouts with the commits that the clusters run. Both sides of an application are rendered from its checkout, so
//! the rendering cannot show that difference.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::application::Application;
use crate::checkout::relative;
use crate::{Disk, Options};

/// A checkout that an application reads, and the commit that its cluster has of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Running {
    pub root: PathBuf,
    /// Empty if the cluster does not say.
    pub commit: String,
}

/// A disk that remembers the files and folders that were asked for, even if they are missing.
pub(crate) struct Noting<'a> {
    pub disk: &'a dyn Disk,
    pub paths: RefCell<BTreeSet<PathBuf>>,
}

impl Disk for Noting<'_> {
    fn list(&self, folder: &Path) -> Option<Vec<(String, bool)>> {
        self.paths.borrow_mut().insert(folder.to_owned());
        self.disk.list(folder)
    }

    fn text(&self, file: &Path) -> Option<String> {
        self.paths.borrow_mut().insert(file.to_owned());
        self.disk.text(file)
    }

    fn commit(&self, folder: &Path) -> Option<String> {
        self.disk.commit(folder)
    }
}

/// How a checkout relates to the commit on a cluster.
#[derive(Debug, PartialEq, Eq)]
enum Relation {
    /// These files differ.
    Known(Vec<PathBuf>),
    /// The checkout has this other commit, and lacks that of the cluster.
    Other(String),
    Unknown,
}

fn relation(running: &Running, disk: &dyn Disk, options: &Options) -> Relation {
    if running.commit.is_empty() {
        return Relation::Unknown;
    }
    if let Some(mut files) = disk.changes(&running.root, &running.commit) {
        files.retain(|it| !it.starts_with(&options.output));
        return Relation::Known(files);
    }
    match disk.commit(&running.root) {
        Some(commit) if commit == running.commit => Relation::Known(Vec::new()),
        Some(commit) => Relation::Other(commit),
        None => Relation::Unknown,
    }
}

fn reads(application: &Application<'_>, file: &Path) -> bool {
    let is_scanned = |path: &Path| application.scan.as_ref().is_some_and(|it| it.paths.contains(path));
    application.origin.as_ref().is_some_and(|it| file.starts_with(&it.folder))
        || application.values_files.iter().any(|it| it == file)
        || file.ancestors().any(is_scanned)
}

/// Sets aside each application whose files differ from what its cluster runs, and records a doubt where git cannot tell.
pub(crate) fn check(all: &mut [Application<'_>], disk: &dyn Disk, options: &Options) {
    let show = |path: &Path| relative(&options.directory, path);
    let mut relations = BTreeMap::new();
    for application in all {
        for running in std::mem::take(&mut application.running) {
            let (folder, commit) = (show(&running.root), running.commit.clone());
            match relations.entry(running).or_insert_with_key(|it| relation(it, disk, options)) {
                Relation::Known(files) => {
                    if let Some(file) = files.iter().find(|it| reads(application, it)) {
                        application.set_aside(format!(
                            "Your checkout differs from what its cluster runs in {}. The Release would deliver that change with the \
                             move. Check out the cluster's commit, or wait until the cluster has yours",
                            show(file)
                        ));
                    }
                }
                Relation::Other(own) => {
                    application.has_other_commit = true;
                    application.doubts.insert(format!(
                        "The cluster has the commit {commit}, but the folder {folder} has {own}. The Release delivers the folder"
                    ));
                }
                Relation::Unknown => {
                    application.doubts.insert(format!(
                        "Nothing shows that the folder {folder} has the files that the cluster runs"
                    ));
                }
            }
        }
    }
}
