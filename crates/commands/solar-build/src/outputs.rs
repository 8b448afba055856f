//! Lets several builds share what Helm and kustomize have made of the same files.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;

use solar_core::naming::hash::PayloadHash;

use crate::Unbuilt;
use crate::helm::Archive;
use crate::parallel::lock;

/// The relative path and the content of all that one call of a program reads.
pub(crate) type Fingerprint = Vec<(PathBuf, PayloadHash)>;

/// The results of earlier builds. Only the call of the program is saved, so each build still checks its own files.
#[derive(Default)]
pub struct Outputs {
    pub(crate) packaged: Mutex<BTreeMap<Fingerprint, Archive>>,
    pub(crate) kustomized: Mutex<BTreeMap<Fingerprint, String>>,
}

/// Returns the `known` result for `fingerprint`, or else that of `run`. A failure is not kept.
pub(crate) fn reuse<T: Clone>(
    known: Option<&Mutex<BTreeMap<Fingerprint, T>>>,
    fingerprint: Option<Fingerprint>,
    run: impl FnOnce() -> Result<T, Unbuilt>,
) -> Result<T, Unbuilt> {
    let Some((known, fingerprint)) = known.zip(fingerprint) else { return run() };
    let earlier = lock(known).get(&fingerprint).cloned();
    let result = earlier.map_or_else(run, Ok)?;
    lock(known).insert(fingerprint, result.clone());
    Ok(result)
}
