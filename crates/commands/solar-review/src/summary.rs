//! Groups the Targets by what happens to their objects.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use serde::Serialize;
use solar_core::reporting::wording::counted;
use solar_explain::escape;

use crate::configuration::Changed;
use crate::shared::Shared;
use crate::{Effect, Faults, Job, ObjectChange, Stage};

/// Why a workload beyond the limit is not rendered.
pub(crate) const LEFT_OUT: &str = "--sample leaves it out: raise that limit, or remove it";

/// How the objects of a workload differ.
#[derive(Clone, Debug, Default)]
pub(crate) struct Comparison {
    /// The name and version of the chart before and afterwards.
    pub charts: [Option<String>; 2],
    pub objects: Vec<ObjectChange>,
    pub faults: Faults,
    pub changed: Vec<Changed>,
    /// A sentence for each changed ConfigMap and Secret whose Pods do not restart.
    pub untried: BTreeSet<String>,
    pub random: BTreeSet<String>,
    pub unseen: BTreeSet<&'static str>,
    pub has_secret: bool,
}

/// What is known about a job.
#[derive(Clone, Debug)]
pub(crate) enum JobResult {
    Compared(Box<Comparison>),
    /// It would fail on a cluster, or this run has failed.
    Error(String),
    /// Its objects are not known.
    Unknown(String),
    /// It lies beyond the limit of `--sample`.
    LeftOut,
}

impl JobResult {
    pub fn creates_objects(&self) -> bool {
        matches!(self, Self::Compared(it) if it.objects.iter().any(ObjectChange::is_new_claim))
    }

    pub fn changed(&self) -> &[Changed] {
        if let Self::Compared(it) = self { &it.changed } else { &[] }
    }

    /// Returns what must be equal for two jobs to be shown together.
    fn likeness(&self) -> impl Eq + Hash {
        let (comparison, why) = match self {
            Self::Compared(it) => (Some(it), None),
            Self::Error(why) | Self::Unknown(why) => (None, Some(why)),
            Self::LeftOut => (None, None),
        };
        let comparison = comparison.map(|it| {
            (&it.charts, &it.faults.errors, it.objects.iter().map(ObjectChange::likeness).collect::<Vec<_>>())
        });
        (std::mem::discriminant(self), why, comparison)
    }
}

/// Jobs of one workload with one finding.
pub(crate) struct Part<'a> {
    /// Never empty.
    pub jobs: Vec<&'a Job>,
    pub finding: JobResult,
}

impl Part<'_> {
    fn likeness(&self) -> impl Eq + Hash {
        let Job { release, workload, .. } = self.jobs[0];
        (release, workload, self.finding.likeness())
    }
}

/// Parts of which no two are alike, in the order of their arrival.
#[derive(Default)]
pub(crate) struct Joined<'a> {
    pub parts: Vec<Part<'a>>,
    /// Their positions by the hash of their likeness, because each Target may have a part of its own.
    positions: BTreeMap<u64, Vec<usize>>,
}

impl<'a> Joined<'a> {
    pub fn add(&mut self, part: Part<'a>) {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(part.likeness());
        let similar = self.positions.entry(hash).or_default();
        let Some(position) = similar.iter().copied().find(|at| self.parts[*at].likeness() == part.likeness())
        else {
            similar.push(self.parts.len());
            return self.parts.push(part);
        };
        let alike = &mut self.parts[position];
        alike.jobs.extend(part.jobs);
        if let (JobResult::Compared(own), JobResult::Compared(other)) = (&mut alike.finding, part.finding) {
            own.faults.warnings.extend(other.faults.warnings);
            own.faults.doubts.extend(other.faults.doubts);
            own.untried.extend(other.untried);
            own.random.extend(other.random);
            own.unseen.extend(other.unseen);
            own.has_secret |= other.has_secret;
        }
    }
}

/// How many Targets of a group get the change in one stage.
#[derive(Clone, Debug, Serialize)]
pub struct InStage {
    #[serde(flatten)]
    pub(crate) stage: Stage,
    pub(crate) targets: usize,
}

