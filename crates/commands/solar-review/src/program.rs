//! Runs Helm or kustomize within limits, and without access to a cluster or to the user's settings for them.

use std::time::Duration;
use std::{fs, io};

use serde_json::Value;
use solar_process::{Failure as Cause, Limits};
use tempfile::TempDir;
use tokio::process::Command;

use crate::private::Private;

/// The most bytes of output. Helm could not store a larger release.
const MAX_OUTPUT: u64 = 16 << 20;
/// The most bytes of a program's errors that are searched for its message.
const MAX_ERRORS: usize = 64 << 10;
/// The most characters of its message that are shown.
const MAX_MESSAGE: usize = 400;
/// The most bytes of memory, so that a template that grows without end fails before the machine does.
const MAX_MEMORY: u64 = 2 << 30;

/// Why a program gave no objects. Each variant has a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// It is not on the `PATH`.
    Missing(String),
    /// It has refused its input, as it would on a cluster.
    Refused(String),
    /// kustomize has refused `spec.helm.patches`.
    Unpatched(String),
    /// It could not do its work here.
    Broken(String),
}

impl Failure {
    pub fn into_message(self) -> String {
        let (Self::Missing(message)
        | Self::Refused(message)
        | Self::Unpatched(message)
        | Self::Broken(message)) = self;
        message
    }
}

/// A private folder for the files of one chart. It is removed when it is dropped.
pub(crate) struct Workplace {
    folder: TempDir,
    timeout: Duration,
    /// The flag that sets the timeout.
    flag: &'static str,
    /// The values that its messages must not quote.
    pub private: Private,
}

/// With these, a program finds neither a cluster nor the user's logins and plugins, although it has the user's home.
/// So its result does not depend on them.
const PRIVATE_PLACES: [&str; 5] =
    ["KUBECONFIG", "HELM_CONFIG_HOME", "HELM_CACHE_HOME", "HELM_DATA_HOME", "KUSTOMIZE_PLUGIN_HOME"];

/// Returns whether a version manager may need this variable to find the program behind its shim.
fn finds_program(name: &str) -> bool {
    ["PATH", "HOME"].contains(&name)
        || ["XDG_", "ASDF_", "MISE_", "AQUA_"].iter().any(|start| name.starts_with(start))
}

fn unwritable(error: io::Error) -> Failure {
    Failure::Broken(format!("its files cannot be written: {error}"))
}

impl Workplace {
    pub fn new(timeout: Duration, flag: &'static str) -> Result<Self, Failure> {
        let folder = solar_input::write::private_folder("solar-render-");
        Ok(Self { folder: folder.map_err(unwritable)?, timeout, flag, private: Private::default() })
    }

    pub fn write(&self, name: &str, content: &[u8]) -> Result<(), Failure> {
        fs::write(self.folder.path().join(name), content).map_err(unwritable)
    }

    /// Returns what `program` prints.
    pub async fn run(&self, program: &str, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
        let folder = self.folder.path();
        let mut command = Command::new(program);
        command.args(arguments).current_dir(folder).env_clear().env("HOME", folder);
        command.envs(std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(finds_program)));
        command.envs(PRIVATE_PLACES.map(|name| (name, folder.join("home"))));
        let limits = Limits { time: self.timeout, output: MAX_OUTPUT, memory: Some(MAX_MEMORY) };
        // Callers interrupt it by dropping the future.
        let printed = solar_process::run(&mut command, limits, std::future::pending()).await;
        printed.map_err(|cause| self.failure(program, cause))
    }

    fn failure(&self, program: &str, cause: Cause) -> Failure {
        let title = if program == "helm" { "Helm" } else { program };
        match cause {
            Cause::Missing => Failure::Missing(format!("`{program}` is not on the PATH")),
            Cause::Io(error) => Failure::Broken(format!("`{program}` cannot be run: {error}")),
            Cause::TooMuchOutput => {
                Failure::Refused(format!("its chart renders more than {} MiB", MAX_OUTPUT >> 20))
            }
            Cause::TimedOut => Failure::Broken(format!(
                "{title} has not finished within {} s ({})",
                self.timeout.as_secs(),
                self.flag
            )),
            Cause::Interrupted => Failure::Broken(format!("{title} was interrupted")),
            Cause::Exited { status, mut errors } => {
                errors.truncate(MAX_ERRORS);
                let said = message(&self.private.hide(&String::from_utf8_lossy(&errors)));
                let cause = said.unwrap_or_else(|| status.to_string());
                Failure::Refused(format!("{title} has failed: {cause}"))
            }
        }
    }
}

/// Returns the first paragraph of the error, without the warnings before it, which may quote values.
fn message(errors: &str) -> Option<String> {
    let after_warnings = || errors.split_once("\nError: ").map(|(_, error)| error);
    let error = errors.strip_prefix("Error: ").or_else(after_warnings).unwrap_or(errors);
    let words: Vec<_> = error.split("\n\n").next()?.split_whitespace().collect();
    (!words.is_empty()).then(|| words.join(" ").chars().take(MAX_MESSAGE).collect())
}

/// Returns the objects that a program has printed.
pub(crate) fn parse(output: &[u8]) -> Result<Vec<Value>, Failure> {
    solar_input::documents(&String::from_utf8_lossy(output))
        .map_err(|error| Failure::Broken(format!("the output of Helm cannot be parsed: {error}")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_message_is_the_first_paragraph_after_the_warnings() {
        for (errors, expected) in [
            ("Error: no\n- such  thing\n\nUse --debug", Some("no - such thing")),
            ("coalesce.go: warning: cannot overwrite (map[key:s3cret])\nError: no", Some("no")),
            ("panic", Some("panic")),
            ("\n", None),
        ] {
            assert_eq!(super::message(errors).as_deref(), expected);
        }
    }
}
