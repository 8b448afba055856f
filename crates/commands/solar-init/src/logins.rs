//! Finds the logins for pushing and for pulling, and tries them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use oci_registry::{Artifact, Credentials, Endpoint, OciError, Reference, check_deletion};
use serde_json::{Value, json};
use solar_core::access::cloud::Cloud;
use solar_core::access::credential;
use solar_registries::Registries;
use solar_terminal::warning;

use crate::cluster::{Cluster, SECRET};
use crate::files::APPS;
use crate::registry::Settings;
use crate::{Image, Job};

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

/// Returns `credentials` as Docker's configuration for `host`. The controller needs a user even for a registry that asks for none.
pub(crate) fn config(credentials: &Credentials, host: &str) -> String {
    let basic = |username: &str, password: &str| json!({ "username": username, "password": password, "auth": STANDARD.encode(format!("{username}:{password}")) });
    let entry = match credentials {
        Credentials::Anonymous => basic("anonymous", "anonymous"),
        Credentials::Basic { username, password } => basic(username, password),
        Credentials::IdentityToken { token } => json!({ "identitytoken": token }),
    };
    json!({ "auths": { host: entry } }).to_string()
}

/// Returns the login that `file` has for a repository.
pub(crate) fn given(file: Option<&Registries>, host: &str, repository: &str) -> Result<Credentials, String> {
    file.map_or(Ok(Credentials::Anonymous), |it| Ok(it.endpoint(host, repository, false)?.credentials))
}

/// Says that the `secret` has another login than the user has given.
pub(crate) fn warn_of_kept(secret: &str) {
    warning(&format!(
        "Secret {secret} keeps its login, which differs from yours. To replace it, delete it and repeat"
    ));
}

/// A lasting login that pulls an image.
pub(crate) struct ImageLogin {
    pub host: String,
    pub username: String,
    pub password: String,
}

impl ImageLogin {
    /// Returns the name of its Secret. An image from another host needs another Secret, because `init` replaces none.
    pub fn secret(&self) -> String {
        format!("pull-{}", self.host.replace(|it: char| !it.is_ascii_alphanumeric(), "-").trim_matches('-'))
    }

    pub fn config(&self) -> String {
        config(
            &Credentials::Basic { username: self.username.clone(), password: self.password.clone() },
            &self.host,
        )
    }
}

/// The logins for pushing and for pulling.
pub(crate) struct Logins {
    pub push: Login,
    pub pull: Option<Login>,
}

impl Logins {
    /// Finds them in their Secrets or their files.
    pub fn find(job: &Job<'_>, settings: &Settings) -> Result<Self, String> {
        let (trial, cluster) = (Trial::new(job, settings), Cluster(job.connection));
        let stored = |name: &str| job.connection.runtime.block_on(cluster.get(SECRET, job.namespace, name));
        // On a repeated run, the user's own login for Docker is no input.
        let secret = stored(&settings.push)?;
        let file = (secret.is_none() || job.push_file.is_some()).then_some(job.push);
        let push = trial.login(&settings.push, secret, file)?;
        let pull = settings.pull.as_ref().map(|name| {
            let login = trial.login(name, stored(name)?, job.pull)?;
            match (&login.credentials, job.pull, login.cloud()) {
                (Credentials::Anonymous, Some(_), _) => Err(format!("the file of --pull-config has no login for {}", job.registry.host)),
                (Credentials::Anonymous, None, _) => Err(format!(
                    "the Registry names the pull Secret {name}, which is missing: pass a login that can only pull with --pull-config"
                )),
                (_, _, Some(cloud)) if !login.is_stored => Err(format!(
                    "the login of --pull-config expires within hours, and the clusters could then pull nothing: pass one that lasts, or \
                     replace targetPullSecretName with `targetProvider: {}` in the Registry",
                    cloud.provider()
                )),
                (_, _, cloud) => {
                    if cloud.is_some() {
                        warning(&format!(
                            "Secret {} has a token that expires within hours, and so have its copies on the clusters: use targetProvider",
                            login.secret
                        ));
                    }
                    login.check_differs(&push).map(|()| login)
                }
            }
        });
        Ok(Self { pull: pull.transpose()?, push })
    }

