//! Finds the new objects of a workload that another workload on the same Target has, too. Helm refuses the second owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::claims::Claims;
use crate::objects::Role;
use crate::summary::{Finding, Part};
use crate::{Effect, Job, ObjectChange, Resident, Setup, Side, Stay};

/// What decides the objects of a workload.
pub(crate) type Content = (*const Setup, Option<Arc<str>>);

pub(crate) fn content(side: &Side) -> Content {
    (Arc::as_ptr(&side.setup), side.own.clone())
}

/// A workload with new objects, and another one on its Target.
pub(crate) struct Pair<'a> {
    /// The position of the part with the new objects.
    part: usize,
    job: &'a Job,
    pub new: &'a Side,
    pub neighbour: &'a Resident,
}

fn is_created(object: &ObjectChange) -> bool {
    object.action == Effect::Create
}

/// Returns the pairs to compare: one for each combination of setups and variants, on the first Target that has it.
///
/// To render a whole fleet would take too long. So a neighbour only counts if it changes as well, if a new object may lie in its
/// namespace, or if it has the same source, as after copying the file of a Release.
pub(crate) fn pairs<'a, 'v>(parts: &[Part<'a>], variant: impl Fn(&Side) -> Option<&'v str>) -> Vec<Pair<'a>> {
    let changing: BTreeSet<&str> = parts.iter().map(|it| it.jobs[0].release.as_str()).collect();
    let kind_of = |side: &Side| (Arc::as_ptr(&side.setup), variant(side));
    let mut pairs = Vec::new();
    for (position, part) in parts.iter().enumerate() {
        let Finding::Compared(comparison) = &part.finding else { continue };
        let namespaces: BTreeSet<&str> =
            comparison.objects.iter().filter(|it| is_created(it)).map(|it| &*it.namespace).collect();
        let mut seen = BTreeSet::new();
        for job in part.jobs.iter().filter(|_| !namespaces.is_empty()) {
            let Some(new) = &job.new else { continue };
            let source = job.residents.iter().find(|it| *it.release == job.release).map(|it| &it.source);
            let own_kind = kind_of(new);
            for neighbour in job.residents.iter().filter(|it| *it.release != job.release) {
                let (own, other) = (&new.setup, &neighbour.side.setup);
                // Helm knows an owner by these two names.
                let is_same_owner =
                    (&own.release_name, &own.namespace) == (&other.release_name, &other.namespace);
                let may_share = neighbour.stay != Stay::Runs
                    || changing.contains(&*neighbour.release)
                    || other.namespace == own.namespace
                    || namespaces.contains(&*other.namespace)
                    || Some(&neighbour.source) == source;
                if may_share && !is_same_owner && seen.insert((own_kind, kind_of(&neighbour.side))) {
                    pairs.push(Pair { part: position, job, new, neighbour });
                }
            }
        }
    }
    pairs
}

/// What the pairs have shown: at most one sentence of each kind for two Releases.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared {
    pub errors: BTreeMap<(String, Arc<str>), String>,
    /// For the neighbours that could not be rendered.
    pub doubts: BTreeMap<(String, Arc<str>), String>,
}

/// The objects of all that has been rendered, or why they are not known.
pub(crate) type Rendered = BTreeMap<Content, Result<Claims, String>>;

/// What happens to a new object that a neighbour has, too.
enum Clash {
    Harmless,
    /// With what the neighbour does.
    Dangerous(&'static str),
    /// With the remedy.
    Refused(&'static str),
}

/// `role` is that of the object for the neighbour, and `takes_ownership` the setting of the workload that gains it.
fn clash(neighbour: Stay, role: Role, takes_ownership: bool) -> Clash {
    let is_deleted = neighbour == Stay::IsReplaced && role != Role::Kept;
    match (neighbour, takes_ownership) {
        (Stay::Runs, false) => Clash::Refused("Use another name or namespace"),
        (Stay::Runs, true) => Clash::Dangerous("has it, too, so the two would overwrite each other"),
        // Flux retries until the neighbour has deleted it.
        (_, false) if is_deleted => Clash::Harmless,
        (_, true) if is_deleted => Clash::Dangerous(
            "deletes it if its own change arrives later: annotate it there with helm.sh/resource-policy: keep in an earlier commit",
        ),
        (_, false) => Clash::Refused("Set spec.helm.takeOwnership"),
        (_, true) => Clash::Harmless,
    }
}

/// Compares the `pairs`, and marks the dangerous objects.
pub(crate) fn compare(parts: &mut [Part<'_>], pairs: &[Pair<'_>], rendered: &Rendered) -> Shared {
    let mut shared = Shared::default();
    for Pair { part, job, new, neighbour } in pairs {
        let (release, target, other, namespace) =
            (&job.release, &job.target, &neighbour.release, &new.setup.namespace);
        let Finding::Compared(comparison) = &mut parts[*part].finding else { continue };
        let (own, others) = match (&rendered[&content(new)], &rendered[&content(&neighbour.side)]) {
            (Ok(own), Ok(others)) => (own, others),
            (Err(why), _) | (_, Err(why)) => {
                let doubt = format!(
                    "it is not known whether Release {other} has a new object of Release {release} on {target}: {why}"
                );
                shared.doubts.entry((release.clone(), other.clone())).or_insert(doubt);
                continue;
            }
        };
        let (mut refused, mut remedy) = (Vec::new(), "");
        for object in comparison.objects.iter_mut().filter(|it| is_created(it)) {
            let Some(role) = own.role_of(object, namespace).and(others.role_of(object, namespace)) else {
                continue;
            };
            match clash(neighbour.stay, role, new.setup.settings.helm.take_ownership) {
                Clash::Harmless => {}
                Clash::Dangerous(why) => object.danger = Some(format!("Release {other} {why}")),
                Clash::Refused(what_helps) => {
                    refused.push(object.title());
                    remedy = what_helps;
                }
            }
        }
        if refused.is_empty() {
            continue;
        }
        let titles = crate::text::named(&refused);
        let problem = if neighbour.stay == Stay::Runs {
            format!("also has {titles}")
        } else {
            format!("leaves {titles} behind")
        };
        let error = format!(
            "Release {release} on {target}: Release {other} {problem}, and Helm refuses a second owner. {remedy}"
        );
        shared.errors.entry((release.clone(), other.clone())).or_insert(error);
    }
    shared
}
