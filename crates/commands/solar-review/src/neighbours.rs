//! Picks the other workloads that are rendered, because a new object of a change could be theirs already.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::gains::{Extent, Gains};
use crate::summary::Part;
use crate::{Address, Charts, Job, Resident, Setup, sample};

/// One workload beside the jobs of a part that has new objects, with one setup and one variant.
pub(crate) struct Neighbour<'a> {
    /// The position of the part.
    pub part: usize,
    /// The workload on some of the part's Targets, each with other values from its Target. Never empty.
    pub sample: Vec<(&'a Job, &'a Resident)>,
    /// Whether it has yet other values on the remaining Targets.
    pub has_more: bool,
}

/// Returns the other workloads on the Targets of `part`, and the earlier state of its own, if it has new objects.
fn beside<'a>(part: &Part<'a>) -> impl Iterator<Item = (&'a Job, &'a Resident)> {
    let jobs = if part.finding.creates_objects() { &part.jobs[..] } else { &[] };
    let all = jobs.iter().flat_map(|job| job.residents.iter().map(move |resident| (*job, resident)));
    all.filter(|(job, resident)| *resident.release != job.release || resident.stay.ran_before())
}

/// Returns the charts that [`of`] needs.
pub(crate) fn addresses<'a>(parts: &[Part<'a>]) -> BTreeSet<&'a Address> {
    parts.iter().flat_map(beside).map(|(_, resident)| &resident.side.setup.chart).collect()
}

/// Returns the neighbours of all `parts`, each on at most `count` Targets. It leaves out a neighbour if its chart shows that the `gains`
/// do not concern it.
pub(crate) fn of<'a>(
    parts: &[Part<'a>],
    gains: &Gains<'_>,
    charts: &Charts,
    count: usize,
) -> Vec<Neighbour<'a>> {
    let (mut neighbours, mut concerned) = (Vec::new(), BTreeMap::new());
    let mut is_concerned = |setup: &Arc<Setup>| {
        *concerned.entry(Arc::as_ptr(setup)).or_insert_with(|| {
            let listed = charts.get(&setup.chart).and_then(|it| it.as_ref().ok()?.listed.as_ref());
            listed.is_none_or(|objects| gains.concern(setup, objects, Extent::All))
        })
    };
    for (position, part) in parts.iter().enumerate() {
        // For each of its own values, the first Target that has them.
        let mut kinds: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (job, resident) in beside(part).filter(|(_, it)| is_concerned(&it.side.setup)) {
            let side = &resident.side;
            let kind = (&resident.release, resident.stay, Arc::as_ptr(&side.setup), side.variant(charts));
            kinds.entry(kind).or_default().entry(side.own.as_deref()).or_insert((job, resident));
        }
        for alike in kinds.into_values() {
            let all: Vec<_> = alike.into_values().collect();
            let values: Vec<_> = all.iter().map(|(_, resident)| resident.side.own_values()).collect();
            let mut sample: Vec<_> = sample::pick(&values, count).into_iter().map(|at| all[at]).collect();
            sample.sort_by_key(|(job, _)| &job.target);
            neighbours.push(Neighbour { part: position, has_more: sample.len() < all.len(), sample });
        }
    }
    // The addresses of setups differ from run to run.
    neighbours.sort_by_key(|it| (it.part, &it.sample[0].0.target));
    neighbours
}
