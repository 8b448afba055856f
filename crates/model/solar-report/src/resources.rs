//! Judges objects by the `healthCheckExprs` of their HelmRelease. Flux only does that while Helm waits.
//!
//! The caller reads the objects of each [`Rule`] in the [`Checks`], and gives the outcomes to [`Workloads`](crate::Workloads).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;
use solar_api::HealthCheck;
use solar_api::names::DECRYPTS_ANNOTATION;

use crate::advice;
use crate::decryption::{self, KUSTOMIZATION};
use crate::expression::Expression;
use crate::objects::{HelmRelease, annotation};
use crate::verdict::{HealthFinding, Kind};

/// The most objects of one rule that are read.
const MAX_OBJECTS: usize = 100;

/// An object that a HelmRelease has installed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resource {
    /// Its API group.
    pub group: String,
    /// The version of that group in its chart.
    pub version: String,
    /// Its kind.
    pub kind: String,
    /// Its namespace; empty if its kind has none.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Resource {
    /// Reads an entry of Flux's inventory, whose `id` is `NAMESPACE_NAME_GROUP_KIND`, with `__` for a colon in the name.
    pub(crate) fn of(entry: &Value) -> Option<Self> {
        let (namespace, rest) = entry["id"].as_str()?.split_once('_')?;
        let (rest, kind) = rest.rsplit_once('_')?;
        let (name, group) = rest.rsplit_once('_')?;
        Some(Self {
            group: group.to_owned(),
            version: entry["v"].as_str().unwrap_or_default().to_owned(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.replace("__", ":"),
        })
    }

    pub(crate) fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        write!(f, "{} {}{slash}{}", self.kind, self.namespace, self.name)
    }
}

/// How a rule judges.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Criterion<T> {
    /// By the item of `healthCheckExprs` at this position.
    Expressions(usize, T),
    /// By whether a Kustomization has decrypted its Secret.
    Decryption,
}

/// An item of `healthCheckExprs`, or the rule for encrypted Secrets, with the objects that it judges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    criterion: Criterion<HealthCheck>,
    objects: Vec<Resource>,
    /// What it leaves out, and why.
    gap: Option<String>,
    /// The object that it was probably meant for, if it has none.
    meant: Option<Resource>,
}

/// Returns the API group of a check. Flux ignores the version.
fn group_of(check: &HealthCheck) -> &str {
    check.api_version.split_once('/').map_or("", |it| it.0)
}

/// Returns whether `check` would match `object` but for a slip: a letter of the kind or of the group, or a missing version, which
/// turns the group into that of Pods. Other groups have kinds with the same names on purpose.
fn is_meant_for(check: &HealthCheck, object: &Resource) -> bool {
    let is_alike =
        |one: &str, other: &str| strsim::osa_distance(&one.to_lowercase(), &other.to_lowercase()) <= 1;
    is_alike(&check.kind, &object.kind)
        && (group_of(check).is_empty() || is_alike(group_of(check), &object.group))
}

impl Rule {
    /// Returns the rules of a HelmRelease.
    pub(crate) fn all(release: &Value, inventory: Option<&[Resource]>) -> Arc<[Self]> {
        let items = release["spec"]["healthCheckExprs"].as_array().into_iter().flatten().enumerate();
        let checks: Vec<(usize, HealthCheck)> = items
            .filter_map(|(position, it)| Some((position, serde_json::from_value(it.clone()).ok()?)))
            .collect();
        let is_judged = |object: &Resource| checks.iter().any(|(_, it)| object.is(group_of(it), &it.kind));
        let rules = checks.iter().cloned().map(|(position, check)| {
            let (group, kind) = (group_of(&check), &check.kind);
            let mut own = inventory.into_iter().flatten().filter(|it| it.is(group, kind));
            let objects: Vec<_> = own.by_ref().take(MAX_OBJECTS).cloned().collect();
            let gap = match inventory {
                None => Some(format!("{kind}, because this Flux does not list the objects of a release")),
                Some(_) if objects.is_empty() => Some(format!(
                    "spec.helm.healthCheckExprs[{position}], because the workload has no {kind} of {}",
                    check.api_version
                )),
                Some(_) => own.next().map(|_| format!("{kind}, beyond the first {MAX_OBJECTS} objects")),
            };
            // A chart may have a kind on some clusters only, so a rule without objects is not wrong by itself.
            let mut others = inventory.into_iter().flatten().filter(|_| objects.is_empty());
            let meant = others.find(|it| is_meant_for(&check, it) && !is_judged(it)).cloned();
            Self { criterion: Criterion::Expressions(position, check), objects, gap, meant }
        });
        rules.chain(Self::for_secrets(release, inventory.unwrap_or_default())).collect()
    }

