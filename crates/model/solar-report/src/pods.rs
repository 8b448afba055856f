//! The Pods of a cluster, by their workloads.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::pod::{Eviction, Place, Pod};
use crate::workload::Id;

/// The Pods that belong to a Deployment, StatefulSet or DaemonSet. Their keys are `NAMESPACE/NAME`.
#[derive(Debug, Default)]
pub(crate) struct PodIndex {
    by_owner: BTreeMap<(Id, Box<str>), Pod>,
    owners: BTreeMap<Box<str>, Id>,
}

/// What a change of a Pod means for its workload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum News {
    Nothing,
    /// The Pod was or is [notable](Pod::is_notable).
    Notable,
    /// It was deleted or evicted.
    Gone,
    /// It has caused its own eviction.
    Evicted(Eviction, Box<Pod>),
}

impl PodIndex {
    /// Replaces or removes a Pod, and returns its workload.
    pub fn set(
        &mut self,
        key: &str,
        pod: Option<Pod>,
        lost_nodes: &BTreeSet<String>,
        now: Timestamp,
    ) -> Option<(Id, News)> {
        let earlier_owner = self.owners.remove(key);
        let earlier = earlier_owner.clone().and_then(|owner| self.by_owner.remove(&(owner, key.into())));
        let eviction = pod.as_ref().and_then(|it| it.eviction);
        let Some((owner, mut pod)) = pod.and_then(|mut pod| Some((pod.owner.take()?, pod))) else {
            let (owner, earlier) = earlier_owner.zip(earlier)?;
            // The revision that fixes a leak must not be blamed for the Pods that it replaces.
            let is_outdated = self
                .of(&owner)
                .any(|(_, it)| it.created > earlier.created && it.revision != earlier.revision);
            let is_away =
                matches!(earlier.place, Place::Lost | Place::Leaving) || lost_nodes.contains(&*earlier.node);
            let is_excused = is_outdated || is_away && eviction == Some(Eviction::Unexplained);
            let end = eviction
                .filter(|_| !is_excused)
                .map_or(News::Gone, |it| News::Evicted(it, Box::new(earlier)));
            return Some((owner, end));
        };
        pod.set_node(lost_nodes.contains(&*pod.node));
        pod.continues(earlier.as_ref(), now);
        let is_notable = earlier.iter().chain([&pod]).any(Pod::is_notable);
        self.owners.insert(key.into(), owner.clone());
        self.by_owner.insert((owner.clone(), key.into()), pod);
        Some((owner, if is_notable { News::Notable } else { News::Nothing }))
    }

    /// Notes that a node was lost, or has returned. That is rare, so all Pods are searched.
    pub fn set_node(&mut self, node: &str, is_lost: bool, now: Timestamp) {
        for pod in self.by_owner.values_mut().filter(|it| *it.node == *node) {
            let earlier = pod.clone();
            pod.set_node(is_lost);
            pod.continues(Some(&earlier), now);
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.owners.keys().map(AsRef::as_ref)
    }

    /// Returns since when half of the `wanted` Pods of a workload have been ready, or `None` if they are not.
    pub fn half_ready_since(&self, owner: &Id, wanted: u32) -> Option<Timestamp> {
        let mut times: Vec<_> =
            self.of(owner).filter(|(_, pod)| pod.is_ready).map(|(_, pod)| pod.since).collect();
        times.sort();
        let Some(last) = (wanted.div_ceil(2) as usize).checked_sub(1) else { return Some(Timestamp::MIN) };
        times.get(last).map(|since| since.unwrap_or(Timestamp::MIN))
    }

    /// Returns the Pods of a workload, each with its name.
    pub fn of<'a>(&'a self, owner: &'a Id) -> impl Iterator<Item = (&'a str, &'a Pod)> {
        let own = self
            .by_owner
            .range((owner.clone(), Box::default())..)
            .take_while(move |(key, _)| key.0 == *owner);
        own.map(|((_, key), pod)| (key.split_once('/').map_or(&**key, |it| it.1), pod))
    }
}
