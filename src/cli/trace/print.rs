//! Prints a tree, and what helps against the cause of a problem.

use jiff::Timestamp;
use serde::Serialize;
use solar_api::conditions::{
    accepted, available, bootstrap_ready, component_version_resolved, oci_cleanup, ready, registry_resolved,
    release_resolved, releases_rendered, releases_resolved, render_task, rolled_out, target_resolved,
    values_valid,
};
use solar_api::names::{RENDER_REQUEST_ANNOTATION, SUSPEND_ANNOTATION};

use solar_explain::advice::{self, Advice, CHECK_CONTROLLER, DOCS};
use solar_explain::{Cause, escape};

use super::kinds::{DELETING, Finding, MISSING, NOT_RECONCILED, State, UNUSABLE};
use super::tree::Node;
use crate::cli::program_name;
use crate::terminal::{Cell, Color, Terminal, age, table};

/// What a request for another attempt is good for.
const TRY_AGAIN: &str = "Try again at once after the correction";
/// Marks the cause in the tree.
const MARKER: &str = "=>";

/// What to do about a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(in crate::cli) struct Help {
    /// What the command is good for.
    pub purpose: String,
    /// A command that shows more or solves the problem.
    pub command: String,
    /// The command that prints the section of the manual about it.
    pub docs: String,
}

impl Help {
    /// Returns the help for the cause in a tree.
    pub fn of(cause: &Node, tree: &Node) -> Self {
        if let Some(explanation) = &cause.explanation
            && matches!(
                explanation.cause,
                Cause::Quota(_)
                    | Cause::Finalizer(_)
                    | Cause::StatusNotWritten(_)
                    | Cause::ClusterBehind
                    | Cause::ClusterFails
                    | Cause::ClusterSilent
            )
        {
            let Advice { fix, command, docs } = advice::of(explanation);
            return Self { purpose: fix.trim_end_matches('.').to_owned(), command, docs };
        }
        let finding = cause.worst().cloned().unwrap_or_default();
        let (namespace, name) = words(cause);
        let (purpose, command) = if cause.kind == "Target" && !std::ptr::eq(cause, tree) {
            ("Find the cause", format!("{} trace target/{namespace}/{name}", program_name()))
        } else if finding.reason == UNUSABLE
            || cause.kind == "Registry"
                && finding.type_ == ready::TYPE
                && ["Target", "RenderTask"].contains(&tree.kind)
        {
            // Secrets are not watched, and the next attempt may be minutes away.
            (TRY_AGAIN, render_request(tree))
        } else {
            command(cause, tree, &finding)
        };
        Self {
            purpose: purpose.to_owned(),
            command,
            docs: format!("{DOCS}{}", section(cause.kind, &finding)),
        }
    }
}

/// Returns namespace and name for a command. They come from a reference if the object is missing.
fn words(node: &Node) -> (String, String) {
    (escape::word(&node.namespace), escape::word(&node.name))
}

fn command(node: &Node, tree: &Node, finding: &Finding) -> (&'static str, String) {
    let (namespace, name) = words(node);
    let kind = node.kind.to_lowercase();
    match &*finding.reason {
        MISSING => ("Look for it", format!("kubectl get {kind} -n {namespace}")),
        NOT_RECONCILED => ("Check whether the controller is running", CHECK_CONTROLLER.to_owned()),
        ready::SUSPENDED => {
            ("Resume it", format!("kubectl annotate {kind} {name} -n {namespace} {SUSPEND_ANNOTATION}-"))
        }
        target_resolved::NOT_GRANTED => {
            // Grants are in the namespace of the referred object, after whose kind the condition is named.
            let kind = finding.type_.strip_suffix("Resolved");
            let referred = node.children.iter().chain([tree]).find(|it| Some(it.kind) == kind);
            let (namespace, _) = words(referred.unwrap_or(node));
            ("List the grants", format!("kubectl get referencegrants -n {namespace} -o yaml"))
        }
        releases_resolved::NO_RELEASE_BINDINGS => (
            "List the bindings",
            format!("kubectl get releasebindings -A --field-selector spec.targetRef.name={name}"),
        ),
        rolled_out::AWAITING_APPROVAL => {
            ("Approve it", format!("{} rollout approve {namespace}/{name}", program_name()))
        }
        _ if finding.type_ == rolled_out::TYPE => {
            ("Follow the rollout", format!("{} rollout status {namespace}/{name}", program_name()))
        }
        // The correction replaces a task with invalid input.
        _ if finding.type_ == render_task::JOB_FAILED && !finding.is_final => {
            (TRY_AGAIN, render_request(node))
        }
        _ => ("Show more", format!("kubectl describe {kind} {name} -n {namespace}")),
    }
}

/// Returns the command that makes a Target or RenderTask try again at once.
fn render_request(node: &Node) -> String {
    let (kind, (namespace, name)) = (node.kind.to_lowercase(), words(node));
    format!(
        "kubectl annotate {kind} {name} -n {namespace} --overwrite {RENDER_REQUEST_ANNOTATION}=\"$(date)\""
    )
}

