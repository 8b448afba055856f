//! Decides which Registry the fleet has. One in the checkout wins over the flags, because the pipeline applies it.

use std::path::Path;

use oci_registry::Credentials;
use serde_json::Value;
use solar_core::access::cloud::Cloud;
use solar_core::access::host::DOCKER_HUB;
use solar_core::access::hostname::Hostname;

use crate::checkout::Manifest;
use crate::cluster::text;
use crate::files::REGISTRY;

/// The name of a new Registry and of its binding.
pub(crate) const NAME: &str = "charts";
pub(crate) const PULL_SECRET: &str = "charts-pull";
/// These registries limit the depth of names.
const FLAT: [&str; 2] = [DOCKER_HUB, "registry.gitlab.com"];

/// How the clusters of a new fleet pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pull {
    Anonymously,
    Secret,
    /// With Flux's own identity in this cloud.
    Identity(Cloud),
}

impl Pull {
    /// Decides from the login that `--pull-config` has for the registry. `cloud` runs that registry.
    pub fn of(given: &Credentials, cloud: Option<Cloud>) -> Self {
        match given {
            Credentials::Anonymous => cloud.map_or(Self::Anonymously, Self::Identity),
            login => Cloud::of_login(login).map_or(Self::Secret, Self::Identity),
        }
    }
}

/// The fields of a Registry on which `init` depends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    pub plain_http: bool,
    pub is_flat: bool,
    /// The names of its Secrets.
    pub push: String,
    pub pull: Option<String>,
    pub signing: Option<String>,
    pub provider: Option<String>,
    /// Whether the clusters pull with an identity of their own, which `init` cannot try.
    pub has_identity: bool,
}

impl Settings {
    /// Returns the settings of a new Registry.
    pub fn new(hostname: &Hostname, plain_http: bool, pull: Pull) -> Self {
        let provider =
            if let Pull::Identity(cloud) = pull { Some(cloud.provider().to_owned()) } else { None };
        Self {
            plain_http,
            is_flat: FLAT.contains(&&*hostname.host),
            push: "charts-push".to_owned(),
            pull: (pull == Pull::Secret).then(|| PULL_SECRET.to_owned()),
            signing: Some("signing".to_owned()),
            has_identity: provider.is_some(),
            provider,
        }
    }

    pub fn of(registry: &Value) -> Self {
        let name = |pointer| Some(text(registry, pointer)).filter(|it| !it.is_empty()).map(str::to_owned);
        Self {
            plain_http: registry["spec"]["plainHTTP"] == true,
            is_flat: registry["spec"]["layout"] == "flat",
            push: name("/spec/solarSecretRef/name").unwrap_or_default(),
            pull: name("/spec/targetPullSecretName"),
            signing: name("/spec/signingSecretRef/name"),
            provider: name("/spec/targetProvider"),
            has_identity: name("/spec/targetProvider").or(name("/spec/targetServiceAccountName")).is_some(),
        }
    }
}

/// Returns the fleet's Registry in the checkout, with its file. Fails if it contradicts the flags.
pub(crate) fn in_checkout<'a>(
    manifests: &'a [Manifest],
    namespace: &str,
    hostname: &Hostname,
) -> Result<Option<(&'a Manifest, &'a Value)>, String> {
    let all = manifests.iter().flat_map(|file| file.objects.iter().map(move |it| (file, it)));
    let is_same = |it: &Value| Hostname::parse(text(it, "/spec/hostname")) == *hostname;
    // Registries for other hosts only serve as sources of charts.
    let rank = |it: &Value| (is_same(it), Settings::of(it).signing.is_some(), it["metadata"]["name"] == NAME);
    let registries = all.filter(|(_, it)| it["kind"] == "Registry" && rank(it) != (false, false, false));
    let is_here = |it: &Value| ["", namespace].contains(&text(it, "/metadata/namespace"));
    let Some((file, registry)) = registries.max_by_key(|(_, it)| (rank(it), is_here(it))) else {
        if manifests.iter().any(|it| it.path == Path::new(REGISTRY)) {
            return Err(format!(
                "{REGISTRY} has no Registry for {hostname}: correct --registry, or rename that file"
            ));
        }
        return Ok(None);
    };
    let (path, found) = (file.path.display(), text(registry, "/metadata/namespace"));
    if !is_same(registry) {
        // A valid hostname has no password.
        let other =
            Some(Hostname::parse(text(registry, "/spec/hostname"))).filter(|it| it.validate().is_ok());
        let other = other.map_or_else(|| "an invalid hostname".to_owned(), |it| it.to_string());
        return Err(format!(
            "the Registry in {path} has {other}, not {hostname}: correct --registry, or that file"
        ));
    }
    if !is_here(registry) {
        return Err(format!("the Registry in {path} is in the namespace {found}: add --namespace {found}"));
    }
    if Settings::of(registry).push.is_empty() {
        return Err(format!(
            "the Registry in {path} has no spec.solarSecretRef: name a Secret there, which `init` then creates"
        ));
    }
    Ok(Some((file, registry)))
}

