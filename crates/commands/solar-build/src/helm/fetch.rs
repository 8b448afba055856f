//! Lets Helm fetch a dependency.

use std::ffi::OsString;
use std::path::Path;

use serde_json::{Value, json};
use tokio::process::Command;

use super::dependency::Remote;
use super::{Archive, CHART_YAML, helm, only_archive, temporary, write};
use crate::Unbuilt;
use crate::context::Context;

/// How to reach the dependencies of charts, where Helm's own configuration is not enough.
#[derive(Clone, Copy, Debug, Default)]
pub struct Access<'a> {
    /// Logins for registries, in the format of Docker.
    pub registry_config: Option<&'a Path>,
    /// Another CA to trust.
    pub ca_file: Option<&'a Path>,
    /// The registries without TLS.
    pub plain_http: PlainHttp<'a>,
}

/// The registries that may be reached without TLS.
#[derive(Clone, Copy, Debug, Default)]
pub enum PlainHttp<'a> {
    /// No registry.
    #[default]
    Nowhere,
    /// The registry at this host and port.
    At(&'a str),
    /// All registries.
    Everywhere,
}

impl Access<'_> {
    /// Returns Helm's flags for a chart in `repository`.
    fn flags(&self, repository: &str) -> Vec<OsString> {
        let Some(host) = repository.strip_prefix("oci://").and_then(|it| it.split('/').next()) else {
            return Vec::new();
        };
        let is_plain = match self.plain_http {
            PlainHttp::Nowhere => false,
            PlainHttp::At(named) => named.eq_ignore_ascii_case(host),
            PlainHttp::Everywhere => true,
        };
        let login =
            self.registry_config.into_iter().flat_map(|file| ["--registry-config".into(), file.into()]);
        login.chain(is_plain.then(|| "--plain-http".into())).collect()
    }
}

/// Fetches a chart as the only dependency of another, so that the user's repositories and logins apply.
pub(super) fn archive(
    context: &Context<'_>,
    Remote { name, repository, version }: &Remote,
) -> Result<Archive, Unbuilt> {
    let work = temporary()?;
    let [chart, cache, repositories] = ["chart", "cache", "repositories.yaml"].map(|it| work.path().join(it));
    let dependency = json!({ "name": name, "repository": repository, "version": version });
    let metadata =
        json!({ "apiVersion": "v2", "name": "fetch", "version": "1.0.0", "dependencies": [dependency] });
    write(&chart.join(CHART_YAML), metadata.to_string().as_bytes())?;
    // Helm would load the index of each repository, and fail for one that the chart does not need.
    let mut entries = context.dependencies.repositories.get_or_init(|| configured(context)).clone()?;
    entries.retain(|entry| serves(entry, repository));
    write(&repositories, json!({ "repositories": entries }).to_string().as_bytes())?;

    let update = |flags: &[OsString], ca_file: Option<&Path>| {
        let mut command = Command::new("helm");
        command.args(["dependency", "update"]).arg(&chart).args(flags);
        // Several calls at once would overwrite each other's files in the user's cache.
        command.env("HELM_REPOSITORY_CACHE", &cache).env("HELM_REPOSITORY_CONFIG", &repositories);
        // Helm's `--ca-file` would replace the CAs of the system, and does not reach Helm repositories.
        helm(context, command.envs(ca_file.map(|file| ("SSL_CERT_FILE", file))))
    };
    // The flags hide Helm's own logins, and may only be meant for the push. So they come second.
    let (flags, ca_file) = (context.access.flags(repository), context.access.ca_file);
    let updated = update(&[], None).or_else(|why| {
        if flags.is_empty() && ca_file.is_none() { Err(why) } else { update(&flags, ca_file) }
    });
    // Another machine may have the login or the route that this one lacks.
    updated.map_err(|why| Unbuilt::OutOfReach(why.to_string()))?;
    Ok(only_archive(&chart.join("charts"))?)
}

/// Returns the entries that `helm repo add` has written.
fn configured(context: &Context<'_>) -> Result<Vec<Value>, Unbuilt> {
    let printed = helm(context, Command::new("helm").args(["env", "HELM_REPOSITORY_CONFIG"]))?;
    let printed = String::from_utf8_lossy(&printed);
    let file = Path::new(printed.trim());
    if !file.is_file() {
        return Ok(Vec::new());
    }
    let documents = solar_input::text(file)
        .and_then(|it| solar_input::parse(&it))
        .map_err(|why| format!("{}: {why}", file.display()))?;
    Ok(documents.first().and_then(|it| it["repositories"].as_array()).cloned().unwrap_or_default())
}

fn serves(entry: &Value, repository: &str) -> bool {
    match repository.strip_prefix('@').or_else(|| repository.strip_prefix("alias:")) {
        Some(name) => entry["name"] == name,
        None => entry["url"]
            .as_str()
            .is_some_and(|url| url.trim_end_matches('/') == repository.trim_end_matches('/')),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_registry_is_reached_without_tls() {
        for (plain_http, repository, expected) in [
            (PlainHttp::At("r.example:5000"), "oci://r.example:5000/a", true),
            (PlainHttp::At("r.example:5000"), "oci://r.example/a", false),
            (PlainHttp::Nowhere, "oci://r.example", false),
            (PlainHttp::Everywhere, "oci://r.example", true),
            (PlainHttp::Everywhere, "https://r.example", false),
        ] {
            let flags = Access { plain_http, ..Access::default() }.flags(repository);
            assert_eq!(flags == ["--plain-http"], expected, "{plain_http:?} {repository}");
        }
    }

    #[test]
    fn a_repository_is_found_by_its_address_or_its_name() {
        let entry = json!({ "name": "a", "url": "https://r.example/a/" });
        let found =
            ["https://r.example/a", "@a", "alias:a", "@b", "https://r.example"].map(|it| serves(&entry, it));
        assert_eq!(found, [true, true, true, false, false]);
    }
}
