//! The runs of a commit, and what later runs have done to its changes.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use solar_core::naming::object::ObjectName;

use super::Which;
use super::checkout::{fetch_later, has_edits_of, is_reset_to, reverter};
use super::report::WaitState;
use crate::effect::{Effect, Leaves};
use crate::git::short;
use crate::record::{Key, Progress, Record, Run, Set};
use solar_rollout::version::ChartVersion;

/// What the cluster should store of an object.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Expected {
    #[default]
    Any,
    Manifest(String),
    Gone,
}

/// A changed object.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Followed {
    pub expected: Expected,
    /// It includes the effects of later runs.
    pub effect: Effect,
    /// Values from before the commit.
    pub earlier: Leaves,
    /// The title of the last later run that has changed it.
    pub later: Option<String>,
    /// What the record alone says against a success.
    pub verdict: WaitState,
}

/// All that is followed.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Subject {
    pub title: String,
    /// The set, as `NAMESPACE/NAME`.
    pub set: String,
    pub commit: Option<String>,
    /// When its first run began.
    pub time: Option<Timestamp>,
    /// The namespaces in which the set has objects of the controller.
    pub namespaces: BTreeSet<String>,
    pub objects: BTreeMap<Key, Followed>,
    /// What the record alone says against a success.
    pub verdict: WaitState,
    pub notes: Vec<String>,
    /// Whether the user has named the Releases, instead of a commit or a run.
    pub is_named: bool,
    /// The version of their chart that the named Releases must have.
    pub chart_version: Option<ChartVersion>,
}

/// What git knows about the commit.
#[derive(Debug, Default)]
struct Ancestry {
    commit: Option<String>,
    /// Whether the checkout has the uncommitted changes of the commit's last run.
    has_edits: bool,
    /// Whether the branch was reset to it, while the set has a later commit.
    is_reset: bool,
    /// The last commit of the set, if that has taken back all its files.
    reverter: Option<String>,
    /// The commits in the record that contain it.
    within: BTreeSet<String>,
}

impl Ancestry {
    fn is_in(&self, other: Option<&String>) -> bool {
        other.is_some_and(|it| self.commit.as_ref() == Some(it) || self.within.contains(it))
    }

    async fn of(record: &Record, which: &Which) -> Result<Self, String> {
        let Which::Commit { revision, checkout } = which else {
            let run =
                record.runs.iter().find(|it| matches!(which, Which::Run(number) if it.number == *number));
            return Ok(Self {
                commit: run.filter(|it| !it.is_dirty).and_then(|it| it.commit.clone()),
                ..Self::default()
            });
        };
        let recorded: BTreeSet<_> =
            record.runs.iter().flat_map(|it| [&it.commit, &it.base]).flatten().collect();
        if let Some(checkout) = checkout
            && let Some(commit) = checkout.resolve(revision).await?
        {
            let is_finished = |it: &Run| {
                it.commit.as_ref() == Some(&commit)
                    && !it.is_dirty
                    && !record.is_by_hand(it)
                    && it.progress == Progress::Finished
            };
            let (needs_others, mut within) = (!record.runs.iter().any(is_finished), BTreeSet::new());
            fetch_later(checkout, record).await?;
            for other in recorded.into_iter().filter(|_| needs_others) {
                within
                    .extend((checkout.contains(other, &commit).await? == Some(true)).then(|| other.clone()));
            }
            let last = record.runs.iter().rfind(|it| it.commit.as_ref() == Some(&commit));
            let has_edits = match last.filter(|it| it.is_dirty) {
                Some(run) => has_edits_of(checkout, run).await?,
                None => false,
            };
            let is_reset = is_reset_to(checkout, record, &commit).await?;
            let reverter = reverter(checkout, record, &commit).await?;
            return Ok(Self { commit: Some(commit), has_edits, is_reset, reverter, within });
        }
        let mut found = recorded.into_iter().filter(|it| revision.len() >= 4 && it.starts_with(revision));
        match (found.next(), found.next()) {
            (_, Some(_)) => Err(format!("several commits begin with `{revision}`: give more digits")),
            (one, None) => Ok(Self { commit: Some(one.unwrap_or(revision).clone()), ..Self::default() }),
        }
    }
}

fn title(run: &Run) -> String {
    match run.commit.as_deref().filter(|_| !run.is_dirty) {
        Some(commit) => format!("commit {}", short(commit)),
        None => format!("run {}", run.number),
    }
}

