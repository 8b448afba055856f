//! Renders a chart with the user's Helm.

use std::time::Duration;

use serde_json::Value;

use crate::program::{Failure, Workplace, parse};

/// The newest version of Kubernetes for which a chart is rendered if the cluster's is not known.
const NEWEST_KUBERNETES: &str = "1.37.0";
/// The oldest one.
pub const OLDEST_KUBERNETES: &str = "1.31.0";
/// A schema could make Helm fetch any address.
pub(crate) const SKIP_SCHEMA: &str = "--skip-schema-validation";

/// The objects of a chart, with their hooks.
pub struct Rendered {
    /// Those of an installation and of an upgrade.
    pub objects: Vec<Value>,
    /// Why those of an upgrade are missing. Many charts refuse one if they cannot look up their passwords.
    pub upgrade_failure: Option<String>,
    /// Those of an installation on an older cluster, if they differ and the site may have one.
    pub on_older_cluster: Vec<Value>,
    /// Why those of the older cluster are missing.
    pub older_failure: Option<String>,
}

/// How to run Helm.
pub struct Helm<'a> {
    /// The version of Kubernetes on the cluster, if it is known.
    pub kube_version: Option<&'a str>,
    /// How long one call may take.
    pub timeout: Duration,
    /// The flag that sets the timeout, for messages.
    pub timeout_flag: &'static str,
}

/// A chart, as Flux installs it.
pub struct Installation<'a> {
    /// Its archive.
    pub package: &'a [u8],
    /// The name of the Helm release.
    pub release_name: &'a str,
    /// The namespace of objects that name none.
    pub namespace: &'a str,
    /// The files with values. Later ones win.
    pub values: Vec<&'a str>,
    /// Whether Flux runs its tests.
    pub runs_tests: bool,
    /// Whether its Release has `spec.decryption`.
    pub decrypts: bool,
}

/// An installation whose files are written.
pub(crate) struct Prepared<'a> {
    pub workplace: Workplace,
    flags: Vec<String>,
    release_name: &'a str,
}

impl Prepared<'_> {
    /// Returns the output of `helm template` with `more` flags.
    pub async fn template(&self, more: &[&str]) -> Result<Vec<u8>, Failure> {
        let flags: Vec<&str> = self.flags.iter().map(String::as_str).collect();
        let arguments = [&["template"], &flags[..], more, &["--", self.release_name, "./chart.tgz"]].concat();
        self.workplace.run("helm", &arguments).await
    }
}

impl Helm<'_> {
    pub(crate) fn prepare<'a>(&self, installation: &Installation<'a>) -> Result<Prepared<'a>, Failure> {
        let workplace = Workplace::new(self.timeout, self.timeout_flag)?;
        workplace.write("chart.tgz", installation.package)?;
        let mut flags = vec![
            format!("--namespace={}", installation.namespace),
            format!("--kube-version={}", self.kube_version.unwrap_or(NEWEST_KUBERNETES)),
        ];
        for (number, text) in installation.values.iter().enumerate() {
            workplace.write(&format!("{number}.yaml"), text.as_bytes())?;
            flags.push(format!("--values={number}.yaml"));
        }
        flags.extend((!installation.runs_tests).then(|| "--skip-tests".to_owned()));
        flags.extend(installation.decrypts.then(|| solar_render::folder::DECRYPTION_FLAG.to_owned()));
        Ok(Prepared { workplace, flags, release_name: installation.release_name })
    }

    /// Renders a chart in all ways that a site may need. The error says why that is not possible.
    pub async fn render(&self, installation: &Installation<'_>) -> Result<Rendered, String> {
        let prepared = self.prepare(installation).map_err(Failure::into_message)?;
        let with = async |more: &[&str]| {
            prepared.template(&[&[SKIP_SCHEMA], more].concat()).await.map_err(Failure::into_message)
        };
        let installed = with(&[]).await?;
        let upgraded = with(&["--is-upgrade"]).await;
        let older = match self.kube_version {
            None => with(&["--kube-version", OLDEST_KUBERNETES]).await.map(Some),
            Some(_) => Ok(None),
        };
        let objects_of = |output: &Vec<u8>| parse(output).map_err(Failure::into_message);
        let if_other = |output: Option<&Vec<u8>>| {
            output.filter(|it| **it != installed).map_or(Ok(Vec::new()), objects_of)
        };
        let mut objects = objects_of(&installed)?;
        objects.extend(if_other(upgraded.as_ref().ok())?);
        let on_older_cluster = if_other(older.as_ref().ok().and_then(Option::as_ref))?;
        Ok(Rendered {
            objects,
            upgrade_failure: upgraded.err(),
            on_older_cluster,
            older_failure: older.err(),
        })
    }
}
