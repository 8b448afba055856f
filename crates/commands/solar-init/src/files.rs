//! The texts of the files that `init` adds to the checkout.

use solar_core::access::cloud::Cloud;
use solar_core::access::hostname::Hostname;

use crate::cluster::OWN_API;
use crate::registry::{NAME, Settings};
use crate::{Carried, Ci, Image, cloud};

/// The folder that the workflow applies.
pub(crate) const FOLDER: &str = "fleet";
/// The path below the Registry's hostname for the charts of folders.
pub(crate) const APPS: &str = "apps";
/// The command by which a workflow for the fleet is recognized.
pub(crate) const APPLY: &str = "solar-controller apply";
pub(crate) const REGISTRY: &str = "fleet/registry.yaml";
pub(crate) const DEFAULTS: (&str, &str) = ("fleet/defaults.yaml", include_str!("defaults.yaml"));

/// Returns `text` as a YAML string.
pub(crate) fn scalar(text: &str) -> String {
    let is_plain = text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_./:@".contains(&it))
        && serde_saphyr::from_str::<serde_json::Value>(text).is_ok_and(|it| it == text)
        && !["y", "n", "yes", "no", "on", "off"].contains(&text.to_lowercase().as_str());
    if is_plain { text.to_owned() } else { serde_json::Value::from(text).to_string() }
}

/// Returns the Registry and its binding.
pub(crate) fn registry(namespace: &str, hostname: &Hostname, settings: &Settings) -> String {
    let head = |kind| {
        format!(
            "apiVersion: {OWN_API}\nkind: {kind}\nmetadata: {{name: {NAME}, namespace: {}}}\nspec:",
            scalar(namespace)
        )
    };
    let lines = [
        Some("# Where the controller pushes the charts, and the clusters pull them. The Secrets are only on the management cluster.".to_owned()),
        Some(head("Registry")),
        Some(format!("  hostname: {}", scalar(&hostname.to_string()))),
        settings.plain_http.then(|| "  plainHTTP: true".to_owned()),
        settings.is_flat.then(|| "  # This registry limits the depth of names.\n  layout: flat".to_owned()),
        Some(format!("  # The controller's login.\n  solarSecretRef: {{name: {}}}", settings.push)),
        settings.pull.as_ref().map(|it| format!("  # The clusters' login, which `connect` copies to them.\n  targetPullSecretName: {it}")),
        settings.provider.as_ref().map(|it| format!("  # The cloud's logins expire, so Flux pulls with its own identity there.\n  targetProvider: {it}")),
        settings.signing.as_ref().map(|it| format!("  # The clusters only install charts that are signed with this key.\n  signingSecretRef: {{name: {it}}}")),
        Some("---\n# Lets all clusters pull your applications' charts in the same way.".to_owned()),
        Some(head("RegistryBinding")),
        Some(format!("  registryRef: {{name: {NAME}}}\n  targetSelector: {{}}\n")),
    ];
    lines.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

/// What differs between the workflows of two fleets.
pub(crate) struct Workflow<'a> {
    pub ci: Ci,
    pub image: &'a Image,
    pub namespace: &'a str,
    pub registry: &'a Hostname,
    pub plain_http: bool,
    /// Whether the jobs get a login for their image.
    pub has_image_login: bool,
    /// The cloud at which the job logs in, because its push login would expire.
    pub cloud: Option<Cloud>,
}

