//! The Pods of a cluster, by their workloads.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::pod::Pod;
use crate::workload::Id;

/// The Pods that belong to a Deployment, StatefulSet or DaemonSet. Their keys are `NAMESPACE/NAME`.
#[derive(Debug, Default)]
pub(crate) struct PodIndex {
    by_owner: BTreeMap<(Id, Box<str>), Pod>,
    owners: BTreeMap<Box<str>, Id>,
}

/// What a change of a Pod means for its workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News {
    Nothing,
    /// The Pod was or is [notable](Pod::is_notable).
    Notable,
    /// It was deleted or evicted.
    Gone,
}

impl PodIndex {
    /// Replaces or removes a Pod, and returns its workload.
    pub fn set(&mut self, key: &str, pod: Option<Pod>, now: Timestamp) -> Option<(Id, News)> {
        let earlier_owner = self.owners.remove(key);
        let earlier = earlier_owner.clone().and_then(|owner| self.by_owner.remove(&(owner, key.into())));
        let Some((owner, mut pod)) = pod.and_then(|mut pod| Some((pod.owner.take()?, pod))) else {
            return earlier_owner.map(|owner| (owner, News::Gone));
        };
        pod.continues(earlier.as_ref(), now);
        let is_notable = earlier.iter().chain([&pod]).any(Pod::is_notable);
        self.owners.insert(key.into(), owner.clone());
        self.by_owner.insert((owner.clone(), key.into()), pod);
        Some((owner, if is_notable { News::Notable } else { News::Nothing }))
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.owners.keys().map(AsRef::as_ref)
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