/// The Targets on which a workload changes in the same way.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// Its Release.
    pub release: String,
    /// Its unique name.
    pub workload: String,
    /// The Targets.
    pub targets: Vec<String>,
    /// For how many of them the objects were rendered: for all, or for none if `--sample` leaves them out.
    pub rendered: usize,
    pub(crate) stages: Vec<InStage>,
    /// The name and version of its chart before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart_before: Option<String>,
    /// The same afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart_after: Option<String>,
    /// The objects that change, or `None` if they are not known.
    pub objects: Option<Vec<ObjectChange>>,
    /// Why it would fail on a cluster, or why this run has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Why else its objects are not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// What Flux or the API server would refuse in its objects.
    #[serde(skip_serializing_if = "Faults::is_empty")]
    pub faults: Faults,
    /// The fields that its chart fills at random.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub random: BTreeSet<String>,
    /// What cannot be seen without a cluster.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unseen: BTreeSet<&'static str>,
    #[serde(skip)]
    untried: BTreeSet<String>,
    #[serde(skip)]
    has_secret: bool,
}

impl Group {
    fn of(Part { jobs, finding }: Part<'_>) -> Self {
        let mut stages: BTreeMap<&Stage, usize> = BTreeMap::new();
        for stage in jobs.iter().filter_map(|it| it.stage.as_ref()) {
            *stages.entry(stage).or_default() += 1;
        }
        let targets: BTreeSet<_> = jobs.iter().map(|it| it.target.clone()).collect();
        let group = Self {
            release: jobs[0].release.clone(),
            workload: jobs[0].workload.clone(),
            targets: targets.into_iter().collect(),
            rendered: jobs.len(),
            stages: stages
                .into_iter()
                .map(|(stage, targets)| InStage { stage: stage.clone(), targets })
                .collect(),
            ..Self::default()
        };
        match finding {
            JobResult::Error(why) => Self { error: Some(why), ..group },
            JobResult::Unknown(why) => Self { doubt: Some(why), ..group },
            JobResult::LeftOut => Self { doubt: Some(LEFT_OUT.to_owned()), rendered: 0, ..group },
            JobResult::Compared(it) => Self {
                // Without stages, no Target would try the change before the others anyway.
                untried: if group.stages.is_empty() { BTreeSet::new() } else { all_untried(&it) },
                chart_before: it.charts[0].clone(),
                chart_after: it.charts[1].clone(),
                objects: Some(it.objects),
                faults: it.faults,
                random: it.random,
                unseen: it.unseen,
                has_secret: it.has_secret,
                ..group
            },
        }
    }

    /// Returns the Release and its Targets, for a sentence.
    fn subject(&self) -> String {
        subject(&self.release, &self.targets[0], self.targets.len())
    }

    /// Returns whether its objects were asked for, and are not known.
    fn has_failed(&self) -> bool {
        self.objects.is_none() && self.rendered > 0
    }

    fn may_change(&self) -> bool {
        self.has_failed() || self.objects.as_ref().is_some_and(|objects| !objects.is_empty())
    }
}

/// Adds a sentence for each changed Secret without a reader. Those that other workloads may read have left `changed` by now.
fn all_untried(Comparison { changed, untried, .. }: &Comparison) -> BTreeSet<String> {
    let secrets = changed.iter().filter(|it| it.key.is_secret() && !it.entries.is_empty());
    let unread = secrets.filter_map(|it| it.unread("A wrong password would pass all stages"));
    untried.iter().cloned().chain(unread).collect()
}

fn subject(release: &str, first_target: &str, targets: usize) -> String {
    match targets {
        1 => format!("Release {release} on {first_target}"),
        _ => format!("Release {release} on {}, such as {first_target}", counted(targets, "Target")),
    }
}

/// The objects that a change affects.
#[derive(Clone, Debug, Default)]
pub struct Review {
    /// The groups of all workloads.
    pub groups: Vec<Group>,
    shared: Shared,
}

/// Marks each object that an earlier one of the `groups` creates with the same content.
fn mark_repeated(groups: &mut [Group]) {
    let mut shown = BTreeSet::new();
    for Group { release, objects, .. } in groups {
        let created = objects.iter_mut().flatten().filter(|it| it.action == Effect::Create);
        for ObjectChange { diff, is_repeated, .. } in created {
            *is_repeated = !shown.insert((&*release, &*diff));
        }
    }
}

impl Review {
    pub(crate) fn of(parts: Vec<Part<'_>>, shared: Shared) -> Self {
        let mut groups: Vec<_> = parts.into_iter().map(Group::of).collect();
        mark_repeated(&mut groups);
        Self { groups, shared }
    }

