//! Finds the user's credentials for a registry, in Docker's configuration or with its credential helpers.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use oci_registry::Credentials;
use serde_json::Value;
use solar_core::access::credential::{self, CredentialError, Fault};
use solar_core::access::host;
use solar_terminal::warning;

/// How to log in to a repository.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Login {
    With(Credentials),
    /// Anonymously, which is enough for public repositories. The text says why.
    Without(String),
}

/// Docker's configuration.
pub(super) struct Logins {
    /// Its path and its text, or what to tell a user who needs credentials.
    config: Result<(PathBuf, String), String>,
    /// Whether the user has named it. A fault in the default file must not stop a transfer that needs no credentials.
    is_named: bool,
    /// The answers of helpers, by host.
    helped: Mutex<BTreeMap<String, Login>>,
}

impl Logins {
    pub fn read(named: Option<&Path>) -> Result<Self, String> {
        let config = match named {
            Some(path) => Ok(read_config(path)?),
            None => read_default(default_path()),
        };
        Ok(Self { config, is_named: named.is_some(), helped: Mutex::default() })
    }

    pub fn get(&self, host: &str, repository: &str) -> Result<Login, String> {
        let (path, text) = match &self.config {
            Ok(config) => config,
            Err(advice) => return Ok(Login::Without(advice.clone())),
        };
        let path = path.display();
        if let Some(helper) = helper(text, host) {
            let mut helped = self.helped.lock().unwrap_or_else(PoisonError::into_inner);
            return Ok(helped.entry(host.to_owned()).or_insert_with(|| ask(&helper, host)).clone());
        }
        match credential::of_docker_config(text, host, repository) {
            Ok(credentials) => Ok(Login::With(credentials)),
            Err(CredentialError::Malformed { fault, .. })
                if !self.is_named || matches!(fault, Fault::NoCredential | Fault::Auths) =>
            {
                Ok(Login::Without(format!("{path} has no credentials for {host}: {fault}")))
            }
            Err(CredentialError::Malformed { fault, .. }) => {
                Err(format!("cannot use {path} for {host}: {fault}"))
            }
            Err(_) => Ok(Login::Without(format!("{path} has no entry for {host}"))),
        }
    }
}

fn read_config(path: &Path) -> Result<(PathBuf, String), String> {
    let text = solar_input::text(path).map_err(|why| format!("cannot read {}: {why}", path.display()))?;
    Ok((path.to_owned(), text))
}

/// Reads the file that the user has not named, and that may be missing.
fn read_default(path: Option<PathBuf>) -> Result<(PathBuf, String), String> {
    const ADVICE: &str = "Pass credentials with --registry-config";
    let path = path.filter(|path| path.try_exists().unwrap_or(true)).ok_or(ADVICE)?;
    read_config(&path).map_err(|why| format!("{ADVICE}, because this program {why}"))
}

fn default_path() -> Option<PathBuf> {
    let named = std::env::var_os("DOCKER_CONFIG").filter(|folder| !folder.is_empty()).map(PathBuf::from);
    Some(named.or_else(|| Some(std::env::home_dir()?.join(".docker")))?.join("config.json"))
}

/// Returns the helper that has the credentials for `host`. As in Docker, `auths` does not count then: it may hold an old password.
fn helper(config: &str, host: &str) -> Option<String> {
    let config: Value = serde_json::from_str(config).ok()?;
    let mut helpers = config["credHelpers"].as_object().into_iter().flatten();
    let own = helpers.find(|(key, _)| host::split_repository(key).0 == host).map(|(_, name)| name);
    let name = own.unwrap_or(&config["credsStore"]).as_str()?;
    (!name.is_empty()).then(|| name.to_owned())
}

/// Runs a helper. Nothing of its output gets into a message.
fn ask(helper: &str, host: &str) -> Login {
    let program = format!("docker-credential-{helper}");
    let server = if host == host::DOCKER_HUB { "https://index.docker.io/v1/" } else { host };
    let run = || {
        let mut command = Command::new(&program);
        let mut child =
            command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        if let Some(mut input) = child.stdin.take() {
            // A helper may end without reading it.
            let _ = input.write_all(server.as_bytes());
        }
        child.wait_with_output()
    };
    if helper.contains('/') {
        return Login::Without("The name of the credential helper must not be a path".to_owned());
    }
    let failure = match run() {
        Ok(output) => match answer(output.status.code(), &output.stdout) {
            Ok(Some(credentials)) => return Login::With(credentials),
            Ok(None) => {
                return Login::Without(format!(
                    "The credential helper {program} has no credentials for {host}"
                ));
            }
            Err(how) => format!("{program} {how} for {host}: run `echo {server} | {program} get` to see why"),
        },
        Err(error) => format!("{program} cannot be run: {error}"),
    };
    // Many registries hide a private repository from anonymous users, so the next error may not point here.
    warning(&format!("the credential helper {failure}. Going on without a login"));
    Login::Without(format!("The credential helper {failure}"))
}

