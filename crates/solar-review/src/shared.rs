//! Finds the new objects of a workload that another workload on the same Target has, too. Helm refuses the second owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::claims::Claims;
use crate::summary::{Finding, Part};
use crate::{Effect, Job, ObjectChange, Resident, Setup, Side};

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

/// Returns the pairs to compare, each on one Target.
///
/// To render a whole fleet would take too long. So a neighbour only counts if it changes as well, or if it has the same namespace
/// or source, as after copying the file of a Release.
pub(crate) fn pairs<'a>(parts: &[Part<'a>]) -> Vec<Pair<'a>> {
    let changing: BTreeSet<&str> = parts.iter().map(|it| it.jobs[0].release.as_str()).collect();
    let mut pairs = Vec::new();
    for (position, part) in parts.iter().enumerate() {
        if !matches!(&part.finding, Finding::Compared(it) if it.objects.iter().any(is_created)) {
            continue;
        }
        let mut seen = BTreeSet::new();
        for job in &part.jobs {
            let Some(new) = &job.new else { continue };
            let source = job.residents.iter().find(|it| *it.release == job.release).map(|it| &it.source);
            for neighbour in job.residents.iter().filter(|it| *it.release != job.release) {
                let may_share = changing.contains(&*neighbour.release)
                    || neighbour.side.setup.namespace == new.setup.namespace
                    || Some(&neighbour.source) == source;
                if may_share && seen.insert(Arc::as_ptr(&neighbour.side.setup)) {
                    pairs.push(Pair { part: position, job, new, neighbour });
                }
            }
        }
    }
    pairs
}

/// What the pairs have shown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared {
    pub errors: BTreeSet<String>,
    /// A sentence for each neighbour that could not be rendered.
    pub warnings: BTreeSet<String>,
}

/// Compares the `pairs`, with the `claims` of all that could be rendered. An object that a workload may take is marked as dangerous.
pub(crate) fn compare(
    parts: &mut [Part<'_>],
    pairs: &[Pair<'_>],
    claims: &BTreeMap<Content, Claims>,
) -> Shared {
    let mut shared = Shared::default();
    for Pair { part, job, new, neighbour } in pairs {
        let (release, other, namespace) = (&job.release, &neighbour.release, &new.setup.namespace);
        let Finding::Compared(comparison) = &mut parts[*part].finding else { continue };
        let (Some(own), Some(others)) = (claims.get(&content(new)), claims.get(&content(&neighbour.side)))
        else {
            shared.warnings.insert(format!(
                "it is not known whether Release {other} has one of the new objects of Release {release}, because it cannot be rendered"
            ));
            continue;
        };
        let mut refused = Vec::new();
        for object in comparison.objects.iter_mut().filter(|it| is_created(it)) {
            if !(own.include(object, namespace) && others.include(object, namespace)) {
                continue;
            }
            if new.setup.settings.helm.take_ownership {
                object.danger =
                    Some(format!("Release {other} has it, too, so the two would overwrite each other"));
            } else {
                refused.push(object.title());
            }
        }
        if !refused.is_empty() {
            shared.errors.insert(format!(
                "Release {release} on {}: Release {other} also has {}, and Helm refuses a second owner. Use another name or namespace",
                job.target,
                crate::text::named(&refused)
            ));
        }
    }
    shared
}