/// Returns the page and the section about a finding.
pub(super) fn section(kind: &str, finding: &Finding) -> &'static str {
    if finding.reason == target_resolved::NOT_GRANTED {
        return "grants#examples";
    }
    if finding.reason == DELETING {
        return "protection";
    }
    if finding.reason == releases_rendered::HELD_BACK {
        return "clusters#changes-that-are-held-back";
    }
    match &*finding.type_ {
        registry_resolved::TYPE if kind == "RegistryBinding" => {
            "bindings#registryresolved-of-a-registrybinding"
        }
        rolled_out::TYPE => "release#rolledout",
        values_valid::TYPE => "release#valuesvalid",
        registry_resolved::TYPE => "target#registryresolved",
        releases_resolved::TYPE => "target#releasesresolved",
        releases_rendered::TYPE => "target#releasesrendered",
        bootstrap_ready::TYPE if kind == "Target" => "target#bootstrapready",
        target_resolved::TYPE => "bindings#targetresolved-of-both-kinds",
        release_resolved::TYPE => "bindings#releaseresolved-of-a-releasebinding",
        accepted::TYPE => "bindings#accepted-of-a-releasebinding",
        component_version_resolved::TYPE => "release#conditions",
        available::TYPE => "componentversion#conditions",
        oci_cleanup::TYPE => "renderartifact#conditions",
        _ if finding.reason == UNUSABLE => "rendertask#credentials",
        render_task::JOB_FAILED => "rendertask#failed-attempts",
        _ => match kind {
            "Target" => "target#ready",
            "Registry" => "registry#ready",
            "Release" => "release",
            "ComponentVersion" if finding.reason == MISSING => "release#conditions",
            "ComponentVersion" => "componentversion",
            "Profile" => "profile#conditions",
            "PackageRevision" => "packages#conditions-annotations-and-labels",
            "RenderTask" => "rendertask#conditions",
            _ => "troubleshoot",
        },
    }
}

/// Returns the tree as a table, and below it the cause with the help for it.
pub(super) fn text(tree: &Node, terminal: Terminal, now: Timestamp) -> String {
    let mut rows = vec![["", "OBJECT", "STATUS", "SINCE", "MESSAGE"].map(Cell::from)];
    add_rows(tree, tree, "", "", now, &mut rows);
    let mut text = table(&rows, terminal);
    if let Some(cause) = tree.cause() {
        text.push('\n');
        text.push_str(&explain(cause, tree, terminal, now));
    }
    text
}

/// Adds a row for each finding of an object, then the rows of its children.
fn add_rows(node: &Node, root: &Node, branch: &str, below: &str, now: Timestamp, rows: &mut Vec<[Cell; 5]>) {
    let marker = if node.is_cause { Cell::colored(MARKER, Color::Bad) } else { Cell::default() };
    let first = node.findings.first();
    if node.kind.is_empty() {
        rows.push([
            marker,
            Cell::colored(format!("{branch}{}", node.detail), Color::Dim),
            "".into(),
            "".into(),
            "".into(),
        ]);
        return;
    }
    let object = format!("{branch}{}", title(node, root));
    match first {
        None => {
            let detail = Cell::colored(&*node.detail, Color::Dim);
            rows.push([marker, object.into(), Cell::colored("ok", Color::Good), "".into(), detail]);
        }
        Some(first) => rows.push(finding_row(marker, object, first, None, now)),
    }
    let guide = if node.children.is_empty() { below.to_owned() } else { format!("{below}│") };
    for pair in node.findings.windows(2) {
        rows.push(finding_row(Cell::default(), guide.clone(), &pair[1], Some(&pair[0]), now));
    }
    for (at, child) in node.children.iter().enumerate() {
        let is_last = at + 1 == node.children.len();
        let (branch, more) = if is_last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
        add_rows(child, root, &format!("{below}{branch}"), &format!("{below}{more}"), now, rows);
    }
}

/// Returns the row of a finding. The message is left out if the finding `above` has the same, or if it does not matter to users.
fn finding_row(
    marker: Cell,
    object: String,
    finding: &Finding,
    above: Option<&Finding>,
    now: Timestamp,
) -> [Cell; 5] {
    let is_news = finding.state > State::Ready && above.is_none_or(|above| above.message != finding.message);
    let message = if is_news { &*finding.message } else { "" };
    let since = finding.since.filter(|_| finding.state > State::Ready);
    let since = since.map(|since| age(since, now)).unwrap_or_default();
    [
        marker,
        object.into(),
        Cell::colored(finding.label(), color(finding.state)),
        since.into(),
        message.into(),
    ]
}

fn color(state: State) -> Color {
    match state {
        State::Ready | State::Notice => Color::Dim,
        State::Waiting => Color::Waiting,
        State::Failed => Color::Bad,
    }
}

/// Returns kind and name. The namespace is left out if it is that of the first object.
fn title(node: &Node, root: &Node) -> String {
    if node.namespace == root.namespace && !std::ptr::eq(node, root) {
        format!("{} {}", node.kind, node.name)
    } else {
        node.title()
    }
}

fn explain(cause: &Node, tree: &Node, terminal: Terminal, now: Timestamp) -> String {
    let Some(finding) = cause.worst() else { return String::new() };
    let Help { purpose, command, docs } = Help::of(cause, tree);
    let word = terminal.paint(color(finding.state), "Cause:");
    let colon = if finding.reason == MISSING { "" } else { ":" };
    let (title, message) = (escape::line(&cause.subject()), escape::line(&finding.message));
    let reported = cause.explanation.as_ref().and_then(|explanation| explanation.reported_at());
    let reported = reported.map(|time| format!("Reported {} ago.\n", age(time, now))).unwrap_or_default();
    format!("{word} {title}{colon} {message}\n{reported}{purpose}:\n  {command}\nDocumentation:\n  {docs}\n")
}
