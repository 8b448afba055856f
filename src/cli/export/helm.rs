//! Renders a chart with the user's Helm, within limits, and without access to a cluster or to the user's environment.

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use tokio::process::{Child, Command};

use crate::cli::input;

/// The most bytes of output. Helm could not store a larger release.
const MAX_OUTPUT: u64 = 16 << 20;
/// The most bytes of Helm's message that are shown.
const MAX_MESSAGE: u64 = 400;
/// How often the size of the output is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The newest and the oldest version of Kubernetes for which a chart is rendered if the site's is not known.
const NEWEST_KUBERNETES: &str = "1.34.0";
pub(super) const OLDEST_KUBERNETES: &str = "1.31.0";

/// The objects of a chart, with their hooks.
pub(super) struct Rendered {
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
pub(super) struct Helm<'a> {
    /// The version of Kubernetes at the site, if it is known.
    pub kube_version: Option<&'a str>,
    pub timeout: Duration,
}

/// A chart, as Flux installs it.
pub(super) struct Installation<'a> {
    pub package: &'a [u8],
    pub release_name: &'a str,
    pub namespace: &'a str,
    /// The files with values. Later ones win.
    pub values: Vec<&'a str>,
    pub runs_tests: bool,
}

impl Helm<'_> {
    /// Renders a chart. The error says why that is not possible.
    pub async fn render(&self, installation: &Installation<'_>) -> Result<Rendered, String> {
        let unwritable = |error: io::Error| format!("its files cannot be written: {error}");
        let folder = tempfile::Builder::new()
            .prefix("solar-export-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()
            .map_err(unwritable)?;
        fs::write(folder.path().join("chart.tgz"), installation.package).map_err(unwritable)?;
        let mut flags = vec![
            format!("--namespace={}", installation.namespace),
            format!("--kube-version={}", self.kube_version.unwrap_or(NEWEST_KUBERNETES)),
            // A schema could make Helm fetch any address.
            "--skip-schema-validation".to_owned(),
        ];
        for (number, text) in installation.values.iter().enumerate() {
            fs::write(folder.path().join(format!("{number}.yaml")), text).map_err(unwritable)?;
            flags.push(format!("--values={number}.yaml"));
        }
        flags.extend((!installation.runs_tests).then(|| "--skip-tests".to_owned()));

        let with = async |more: &[&str]| {
            let flags = flags.iter().map(String::as_str).chain(more.iter().copied());
            self.template(folder.path(), &flags.collect::<Vec<_>>(), installation.release_name).await
        };
        let installed = with(&[]).await?;
        let upgraded = with(&["--is-upgrade"]).await;
        let older = match self.kube_version {
            None => with(&["--kube-version", OLDEST_KUBERNETES]).await.map(Some),
            Some(_) => Ok(None),
        };
        let if_other = |output: Option<&Vec<u8>>| {
            output.filter(|it| **it != installed).map_or(Ok(Vec::new()), |it| parse(it))
        };
        let mut objects = parse(&installed)?;
        objects.extend(if_other(upgraded.as_ref().ok())?);
        let on_older_cluster = if_other(older.as_ref().ok().and_then(Option::as_ref))?;
        Ok(Rendered {
            objects,
            upgrade_failure: upgraded.err(),
            on_older_cluster,
            older_failure: older.err(),
        })
    }

    async fn template(&self, folder: &Path, flags: &[&str], release_name: &str) -> Result<Vec<u8>, String> {
        let (output, errors) = (folder.join("output"), folder.join("errors"));
        let spawn = || {
            let mut command = Command::new("helm");
            command.arg("template").args(flags).args(["--", release_name, "./chart.tgz"]);
            command.current_dir(folder).env_clear().env("HOME", folder);
            command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
            command.stdin(Stdio::null()).stdout(File::create(&output)?).stderr(File::create(&errors)?);
            command.kill_on_drop(true).spawn()
        };
        let mut child = spawn().map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => "`helm` is not on the PATH".to_owned(),
            _ => format!("`helm` cannot be run: {error}"),
        })?;
        limit_memory(&child);

        let is_too_large =
            || [&output, &errors].iter().any(|it| it.metadata().is_ok_and(|it| it.len() > MAX_OUTPUT));
        let wait = async {
            loop {
                let ended = tokio::time::timeout(CHECK_INTERVAL, child.wait()).await;
                if is_too_large() {
                    return Err(format!("its chart renders more than {} MiB", MAX_OUTPUT >> 20));
                }
                if let Ok(ended) = ended {
                    return ended.map_err(|error| format!("`helm` cannot be awaited: {error}"));
                }
            }
        };
        let status = tokio::time::timeout(self.timeout, wait).await.map_err(|_| {
            format!("Helm has not finished within {} s (--render-timeout)", self.timeout.as_secs())
        })??;
        if status.success() {
            return fs::read(&output).map_err(|error| format!("the output of Helm cannot be read: {error}"));
        }
        Err(format!("Helm has failed: {}", message(&errors).unwrap_or_else(|| status.to_string())))
    }
}

/// Lets a template that grows without end fail before the machine does.
#[cfg(target_os = "linux")]
fn limit_memory(child: &Child) {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    const MAX_MEMORY: Option<u64> = Some(2 << 30);
    if let Some(process) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        // It may have ended, or have a lower limit.
        let _ = prlimit(Some(process), Resource::Data, Rlimit { current: MAX_MEMORY, maximum: MAX_MEMORY });
    }
}

#[cfg(not(target_os = "linux"))]
fn limit_memory(_: &Child) {}

/// Returns the first paragraph of Helm's message.
fn message(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(MAX_MESSAGE).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let words: Vec<_> = text.trim_start_matches("Error: ").split("\n\n").next()?.split_whitespace().collect();
    (!words.is_empty()).then(|| words.join(" "))
}

fn parse(output: &[u8]) -> Result<Vec<Value>, String> {
    input::documents(&String::from_utf8_lossy(output))
        .map_err(|error| format!("the output of Helm cannot be parsed: {error}"))
}
