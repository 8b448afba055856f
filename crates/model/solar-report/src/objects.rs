//! The parts of Flux's objects that a report needs. A missing or unexpected field reads as absent, so that any version of
//! Flux can be read. Values are never kept.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::resources::{Resource, Rule};
use crate::unfinished::Unfinished;
use crate::workload::Id;
use crate::{advice, awaited};

/// The name of the top HelmRelease and its OCIRepository.
pub const BOOTSTRAP: &str = "bootstrap";
/// A new value makes Flux reconcile an object at once.
pub const REQUESTED_AT_ANNOTATION: &str = "reconcile.fluxcd.io/requestedAt";
/// The agent sets it on the HelmRelease of a workload whose first installation has `post-install` hooks.
pub const POST_INSTALL_ANNOTATION: &str = "solar.opendefense.cloud/has-post-install-hooks";
/// A person sets it to `true` on the HelmRelease of a workload that does not need the hooks which Flux has skipped.
pub(crate) const NO_HOOKS_ANNOTATION: &str = "solar.opendefense.cloud/needs-no-install-hooks";
/// Release charts set it from template version 6 on.
const PATCHES_ANNOTATION: &str = "solar.opendefense.cloud/patches";
/// The field manager with which Flux writes the objects of charts.
pub(crate) const FLUX_MANAGER: &str = "helm-controller";
/// The timeout of a HelmRelease that states none.
const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

fn text(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(ToOwned::to_owned)
}

pub(crate) fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

pub(crate) fn annotation(object: &Value, name: &str) -> Option<String> {
    text(&object["metadata"]["annotations"][name])
}

/// A condition of an object.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Condition {
    /// `None` stands for Unknown.
    pub holds: Option<bool>,
    pub reason: String,
    pub message: String,
    pub since: Option<Timestamp>,
}

pub(crate) fn condition<'a>(object: &'a Value, type_: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|it| it["type"] == type_)
}

impl Condition {
    fn current(object: &Value, type_: &str) -> Option<Self> {
        let found = condition(object, type_)?;
        let generation = found.get("observedGeneration").unwrap_or(&object["status"]["observedGeneration"]);
        (*generation == object["metadata"]["generation"]).then(|| Self::of(found))
    }

    /// Returns whether Flux has ended an attempt because a newer revision had arrived.
    pub fn is_cancelled(&self) -> bool {
        self.reason == "HealthCheckCanceled" || self.message.ends_with("context canceled")
    }

    pub fn of(found: &Value) -> Self {
        Self {
            holds: found["status"].as_str().and_then(|status| status.to_lowercase().parse().ok()),
            reason: text(&found["reason"]).unwrap_or_default(),
            message: text(&found["message"]).unwrap_or_default(),
            since: time(&found["lastTransitionTime"]),
        }
    }
}

/// What both kinds have.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Common {
    pub name: String,
    pub is_deleting: bool,
    pub is_suspended: bool,
    /// The field manager that has changed the spec from its chart.
    pub editor: Option<String>,
    /// The version of the release chart that contains the object. Charts before template version 3 do not stamp it.
    pub stamp: Option<String>,
    pub ready: Option<Condition>,
}

impl Common {
    fn of(object: &Value) -> Self {
        Self {
            name: text(&object["metadata"]["name"]).unwrap_or_default(),
            is_deleting: !object["metadata"]["deletionTimestamp"].is_null(),
            is_suspended: object["spec"]["suspend"] == true,
            // `connect` has written that spec, even if a Release sets a field of it, such as the pull Secret.
            editor: editor(object).filter(|_| object["metadata"]["name"] != BOOTSTRAP),
            stamp: annotation(object, "solar.opendefense.cloud/release-chart"),
            ready: Condition::current(object, "Ready"),
        }
    }
}

