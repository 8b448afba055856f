//! Upgrades a package to a new upstream version while keeping local changes.

mod context;
mod identity;
mod kptfile;
mod lists;
mod merge;
mod order;
mod subpackages;
mod upgrader;
mod upstream;

use std::fmt;
use std::str::FromStr;

use identity::Markers;
pub use subpackages::{fill_subpackage, missing_subpackages};
use upgrader::{Upgrader, is_merged};
pub use upstream::{Upstream, set_upstream};

use crate::Package;
use crate::error::Invalid;
use crate::package::KPTFILE;
use crate::results::ResourceRef;

/// How local and upstream changes are combined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Strategy {
    /// Merges resources field by field. In conflicts, upstream takes precedence.
    #[default]
    ResourceMerge,
    /// Replaces the package, and fails if there are local changes.
    FastForward,
    /// Replaces the package. Local changes are lost.
    ForceDeleteReplace,
    /// Copies the upstream files. Additional local files are kept.
    CopyMerge,
}

impl Strategy {
    /// All strategies.
    pub const ALL: [Self; 4] =
        [Self::ResourceMerge, Self::FastForward, Self::ForceDeleteReplace, Self::CopyMerge];

    /// Returns the name in Kptfiles.
    pub fn name(self) -> &'static str {
        match self {
            Self::ResourceMerge => "resource-merge",
            Self::FastForward => "fast-forward",
            Self::ForceDeleteReplace => "force-delete-replace",
            Self::CopyMerge => "copy-merge",
        }
    }
}

impl fmt::Display for Strategy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for Strategy {
    type Err = UnknownStrategy;

    fn from_str(name: &str) -> Result<Self, UnknownStrategy> {
        Self::ALL
            .into_iter()
            .find(|strategy| strategy.name() == name)
            .ok_or_else(|| UnknownStrategy(name.into()))
    }
}

/// An unknown strategy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown strategy `{0}`; use resource-merge, fast-forward, force-delete-replace or copy-merge")]
pub struct UnknownStrategy(String);

/// A local change that was replaced by an upstream change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The file.
    pub path: String,
    /// The resource, if the file contains resources that were merged.
    pub resource: Option<ResourceRef>,
    /// The path of the field, such as `spec.replicas`. Empty if the whole file was replaced.
    pub field: String,
}

impl fmt::Display for Conflict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: ", self.path)?;
        if let Some(ResourceRef { kind, name, .. }) = &self.resource {
            write!(formatter, "{kind} `{name}`: ")?;
        }
        match &*self.field {
            "" => write!(formatter, "local changes were replaced by upstream changes"),
            field => write!(formatter, "the local change of `{field}` was replaced by the upstream change"),
        }
    }
}

/// The result of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upgrade {
    /// The merged package.
    pub package: Package,
    /// The local changes that were lost.
    pub conflicts: Vec<Conflict>,
}

/// Upgrades `local`, which was created from `original`, to `upstream`, like `kpt pkg update`.
///
/// The strategy `resource-merge` does not change `upstream` and `upstreamLock` in the root Kptfile. With every strategy,
/// a clone keeps its own name in `package-context.yaml`.
pub fn upgrade(
    original: &Package,
    upstream: &Package,
    mut local: Package,
    strategy: Strategy,
) -> Result<Upgrade, Invalid> {
    // Cloning changes a package. The same changes are made to both upstream versions, so that they are no local changes.
    let (mut original, mut upstream) = (original.clone(), upstream.clone());
    if let Some(name) = own_name(&local, &original) {
        context::set_name(&mut original, &name);
        context::set_name(&mut upstream, &name);
    }
    let mut marked = upstream.clone();
    let markers = Markers::of(&local);
    if let Some(markers) = markers {
        for package in [&mut original, &mut marked, &mut local] {
            markers.add_to(package);
        }
    }

    let mut upgrader = Upgrader { original: &original, upstream: &marked, local, conflicts: Vec::new() };
    match strategy {
        Strategy::ResourceMerge => upgrader.merge_packages()?,
        Strategy::FastForward => {
            upgrader.refuse_local_changes()?;
            upgrader.replace()?;
            upgrader.clear_render_status()?;
        }
        Strategy::ForceDeleteReplace => upgrader.replace()?,
        Strategy::CopyMerge => upgrader.copy()?,
    }
    let Upgrader { local: mut package, conflicts, .. } = upgrader;
    // The other strategies copy files byte for byte, except in a package from `kpt pkg get`.
    if strategy != Strategy::ResourceMerge && markers == Some(Markers::Comment) {
        for (path, content) in upstream.files() {
            if package.get(path) == marked.get(path) {
                package.put(path.to_owned(), content);
            }
        }
    }
    Ok(Upgrade { package, conflicts })
}

/// Returns the name in the context of a clone, unless the clone only inherited it from `original`.
fn own_name(local: &Package, original: &Package) -> Option<String> {
    let name = context::name(local)?;
    let kptfile = kptfile::read(local.text(KPTFILE)).ok()?.root;
    kptfile.get("upstream")?;
    let package_name = crate::resource::text(&kptfile, &["metadata", "name"]);
    (name == context::short_name(package_name) || context::name(original).as_ref() != Some(&name))
        .then_some(name)
}
