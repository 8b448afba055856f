//! The status of a package after a rendering.

use jiff::Timestamp;
use krm::{FunctionResult, RenderError, ResultItem, Severity, yaml};
use solar_api::conditions::package_revision::{RENDER_FAILED, RENDERED};
use solar_api::names::PUSH_ON_RENDER_FAILURE_ANNOTATION;
use solar_api::{
    FunctionMessage, FunctionResults, GitLock, PackageCondition, PackageLocator, PackageMetadata,
    PackageRevision, PackageRevisionResourcesStatus, ReadinessGate, RenderStatus, ResourceIdentifier,
    ResultField, ResultFile,
};

use solar_core::package_revision::fit_conflicts;
use solar_core::package_revision::source::Files;
use solar_core::render_task::{Fault, JobOutcome};
use solar_core::reporting::condition::{Wanted, fit_text};
use solar_core::reporting::summary::Summary;

/// Maximum size of the messages in `status.renderStatus`, in bytes. They must fit into one object together with the
/// files.
const MAX_RESULTS: usize = 128 * 1024;
/// Maximum size of the log of one function, in bytes.
const MAX_LOG: usize = 16 * 1024;

/// The name of the upgrade in `status.renderStatus`, beside the images of functions.
const UPGRADE: &str = "upgrade";
/// The same for what keeps the files from becoming a chart.
const CHART: &str = "chart";

/// Returns how a job ends after this error. Only failures outside of the package are retried.
pub fn failure(error: &RenderError) -> JobOutcome {
    let fault = match error {
        RenderError::Unavailable { .. } => Fault::External { retry_after: None },
        RenderError::Failed(_) => Fault::Input,
    };
    JobOutcome::Failed { fault, message: error.to_string() }
}

/// Returns whether the files are written even if the rendering failed.
pub fn writes_failures(revision: &PackageRevision) -> bool {
    let annotations = revision.metadata.annotations.as_ref();
    annotations
        .and_then(|all| all.get(PUSH_ON_RENDER_FAILURE_ANNOTATION))
        .is_some_and(|value| value == "true")
}

/// Returns whether the results in the status are those of a failure.
pub fn has_failed(status: Option<&PackageRevisionResourcesStatus>) -> bool {
    let results = status.and_then(|status| status.render_status.as_ref());
    results.is_some_and(|results| !results.error.is_empty())
}

/// Returns the status of files after a rendering that succeeded, or failed because of `cause`.
///
/// The `observedGeneration` of the condition is the `generation` of the files, so `kubectl wait` never mistakes the
/// result of older files for that of the current ones.
pub fn content_status(
    stored: &PackageRevisionResourcesStatus,
    results: Option<RenderStatus>,
    cause: Option<&str>,
    generation: i64,
    now: Timestamp,
) -> PackageRevisionResourcesStatus {
    let conditions =
        Summary::default().updated(&stored.conditions, &[rendered(cause, results.as_ref())], generation, now);
    PackageRevisionResourcesStatus {
        observed_generation: Some(generation),
        conditions: conditions.unwrap_or_else(|| stored.conditions.clone()),
        render_status: results,
    }
}

/// Returns whether the status says that the files of this `generation` are rendered, or failed because of `cause`.
pub fn is_reported(stored: &PackageRevisionResourcesStatus, cause: Option<&str>, generation: i64) -> bool {
    let now = Timestamp::UNIX_EPOCH;
    let wanted = rendered(cause, stored.render_status.as_ref());
    Summary::default().updated(&stored.conditions, &[wanted], generation, now).is_none()
}

fn rendered(cause: Option<&str>, results: Option<&RenderStatus>) -> Wanted {
    match cause {
        None => Wanted::yes(RENDERED, RENDERED, warning(results)),
        Some(cause) => Wanted::no(RENDERED, RENDER_FAILED, cause),
    }
}

/// Returns the errors that functions have reported without failing, for example about their configuration, and what keeps
/// the files from becoming a chart. Usually the text is empty.
pub fn warning(results: Option<&RenderStatus>) -> String {
    let items = results.and_then(|results| results.result.as_ref()).map(|result| &*result.items);
    let warnings = items.unwrap_or_default().iter().filter(|item| item.exit_code == 0).filter_map(|item| {
        if item.image == CHART {
            return Some(item.results.iter().map(|it| &*it.message).collect::<Vec<_>>().join("; "));
        }
        let error = item.results.iter().find(|result| result.severity == Severity::Error.as_str())?;
        Some(format!("{} reports an error, but has not failed: {}", item.image, error.message))
    });
    warnings.collect::<Vec<_>>().join("; ")
}

/// Returns the results of all functions for `status.renderStatus`, after the `conflicts` of the upgrade that created
/// the files. Very long results are truncated.
pub fn render_status(conflicts: &[String], steps: &[FunctionResult], cause: Option<&str>) -> RenderStatus {
    let mut left = MAX_RESULTS;
    let upgrade = (!conflicts.is_empty()).then(|| warnings_of(UPGRADE, conflicts));
    let steps = steps.iter().map(|step| function_result(step, &mut left));
    let items: Vec<_> = upgrade.into_iter().chain(steps).collect();
    let exit_code = i32::from(cause.is_some() || items.iter().any(|item| item.exit_code != 0));
    RenderStatus {
        result: Some(FunctionResults { exit_code, items }),
        error: cause.map(|cause| fit_text(cause, MAX_LOG)).unwrap_or_default(),
    }
}

