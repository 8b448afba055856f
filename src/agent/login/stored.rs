//! What the agent keeps in its Secret: the kubeconfig, and beside it the key that opens a login from a chart.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Api, Patch, PatchParams};
use net_settings::pem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use solar_cluster::login::PrivateKey;

use crate::adapters::kubernetes::Problem;
use crate::agent::Agent;
use crate::agent::token::{self, FIELD_MANAGER, KUBECONFIG_KEY, NAME, account_uid_in};

/// The entry of the Secret that has the [`Identity`].
const IDENTITY_KEY: &str = "identity";

/// The agent's key, and what it remembers of logins. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Identity {
    pub private_key: String,
    /// The uid of the ServiceAccount that the key belongs to. There are two while the agent stores a new login.
    pub accounts: Vec<String>,
    /// When the token of the last login from a chart was issued.
    pub last_login: Option<Timestamp>,
    /// When the agent has taken it, by its own clock.
    pub taken_at: Option<Timestamp>,
    /// The checksum of the kubeconfig file that this login has replaced. The kubelet takes a while to update the file.
    pub replaced_file: Option<String>,
}

/// The content of the Secret.
#[derive(Clone)]
pub(in crate::agent) struct Stored {
    pub kubeconfig: String,
    pub(super) identity: Identity,
    version: Option<String>,
}

/// Whether the agent has a key.
pub(super) enum Key {
    /// The key, which belongs to the agent's account.
    Own(PrivateKey),
    /// The account with this uid needs a new key. A key may have leaked with the token of an earlier account.
    Missing(String),
    /// The agent's login is not from this Secret.
    Unrelated,
}

pub(super) fn checksum(file: &str) -> String {
    STANDARD.encode(Sha256::digest(file))
}

impl From<Secret> for Stored {
    fn from(secret: Secret) -> Self {
        let data = secret.data.unwrap_or_default();
        let identity = data.get(IDENTITY_KEY).and_then(|it| serde_json::from_slice(&it.0).ok());
        Self {
            kubeconfig: data.get(KUBECONFIG_KEY).map(|it| pem::text(&it.0)).unwrap_or_default(),
            identity: identity.unwrap_or_default(),
            version: secret.metadata.resource_version,
        }
    }
}

impl Stored {
    /// Returns the Secret's kubeconfig if it counts instead of the text of the agent's `file`.
    pub fn instead_of(&self, file: &str) -> Option<&str> {
        (self.identity.replaced_file == Some(checksum(file))).then_some(&self.kubeconfig)
    }

    /// Returns the key of an agent whose kubeconfig file has the text `file`.
    pub(super) fn key(&self, file: &str) -> Key {
        let used = account_uid_in(self.instead_of(file).unwrap_or(file));
        let Some(account) = account_uid_in(&self.kubeconfig).filter(|it| Some(it) == used.as_ref()) else {
            return Key::Unrelated;
        };
        match PrivateKey::parse(&self.identity.private_key) {
            Some(key) if self.identity.accounts.contains(&account) => Key::Own(key),
            _ => Key::Missing(account),
        }
    }

    /// Reads the Secret. Returns `None` if there is none that the agent may read.
    pub async fn read(agent: &Agent) -> Result<Option<Self>, String> {
        match api(agent).await?.get(NAME).await.map_err(Problem::from) {
            Ok(secret) => Ok(Some(secret.into())),
            Err(Problem::NotFound | Problem::Forbidden(_)) => Ok(None),
            Err(problem) => Err(failed(agent, &problem)),
        }
    }

    /// Replaces the identity, unless the Secret has changed. Its own field manager keeps an apply of the kubeconfig from removing it.
    pub(super) async fn with_identity(&self, agent: &Agent, identity: &Identity) -> Result<Self, String> {
        let data = json!({ IDENTITY_KEY: STANDARD.encode(json!(identity).to_string()) });
        let patch = Patch::Merge(json!({ "metadata": { "resourceVersion": self.version }, "data": data }));
        let params = PatchParams { field_manager: Some(NAME.to_owned()), ..PatchParams::default() };
        let patched = api(agent).await?.patch(NAME, &params, &patch).await;
        patched.map(Self::from).map_err(|error| failed(agent, &error.into()))
    }

    /// Replaces the kubeconfig, unless the Secret has changed.
    pub async fn with_kubeconfig(&self, agent: &Agent, kubeconfig: &str) -> Result<Self, String> {
        let mut secret = token::secret(&agent.flux_namespace, kubeconfig);
        secret["metadata"]["resourceVersion"] = json!(self.version);
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let applied = api(agent).await?.patch(NAME, &params, &Patch::Apply(secret)).await;
        applied.map(Self::from).map_err(|error| failed(agent, &error.into()))
    }
}

async fn api(agent: &Agent) -> Result<Api<Secret>, String> {
    Ok(Api::namespaced((agent.cluster)().await?, &agent.flux_namespace))
}

fn failed(agent: &Agent, problem: &Problem) -> String {
    format!("Secret {}/{NAME}: {problem}", agent.flux_namespace)
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    /// Returns a kubeconfig with a token of the account whose uid is the first letter of `name`.
    fn kubeconfig(name: &str) -> String {
        let claims = json!({ "jti": name, "kubernetes.io": { "serviceaccount": { "uid": name[..1] } } });
        let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(claims.to_string()));
        json!({ "users": [{ "user": { "token": token } }] }).to_string()
    }

    #[test]
    fn a_key_stays_with_its_account_and_with_the_logins_that_it_has_opened() {
        let key = PrivateKey::generate().expose();
        for (case, file, secret, private_key, accounts, replaced, expected) in [
            ("the first start", "a1", "a1", "", "", None, "new for a"),
            ("a restart", "a1", "a1", &*key, "a", None, "own"),
            ("a renewed token", "a1", "a2", &key, "a", None, "own"),
            ("a damaged key", "a1", "a1", "x", "a", None, "new for a"),
            ("connect after a revocation", "b1", "b1", &key, "a", None, "new for b"),
            ("the same before the file changes", "a1", "b1", &key, "a", None, "none"),
            ("a login before it is stored", "a1", "a1", &key, "a b", Some("a1"), "own"),
            ("a login before the file changes", "a1", "b1", &key, "b", Some("a1"), "own"),
            ("a login after the file changes", "b1", "b1", &key, "b", Some("a1"), "own"),
            ("an agent with another account", "c1", "b1", &key, "b", Some("a1"), "none"),
        ] {
            let identity = Identity {
                private_key: private_key.to_owned(),
                accounts: accounts.split_whitespace().map(str::to_owned).collect(),
                last_login: None,
                taken_at: None,
                replaced_file: replaced.map(|it| checksum(&kubeconfig(it))),
            };
            let stored = Stored { kubeconfig: kubeconfig(secret), identity, version: None };
            let found = match stored.key(&kubeconfig(file)) {
                Key::Own(_) => "own".to_owned(),
                Key::Missing(account) => format!("new for {account}"),
                Key::Unrelated => "none".to_owned(),
            };
            assert_eq!(found, expected, "{case}");
        }
    }
}
