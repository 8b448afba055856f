//! `solar-controller bootstrap`: the Flux objects that install the charts of a Target on its cluster.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use oci_registry::Address;
use solar_api::conditions::{ready, target_resolved};
use solar_api::{ReferenceGrant, Registry, RegistryBinding, Target};
use solar_cluster::{Connection, get};
use solar_core::access::host;
use solar_core::access::pull_access::PullAccess;
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::{CachedRegistryBinding, Targets};
use solar_core::reporting::condition;
use solar_terminal::warning;
use solar_transfer::Mirror;
use solar_transfer::certificates::stale_certificates;

use super::yaml::quoted;
use crate::adapters::kubernetes::Problem;
use crate::cli::args::connection::{ConnectArgs, TargetArgs, reference};
use crate::cli::clusters::agent::manifests::{Agent, agent_manifests};
use crate::cli::clusters::agent::options::AgentOptions;
use crate::cli::clusters::trust;

/// Flags of `bootstrap`.
#[derive(Debug, Args)]
pub struct BootstrapArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Namespace on the target cluster for the objects of Flux and the pull Secrets
    #[arg(long, default_value = "flux-system", value_name = "NAME")]
    pub flux_namespace: String,
    /// How often Flux polls the registry for a new bootstrap chart, such as 1m
    #[arg(long, default_value = "1m", value_parser = interval, value_name = "DURATION")]
    pub interval: String,
    /// Pull all charts from this Registry, into which `import` pushes them: NAME in the Target's namespace, or NAMESPACE/NAME; by default the Target's spec.mirrorRef
    #[arg(long, value_name = "REGISTRY")]
    pub mirror: Option<String>,
    /// ServiceAccount in Flux's namespace that Flux impersonates to install all charts. Required if Flux runs with
    /// --default-service-account
    #[arg(long, value_parser = account_name, value_name = "NAME")]
    pub service_account: Option<String>,
    /// Also print the manifests of the agent, which reports what runs on the cluster
    #[arg(long)]
    pub agent: bool,
    /// Image for the agent. The default, solar-controller, is never pulled, so it must already be on the node
    #[arg(long, requires = "agent", value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "IMAGE")]
    pub agent_image: Option<String>,
    /// Give the agent no permission to patch Flux objects. A change then waits until Flux polls the registry
    #[arg(long, requires = "agent")]
    pub read_only: bool,
    /// Where the agent runs, and what else it may read.
    #[command(flatten)]
    pub agent_options: AgentOptions,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

impl BootstrapArgs {
    fn of_agent(&self) -> Agent<'_> {
        Agent {
            namespace: &self.flux_namespace,
            image: self.agent_image.as_deref(),
            read_only: self.read_only,
            options: &self.agent_options,
        }
    }
}

/// Accepts what Flux accepts as an interval.
pub(super) fn interval(text: &str) -> Result<String, String> {
    let is_known = |unit: &str| ["ms", "s", "m", "h"].contains(&unit);
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let is_valid = is_known(&text[number.len()..]) && number.parse::<u32>().is_ok_and(|number| number > 0);
    if is_valid { Ok(text.to_owned()) } else { Err("write it like 30s, 5m or 1h".to_owned()) }
}

pub(super) fn account_name(text: &str) -> Result<String, String> {
    let is_valid = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "-.".contains(it);
    if (1..=253).contains(&text.len()) && text.chars().all(is_valid) {
        return Ok(text.to_owned());
    }
    Err("write only the name of the ServiceAccount, such as installer".to_owned())
}

/// Returns the last fields of the HelmRelease. `values` is that field, or empty. The chart hands the account on to all levels.
fn with_account(values: String, account: Option<&str>) -> String {
    let Some(account) = account.map(quoted) else { return values };
    let values = if values.is_empty() { "  values:\n" } else { &values };
    format!("  serviceAccountName: {account}\n{values}    serviceAccountName: {account}\n")
}

/// Returns whether `target` has a bootstrap chart at `url`. After a change of the Registry, the status has the earlier
/// address until the next chart is pushed.
pub(super) fn is_pushed(target: &Target, url: &str) -> bool {
    let pushed = target.status.as_ref().and_then(|status| Address::parse(status.chart_url.as_deref()?));
    pushed.is_some_and(|pushed| {
        (host::normalise(&pushed.host), pushed.repository) == host::split_repository(url)
    })
}

