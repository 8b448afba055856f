//! What to do about a problem: a sentence, a command and a page of the manual.

pub(crate) mod login;
mod stall;

use serde::Serialize;
use solar_api::conditions::{
    accepted, available, bootstrap_ready, component_version_resolved, deliverable, discovered, following,
    installed, oci_cleanup, ready, registry_resolved, release_resolved, releases_rendered, releases_resolved,
    removing, render_task, report_problem, rolled_out, target_resolved, values_valid,
};
use solar_api::names::{RENDER_REQUEST_ANNOTATION, SUSPEND_ANNOTATION};
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant::effect;
use solar_core::release::CachedRelease;
use solar_core::rollout::withdrawal;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use crate::cause::{Cause, Explanation, Object};
use crate::escape::word;
use crate::explain::LACKS_SIGNED_CHART;
use crate::triage::Severity;

/// The command that prints the manual. A page follows it.
pub const DOCS: &str = "solar-controller docs ";
/// Shows the pods of the controller, in whatever namespace it is installed.
pub const CHECK_CONTROLLER: &str = "kubectl get pods -A -l app.kubernetes.io/name=solar-controller";
/// Asks the API server what is wrong with it.
const API_SERVER: &str = "kubectl get --raw '/readyz?verbose'";

/// The most objects that one command names.
const MAX_NAMES: usize = 200;

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Advice {
    /// What to do, in one sentence.
    pub fix: String,
    /// A command that helps.
    pub command: String,
    /// The command that prints the section of the manual about it.
    pub docs: String,
}

impl Advice {
    /// Returns advice with a link to a `page` of the manual.
    pub fn new(fix: impl Into<String>, command: impl Into<String>, page: &str) -> Self {
        Self { fix: fix.into(), command: command.into(), docs: format!("{DOCS}{page}") }
    }
}

/// Like [`of`], but the objects in `cache` complete the remedy for a rollout, a hold, a refused login and a faulty grant.
pub fn in_cache(cache: &Cache, explanation: &Explanation) -> Advice {
    let release = &explanation.object().name;
    let stalled = explanation.stall(cache).and_then(|(state, it)| stall::advice(release, state, it));
    stalled
        .or_else(|| open_rollout(cache, explanation))
        .or_else(|| found_hold(cache, explanation))
        .or_else(|| login::explained(cache, explanation))
        .or_else(|| faulty_grant(cache, &explanation.cause))
        .unwrap_or_else(|| of(explanation))
}

/// Returns the remedy if `explanation` ends at the condition `RolledOut`.
fn open_rollout(cache: &Cache, explanation: &Explanation) -> Option<Advice> {
    let reason = &*explanation.condition.as_ref().filter(|it| it.type_ == rolled_out::TYPE)?.reason;
    Some(for_release(cache.releases.get(&explanation.object().name)?, reason))
}

/// Returns the remedy if `explanation` ends at a Release that a Target holds as `Restored`, which no correction ends.
fn found_hold(cache: &Cache, explanation: &Explanation) -> Option<Advice> {
    explanation.condition.as_ref().filter(|it| it.reason == releases_rendered::HELD_BACK)?;
    let (release, reason) = (&explanation.object().name, HoldReason::Restored);
    let holder = cache.targets.by(&IndexKey::holds(reason, release)).next()?.meta.name.clone();
    Some(hold(release, reason, &[holder]))
}

/// Returns the remedy for a `reason` of `RolledOut`, for the revision that `release` has now.
pub fn for_release(release: &CachedRelease, reason: &str) -> Advice {
    let (name, state) = (&release.meta.name, release.rollout_state());
    match reason {
        // A withdrawn revision that is applied again counts as paused, but `rollout resume` may need the stages back.
        rolled_out::PAUSED if state.is_some_and(|it| withdrawal(it, &it.revision).is_some()) => {
            rollout(name, rolled_out::WITHDRAWN)
        }
        // The cache does not know who has paused a Release from git, and a copied `rollout resume` would break a freeze.
        rolled_out::PAUSED if release.is_as_committed.is_some() => Advice::new(
            "If it is paused in git, as in a freeze, wait until `paused: true` is removed from its file or its defaults.yaml. Only resume it if a command has paused it.",
            format!("solar-controller rollout status {}", word(&name.to_string())),
            "week#freeze",
        ),
        _ => rollout_of(name, reason, state.map(|it| &*it.revision)),
    }
}

