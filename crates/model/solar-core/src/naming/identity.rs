//! The names by which Flux recognises a workload.
//!
//! helm-controller uninstalls a Helm release if its name, the name of its chart or one of its namespaces changes. A workload
//! has two Helm releases: that of its release chart, and its own.

use std::fmt;

use solar_api as api;

use crate::access::host;
use crate::charts::layout;
use crate::naming::hash::{hash8, sha256_hex};

/// The Helm release of the bootstrap chart. The names of all HelmReleases begin with it.
pub const BOOTSTRAP: &str = "bootstrap";
/// The usual namespace of Flux. The controller does not know the actual one.
pub const FLUX_NAMESPACE: &str = "flux-system";
/// The longest name of a Helm release.
const MAX_RELEASE_NAME: usize = 53;

/// Returns whether two values of `targetNamespace` mean the same. An empty one stands for the namespace of Flux.
pub fn is_same_namespace(one: &str, other: &str) -> bool {
    one == other || [one, other].iter().all(|it| it.is_empty() || *it == FLUX_NAMESPACE)
}

/// The names that must not change while a workload runs.
///
/// RenderTasks, charts and annotations contain it as `NAME/RELEASE CHART/COMPONENT/NAMESPACE/CHART`.
/// `/RELEASE NAME/STORAGE NAMESPACE` follows if the Release sets one of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity<'a> {
    /// The part after `bootstrap-` in the name of the release chart's HelmRelease.
    pub name: &'a str,
    /// The name in Chart.yaml of the release chart.
    pub release_chart: &'a str,
    /// The rest, which is unknown if an earlier template was used, and its release chart is gone.
    pub workload: Option<Workload<'a>>,
}

/// The part of an [`Identity`] that the release chart contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Workload<'a> {
    /// The last part in the name of the workload's HelmRelease.
    pub component: &'a str,
    /// The namespace of the workload; empty for that of Flux.
    pub namespace: &'a str,
    /// The name of the workload's chart; empty if it is unknown.
    pub chart: &'a str,
    /// The name of its Helm release; empty for that of its HelmRelease.
    pub release_name: &'a str,
    /// The namespace in which Helm stores that release; empty for that of Flux.
    pub storage_namespace: &'a str,
}

impl<'a> Identity<'a> {
    /// Parses the text form. Returns `None` if it has other parts or other characters.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.splitn(3, '/');
        let (name, release_chart) = (parts.next()?, parts.next()?);
        let workload = match parts.next() {
            Some(rest) => Some(Workload::parse(rest)?),
            None => None,
        };
        (is_word(name) && is_word(release_chart)).then_some(Self { name, release_chart, workload })
    }

    /// Returns the identity that the templates before version 3 gave to a release with the charts in `repository`.
    pub fn of_earlier_template(name: &'a str, repository: &'a str, workload: Option<Workload<'a>>) -> Self {
        Self { name, release_chart: layout::chart_name(repository), workload }
    }

    /// Returns the names of the HelmReleases without their common beginning. All HelmReleases of a cluster share one
    /// namespace, so no two workloads may have one of these names in common.
    pub fn helm_releases(&self) -> impl Iterator<Item = String> + use<> {
        let own = self.workload.map(|workload| [self.name, workload.component].join("-"));
        [self.name.to_owned()].into_iter().chain(own)
    }

    /// Returns the name of the release chart's HelmRelease, which is also that of its Helm release.
    pub fn release_chart_object(&self) -> String {
        object_name(BOOTSTRAP, self.name)
    }

    /// Returns the name of the workload's HelmRelease.
    pub fn workload_object(&self) -> String {
        object_name(&self.release_chart_object(), self.workload.unwrap_or_default().component)
    }

    /// Returns the name of the workload's Helm release.
    pub fn release_name(&self) -> String {
        let stated = self.workload.map(|it| it.release_name).filter(|name| !name.is_empty());
        stated.map_or_else(|| self.workload_object(), ToOwned::to_owned)
    }
}

/// Returns the name that the template `solar.name` gives to a part of a Helm release.
fn object_name(release: &str, part: &str) -> String {
    let full = [release, part].join("-");
    match full.get(..42).filter(|_| full.len() > MAX_RELEASE_NAME) {
        Some(start) => format!("{}-{}", start.trim_matches(['-', '.']), &sha256_hex(full.as_bytes())[..10]),
        None => full,
    }
}

impl<'a> Workload<'a> {
    /// Returns a workload with the names in `helm`.
    pub fn new(component: &'a str, namespace: &'a str, chart: &'a str, helm: &'a api::HelmSettings) -> Self {
        let [release_name, storage_namespace] =
            [&helm.release_name, &helm.storage_namespace].map(|it| it.as_deref().unwrap_or_default());
        Self { component, namespace, chart, release_name, storage_namespace }
    }

    /// Returns the namespace in which Helm probably stores its release.
    pub fn storage(&self) -> &'a str {
        if self.storage_namespace.is_empty() { FLUX_NAMESPACE } else { self.storage_namespace }
    }

    /// Parses `COMPONENT/NAMESPACE/CHART`, with or without `/RELEASE NAME/STORAGE NAMESPACE`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split('/');
        let (component, namespace, chart) = (parts.next()?, parts.next()?, parts.next()?);
        let (release_name, storage_namespace) = match (parts.next(), parts.next(), parts.next()) {
            (None, ..) => ("", ""),
            (Some(name), Some(storage), None) => (name, storage),
            _ => return None,
        };
        let optional = [namespace, chart, release_name, storage_namespace];
        let is_valid = is_word(component) && optional.iter().all(|it| it.is_empty() || is_word(it));
        is_valid.then_some(Self { component, namespace, chart, release_name, storage_namespace })
    }
}

impl fmt::Display for Identity<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.release_chart)?;
        self.workload.map_or(Ok(()), |workload| write!(f, "/{workload}"))
    }
}

impl fmt::Display for Workload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.component, self.namespace, self.chart)?;
        match (self.release_name, self.storage_namespace) {
            ("", "") => Ok(()),
            (name, storage) => write!(f, "/{name}/{storage}"),
        }
    }
}

/// Returns the name of the chart in `repository`: the one in `helm`, or else the last segment of the repository, where `helm
/// push` puts it. A name with unusual characters is replaced by its hash, because identities appear in commands.
pub fn chart_name(repository: &str, helm: Option<&api::HelmResource>) -> String {
    let (_, path) = host::split_repository(repository);
    let stated = helm.map(|helm| helm.name.trim()).filter(|name| !name.is_empty());
    let name = stated.unwrap_or_else(|| layout::chart_name(&path));
    if name.is_empty() || is_word(name) { name.to_owned() } else { hash8(name) }
}

fn is_word(text: &str) -> bool {
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    (1..=253).contains(&text.len()) && text.bytes().all(is_plain)
}
