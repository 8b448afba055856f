//! Selects the bound releases that a Target installs: one for each unique name, and no two that exclude each other.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

use solar_api::conditions::accepted;

use crate::naming::object::{ObjectName, is_dns_label};
use crate::naming::selector;
use crate::release::CachedRelease;

/// A bound release.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    /// The ReleaseBinding.
    pub binding: &'a ObjectName,
    /// The Release that it binds.
    pub release: &'a CachedRelease,
    /// `spec.uniqueName` of the Release, or the name of its component.
    pub unique_name: &'a str,
    /// Whether the Target already uses a chart of the Release.
    pub is_running: bool,
    /// When the binding was created, in seconds since 1970.
    pub created: i64,
    /// Whether its ReferenceGrant has limits. Then its priority and its selector only count within its namespace.
    pub is_limited: bool,
}

/// The result of [`resolve`].
#[derive(Debug)]
pub struct Resolution<'a> {
    /// The releases that are installed, in the order of [`resolve`].
    pub accepted: Vec<Candidate<'a>>,
    /// The other bindings, by `<namespace>/<name>`.
    pub filtered: Vec<Filtered>,
}

/// A ReleaseBinding whose release is not installed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filtered {
    /// The binding.
    pub binding: ObjectName,
    /// Why the release is not installed.
    pub reason: FilterReason,
}

impl FilterReason {
    /// Returns the reason for the binding's condition `Accepted`.
    pub fn word(&self) -> &'static str {
        match self {
            Self::UniqueName { .. } => accepted::INVALID_UNIQUE_NAME,
            Self::Selector { .. } => accepted::INVALID_ANTI_AFFINITY,
            Self::Duplicate { .. } => accepted::UNIQUE_NAME_TAKEN,
            Self::AntiAffinity { .. } => accepted::ANTI_AFFINITY,
        }
    }

    /// Returns the Release because of which `release` was filtered, or `None` if one of its own fields is invalid.
    pub fn rival<'a>(&'a self, release: &ObjectName) -> Option<&'a ObjectName> {
        match self {
            Self::UniqueName { .. } | Self::Selector { .. } => None,
            Self::Duplicate { winner, .. } => Some(winner),
            Self::AntiAffinity { holder, excluded } if holder == release => Some(excluded),
            Self::AntiAffinity { holder, .. } => Some(holder),
        }
    }
}

/// Why a bound release is not installed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilterReason {
    /// The unique name is not a valid name.
    #[error(
        "the unique name {unique_name:?} of Release {release} is not a DNS label: set spec.uniqueName of the Release"
    )]
    UniqueName {
        /// The Release.
        release: ObjectName,
        /// Its effective unique name.
        unique_name: String,
    },
    /// The anti-affinity selector is invalid.
    #[error("spec.antiAffinity of Release {release} is invalid: {source}")]
    Selector {
        /// The Release.
        release: ObjectName,
        /// What is wrong.
        source: selector::SelectorError,
    },
    /// Another release has the same unique name.
    #[error("Release {winner} already has the unique name {unique_name}")]
    Duplicate {
        /// The unique name.
        unique_name: String,
        /// The other Release.
        winner: ObjectName,
    },
    /// A release that was accepted earlier excludes this one, or is excluded by it.
    #[error("spec.antiAffinity of Release {holder} excludes Release {excluded}")]
    AntiAffinity {
        /// The Release with the selector.
        holder: ObjectName,
        /// The Release whose labels match the selector.
        excluded: ObjectName,
    },
}

/// Selects the releases that a Target installs. The order of `candidates` does not matter.
///
/// Invalid candidates are removed first. Then the first candidate of each unique name is kept. Finally each candidate
/// is accepted in turn, unless its selector matches an accepted release or the other way round.
///
/// Candidates are ordered by priority (highest first), then running releases before others, then by age of the binding
/// (oldest first), then by `<namespace>/<name>` of the binding. So a new binding never replaces a running release by
/// chance. Among running releases, the ones with a selector come last, so that a selector that is too wide only stops its own.
///
/// The candidates of each namespace with limits first compete among themselves. The winners go on with a priority of at most 0.
pub fn resolve<'a>(candidates: impl IntoIterator<Item = Candidate<'a>>) -> Resolution<'a> {
    let (limited, mut all): (Vec<_>, Vec<_>) = candidates.into_iter().partition(|it| it.is_limited);
    let mut teams: BTreeMap<&str, Vec<Candidate<'a>>> = BTreeMap::new();
    for candidate in limited {
        teams.entry(&candidate.release.meta.name.namespace).or_default().push(candidate);
    }
    let mut filtered = Vec::new();
    for team in teams.into_values() {
        let own = in_turn(team, |it| it.release.priority);
        all.extend(own.accepted);
        filtered.extend(own.filtered);
    }
    let mut resolution =
        in_turn(all, |it| if it.is_limited { it.release.priority.min(0) } else { it.release.priority });
    resolution.filtered.extend(filtered);
    resolution.filtered.sort_by(|a, b| by_text(&a.binding, &b.binding));
    resolution
}