/// Returns the remedy if a grant that was probably meant for a refused reference has a mistake.
fn faulty_grant(cache: &Cache, cause: &Cause) -> Option<Advice> {
    let Cause::NotGranted { from, to } = cause else { return None };
    Some(Advice::new(
        format!("Correct or add a grant there. {}.", effect::between(cache, from, to)?),
        format!("kubectl get referencegrants -n {} -o yaml", word(to)),
        "grants#supported-references",
    ))
}

/// Returns what to do about the cause of `explanation`.
pub fn of(explanation: &Explanation) -> Advice {
    let Object { kind, name } = explanation.object();
    let (type_, reason) = explanation.condition.as_ref().map_or(("", ""), |it| (&*it.type_, &*it.reason));
    let page = page(kind, type_);
    let list =
        |kind: &str, namespace: &str| format!("kubectl get {} -n {}", kind.to_lowercase(), word(namespace));
    let report = || get("targetreport", name, "-o yaml");
    let trace = || format!("solar-controller trace {}/{name}", kind.to_lowercase());
    let (fix, command, page) = match (&explanation.cause, reason) {
        (Cause::Host { .. }, oci_cleanup::DELETION_PENDING) => (
            "Wait: the registry has accepted the deletion, and carries it out later. Targets are not affected.",
            trace(),
            "troubleshoot#tags-are-not-deleted",
        ),
        (Cause::Host { .. }, oci_cleanup::DELETE_FAILED) => (
            "Allow deletions in the registry. It keeps unused tags until then, but ready Targets are not affected.",
            trace(),
            "troubleshoot#tags-are-not-deleted",
        ),
        (Cause::Host { host: address, is_plain }, _) => return host(address, *is_plain),
        (Cause::NoRepository(_), _) => (
            "Create the repository, or let the registry create repositories on a push. Each Target and each Release needs one, and the command lists the repositories known so far. Pushes continue within five minutes.",
            "kubectl get rendertasks -A -o custom-columns=HOST:.spec.baseURL,REPOSITORY:.spec.repository"
                .to_owned(),
            "troubleshoot#a-missing-repository",
        ),
        (Cause::Secret { name, .. }, _) => (
            "Correct the Secret, or the Registry that names it. Everything continues by itself within five minutes.",
            list("secrets", &name.namespace),
            "troubleshoot#a-secret",
        ),
        (Cause::Registry { name, .. }, registry_resolved::NOT_FOUND) => (
            "Create the Registry, or correct spec.renderRegistryRef.",
            list("registries", &name.namespace),
            page,
        ),
        (Cause::Registry { name, .. }, _) => {
            let fix = match reason {
                registry_resolved::NOT_WATCHED => {
                    "Add the namespace to --watch-namespace and restart, or use another Registry."
                }
                registry_resolved::INVALID_HOSTNAME => "Correct spec.hostname of the Registry.",
                _ => "Set spec.solarSecretRef of the Registry.",
            };
            (fix, get("registry", name, "-o yaml"), page)
        }
        (Cause::NotGranted { to, .. }, _) => {
            let fix = match *kind {
                "Target" => "Create a ReferenceGrant there, from Target and RenderArtifact to Registry.",
                _ => "Create a ReferenceGrant there that allows the reference.",
            };
            (fix, list("referencegrants", to) + " -o yaml", "grants#examples")
        }
        (Cause::Missing(missing), _) => {
            ("Create it, or correct the reference to it.", list(missing.kind, &missing.name.namespace), page)
        }
        (Cause::NoRegistryBinding { .. }, _) => (
            "Create a RegistryBinding from a Registry with that host that names or selects the Target, or add a ReferenceGrant for an existing one.",
            "kubectl get registrybindings -A".to_owned(),
            "bindings",
        ),
        (Cause::InUse, _) => (
            "It is being deleted, and works until its users are gone. If that was a mistake, create a copy with another name, and let them refer to it. If it waits for a Target to see what it keeps, resume or repair that Target.",
            kubectl("describe", kind, name),
            "controller#finalizers",
        ),
        (Cause::Quota(quota), _) => (
            "Raise the quota, or delete objects that count against it. Everything continues by itself.",
            kubectl("describe", "resourcequota", quota),
            "troubleshoot#a-quota",
        ),
        (Cause::Finalizer(_), _) => (
            "Find out why its program does not remove the finalizer. If that program is gone, remove it yourself.",
            get(kind, name, "-o yaml --show-managed-fields"),
            "troubleshoot#a-finalizer",
        ),
        (Cause::StatusNotWritten(_), _) => (
            "Let the controller write the status: correct its role, or the webhook or policy that the message names.",
            kubectl("describe", kind, name),
            "troubleshoot#a-status-cannot-be-written",
        ),
        (Cause::ClusterFails, installed::UNHEALTHY) => return unhealthy(name),
        (Cause::ClusterFails, _) if explanation.path.iter().any(|it| it.state == LACKS_SIGNED_CHART) => (
            "If Flux refuses the signature, run `connect` or apply `bootstrap` again, or look for a foreign tag. Otherwise check that the cluster can pull from the registry.",
            report(),
            "troubleshoot#flux-refuses-a-signature",
        ),
        (Cause::ClusterFails, _) => (
            "Correct the Release, or fix the problem on the cluster that the message describes. Flux retries automatically.",
            report(),
            "troubleshoot#a-release-fails-on-a-cluster",
        ),
        (Cause::ClusterSilent, report_problem::OTHER_TARGET) => (
            "Let the cluster pull the bootstrap charts of this Target, or let it report for the Target whose charts it pulls.",
            report(),
            "targetreport#conditions",
        ),
        (Cause::ClusterSilent, report_problem::SEVERAL_CLUSTERS) => (
            "Give each cluster a Target of its own, or stop the agent of the copy.",
            report(),
            "targetreport#conditions",
        ),
        (Cause::ClusterSilent, report_problem::EARLIER_TARGET) => (
            "Send a new report. If this one is new, correct the clock of its cluster first, or spec.observedAt in the report.",
            report(),
            "targetreport#conditions",
        ),
        (Cause::ClusterSilent, _) => (
            "Check the agent on that cluster, or send a new report. The command assumes that your kubeconfig context is named like the Target.",
            format!("kubectl logs deployment/solar-agent -n flux-system --context {}", word(&name.name)),
            "troubleshoot#a-cluster-is-silent",
        ),
        (Cause::ClusterBehind, _) => {
            ("Wait, or look at what Flux waits for.", report(), "troubleshoot#a-cluster-stays-behind")
        }
        (Cause::Unprocessed, _) => (
            "Check whether the controller is running.",
            CHECK_CONTROLLER.to_owned(),
            "troubleshoot#no-controller-is-running",
        ),
        (_, bootstrap_ready::REPLACED) => (
            "If there is another management cluster, use that one. If this one was restored, or should be in charge again, apply git, and see what it takes to get the fleet back.",
            "solar-controller recover --dry-run".to_owned(),
            page,
        ),
        (_, bootstrap_ready::OUTDATED) => (
            "Apply git first, as your pipeline does. Then run the command in that checkout.",
            "solar-controller recover".to_owned(),
            "restore#recover",
        ),
        (_, component_version_resolved::LOOKING_UP) => ("Wait for the registry to answer.", trace(), page),
        (_, ready::SUSPENDED) => {
            ("Resume it.", format!("solar-controller resume {}", word(&name.to_string())), page)
        }
        (_, releases_resolved::NO_RELEASE_BINDINGS) => {
            ("Give it the labels that a Release selects.", get(kind, name, "--show-labels"), page)
        }
        (_, releases_rendered::HELD_BACK) => (
            "Correct the Release, or revert its last change. Its workloads stay as they are.",
            kubectl("describe", kind, name),
            "applications#what-an-edit-does",
        ),
        (_, removing::AWAITING_CONFIRMATION) => (
            "Check the cluster, and then confirm the removal with the command in the cause.",
            kubectl("describe", kind, name),
            page,
        ),
        (
            _,
            removing::TOO_MANY_UNINSTALLS
            | removing::UNBINDING_NOT_SEEN
            | removing::MAYBE_BOUND
            | deliverable::REMOVAL_UNCONFIRMED,
        ) => (
            "To keep the workload, revert the change that removes it. If it should go, run `solar-controller confirm-removal` for the Release.",
            kubectl("describe", kind, name),
            "troubleshoot#a-removal-waits-for-a-confirmation",
        ),
        (_, removing::KEEP_NOT_APPLIED) => (
            "Put the Release back on the Target, and take it off once it is installed. If its objects may go, run `solar-controller confirm-removal` for the Release.",
            kubectl("describe", kind, name),
            "troubleshoot#a-removal-waits-for-a-confirmation",
        ),
        (_, deliverable::AWAITING_CHECK | deliverable::CHECK_FAILED) => return rollout(name, reason),
        _ if type_ == rolled_out::TYPE => return rollout(name, reason),
        _ if type_ == render_task::JOB_FAILED => (
            "Correct the cause. Unless its input is wrong, the chart is tried again, or at once with the command.",
            format!(
                "{} --overwrite {RENDER_REQUEST_ANNOTATION}=\"$(date)\"",
                kubectl("annotate", kind, name)
            ),
            page,
        ),
        // The pages do not show it, because it may quote files.
        _ if *kind == "PackageRevision" => (
            "The command shows the cause, which may quote the files of the package.",
            kubectl("describe", kind, name),
            page,
        ),
        _ => (
            "Correct the field or the object named in the message. The controller then continues automatically.",
            kubectl("describe", kind, name),
            page,
        ),
    };
    Advice::new(fix, command, page)
}

