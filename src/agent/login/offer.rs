//! Judges and tries the login that a bootstrap chart offers.

use jiff::Timestamp;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};
use solar_api::names::LOGIN_ANNOTATION;
use solar_api::{Target, TargetReport};
use solar_cluster::account;
use solar_cluster::login::{OpenError, PrivateKey};
use solar_core::naming::object::ObjectName;
use solar_core::target_report::agent_account;

use crate::adapters::kubernetes::{Cluster, Problem};
use crate::agent::token::{self, NAME, Token};

/// The sealed login in the chart of an OCIRepository. Flux shows the annotations of a chart once it has verified its signature.
#[derive(PartialEq)]
pub(super) struct Offer(pub Option<String>);

impl From<&Value> for Offer {
    fn from(source: &Value) -> Self {
        Self(source["status"]["artifact"]["metadata"][LOGIN_ANNOTATION].as_str().map(str::to_owned))
    }
}

/// A login that is worth a try.
pub(super) struct Candidate {
    address: kube::config::Cluster,
    pub token: Token,
}

/// What to do with an offer.
pub(super) enum Verdict {
    /// The agent has taken this login, or a later one.
    Old,
    /// It can never be used, for this reason.
    Unusable(&'static str),
    Try(Box<Candidate>),
}

/// Judges the `sealed` login. `last_login` is when the token of the agent's last login was issued, and a time at which it had that login.
pub(super) fn judge(
    sealed: &str,
    key: &PrivateKey,
    target: &ObjectName,
    last_login: Option<[Timestamp; 2]>,
) -> Verdict {
    let login = match key.open(sealed, target) {
        Ok(login) => login,
        Err(OpenError::Malformed) => return Verdict::Unusable("it is damaged, or needs a newer agent"),
        Err(OpenError::Foreign) => return Verdict::Unusable("it is damaged, or for another key or Target"),
    };
    // A login that is dated in the future must not block those that follow it.
    let is_old =
        |it: Timestamp| last_login.is_some_and(|[issued, taken]| it == issued || it <= issued.min(taken));
    match Token::parse(&login.token).filter(|it| it.account == agent_account(target)) {
        None => Verdict::Unusable("it has no expiring token of this agent's account"),
        // Going back to an earlier chart must not change the login.
        Some(token) if is_old(token.validity.issued) => Verdict::Old,
        Some(token) => Verdict::Try(Box::new(Candidate { address: login.address, token })),
    }
}

impl Candidate {
    /// Tries all that the agent of `target` does with a login, and returns its next kubeconfig. That keeps the proxy and the
    /// lifetime of tokens from the `present` one, because they are settings of this cluster.
    pub async fn prove(&self, target: &ObjectName, present: &str) -> Result<String, String> {
        let proxy_url = token::address_in(present).and_then(|it| it.proxy_url);
        let address = kube::config::Cluster { proxy_url, ..self.address.clone() };
        let kubeconfig = |token: &Token| {
            let kubeconfig = account::kubeconfig(&address, &target.namespace, NAME, &token.text);
            serde_saphyr::to_string(&kubeconfig).map_err(|error| error.to_string())
        };
        let client = Cluster::of_text(&kubeconfig(&self.token)?, "the login").and_then(Cluster::client);
        let client = client.map_err(|error| error.to_string())?;
        let failed = |action: &str, error: kube::Error| {
            format!("it cannot {action} {target} on its management cluster: {}", Problem::from(error))
        };
        let targets = Api::<Target>::namespaced(client.clone(), &target.namespace);
        targets.get_metadata(&target.name).await.map_err(|it| failed("read Target", it))?;
        let reports = Api::<TargetReport>::namespaced(client.clone(), &target.namespace);
        let (params, nothing) = (PatchParams::default().dry_run(), Patch::Merge(json!({})));
        let patched = reports.patch_metadata(&target.name, &params, &nothing).await;
        patched.map_err(|it| failed("write TargetReport", it))?;
        let validity = Token::of_kubeconfig(present).map_or(self.token.validity, |it| it.validity);
        kubeconfig(&Token::request(&client, &self.token.account, validity.lifetime().unsigned_abs()).await?)
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use solar_cluster::login::{Login, seal};

    use super::*;

    #[test]
    fn only_a_later_login_for_the_own_key_and_account_is_tried() {
        let (key, target) = (PrivateKey::generate(), ObjectName::new("fleet", "edge"));
        let sealed = |key: &PrivateKey, namespace: &str, account: &str, issued: Option<i64>| {
            let account =
                json!({ "namespace": namespace, "serviceaccount": { "name": account, "uid": "1" } });
            let claims = json!({ "iat": issued, "exp": 99, "kubernetes.io": account });
            let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(claims.to_string()));
            let address = serde_json::from_value(json!({ "server": "https://hub" })).unwrap();
            seal(&Login { address, token }, &target, &key.public()).unwrap()
        };
        let own = sealed(&key, "fleet", "solar-agent-edge", Some(10));
        for (offer, last_login, expected) in [
            (own.clone(), None, "try"),
            (own.clone(), Some(9), "try"),
            (own.clone(), Some(10), "old"),
            (own.clone(), Some(11), "old"),
            (own, Some(90), "old"),
            (sealed(&key, "fleet", "solar-agent-edge", Some(30)), Some(90), "try"),
            (sealed(&key, "fleet", "solar-agent-edge", Some(90)), Some(90), "old"),
            ("garbage".to_owned(), None, "needs a newer agent"),
            (sealed(&PrivateKey::generate(), "fleet", "solar-agent-edge", Some(10)), None, "another key"),
            (sealed(&key, "fleet", "solar-agent-lab", Some(10)), None, "this agent's account"),
            (sealed(&key, "team", "solar-agent-edge", Some(10)), None, "this agent's account"),
            (sealed(&key, "fleet", "solar-agent-edge", None), None, "no expiring token"),
        ] {
            let last_login = last_login.map(|it| [it, 20].map(|it| Timestamp::from_second(it).unwrap()));
            let found = match judge(&offer, &key, &target, last_login) {
                Verdict::Old => "old",
                Verdict::Unusable(why) => why,
                Verdict::Try(_) => "try",
            };
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }
}
