//! The checks. Each is a function of the facts.

use std::collections::BTreeSet;

use clap::ValueEnum;
use jiff::Timestamp;
use serde::Serialize;
use solar_api::ChartState;
use solar_api::names::SET_LABEL;
use solar_core::charts::content::TEMPLATE_VERSION;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_core::store::cache::Cache;
use solar_core::target_report::trust::Trust;
use solar_core::target_report::{Observation, address};
use solar_explain::advice::{self, Advice};
use solar_explain::escape::word;
use solar_explain::fleet::NOT_RECONCILED;
use solar_explain::phase::Phase;
use solar_explain::{Gap, NO_FLUX, Snapshot};

use super::alerts::{self, Monitoring};
use crate::objects::{self, DoctorFinding, Scope, about, manual};
use crate::pulls::cannot_pull;
use crate::{offline, suspensions};

const MIB: u64 = 1 << 20;
const ALL: Scope<'static> = &|_, _| true;

/// What is known about an installation.
pub struct Facts {
    /// The objects of the fleet.
    pub snapshot: Snapshot,
    /// The Releases without `defaults: Safe`.
    pub(crate) without_defaults: Vec<ObjectName>,
    /// The namespaces with Releases from `apply`.
    pub(crate) applied_namespaces: BTreeSet<String>,
    /// The suspended Targets whose manifests do not say so.
    pub(crate) suspended_outside_git: Vec<ObjectName>,
    pub(crate) controllers: Result<Vec<Controller>, String>,
    /// Whether the user may read CRDs. Otherwise the snapshot says nothing about them.
    pub(crate) reads_crds: Result<(), String>,
    pub(crate) monitoring: Result<Monitoring, String>,
    pub(crate) now: Timestamp,
}

/// A Deployment of the controller.
pub(super) struct Controller {
    pub name: ObjectName,
    pub container: String,
    pub image: Option<String>,
    pub is_available: bool,
    /// In bytes.
    pub memory_limit: Option<u64>,
}

/// The checks, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    /// The controller runs
    Controller,
    /// The CRDs match the controller
    Crds,
    /// The controller has enough memory for the fleet
    Memory,
    /// Each cluster has Flux 2.6 or newer
    Flux,
    /// The agents are current, and may read Pods
    Agents,
    /// Each cluster reports
    Reports,
    /// Each cluster can pull its charts
    Pulls,
    /// Each Release has `defaults: Safe`
    Defaults,
    /// Each Release for several Targets has a canary stage
    Stages,
    /// The grant of each team has limits
    Limits,
    /// Charts are signed, and the clusters verify them
    Signing,
    /// The alert rules are installed, and a Prometheus selects them
    Alerts,
    /// No Registry has a cloud provider beside a pull Secret
    Providers,
    /// The Targets are in git if the Releases are
    Targets,
    /// Each suspension is in git
    Suspensions,
    /// The chart of each cluster with an agent has a key, which `recover` needs
    Keys,
}

/// The result of one check.
#[derive(Debug)]
pub enum CheckStatus {
    /// It has found nothing.
    Passed,
    /// It has found a problem.
    Found(DoctorFinding),
    /// The user may not read what it needs.
    Unknown(String),
}

impl Check {
    /// Runs the check.
    pub fn run(self, facts: &Facts) -> CheckStatus {
        let cache = &facts.snapshot.cache;
        let found = match self {
            Self::Controller => controller(facts),
            Self::Crds => crds(facts),
            Self::Memory => memory(facts),
            Self::Flux => flux(facts),
            Self::Agents => agents(facts),
            Self::Reports => reports(facts),
            Self::Pulls => pulls(facts),
            Self::Defaults => {
                facts.need(&["Release"]).map(|()| objects::defaults(cache, &facts.without_defaults, ALL))
            }
            Self::Stages => stages(facts),
            Self::Limits => facts.need(&["ReferenceGrant"]).map(|()| objects::limits(cache, ALL)),
            Self::Signing => signing(facts),
            Self::Alerts => facts.monitoring.as_ref().map_err(Clone::clone).and_then(alerts::check),
            Self::Providers => providers(facts),
            Self::Targets => targets(facts),
            Self::Suspensions => {
                facts.need_targets(&[]).map(|()| suspensions::finding(&facts.suspended_outside_git))
            }
            Self::Keys => keys(facts),
        };
        match found {
            Ok(None) => CheckStatus::Passed,
            Ok(Some(finding)) => CheckStatus::Found(finding),
            Err(why) => CheckStatus::Unknown(why),
        }
    }
}