/// Returns the address at which Flux finds `repository` of `registry`.
fn flux_url(registry: &CachedRegistry, repository: &str) -> String {
    format!("oci://{}/{repository}", host::for_flux(&registry.hostname.host, registry.plain_http))
}

/// Returns the hostnames for which the cluster needs each pull Secret.
fn pull_secrets<'r>(
    registries: impl IntoIterator<Item = &'r CachedRegistry>,
) -> BTreeMap<&'r str, BTreeSet<String>> {
    let mut secrets: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for registry in registries {
        if let Some(secret) = registry.pull.as_ref().and_then(|pull| pull.secret.as_deref()) {
            secrets.entry(secret).or_default().insert(registry.hostname.to_string());
        }
    }
    secrets
}

/// Returns the objects that install the charts at `url` as YAML. Secrets are only comments, because applying an empty one
/// would replace the real one.
fn manifests(
    (name, target): (&ObjectName, &Target),
    url: &str,
    registry: &CachedRegistry,
    secrets: &BTreeMap<&str, BTreeSet<String>>,
    needs: BTreeSet<String>,
    args: &BootstrapArgs,
) -> String {
    let BootstrapArgs { flux_namespace: namespace, interval, .. } = args;
    let mut text = format!(
        "# Installs the Releases of Target {name}. Apply this on the target cluster, which needs Flux.\n\
         # If another Target has managed this cluster, name it in spec.formerNames first, or Flux uninstalls all workloads.\n"
    );
    for (secret, hosts) in secrets {
        let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
        text.push_str(&pull_secret(secret, &hosts, namespace));
    }
    text.extend(needs);
    let secret = registry.pull.as_ref().map(pull_fields).unwrap_or_default();
    let insecure = if registry.plain_http { "  insecure: true\n" } else { "" };
    let (verify, keys) = match registry.signing {
        Some(_) => (trust::verify_field(), trust::annotations_field(target)),
        None => Default::default(),
    };
    let (url, namespace, interval) = (quoted(url), quoted(namespace), quoted(interval));
    let objects = format!(
        r#"---
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata:
  name: bootstrap
  namespace: {namespace}
{keys}spec:
  interval: {interval}
  url: {url}
{insecure}{secret}{verify}  layerSelector:
    mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip
    operation: copy
  ref:
    # The highest version. To roll back, replace this line with a tag.
    semver: ">=0.0.1"
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: bootstrap
  namespace: {namespace}
  # Deleting this object uninstalls all workloads, so no GitOps tool should prune it.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  interval: 10m
  chartRef:
    kind: OCIRepository
    name: bootstrap
  releaseName: bootstrap
  # Each Release has its own HelmRelease, which reports its state. One that fails must not delay the others.
  install:
    disableWait: true
    remediation:
      retries: -1
  upgrade:
    disableWait: true
    remediation:
      retries: -1
  rollback:
    disableWait: true
  uninstall:
    disableWait: true
  driftDetection:
    mode: enabled
"#
    );
    text + &objects
}

/// Returns the fields of an OCIRepository for `pull`.
fn pull_fields(pull: &PullAccess) -> String {
    let options = pull.options.clone().unwrap_or_default();
    let references = [
        ("secretRef", &pull.secret),
        ("certSecretRef", &options.cert_secret_name),
        ("proxySecretRef", &options.proxy_secret_name),
    ];
    let references =
        references.map(|(field, name)| Some(format!("  {field}:\n    name: {}\n", quoted(name.as_ref()?))));
    let words = [("provider", &options.provider), ("serviceAccountName", &options.service_account_name)];
    let words = words.map(|(field, word)| Some(format!("  {field}: {}\n", quoted(word.as_ref()?))));
    references.into_iter().chain(words).flatten().collect()
}

/// Returns a comment for each object besides the pull Secret that the cluster needs for `registry`.
fn further_objects(registry: &CachedRegistry) -> impl Iterator<Item = String> {
    let options = registry.pull.iter().flat_map(|pull| &pull.options);
    let objects = options.flat_map(|options| {
        [
            ("Secret", &options.cert_secret_name, "with the CA in ca.crt"),
            ("Secret", &options.proxy_secret_name, "with the address of the proxy"),
            ("ServiceAccount", &options.service_account_name, "with its identity or image pull secrets"),
        ]
    });
    objects.filter_map(|(kind, name, content)| {
        let (host, name) = (quoted(&registry.hostname.to_string()), quoted(name.as_deref()?));
        Some(format!(
            "#\n# To pull from {host}, create the {kind} {name} beside these objects first, {content}.\n"
        ))
    })
}