/// Returns the runs that have brought the commit, or why there is none.
fn choose<'a>(record: &'a Record, git: &Ancestry) -> Result<Vec<&'a Run>, &'static str> {
    let (runs, is_guarded) = (record.runs.iter(), record.commit().is_some());
    let same = runs.clone().filter(|it| it.commit == git.commit);
    if let Some(dirty) = same.clone().next_back().filter(|it| it.is_dirty && (git.has_edits || !is_guarded)) {
        return Ok(vec![dirty]);
    }
    let mut own: Vec<_> = same.filter(|it| !it.is_dirty).collect();
    let mut others = runs.filter(|it| !it.is_dirty && (it.prunes || !is_guarded));
    if own.is_empty() {
        let first = others.clone().find(|it| git.is_in(it.commit.as_ref()) || git.is_in(it.base.as_ref()));
        let first =
            first.ok_or("run `apply` first, or fetch the whole history if a later commit was applied")?;
        if git.is_in(first.base.as_ref()) {
            return Err("it is older than the recorded runs, so name the Releases to follow");
        }
        own.push(first);
    } else if own.iter().all(|it| record.is_by_hand(it)) {
        // A run by hand may have had only some of the files.
        own.extend(others.clone().find(|it| git.is_in(it.commit.as_ref()) && !git.is_in(it.base.as_ref())));
    }
    if let Some(begun) = own.last().filter(|it| it.progress == Progress::Begun).map(|it| it.number) {
        let contains_it = |it: &Run| git.is_in(it.commit.as_ref()) || git.is_in(it.base.as_ref());
        own.extend(
            others.find(|it| it.number > begun && it.progress == Progress::Finished && contains_it(it)),
        );
    }
    Ok(own)
}

fn changes(record: &Record, own: &[&Run]) -> BTreeMap<Key, Followed> {
    let (mut objects, mut ends, mut reverted) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    for (run, change) in record.runs.iter().flat_map(|run| run.changes.iter().map(move |it| (run, it))) {
        let (key, now, is_own) = (&change.key, &change.after, own.iter().any(|it| it.number == run.number));
        // A run that finishes the work of the commit may also take it back.
        let is_own = is_own && (run.commit == own[0].commit || !ends.contains_key(key));
        if is_own {
            ends.entry(key).or_insert((&change.before, now)).1 = now;
        }
        let Some(&(before, after)) = ends.get(key) else { continue };
        let (effect, earlier) = (change.effect.clone(), change.effect.earlier.clone());
        let followed =
            objects.entry(key.clone()).or_insert(Followed { effect, earlier, ..Followed::default() });
        followed.effect.extend(change.effect.clone());
        followed.expected = now.clone().map_or(Expected::Gone, Expected::Manifest);
        let by = title(run);
        followed.verdict = match (after, now) {
            _ if is_own => WaitState::Done,
            _ if run.progress == Progress::Begun => unfinished(run),
            _ if now == after => WaitState::Done,
            // A further edit does not bring a reverted change back.
            _ if reverted.contains(key) => followed.verdict.clone(),
            (None, _) => WaitState::Failed(format!("Its removal is reverted by {by}")),
            _ if now == before => WaitState::Failed(format!("Its change is reverted by {by}")),
            (_, None) => WaitState::Failed(format!("It is pruned by {by}")),
            _ if record.is_by_hand(run) && !own.iter().all(|it| record.is_by_hand(it)) => WaitState::Failed(
                format!("It has content that {by} has applied by hand: merge that, or repeat the pipeline"),
            ),
            _ => WaitState::Done,
        };
        if is_own || now == after {
            reverted.remove(key);
        } else if now == before && run.progress == Progress::Finished && !record.is_by_hand(run) {
            reverted.insert(key);
        }
        followed.later = (!is_own).then_some(by);
    }
    objects
}

fn unfinished(run: &Run) -> WaitState {
    WaitState::Waiting(format!("`apply` has not finished {}: if it has stopped, run it again", title(run)))
}

impl Subject {
    pub fn of_releases(names: &[ObjectName], version: Option<&ChartVersion>) -> Self {
        let objects = names.iter().map(|it| (Key::own("Release", it), Followed::default())).collect();
        Self {
            title: "the named Releases".to_owned(),
            objects,
            is_named: true,
            chart_version: version.cloned(),
            ..Self::default()
        }
    }

    pub async fn read(set: &Set, record: &Record, which: &Which) -> Result<Self, String> {
        let subject = Self::of(record, which, &Ancestry::of(record, which).await?);
        Ok(Self { set: set.to_string(), ..subject.map_err(|why| format!("set {set} {why}"))? })
    }

    /// Returns whether it changes a Secret, which may hold the login that Targets have been waiting for.
    pub fn has_new_access(&self) -> bool {
        self.objects.keys().any(|it| it.is_core("Secret"))
    }