    /// Returns the registry's refusal of the deepest name that `apply` pushes, and whether it accepts a flat name instead.
    pub async fn too_deep(&self, job: &Job<'_>, settings: &Settings) -> Option<(OciError, bool)> {
        if settings.is_flat {
            return None;
        }
        let flat = Trial::new(job, &Settings { is_flat: true, ..settings.clone() });
        let (client, endpoint) = (&job.push.client, flat.endpoint(Some(&self.push)));
        let deepest = job.registry.repository(&format!("{APPS}/{}/{CHECK}/{CHECK}", job.namespace));
        let refusal = client.check_push(&endpoint, &deepest).await.err()?;
        let takes_flat =
            !refusal.is_transient() && client.check_push(&endpoint, &flat.repository).await.is_ok();
        Some((refusal, takes_flat))
    }

    /// Tries them in the registry.
    pub fn check(&self, job: &Job<'_>, settings: &Settings) -> Result<(), String> {
        let (Self { push, pull }, trial) = (self, Trial::new(job, settings));
        job.push.runtime.block_on(async {
            trial.push(push).await?;
            if settings.has_identity && pull.is_none() {
                Ok(())
            } else {
                trial.pull(pull.as_ref(), push).await
            }
        })
    }

    /// Returns the pull login for the host of `image`, unless that expires or pushes.
    pub fn for_image(&self, job: &Job<'_>, image: &Image) -> Result<Option<ImageLogin>, String> {
        let (host, path) = image.place();
        let own = self.pull.as_ref().filter(|_| *host == *job.registry.host).map(|it| it.credentials.clone());
        let found = [given(job.pull, &host, path)?].into_iter().chain(own);
        let mut usable = found.filter(|it| *it != self.push.credentials && Cloud::of_login(it).is_none());
        Ok(usable.find_map(|it| match it {
            Credentials::Basic { username, password } => {
                Some(ImageLogin { host: host.clone(), username, password })
            }
            Credentials::Anonymous | Credentials::IdentityToken { .. } => None,
        }))
    }
}

impl Login {
    /// Fails if this login for the clusters is the push login.
    fn check_differs(&self, push: &Self) -> Result<(), String> {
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

    /// Returns the cloud that has issued it, if it expires.
    pub fn cloud(&self) -> Option<Cloud> {
        Cloud::of_login(&self.credentials)
    }
}

/// The registry, and a repository like those of the controller.
struct Trial<'a> {
    job: &'a Job<'a>,
    plain_http: bool,
    repository: String,
}

impl<'a> Trial<'a> {
    fn new(job: &'a Job<'a>, settings: &Settings) -> Self {
        let separator = if settings.is_flat { '_' } else { '/' };
        let repository = job.registry.repository(&format!("{}{separator}{CHECK}", job.namespace));
        Self { job, plain_http: settings.plain_http, repository }
    }

    /// Returns the login of the Secret `name` if that is `stored`, because that one will be used. Otherwise it comes from `file`.
    fn login(&self, name: &str, stored: Option<Value>, file: Option<&Registries>) -> Result<Login, String> {
        let (host, secret) = (&self.job.registry.host, format!("{}/{name}", self.job.namespace));
        let given = given(file, host, &self.repository)?;
        let Some(stored) = stored else { return Ok(Login { secret, credentials: given, is_stored: false }) };
        let stored = serde_json::from_value(stored).map_err(|_| format!("cannot read Secret {secret}"))?;
        let credentials = credential::of_secret(&stored, host, &self.repository)
            .map_err(|why| format!("Secret {secret} has no login for {host}: {why}. Correct or delete it"))?;
        if given != credentials && given != Credentials::Anonymous && Cloud::of_login(&given).is_none() {
            warn_of_kept(&secret);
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
    async fn push(&self, login: &Login) -> Result<(), String> {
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
    async fn pull(&self, login: Option<&Login>, push: &Login) -> Result<(), String> {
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
                credential::of_docker_config(&config(&login.credentials, "r.example"), "r.example", "a"),
                Ok(expected)
            );
            assert_eq!(login.cloud().is_some(), expires);
        }
    }
}
