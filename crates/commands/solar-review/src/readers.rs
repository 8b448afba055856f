//! Finds the other workloads of a Target whose Pods may read a changed or deleted ConfigMap or Secret.

use std::collections::{BTreeMap, BTreeSet};

use solar_core::discovery;

use crate::configuration::{self, Remedy};
use crate::gains::may_be;
use crate::objects::{Key, Objects};
use crate::shared::content;
use crate::summary::Part;
use crate::{Address, Charts, Job, Resident, Side, Stay};

/// One input of such a workload.
pub(crate) struct Candidate<'a> {
    pub resident: &'a Resident,
    /// Its state before, if it is upgraded.
    pub earlier: Option<&'a Side>,
    /// The positions of the parts with the changes.
    pub parts: BTreeSet<usize>,
}

/// Returns the other workloads beside the changed configuration of `part`. Without stages, only a loss matters.
fn beside<'a>(part: &Part<'a>) -> impl Iterator<Item = (&'a Job, &'a Resident)> {
    let changed = part.finding.changed();
    let has_loss = changed.iter().any(|it| !it.lost.is_empty());
    let jobs = part.jobs.iter().filter(move |job| has_loss || job.stage.is_some() && !changed.is_empty());
    let all = jobs.flat_map(|job| job.residents.iter().map(move |resident| (*job, resident)));
    all.filter(|(job, resident)| *resident.release != job.release && resident.stay != Stay::IsReplaced)
}

/// Returns whether `side`, whose chart has the `listed` objects, runs in a namespace in which `part` changes configuration.
fn is_near(part: &Part<'_>, side: &Side, listed: &[Key]) -> bool {
    let mut namespaces = listed.iter().map(|it| &it.namespace).chain([&side.setup.namespace]);
    namespaces.any(|own| part.finding.changed().iter().any(|it| may_be(own, &it.namespace)))
}

/// Returns the charts that [`of`] needs for `part`. Only a chart of `build` can list objects in other namespaces.
pub(crate) fn addresses<'a>(part: &Part<'a>) -> impl Iterator<Item = &'a Address> {
    let is_built = |range: &str| discovery::version(range).is_some_and(|it| discovery::names_content(&it));
    let needed = beside(part).map(|(_, resident)| &resident.side).filter(move |side| {
        is_near(part, side, &[])
            || matches!(&side.setup.chart, Address::Range { range, .. } if is_built(range))
    });
    needed.map(|side| &side.setup.chart)
}

/// Returns the distinct candidates for all `parts`.
pub(crate) fn of<'a>(parts: &[Part<'a>], charts: &Charts) -> Vec<Candidate<'a>> {
    let (mut positions, mut all) = (BTreeMap::new(), Vec::new());
    for (position, part) in parts.iter().enumerate() {
        for (job, resident @ Resident { release, side, stay }) in beside(part) {
            let listed = charts.get(&side.setup.chart).and_then(|it| it.as_ref().ok()?.listed.as_deref());
            if is_near(part, side, listed.unwrap_or_default()) {
                let mut replaced = job.residents.iter().filter(|it| it.stay == Stay::IsReplaced);
                let earlier = replaced.find(|it| it.release == *release).map(|it| &it.side);
                let input = (release, stay, content(side), earlier.map(content));
                let at = *positions.entry(input).or_insert(all.len());
                if at == all.len() {
                    all.push(Candidate { resident, earlier, parts: BTreeSet::new() });
                }
                all[at].parts.insert(position);
            }
        }
    }
    all
}

/// A sentence for each change that the Pods of a workload do not try, the changed objects that they read or may read, and the dangers.
pub(crate) type Reading = (BTreeSet<String>, Vec<Key>, Vec<(Key, String)>);

/// Returns what `resident`, whose objects go from `old` to `new`, does with the changes of `part`.
pub(crate) fn untried(
    part: &Part<'_>,
    Resident { release, side, stay }: &Resident,
    (old, new): (&Objects, &Result<Objects, String>),
) -> Reading {
    let (changed, namespace) = (part.finding.changed(), &side.setup.namespace);
    let advice = (&*format!(" in Release {release}"), Remedy::Move);
    // Without `dependsOn`, new Pods may start before the change.
    let waits = side.setup.settings.depends_on.iter().any(|it| it.name == part.jobs[0].workload);
    let old = (*stay == Stay::Arrives && waits).then_some(old);
    let sentences = match new {
        Ok(new) => configuration::untried(changed, (old, new), namespace, advice),
        Err(why) => {
            let cause = format!("Release {release} may read it, and is not rendered: {why}");
            changed.iter().filter_map(|it| it.unread(&cause)).collect()
        }
    };
    let read = changed.iter().filter(|it| new.as_ref().ok().is_none_or(|new| it.is_read_in(new, namespace)));
    let dangers =
        |new: &Objects| changed.iter().flat_map(|it| it.dangers(new, namespace, advice.0)).collect();
    (sentences, read.map(|it| it.key.clone()).collect(), new.as_ref().map(dangers).unwrap_or_default())
}