/// Adds the [obstacles](crate::chart::obstacles) of the rendered files to their `status`.
pub fn add_obstacles(status: &mut RenderStatus, obstacles: &[String]) {
    if let Some(results) = status.result.as_mut().filter(|_| !obstacles.is_empty()) {
        results.items.push(warnings_of(CHART, &fit_conflicts(obstacles)));
    }
}

/// Returns the warnings of the step `name` in the form of a function's results.
fn warnings_of(name: &str, messages: &[String]) -> solar_api::FunctionResult {
    let warning = |message: &String| FunctionMessage {
        message: message.clone(),
        severity: Severity::Warning.as_str().into(),
        ..Default::default()
    };
    solar_api::FunctionResult {
        image: name.into(),
        results: messages.iter().map(warning).collect(),
        ..Default::default()
    }
}

fn function_result(step: &FunctionResult, left: &mut usize) -> solar_api::FunctionResult {
    let log = if step.stderr.is_empty() { &step.execution_error } else { &step.stderr };
    let mut results = Vec::new();
    for item in &step.results {
        let message = function_message(item);
        let size = serde_json::to_string(&message).map_or(0, |text| text.len());
        let Some(rest) = left.checked_sub(size) else {
            let missing = step.results.len() - results.len();
            let message = format!("{missing} more messages are left out");
            results.push(FunctionMessage {
                message,
                severity: Severity::Info.as_str().into(),
                ..Default::default()
            });
            break;
        };
        *left = rest;
        results.push(message);
    }
    solar_api::FunctionResult {
        image: step.image.clone(),
        exec: step.exec.clone(),
        stderr: fit_text(log, MAX_LOG),
        exit_code: step.exit_code,
        results,
    }
}

fn function_message(item: &ResultItem) -> FunctionMessage {
    FunctionMessage {
        message: item.message.clone(),
        severity: item.severity.map(|severity| severity.as_str().to_owned()).unwrap_or_default(),
        resource_ref: item.resource.as_ref().map(|resource| ResourceIdentifier {
            api_version: resource.api_version.clone(),
            kind: resource.kind.clone(),
            name: resource.name.clone(),
            namespace: resource.namespace.clone(),
        }),
        field: item.field.as_ref().map(|field| ResultField {
            path: field.path.clone(),
            current_value: field.current_value.clone(),
            proposed_value: field.proposed_value.clone(),
        }),
        file: item.file.as_ref().map(|file| ResultFile { path: file.path.clone(), index: file.index }),
        tags: item.tags.clone(),
    }
}

/// The fields of the Kptfile that a PackageRevision repeats.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KptfileFields {
    /// For `spec.readinessGates`.
    pub readiness_gates: Vec<ReadinessGate>,
    /// For `spec.packageMetadata`.
    pub metadata: PackageMetadata,
    /// For `status.packageConditions`.
    pub conditions: Vec<PackageCondition>,
    /// For `status.upstreamLock`.
    pub upstream_lock: Option<PackageLocator>,
}

impl KptfileFields {
    /// Reads the Kptfile of a package. Returns `None` if it is missing or not valid YAML.
    pub fn read(files: &Files) -> Option<Self> {
        let root = yaml::parse(files.get(krm::package::KPTFILE)?).ok()?.into_iter().next()?.root;
        let text = |node: &yaml::Node, keys: &[&str]| {
            node.at(keys).and_then(yaml::Node::text).unwrap_or_default().to_owned()
        };
        let items = |keys: &[&str]| root.at(keys).map(yaml::Node::items).unwrap_or_default();
        let texts = |keys: &[&str]| {
            let pairs = root.at(keys).into_iter().flat_map(yaml::Node::pairs);
            pairs
                .map(|(key, value)| (key.value.clone(), value.text().unwrap_or_default().to_owned()))
                .collect()
        };
        let gates = items(&["info", "readinessGates"]).iter();
        let conditions = items(&["status", "conditions"]).iter();
        Some(Self {
            readiness_gates: gates
                .map(|gate| ReadinessGate { condition_type: text(gate, &["conditionType"]) })
                .collect(),
            metadata: PackageMetadata {
                labels: texts(&["metadata", "labels"]),
                annotations: texts(&["metadata", "annotations"]),
            },
            conditions: conditions
                .map(|condition| PackageCondition {
                    type_: text(condition, &["type"]),
                    status: text(condition, &["status"]),
                    reason: text(condition, &["reason"]),
                    message: text(condition, &["message"]),
                })
                .collect(),
            upstream_lock: root.get("upstreamLock").map(|lock| PackageLocator {
                type_: text(lock, &["type"]),
                git: lock.get("git").map(|git| GitLock {
                    repo: text(git, &["repo"]),
                    directory: text(git, &["directory"]),
                    ref_: text(git, &["ref"]),
                    commit: text(git, &["commit"]),
                }),
            }),
        })
    }
}
