//! A Target with its cluster, as its users know it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::cluster::{Cluster, News, Revision};
use super::recent::{Moment, Recent};

/// By the name of the Target. No name is used twice.
pub type Sites = BTreeMap<String, Site>;

pub struct Site {
    pub cluster: Cluster,
    /// The Target, as it was last read.
    pub target: Value,
    /// The name of its ReleaseBinding, unless a Profile binds it.
    pub binding: Option<String>,
    pub stage: Recent<usize>,
    pub is_bound: Recent<bool>,
    pub is_suspended: Recent<bool>,
    pub is_responsive: Recent<bool>,
    /// The revision in its newest chart.
    pub given: Recent<Option<Revision>>,
    /// The last report that has reached the API server.
    pub heard: Option<News>,
    /// When that was, or else when the Target was added.
    pub heard_at: Moment,
}

impl Site {
    pub fn new(stage: usize, cluster: Cluster, now: Moment) -> Self {
        Self {
            cluster,
            target: Value::Null,
            binding: None,
            stage: Recent::new(stage, now),
            is_bound: Recent::new(false, now),
            is_suspended: Recent::new(false, now),
            is_responsive: Recent::new(true, now),
            given: Recent::new(None, now),
            heard: None,
            heard_at: now,
        }
    }

    /// Returns the stage in which the controller must count it. It has the Release, even while it is not bound.
    pub fn counts_in(&self, now: Moment) -> Option<usize> {
        self.stage.sure(now).filter(|_| !self.given.may_be(None, now))
    }

    /// Returns whether its Target expects reports more often than its agent sends them.
    pub fn has_short_interval(&self) -> bool {
        !self.target["spec"]["reportInterval"].is_null()
    }

    /// Returns whether nothing has kept it from getting new charts lately.
    pub fn is_free(&self, now: Moment) -> bool {
        self.is_bound.sure(now) == Some(true) && self.is_suspended.sure(now) == Some(false)
    }
}
