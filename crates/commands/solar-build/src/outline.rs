//! Reads Releases as a build would, but makes no chart and runs no program.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::context::Context;
use crate::defaults::Finder;
use crate::parallel::lock;
use crate::programs::Programs;
use crate::release::{Origin, Request};
use crate::root::Root;
use crate::{Access, helm};

/// A Release without its chart.
#[derive(Debug)]
pub struct Outline {
    /// Its spec, with the defaults and the values files.
    pub spec: Value,
    /// The value of the annotation that lists its variants.
    pub variants: Option<String>,
    /// The further files that have gone into the spec.
    pub files: BTreeSet<PathBuf>,
}

/// Reads the `releases`, each with the path of its file from the `top` of a checkout. One that no build would accept gives `None`.
pub fn outlines(top: &Path, releases: &[(&Path, &Value)]) -> Result<Vec<Option<Outline>>, String> {
    let read_all = || {
        let programs = Programs::new(Duration::ZERO, CancellationToken::new())?;
        Ok(releases.iter().map(|(file, release)| read(top, &programs, file, release)).collect())
    };
    // The runtime of `Programs` must not end in an async task.
    std::thread::scope(|scope| scope.spawn(read_all).join())
        .unwrap_or_else(|it| std::panic::resume_unwind(it))
}

fn read(top: &Path, programs: &Programs, file: &Path, release: &Value) -> Option<Outline> {
    let context = Context {
        root: Root::new(top.to_owned(), BTreeSet::new(), BTreeSet::new()),
        programs,
        access: Access::default(),
        dependencies: helm::Dependencies::default(),
        values_files: Mutex::default(),
        used: Mutex::default(),
        warnings: Mutex::default(),
    };
    let real = top.join(file);
    let origin = Origin { name: file.display().to_string(), folder: real.parent()?.to_owned(), real };
    let merged = Finder::new(&context.root, Some(top)).merge(&origin, release.clone())?;
    let (spec, variants) = Request::read(&context, &origin, merged, None).into_outline()?;
    let files = std::mem::take(&mut lock(&context.root.reads).files);
    Some(Outline { spec, variants, files })
}
