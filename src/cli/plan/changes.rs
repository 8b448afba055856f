//! The difference between two outcomes, with Targets grouped by what happens to them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::Serialize;
use serde_json::Value;
use solar_api::{JsonObject, TargetValues};
use solar_core::hash::PayloadHash;
use solar_core::object::ObjectName;
use solar_core::rollout::{self, CachedRollout, Stages};
use solar_core::target::Accepted;
use solar_core::values;

use super::world::{Outcome, TargetOutcome};

/// What happens to a workload, in the order in which it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    Uninstall,
    /// The workload stays as a plain Helm release.
    Keep,
    /// The Target keeps its last chart.
    Blocked,
    /// The Target gets a new chart again, with the changes that were held back.
    Unblocked,
    Install,
    Upgrade,
}

/// A changed setting of a workload. `before` and `after` are JSON, or a source such as `<userdata.domain>`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Difference {
    pub path: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

/// What happens to one workload of a Target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Change {
    pub action: Action,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub release: String,
    /// Counted from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage_number: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// Whether the Release has stages that this change does not pass through.
    pub bypasses_stages: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub workload: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    pub diff: Vec<Difference>,
}

/// The Targets by their changes.
pub(super) type Groups = BTreeMap<Change, Vec<String>>;

/// Settings by path.
type Settings = BTreeMap<String, String>;

impl Change {
    fn new(action: Action, of: Option<&Accepted>) -> Self {
        Self {
            action,
            release: of.map(|it| it.release.meta.name.to_string()).unwrap_or_default(),
            workload: of.map(|it| it.unique_name.clone()).unwrap_or_default(),
            stage_number: None,
            stage: None,
            bypasses_stages: false,
            cause: None,
            diff: Vec::new(),
        }
    }
}

/// Returns what changes from `before` to `after`.
pub(super) fn between(before: &Outcome, after: &Outcome) -> Groups {
    let mut groups = Groups::new();
    let mut comparison = Comparison { before, after, diffs: BTreeMap::new(), stages: BTreeMap::new() };
    for (name, new) in &after.targets {
        let old = before.targets.get(name);
        let mut changes = comparison.of_target(old, new);
        match (old.and_then(obstacle), obstacle(new)) {
            (earlier, Some(cause)) => {
                let is_news = !changes.is_empty() || earlier.as_ref() != Some(&cause);
                // An uninstall only waits.
                changes.retain(|change| change.action == Action::Uninstall);
                changes.extend(
                    is_news.then(|| Change { cause: Some(cause), ..Change::new(Action::Blocked, None) }),
                );
            }
            (cause @ Some(_), None) => changes.push(Change { cause, ..Change::new(Action::Unblocked, None) }),
            (None, None) => {}
        }
        for change in changes {
            groups.entry(change).or_default().push(name.to_string());
        }
    }
    groups
}

fn wanted(outcome: &TargetOutcome, accepted: &Accepted) -> Option<TargetValues> {
    accepted.release.content.per_cluster.as_ref()?.wanted_from(&accepted.release.meta.name, &outcome.target)
}

fn obstacle(outcome: &TargetOutcome) -> Option<String> {
    let mut wanted = outcome.preview.releases.iter().filter_map(|accepted| wanted(outcome, accepted));
    let missing = || wanted.find_map(|wanted| values::from_target(&wanted, &outcome.userdata).err());
    outcome.preview.obstacle.clone().or_else(missing)
}

/// A Release with the hash of its values for a Target.
type Variant = (ObjectName, PayloadHash);

struct Comparison<'a> {
    before: &'a Outcome,
    after: &'a Outcome,
    /// Thousands of Targets share a few release charts.
    diffs: BTreeMap<(Option<Variant>, Variant), Rc<[Difference]>>,
    /// The stages of each Release whose edit goes through them.
    stages: BTreeMap<ObjectName, Option<Stages>>,
}