    fn of(record: &Record, which: &Which, git: &Ancestry) -> Result<Self, String> {
        let own = match (which, &git.commit) {
            (_, Some(it)) => {
                choose(record, git).map_err(|why| format!("has no run with commit {}: {why}", short(it)))?
            }
            (Which::Run(number), _) => record.runs.iter().filter(|it| it.number == *number).collect(),
            _ if record.commit().is_none() => Vec::from_iter(record.runs.last()),
            _ => return Err("comes from git: run this in its checkout, or give --commit".to_owned()),
        };
        let first = *own.first().ok_or("has no such run: run `apply` again")?;
        let commit = git.commit.clone().filter(|_| !first.is_dirty);
        let verdict = match &git.reverter {
            Some(by) => {
                WaitState::Failed(format!("It is reverted by commit {}, or a commit before that", short(by)))
            }
            None if git.is_reset => WaitState::Failed(format!(
                "Its branch ends with it, but the set has commit {}: after a reset, run `apply` with --allow-other-history",
                short(record.commit().unwrap_or_default())
            )),
            None => own
                .last()
                .filter(|it| it.progress == Progress::Begun)
                .map_or(WaitState::Done, |it| unfinished(it)),
        };
        let others = own.iter().filter(|it| commit.is_some() && it.commit != commit);
        let places = record.places.iter().filter(|it| it.group == solar_api::GROUP);
        Ok(Self {
            set: String::new(),
            is_named: false,
            chart_version: None,
            title: match commit.as_deref().map(short) {
                None => title(first),
                Some(it) if own.iter().all(|run| record.is_by_hand(run)) => {
                    format!("the files that were applied by hand from commit {it}")
                }
                Some(it) => format!("commit {it}"),
            },
            notes: others
                .map(|it| format!("It was applied with {}, whose changes are followed", title(it)))
                .collect(),
            namespaces: places.map(|it| it.namespace.clone()).collect(),
            objects: changes(record, &own),
            time: Some(first.time),
            commit,
            verdict,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Change, Guard};

    /// Each run is its commit, with changes like `1>2`, `dirty`, `hand` or `begun`. Commits are in alphabetical order.
    fn record(runs: &str) -> Record {
        let (mut record, mut base) = (Record::default(), Some("a".to_owned()));
        for (text, number) in runs.split(", ").zip(1..) {
            let stamp = |it: &str| (!it.is_empty()).then(|| it.to_owned());
            let change = |(old, new)| Change {
                key: Key::own("Release", &ObjectName::new("n", "web")),
                before: stamp(old),
                after: stamp(new),
                effect: Effect::default(),
            };
            let (commit, is_dirty) = (stamp(&text[..1]), text.contains("dirty"));
            record.runs.push(Run {
                base: if is_dirty || text.contains("hand") {
                    base.clone()
                } else {
                    std::mem::replace(&mut base, commit.clone())
                },
                progress: if text.contains("begun") { Progress::Begun } else { Progress::Finished },
                changes: text.split(' ').filter_map(|it| it.split_once('>')).map(change).collect(),
                prunes: !text.contains("hand"),
                number,
                commit,
                is_dirty,
                ..Run::default()
            });
        }
        Record { guard: Some(Guard { commit: base, ..Guard::default() }), ..record }
    }

    #[test]
    fn a_commit_is_followed_through_later_runs_unless_they_revert_it() {
        for (runs, commit, expected) in [
            ("b 1>2", 'b', "Done Manifest(\"2\")"),
            ("b 1>2, b", 'b', "Done Manifest(\"2\")"),
            ("c 1>2, d", 'b', "Done Manifest(\"2\")"),
            ("b 1>2", 'c', "run `apply` first"),
            ("b 1>2", 'a', "older than"),
            ("b 1>2 dirty", 'b', "run `apply` first"),
            ("b 1>2 begun", 'b', "not finished commit b"),
            ("b 1>2 begun, c 1>3", 'b', "Done Manifest(\"3\")"),
            ("b 1>2 begun, c 2>1", 'b', "reverted by commit c"),
            ("b 1>2, c 2>3", 'b', "Done Manifest(\"3\")"),
            ("b 1>2, b 2>3 dirty", 'b', "run 2 has applied by hand"),
            ("b 1>2, c 2>3 hand", 'b', "commit c has applied by hand"),
            ("b 1>2, c 2>3 hand, c 2>3", 'b', "Done Manifest(\"3\")"),
            ("b hand, c 1>2", 'b', "Done Manifest(\"2\")"),
            ("b 1>2, c 2>3 begun", 'b', "not finished commit c"),
            ("b 1>2, c 2>3, d 3>1", 'b', "reverted by commit d"),
            ("b 1>2, c 2>1, d 1>2", 'b', "Done Manifest(\"2\")"),
            ("b 1>2, c 2>1, d 1>3", 'b', "reverted by commit c"),
            ("b >1, c 1>", 'b', "reverted by commit c"),
            ("b 1>2, c 2>", 'b', "pruned by commit c"),
            ("b 1>, c >2", 'b', "removal is reverted"),
            ("b 1>", 'b', "Done Gone"),
        ] {
            let within = (commit..='z').map(String::from).collect();
            let git = Ancestry { commit: Some(commit.into()), within, ..Ancestry::default() };
            let found = Subject::of(&record(runs), &Which::Last, &git).map_or_else(String::from, |it| {
                let web = it.objects.into_values().next().unwrap_or_default();
                format!("{:?} {:?}", it.verdict.and(web.verdict), web.expected)
            });
            assert!(found.contains(expected), "{runs}: {found}");
        }
    }
}
