//! Finds the logins for pushing and for pulling, and tries them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use oci_registry::{Artifact, Credentials, Endpoint, OciError, Reference, check_deletion};
use serde_json::{Value, json};
use solar_core::access::credential;
use solar_registries::Registries;
use solar_terminal::warning;

use crate::Job;
use crate::registry::Settings;

/// The users with which the tools of AWS, Google and Azure return tokens that expire within hours.
const SHORT_LIVED: [&str; 4] =
    ["AWS", "oauth2accesstoken", "_dcgcloud_token", "00000000-0000-0000-0000-000000000000"];
/// The name of the repository in which the logins are tried.
const CHECK: &str = "init-check";

/// A login, and the Secret that has it or gets it.
pub(crate) struct Login {
    /// `NAMESPACE/NAME`.
    secret: String,
    pub credentials: Credentials,
    /// Whether the Secret exists.
    pub is_stored: bool,
}

impl Login {
    /// Returns the login as Docker's configuration, without those for other hosts. The controller needs a user even for a registry
    /// that asks for none.
    pub fn config(&self, host: &str) -> String {
        let basic = |username: &str, password: &str| json!({ "username": username, "password": password, "auth": STANDARD.encode(format!("{username}:{password}")) });
        let entry = match &self.credentials {
            Credentials::Anonymous => basic("anonymous", "anonymous"),
            Credentials::Basic { username, password } => basic(username, password),
            Credentials::IdentityToken { token } => json!({ "identitytoken": token }),
        };
        json!({ "auths": { host: entry } }).to_string()
    }

    /// Fails if this login for the clusters is the push login.
    pub fn check_differs(&self, push: &Self) -> Result<(), String> {
        if self.credentials != push.credentials {
            return Ok(());
        }
        let delete =
            if self.is_stored { format!("delete Secret {}, and ", self.secret) } else { String::new() };
        Err(format!(
            "the pull login is the login that pushes, so one cluster could block the updates of all others: {delete}pass a login \
             that can only pull with --pull-config"
        ))
    }

    fn expires(&self) -> bool {
        match &self.credentials {
            Credentials::Anonymous => false,
            Credentials::Basic { username, .. } => SHORT_LIVED.contains(&username.as_str()),
            Credentials::IdentityToken { .. } => true,
        }
    }
}

/// The registry, and a repository like those of the controller.
pub(crate) struct Trial<'a> {
    job: &'a Job<'a>,
    plain_http: bool,
    repository: String,
}

impl<'a> Trial<'a> {
    pub fn new(job: &'a Job<'a>, settings: &Settings) -> Self {
        let separator = if settings.is_flat { '_' } else { '/' };
        let repository = job.registry.repository(&format!("{}{separator}{CHECK}", job.namespace));
        Self { job, plain_http: settings.plain_http, repository }
    }

    /// Returns the login of the Secret `name` if that is `stored`, because that one will be used. Otherwise it comes from `file`.
    pub fn login(
        &self,
        name: &str,
        stored: Option<Value>,
        file: Option<&Registries>,
    ) -> Result<Login, String> {
        let (host, secret) = (&self.job.registry.host, format!("{}/{name}", self.job.namespace));
        let given = file.map(|it| it.endpoint(host, &self.repository, self.plain_http)).transpose()?;
        let given = given.map(|it| it.credentials);
        let Some(stored) = stored else {
            let login =
                Login { secret, credentials: given.unwrap_or(Credentials::Anonymous), is_stored: false };
            if login.expires() {
                warning(&format!(
                    "the login for Secret {} is a token that expires. Have it renewed: `solar-controller docs \
                     registries#tokens-of-cloud-registries`",
                    login.secret
                ));
            }
            return Ok(login);
        };
        let stored = serde_json::from_value(stored).map_err(|_| format!("cannot read Secret {secret}"))?;
        let credentials = credential::of_secret(&stored, host, &self.repository)
            .map_err(|why| format!("Secret {secret} has no login for {host}: {why}. Correct or delete it"))?;
        if given.is_some_and(|it| it != credentials && it != Credentials::Anonymous) {
            warning(&format!(
                "Secret {secret} keeps its login, which differs from yours. To replace it, delete it and repeat"
            ));
        }
        Ok(Login { secret, credentials, is_stored: true })
    }