/// Returns one sentence for each finding about the objects in `scope`, for `plan`. `without_defaults` are the Releases that lack that
/// field. `with_stages` are the Releases that have stages, although `cache` may not show them.
pub fn sentences(
    cache: &Cache,
    without_defaults: &[ObjectName],
    with_stages: &[ObjectName],
    scope: Scope<'_>,
) -> Vec<String> {
    let find = |check: &Check| match check {
        Check::Defaults => objects::defaults(cache, without_defaults, scope),
        Check::Stages => {
            objects::stages(cache, &|kind, name| scope(kind, name) && !with_stages.contains(name))
        }
        Check::Limits => objects::limits(cache, scope),
        Check::Signing => objects::signing(cache, scope),
        Check::Providers => objects::providers(cache, scope),
        // These examine the installation, which no manifest of a plan changes.
        Check::Controller
        | Check::Crds
        | Check::Memory
        | Check::Flux
        | Check::Agents
        | Check::Reports
        | Check::Pulls
        | Check::Targets
        | Check::Suspensions
        | Check::Keys
        | Check::Alerts => None,
    };
    let sentence = |it: DoctorFinding| format!("{}: {}. See `{}`", it.message, it.named(), it.advice.docs);
    Check::value_variants().iter().filter_map(find).map(sentence).collect()
}

/// A finding, none, or why that is unknown.
type Found = Result<Option<DoctorFinding>, String>;