/// For `targets` that hold `release` for this reason. There must be at least one.
pub(crate) fn hold(release: &ObjectName, reason: HoldReason, targets: &[ObjectName]) -> Advice {
    let (own, first) = (word(&release.to_string()), &targets[0]);
    let trace = format!("solar-controller trace {}", word(&format!("target/{first}")));
    match reason {
        _ if reason.needs_confirmation() => {
            // A binding may still be meant for it, so each Target has to be named.
            let named = targets.iter().filter(|_| reason == HoldReason::MaybeBound).take(MAX_NAMES);
            let flags: Vec<_> = named.map(|it| format!(" --target {}", word(&it.to_string()))).collect();
            Advice::new(
                "To keep the workload, revert the change that removes it. Only run the command if it should be uninstalled.",
                format!("solar-controller confirm-removal {own}{}", flags.concat()),
                "troubleshoot#a-removal-waits-for-a-confirmation",
            )
        }
        HoldReason::AwaitingCheck | HoldReason::CheckFailed => rollout(release, reason.as_str()),
        HoldReason::Restored => Advice::new(
            "Apply git, or revert a commit that was stopped. Only run the command if the Release should replace what the clusters run.",
            format!("solar-controller accept-restore {own}"),
            "restore#older-content-after-a-restore",
        ),
        HoldReason::Waiting => Advice::new(
            "It continues by itself once what it waits for has arrived.",
            trace,
            "keep-mistakes-small#held-releases",
        ),
        _ => Advice::new(
            "If the message names a mistake, correct it. Meanwhile the workloads of the Release stay as they are, and the Targets deliver all other Releases.",
            trace,
            "keep-mistakes-small#held-releases",
        ),
    }
}

