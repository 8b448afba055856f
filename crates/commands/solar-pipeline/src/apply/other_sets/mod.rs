//! Finds what the commit changes in other sets, and their jobs have yet to apply. The jobs of one commit run in any order, and each
//! of them may fail.

mod labels;
mod releases;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use solar_api::names::APPLIED_ANNOTATION;

pub(super) use self::labels::Relabelling;
pub(super) use self::releases::anticipate;
use super::Job;
use crate::stamp::Stamp;

/// Returns the set of an object, unless that is the one of `job`.
pub(super) fn other_set(job: &Job<'_>, metadata: &ObjectMeta) -> Option<String> {
    let stamp: Stamp = serde_json::from_str(metadata.annotations.as_ref()?.get(APPLIED_ANNOTATION)?).ok()?;
    (!stamp.is_spared && stamp.set != job.set.to_string()).then_some(stamp.set)
}
