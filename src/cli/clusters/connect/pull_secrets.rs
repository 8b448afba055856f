//! The pull Secrets that `connect` copies to the cluster.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use solar_api::Registry;
use solar_cluster::{explain, get};
use solar_core::access::cloud::Cloud;
use solar_core::naming::object::ObjectName;

use super::{Job, checks, warning};

const DOCKER_CONFIG: &str = ".dockerconfigjson";
const EXPIRING: &str = "a token that expires within hours, after which the cluster could pull nothing. A Registry with \
                        targetProvider needs no Secret";

impl Job<'_> {
    /// Returns the copies of the Secrets in `--pull-secret`, and of the `needed` Secrets that the cluster lacks.
    pub(super) async fn pull_secrets(
        &self,
        registries: &[Registry],
        needed: &BTreeSet<String>,
    ) -> Result<Vec<Value>, String> {
        let mut copies = self.named_copies(registries).await?;
        for name in needed {
            if copies.contains_key(name) || self.cluster.get::<Secret>(name).await?.is_some() {
                continue;
            }
            match self.original(name, registries).await {
                Ok(secret) => drop(copies.insert(name.clone(), self.copy(name, &secret))),
                Err(why) => warning(&format!(
                    "the cluster lacks the Secret {}/{name}, which it needs to pull, and {why}. \
                     Create it there, or copy a pull Secret with --pull-secret",
                    self.cluster.namespace
                )),
            }
        }
        Ok(copies.into_values().collect())
    }

    /// Returns the pull Secret `name` from the namespace of the Registry that names it.
    ///
    /// # Errors
    /// Says why it must not be copied unasked.
    async fn original(&self, name: &str, registries: &[Registry]) -> Result<Secret, String> {
        let naming = registries.iter().rfind(|it| it.spec.target_pull_secret_name.as_deref() == Some(name));
        let name =
            beside(naming.ok_or("it is not the pull Secret of a Registry of the Target's namespace")?, name);
        let secret: Secret = get(self.management, &name).await?;
        docker_config(&secret).ok_or_else(|| format!("Secret {name} has no valid {DOCKER_CONFIG}"))?;
        if expires(&secret) {
            return Err(format!("Secret {name} has {EXPIRING}"));
        }
        self.push_login(&name, &secret, registries).await?.map_or(Ok(secret), Err)
    }

    /// Returns a sentence if the Secret `name` has the login with which one of the `registries` pushes.
    ///
    /// # Errors
    /// Says that it may have, because a push Secret cannot be read.
    async fn push_login(
        &self,
        name: &ObjectName,
        secret: &Secret,
        registries: &[Registry],
    ) -> Result<Option<String>, String> {
        let pushing =
            registries.iter().filter_map(|it| Some(beside(it, &it.spec.solar_secret_ref.as_ref()?.name)));
        for push in pushing.collect::<BTreeSet<_>>() {
            let api = Api::<Secret>::namespaced(self.management.client.clone(), &push.namespace);
            let found = api.get_opt(&push.name).await.map_err(|error| {
                let why = explain(&format!("Secret {push}"), &self.management.url, &error.into());
                format!("Secret {name} may have the login that pushes ({why})")
            })?;
            if push == *name || found.is_some_and(|it| shares_login(secret, &it)) {
                return Ok(Some(format!(
                    "Secret {name} has the login that pushes, with which one cluster could change all others"
                )));
            }
        }
        Ok(None)
    }

    /// Returns the copies of the Secrets in `--pull-secret`, by their name on the cluster.
    async fn named_copies(&self, registries: &[Registry]) -> Result<BTreeMap<String, Value>, String> {
        let mut copies = BTreeMap::new();
        for name in &self.args.pull_secret {
            let full_name = self.name.sibling(name.as_str());
            let secret: Secret = get(self.management, &full_name).await?;
            let config = docker_config(&secret).ok_or_else(|| {
                format!("Secret {name} has no valid {DOCKER_CONFIG}: create it with `kubectl create secret docker-registry`")
            })?;
            // An account that only connects clusters should not be able to read the push Secret, so that is no fault.
            if let Ok(Some(why)) = self.push_login(&full_name, &secret, registries).await {
                warning(&format!("{why}. Give clusters a user that can only pull"));
            }
            if expires(&secret) {
                warning(&format!("Secret {full_name} has {EXPIRING}. Have its copy renewed"));
            }
            let copy_name = checks::name_on_cluster(name, &config, registries)?;
            // The documented way to change a pull password delivers an immutable Secret. Kubernetes would refuse to overwrite it
            // with the copy, and that error would stop `connect` when it repairs a cluster.
            let present = self.cluster.get::<Secret>(&copy_name).await?.unwrap_or_default();
            if present.immutable == Some(true)
                && entry(&present, DOCKER_CONFIG) != entry(&secret, DOCKER_CONFIG)
            {
                warning(&format!(
                    "Secret {copy_name} on the cluster is immutable, so it stays as it is, although Secret {name} differs"
                ));
                continue;
            }
            if copies.insert(copy_name.clone(), self.copy(&copy_name, &secret)).is_some() {
                return Err(format!(
                    "two Secrets in --pull-secret would both become {copy_name}: leave one out"
                ));
            }
        }
        Ok(copies)
    }

    fn copy(&self, name: &str, secret: &Secret) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": name, "namespace": self.cluster.namespace },
            "type": "kubernetes.io/dockerconfigjson",
            "data": { DOCKER_CONFIG: STANDARD.encode(entry(secret, DOCKER_CONFIG).unwrap_or_default()) },
        })
    }
}

