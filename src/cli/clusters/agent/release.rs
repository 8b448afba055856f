//! `solar-controller agent-release`: writes a Release that upgrades the agents in stages, and its chart.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use solar_explain::escape;
use solar_terminal::{say, warn};

use super::manifests::chart_template;
use crate::agent::token::NAME;
use crate::cli::args::connection::namespace_name;
use crate::cli::args::values::label;
use crate::cli::clusters::yaml::quoted;

/// Flags of `agent-release`.
#[derive(Debug, Args)]
pub struct AgentReleaseArgs {
    /// Image for the agents. Use the controller's image, which contains the agent
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "IMAGE")]
    pub agent_image: String,
    /// Folder in your repository for the Release and its chart. A later run replaces the chart, and keeps your edits of the Release
    #[arg(long, value_name = "DIR")]
    pub output_dir: PathBuf,
    /// Namespace of the Release and its Targets; by default that of `apply`
    #[arg(short, long, value_parser = namespace_name, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Label of the Targets that get a new agent first
    #[arg(long, default_value = "ring=canary", value_parser = label, value_name = "KEY=VALUE")]
    pub canary: (String, String),
    /// Namespace of Flux on the clusters
    #[arg(long, default_value = "flux-system", value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
}

/// Writes the files, and prints the Release.
///
/// # Errors
/// Names the file that cannot be read or written.
pub fn run(args: &AgentReleaseArgs) -> Result<(), String> {
    let chart = args.output_dir.join("chart");
    let description = format!(
        "# `solar-controller agent-release` replaces this chart. Make your changes in the Release.\n\
         apiVersion: v2\nname: {NAME}\nversion: 1.0.0\n"
    );
    let named = format!("name: {NAME}");
    if read(&chart.join("Chart.yaml"))?.is_some_and(|it| !it.lines().any(|line| line == named)) {
        return Err(format!("{} has another chart: choose another --output-dir", chart.display()));
    }
    let file = args.output_dir.join("release.yaml");
    let existing = read(&file)?;
    if existing.as_ref().is_some_and(|it| !it.contains("file://chart")) {
        return Err(format!("{} has another Release: choose another --output-dir", file.display()));
    }
    write(&chart.join("Chart.yaml"), &description)?;
    write(&chart.join("values.yaml"), &values(&args.agent_image))?;
    write(&chart.join("templates/agent.yaml"), &chart_template())?;
    let (release, outcome) = if let Some(existing) = existing {
        (existing, "Replaced the chart, and kept the Release,")
    } else {
        let new = release(args);
        write(&file, &new)?;
        (new, "Wrote the Release and its chart")
    };
    release.lines().for_each(|line| say(&escape::line(line)));
    warn(&format!("{outcome} in {}. Commit that folder for `apply`.", args.output_dir.display()));
    Ok(())
}

fn read(file: &Path) -> Result<Option<String>, String> {
    match fs::read_to_string(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some).map_err(|error| format!("cannot read {}: {error}", file.display())),
    }
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(file, text));
    written.map_err(|error| format!("cannot write {}: {error}", file.display()))
}

fn values(image: &str) -> String {
    format!(
        "image: {}
# A cluster whose agent comes from another registry stays with that, and only gets the tag and the digest of `image`.
keepMirror: true
# Replaces the requests and limits of the agent. Without it, each cluster keeps its own.
resources: {{}}
# NAMESPACE/NAME of the cluster's Target.
target: \"\"
# Pull Secrets for the image, such as [{{name: charts-pull}}]. Those from `connect` stay.
imagePullSecrets: []
# Takes away the permission to patch Flux objects. An agent that lacks it never gets it from this chart.
readOnly: false
",
        quoted(image)
    )
}

fn release(
    AgentReleaseArgs { namespace, canary: (key, value), flux_namespace, .. }: &AgentReleaseArgs,
) -> String {
    let namespace =
        namespace.as_deref().map(|it| format!("  namespace: {}\n", quoted(it))).unwrap_or_default();
    let (key, value, flux_namespace) = (quoted(key), quoted(value), quoted(flux_namespace));
    format!(
        r#"apiVersion: solar.opendefense.cloud/v1alpha1
kind: Release
metadata:
  name: {NAME}
{namespace}spec:
  defaults: Safe
  chart: {{url: "file://chart"}}
  # Leave out the Targets whose agent does not run on their cluster.
  targetSelector: {{}}
  targetNamespace: {flux_namespace}
  valuesFromTarget:
    - {{to: target, format: "{{namespace}}/{{name}}"}}
  # The agent stays if this Release is removed, and even if Helm uninstalls it.
  deletionPolicy: Keep
  helm:
    keep: ["*"]
    # Adopts the objects from `connect`.
    takeOwnership: true
    # A memory limit that is raised on one cluster stays.
    driftDetection:
      ignore:
        - {{paths: [/spec/template/spec/containers/0/resources], target: {{kind: Deployment}}}}
  rollout:
    undoAfter: 5m
    stages:
      - name: canary
        targetSelector: {{matchLabels: {{{key}: {value}}}}}
        soak: 10m
        deadline: 15m
      - name: others
        batchSize: 25%
        deadline: 15m
"#
    )
}