    /// Returns whether the values of `release` may end up in a Secret.
    pub fn may_have_secrets(&self, release: &str) -> bool {
        self.groups.iter().any(|it| it.release == release && (it.has_secret || it.objects.is_none()))
    }

    /// Returns a sentence for each group that would fail, or for which this run has failed, and for objects with two owners.
    pub fn errors(&self) -> Vec<String> {
        let error = |it: &Group| Some(format!("{}: {}", it.subject(), it.error.as_ref()?));
        let faults = self.once_for_each_release(|it| it.faults.errors.clone());
        self.groups
            .iter()
            .filter_map(error)
            .chain(faults)
            .chain(self.shared.errors.values().cloned())
            .collect()
    }

    /// Returns a sentence for each fault that is uncertain, or older than the change.
    pub fn warnings(&self) -> Vec<String> {
        self.once_for_each_release(|it| &it.faults.warnings - &it.faults.doubts)
    }

    /// Returns a sentence for each object that an upgrade deletes.
    pub fn deletions(&self) -> Vec<String> {
        self.once_for_each_release(|group| {
            let upgraded = group.objects.iter().flatten().filter(|_| group.chart_after.is_some());
            upgraded
                .filter(|it| it.action == Effect::Delete)
                .map(|it| format!("{} is deleted", it.title()))
                .collect()
        })
    }

    /// Returns the `statements` of all groups, each with its Release and all its Targets.
    fn once_for_each_release(&self, statements: fn(&Group) -> BTreeSet<String>) -> Vec<String> {
        let mut all = BTreeMap::new();
        for group in &self.groups {
            for text in statements(group) {
                all.entry((&group.release, text)).or_insert((&group.targets[0], 0)).1 += group.targets.len();
            }
        }
        all.into_iter()
            .map(|((release, text), (first, count))| format!("{}: {text}", subject(release, first, count)))
            .collect()
    }

    /// Returns whether a change is dangerous, or whether objects are not known, so that it may be.
    pub fn may_be_dangerous(&self) -> bool {
        !self.dangers().is_empty() || self.groups.iter().any(Group::has_failed)
    }

    /// Returns whether a first stage proves nothing, or whether its objects are not known, so that it may prove nothing.
    pub fn may_have_idle_canary(&self) -> bool {
        let is_first = |group: &Group| group.stages.first().is_some_and(|it| it.stage.is_first);
        !self.idle_canaries().is_empty() || self.groups.iter().any(|it| it.has_failed() && is_first(it))
    }

    /// Returns a sentence for each other group whose objects are not known, for each probable fault, and for each new object that
    /// the cluster may have already.
    pub fn doubts(&self) -> Vec<String> {
        let doubt = |it: &Group| Some(format!("{} is not rendered: {}", it.subject(), it.doubt.as_ref()?));
        let faults = self.once_for_each_release(|it| it.faults.doubts.clone());
        self.groups
            .iter()
            .filter_map(doubt)
            .chain(faults)
            .chain(self.shared.doubts.values().cloned())
            .collect()
    }

    /// Returns a sentence for each dangerous change.
    pub fn dangers(&self) -> Vec<String> {
        self.once_for_each_release(|group| {
            let sentence = |object: &ObjectChange| {
                let (what, verb) = (object.title(), crate::text::verb(object.action));
                Some(format!("{what} is {verb}: {}", object.danger.as_ref()?))
            };
            group.objects.iter().flatten().filter_map(sentence).collect()
        })
    }

    /// Returns a sentence for each Release whose objects change in later stages, but not in the first one, and for
    /// configuration that no Pod tries.
    pub fn idle_canaries(&self) -> Vec<String> {
        let mut earliest: BTreeMap<&str, &Stage> = BTreeMap::new();
        for group in self.groups.iter().filter(|it| it.may_change()) {
            if let Some(InStage { stage, .. }) = group.stages.first() {
                earliest.entry(&group.release).and_modify(|it| *it = stage.min(it)).or_insert(stage);
            }
        }
        let sentence = |(release, stage): (&str, &Stage)| {
            format!(
                "Release {release} changes no object in its first stage, so that stage proves nothing. The first objects \
                 change in stage {}, {}",
                stage.number, stage.name
            )
        };
        let idle = earliest.into_iter().filter(|(_, stage)| !stage.is_first).map(sentence);
        let untried = self.once_for_each_release(|it| it.untried.clone());
        idle.chain(untried.iter().map(|it| escape::line(it))).collect()
    }
}