/// Returns a manager that owns fields of the spec which Flux does not own. Returns `None` if Flux has not written the spec.
fn editor(object: &Value) -> Option<String> {
    let writes = object["metadata"]["managedFields"].as_array()?;
    let fields = |write: &Value| {
        let mut paths = BTreeSet::new();
        add_paths(&write["fieldsV1"]["f:spec"], "", &mut paths);
        paths.remove("/f:suspend");
        paths
    };
    let of_flux: BTreeSet<_> =
        writes.iter().filter(|it| it["manager"] == FLUX_MANAGER).flat_map(fields).collect();
    let edit = writes.iter().find(|write| !of_flux.is_empty() && !fields(write).is_subset(&of_flux))?;
    Some(text(&edit["manager"]).unwrap_or_default())
}

fn add_paths(fields: &Value, parent: &str, to: &mut BTreeSet<String>) {
    for (name, inner) in fields.as_object().into_iter().flatten().filter(|(name, _)| *name != ".") {
        let path = format!("{parent}/{name}");
        add_paths(inner, &path, to);
        to.insert(path);
    }
}

/// A Helm release in the history of a HelmRelease.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Deployed {
    pub revision: i64,
    pub digest: Option<String>,
    /// Flux appends `+` and a part of the digest.
    pub chart_version: Option<String>,
    pub app_version: Option<String>,
    /// Whether it is the last attempt, with its values.
    pub is_latest: bool,
}

/// A HelmRelease.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts of one object")]
pub struct HelmRelease {
    pub(crate) common: Common,
    /// The Helm release that contains it.
    pub(crate) owner: Option<String>,
    /// The unique name, on the middle level.
    pub(crate) unique_name: Option<String>,
    pub(crate) is_workload: bool,
    pub(crate) has_target_values: bool,
    /// Whether it suspends its workload's HelmRelease on purpose, on the middle level.
    pub(crate) hands_over: bool,
    /// Whether it outlives its release chart on purpose.
    pub(crate) is_kept: bool,
    /// Whether Helm gets values from a Secret.
    pub(crate) has_secret_values: bool,
    pub(crate) unfinished: Option<Unfinished>,
    /// Whether it is a first installation, which Flux would retry as an upgrade, and its release chart could prevent that.
    pub(crate) may_skip_hooks: bool,
    /// Whether Flux has begun to install it, as opposed to adopting a release, and has not succeeded yet.
    pub(crate) is_first_installation: bool,
    /// Whether a person has said that it runs without its install hooks.
    pub(crate) needs_no_hooks: bool,
    /// The name of the Helm release, once it has a record.
    pub(crate) release_name: Option<String>,
    /// The digest of Helm's last record.
    pub(crate) last_record: Option<String>,
    /// The HelmReleases that it depends on.
    pub(crate) dependencies: Vec<String>,
    /// The name of its OCIRepository.
    pub(crate) source: Option<String>,
    /// Whether Flux has tried the current spec, and whether it has finished. The generation in a condition is not enough: Flux
    /// may write the result of one spec with the generation of the next.
    pub(crate) has_tried_spec: bool,
    pub(crate) has_finished_spec: bool,
    /// Whether Helm's last record is from before the current patches.
    pub(crate) lacks_patches: bool,
    /// Whether `Ready` only repeats a failed upgrade of an earlier spec or another chart.
    pub(crate) has_earlier_failure: bool,
    pub(crate) released: Option<Condition>,
    pub(crate) deployed: Option<Deployed>,
    pub(crate) attempted_version: Option<String>,
    pub(crate) attempted_digest: Option<String>,
    /// Identifies the values of the last attempt.
    pub(crate) attempted_values: Option<String>,
    /// When Helm's last installation, upgrade or rollback began.
    pub(crate) last_action: Option<Timestamp>,
    /// What others have changed in its objects, if Flux has found something.
    pub(crate) drift: Option<String>,
    /// Whether Helm waits for Pods.
    pub(crate) waits: bool,
    /// How long Helm waits for Pods.
    pub(crate) timeout: SignedDuration,
    /// The Deployments, StatefulSets and DaemonSets that it has installed. Older versions of Flux do not list them.
    pub(crate) inventory: Option<Box<[Id]>>,
    /// Whether that list has objects of any kind.
    pub(crate) has_objects: Option<bool>,
    /// Its CronJobs as `NAMESPACE/NAME`, from the same list.
    pub(crate) cron_jobs: Box<[String]>,
    /// Its `healthCheckExprs`.
    pub(crate) rules: Arc<[Rule]>,
    /// An object that needs a rule, and has none.
    pub(crate) lacking_rule: Option<String>,
    /// After a timeout, a sentence about the objects that can have caused it.
    pub(crate) suspects: Option<String>,
    pub(crate) target_namespace: Option<String>,
}

