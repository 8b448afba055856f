//! What may be wrong in a manifest, although it changes no workload.

use solar_core::profile;
use solar_core::rollout::Stages;
use solar_explain::{Object, escape};

use super::{Installations, Manifest, TargetOutcome, World};

/// A sentence about a manifest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mistake {
    /// No Registry serves the chart of a Release, so its Targets hold it.
    Unserved(String),
    Other(String),
}

impl Mistake {
    pub(crate) fn into_sentence(self) -> String {
        let (Self::Unserved(sentence) | Self::Other(sentence)) = self;
        sentence
    }
}

impl World {
    /// Returns what may be a mistake in a manifest, although it changes no workload.
    pub(crate) fn mistakes(&self, manifest: &Manifest, outcome: &Installations) -> Vec<Mistake> {
        let selector = solar_explain::releases::empty_selector(self.cache(), manifest.kind, &manifest.name);
        let others = selector.into_iter().chain(self.dangling(manifest)).map(Mistake::Other);
        others.chain(self.misses(manifest, outcome)).collect()
    }

    /// Returns a sentence for each reference of a Profile or a binding that leads to no object. Files may lack an object that
    /// the cluster has, so this needs a cluster.
    fn dangling(&self, manifest @ Manifest { kind, name, .. }: &Manifest) -> Vec<String> {
        let references: &[_] = match *kind {
            _ if !self.installed.is_recorded() => &[],
            "Profile" => &[("releaseRef", "Release")],
            "ReleaseBinding" => &[("releaseRef", "Release"), ("targetRef", "Target")],
            "RegistryBinding" => &[("registryRef", "Registry"), ("targetRef", "Target")],
            _ => &[],
        };
        let sentence = |&(field, other): &(&str, &'static str)| {
            let missing =
                manifest.referred(field).filter(|it| !self.snapshot.has(&Object::new(other, it)))?;
            Some(escape::line(&format!(
                "{kind} {name}: {other} {missing} does not exist: create it, or correct spec.{field}"
            )))
        };
        references.iter().filter_map(sentence).collect()
    }

    /// Returns why a manifest reaches fewer Targets or stages than it seems to.
    fn misses(&self, manifest: &Manifest, outcome: &Installations) -> Vec<Mistake> {
        let Manifest { kind, name, .. } = manifest;
        if *kind == "Profile" {
            let stuck = self.snapshot.cache.profiles.get(name).filter(|profile| !profile::unbinds(profile));
            let ready =
                stuck.and_then(|it| it.status.get().conditions.into_iter().find(|it| it.type_ == "Ready"));
            return ready
                .iter()
                .map(|ready| Mistake::Other(format!("Profile {name}: {}", ready.message)))
                .collect();
        }
        let Some(release) = outcome.releases.get(name).filter(|_| *kind == "Release") else {
            return Vec::new();
        };
        let cached = self.snapshot.cache.releases.get(name);
        if let Some(problem) = cached.and_then(|it| crate::shorthand::mistake(&self.snapshot.cache, it)) {
            return vec![Mistake::Other(format!("Release {name}: {problem}"))];
        }
        let chart = release.spec.chart.as_ref();
        if let Some(problem) = chart.and_then(|it| crate::shorthand::unserved(&self.snapshot.cache, name, it))
        {
            return vec![Mistake::Unserved(problem)];
        }
        let accepts = |it: &&TargetOutcome| it.wanted.iter().any(|it| it.release == *name);
        let labels: Vec<_> = outcome.targets.values().filter(accepts).map(|it| &it.target.labels).collect();
        if labels.is_empty() {
            return vec![Mistake::Other(format!(
                "no Target would install Release {name}: check its spec.targetSelector or its bindings, and the labels of the Targets"
            ))];
        }
        let Some(Ok(stages)) = release.spec.rollout.as_ref().map(Stages::parse) else { return Vec::new() };
        stages
            .empty(labels.into_iter())
            .into_iter()
            .map(|stage| {
                format!(
                    "stage {stage} of Release {name} has no Target. A rollout skips such a stage, but stalls if it has lost \
                     its Targets or has minTargets above 0, which `defaults: Safe` gives to a stage with a selector"
                )
            })
            .map(Mistake::Other)
            .collect()
    }
}