/// Describes a pull Secret, and how to create it.
fn pull_secret(name: &str, hosts: &[&str], namespace: &str) -> String {
    let without_paths: BTreeSet<&str> = hosts.iter().filter_map(|host| host.split('/').next()).collect();
    let auths: Vec<String> = without_paths
        .iter()
        .map(|host| {
            format!(r#"{}: {{"username": "USER", "password": "PASSWORD"}}"#, serde_json::Value::from(*host))
        })
        .collect();
    format!(
        "#\n# Create this Secret first, with a user that can pull from {}:\n#\n\
         #   apiVersion: v1\n#   kind: Secret\n#   metadata:\n#     name: {name}\n#     namespace: {namespace}\n\
         #   type: kubernetes.io/dockerconfigjson\n#   stringData:\n#     .dockerconfigjson: |\n\
         #       {{\"auths\": {{{}}}}}\n",
        hosts.join(" and "),
        auths.join(", ")
    )
}

/// Prints the objects.
///
/// # Errors
/// Says what is missing.
pub fn run(args: &BootstrapArgs) -> Result<(), String> {
    if !args.agent && args.agent_options != AgentOptions::default() {
        return Err("the flags for the agent need --agent".to_owned());
    }
    let connection = args.connect.open()?;
    let name = args.target.name(&connection.namespace)?;
    let text = connection.runtime.block_on(read(&connection, &name, args))?;
    solar_terminal::say(text.trim_end());
    Ok(())
}

async fn read(connection: &Connection, name: &ObjectName, args: &BootstrapArgs) -> Result<String, String> {
    let target: Target = get(connection, name).await?;
    let Objects { mut yaml, url, registry, .. } = objects(connection, name, &target, args).await?;
    if registry.spec.signing_secret_ref.is_some() {
        // The Secret comes before the first object, so that Flux finds it at once.
        let secret =
            crate::cli::clusters::agent::account::yaml(&trust::secret(&target, &args.flux_namespace)?)?;
        yaml = yaml.replacen("\n---\n", &format!("\n---\n{}\n---\n", secret.trim_end()), 1);
    }
    if !is_pushed(&target, &url) {
        let status = target.status.as_ref();
        let ready = status.and_then(|status| condition::find(&status.conditions, ready::TYPE));
        let unready = ready.filter(|ready| ready.status != "True");
        let why = unready.map_or("its last change was not reconciled yet", |ready| &ready.message);
        let program = solar_terminal::program::program_name();
        warning(&format!(
            "Target {name} has no bootstrap chart in {} yet: {why}. Flux tries again until there is one. \
             `{program} trace target/{name}` shows the cause",
            CachedRegistry::from(&registry).hostname
        ));
    }
    if args.agent && args.agent_image.is_none() {
        warning("without --agent-image, the agent only starts on nodes that already have its image");
    }
    Ok(yaml)
}

/// The objects for the cluster of a Target.
pub(super) struct Objects {
    pub yaml: String,
    /// The address of the bootstrap charts.
    pub url: String,
    /// The Registry of the bootstrap charts.
    pub registry: Registry,
    /// The names of the Secrets that the cluster needs besides.
    pub secrets: BTreeSet<String>,
}

/// Returns the objects for the cluster of `target`, which does not have to be stored yet. So they lack the
/// [Secret with its certificates](trust::secret).
pub(super) async fn objects(
    connection: &Connection,
    name: &ObjectName,
    target: &Target,
    args: &BootstrapArgs,
) -> Result<Objects, String> {
    let registry = ObjectName::referred(&target.spec.render_registry_ref, &name.namespace);
    let stored: Registry = get(connection, &registry).await?;
    if stored.spec.signing_secret_ref.is_none() {
        trust::check_not_hidden(&connection.client, target).await?;
    }
    if let Some(stale) = stale_certificates(&connection.client, &stored, name, target).await {
        warning(&stale);
    }
    let registry = CachedRegistry::from(&stored);
    let repository = registry.repository(&layout::bootstrap_repository(name));
    let url = flux_url(&registry, &repository);
    let mirror = args.mirror.as_deref().map(|text| reference("registry", text, None)).transpose()?;
    let mirror =
        mirror.map(|(namespace, mirror)| ObjectName::new(namespace.unwrap_or(&name.namespace), mirror));
    let (registry, source, bound, values) = match Mirror::read(connection, name, target, mirror).await? {
        None => (registry, url.clone(), further_registries(connection, name, target).await, String::new()),
        Some(site) => {
            let (source, values) = (site.url(&registry, &repository), site.values());
            // The cluster pulls from nowhere else, and verifies the original signatures.
            (CachedRegistry { signing: registry.signing, ..site.0 }, source, Vec::new(), values)
        }
    };
    let secrets = pull_secrets(bound.iter().chain([&registry]));
    let needs = bound.iter().chain([&registry]).flat_map(further_objects).collect();
    let values = with_account(values, args.service_account.as_deref());
    let flux = manifests((name, target), &source, &registry, &secrets, needs, args) + &values;
    let yaml = if args.agent { flux + &agent_manifests(name, &args.of_agent()) } else { flux };
    let options = bound.iter().chain([&registry]).flat_map(|it| &it.pull).flat_map(|it| &it.options);
    let further = options.flat_map(|it| [&it.cert_secret_name, &it.proxy_secret_name]).flatten();
    let secrets = secrets.keys().map(|it| (*it).to_owned()).chain(further.map(ToString::to_string)).collect();
    Ok(Objects { yaml, url, registry: stored, secrets })
}

/// Like [`bound_registries`], but only warns if they cannot be read.
async fn further_registries(
    connection: &Connection,
    name: &ObjectName,
    target: &Target,
) -> Vec<CachedRegistry> {
    bound_registries(&connection.client, name, target).await.unwrap_or_else(|problem| {
        warning(&format!(
            "further pull Secrets may be necessary, but RegistryBindings cannot be read: {problem}"
        ));
        Vec::new()
    })
}

/// Returns the Registries from which the charts of the Target pull, according to its RegistryBindings.
async fn bound_registries(
    client: &Client,
    name: &ObjectName,
    target: &Target,
) -> Result<Vec<CachedRegistry>, Problem> {
    let api: Api<RegistryBinding> = Api::all(client.clone());
    let naming = |target: &str| ListParams::default().fields(&format!("spec.targetRef.name={target}"));
    let mut found = Vec::new();
    // Bindings with a selector name no Target.
    for binding in api.list(&naming(&name.name)).await?.into_iter().chain(api.list(&naming("")).await?) {
        let cached = CachedRegistryBinding::from(&binding);
        let own = &cached.meta.name;
        let is_bound = match cached.targets {
            _ if !cached.targets.may_include(name, target.labels()) => false,
            Targets::Named(_) => condition::is_true(&cached.conditions.get(), target_resolved::TYPE),
            Targets::Selected(_) if own.namespace == name.namespace => true,
            // The status of the binding does not know a Target that is not stored yet.
            Targets::Selected(_) => {
                let grants: Api<ReferenceGrant> = Api::namespaced(client.clone(), &name.namespace);
                let grants = grants.list(&ListParams::default()).await?;
                grants
                    .iter()
                    .any(|it| CachedGrant::from(it).allows("RegistryBinding", &own.namespace, "Target"))
            }
            Targets::Invalid(_) => false,
        };
        if !is_bound {
            continue;
        }
        let registries: Api<Registry> = Api::namespaced(client.clone(), &own.namespace);
        let registry = registries.get_opt(&binding.spec.registry_ref.name).await?;
        found.extend(registry.as_ref().map(CachedRegistry::from));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use solar_api::{TargetSpec, TargetStatus};

    use super::*;

    #[test]
    fn a_host_without_a_dot_gets_a_port_so_that_flux_does_not_ask_docker_hub() {
        for (hostname, plain_http, expected) in [
            ("r.example", false, "oci://r.example/fleet/a"),
            ("registry", false, "oci://registry:443/fleet/a"),
            ("registry", true, "oci://registry:80/fleet/a"),
            ("registry:5000", true, "oci://registry:5000/fleet/a"),
        ] {
            let spec = json!({ "hostname": hostname, "plainHTTP": plain_http });
            let registry = Registry::new("charts", serde_json::from_value(spec).unwrap());
            assert_eq!(flux_url(&CachedRegistry::from(&registry), "fleet/a"), expected);
            let mut target = Target::new("a", TargetSpec::default());
            let chart_url = Some(format!("oci://{hostname}/fleet/a:v0.0.1"));
            target.status = Some(TargetStatus { chart_url, ..TargetStatus::default() });
            assert!(is_pushed(&target, expected), "{expected}");
        }
    }
}
