//! Marks charts that the current bootstrap chart does not use any more.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};
use solar_api::names::{LAST_BOOTSTRAP_ANNOTATION, REPLACED_AT_ANNOTATION};

/// When a chart was replaced, and which bootstrap version used it last.
///
/// This is stored in annotations of the RenderBinding. They survive the restore of a backup, and do not depend on the
/// installed version of the definitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replaced {
    /// When the first bootstrap chart without this chart was ready.
    pub at: Timestamp,
    /// The last bootstrap version that used the chart; 0 if none did.
    pub last_version: i64,
}

impl Replaced {
    /// Reads the annotations of a RenderBinding. Returns `None` if one is missing or malformed.
    pub fn of(binding: &ObjectMeta) -> Option<Self> {
        let annotations = binding.annotations.as_ref()?;
        Some(Self {
            at: annotations.get(REPLACED_AT_ANNOTATION)?.parse().ok()?,
            last_version: annotations.get(LAST_BOOTSTRAP_ANNOTATION)?.parse().ok()?,
        })
    }

    /// Returns the merge patch that sets the annotations, or removes them for `None`.
    pub fn annotations(replaced: Option<Self>) -> Value {
        json!({
            REPLACED_AT_ANNOTATION: replaced.map(|replaced| replaced.at.to_string()),
            LAST_BOOTSTRAP_ANNOTATION: replaced.map(|replaced| replaced.last_version.to_string()),
        })
    }
}
