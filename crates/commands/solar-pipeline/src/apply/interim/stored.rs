//! Reads the Releases and Targets from the management cluster, as far as the account may.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use solar_core::relations::grant;
use solar_core::store::table::IndexKey;
use solar_explain::{Gap, Snapshot};
use solar_fleet::{Raw, Source};

use super::objects::Objects;
use crate::apply::Job;
use crate::apply::other_sets::ByName;
use crate::interim::{self, Revisions};

pub(super) struct Stored<'a> {
    job: &'a Job<'a>,
    pub snapshot: Snapshot,
    pub objects: Objects,
    pub revisions: Revisions,
    /// The Targets, and the Profiles and bindings that are among the `objects`.
    pub selection: ByName,
    /// The kinds that the account may not list, each with the namespace.
    closed: BTreeSet<(&'static str, Arc<str>)>,
}

impl<'a> Stored<'a> {
    pub fn new(job: &'a Job<'a>) -> Self {
        let (snapshot, objects, revisions, selection) = Default::default();
        Self { job, snapshot, objects, revisions, selection, closed: BTreeSet::new() }
    }

    async fn read(&mut self, namespaces: &BTreeSet<Arc<str>>, kinds: &[&'static str]) -> Result<(), String> {
        let (job, this) = (self.job, RefCell::new(self));
        let keep = |kind, raw: &Raw| {
            let mut this = this.borrow_mut();
            solar_fleet::store(&mut this.snapshot, kind, raw);
            this.objects.set(kind, raw.name(), Some(raw));
            if kind == "ReleaseRevision" {
                this.revisions.extend(raw.parse().map(|it| (raw.name(), interim::content_of(&it))));
            }
            let is_written = match kind {
                "Profile" => this.objects.profiles.contains_key(&raw.name()),
                "ReleaseBinding" => this.objects.bindings.contains_key(&raw.name()),
                _ => kind == "Target",
            };
            if is_written {
                this.selection.extend(serde_json::from_str(raw.json()).map(|it| ((kind, raw.name()), it)));
            }
        };
        for namespace in namespaces {
            let source = Source::new(job.client.clone(), Some(namespace));
            source.list(kinds, &keep).await;
            for (query, answer) in &source.into_snapshot().answers {
                if matches!(answer, Err(Gap::Forbidden(_))) {
                    this.borrow_mut().closed.insert((query.kind, namespace.clone()));
                }
                if let Some(gap) =
                    answer.as_ref().err().filter(|it| !matches!(it, Gap::Forbidden(_) | Gap::Undefined))
                {
                    return Err(format!(
                        "cannot tell what the changed Targets would run: {}",
                        gap.describe(query.kind)
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns whether the account may not list the Targets in one of its `homes`, or those of a binding.
    pub fn lacks_targets(&self, homes: &BTreeSet<Arc<str>>) -> bool {
        let bindings = &self.snapshot.cache.release_bindings;
        let mut closed = self.closed.iter().filter(|(kind, _)| *kind == "Target");
        closed.any(|(_, it)| homes.contains(it) || bindings.count(&IndexKey::Into(it.clone())) > 0)
    }

    /// Returns whether the account may not list the Releases of some team that uses its Targets.
    pub fn lacks_releases(&self) -> bool {
        self.closed.iter().any(|(kind, _)| *kind == "Release")
    }

    /// Reads the Releases in the `namespaces`, and those of the teams that use their Targets. Returns the namespaces of both.
    pub async fn read_releases(
        &mut self,
        mut namespaces: BTreeSet<Arc<str>>,
    ) -> Result<BTreeSet<Arc<str>>, String> {
        self.read(&namespaces, &["ReferenceGrant"]).await?;
        for namespace in namespaces.clone() {
            for kind in ["Profile", "ReleaseBinding"] {
                namespaces.extend(grant::selecting(&self.snapshot.cache, kind, &namespace));
            }
        }
        self.read(&namespaces, &["Release"]).await?;
        Ok(namespaces)
    }

    /// Reads which Targets the Releases in the `namespaces` are bound to, and what those run.
    pub async fn read_targets(&mut self, namespaces: &BTreeSet<Arc<str>>) -> Result<(), String> {
        self.read(namespaces, &["ReleaseBinding"]).await?;
        // The Releases of a team are bound to the Targets of other namespaces.
        let others: BTreeSet<_> = (self.snapshot.cache.release_bindings.keys())
            .filter_map(
                |key| if let IndexKey::Into(namespace) = key { Some(namespace.clone()) } else { None },
            )
            .filter(|it| !namespaces.contains(it))
            .collect();
        self.read(&others, &["ReferenceGrant", "Target"]).await?;
        self.read(namespaces, &["Profile", "ReleaseRevision", "RenderTask", "Target"]).await
    }
}