/// For a workload that is unhealthy on the cluster of `target`.
pub(crate) fn unhealthy(target: &ObjectName) -> Advice {
    Advice::new(
        "Look at the Pods of the object that the message names, on that cluster. If a change is at fault, correct or undo it.",
        get("targetreport", target, "-o yaml"),
        "troubleshoot#a-workload-is-unhealthy",
    )
}

/// For `targets` that the command `verb` suspends or resumes.
pub(crate) fn suspension(fix: &str, verb: &str, targets: &[ObjectName]) -> Advice {
    let names: Vec<_> = targets.iter().take(MAX_NAMES).map(|it| word(&it.to_string())).collect();
    Advice::new(fix, format!("solar-controller {verb} {}", names.join(" ")), "clusters#suspend")
}

/// For a removal in its delay, on these `targets`. There must be at least one.
pub(crate) fn removal(targets: &[ObjectName], are_suspended: bool) -> Advice {
    let namespace = &targets[0].namespace;
    let names = targets.iter().filter(|it| it.namespace == *namespace).take(MAX_NAMES);
    let names: Vec<_> = names.map(|it| word(&it.name)).collect();
    let (fix, change) = if are_suspended {
        (
            "The Targets are suspended, so they remove nothing yet. If the removal is a mistake, revert the change before you resume them.",
            "-",
        )
    } else {
        (
            "If that is a mistake, revert the change before the delay ends. After the delay, only maxUninstalls can stop the removal. To gain time, suspend the Targets with this command.",
            "=true",
        )
    };
    let command = format!(
        "kubectl annotate target {} -n {} {SUSPEND_ANNOTATION}{change}",
        names.join(" "),
        word(namespace)
    );
    let rest = targets.len() - names.len();
    let rest = (rest > 0)
        .then(|| format!(" The command leaves out {rest} Targets, so run `status` again after it."));
    Advice::new(format!("{fix}{}", rest.unwrap_or_default()), command, "troubleshoot#a-removal-has-begun")
}