/// Returns whether the cluster's `stored` Registries include the `new` one. Fails if another one has its name or its hostname.
pub(crate) fn is_stored(stored: &[Value], new: &Value) -> Result<bool, String> {
    let hostname = |it: &Value| Hostname::parse(text(it, "/spec/hostname"));
    let is_own = |it: &&Value| it["metadata"]["name"] == NAME;
    if let Some(other) = stored.iter().find(|it| !is_own(it) && hostname(it) == hostname(new)) {
        let (namespace, name) = (text(other, "/metadata/namespace"), text(other, "/metadata/name"));
        return Err(format!(
            "Registry {namespace}/{name} already has this hostname, and the checkout lacks it: save its manifest as {REGISTRY}, or \
             choose another --namespace"
        ));
    }
    stored.iter().find(is_own).map_or(Ok(false), |it| check_same(it, new).map(|()| true))
}

/// Fails if the cluster's Registry has other settings than the `new` one, because the first commit would replace them.
fn check_same(stored: &Value, new: &Value) -> Result<(), String> {
    let fields = |it: &Value| {
        let mut spec = it["spec"].as_object().cloned().unwrap_or_default();
        spec.retain(|_, value| *value != false);
        spec
    };
    if fields(stored) == fields(new) {
        return Ok(());
    }
    let namespace = text(stored, "/metadata/namespace");
    Err(format!(
        "Registry {namespace}/{NAME} exists with other settings, and the checkout lacks it: save its manifest as {REGISTRY}, or \
         choose another --namespace"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_registry_of_the_checkout_must_agree_with_the_flags() {
        let own = "solarSecretRef: {name: p}";
        let signs = "solarSecretRef: {name: p}, signingSecretRef: {name: s}";
        for (path, metadata, hostname, fields, expected) in [
            (REGISTRY, "name: charts, namespace: fleet", "R.example/a/", own, "Ok(true)"),
            ("fleet/moved.yaml", "name: other", "r.example/a", own, "Ok(true)"),
            ("fleet/source.yaml", "name: hub", "hub.example", own, "Ok(false)"),
            (REGISTRY, "name: hub", "hub.example", own, "has no Registry for r.example/a"),
            (REGISTRY, "name: charts", "r.example/b", own, "has r.example/b, not r.example/a"),
            ("fleet/moved.yaml", "name: other", "r.example/b", signs, "has r.example/b"),
            (REGISTRY, "name: charts", "me:sesame@r.example", own, "has an invalid hostname"),
            (REGISTRY, "name: charts, namespace: team", "r.example/a", own, "add --namespace team"),
            (REGISTRY, "name: charts", "r.example/a", "layout: flat", "no spec.solarSecretRef"),
        ] {
            let text = format!(
                "kind: Registry\nmetadata: {{{metadata}}}\nspec: {{hostname: '{hostname}', {fields}}}"
            );
            let files = [Manifest { path: path.into(), objects: solar_input::objects(&text).unwrap() }];
            let found = in_checkout(&files, "fleet", &Hostname::parse("r.example/a")).map(|it| it.is_some());
            assert!(format!("{found:?}").contains(expected), "{text}: {found:?}");
        }
    }

    #[test]
    fn the_clusters_only_get_a_login_that_lasts() {
        let user = |name: &str| Credentials::Basic { username: name.into(), password: "p".into() };
        let google = Some(Cloud::Google);
        for (given, cloud, expected) in [
            (Credentials::Anonymous, None, Pull::Anonymously),
            (Credentials::Anonymous, google, Pull::Identity(Cloud::Google)),
            (user("_json_key"), google, Pull::Secret),
            (user("AWS"), None, Pull::Identity(Cloud::Amazon)),
        ] {
            assert_eq!(Pull::of(&given, cloud), expected);
        }
    }

    #[test]
    fn a_registry_on_the_cluster_counts_under_any_name() {
        let registry = |name: &str, hostname: &str| json!({ "metadata": { "name": name, "namespace": "fleet" }, "spec": { "hostname": hostname } });
        for (name, hostname, expected) in [
            (NAME, "r.example/a", "Ok(true)"),
            (NAME, "r.example/b", "exists with other settings"),
            ("main", "R.example/a/", "Registry fleet/main already has this hostname"),
            ("hub", "hub.example", "Ok(false)"),
        ] {
            let found = is_stored(&[registry(name, hostname)], &registry(NAME, "r.example/a"));
            assert!(format!("{found:?}").contains(expected), "{name}: {found:?}");
        }
    }

    #[test]
    fn a_new_file_has_its_settings_and_replaces_no_other_ones() {
        for (host, plain_http, pull) in [
            ("r.example/a", false, Pull::Secret),
            ("docker.io/a", true, Pull::Anonymously),
            ("a.azurecr.io", false, Pull::Identity(Cloud::Azure)),
        ] {
            let hostname = Hostname::parse(host);
            let settings = Settings::new(&hostname, plain_http, pull);
            assert_eq!(settings.is_flat, host == "docker.io/a");
            let new = solar_input::objects(&crate::files::registry("fleet", &hostname, &settings))
                .unwrap()
                .remove(0);
            assert_eq!(Settings::of(&new), settings);
            let mut stored = new.clone();
            stored["spec"]["plainHTTP"] = json!(plain_http);
            assert_eq!(check_same(&stored, &new), Ok(()));
            stored["spec"]["targetCertSecretName"] = json!("ca");
            assert!(check_same(&stored, &new).is_err());
        }
    }
}
