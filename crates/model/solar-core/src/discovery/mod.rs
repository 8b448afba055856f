//! Discovery: creates a ComponentVersion for each version in a registry.
//!
//! The actor of a Registry finds OCM components, and the actor of a Component finds the tags of a plain Helm chart. Both
//! run the same [`Scan`], one [`Job`] at a time, so that a webhook need not wait for a whole scan.
//!
//! | file | contains |
//! | --- | --- |
//! | `scope` | what one actor discovers, from the specs |
//! | `range` | versions in tags, and ranges of them |
//! | `scan` | the order of the jobs, and their results |
//! | `passed` | the tags that are not read |
//! | `status` | the status from these results |
//! | `existing` | the objects that a repository already has, and what a tag means for them |
//! | `copy_target` | where the charts of a Helm repository are copied to |
//! | `names` | the names of new objects |
//! | `hints` | webhooks |

mod copy_target;
mod existing;
mod hints;
pub mod names;
mod passed;
mod range;
mod scan;
mod scope;
mod status;

pub(crate) use copy_target::wake_copiers;
pub use copy_target::{copy_target, new_copy_target};
pub use existing::{
    Change, Origin, best_two, change, components_at, deleted, location_key, takes_content, versions_at,
    worth_reading,
};
pub use hints::{Hint, Hints, copier_of, forwarded, hint_for, parse_event, receivers};
pub use range::{Range, content_version, names_content, version};
pub use scan::{Done, Job, Scan, Skip, SkipReason, TagResult};
pub use scope::{Location, Owner, Scope, Settings, Source, State};
pub use status::{PROBLEM_EVENT, status};

use crate::store::actor::ActorKind;

/// The beginning of the tags of charts that were local blobs. Their digest follows. They are never deleted.
pub const COPY_TAG_PREFIX: &str = "content-";
/// The annotation of a version from a Helm repository whose archive came from another host. It names that host.
pub const ARCHIVE_HOST_ANNOTATION: &str = "solar.opendefense.cloud/archive-host";
/// The actors that discover the OCM components of a Registry.
pub const REGISTRY_DISCOVERY: ActorKind = ActorKind("RegistryDiscovery");
/// The actors that discover the chart versions of a Component.
pub const COMPONENT_DISCOVERY: ActorKind = ActorKind("ComponentDiscovery");
/// The actors that `--discovery` starts.
pub const ACTORS: [ActorKind; 2] = [REGISTRY_DISCOVERY, COMPONENT_DISCOVERY];

/// Returns the tag for the copy of a chart from a Helm repository. Its digest is part of it, so none is overwritten.
pub fn helm_copy_tag(digest: &oci_names::Digest) -> String {
    digest.as_str().replace("sha256:", "helm-")
}
