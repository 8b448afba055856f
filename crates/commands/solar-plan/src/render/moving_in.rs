//! Fetches and renders the Releases that take the place of another tool's applications, as a plan would.

use std::collections::BTreeSet;
use std::sync::Arc;

use solar_api::ReleaseSpec;
use solar_build::Object;
use solar_core::charts::values;
use solar_review::Side;
use solar_review::moving_in::{self, Outcome, Replacement};
use tokio_util::sync::CancellationToken;

use super::{Access, Built, charts};
use crate::{Rendering, workloads};

/// Returns what Helm gets for the Release with this `spec` on a Target with one `label`.
pub fn side(spec: &ReleaseSpec, (key, value): (&str, &str)) -> Side {
    let labels = [(key.to_owned(), value.to_owned())].into_iter().collect();
    let names = [spec.settings().helm.release_name, spec.unique_name.clone()];
    let release_name = names.into_iter().flatten().next().unwrap_or_default();
    Side {
        setup: Arc::new(workloads::setup(spec, None, release_name, &values::merged(spec, &labels))),
        own: None,
    }
}

/// Compares both sides of `all`. `built` has the charts of folders, and `plain` the hosts that the clusters reach without TLS.
///
/// `progress` gets the number of finished comparisons. It blocks, and must not be called from an async task.
pub fn compare<'a>(
    all: &[Replacement],
    built: impl IntoIterator<Item = &'a Object>,
    plain: BTreeSet<String>,
    rendering: &Rendering<'_>,
    progress: &dyn Fn(usize),
    cancel: &CancellationToken,
) -> Result<Vec<Outcome>, String> {
    let registries = (rendering.open_registries)()?;
    let access = Access { built: &Built::of(built), trusted: plain, plain: BTreeSet::new() };
    let compared = registries.runtime.block_on(cancel.run_until_cancelled(async {
        let addresses = all.iter().map(|it| &it.new.setup.chart).collect();
        let charts = charts::fetch(&registries, &access, rendering.plain_http, addresses).await;
        moving_in::compare(all, &charts, &super::helm(rendering), progress).await
    }));
    compared.ok_or_else(|| "interrupted".to_owned())
}