/// For `targets` of one namespace that get `release` once they have the `labels`, each as `KEY=VALUE`. There must be a Target.
pub(crate) fn labels(targets: &[ObjectName], labels: &[String], release: &ObjectName) -> Advice {
    let names: Vec<_> = targets.iter().take(MAX_NAMES).map(|it| word(&it.name)).collect();
    let labels: Vec<_> = labels.iter().map(|it| word(it)).collect();
    Advice::new(
        format!(
            "Correct the labels. The command sets the labels that Release {release} selects, and so installs that Release. If a Target should stay empty, suspend it."
        ),
        format!(
            "kubectl label target {} -n {} --overwrite {}",
            names.join(" "),
            word(&targets[0].namespace),
            labels.join(" ")
        ),
        "troubleshoot#a-selector-misses-its-targets",
    )
}

/// For a finding of this `severity` about a Release, on a Target that the reader may not see.
pub(crate) fn on_unseen_target(release: &ObjectName, severity: Severity) -> Advice {
    let (fix, page) = match severity {
        Severity::Outage => (
            "Correct the Release, or ask the owner of the cluster about what the cause names. Flux tries again by itself.",
            "troubleshoot#a-release-fails-on-a-cluster",
        ),
        Severity::Loss => (
            "If that is a mistake, revert the change before the removal delay ends.",
            "troubleshoot#a-removal-has-begun",
        ),
        Severity::Waiting => (
            "To keep the workload, revert the change that removes it. Otherwise ask the owner of the Targets to confirm the removal.",
            "troubleshoot#a-removal-waits-for-a-confirmation",
        ),
        _ => ("Ask the owner of the Targets why they send no report.", "troubleshoot#a-cluster-is-silent"),
    };
    Advice::new(fix, kubectl("describe", "Release", release), page)
}

/// For the rollout of `release`, whose condition `RolledOut` has this reason.
pub fn rollout(release: &ObjectName, reason: &str) -> Advice {
    rollout_of(release, reason, None)
}

/// Returns the advice for clusters that pull from another address, of which `target` is the first.
pub fn other_address(target: &ObjectName) -> Advice {
    Advice::new(
        "Restore the address, update the mirror, or connect each cluster again. The command takes the Target's name for the context.",
        format!(
            "solar-controller connect {} --cluster-context {}",
            word(&target.to_string()),
            word(&target.name)
        ),
        "registries#move-a-registry",
    )
}

/// Returns the advice for the account and the report of a `target` that is gone.
pub(crate) fn left_behind(target: &ObjectName) -> Advice {
    Advice::new(
        "If the cluster is retired, delete what is left. Otherwise create the Target again.",
        format!("solar-controller agent-account {} --revoke", word(&target.to_string())),
        "clusters#tokens",
    )
}

/// Returns the advice for agents that ignore the login in their chart.
pub(crate) fn ignored_login() -> Advice {
    Advice::new(
        "Send a new login from the management cluster that is to be in charge. Check --server and --server-ca. If the agent \
         needs none, remove the annotation solar.opendefense.cloud/login from its Target.",
        "solar-controller recover",
        "restore#agents-after-a-restore",
    )
}

