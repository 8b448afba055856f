//! Which checks a revision needs, and which of them have not passed.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use solar_api::{CheckRecord, CheckReference, CheckResult, RolloutCheckSpec, RolloutStatus};

use crate::component_version::CachedComponentVersion;
use crate::delivery::Content;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::reference_grant::CachedGrant;
use crate::release::CachedRelease;
use crate::rollout::CachedRevision;
use crate::rollout::{Stages, attempts};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// A check that is needed, and has not passed. As text, it is the predicate of a sentence about the revision.
#[derive(Clone, Debug, PartialEq)]
pub struct Open {
    /// Which check.
    pub check: CheckReference,
    release: ObjectName,
    standing: Standing,
}

#[derive(Clone, Debug, PartialEq)]
enum Standing {
    NoResult,
    /// The controller cannot read RolloutChecks.
    Unknown,
    /// With the message of the result.
    Failed(Option<String>),
}

impl Open {
    /// Returns `None` if the result of `check` that counts in the `state` of the rollout is `Passed`.
    pub fn of(
        cache: &Cache,
        release: &ObjectName,
        state: Option<&RolloutStatus>,
        check: CheckReference,
    ) -> Option<Self> {
        // A failure counts in any scope, so that an earlier pass does not return with its scope.
        let counts = |it: &CheckRecord| {
            it.check == check || it.check.is_like(&check) && it.result == CheckResult::Failed
        };
        let results = cache.checks.by(&IndexKey::Release(release.clone())).filter(|it| counts(&it.record));
        let mut results: Vec<_> = results.collect();
        results.sort_by_key(|it| it.order());
        let is_unlisted =
            cache.unlisted_checks.iter().any(|it| it.as_deref().is_none_or(|it| it == check.namespace));
        let standing = match attempts::decisive(state, results.iter().map(|it| &it.record)) {
            Some(latest) if latest.result == CheckResult::Passed => return None,
            Some(latest) => Standing::Failed(latest.message.clone()),
            None if is_unlisted => Standing::Unknown,
            None => Standing::NoResult,
        };
        Some(Self { check, release: release.clone(), standing })
    }

    /// Returns whether its latest result is `Failed`.
    pub fn has_failed(&self) -> bool {
        matches!(self.standing, Standing::Failed(_))
    }
}

impl fmt::Display for Open {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (CheckReference { revision, stage, namespace, name, scope }, release) =
            (&self.check, &self.release);
        let owner = if **namespace == *release.namespace {
            String::new()
        } else {
            format!(" of namespace {namespace}")
        };
        let what = format!("the check {name}{owner} for stage {stage}");
        match &self.standing {
            Standing::NoResult => {
                let scope = if scope.is_empty() { String::new() } else { format!(" --scope {scope}") };
                write!(
                    f,
                    "waits for {what}: run `rollout check {release} {name} --revision {revision} --stage {stage}{scope} --pass`"
                )
            }
            Standing::Unknown => write!(
                f,
                "waits for {what}, but the controller cannot list RolloutChecks: apply the CRDs and the role of this version"
            ),
            Standing::Failed(Some(message)) => {
                write!(f, "has failed {what}: {message}")
            }
            Standing::Failed(_) => write!(f, "has failed {what}"),
        }
    }
}

/// Returns the reference for the check `name`, whose namespace is the one in which it counts.
pub fn reference(name: &ObjectName, revision: &str, stage: &str, scope: String) -> CheckReference {
    CheckReference {
        revision: revision.to_owned(),
        stage: stage.to_owned(),
        namespace: name.namespace.to_string(),
        name: name.name.to_string(),
        scope,
    }
}

/// Returns what the check of a grant covers: the `content`, and the selectors of the stages up to its own. The author of a Release
/// chooses its stages, so a pass must not count for a stage that was widened afterwards.
pub fn scope(content: PayloadHash, stages: Option<&Stages>, at: usize) -> String {
    let everything = LabelSelector::default();
    let selectors = stages.map_or_else(|| vec![&everything], |it| it.selectors_up_to(at));
    PayloadHash::of(&(content.to_hex(), selectors)).to_hex()[..32].to_owned()
}

