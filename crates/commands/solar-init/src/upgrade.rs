//! Decides whether `init` upgrades its Helm release.

use semver::Version;
use serde_json::Value;

use crate::cluster::text;
use crate::{Image, helm};

/// The release, as the cluster has it.
pub(crate) struct Release<'a> {
    /// The output of `helm get metadata`.
    pub metadata: Value,
    /// The values that it was given.
    pub values: Value,
    pub deployment: &'a Value,
}

impl Release<'_> {
    /// Returns the pull Secrets of its values, with `secret` among them.
    pub fn pull_secrets_with(&self, secret: Value) -> Value {
        let mut all = self.values["imagePullSecrets"].as_array().cloned().unwrap_or_default();
        if !all.contains(&secret) {
            all.push(secret);
        }
        all.into()
    }

    /// Returns whether it needs an upgrade for `image`, for the user's `files`, or for its `pull_secrets` to start at all.
    pub fn is_outdated(&self, image: &Image, files: &[Value], pull_secrets: &Value) -> bool {
        let mut merged = self.values.clone();
        files.iter().filter(|it| it.is_object()).for_each(|it| json_patch::merge(&mut merged, it));
        let lacks_login = !pull_secrets.is_null()
            && files.iter().all(|it| it["imagePullSecrets"].is_null())
            && *pull_secrets != self.values["imagePullSecrets"]
            && self.deployment["status"]["readyReplicas"].is_null();
        text(self.deployment, "/spec/template/spec/containers/0/image") != image.to_string()
            || self.metadata["status"] != "deployed"
            || merged != self.values
            || lacks_login
    }

    /// Fails if the chart with this `Chart.yaml` is older than the release's. Its CRDs would drop the newer fields of all objects.
    pub fn check_version(&self, chart: &str) -> Result<(), String> {
        let chart: Value = serde_saphyr::from_str(chart).unwrap_or_default();
        let [own, running] = [&chart, &self.metadata].map(|it| {
            let version = text(it, "/version");
            Version::parse(version.trim_start_matches('v'))
                .map_err(|_| format!("{version:?} is no version of a chart"))
        });
        let (own, running) = (own?, running?);
        if own.cmp_precedence(&running).is_lt() {
            return Err(format!(
                "the Helm release {} has version {running} of the chart, and this program carries the lower version {own}: use a \
                 newer program, or leave out --image",
                helm::RELEASE
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_another_image_other_values_or_a_repair_cause_an_upgrade() {
        let login = json!([{ "name": "ours" }, { "name": "pull" }]);
        for (case, expected) in [
            ("", false),
            ("image", true),
            ("failed", true),
            ("same-values", false),
            ("other-values", true),
            ("login", false),
            ("unready", false),
            ("login unready", true),
            ("login unready own-logins", false),
        ] {
            let has = |word| case.split(' ').any(|it| it == word);
            let pod = json!({ "containers": [{ "image": if has("image") { "r.example/c:2" } else { "r.example/c:1" } }] });
            let status = json!({ "readyReplicas": (!has("unready")).then_some(1) });
            let release = Release {
                metadata: json!({ "status": if has("failed") { "failed" } else { "deployed" } }),
                values: json!({ "ui": { "enabled": true, "port": 1 }, "imagePullSecrets": [{ "name": "ours" }] }),
                deployment: &json!({ "spec": { "template": { "spec": pod } }, "status": status }),
            };
            assert_eq!(release.pull_secrets_with(json!({ "name": "pull" })), login);
            let files = [
                ("same-values", json!({ "ui": { "enabled": true } })),
                ("other-values", json!({ "ui": { "port": 2 } })),
                ("own-logins", json!({ "imagePullSecrets": [{ "name": "ours" }] })),
            ];
            let files = files.map(|(word, values)| if has(word) { values } else { Value::Null });
            let secrets = if has("login") { &login } else { &Value::Null };
            assert_eq!(
                release.is_outdated(&Image::parse("r.example/c:1").unwrap(), &files, secrets),
                expected,
                "{case}"
            );
        }
    }

    #[test]
    fn a_lower_chart_is_refused() {
        for (running, is_allowed) in
            [("0.9.0", true), ("0.10.0+abc", true), ("0.10.1", false), ("1.0.0-rc.1", false)]
        {
            let release = Release {
                metadata: json!({ "version": running }),
                values: Value::Null,
                deployment: &Value::Null,
            };
            assert_eq!(release.check_version("version: 0.10.0").is_ok(), is_allowed, "{running}");
        }
    }
}
