//! Finds the other workloads that are rendered, because a new object of a change could be theirs already.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::Arc;

use crate::gains::Gains;
use crate::shared::{Rendered, content};
use crate::summary::Part;
use crate::{Address, Charts, Job, Resident, Setup, Side, Stay};

/// One workload beside a job with new objects. It stands for all Targets of the part on which it has the same input.
pub(crate) struct Neighbour<'a> {
    /// The position of the job's part.
    pub part: usize,
    pub job: &'a Job,
    pub resident: &'a Resident,
}

/// Returns the other workloads on the Targets of `part`, and the earlier state of its own, if it has new objects.
fn beside<'a>(part: &Part<'a>) -> impl Iterator<Item = (&'a Job, &'a Resident)> {
    let jobs = if part.finding.creates_objects() { &part.jobs[..] } else { &[] };
    let all = jobs.iter().flat_map(|job| job.residents.iter().map(move |resident| (*job, resident)));
    all.filter(|(job, resident)| *resident.release != job.release || resident.stay != Stay::Arrives)
}

/// Returns the charts that [`of`] needs.
pub(crate) fn addresses<'a>(parts: &[Part<'a>]) -> BTreeSet<&'a Address> {
    parts.iter().flat_map(beside).map(|(_, resident)| &resident.side.setup.chart).collect()
}

/// Returns the neighbours of all `parts`. It leaves out a neighbour if its chart shows that the `gains` do not concern it.
pub(crate) fn of<'a>(parts: &[Part<'a>], gains: &Gains<'_>, charts: &Charts) -> Vec<Neighbour<'a>> {
    let mut concerned = BTreeMap::new();
    let mut is_concerned = |setup: &Arc<Setup>| {
        *concerned.entry(Arc::as_ptr(setup)).or_insert_with(|| {
            let listed = charts.get(&setup.chart).and_then(|it| it.as_ref().ok()?.listed.as_ref());
            listed.is_none_or(|objects| gains.concern(setup, objects))
        })
    };
    let mut neighbours = Vec::new();
    for (part, jobs) in parts.iter().enumerate() {
        let concerned = beside(jobs).filter(|(_, resident)| is_concerned(&resident.side.setup));
        neighbours.extend(concerned.map(|(job, resident)| Neighbour { part, job, resident }));
    }
    neighbours.sort_by_key(|it| (it.part, it.job.target.as_str()));
    let mut seen = BTreeSet::new();
    neighbours.retain(|it| seen.insert((it.part, it.resident.stay, content(&it.resident.side))));
    neighbours
}

/// Returns the distinct inputs of the `neighbours` that are not `rendered` yet, and at most `limit` for each Release.
pub(crate) fn unrendered<'a>(
    neighbours: &[Neighbour<'a>],
    rendered: &Rendered,
    limit: Option<NonZeroUsize>,
) -> Vec<&'a Side> {
    let mut seen = BTreeSet::new();
    let residents = neighbours.iter().map(|it| it.resident);
    let new =
        residents.filter(|it| !rendered.contains_key(&content(&it.side)) && seen.insert(content(&it.side)));
    let by_release = solar_build::grouped(new.map(|it| (&it.release, &it.side)));
    let limit = limit.map_or(usize::MAX, NonZeroUsize::get);
    by_release.into_values().flat_map(|sides| sides.into_iter().take(limit)).collect()
}
