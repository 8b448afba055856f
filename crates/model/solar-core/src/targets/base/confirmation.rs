//! The annotations with which `confirm-removal` releases workloads.
//!
//! A confirmation names one workload of one Target object, and only counts once: the Target removes it when a pushed chart
//! has the record, or when the workload is bound again.

use solar_api::names::REMOVAL_ANNOTATION_PREFIX;

use super::cached::CachedTarget;
use crate::naming::hash::hash8;
use crate::naming::identity::Identity;

/// A person has confirmed that a workload may leave a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// The uid of the Target. A restored or copied annotation confirms nothing.
    pub target: Box<str>,
    /// The Target's bootstrap version at that time.
    pub version: i64,
    /// The identity of the workload.
    pub identity: Box<str>,
    /// The user, as the client claims; empty if it is unknown.
    pub by: Box<str>,
}

impl Confirmation {
    /// Returns whether it is meant for this Target object.
    pub(crate) fn is_for(&self, target: &CachedTarget) -> bool {
        target.meta.uid == self.target
    }

    /// Returns the key and the value of its annotation.
    pub fn annotation(&self) -> (String, String) {
        let Self { target, version, identity, by } = self;
        let value = format!("{target} {version} {identity} {by}").trim_end().to_owned();
        (format!("{REMOVAL_ANNOTATION_PREFIX}{}", hash8(identity)), value)
    }

    /// Parses the value of an annotation.
    pub fn parse(value: &str) -> Option<Self> {
        let words: Vec<_> = value.split_whitespace().collect();
        let (&[target, version, identity], by) = words.split_first_chunk()?;
        let version = version
            .parse()
            .ok()
            .filter(|it| (0..=crate::charts::layout::MAX_BOOTSTRAP_VERSION).contains(it))?;
        let is_valid = Self::is_identity(identity);
        is_valid.then(|| Self {
            target: target.into(),
            version,
            identity: identity.into(),
            by: by.join(" ").into(),
        })
    }

    /// Returns whether `text` is an identity that a record can contain.
    pub fn is_identity(text: &str) -> bool {
        text.len() <= 1_024
            && Identity::parse(text).is_some_and(|it| crate::naming::object::is_dns_label(it.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_uid_a_version_and_an_identity_confirm_a_removal() {
        for (value, is_valid) in [
            ("uid 3 db/release-db/db/data/db", true),
            (" uid 0 db/release-db\n", true),
            ("true", false),
            ("uid db/release-db", false),
            ("uid -1 db/release-db", false),
            ("uid 3 db", false),
            ("uid 3 DB/release-db", false),
            ("uid 3 db/release-db Jo Ops", true),
        ] {
            let parsed = Confirmation::parse(value);
            assert_eq!(parsed.is_some(), is_valid, "{value}");
            assert!(parsed.is_none_or(|it| it.annotation().1 == value.trim()));
        }
    }
}