    fn for_secrets(release: &Value, inventory: &[Resource]) -> Option<Self> {
        annotation(release, DECRYPTS_ANNOTATION)?;
        let [group, kind] = KUSTOMIZATION;
        let mut own = inventory.iter().filter(|it| it.is(group, kind));
        let objects: Vec<_> = own.by_ref().take(MAX_OBJECTS).cloned().collect();
        let gap = own.next().map(|_| format!("encrypted Secrets, beyond the first {MAX_OBJECTS}"));
        (!objects.is_empty()).then_some(Self { criterion: Criterion::Decryption, objects, gap, meant: None })
    }

    /// Returns a remark about an ExternalSecret in the `inventory` that none of the `rules` judges.
    pub(crate) fn lacking(rules: &[Self], inventory: &[Resource]) -> Option<String> {
        let [group, kind] = HealthCheck::EXTERNAL_SECRET;
        let is_judged = rules.iter().flat_map(Self::objects).any(|it| it.is(group, kind));
        let object = inventory.iter().find(|it| it.is(group, kind)).filter(|_| !is_judged)?;
        Some(format!("{object}. Add {} to spec.helm.healthCheckExprs", HealthCheck::FOR_EXTERNAL_SECRETS))
    }

    /// Returns the trouble of a rule whose kind or group is misspelt.
    fn mistake(&self) -> Option<State> {
        let (meant, Criterion::Expressions(position, _)) = (self.meant.as_ref()?, &self.criterion) else {
            return None;
        };
        let slash = if meant.group.is_empty() { "" } else { "/" };
        let message = format!(
            "{meant} is not judged, because spec.helm.healthCheckExprs[{position}] matches no object: set its apiVersion to \
             {}{slash}{} and its kind to {}",
            meant.group, meant.version, meant.kind
        );
        Some(State::Trouble(Kind::NotUpdated, message))
    }

    /// Returns the objects to read.
    pub fn objects(&self) -> &[Resource] {
        &self.objects
    }

    /// Parses its expressions.
    pub fn evaluator(&self) -> Evaluator {
        let Criterion::Expressions(position, HealthCheck { current, in_progress, failed, .. }) =
            &self.criterion
        else {
            return Evaluator(Criterion::Decryption);
        };
        let fields = [
            (Field::InProgress, in_progress.as_ref()),
            (Field::Failed, failed.as_ref()),
            (Field::Current, Some(current)),
        ];
        let parsed = fields.into_iter().filter_map(|(field, source)| {
            Some((field, Expression::parse(source.filter(|it| !it.is_empty())?)))
        });
        Evaluator(Criterion::Expressions(*position, parsed.collect()))
    }
}

/// The fields of a rule, in the order in which Flux evaluates them.
#[derive(Clone, Copy)]
enum Field {
    InProgress,
    Failed,
    Current,
}

/// The parsed expressions of a [`Rule`].
pub struct Evaluator(Criterion<Vec<Parsed>>);

type Parsed = (Field, Result<Expression, String>);

impl Evaluator {
    /// Judges `resource`, which is the `object`, or has been deleted.
    pub fn judge(&self, resource: &Resource, object: Option<&Value>) -> ResourceReading {
        let trouble =
            |kind, predicate: &str| ResourceReading(State::Trouble(kind, format!("{resource} {predicate}")));
        let Some(object) = object else {
            // Kubernetes deletes a finished Job when its time to live is over.
            let has_ended = resource.is("batch", "Job");
            return if has_ended {
                ResourceReading(State::Healthy)
            } else {
                trouble(Kind::Unavailable, "was deleted")
            };
        };
        let Criterion::Expressions(position, expressions) = &self.0 else {
            return ResourceReading(
                decryption::trouble(object).map_or(State::Healthy, |it| State::Trouble(Kind::Struggling, it)),
            );
        };
        // Argo Rollouts writes it as text.
        let observed = &object["status"]["observedGeneration"];
        let observed = observed.as_i64().or_else(|| observed.as_str()?.parse().ok());
        if observed.zip(object["metadata"]["generation"].as_i64()).is_some_and(|(seen, now)| seen != now) {
            return trouble(Kind::Struggling, "has a change that its controller has not seen yet");
        }
        for (field, expression) in expressions {
            let (name, kind) = match field {
                Field::InProgress => ("inProgress", Some(Kind::Struggling)),
                Field::Failed => ("failed", Some(Kind::Failing)),
                Field::Current => ("current", None),
            };
            let path = format!("spec.helm.healthCheckExprs[{position}].{name}");
            match (expression.as_ref().map_err(Clone::clone).and_then(|it| it.holds_for(object)), kind) {
                (Ok(false), _) => {}
                (Ok(true), None) => return ResourceReading(State::Healthy),
                (Ok(true), Some(kind)) => return trouble(kind, &format!("meets {path}")),
                // Nothing shows that the workload runs, and nothing shows that it fails.
                (Err(why), _) => {
                    return trouble(Kind::NotUpdated, &format!("is not judged, because {path} {why}"));
                }
            }
        }
        trouble(Kind::Struggling, &format!("does not meet spec.helm.healthCheckExprs[{position}].current"))
    }
}