impl HelmRelease {
    /// Returns whether Flux has installed its current spec.
    pub fn is_ready(&self) -> bool {
        self.common.ready.as_ref().is_some_and(|it| it.holds == Some(true))
    }

    /// Returns whether its spec or its chart has changed since Flux's last attempt.
    pub(crate) fn has_new_content(&self, source: Option<&OciRepository>) -> bool {
        let digests = source.and_then(OciRepository::digest).zip(self.attempted_digest.as_deref());
        !self.has_tried_spec || digests.is_some_and(|(wanted, attempted)| wanted != attempted)
    }

    /// Returns the HelmRelease of the release chart, if this is a workload whose namespace was deleted.
    pub(crate) fn owner_of_lost_namespace(&self) -> Option<&str> {
        let failed = self.common.ready.as_ref().filter(|it| it.holds == Some(false))?;
        let is_lost =
            failed.message.contains(&format!("namespaces \"{}\" not found", self.target_namespace.as_ref()?));
        // Nothing is deployed any more if Helm's record was in the namespace.
        self.owner.as_deref().filter(|_| is_lost && self.is_workload && !self.common.is_deleting)
    }

    /// Returns the deployed Helm revision; 0 if there is none.
    pub(crate) fn revision(&self) -> i64 {
        self.deployed.as_ref().map_or(0, |deployed| deployed.revision)
    }
}