/// Returns the checks that `grant` requires before `target` gets `content` with `version`, as this `revision` if it has one.
pub fn of_target<'a>(
    release: &'a CachedRelease,
    (content, version): (&'a Content, &'a CachedComponentVersion),
    revision: Option<&'a CachedRevision>,
    grant: &'a CachedGrant,
    target: &'a CachedTarget,
) -> impl Iterator<Item = CheckReference> + 'a {
    let stages = release.rollout.as_ref().and_then(|rollout| rollout.stages.as_ref().ok());
    let at = stages.map_or(0, |stages| stages.of(&target.labels));
    let stage = stages.map_or(RolloutCheckSpec::ALL, |stages| stages.name_in_checks(at));
    let checks = grant.checks_for(&target.labels);
    checks.map(move |name| {
        let id = revision.map_or_else(|| content.id(version), |it| it.id().to_owned());
        reference(&name, &id, stage, scope(content.hash(version), stages, at))
    })
}

/// Returns the first of the `needed` checks that has failed, or else the first without a result.
pub fn first_open(
    cache: &Cache,
    release: &ObjectName,
    needed: impl Iterator<Item = CheckReference>,
) -> Option<Open> {
    let state = cache.releases.get(release).and_then(|it| it.rollout_state());
    needed.filter_map(|check| Open::of(cache, release, state, check)).min_by_key(|it| !it.has_failed())
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::rollout_check::CachedCheck;

    /// Returns a check from `NAMESPACE RELEASE REVISION STAGE[@SCOPE] NAME RESULT SECOND`.
    fn check(words: &str, written: usize) -> CachedCheck {
        let [namespace, release, revision, stage, name, result, second] =
            words.split(' ').collect::<Vec<_>>()[..]
        else {
            panic!("{words}")
        };
        let (stage, scope) = stage.split_once('@').unwrap_or((stage, ""));
        let metadata = json!({
            "namespace": namespace, "name": format!("c{}", 20 - written), "resourceVersion": (written + 9).to_string(),
            "creationTimestamp": Timestamp::from_second(second.parse().unwrap()).unwrap(),
        });
        let spec = json!({
            "releaseRef": { "namespace": "bakery", "name": release }, "revision": revision, "stage": stage, "name": name,
            "scope": scope, "result": result, "author": "ann", "message": "too slow",
        });
        let check =
            serde_json::from_value::<solar_api::RolloutCheck>(json!({ "metadata": metadata, "spec": spec }));
        CachedCheck::from(&check.unwrap())
    }

    #[test]
    fn only_the_latest_result_for_this_release_revision_stage_and_namespace_counts() {
        let (waits, failed) = ("waits for the check qa of namespace fleet", "for stage prod: too slow");
        for (results, expected) in [
            (&[][..], waits),
            (&["fleet cake r1 prod qa Passed 0"], ""),
            (&["bakery cake r1 prod qa Passed 0"], waits),
            (&["fleet pie r1 prod qa Passed 0"], waits),
            (&["fleet cake r2 prod qa Passed 0"], waits),
            (&["fleet cake r1 canary qa Passed 0"], waits),
            (&["fleet cake r1 prod load Passed 0"], waits),
            (&["fleet cake r1 prod@other qa Passed 0"], waits),
            (&["fleet cake r1 prod qa Passed 0", "fleet cake r1 prod@other qa Failed 0"], failed),
            (&["fleet cake r1 prod qa Passed 0", "fleet cake r1 prod qa Failed 0"], failed),
            (&["fleet cake r1 prod qa Failed 0", "fleet cake r1 prod qa Passed 0"], ""),
            (&["fleet cake r1 prod qa Failed 1", "fleet cake r1 prod qa Passed 0"], failed),
        ] {
            let mut cache = Cache::default();
            for (written, words) in results.iter().enumerate() {
                cache.insert(check(words, written));
            }
            let needed = reference(&ObjectName::new("fleet", "qa"), "r1", "prod", String::new());
            let said =
                Open::of(&cache, &ObjectName::new("bakery", "cake"), None, needed).map(|it| it.to_string());
            let said = said.unwrap_or_default();
            assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{results:?}: {said}");
        }
    }
}