fn beside(registry: &Registry, name: &str) -> ObjectName {
    ObjectName::new(registry.namespace().unwrap_or_default(), name)
}

fn entry<'s>(secret: &'s Secret, key: &str) -> Option<&'s [u8]> {
    Some(&secret.data.as_ref()?.get(key)?.0)
}

fn docker_config(secret: &Secret) -> Option<Value> {
    serde_json::from_slice(entry(secret, DOCKER_CONFIG)?).ok()
}

/// Returns each login in `secret`, as `USER:PASSWORD` or as a token, in whichever form it is stored.
fn logins(secret: &Secret) -> BTreeSet<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}').trim().to_owned();
    let field = |key| entry(secret, key).map(text);
    let config =
        field(DOCKER_CONFIG).and_then(|it| serde_json::from_str::<Value>(&it).ok()).unwrap_or_default();
    let plain = json!({ "username": field("username"), "password": field("password") });
    let entries = config["auths"].as_object().into_iter().flat_map(|it| it.values()).chain([&plain]);
    let forms = entries.flat_map(|it| {
        let field = |key: &str| it[key].as_str();
        [
            field("username").zip(field("password")).map(|(user, password)| format!("{user}:{password}")),
            field("auth").and_then(|it| STANDARD.decode(it).ok()).map(|it| text(&it)),
            field("identitytoken").map(str::to_owned),
            field("registrytoken").map(str::to_owned),
        ]
    });
    forms.flatten().filter(|it| !it.is_empty() && it != ":").collect()
}

/// Returns whether a login in `secret` is a token of a cloud.
fn expires(secret: &Secret) -> bool {
    logins(secret).iter().any(|it| it.split_once(':').is_some_and(|(user, _)| Cloud::of_user(user).is_some()))
}

fn shares_login(pull: &Secret, push: &Secret) -> bool {
    !logins(pull).is_disjoint(&logins(push))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(entries: &[(&str, &str)]) -> Secret {
        let data: BTreeMap<_, _> = entries.iter().map(|(key, it)| (key, STANDARD.encode(it))).collect();
        serde_json::from_value(json!({ "data": data })).unwrap()
    }

    fn docker(auths: &Value) -> Secret {
        secret(&[(DOCKER_CONFIG, &json!({ "auths": auths }).to_string())])
    }

    #[test]
    fn a_token_of_a_cloud_is_recognized() {
        for (login, expected) in [("AWS:t", true), ("_json_key:t", false)] {
            assert_eq!(
                expires(&docker(&json!({ "a.example": { "auth": STANDARD.encode(login) } }))),
                expected
            );
        }
    }

    #[test]
    fn the_login_that_pushes_is_recognized_in_each_form() {
        let login = |user: &str| json!({ "username": user, "password": "p" });
        let pull = docker(
            &json!({ "a.example": login("reader"), "b.example": login("writer"), "c.example": { "auth": "" } }),
        );
        for (at, (push, expected)) in [
            (docker(&json!({ "b.example": login("writer") })), true),
            (docker(&json!({ "https://b.example/v1/": { "auth": STANDARD.encode("writer:p") } })), true),
            (secret(&[("username", "writer"), ("password", "p\n")]), true),
            (docker(&json!({ "a.example": login("other") })), false),
            (docker(&json!({ "c.example": { "auth": "" } })), false),
            (secret(&[]), false),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(shares_login(&pull, &push), expected, "row {at}");
        }
    }
}