impl From<&Value> for HelmRelease {
    fn from(object: &Value) -> Self {
        let status = &object["status"];
        let history = status["history"].as_array().into_iter().flatten();
        let deployed =
            history.enumerate().find(|(_, it)| it["status"] == "deployed").map(|(at, it)| Deployed {
                revision: it["version"].as_i64().unwrap_or_default(),
                digest: digest_of(it, status),
                chart_version: text(&it["chartVersion"]),
                app_version: text(&it["appVersion"]),
                is_latest: at == 0 && it["configDigest"] == status["lastAttemptedConfigDigest"],
            });
        let inventory: Option<Vec<_>> = status["inventory"]["entries"]
            .as_array()
            .map(|entries| entries.iter().filter_map(Resource::of).collect());
        let cron_jobs = inventory.iter().flatten().filter(|it| it.is("batch", "CronJob"));
        let mut references = object["spec"]["valuesFrom"].as_array().into_iter().flatten();
        let (rules, objects) =
            (Rule::all(object, inventory.as_deref()), inventory.as_deref().unwrap_or_default());
        let release = Self {
            common: Common::of(object),
            owner: annotation(object, "meta.helm.sh/release-name"),
            unique_name: annotation(object, "solar.opendefense.cloud/release"),
            is_workload: annotation(object, "solar.opendefense.cloud/component").is_some(),
            has_target_values: object["spec"]["values"]["targetValuesJSON"].is_string(),
            hands_over: object["spec"]["values"]["handOver"] == true,
            is_kept: annotation(object, "helm.sh/resource-policy").as_deref() == Some("keep"),
            has_secret_values: references.any(|it| it["kind"] == "Secret"),
            unfinished: Unfinished::of(object),
            may_skip_hooks: deployed.is_none()
                && status["lastAttemptedReleaseAction"] != "upgrade"
                && annotation(object, PATCHES_ANNOTATION).is_some()
                && annotation(object, POST_INSTALL_ANNOTATION).is_none(),
            is_first_installation: deployed.is_none() && has_begun_to_install(object),
            needs_no_hooks: annotation(object, NO_HOOKS_ANNOTATION).as_deref() == Some("true"),
            release_name: text(&status["history"][0]["name"]),
            last_record: text(&status["history"][0]["digest"]),
            dependencies: object["spec"]["dependsOn"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|it| text(&it["name"]))
                .collect(),
            source: text(&object["spec"]["chartRef"]["name"]),
            has_tried_spec: status["lastAttemptedGeneration"] == object["metadata"]["generation"],
            has_finished_spec: status["observedGeneration"] == object["metadata"]["generation"],
            lacks_patches: lacks_patches(object),
            has_earlier_failure: has_earlier_failure(object).unwrap_or_default(),
            released: Condition::current(object, "Released").filter(|it| !is_superseded(it, object)),
            deployed,
            attempted_version: text(&status["lastAttemptedRevision"]),
            attempted_digest: text(&status["lastAttemptedRevisionDigest"]),
            attempted_values: text(&status["lastAttemptedConfigDigest"]),
            last_action: time(&status["history"][0]["lastDeployed"]),
            drift: Condition::current(object, "Drifted")
                .filter(|it| it.holds == Some(true))
                .map(|it| it.message),
            waits: object["spec"]["upgrade"]["disableWait"] != true,
            timeout: object["spec"]["timeout"]
                .as_str()
                .and_then(solar_core::time::duration::parse)
                .unwrap_or(DEFAULT_TIMEOUT),
            has_objects: status["inventory"]["entries"].as_array().map(|it| !it.is_empty()),
            inventory: inventory.as_ref().map(|entries| entries.iter().filter_map(Id::of).collect()),
            cron_jobs: cron_jobs.map(|it| format!("{}/{}", it.namespace, it.name)).collect(),
            lacking_rule: Rule::lacking(&rules, objects),
            rules,
            suspects: None,
            target_namespace: text(&object["spec"]["targetNamespace"]),
        };
        let decrypts = annotation(object, solar_api::names::DECRYPTS_ANNOTATION).is_some();
        let suspects =
            advice::failed_wait(&release).and_then(|it| awaited::suspects(&it.message, objects, decrypts));
        Self { suspects, ..release }
    }
}

/// Flux only stores `lastAttemptedReleaseAction` with the result of an action, and replaces it with that of the retry.
fn has_begun_to_install(object: &Value) -> bool {
    let running = condition(object, "Ready").and_then(|it| it["message"].as_str()).unwrap_or_default();
    let mut history = object["status"]["history"].as_array().into_iter().flatten();
    running.starts_with("Running 'install' action")
        || history.any(|it| it["version"] == 1 && it["status"] == "failed")
}

/// Returns the digest of the chart in an entry of the history. Flux 2.6 records none for a rollback, but the chart's
/// version contains the start of its digest, and so finds it elsewhere.
fn digest_of(entry: &Value, status: &Value) -> Option<String> {
    let history =
        status["history"].as_array().into_iter().flatten().map(|it| (&it["chartVersion"], &it["ociDigest"]));
    let mut known =
        history.chain([(&status["lastAttemptedRevision"], &status["lastAttemptedRevisionDigest"])]);
    let same_version =
        || known.find_map(|(version, digest)| text(digest).filter(|_| *version == entry["chartVersion"]));
    text(&entry["ociDigest"]).or_else(same_version)
}