impl Facts {
    /// Fails unless all of `kinds` were listed.
    fn need(&self, kinds: &[&'static str]) -> Result<(), String> {
        let gap = |kind: &&'static str| Some(self.snapshot.listing(kind)?.as_ref().err()?.describe(kind));
        kinds.iter().find_map(gap).map_or(Ok(()), Err)
    }

    /// Like [`Self::need`], and also fails if there is no Target. A check of the Targets would otherwise pass without examining
    /// anything.
    fn need_targets(&self, kinds: &[&'static str]) -> Result<(), String> {
        self.need(&["Target"]).and(self.need(kinds))?;
        self.snapshot.cache.targets.iter().next().map(drop).ok_or_else(|| "there is no Target".to_owned())
    }

    /// Fails if `--namespace` has left out the Registry of a Target.
    fn need_render_registries(&self) -> Result<(), String> {
        let (cache, own) = (&self.snapshot.cache, self.snapshot.namespace.as_ref());
        let foreign = cache.targets.iter().find(|it| own.is_some_and(|own| *own != it.registry.namespace));
        foreign.map_or(Ok(()), |target| Err(format!("Registry {} is in another namespace", target.registry)))
    }

    /// Returns the Targets whose last report `matches`.
    fn reporting(&self, matches: impl Fn(&Observation) -> bool) -> Result<Vec<&ObjectName>, String> {
        self.need_targets(&["TargetReport"])?;
        let cache = &self.snapshot.cache;
        if cache.reports.iter().all(|it| it.observation.is_none()) {
            return Err("no Target has a report".to_owned());
        }
        let targets = cache.targets.iter().filter(|it| self.snapshot.report(it).is_some_and(&matches));
        Ok(targets.map(|it| &it.meta.name).collect())
    }
}

fn controller(facts: &Facts) -> Found {
    let snapshot = &facts.snapshot;
    let is_ignored =
        snapshot.states.values().any(|it| it.reason == NOT_RECONCILED && it.needs_explanation(facts.now));
    let message = match &facts.controllers {
        _ if snapshot.warning.is_some() => snapshot.warning.clone().unwrap_or_default(),
        _ if is_ignored => {
            "no controller has processed the last change of a Target for over a minute".to_owned()
        }
        Ok(all) if all.iter().any(|it| it.is_available) => return Ok(None),
        Ok(all) if all.is_empty() => {
            let advice = manual(
                "Install the controller in this cluster. If it runs elsewhere, pass --skip controller,memory.",
                "install",
            );
            return Ok(Some(DoctorFinding::general(
                "the cluster has no Deployment of the controller",
                advice,
            )));
        }
        Ok(_) => "no Pod of the controller is available".to_owned(),
        Err(why) => return Err(why.clone()),
    };
    Ok(Some(DoctorFinding::general(&message, advice::process())))
}

fn crds(facts: &Facts) -> Found {
    let notices = facts.snapshot.notices.iter().filter(|it| it.advice == advice::crds());
    let objects: Vec<_> = notices.map(|it| it.subject.clone()).collect();
    let is_undefined = facts.snapshot.listing("Target") == Some(&Err(Gap::Undefined));
    let message = "CRDs are missing or outdated, so the API server drops or refuses their fields".to_owned();
    if is_undefined || !objects.is_empty() {
        return Ok(Some(DoctorFinding { message, objects, advice: advice::crds() }));
    }
    facts.reads_crds.clone().map(|()| None)
}

/// Returns the memory that a fleet needs at its peak, with a reserve of a half.
fn needed_memory(targets: usize, bindings: usize) -> u64 {
    let kibibytes = u64::try_from(4 * targets + 5 * bindings).unwrap_or(u64::MAX / MIB);
    (60 * MIB + (kibibytes << 10)) * 3 / 2
}

fn memory(facts: &Facts) -> Found {
    facts.need(&["Target", "ReleaseBinding"])?;
    if facts.snapshot.namespace.is_some() {
        return Err("it needs all namespaces".to_owned());
    }
    let cache = &facts.snapshot.cache;
    let needed = needed_memory(cache.targets.len(), cache.release_bindings.len());
    let controllers = facts.controllers.as_ref().map_err(Clone::clone)?;
    if controllers.is_empty() {
        return Err("the controller has no Deployment".to_owned());
    }
    Ok(controllers.iter().find(|it| it.memory_limit.is_some_and(|limit| limit < needed)).map(|it| {
        let (limit, name, namespace) =
            (format!("{}Mi", needed.div_ceil(64 * MIB) * 64), word(&it.name.name), word(&it.name.namespace));
        let command = format!(
            "kubectl set resources deployment/{name} -n {namespace} -c {} --limits memory={limit}",
            word(&it.container)
        );
        DoctorFinding {
            message: format!(
                "the memory limit of the controller is too low for this fleet, which needs {limit}"
            ),
            objects: vec![it.name.to_string()],
            advice: Advice::new(
                "Raise it, also where you install the controller from, and set --input-memory to half of it.",
                command,
                "performance",
            ),
        }
    }))
}

fn flux(facts: &Facts) -> Found {
    let targets =
        facts.reporting(|it| it.bootstrap.message.as_deref().is_some_and(|it| it.contains(NO_FLUX)))?;
    Ok(about(targets, "Target", "without Flux 2.6 or newer, where nothing can be installed", |first| {
        let command = format!("flux install --context {}", word(&first.name));
        Advice::new(
            "Install or upgrade Flux on each cluster. The command assumes that your kubeconfig context is named like the Target.",
            command,
            "first-cluster",
        )
    }))
}

/// Returns the remedy `fix`, with the command that connects the cluster of `target`. Each of the `flags` begins with a space.
fn connect(target: &ObjectName, flags: &str, fix: &str, page: &str) -> Advice {
    let (name, context) = (word(&target.to_string()), word(&target.name));
    Advice::new(
        format!("{fix} The command is for the first Target, and takes its name for the context."),
        format!("solar-controller connect {name} --cluster-context {context}{flags}"),
        page,
    )
}

fn agents(facts: &Facts) -> Found {
    let targets =
        facts.reporting(|it| u32::from(it.template_version) < TEMPLATE_VERSION || it.without_pods)?;
    Ok(about(
        targets,
        "Target",
        "with an agent that is outdated or may not read Pods, and so misses failures",
        |first| {
            let (image, note) = match facts.controllers.iter().flatten().find_map(|it| it.image.as_deref()) {
                Some(image) => (word(image), ""),
                None => ("\"$IMAGE\"".to_owned(), " Set IMAGE to that image."),
            };
            let fix = format!("Connect each cluster again, with the image of the controller.{note}");
            connect(first, &format!(" --agent-image {image}"), &fix, "clusters#run-connect-again")
        },
    ))
}

fn keys(facts: &Facts) -> Found {
    let cache = &facts.snapshot.cache;
    let targets = facts.reporting(Observation::is_from_agent)?.into_iter().filter(|name| {
        let recorded = cache.targets.get(name).and_then(|it| it.status.get().agent_key);
        let reported = cache.reports.get(name).and_then(|it| it.observation.as_ref()?.agent_key.as_deref());
        recorded.is_none() || reported.is_some_and(|it| Some(it) != recorded.as_deref())
    });
    let message = "whose chart lacks the agent's key, so `recover` cannot send the cluster a new login";
    Ok(about(targets, "Target", message, |_| {
        manual(
            "Upgrade the agent, and resume a suspended Target. An agent that runs elsewhere has no key: pass --skip keys.",
            "restore#agents-after-a-restore",
        )
    }))
}

fn reports(facts: &Facts) -> Found {
    let (snapshot, cache) = (&facts.snapshot, &facts.snapshot.cache);
    facts.need(&["Target", "TargetReport"])?;
    if cache.targets.is_empty() && snapshot.namespace.is_none() {
        let fix = "Connect a cluster, for example with `connect fleet/edge-1 --cluster-context edge-1`.";
        let advice = manual(fix, "clusters#connect-a-cluster");
        return Ok(Some(DoctorFinding::general("there is no Target, so nothing is delivered", advice)));
    }
    facts.need_targets(&[])?;
    let reporting: BTreeSet<_> = facts.reporting(|_| true).into_iter().flatten().collect();
    let is_silent =
        |name: &ObjectName| snapshot.shown_state(name).is_some_and(|it| it.phase == Phase::Silent);
    let targets = cache.targets.names().filter(|it| !reporting.contains(it) || is_silent(it));
    Ok(about(targets, "Target", "without a current report, so failures there go unnoticed", |first| {
        let fix = "Connect each cluster, or carry its reports. `status` says why one is silent.";
        connect(first, "", fix, "clusters#connect-a-cluster")
    }))
}

fn pulls(facts: &Facts) -> Found {
    let cache = &facts.snapshot.cache;
    let failing = facts.reporting(|it| it.bootstrap.state == ChartState::FetchFailed)?;
    let stranded = cache.targets.iter().filter_map(|it| Some((&it.meta.name, address::stranded(cache, it)?)));
    let (stranded, causes): (Vec<_>, Vec<_>) = stranded.unzip();
    if let Some(cause) = causes.first() {
        let message = format!("where no change arrives, because of the address. {cause}");
        return Ok(about(stranded, "Target", &message, advice::other_address));
    }
    let targets = failing.into_iter().filter(|name| {
        let has_chart = cache.targets.get(name).is_some_and(|it| it.status.get().chart_url.is_some());
        let report = cache.reports.get(name).and_then(|it| it.observation.as_ref());
        cannot_pull(report.and_then(|it| it.bootstrap.message.as_deref()).unwrap_or_default(), has_chart)
    });
    Ok(about(
        targets,
        "Target",
        "where Flux cannot pull the bootstrap chart, so no change arrives",
        |first| {
            let fix = "Connect each cluster again. That copies a missing pull Secret, renews the certificates, and names any other cause.";
            connect(first, "", fix, "clusters#pull-secrets")
        },
    ))
}

fn targets(facts: &Facts) -> Found {
    facts.need_targets(&["Release"])?;
    let outside = facts.snapshot.cache.targets.iter().filter(|it| {
        facts.applied_namespaces.contains(&*it.meta.name.namespace) && !it.labels.contains_key(SET_LABEL)
    });
    let message =
        "outside git, so `plan` misses the effects there, and only the management cluster has the labels";
    Ok(about(outside.map(|it| &it.meta.name), "Target", message, |first| {
        let fix = "Write each Target to a folder that `apply` reads, such as fleet/targets, and commit it.";
        connect(first, " --output fleet/targets", fix, "clusters#connect-a-cluster")
    }))
}

fn stages(facts: &Facts) -> Found {
    let cache = &facts.snapshot.cache;
    facts.need(&["Release", "ReleaseBinding"])?;
    let canary = facts.need(&["Target"]).ok().and_then(|()| objects::missing_canary(cache));
    match canary.or_else(|| objects::stages(cache, ALL)) {
        None => {
            facts.need(&["Target"]).map(|()| objects::canaries(cache).or_else(|| offline::budgets(cache)))
        }
        found => Ok(found),
    }
}

fn signing(facts: &Facts) -> Found {
    facts.need_targets(&["Registry"])?;
    facts.need_render_registries()?;
    let cache = &facts.snapshot.cache;
    if let Some(unsigned) = objects::signing(cache, ALL) {
        return Ok(Some(unsigned));
    }
    let trusting = facts.reporting(|it| it.trust == Trust::Everything)?;
    let verifying = facts.reporting(|it| matches!(it.trust, Trust::Keys(_)))?;
    let unknown = cache.targets.len() - verifying.len();
    if trusting.is_empty() && unknown > 0 {
        return Err(format!(
            "no report says whether signatures are verified on {}",
            counted(unknown, "Target")
        ));
    }
    let message = "where Flux verifies no signatures, so any account with push access can install anything";
    Ok(about(trusting, "Target", message, |first| {
        connect(first, "", "Connect each cluster again.", "signing#turn-it-on")
    }))
}

fn providers(facts: &Facts) -> Found {
    facts.need(&["Registry"])?;
    match objects::providers(&facts.snapshot.cache, ALL) {
        None => facts.need_render_registries().map(|()| None),
        found => Ok(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_needed_memory_grows_with_targets_and_bindings() {
        for (targets, bindings, expected) in [(0, 0, 90), (10_000, 30_000, 368), (1_000, 50_000, 462)] {
            assert_eq!(needed_memory(targets, bindings) / MIB, expected, "{targets} {bindings}");
        }
    }
}