/// Returns the credentials that a helper has printed, `None` if it has none, or how it has failed.
fn answer(code: Option<i32>, output: &[u8]) -> Result<Option<Credentials>, String> {
    match code {
        Some(0) if serde_json::from_slice::<Value>(output).is_ok() => Ok(credentials(output)),
        Some(0) => Err("has printed no JSON".to_owned()),
        // The protocol of credential helpers prescribes these words for a host without credentials.
        _ if String::from_utf8_lossy(output).contains("credentials not found") => Ok(None),
        Some(code) => Err(format!("has failed with exit code {code}")),
        None => Err("was killed".to_owned()),
    }
}

fn credentials(answer: &[u8]) -> Option<Credentials> {
    let answer: Value = serde_json::from_slice(answer).ok()?;
    let secret = answer["Secret"].as_str().filter(|secret| !secret.is_empty())?.to_owned();
    Some(match answer["Username"].as_str()? {
        "<token>" => Credentials::IdentityToken { token: secret },
        username => Credentials::Basic { username: username.to_owned(), password: secret },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(config: &str, is_named: bool) -> Result<Login, String> {
        let config = Ok(("c.json".into(), config.to_owned()));
        Logins { config, is_named, helped: Mutex::default() }.get("r.example", "a")
    }

    #[test]
    fn a_docker_config_gives_credentials_or_names_the_cause() {
        let with =
            || Ok(Login::With(Credentials::Basic { username: "me".into(), password: "sesame".into() }));
        for config in [
            r#"{"auths": {"r.example": {"auth": "bWU6c2VzYW1l"}}}"#,
            r#"{"auths": {"https://r.example/v1/": {"username": "me", "password": "sesame"}}}"#,
        ] {
            assert_eq!(login(config, true), with(), "{config}");
        }
        for (config, is_anonymous, says) in [
            (
                r#"{"auths": {"r.example": {"auth": "bWU6c2VzYW1l"}}, "credsStore": "absent"}"#,
                true,
                "docker-credential-absent cannot be run",
            ),
            (r#"{"credHelpers": {"r.example": "../absent"}}"#, true, "must not be a path"),
            (
                r#"{"auths": {"other.example": {"auth": "bWU6c2VzYW1l"}}}"#,
                true,
                "c.json has no entry for r.example",
            ),
            (r#"{"auths": {"r.example": {"auth": "sesame!"}}}"#, false, "is not base64"),
            ("{\"auths\": {\n\"sesame\": {},\n}}", false, "remove the comma before the bracket in line 3"),
            (r#"{"auths": sesame"#, false, "cannot use c.json for r.example: it is not JSON"),
        ] {
            let said = match login(config, true) {
                Ok(Login::Without(why)) if is_anonymous => why,
                Err(why) if !is_anonymous => why,
                other => panic!("{config}: {other:?}"),
            };
            assert!(said.contains(says) && !said.contains("sesame"), "{said}");
        }
        assert!(matches!(login("{", false), Ok(Login::Without(why)) if why.contains("it is not JSON")));
    }

    #[test]
    fn a_helper_that_fails_differs_from_one_without_credentials() {
        for (code, output, expected) in [
            (Some(0), r#"{"Username": "me", "Secret": "sesame"}"#, Ok(true)),
            (Some(0), r#"{"Username": "", "Secret": ""}"#, Ok(false)),
            (Some(1), "credentials not found in native keychain", Ok(false)),
            (Some(1), "the keychain is locked", Err("has failed with exit code 1")),
            (Some(0), "sesame", Err("has printed no JSON")),
        ] {
            assert_eq!(
                answer(code, output.as_bytes()).map(|it| it.is_some()),
                expected.map_err(str::to_owned)
            );
        }
    }

    #[test]
    fn an_unreadable_default_file_is_named_and_a_missing_one_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.json");
        assert_eq!(read_default(Some(file.clone())).unwrap_err(), "Pass credentials with --registry-config");
        std::fs::write(&file, b"\xff").unwrap();
        let advice = read_default(Some(file)).unwrap_err();
        assert!(advice.contains("config.json: it is not Unicode text"), "{advice}");
    }
}