/// Reads the annotation that `solar.patchState` writes: the current patches, a record of Helm, and the patches of that record.
fn lacks_patches(object: &Value) -> bool {
    let state = annotation(object, PATCHES_ANNOTATION).unwrap_or_default();
    match state.split(' ').collect::<Vec<_>>()[..] {
        [current, record, applied] => {
            current != applied && object["status"]["history"][0]["digest"] == record
        }
        _ => false,
    }
}

fn has_earlier_failure(object: &Value) -> Option<bool> {
    let (ready, released) = (condition(object, "Ready")?, condition(object, "Released")?);
    let message = released["message"].as_str().filter(|it| ready["message"] == *it)?;
    // Without the annotation, an earlier failure may be that of patches which the current spec still has.
    let hides_patches =
        object["spec"]["postRenderers"].is_array() && annotation(object, PATCHES_ANNOTATION).is_none();
    let is_earlier = !hides_patches
        && released["observedGeneration"].as_i64()? < object["metadata"]["generation"].as_i64()?;
    let is_of_other_chart = !message.contains(object["status"]["lastAttemptedRevision"].as_str()?);
    Some(released["reason"] == "UpgradeFailed" && (is_earlier || is_of_other_chart))
}

/// Returns whether `released` is the result of an attempt that was cancelled, or that had other values than the running one.
fn is_superseded(released: &Condition, object: &Value) -> bool {
    let (status, is_running) =
        (&object["status"], condition(object, "Ready").is_some_and(|it| it["status"] == "Unknown"));
    let last = &status["history"][0];
    released.is_cancelled()
        || is_running
            && last["status"] == "failed"
            && last["configDigest"] != status["lastAttemptedConfigDigest"]
}

/// An OCIRepository.
#[derive(Clone, Debug, PartialEq)]
pub struct OciRepository {
    pub(crate) common: Common,
    /// Its address.
    pub(crate) url: Option<String>,
    /// Whether Flux verifies its charts.
    pub(crate) verifies: bool,
    /// The fingerprints of the certificates that were applied with it.
    pub(crate) trusted_keys: Option<String>,
    /// The digest in its spec.
    pub(crate) pinned: Option<String>,
    /// What it has fetched: `TAG@DIGEST`, or a digest.
    revision: Option<String>,
    /// Where source-controller serves that chart.
    pub(crate) artifact_url: Option<String>,
    /// The version of that chart, if its manifest or its tag shows it.
    pub(crate) version: Option<String>,
    /// Whether it has fetched that for its current spec, and still has it.
    pub(crate) has_artifact: bool,
    /// Whether its status has the artifact for its current spec. Flux writes the conditions first.
    pub(crate) has_finished_spec: bool,
}

impl From<&Value> for OciRepository {
    fn from(object: &Value) -> Self {
        Self {
            common: Common::of(object),
            url: text(&object["spec"]["url"]),
            verifies: object["spec"]["verify"].is_object(),
            trusted_keys: annotation(object, solar_api::names::TRUSTED_KEYS_ANNOTATION),
            pinned: text(&object["spec"]["ref"]["digest"]),
            revision: text(&object["status"]["artifact"]["revision"]),
            artifact_url: text(&object["status"]["artifact"]["url"]),
            version: text(&object["status"]["artifact"]["metadata"]["org.opencontainers.image.version"])
                .or_else(|| Some(text(&object["spec"]["ref"]["tag"])?.replace('_', "+"))),
            has_finished_spec: object["status"]
                .get("observedGeneration")
                .is_none_or(|it| *it == object["metadata"]["generation"]),
            has_artifact: Condition::current(object, "ArtifactInStorage")
                .is_some_and(|it| it.holds == Some(true)),
        }
    }
}

impl OciRepository {
    /// Returns the tag that it has fetched.
    pub fn tag(&self) -> Option<&str> {
        Some(self.revision.as_deref()?.split_once('@')?.0)
    }

    /// Returns the digest that it has fetched.
    pub(crate) fn digest(&self) -> Option<&str> {
        self.revision.as_deref()?.rsplit('@').next()
    }
}
