//! Whether a cluster verifies its bootstrap charts with the keys of its Target.

use std::collections::{BTreeMap, BTreeSet};

use solar_api::TargetReportSpec;

use crate::naming::hash::sha256_hex;
use crate::reporting::wording::listed;
use crate::store::cache::Cache;

/// The most Targets that a warning names.
const MAX_NAMED: usize = 5;

/// What a cluster does with signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Its reporter does not say.
    Unknown,
    /// It installs any chart.
    Everything,
    /// It verifies with the certificates that have these fingerprints. There are none if they are unknown.
    Keys(Box<[Box<str>]>),
}

/// How the trust of a cluster differs from the keys of its Target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mismatch {
    DoesNotVerify,
    OtherKeys,
    NotSigned,
}

impl Trust {
    pub(super) fn of(report: &TargetReportSpec) -> Self {
        match report.verifies {
            None => Self::Unknown,
            Some(false) => Self::Everything,
            Some(true) => Self::Keys(report.trusted_keys.iter().map(|key| key.as_str().into()).collect()),
        }
    }

    fn mismatch(&self, certificates: &BTreeMap<String, String>) -> Option<Mismatch> {
        match self {
            Self::Unknown => None,
            Self::Everything => (!certificates.is_empty()).then_some(Mismatch::DoesNotVerify),
            Self::Keys(_) if certificates.is_empty() => Some(Mismatch::NotSigned),
            Self::Keys(keys) => {
                let keys: BTreeSet<String> = keys.iter().map(ToString::to_string).collect();
                (!keys.is_empty() && keys != fingerprints(certificates)).then_some(Mismatch::OtherKeys)
            }
        }
    }
}

/// Returns a short name for each of the `certificates` of a Target: the start of the SHA-256 of its PEM.
pub fn fingerprints(certificates: &BTreeMap<String, String>) -> BTreeSet<String> {
    certificates.values().map(|pem| sha256_hex(pem.as_bytes())[..16].to_owned()).collect()
}

/// Returns a sentence for each way in which clusters do not verify as they should.
pub fn warnings(cache: &Cache) -> Vec<String> {
    let mut targets: BTreeMap<Mismatch, BTreeSet<String>> = BTreeMap::new();
    for report in cache.reports.iter() {
        let (Some(seen), Some(target)) = (&report.observation, cache.targets.get(&report.meta.name)) else {
            continue;
        };
        if let Some(mismatch) = seen.trust.mismatch(&target.status.get().certificates) {
            targets.entry(mismatch).or_default().insert(report.meta.name.to_string());
        }
    }
    let sentence = |(mismatch, names): (Mismatch, BTreeSet<String>)| {
        let named = listed(&names, MAX_NAMED);
        let problem = match mismatch {
            Mismatch::DoesNotVerify => "signatures are not verified, although the charts are signed",
            Mismatch::OtherKeys => "the trusted keys are not the current signing keys",
            Mismatch::NotSigned => "signatures are required, but the charts have none",
        };
        format!("On {named}, {problem}: apply the output of `solar-controller bootstrap` there")
    };
    targets.into_iter().map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_must_trust_exactly_the_keys_that_sign() {
        let certificates = |texts: &[&str]| -> BTreeMap<_, _> {
            texts.iter().map(|text| (format!("{text}.crt"), (*text).to_owned())).collect()
        };
        let keys = |texts: &[&str]| {
            Trust::Keys(fingerprints(&certificates(texts)).into_iter().map(Into::into).collect())
        };
        let table: [(Trust, &[&str], _); 9] = [
            (Trust::Unknown, &["a"], None),
            (Trust::Everything, &[], None),
            (Trust::Everything, &["a"], Some(Mismatch::DoesNotVerify)),
            (keys(&[]), &["a"], None),
            (keys(&[]), &[], Some(Mismatch::NotSigned)),
            (keys(&["a", "b"]), &["b", "a"], None),
            (keys(&["a"]), &["b"], Some(Mismatch::OtherKeys)),
            (keys(&["a"]), &["a", "b"], Some(Mismatch::OtherKeys)),
            (keys(&["a", "b"]), &["b"], Some(Mismatch::OtherKeys)),
        ];
        for (trust, signing, expected) in table {
            assert_eq!(trust.mismatch(&certificates(signing)), expected, "{trust:?} {signing:?}");
        }
    }
}
