//! Builds the Releases as `build` does, and renders them as `plan --render` does. This is all the I/O of the crate.

use std::collections::{BTreeMap, BTreeSet};

use solar_api::ReleaseSpec;
use solar_build::Unbuilt;
use solar_build::drafts::{self, Drafts, Results};
use solar_build::{Access, Object, check};
use solar_core::naming::hash::sha256_hex;
use solar_plan::Rendering;
use solar_plan::render::Meter;
use solar_plan::render::moving_in;
use solar_review::moving_in::{Finding, Outcome, Replacement};
use solar_terminal::interruption::interruptible;
use tokio_util::sync::CancellationToken;

use super::former::Old;
use crate::LABEL;

/// How to run Helm and kustomize, and how to reach charts.
pub struct Tools<'a> {
    /// For published charts, and for all rendering.
    pub rendering: Rendering<'a>,
    /// For the dependencies of charts.
    pub access: Access<'a>,
}

/// One application on one cluster.
pub(super) struct Case {
    /// The position of its Release in the drafts.
    pub release: usize,
    pub target: String,
    /// Its old side, or why that is not known.
    pub old: Result<Old, String>,
}

pub(super) struct Work<'a> {
    pub drafts: Drafts<'a>,
    pub cases: &'a [Result<Case, &'a str>],
    /// The hosts that the clusters reach without TLS.
    pub plain: BTreeSet<String>,
}

impl Tools<'_> {
    /// Fails without Helm, which renders each Release. Then nothing needs to be built or fetched.
    pub(super) fn usable(&self) -> Result<&Self, &'static str> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let has_helm = std::env::split_paths(&path).any(|it| it.join("helm").is_file());
        if has_helm { Ok(self) } else { Err("`helm` is not on the PATH") }
    }

    /// Returns the outcome of each case.
    pub(super) fn run(&self, work: &Work<'_>) -> Result<Vec<Outcome>, String> {
        interruptible(|cancel| self.compare(work, cancel).map_err(|why| vec![why])).map_err(|it| it.concat())
    }

    fn compare(&self, work: &Work<'_>, cancel: &CancellationToken) -> Result<Vec<Outcome>, String> {
        let Results { releases, kustomized } = self.build(&work.drafts, cancel)?;
        let specs: Vec<_> = releases.iter().map(spec).collect();
        let (mut distinct, mut positions) = (Vec::new(), BTreeMap::new());
        let position = |case: &Result<Case, &str>| -> Result<usize, Finding> {
            let case = case.as_ref().map_err(|why| Finding::NotCompared((*why).to_owned()))?;
            let spec = specs[case.release].as_ref().map_err(Finding::clone)?;
            let old = case.old.as_ref().map_err(|why| Finding::NotCompared(why.clone()))?;
            let new = moving_in::side(spec, (LABEL, &case.target));
            let key = sha256_hex(format!("{old:?}{new:?}").as_bytes());
            if let Some(known) = positions.get(&key) {
                return Ok(*known);
            }
            let replacement: Replacement = old.against(new, &kustomized).map_err(Finding::NotCompared)?;
            positions.insert(key, distinct.len());
            distinct.push(replacement);
            Ok(distinct.len() - 1)
        };
        let found: Vec<_> = work.cases.iter().map(position).collect();
        let (built, meter) = (releases.iter().flatten(), Meter::new("Rendering"));
        let progress = |done: usize| meter.count(done, distinct.len());
        progress(0);
        let outcomes =
            moving_in::compare(&distinct, built, work.plain.clone(), &self.rendering, &progress, cancel)?;
        Ok(found.into_iter().map(|it| it.map_or_else(Outcome::from, |at| outcomes[at].clone())).collect())
    }

    fn build(&self, all: &Drafts<'_>, cancel: &CancellationToken) -> Result<Results, String> {
        let meter = Meter::new("Building");
        let options = solar_build::Options {
            root: None,
            namespace: None,
            output: None,
            commit: None,
            outputs: None,
            may_be_empty: false,
            timeout: self.rendering.timeout,
            cancel,
            progress: &|done, all| meter.count(done, all),
        };
        drafts::build(all, &options, self.access)
    }
}

/// Returns the spec of a Release as the API server would store it.
fn spec(built: &Result<Object, Unbuilt>) -> Result<ReleaseSpec, Finding> {
    let mut release = match built {
        Ok(object) => object.value.clone(),
        Err(Unbuilt::Faulty(why)) => return Err(Finding::Invalid(why.clone())),
        Err(Unbuilt::OutOfReach(why)) => return Err(Finding::NotCompared(why.clone())),
    };
    solar_input::drop_nulls(&mut release);
    check::add_defaults("Release", &mut release);
    serde_json::from_value(release["spec"].take()).map_err(|error| Finding::Invalid(error.to_string()))
}
