//! All writes of a run: their check, their record, and their order.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use serde_json::Value;
use solar_core::reporting::wording::counted;
use solar_explain::Snapshot;
use solar_fleet::Raw;

use super::api::{Mode, WIDTH};
use super::manifest::{Manifest, is_crd, rank};
use super::step::{self, Action, Step};
use super::survey::{Leftover, Survey, is_being_pruned, is_terminating};
use super::{Job, Line, history, write};
use crate::effect::{self, Edit};
use crate::record::{Change, Key, Progress, Record};
use crate::stamp::Stamp;

struct Item<'a> {
    manifest: &'a Manifest,
    stored: Option<&'a Value>,
    step: Step,
}

/// What a run has to do.
pub(super) struct Work<'a> {
    job: &'a Job<'a>,
    items: Vec<Item<'a>>,
    leftovers: &'a [Leftover],
}

/// Finds the mistakes that the API server accepts, but `plan` and the controller do not.
fn check_meaning(key: &Key, object: &Value) -> Result<(), String> {
    let Some(kind) = solar_build::check::EDITABLE.into_iter().find(|it| Some(*it) == key.own_kind()) else {
        return Ok(());
    };
    let (name, mut snapshot) = (key.object_name(), Snapshot::default());
    solar_fleet::store(
        &mut snapshot,
        kind,
        &Raw::from_json(&object.to_string()).map_err(|error| error.to_string())?,
    );
    match snapshot.cache.unreadable.get(kind, &name) {
        Some(unreadable) => Err(unreadable.cause.clone()),
        None if kind == "Release" => solar_build::check::checked_release(&name, object).map(drop),
        None => Ok(()),
    }
}

impl<'a> Work<'a> {
    /// Decides and checks all writes. Only objects that are written can fail this.
    pub async fn checked(
        job: &'a Job<'a>,
        manifests: &'a [Manifest],
        survey: &'a Survey,
    ) -> Result<Self, Vec<String>> {
        let (mut work, mut errors) = (
            Self { job, items: Vec::new(), leftovers: &survey.leftovers },
            super::pruning::mistakes(job, manifests, survey),
        );
        for manifest in manifests {
            let stored = survey.stored.get(&manifest.key);
            match step::decide(manifest, stored, job.set, job.flags) {
                Ok(step) => work.items.push(Item { manifest, stored, step }),
                Err(why) => errors.push(manifest.error(why)),
            }
        }
        let writes = stream::iter(&work.items).map(|it| work.check(it)).buffered(WIDTH);
        let prunes =
            stream::iter(work.leftovers).map(|it| write::prune(job, it, Mode::DryRun)).buffered(WIDTH);
        // A lost connection would otherwise cost a timeout for each object.
        let failures =
            writes.chain(prunes).filter_map(|it| std::future::ready(it.err())).take(super::MAX_ERRORS + 1);
        errors.extend(failures.collect::<Vec<_>>().await);
        if errors.is_empty() && !job.flags.allow_move {
            errors.extend(super::moves::refusal(job.client, &work.edits()).await);
        }
        // One mistake stops the whole run, because half a commit was never reviewed.
        if errors.is_empty() { Ok(work) } else { Err(errors) }
    }

