//! The version of a Target's charts that is finished before newer input is taken.
//!
//! Otherwise input that changes faster than a chart is pushed would keep every change from the cluster. Only a Target
//! that makes progress keeps its version. After waiting for a person, a Target would deliver long outdated input.

use std::collections::BTreeMap;

use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;

/// The input of the charts that were begun since the last bootstrap chart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Begun {
    /// By Release: what its entry in the bootstrap chart says about it, and the content hash of its chart.
    pub(crate) releases: BTreeMap<ObjectName, (String, PayloadHash)>,
    /// The userdata of the bootstrap chart.
    pub(crate) userdata: Option<PayloadHash>,
}

impl Begun {
    /// Returns the content of the chart that was begun for `release`, if it belongs to the same `entry`.
    pub(crate) fn content(
        &self,
        release: &ObjectName,
        entry: impl FnOnce() -> String,
    ) -> Option<PayloadHash> {
        self.releases.get(release).filter(|(begun, _)| *begun == entry()).map(|(_, content)| *content)
    }
}