impl Workflow<'_> {
    /// Returns its path and its text.
    pub fn file(&self, carried: Carried) -> (&'static str, String) {
        let (path, example) = match self.ci {
            Ci::Github => (".github/workflows/fleet.yaml", carried.github),
            Ci::Gitlab => (".gitlab-ci.yml", carried.gitlab),
        };
        let prefix = format!("oci://{}/{APPS}", self.registry);
        let tls = if self.plain_http { " --plain-http" } else { "" };
        let text = example
            .replace("-n fleet ", &format!("-n {} ", self.namespace))
            .replace(
                "--push oci://registry.example.com/apps",
                &format!("--push {}{tls}", solar_explain::escape::word(&prefix)),
            )
            .replace("registry.example.com/platform/fleet-tools:1", &scalar(&self.image.to_string()));
        // GitHub refuses empty credentials.
        let lines =
            text.split_inclusive('\n').filter(|it| self.has_image_login || !it.contains("credentials:"));
        let text: String = lines.collect();
        (path, self.cloud.map_or_else(|| text.clone(), |it| self.with_login(&text, it)))
    }

    /// Replaces the saved push login with one that the job gets from `cloud` for its own identity.
    fn with_login(&self, text: &str, cloud: Cloud) -> String {
        let (audience, script) = (cloud::audience(cloud), cloud::FOR_PIPELINE);
        match self.ci {
            Ci::Github => text
                .replace(
                    "    environment: fleet\n",
                    "    environment: fleet\n    permissions: {contents: read, packages: read, id-token: write}\n",
                )
                .replace("          REGISTRY_LOGIN: ${{ secrets.REGISTRY_CONFIG }}\n", "")
                .replace(
                    "printenv REGISTRY_LOGIN",
                    &format!(
                        "token=$(curl -fsS \"$ACTIONS_ID_TOKEN_REQUEST_URL&audience={audience}\" \\\n            \
                         -H \"Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN\" | jq -er .value)\n          \
                         ID_TOKEN=$token bash {script}"
                    ),
                ),
            Ci::Gitlab => text
                .replace(
                    "  resource_group: fleet\n  script:\n",
                    &format!(
                        "  resource_group: fleet\n  id_tokens: {{ID_TOKEN: {{aud: \"{audience}\"}}}}\n  script:\n    \
                         - REGISTRY_CONFIG=$(mktemp)\n    - bash {script} > \"$REGISTRY_CONFIG\"\n"
                    ),
                ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_yaml_would_misread_gets_quotes() {
        for (text, expected) in [
            ("fleet", "fleet"),
            ("r.example:5000/a", "r.example:5000/a"),
            ("123", "\"123\""),
            ("no", "\"no\""),
            ("null", "\"null\""),
            ("[::1]:5000", "\"[::1]:5000\""),
            ("a,b", "\"a,b\""),
        ] {
            assert_eq!(scalar(text), expected);
        }
    }

    #[test]
    fn each_workflow_gets_the_settings_of_the_fleet() {
        let carried = Carried {
            chart: &[],
            accounts: "",
            recipes: [[""; 2]; 3],
            github: include_str!("../../../../examples/repository/.github/workflows/fleet.yaml"),
            gitlab: include_str!("../../../../examples/repository/.gitlab-ci.yml"),
        };
        let (image, registry) =
            (&Image::parse("r.example/tools:2").unwrap(), &Hostname::parse("r.example/a"));
        for ci in [Ci::Github, Ci::Gitlab] {
            let file = |has_image_login, cloud| {
                Workflow { ci, image, namespace: "team", registry, plain_http: true, has_image_login, cloud }
                    .file(carried)
                    .1
            };
            let (text, in_cloud) = (file(true, None), file(false, Some(Cloud::Azure)));
            assert_eq!(text.matches("-n team ").count(), 3, "{text}");
            let logins = [&text, &in_cloud].map(|it| it.matches("credentials:").count());
            assert_eq!(logins, [if ci == Ci::Github { 3 } else { 0 }, 0], "{text}");
            assert!(
                in_cloud.contains(cloud::FOR_PIPELINE) && !in_cloud.contains("secrets.REGISTRY"),
                "{in_cloud}"
            );
            for part in ["r.example/tools:2", "--push oci://r.example/a/apps --plain-http", ",bypass,"] {
                assert!(text.contains(part), "{part}: {text}");
            }
            for part in ["example.com", "-n fleet", "[main]", "--targets"] {
                assert!(!text.contains(part), "{part}: {text}");
            }
        }
    }
}