    /// Returns the objects that are written or pruned.
    fn edits(&self) -> Vec<Edit<'_>> {
        let written = self.items.iter().filter(|it| it.step.after.is_some());
        let written = written.map(|it| Edit {
            key: &it.manifest.key,
            before: it.stored,
            after: it.step.after.as_ref(),
        });
        let pruned =
            self.leftovers.iter().map(|it| Edit { key: &it.key, before: Some(&it.object), after: None });
        written.chain(pruned).collect()
    }

    fn new_namespace(&self, name: &str) -> Option<&Item<'a>> {
        let mut first = self.items.iter().take_while(|it| rank(&it.manifest.key) == 0);
        first.find(|it| {
            it.stored.is_none() && it.manifest.key.is_core("Namespace") && it.manifest.key.name == name
        })
    }

    /// Returns whether the namespace of the record is yet to be created.
    pub fn creates_home(&self) -> bool {
        self.new_namespace(&self.job.set.namespace).is_some()
    }

    /// Creates that namespace, which has to come before the lock.
    pub async fn create_home(&self) -> Result<(), String> {
        let Some(Item { manifest, step, .. }) = self.new_namespace(&self.job.set.namespace) else {
            return Ok(());
        };
        write::apply(self.job, manifest, None, step, Mode::Real).await
    }

    /// Returns whether this run first writes the CRD or the role that the server would judge `manifest` by.
    fn awaits_definition(&self, Manifest { key, resource, object, .. }: &Manifest) -> bool {
        let (crd, role) = (format!("{}.{}", resource.plural, key.group), &object.value["roleRef"]);
        let earlier = self.items.iter().take_while(|it| it.manifest.key.own_kind().is_none());
        let mut written = earlier.filter(|it| it.step.action <= Action::Update).map(|it| &it.manifest.key);
        resource.is_new
            || written.any(|it| {
                is_crd(it) && it.name == crd || role["kind"] == *it.kind && role["name"] == *it.name
            })
    }

    async fn check(&self, Item { manifest, stored, step }: &Item<'_>) -> Result<(), String> {
        let Some(after) = &step.after else { return Ok(()) };
        if self.awaits_definition(manifest) {
            // A dry run would fail on every repetition.
        } else if self.new_namespace(&manifest.key.namespace).is_some() {
            write::check_in(
                self.job,
                manifest,
                if self.creates_home() { "default" } else { &self.job.set.namespace },
            )
            .await?;
        } else {
            write::apply(self.job, manifest, *stored, step, Mode::DryRun).await?;
        }
        match step.action {
            Action::Create | Action::Update => {
                check_meaning(&manifest.key, after).map_err(|why| manifest.error(why))
            }
            Action::Adopt | Action::Keep => Ok(()),
        }
    }

    /// Returns whether no object is written or pruned.
    pub fn is_empty(&self) -> bool {
        self.leftovers.is_empty() && self.items.iter().all(|it| it.step.after.is_none())
    }

    /// Returns what `wait` has to follow.
    pub async fn changes(&self, record: &Record) -> Result<Vec<Change>, String> {
        // The first run only takes over what runs. Later, an adoption is the commit of an object that was tried by hand.
        let follows_adoptions = record.runs.iter().any(|it| it.progress == Progress::Finished);
        let written =
            self.items.iter().filter_map(|Item { manifest: Manifest { key, .. }, stored, step }| {
                let before = stored.filter(|it| !is_being_pruned(record, key, it));
                let after = step.after.as_ref().or(*stored);
                (before.is_none()
                    || step.action == Action::Update
                    || step.action == Action::Adopt && follows_adoptions)
                    .then_some(Edit { key, before, after })
            });
        let pruned =
            self.leftovers.iter().map(|it| Edit { key: &it.key, before: Some(&it.object), after: None });
        let edits: Vec<_> = written.chain(pruned).collect();
        let effects = effect::of(self.job.client, &edits).await?;
        let change = |(Edit { key, before, after }, effect): (Edit<'_>, _)| {
            let hash =
                |object| history::public(key, Stamp::of(object).map(|it| it.manifest).unwrap_or_default());
            Change { key: key.clone(), before: before.map(hash), after: after.map(hash), effect }
        };
        Ok(edits.into_iter().zip(effects).map(change).collect())
    }

    /// Warns of each object that will not be as git has it, or that loses what was applied by hand.
    pub fn warn(&self, record: &Record) {
        let warn = |text| (self.job.say)(Line::Warning(text));
        let by_hand = record.runs.iter().rev().take_while(|it| self.job.flags.prune && record.is_by_hand(it));
        let by_hand: BTreeSet<_> = by_hand.flat_map(|it| &it.changes).map(|it| &it.key).collect();
        for Item { manifest: Manifest { key, .. }, stored, step } in &self.items {
            if !step.differing.is_empty() {
                let fields = step.differing.join(", ");
                warn(format!(
                    "{key} differs from git in {fields}: commit that, or take it back with --overwrite"
                ));
            }
            if stored.is_some_and(is_terminating) {
                warn(format!(
                    "{key} is being deleted, although the files have it: repeat this command as soon as it is gone"
                ));
            }
            if step.action == Action::Update && by_hand.contains(key) {
                warn(format!("{key} was last applied by hand, and these files replace that"));
            }
        }
    }

    /// Writes the objects, and then prunes. Objects of one rank go together, and the first error stops all.
    pub async fn carry_out(&self) -> Result<(), String> {
        let job = self.job;
        for group in self.items.chunk_by(|a, b| rank(&a.manifest.key) == rank(&b.manifest.key)) {
            let writes = group.iter().map(|it| async move {
                write::apply(job, it.manifest, it.stored, &it.step, Mode::Real).await.map(|()| it)
            });
            let mut writes = stream::iter(writes).buffered(WIDTH);
            while let Some(item) = writes.next().await {
                self.report(item?);
            }
        }
        // Pruning comes last, so that no object goes before its replacement exists.
        for group in self.leftovers.chunk_by(|a, b| rank(&a.key) == rank(&b.key)) {
            let prunes = group
                .iter()
                .map(|it| async move { write::prune(job, it, Mode::Real).await.map(|()| &it.key) });
            let mut prunes = stream::iter(prunes).buffered(WIDTH);
            while let Some(key) = prunes.next().await {
                (job.say)(Line::Result(format!("{} pruned", key?)));
            }
        }
        Ok(())
    }

    /// Prints what [`Self::carry_out`] would print.
    pub fn rehearse(&self) {
        self.items.iter().for_each(|it| self.report(it));
        self.leftovers.iter().for_each(|it| (self.job.say)(Line::Result(format!("{} pruned", it.key))));
    }

    fn report(&self, Item { manifest, step, .. }: &Item<'_>) {
        if step.action != Action::Keep {
            (self.job.say)(Line::Result(format!("{} {}", manifest.key, word(step.action))));
        }
        for field in &step.overwritten {
            (self.job.say)(Line::Result(format!("  {field} was changed outside git, and is overwritten")));
        }
    }

    /// Counts the objects by what happens to them.
    pub fn summary(&self) -> String {
        let mut counts = BTreeMap::<_, usize>::new();
        for item in &self.items {
            *counts.entry(item.step.action).or_default() += 1;
        }
        let all = counts
            .into_iter()
            .map(|(action, count)| (count, word(action)))
            .chain([(self.leftovers.len(), "pruned")]);
        let parts: Vec<_> =
            all.filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        if parts.is_empty() { counted(0, "object") } else { parts.join(", ") }
    }
}

fn word(action: Action) -> &'static str {
    match action {
        Action::Create => "created",
        Action::Update => "changed",
        Action::Adopt => "adopted",
        Action::Keep => "unchanged",
    }
}