/// What reading one object has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceReading(State);

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Healthy,
    Trouble(Kind, String),
    /// With the resource as RBAC names it.
    Forbidden(String),
}

impl ResourceReading {
    /// The reporter may not read the kind of `resource`, whose name in addresses is `plural`.
    pub fn forbidden(resource: &Resource, plural: &str) -> Self {
        let dot = if resource.group.is_empty() { "" } else { "." };
        Self(State::Forbidden(format!("{plural}{dot}{}", resource.group)))
    }

    /// The request for `resource` has failed.
    pub fn unreadable(resource: &Resource) -> Self {
        Self(State::Trouble(Kind::Struggling, format!("{resource} cannot be read at the moment")))
    }
}

/// The rules of all workloads that are installed, or for which Helm has waited in vain, each with its Helm revision, by the names of their HelmReleases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checks(BTreeMap<String, (i64, Arc<[Rule]>)>);

impl Checks {
    /// Returns what `releases` ask for.
    pub fn of(releases: &BTreeMap<String, HelmRelease>) -> Self {
        let has_objects = |it: &HelmRelease| it.deployed.is_some() || advice::failed_wait(it).is_some();
        let checked =
            releases.iter().filter(|(_, it)| it.is_workload && !it.rules.is_empty() && has_objects(it));
        Self(checked.map(|(name, it)| (name.clone(), (it.revision(), it.rules.clone()))).collect())
    }

    /// Returns each rule with the name of its HelmRelease.
    pub fn rules(&self) -> impl Iterator<Item = (&str, &Rule)> {
        self.0.iter().flat_map(|(name, (_, rules))| rules.iter().map(move |rule| (&**name, rule)))
    }
}

/// The outcomes of the last round.
#[derive(Debug, Default)]
pub(crate) struct Checked {
    pub checks: Checks,
    /// What is not healthy, and since when, by the name of its HelmRelease.
    states: BTreeMap<String, Vec<(State, Timestamp)>>,
}

impl Checked {
    /// Replaces all outcomes, and returns whether they differ.
    pub fn set(&mut self, checks: Checks, outcomes: Vec<(String, ResourceReading)>, now: Timestamp) -> bool {
        let mut states: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mistakes =
            checks.rules().filter_map(|(release, rule)| Some((release.to_owned(), rule.mistake()?)));
        let read = outcomes.into_iter().map(|(release, ResourceReading(state))| (release, state));
        for (release, state) in mistakes.chain(read).filter(|(_, it)| *it != State::Healthy) {
            let earlier = self.states.get(&release).into_iter().flatten().find(|(it, _)| *it == state);
            let since = earlier.map_or(now, |(_, since)| *since);
            states.entry(release).or_default().push((state, since));
        }
        let differs = self.checks != checks || self.states != states;
        *self = Self { checks, states };
        differs
    }

    fn states(&self, release: &str) -> impl Iterator<Item = &(State, Timestamp)> {
        self.states.get(release).into_iter().flatten()
    }

    pub fn has_rules(&self, release: &str) -> bool {
        self.checks.0.contains_key(release)
    }

    pub fn findings(&self, release: &str) -> impl Iterator<Item = HealthFinding> {
        self.states(release).filter_map(|(state, since)| match state {
            State::Trouble(kind, message) => {
                Some(HealthFinding { kind: *kind, since: Some(*since), message: message.clone() })
            }
            State::Healthy | State::Forbidden(_) => None,
        })
    }

    /// Returns what the rules of `release` could not judge, and why.
    pub fn unchecked(&self, release: &str) -> Option<String> {
        let forbidden = self.states(release).filter_map(|(state, _)| match state {
            State::Forbidden(resource) => Some(&**resource),
            State::Healthy | State::Trouble(..) => None,
        });
        let forbidden = forbidden.collect::<Vec<_>>().join(",");
        if forbidden.is_empty() {
            return self.checks.0.get(release)?.1.iter().find_map(|rule| rule.gap.clone());
        }
        Some(format!(
            "objects that the reporter may not read. Run `connect` with --agent-may-read {forbidden}"
        ))
    }
}
