//! A model of a cluster on which Flux installs the bootstrap charts of one Target.
//!
//! A cluster has three levels of HelmReleases: `bootstrap`, one for each release chart (the middle), and one for each
//! workload (the inner). [`Cluster::install`] follows a bootstrap chart through them, with these rules of
//! helm-controller:
//!
//! - It uninstalls a release if the name in Chart.yaml, the target namespace or its [`HelmName`] changes.
//! - After a change of the target namespace, the old objects stay.
//! - All HelmReleases share one namespace, and a chart takes over an existing HelmRelease with the same name.
//! - It upgrades an existing Helm release in place, and keeps the Helm release of a suspended HelmRelease that is deleted.
//! - A workload is only installed or upgraded while its dependencies are current and ready, as from Flux 2.7 on.
//! - An uninstall leaves the kinds that the last Helm revision has kept, and an installation with the same names adopts them.
//! - An upgrade replaces the CRDs in `crds`, unless the workload has returned to a chart that it has had before.
//!
//! The model does not run Helm. It reads Chart.yaml and values.yaml, and knows what the templates of versions 1 to 8 make
//! of them. It shares no code with the renderer, so that it can find the renderer's mistakes. It has no I/O and no clock,
//! and therefore no drift correction. Values always arrive as written, although templates 1 and 2 lost some. It knows no
//! objects, so it leaves out hooks, tests, Namespaces, ownership and `valuesFrom`.
//!
//! The stories in `tests/consumers` compare the model with the real Flux.

mod chart;
mod cluster;
mod event;
mod guard;
pub mod kubelet;
mod mirror;

use bytes::Bytes;
use serde::Deserialize;

pub use cluster::{Cluster, Release};
pub use event::{Cause, Event, HelmName, Workload};
pub use guard::Refusal;
pub use mirror::Mirror;

/// The `ref` of an OCIRepository. The digest takes precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Reference {
    /// The tag.
    pub tag: Option<String>,
    /// The digest of the manifest. Every release chart has one.
    pub digest: Option<String>,
}

/// The registries from which a cluster pulls. A `url` has the form `oci://HOST/REPOSITORY`.
pub trait Charts {
    /// Returns a packaged release chart, or `None` if it cannot be pulled.
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes>;

    /// Returns the name in Chart.yaml of a workload's chart, or `None` if it cannot be pulled.
    ///
    /// The default is the last segment of `url`, where `helm push` puts a chart.
    fn workload_chart(&self, url: &str, _reference: &Reference) -> Option<String> {
        url.rsplit('/').next().map(str::to_owned)
    }

    /// Fetches a workload's chart with the Secret that its OCIRepository names. The default always succeeds.
    ///
    /// # Errors
    /// Says why Flux could not fetch it. A running workload then stays as it is.
    fn fetch(&self, _url: &str, _reference: &Reference, _pull_secret: Option<&str>) -> Result<(), String> {
        Ok(())
    }

    /// Returns whether the Pods of a workload are ready now. Its dependents wait until they are.
    fn is_ready(&self, _workload: &Workload) -> bool {
        true
    }
}