impl Comparison<'_> {
    fn of_target(&mut self, old: Option<&TargetOutcome>, new: &TargetOutcome) -> Vec<Change> {
        let mut left: Vec<&Accepted> = old.iter().flat_map(|old| &old.preview.releases).collect();
        let is_kept = |it: &Accepted| {
            new.preview.releases.iter().any(|new| new.release.meta.name == it.release.meta.name)
        };
        let mut changes = Vec::new();
        for accepted in &new.preview.releases {
            let name = &accepted.release.meta.name;
            let same = left.iter().position(|it| it.release.meta.name == *name);
            let replaced =
                || left.iter().position(|it| it.unique_name == accepted.unique_name && !is_kept(it));
            let earlier = old.zip(same.or_else(replaced).map(|at| left.remove(at)));
            let mut diff = self.diff(earlier, (new, accepted));
            let rollout = self.after.releases[name].spec.rollout.as_ref();
            let has_stages = rollout.is_some()
                || self.before.releases.get(name).is_some_and(|it| it.spec.rollout.is_some());
            let steered;
            let stages = if diff.is_empty() {
                diff.extend(self.awaited(name, new));
                steered =
                    rollout.filter(|_| !diff.is_empty()).and_then(|rollout| Stages::parse(rollout).ok());
                steered.as_ref()
            } else {
                earlier.filter(|_| same.is_some()).and_then(|(_, earlier)| self.stages(earlier, accepted))
            };
            if diff.is_empty() {
                continue;
            }
            let stage = stages.map(|stages| (stages.of(&new.target.labels), stages));
            changes.push(Change {
                stage_number: stage.map(|(at, _)| at + 1),
                stage: stage.map(|(at, stages)| stages.name(at).to_owned()),
                bypasses_stages: has_stages && stage.is_none(),
                diff,
                ..Change::new(
                    if earlier.is_some() { Action::Upgrade } else { Action::Install },
                    Some(accepted),
                )
            });
        }
        changes.extend(left.into_iter().map(|gone| {
            let live = self.after.releases.get(&gone.release.meta.name);
            let is_kept = gone.release.content.settings().keeps_workload()
                || live.is_some_and(|it| it.spec.settings().keeps_workload());
            Change::new(if is_kept { Action::Keep } else { Action::Uninstall }, Some(gone))
        }));
        changes
    }

    /// Returns the revision that a Target waits for, if the manifests edit the `spec.rollout` that holds it back.
    fn awaited(&self, name: &ObjectName, outcome: &TargetOutcome) -> Option<Difference> {
        let old = self
            .before
            .releases
            .get(name)
            .filter(|old| old.spec.rollout != self.after.releases[name].spec.rollout)?;
        let running = CachedRollout::of(old)?;
        let state = running.state.as_ref()?;
        let waits = running.pick(name, &outcome.target, None)? != rollout::name(name, &state.revision);
        let [before, after] = [&state.stable, &state.revision].map(|id| Some(Value::from(&**id).to_string()));
        waits.then(|| Difference { path: "revision".to_owned(), before, after })
    }

    fn stages(&mut self, old: &Accepted, new: &Accepted) -> Option<&Stages> {
        let name = &new.release.meta.name;
        let release = &self.after.releases[name];
        let find = || {
            let id = new.release.content.id(&new.version);
            let state = release.status.as_ref().and_then(|status| status.rollout.as_ref());
            let is_staged =
                id != old.release.content.id(&old.version) && state.is_none_or(|it| it.stable != id);
            Stages::parse(release.spec.rollout.as_ref().filter(|_| is_staged)?).ok()
        };
        self.stages.entry(name.clone()).or_insert_with(find).as_ref()
    }

    fn diff(
        &mut self,
        old: Option<(&TargetOutcome, &Accepted)>,
        new: (&TargetOutcome, &Accepted),
    ) -> Vec<Difference> {
        let variant = |(outcome, it): (&TargetOutcome, &Accepted)| {
            (it.release.meta.name.clone(), it.release.content.values_for(&outcome.target.labels).0)
        };
        let (before, after) = (self.before, self.after);
        let shared = self.diffs.entry((old.map(variant), variant(new))).or_insert_with(|| {
            differences(&old.map(|old| settings(before, old)).unwrap_or_default(), &settings(after, new))
                .into()
        });
        // Targets that are not edited stay in one group, although each has values of its own.
        let is_edited = old.is_some_and(|(old, _)| {
            (old.target.userdata, &old.target.labels) != (new.0.target.userdata, &new.0.target.labels)
        });
        let own = |(outcome, accepted)| taken(outcome, accepted, is_edited);
        shared.iter().cloned().chain(differences(&old.map(own).unwrap_or_default(), &own(new))).collect()
    }
}

fn settings(world: &Outcome, (outcome, accepted): (&TargetOutcome, &Accepted)) -> Settings {
    let Accepted { release, version, .. } = accepted;
    let mut settings = Settings::new();
    settings.insert("release".to_owned(), Value::from(release.meta.name.to_string()).to_string());
    if let Value::Object(fields) = release.content.describe(version) {
        flatten("", &fields, &mut settings);
    }
    flatten(
        "values",
        &values::merged(&world.releases[&release.meta.name].spec, &outcome.target.labels),
        &mut settings,
    );
    settings
}

/// Returns what a Release takes from a Target: the values if `is_literal`, otherwise their sources.
fn taken(outcome: &TargetOutcome, accepted: &Accepted, is_literal: bool) -> Settings {
    let Some(wanted) = wanted(outcome, accepted) else { return Settings::new() };
    if !is_literal {
        let applies = |rule: &&solar_api::ValueFromTarget| {
            let own = TargetValues { rules: vec![(*rule).clone()], ..wanted.clone() };
            !values::from_target(&own, &outcome.userdata).is_ok_and(|values| values.is_empty())
        };
        return wanted
            .rules
            .iter()
            .filter(applies)
            .map(|rule| (format!("values.{}", rule.to), format!("<{}>", rule.from)))
            .collect();
    }
    let mut settings = Settings::new();
    flatten("values", &values::from_target(&wanted, &outcome.userdata).unwrap_or_default(), &mut settings);
    settings
}

fn flatten(path: &str, object: &JsonObject, to: &mut Settings) {
    for (key, value) in object {
        let key = key.replace('\\', r"\\").replace('.', r"\.");
        let path = if path.is_empty() { key } else { format!("{path}.{key}") };
        match value {
            Value::Object(inner) if !inner.is_empty() => flatten(&path, inner, to),
            value => drop(to.insert(path, solar_core::hash::canonical_json(value.clone()))),
        }
    }
}

fn differences(old: &Settings, new: &Settings) -> Vec<Difference> {
    let paths: BTreeSet<_> =
        old.keys().chain(new.keys()).filter(|path| old.get(*path) != new.get(*path)).collect();
    let difference = |path: &String| Difference {
        path: path.clone(),
        before: old.get(path).cloned(),
        after: new.get(path).cloned(),
    };
    paths.into_iter().map(difference).collect()
}
