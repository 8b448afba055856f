//! The token with which an agent reaches the management cluster, and its renewal.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::Client;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use solar_api::TargetReport;
use solar_core::naming::object::ObjectName;
use solar_core::target_report::{TOKEN_ANNOTATION, Validity};

use super::login::stored::Stored;
use super::{Agent, ProblemLog};
use crate::adapters::kubernetes::Problem;

/// The name of the agent's objects on its cluster.
pub const NAME: &str = "solar-agent";
/// The key of the kubeconfig in the agent's Secret.
pub const KUBECONFIG_KEY: &str = "kubeconfig";
/// The field manager for what users also apply with kubectl. Another name would make their next apply a conflict.
pub const FIELD_MANAGER: &str = "kubectl";
/// How often the agent looks at its token. The shortest token lasts ten minutes.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The token of a ServiceAccount, with its unverified claims. It has no `Debug`, so that it cannot be logged.
pub struct Token {
    /// The token itself.
    pub text: String,
    /// The ServiceAccount.
    pub account: ObjectName,
    /// The uid of the ServiceAccount. A token is revoked once no account has it.
    pub account_uid: String,
    /// When it is valid.
    pub validity: Validity,
}

impl Token {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let claims = claims(text)?;
        let time = |claim: &str| Timestamp::from_second(claims[claim].as_i64()?).ok();
        let (namespace, account) =
            (&claims["kubernetes.io"]["namespace"], &claims["kubernetes.io"]["serviceaccount"]);
        Some(Self {
            text: text.to_owned(),
            account: ObjectName::new(namespace.as_str()?, account["name"].as_str()?),
            account_uid: account["uid"].as_str()?.to_owned(),
            validity: Validity { issued: time("iat")?, expires: time("exp")? },
        })
    }

    /// Returns the token in a kubeconfig of `agent-account`, or `None` for other credentials.
    pub fn of_kubeconfig(kubeconfig: &str) -> Option<Self> {
        Self::parse(&token_in(kubeconfig)?)
    }

    /// Asks the API server for a new token of `account`.
    pub async fn request(client: &Client, account: &ObjectName, lifetime: Duration) -> Result<Self, String> {
        let spec = TokenRequestSpec {
            expiration_seconds: lifetime.as_secs().try_into().ok(),
            ..TokenRequestSpec::default()
        };
        let request = TokenRequest { spec: spec.into(), ..TokenRequest::default() };
        let api = Api::<ServiceAccount>::namespaced(client.clone(), &account.namespace);
        let issued = api.create_token_request(&account.name, &PostParams::default(), &request).await;
        let issued = issued.map_err(|error| {
            format!("cannot get a token for ServiceAccount {account}: {}", Problem::from(error))
        })?;
        let token = issued.status.and_then(|status| Self::parse(&status.token?));
        token.ok_or_else(|| "the API server has returned no token".to_owned())
    }
}

fn token_in(kubeconfig: &str) -> Option<String> {
    let kubeconfig: Value = serde_saphyr::from_str(kubeconfig).ok()?;
    kubeconfig["users"][0]["user"]["token"].as_str().map(str::to_owned)
}

/// Returns the entry for the management cluster in a kubeconfig of `agent-account`.
pub(crate) fn address_in(kubeconfig: &str) -> Option<kube::config::Cluster> {
    let kubeconfig: Value = serde_saphyr::from_str(kubeconfig).ok()?;
    let address = kubeconfig.pointer("/clusters/0/cluster").filter(|it| it["server"].is_string())?;
    serde_json::from_value(address.clone()).ok()
}

fn claims(token: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

/// Returns whether `kubeconfig` has the token of a Secret, which never expires.
pub fn is_permanent_in(kubeconfig: &str) -> bool {
    let claims = token_in(kubeconfig).and_then(|it| claims(&it));
    claims.is_some_and(|it| it["kubernetes.io/serviceaccount/secret.name"].is_string())
}

/// Returns the uid of the ServiceAccount whose token `kubeconfig` has, whether or not that expires.
pub(crate) fn account_uid_in(kubeconfig: &str) -> Option<String> {
    let claims = claims(&token_in(kubeconfig)?)?;
    let permanent = claims["kubernetes.io/serviceaccount/service-account.uid"].as_str();
    permanent.or(claims["kubernetes.io"]["serviceaccount"]["uid"].as_str()).map(str::to_owned)
}

/// Returns the agent's Secret.
pub fn secret(namespace: &str, kubeconfig: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": NAME, "namespace": namespace },
        "data": { KUBECONFIG_KEY: STANDARD.encode(kubeconfig) },
    })
}

/// Notes on the report of `target` how long its agent's token is valid, or that it has none.
pub async fn announce(
    client: &Client,
    target: &ObjectName,
    validity: Option<Validity>,
) -> Result<(), Problem> {
    let api = Api::<TargetReport>::namespaced(client.clone(), &target.namespace);
    let patch =
        json!({ "metadata": { "annotations": { TOKEN_ANNOTATION: validity.map(|it| it.to_string()) } } });
    api.patch(&target.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

/// Renews the token in the agent's present `kubeconfig` whenever it is due, forever. The kubelet copies the Secret to its file.
pub(super) async fn keep_valid(agent: &Agent, kubeconfig: impl Fn() -> String) {
    const ANNOUNCE: &str = "note the validity of the token";
    const RENEW: &str = "renew the token";
    let (mut announced, mut announce_log, mut renew_log) =
        (None, ProblemLog::default(), ProblemLog::default());
    loop {
        if let Some(token) = Token::of_kubeconfig(&kubeconfig()) {
            // Only the token in use counts: a new token that never arrives in the file must not end the warning.
            if announced != Some(token.validity) || token.validity.is_expiring(agent.clock.wall()) {
                let noted = async {
                    let client = (agent.management)().await?;
                    announce(&client, &agent.target, Some(token.validity)).await.map_err(|it| it.to_string())
                };
                if announce_log.note(ANNOUNCE, noted.await) {
                    announced = Some(token.validity);
                }
            }
            if token.validity.is_due(agent.clock.wall()) {
                renew_log.note(RENEW, renew(agent, &token).await);
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Replaces `old` in the agent's Secret, unless that has another token already.
async fn renew(agent: &Agent, old: &Token) -> Result<(), String> {
    let Some(stored) = Stored::read(agent).await?.filter(|it| it.kubeconfig.contains(&old.text)) else {
        let namespace = &agent.flux_namespace;
        return Err(format!(
            "Secret {namespace}/{NAME} cannot be read, or has another token than the agent's kubeconfig"
        ));
    };
    let lifetime = old.validity.lifetime().unsigned_abs();
    let new = Token::request(&(agent.management)().await?, &old.account, lifetime).await?;
    stored.with_kubeconfig(agent, &stored.kubeconfig.replace(&old.text, &new.text)).await?;
    tracing::info!(expires = %new.validity.expires, "the token is renewed");
    Ok(())
}
