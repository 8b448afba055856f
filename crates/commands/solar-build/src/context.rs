//! What all steps of one build share.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::helm::{self, Access};
use crate::outputs::Outputs;
use crate::parallel::lock;
use crate::programs::Programs;
use crate::root::Root;

pub(crate) struct Context<'a> {
    pub root: Root,
    /// Whether it builds an earlier commit, which may have been applied in spite of its mistakes.
    pub is_earlier: bool,
    pub programs: &'a Programs,
    pub access: Access<'a>,
    pub outputs: Option<&'a Outputs>,
    pub dependencies: helm::Dependencies,
    /// The values files that Releases name.
    pub values_files: Mutex<BTreeSet<PathBuf>>,
    /// The files and folders from which charts are made.
    pub used: Mutex<BTreeSet<PathBuf>>,
    pub warnings: Mutex<BTreeSet<String>>,
}

impl<'a> Context<'a> {
    pub fn new(root: Root, programs: &'a Programs, access: Access<'a>) -> Self {
        let (is_earlier, outputs, dependencies, values_files, used, warnings) = Default::default();
        Self { root, is_earlier, programs, access, outputs, dependencies, values_files, used, warnings }
    }

    pub fn warn(&self, warning: String) {
        lock(&self.warnings).insert(warning);
    }

    pub fn note_use(&self, path: &Path) {
        lock(&self.used).insert(path.to_owned());
    }
}