fn in_turn<'a>(mut candidates: Vec<Candidate<'a>>, priority: fn(&Candidate<'_>) -> i32) -> Resolution<'a> {
    candidates.sort_by(|a, b| priority(b).cmp(&priority(a)).then_with(|| order(a, b)));
    let mut winners: BTreeMap<&str, Candidate<'a>> = BTreeMap::new();
    let mut accepted: Vec<Candidate<'a>> = Vec::new();
    // Most releases have no selector, so only the few that have one are compared with all others.
    let mut selective: Vec<Candidate<'a>> = Vec::new();
    let mut filtered = Vec::new();
    for candidate in candidates {
        let others = if candidate.release.anti_affinity.is_some() { &accepted } else { &selective };
        let result = accept(&candidate, &mut winners, others);
        if result.is_ok() && candidate.release.anti_affinity.is_some() {
            selective.push(candidate);
        }
        match result {
            Ok(()) => accepted.push(candidate),
            Err(reason) => filtered.push(Filtered { binding: candidate.binding.clone(), reason }),
        }
    }
    Resolution { accepted, filtered }
}

fn accept<'a>(
    candidate: &Candidate<'a>,
    winners: &mut BTreeMap<&'a str, Candidate<'a>>,
    others: &[Candidate<'a>],
) -> Result<(), FilterReason> {
    check(candidate)?;
    if let Some(winner) = winners.get(candidate.unique_name) {
        return Err(FilterReason::Duplicate {
            unique_name: candidate.unique_name.to_owned(),
            winner: winner.release.meta.name.clone(),
        });
    }
    // The name stays taken even if anti-affinity excludes its release: a lower priority must not profit from that.
    winners.insert(candidate.unique_name, *candidate);
    others
        .iter()
        .find_map(|other| {
            conflict((candidate.release, candidate.is_limited), (other.release, other.is_limited))
        })
        .map_or(Ok(()), Err)
}

fn check(candidate: &Candidate<'_>) -> Result<(), FilterReason> {
    let release = || candidate.release.meta.name.clone();
    if !is_dns_label(candidate.unique_name) {
        let unique_name = candidate.unique_name.to_owned();
        return Err(FilterReason::UniqueName { release: release(), unique_name });
    }
    let Some(selector) = &candidate.release.anti_affinity else {
        return Ok(());
    };
    selector::validate(selector).map_err(|source| FilterReason::Selector { release: release(), source })
}

/// Returns why two Releases must not run on one Target. Each comes with whether it has limits.
pub fn conflict(one: (&CachedRelease, bool), other: (&CachedRelease, bool)) -> Option<FilterReason> {
    let is_one_team = one.0.meta.name.namespace == other.0.meta.name.namespace;
    let pairs = [(one, other.0), (other, one.0)].into_iter();
    let mut counting = pairs.filter(|((_, is_limited), _)| is_one_team || !is_limited);
    counting.find_map(|((holder, _), other)| excludes(holder, other).err())
}

/// Checks the selector of `holder` against the labels of `other`.
pub(crate) fn excludes(holder: &CachedRelease, other: &CachedRelease) -> Result<(), FilterReason> {
    let Some(selector) = &holder.anti_affinity else {
        return Ok(());
    };
    match selector::matches(selector, &other.labels) {
        Ok(true) => Err(FilterReason::AntiAffinity {
            holder: holder.meta.name.clone(),
            excluded: other.meta.name.clone(),
        }),
        // Candidates with invalid selectors were removed before.
        Ok(false) | Err(_) => Ok(()),
    }
}

/// Orders candidates with the same priority.
fn order(a: &Candidate<'_>, b: &Candidate<'_>) -> Ordering {
    let rank = |it: &Candidate<'_>| {
        let may_exclude = it.is_running && it.release.anti_affinity.is_some();
        (Reverse(it.is_running), it.is_running && it.is_limited, may_exclude, it.created)
    };
    rank(a).cmp(&rank(b)).then_with(|| by_text(a.binding, b.binding))
}

/// Compares the texts `<namespace>/<name>`. That differs from the order of [`ObjectName`]: `-` and `.` come before `/`.
fn by_text(a: &ObjectName, b: &ObjectName) -> Ordering {
    fn text(name: &ObjectName) -> impl Iterator<Item = u8> {
        name.namespace.bytes().chain([b'/']).chain(name.name.bytes())
    }
    text(a).cmp(text(b))
}