    fn endpoint(&self, login: Option<&Login>) -> Endpoint {
        let credentials = login.map_or(Credentials::Anonymous, |it| it.credentials.clone());
        Endpoint::anonymous(&*self.job.registry.host, self.plain_http).with_credentials(credentials)
    }

    /// Says that a login cannot do `what`. `flag` names its file.
    fn failure(&self, login: Option<&Login>, what: &str, flag: &str, error: &OciError) -> String {
        let start = format!("cannot {what} {}", self.job.registry);
        if solar_registries::lacks_tls(error) {
            return format!("{start}: {error}. If the registry has no TLS, add --plain-http");
        }
        match login {
            _ if !error.is_unauthorized() => format!("{start}: {}", self.job.push.explain(error)),
            Some(Login { secret, is_stored: true, .. }) => {
                format!(
                    "the login in Secret {secret} {start}: {error}. `init` replaces no Secret, so correct or delete it"
                )
            }
            Some(Login { credentials: Credentials::Anonymous, .. }) => {
                format!("{start}: {}", self.job.push.explain(error))
            }
            Some(_) => format!("the login {start}: {error}. Pass another one with {flag}"),
            None => format!(
                "the clusters {start} without a login: {error}. Pass a pull-only login with {flag}, because a cluster that \
                 can push could change what other clusters install"
            ),
        }
    }

    /// Fails unless `login` can push. Warns if it cannot delete.
    pub async fn push(&self, login: &Login) -> Result<(), String> {
        let (client, endpoint) = (&self.job.push.client, self.endpoint(Some(login)));
        let pushed = client.check_push(&endpoint, &self.repository).await;
        pushed.map_err(|error| self.failure(Some(login), "push to", "--registry-config", &error))?;
        if let Err(why) = check_deletion(client, &endpoint, &self.repository).await {
            warning(&format!("the push login cannot delete, so old charts will stay in the registry: {why}"));
        }
        Ok(())
    }

    /// Fails unless the clusters can pull with `login`, or without one. Warns if they can push.
    ///
    /// A registry may hide a missing repository or a private one, so only a real manifest is evidence. `push` stores one without a tag,
    /// and deletes it again. A dry run goes without it.
    pub async fn pull(&self, login: Option<&Login>, push: &Login) -> Result<(), String> {
        let (client, repository) = (&self.job.push.client, self.repository.as_str());
        let (puller, pusher) = (self.endpoint(login), self.endpoint(Some(push)));
        let failed = |error: OciError| self.failure(login, "pull from", "--pull-config", &error);
        let probe = Artifact::marker(repository, CHECK);
        let digest = Reference::Digest(probe.digest().clone());
        match login {
            Some(_) => client.check_login(&puller).await.map_err(failed)?,
            None => drop(client.head(&puller, repository, &digest).await.map_err(failed)?),
        }
        if !self.job.is_dry_run {
            let pushed = client.push_untagged(&pusher, repository, &probe).await;
            pushed.map_err(|error| self.failure(Some(push), "push to", "--registry-config", &error))?;
            let pulled = client.manifest(&puller, repository, &digest).await;
            // Deletion has its own check.
            let _ = client.delete(&pusher, repository, &digest).await;
            pulled.map_err(failed)?.ok_or_else(|| {
                format!(
                    "{} hides new charts from the clusters: pass a login that can pull with --pull-config",
                    self.job.registry
                )
            })?;
        }
        if client.check_push(&puller, repository).await.is_ok() {
            warning(match login {
                Some(_) => {
                    "the pull login can push, so one cluster could block the updates of all others. Use a pull-only login"
                }
                None => {
                    "this registry accepts pushes without a login, so anyone who reaches it can block the updates of all clusters"
                }
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_controller_reads_each_login_back_and_tokens_of_clouds_expire() {
        let basic = |username: &str, password: &str| Credentials::Basic {
            username: username.into(),
            password: password.into(),
        };
        let token = Credentials::IdentityToken { token: "t".into() };
        for (credentials, expected, expires) in [
            (basic("me", "a:\"b\n"), basic("me", "a:\"b\n"), false),
            (basic("AWS", "t"), basic("AWS", "t"), true),
            (token.clone(), token, true),
            (Credentials::Anonymous, basic("anonymous", "anonymous"), false),
        ] {
            let login = Login { secret: String::new(), credentials, is_stored: false };
            assert_eq!(
                credential::of_docker_config(&login.config("r.example"), "r.example", "a"),
                Ok(expected)
            );
            assert_eq!(login.expires(), expires);
        }
    }
}