/// Like [`rollout`], but an approval names `revision`, so that a copied command cannot approve a later one.
fn rollout_of(release: &ObjectName, reason: &str, revision: Option<&str>) -> Advice {
    let (stalled, waits) = ("troubleshoot#a-rollout-has-stalled", "release#rolledout");
    let (fix, verb, page) = match reason {
        rolled_out::BUDGET_EXCEEDED => {
            ("Correct the Release, or remove the cause on the Targets.", "status", stalled)
        }
        rolled_out::TOO_FEW_TARGETS => (
            "Add a Target to the stage, correct its targetSelector, or lower its minTargets.",
            "status",
            stalled,
        ),
        rolled_out::WITHDRAWN => (
            "Correct or revert the change in the Release or its Targets. The command shows how to try the same revision again.",
            "status",
            stalled,
        ),
        rolled_out::INVALID => ("Correct the field that the message names.", "status", stalled),
        rolled_out::REVISION_NOT_STORED => {
            ("Apply the CRDs and the roles of the controller's version.", "status", stalled)
        }
        rolled_out::OUTSIDE_WINDOW => ("Wait for the window of the stage, or edit it.", "status", waits),
        rolled_out::AWAITING_APPROVAL if revision.is_some() => (
            "Approve the next stage if the change is meant. `rollout diff --render` shows it.",
            "approve",
            waits,
        ),
        rolled_out::AWAITING_CHECK => (
            "Record the result of the check. The command prints the `rollout check` for that, with its revision and scope.",
            "status",
            "checks",
        ),
        rolled_out::CHECK_FAILED => {
            ("Correct the Release, or record another result of the check.", "history", "checks")
        }
        rolled_out::PAUSED => ("Resume the rollout.", "resume", waits),
        _ => ("Follow the rollout.", "status", waits),
    };
    let revision = revision.filter(|_| reason == rolled_out::AWAITING_APPROVAL);
    let flag = revision.map(|it| format!(" --revision {}", word(it))).unwrap_or_default();
    Advice::new(fix, format!("solar-controller rollout {verb} {}{flag}", word(&release.to_string())), page)
}

/// Returns the page and the section about a condition.
fn page(kind: &str, type_: &str) -> &'static str {
    match (kind, type_) {
        ("RegistryBinding", registry_resolved::TYPE) => "bindings#registryresolved-of-a-registrybinding",
        (_, registry_resolved::TYPE) => "target#registryresolved",
        (_, releases_resolved::TYPE) => "target#releasesresolved",
        (_, releases_rendered::TYPE) => "target#releasesrendered",
        (_, bootstrap_ready::TYPE) => "target#bootstrapready",
        (_, target_resolved::TYPE) => "bindings#targetresolved-of-both-kinds",
        (_, release_resolved::TYPE) => "bindings#releaseresolved-of-a-releasebinding",
        (_, accepted::TYPE) => "bindings#accepted-of-a-releasebinding",
        (_, deliverable::TYPE) => "release#deliverable",
        (_, following::TYPE) => "release#following",
        (_, values_valid::TYPE) => "release#valuesvalid",
        (_, component_version_resolved::TYPE) | ("Release", _) => "release#conditions",
        (_, available::TYPE) | ("ComponentVersion", _) => "componentversion#conditions",
        (_, discovered::TYPE) | ("Component", _) => "discovery#status",
        (_, render_task::JOB_FAILED) => "rendertask#failed-attempts",
        ("Target", _) => "target#ready",
        ("Registry", _) => "registry#ready",
        ("Profile", _) => "profile#conditions",
        ("ReleaseBinding" | "RegistryBinding", _) => "bindings",
        ("PackageRevision", _) => "packagerevision#conditions",
        ("RenderTask", _) => "rendertask#conditions-of-a-rendertask",
        ("RenderArtifact", _) => "renderartifact#conditions-of-a-renderartifact",
        _ => "troubleshoot",
    }
}

/// Returns the command that does `verb` to one object.
fn kubectl(verb: &str, kind: &str, name: &ObjectName) -> String {
    format!("kubectl {verb} {} {} -n {}", kind.to_lowercase(), word(&name.name), word(&name.namespace))
}

fn get(kind: &str, name: &ObjectName, options: &str) -> String {
    format!("{} {options}", kubectl("get", kind, name))
}

/// For a registry that does not work.
pub fn host(host: &str, is_plain: bool) -> Advice {
    let url = word(&format!("{}://{host}/v2/", if is_plain { "http" } else { "https" }));
    Advice::new(
        "Check that the registry works, and that the controller can reach it. Everything continues by itself.",
        format!("curl -sSi --max-time 10 {url}"),
        "troubleshoot#a-registry-host",
    )
}

