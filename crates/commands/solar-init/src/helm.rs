//! Installs or upgrades the chart that the program carries.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use solar_process::{Failure, Limits};
use solar_terminal::interruption::interruptible;
use tokio::process::Command;

use crate::Job;

pub(crate) const NAMESPACE: &str = "solar-system";
pub(crate) const RELEASE: &str = "solar-controller";
/// The label of Helm's records that `init` has caused.
pub(crate) const MARK: (&str, &str) = ("installed-by", "solar-controller-init");

const LIMITS: Limits = Limits { time: Duration::from_mins(5), output: 64 << 20, memory: None };
/// With these, Helm would use another cluster than `init`, or keep its records elsewhere.
const IGNORED: [&str; 3] = ["HELM_KUBECONTEXT", "HELM_KUBEAPISERVER", "HELM_DRIVER"];

/// Returns the flags with which the Helm of this `version` adopts the CRDs of kubectl, if the cluster `has_crds`.
fn adoption(version: &str, has_crds: bool) -> Result<&'static [&'static str], String> {
    let mut numbers = version.trim().trim_start_matches('v').split(['.', '+', '-']).map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) if (major, minor) >= (3, 17) => Ok(match major {
            _ if !has_crds => &[],
            3 => &["--take-ownership"],
            // With a server-side apply, kubectl would stay an owner, and the next upgrade would conflict with it.
            _ => &["--take-ownership", "--server-side=false"],
        }),
        _ => Err(format!(
            "`init` needs Helm 3.17 or newer, but `helm version` says {}: upgrade it",
            version.trim()
        )),
    }
}

/// Checks Helm's version, and returns the further flags for a [`Change`].
pub(crate) fn flags(job: &Job<'_>, has_crds: bool) -> Result<&'static [&'static str], String> {
    let version = run(job, |_, command| {
        command.args(["version", "--template", "{{.Version}}"]);
        Ok(())
    });
    adoption(&version?, has_crds)
}

/// An installation or an upgrade. The user's files win over its `values`.
pub(crate) struct Change {
    pub is_upgrade: bool,
    pub values: Value,
    pub flags: &'static [&'static str],
}

impl Change {
    /// Runs Helm. A trial only renders the chart for the cluster.
    pub fn run(&self, job: &Job<'_>, is_trial: bool) -> Result<(), String> {
        let [verb, flag] = if self.is_upgrade {
            ["upgrade", "--reset-then-reuse-values"]
        } else {
            ["install", "--create-namespace"]
        };
        let changed = run(job, |folder, command| {
            let (chart, file) = (folder.join(RELEASE), folder.join("values.json"));
            write_chart(job, &chart)?;
            write(&file, &self.values.to_string())?;
            command.args([verb, RELEASE]).arg(chart).arg(flag);
            command.arg(format!("--labels={}={}", MARK.0, MARK.1)).args(self.flags);
            for file in [&file].into_iter().chain(job.values) {
                command.arg("--values").arg(file);
            }
            command.args(is_trial.then_some("--dry-run=server"));
            Ok(())
        });
        changed.map(drop)
    }
}

/// Returns the `metadata` or the `values` of the release.
pub(crate) fn get(job: &Job<'_>, what: &str) -> Result<Value, String> {
    let printed = run(job, |_, command| {
        command.args(["get", what, RELEASE, "--output=json"]);
        Ok(())
    });
    serde_json::from_str(&printed?).map_err(|_| format!("`helm get {what}` has printed no JSON"))
}

fn write_chart(job: &Job<'_>, chart: &Path) -> Result<(), String> {
    for (path, text) in job.carried.chart {
        write(&chart.join(path), text)?;
    }
    for (folder, crds) in
        [("crds", solar_api::crd_files()), ("crds/packages", solar_api::package_crd_files())]
    {
        for (name, text) in crds.map_err(|error| error.to_string())? {
            write(&chart.join("files").join(folder).join(name), &text)?;
        }
    }
    Ok(())
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    let written = fs::create_dir_all(file.parent().unwrap_or(file)).and_then(|()| fs::write(file, text));
    written.map_err(|error| format!("cannot write {}: {error}", file.display()))
}

/// Returns what Helm prints. `prepare` gets a temporary folder, which Ctrl-C removes, too.
fn run(
    job: &Job<'_>,
    prepare: impl FnOnce(&Path, &mut Command) -> Result<(), String> + Send,
) -> Result<String, String> {
    let runtime = &job.connection.runtime;
    let printed = interruptible(|cancel| {
        let folder = tempfile::tempdir()
            .map_err(|error| vec![format!("cannot create a temporary folder: {error}")])?;
        let mut command = Command::new("helm");
        for variable in IGNORED {
            command.env_remove(variable);
        }
        prepare(folder.path(), &mut command).map_err(|why| vec![why])?;
        command.args(["--namespace", NAMESPACE]).args(job.context.map(|it| format!("--kube-context={it}")));
        if let Some(file) = job.kubeconfig {
            command.arg("--kubeconfig").arg(file);
        }
        let output = runtime.block_on(solar_process::run(&mut command, LIMITS, cancel.cancelled()));
        output.map_err(|failure| vec![describe(failure)])
    });
    printed.map(|it| String::from_utf8_lossy(&it).into_owned()).map_err(|errors| errors.concat())
}

fn describe(failure: Failure) -> String {
    match failure {
        Failure::Missing => {
            "`helm` is not on the PATH: install it, because it installs the controller".to_owned()
        }
        Failure::Io(error) => {
            format!("cannot run Helm: {error}")
        }
        Failure::TooMuchOutput | Failure::TimedOut | Failure::Interrupted => {
            "Helm has not finished".to_owned()
        }
        Failure::Exited { errors, .. } => {
            let errors = String::from_utf8_lossy(&errors);
            let words: Vec<_> = errors.split_whitespace().map(solar_process::without_credentials).collect();
            format!("Helm cannot install the controller: {}", words.join(" "))
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_helm_gets_its_own_flags_to_adopt_crds() {
        for (version, has_crds, expected) in [
            ("v3.21", false, Some("")),
            ("v3.17.0+conda-forge\n", true, Some("--take-ownership")),
            ("v4.0.1", true, Some("--take-ownership --server-side=false")),
            ("v3.16.4", false, None),
            ("", false, None),
        ] {
            let flags = super::adoption(version, has_crds).ok().map(|it| it.join(" "));
            assert_eq!(flags.as_deref(), expected, "{version}");
        }
    }
}