/// For a render pool without a free slot.
pub fn render_pool() -> Advice {
    Advice::new(
        "Wait, or restart with a higher --max-concurrent-renders.",
        "solar-controller debug",
        "troubleshoot#the-render-pool",
    )
}

/// For an actor that hangs.
pub fn hang() -> Advice {
    Advice::new(
        "Save the bundle for a bug report, then restart the controller.",
        "solar-controller debug --bundle > bundle.txt",
        "troubleshoot#an-actor-hangs",
    )
}

/// For any other object.
pub fn object(kind: &str, name: &ObjectName) -> Advice {
    Advice::new(
        "Correct what the error names. The object is tried again by itself.",
        format!("solar-controller debug {kind}/{name}"),
        "controller#debug",
    )
}

/// For a watch that fails because of `cause`. Without a namespace, it follows all.
pub fn watch(kind: &str, namespace: Option<&str>, cause: &str) -> Advice {
    // The API server names the user whom it refuses.
    let user = cause.split_once("User \"").and_then(|(_, rest)| rest.split_once('"'));
    let (fix, command) = if let Some((user, _)) = user {
        let scope = namespace.map_or_else(|| "-A".to_owned(), |namespace| format!("-n {namespace}"));
        let command = format!("kubectl auth can-i watch {} {scope} --as {}", kind.to_lowercase(), word(user));
        ("Correct the permissions of the controller.", command)
    } else if cause.contains("404") || cause.contains("not found") {
        ("Install the CRDs in crds/.", "kubectl get crds".to_owned())
    } else {
        ("Check the API server, and the network between it and the controller.", API_SERVER.to_owned())
    };
    Advice::new(format!("{fix} The watch is tried again by itself."), command, "troubleshoot#a-watch")
}

/// For a watch that shows changes late.
pub fn late_watch() -> Advice {
    Advice::new(
        "Check the load of the API server, the network, and the CPU limit of the controller.",
        "kubectl top pod -A -l app.kubernetes.io/name=solar-controller",
        "troubleshoot#a-watch",
    )
}

/// For a process that cannot work.
pub fn process() -> Advice {
    Advice::new(
        "Correct the cause. Kubernetes restarts the pod if it fails.",
        CHECK_CONTROLLER,
        "troubleshoot#no-controller-is-running",
    )
}

/// For a controller whose clock differs from that of the API server.
pub fn clock() -> Advice {
    Advice::new(
        "Synchronize the clock of the controller's node.",
        format!("{CHECK_CONTROLLER} -o wide"),
        "operate#status",
    )
}

/// For a CRD that is missing or outdated.
pub fn crds() -> Advice {
    Advice::new(
        "Install the CRDs of this version.",
        "solar-controller crds | kubectl apply --server-side -f -",
        "troubleshoot#a-crd-is-outdated",
    )
}

/// For another client that changes a status.
pub fn fight(kind: &str, name: &ObjectName) -> Advice {
    Advice::new(
        "Find the other client in managedFields, and stop it.",
        get(kind, name, "-o yaml --show-managed-fields"),
        "troubleshoot#another-client-changes-a-status",
    )
}

/// For wakes that change nothing.
pub fn idle_wakes(kind: &str, name: &ObjectName) -> Advice {
    Advice::new(
        "Find out what changes the object again and again.",
        get(kind, name, "--watch -o yaml"),
        "troubleshoot#reconciles-without-effect",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_for_a_watch_checks_its_cause() {
        let refused = "forbidden: targets is forbidden: User \"system:serviceaccount:a:b\" cannot watch it";
        for (cause, namespace, expected) in [
            (refused, None, "kubectl auth can-i watch target -A --as system:serviceaccount:a:b"),
            (
                refused,
                Some("fleet"),
                "kubectl auth can-i watch target -n fleet --as system:serviceaccount:a:b",
            ),
            ("404 page not found", None, "kubectl get crds"),
            ("connection refused", None, "kubectl get --raw '/readyz?verbose'"),
        ] {
            assert_eq!(watch("Target", namespace, cause).command, expected);
        }
    }
}
