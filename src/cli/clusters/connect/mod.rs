//! `solar-controller connect`: gives a cluster with Flux a Target, its bootstrap objects, pull Secrets and an agent.
//!
//! All checks come before the first write, and each write can be repeated.

mod checks;
mod cluster;
mod delivered;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use solar_api::{ObjectReference, Registry, Target, TargetReport, TargetSpec};
use solar_cluster::{Connection, explain, get};
use solar_core::naming::object::ObjectName;
use solar_core::target_report::{CachedReport, standing};
use solar_core::targets::CachedTarget;
use solar_explain::escape;
use solar_terminal::{duration, say, warn};

use self::cluster::TargetCluster;
use super::agent::account::{AccessArgs, Account, yaml};
use super::agent::manifests::is_in_chart;
use super::agent::options::AgentOptions;
use super::bootstrap::{self, BootstrapArgs};
use super::trust;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Cluster, Namespaced, Problem, kind_name};
use crate::agent::flux;
use crate::agent::token::{self, NAME, Token};
use crate::cli::args::connection::{ConnectArgs, TargetArgs, namespace_name};
use crate::cli::args::values::label;

const DOCKER_CONFIG: &str = ".dockerconfigjson";
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for the certificates of a Target.
const CERTIFICATES_WITHIN: Duration = Duration::from_secs(60);

/// Flags of `connect`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("cluster").required(true).multiple(true))]
pub struct ConnectClusterArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Context of the cluster to connect
    #[arg(long, group = "cluster", value_name = "NAME")]
    pub cluster_context: Option<String>,
    /// Kubeconfig of the cluster to connect; by default the same file as for --kubeconfig
    #[arg(long, group = "cluster", value_name = "FILE")]
    pub cluster_kubeconfig: Option<PathBuf>,
    /// Label to set on the Target; can be repeated
    #[arg(long, value_parser = label, value_name = "KEY=VALUE")]
    pub label: Vec<(String, String)>,
    /// Image for the agent. Use the controller's image, which contains the agent. It has no effect once a Release delivers the agent
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "IMAGE")]
    pub agent_image: String,
    /// Registry object to which a new Target's charts are pushed. Optional if only one Registry in the namespace has push credentials
    #[arg(long, value_name = "NAME")]
    pub registry: Option<String>,
    /// Pull Secret to copy from the Target's namespace to the cluster; can be repeated. The copy is named after `targetPullSecretName`
    /// of the matching Registry
    #[arg(long, value_name = "NAME")]
    pub pull_secret: Vec<String>,
    /// Namespace of Flux on the cluster
    #[arg(long, default_value = "flux-system", value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
    /// How often Flux polls the registry for a new bootstrap chart, such as 1m
    #[arg(long, default_value = "1m", value_parser = bootstrap::interval, value_name = "DURATION")]
    pub interval: String,
    /// ServiceAccount in Flux's namespace that Flux impersonates to install all charts. Required if Flux runs with
    /// --default-service-account
    #[arg(long, value_parser = bootstrap::account_name, value_name = "NAME")]
    pub service_account: Option<String>,
    /// Give the agent no permission to patch Flux objects. A change then waits until Flux polls the registry
    #[arg(long)]
    pub read_only: bool,
    /// Where the agent runs, and what else it may read.
    #[command(flatten)]
    pub agent_options: AgentOptions,
    /// How the agent reaches the management cluster.
    #[command(flatten)]
    pub access: AccessArgs,
    /// How long to wait for the cluster's report
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// Print the objects for both clusters, without the content of Secrets, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Prints progress. Standard output is left to the objects of `--dry-run`.
fn note(text: &str) {
    warn(&escape::line(text));
}

fn warning(text: &str) {
    note(&format!("warning: {text}"));
}

/// Connects the cluster.
///
/// # Errors
/// Names the check or the write that has failed, or why no report has arrived.
pub fn run(args: &ConnectClusterArgs) -> Result<(), String> {
    let management = args.connect.open()?;
    let name = args.target.name(&management.namespace)?;
    let account = Account::of(&management, &name)?;
    management.runtime.block_on(Box::pin(async {
        let file = args.cluster_kubeconfig.as_deref().or(args.connect.kubeconfig.as_deref());
        let found = Cluster::find(file, args.cluster_context.as_deref()).await;
        let opened = found.and_then(|found| Ok((found.url().to_string(), found.client()?)));
        let (url, client) = opened.map_err(|error| {
            error
                .to_string()
                .replace("--context", "--cluster-context")
                .replace("--kubeconfig", "--cluster-kubeconfig")
        })?;
        let cluster = TargetCluster { client, url, namespace: &args.flux_namespace };
        let job =
            Job { args, name: &name, management: &management, cluster, account, clock: Clock::machine() };
        let plan = job.plan().await?;
        if args.dry_run { job.print(&plan) } else { job.carry_out(plan).await }
    }))
}

struct Job<'a> {
    args: &'a ConnectClusterArgs,
    name: &'a ObjectName,
    management: &'a Connection,
    cluster: TargetCluster<'a>,
    account: Account<'a>,
    clock: Clock,
}

/// What `connect` writes, besides the agent's account and token.
struct Plan {
    stored: Option<Target>,
    target: Target,
    /// How the agent reaches the management cluster.
    address: kube::config::Cluster,
    /// The objects for the cluster, in the order in which they are applied.
    objects: Vec<Value>,
    /// Whether the cluster needs the Target's certificates before these objects.
    is_signed: bool,
    /// If a Release delivers the agent, the patch with the settings that belong to this cluster.
    agent_settings: Option<Value>,
}

impl Job<'_> {
    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.management.client.clone(), &self.name.namespace)
    }

    async fn find<K: Namespaced>(&self) -> Result<Option<K>, String> {
        let what = format!("{} {}", kind_name::<K>(), self.name);
        self.api()
            .get_opt(&self.name.name)
            .await
            .map_err(|error| explain(&what, &self.management.url, &error.into()))
    }

    /// Reads both clusters, and runs all checks.
    async fn plan(&self) -> Result<Plan, String> {
        let Self { args, name, management, cluster, .. } = self;
        let source = cluster.bootstrap(&flux::oci_repositories()).await?;
        let release = cluster.bootstrap(&flux::helm_releases()).await?;
        let default_account = cluster.check_flux().await?;
        // If `connect` runs again without naming a ServiceAccount, the HelmRelease keeps the one that it has.
        let kept = release.as_ref().and_then(|it| it["spec"]["values"]["serviceAccountName"].as_str());
        let service_account = args.service_account.as_deref().or(kept).map(str::to_owned);
        cluster.check_account(service_account.as_deref(), default_account.as_deref()).await?;

        let listed = self.api::<Registry>().list(&ListParams::default()).await;
        let mut registries =
            listed.map_err(|error| explain("Registries", &management.url, &error.into()))?.items;
        let stored = self.find::<Target>().await?;
        let target = self.wanted_target(stored.as_ref(), &registries)?;
        if source.is_none() && release.is_none() && stored.is_some() {
            self.check_other_cluster(&target).await?;
        }
        let bootstrap_args = BootstrapArgs {
            target: args.target.clone(),
            flux_namespace: args.flux_namespace.clone(),
            interval: args.interval.clone(),
            agent: true,
            agent_image: Some(args.agent_image.clone()),
            read_only: args.read_only || cluster.has_read_only_agent().await?,
            agent_options: cluster.with_placement(args.agent_options.clone()).await?,
            service_account,
            mirror: None,
            connect: args.connect.clone(),
        };
        let printed = bootstrap::objects(management, name, &target, &bootstrap_args).await?;
        let mut objects: Vec<Value> =
            serde_saphyr::from_multiple(&printed.yaml).map_err(|it| it.to_string())?;
        let is_signed = printed.registry.spec.signing_secret_ref.is_some();
        if let Some(spec) = source.as_ref().map(|source| &source["spec"]) {
            checks::may_follow(
                name,
                stored.as_ref(),
                &printed.url,
                spec["url"].as_str().unwrap_or_default(),
            )?;
            let is_mirrored = release.is_some_and(|it| it["spec"]["values"]["mirror"].is_object());
            if is_mirrored || (spec["ref"].is_object() && objects[0]["spec"]["ref"] != spec["ref"]) {
                warning(
                    "the OCIRepository bootstrap is pinned to a version or a mirror, so it stays as it is",
                );
                objects.retain(|object| object["kind"] != "OCIRepository");
                if is_signed && spec["verify"].is_null() {
                    warning(
                        "it verifies no signatures: copy its field verify from the output of `bootstrap`",
                    );
                }
            } else if !is_signed && spec["verify"]["secretRef"]["name"] == trust::SECRET {
                return Err(
                    "the cluster verifies signatures, but the Registry has no spec.signingSecretRef: set it again, \
                     or remove spec.verify from the OCIRepository bootstrap"
                        .to_owned(),
                );
            }
        }

        registries.push(printed.registry);
        let holds_image = |it: &&Registry| args.agent_image.starts_with(&format!("{}/", it.spec.hostname));
        let for_image =
            registries.iter().filter(holds_image).find_map(|it| it.spec.target_pull_secret_name.as_ref());
        if let Some((agent, secret)) = objects.iter_mut().find(|it| it["kind"] == "Deployment").zip(for_image)
        {
            agent["spec"]["template"]["spec"]["imagePullSecrets"] = json!([{ "name": secret }]);
        }
        let copies = self.pull_secrets(&registries).await?;
        for secret in printed.secrets.iter().filter(|it| !copies.contains_key(*it)) {
            if cluster.get::<Secret>(secret).await?.is_none() {
                warning(&format!(
                    "the cluster lacks the Secret {}/{secret}, which Flux needs to pull. \
                     Create it, or copy a pull Secret with --pull-secret",
                    cluster.namespace
                ));
            }
        }
        let address = args.access.address(&args.connect).await?;
        let agent_settings = self.fit_agent(&mut objects, &address).await?;
        Ok(Plan {
            stored,
            target,
            address,
            is_signed,
            agent_settings,
            objects: copies.into_values().chain(objects).collect(),
        })
    }

    /// Makes the agent in `objects` restart for another `address`. If a Release delivers the agent, this removes the objects of its
    /// chart instead, and returns the patch for the running agent.
    async fn fit_agent(
        &self,
        objects: &mut Vec<Value>,
        address: &kube::config::Cluster,
    ) -> Result<Option<Value>, String> {
        // A running agent keeps a connection that works, so its report would not prove that a new address works. This checksum
        // restarts the agent when the address changes.
        let checksum = STANDARD.encode(Sha256::digest(json!(address).to_string()));
        let annotations = json!({ "checksum/management": checksum });
        let Some((running, owner)) = self.cluster.delivered_agent().await? else {
            for agent in objects.iter_mut().filter(|it| it["kind"] == "Deployment") {
                agent["spec"]["template"]["metadata"]["annotations"] = annotations.clone();
            }
            return Ok(None);
        };
        if self.args.read_only && !self.cluster.has_read_only_agent().await? {
            return Err(format!(
                "a Release delivers the agent, with the HelmRelease {owner}, so --read-only would have no effect: leave it \
                 out, and give this Target the value `readOnly: true` in that Release"
            ));
        }
        note(&format!(
            "A Release delivers the agent, with the HelmRelease {owner}, so its image and its roles stay as they are."
        ));
        objects.retain(|it| !is_in_chart(it, self.cluster.namespace));
        Ok(Some(delivered::settings(&json!(running), &annotations, &self.args.agent_options)))
    }

    /// Checks whether `target` already has a cluster. The cluster to connect follows no Target.
    async fn check_other_cluster(&self, target: &Target) -> Result<(), String> {
        let Some(report) = self.find::<TargetReport>().await? else { return Ok(()) };
        let still_reports =
            standing(&CachedReport::from(&report), &CachedTarget::from(target), self.clock.wall()).is_ok();
        if let Some(text) = checks::may_join(self.name, &report.spec, still_reports)? {
            warning(&text);
        }
        Ok(())
    }

    fn wanted_target(&self, stored: Option<&Target>, registries: &[Registry]) -> Result<Target, String> {
        let Self { args, name, .. } = self;
        let mut target = if let Some(stored) = stored {
            stored.clone()
        } else {
            let registry = args.registry.clone();
            let registry = registry.map_or_else(|| checks::only_registry(registries, &name.namespace), Ok)?;
            checks::may_push_to(registries, &registry)?;
            let render_registry_ref = ObjectReference { name: registry, namespace: None };
            Target::new(&name.name, TargetSpec { render_registry_ref, ..TargetSpec::default() })
        };
        if target.metadata.deletion_timestamp.is_some() {
            return Err(format!("Target {name} is being deleted: wait until it is gone"));
        }
        let registry = &target.spec.render_registry_ref.name;
        if args.registry.as_ref().is_some_and(|it| it != registry) {
            return Err(format!(
                "Target {name} uses the Registry {registry}: leave out --registry, or change spec.renderRegistryRef"
            ));
        }
        target.metadata.namespace = Some(name.namespace.to_string());
        target.labels_mut().extend(args.label.iter().cloned());
        Ok(target)
    }

    /// Returns the copies of the Secrets in `--pull-secret`, by their name on the cluster.
    async fn pull_secrets(&self, registries: &[Registry]) -> Result<BTreeMap<String, Value>, String> {
        let mut copies = BTreeMap::new();
        for name in &self.args.pull_secret {
            let secret: Secret = get(self.management, &self.name.sibling(name.as_str())).await?;
            let data = secret.data.unwrap_or_default();
            let config = data.get(DOCKER_CONFIG).and_then(|it| serde_json::from_slice::<Value>(&it.0).ok());
            let config = config.ok_or_else(|| {
                format!("Secret {name} has no valid {DOCKER_CONFIG}: create it with `kubectl create secret docker-registry`")
            })?;
            if registries.iter().filter_map(|it| it.spec.solar_secret_ref.as_ref()).any(|it| it.name == *name)
            {
                warning(&format!(
                    "Secret {name} has push credentials. Give clusters a user that can only pull"
                ));
            }
            let copy_name = checks::name_on_cluster(name, &config, registries)?;
            // The documented way to change a pull password delivers an immutable Secret. Kubernetes would refuse to overwrite it
            // with the copy, and that error would stop `connect` when it repairs a cluster.
            let present = self.cluster.get::<Secret>(&copy_name).await?.unwrap_or_default();
            let present_config = present.data.as_ref().and_then(|it| it.get(DOCKER_CONFIG));
            if present.immutable == Some(true) && present_config != data.get(DOCKER_CONFIG) {
                warning(&format!(
                    "Secret {copy_name} on the cluster is immutable, so it stays as it is, although Secret {name} differs"
                ));
                continue;
            }
            let copy = json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": { "name": copy_name, "namespace": self.cluster.namespace },
                "type": "kubernetes.io/dockerconfigjson",
                "data": { DOCKER_CONFIG: data[DOCKER_CONFIG] },
            });
            if copies.insert(copy_name.clone(), copy).is_some() {
                return Err(format!(
                    "two Secrets in --pull-secret would both become {copy_name}: leave one out"
                ));
            }
        }
        Ok(copies)
    }

    fn print(&self, plan: &Plan) -> Result<(), String> {
        let mut target = Target::new(&self.name.name, plan.target.spec.clone());
        target.metadata.namespace.clone_from(&plan.target.metadata.namespace);
        target.metadata.labels.clone_from(&plan.target.metadata.labels);
        let on_management = [json!(target)].into_iter().chain(self.account.objects()).collect();
        let mut on_cluster = vec![token::secret(self.cluster.namespace, "")];
        if plan.is_signed {
            match trust::secret(&plan.target, self.cluster.namespace) {
                Ok(secret) => on_cluster.push(secret),
                Err(_) => {
                    note(&format!("The Secret {} follows when the Target has certificates.", trust::SECRET));
                }
            }
        }
        on_cluster.extend(plan.objects.clone());
        for (url, objects) in [(&self.management.url, on_management), (&self.cluster.url, on_cluster)] {
            for mut object in objects {
                for value in object
                    .get_mut("data")
                    .and_then(Value::as_object_mut)
                    .into_iter()
                    .flat_map(|it| it.values_mut())
                {
                    // Not valid as base64, so that applying this output cannot replace a real Secret.
                    *value = "(hidden)".into();
                }
                say(&format!("---\n# On {url}\n{}", yaml(&object)?.trim_end()));
            }
        }
        Ok(())
    }

    async fn carry_out(&self, plan: Plan) -> Result<(), String> {
        let target = self.write_target(&plan).await?;
        if plan.is_signed {
            self.cluster.apply_exactly(self.trust_secret().await?).await?;
        }
        let account_uid = self.account.create().await?;
        let (token, has_worked) = self.token(&account_uid).await?;
        let mut needs_new_report = !has_worked;
        let earlier = self.find::<TargetReport>().await?.and_then(|it| it.spec.observed_at);
        let kubeconfig = self.account.kubeconfig(&plan.address, &token)?;
        self.cluster.apply(&token::secret(self.cluster.namespace, &kubeconfig)).await?;
        for object in &plan.objects {
            needs_new_report |= self.cluster.apply(object).await? && object["kind"] == "Deployment";
        }
        // If a Release delivers the agent, this command only waits for a new Pod after it has patched the Deployment itself. It
        // does not wait for the rollout of that Release.
        let mut owns_pod = true;
        if let Some(settings) = &plan.agent_settings {
            owns_pod = self.cluster.patch_agent(settings).await?;
            needs_new_report |= owns_pod;
        }
        self.wait(&target, earlier.map(|it| it.0).filter(|_| needs_new_report), owns_pod).await
    }

    /// Returns the agent's token, and whether its present one works.
    async fn token(&self, account_uid: &str) -> Result<(String, bool), String> {
        let (secret, now) = (self.cluster.get::<Secret>(NAME).await?, self.clock.wall());
        let stored = secret.as_ref().and_then(token::kubeconfig_in);
        if self.args.access.permanent || self.account.is_permanent_token_in(stored.unwrap_or_default()).await
        {
            let token = self.account.permanent_token().await?;
            let has_worked = stored.is_some_and(|it| it.contains(&token));
            return Ok((token, has_worked));
        }
        let working = stored.and_then(Token::of_kubeconfig);
        let working = working.filter(|it| it.account_uid == account_uid && now < it.validity.expires);
        let has_worked = working.is_some();
        if let Some(token) = working.filter(|it| !it.validity.is_due(now)) {
            return Ok((token.text, has_worked));
        }
        let token = self.account.token(self.args.access.duration).await?;
        note(&format!("The agent gets a token until {}, and renews it by itself.", token.validity.expires));
        Ok((token.text, has_worked))
    }

    async fn write_target(&self, plan: &Plan) -> Result<Target, String> {
        let (verb, written) = match &plan.stored {
            None => ("Created", self.api().create(&PostParams::default(), &plan.target).await),
            Some(stored) if stored.labels() == plan.target.labels() => return Ok(stored.clone()),
            Some(_) => {
                let labels: BTreeMap<_, _> = self.args.label.iter().cloned().collect();
                let patch = Patch::Merge(json!({ "metadata": { "labels": labels } }));
                ("Labelled", self.api().patch(&self.name.name, &PatchParams::default(), &patch).await)
            }
        };
        let written =
            written.map_err(|it| format!("cannot write Target {}: {}", self.name, Problem::from(it)))?;
        note(&format!("{verb} Target {}.", self.name));
        Ok(written)
    }

    /// Waits for the certificates of the Target, and returns the Secret with them.
    async fn trust_secret(&self) -> Result<Value, String> {
        let deadline = self.clock.elapsed().saturating_add(self.args.timeout.min(CERTIFICATES_WITHIN));
        loop {
            let target: Target = get(self.management, self.name).await?;
            match trust::secret(&target, self.cluster.namespace) {
                Err(_) if self.clock.elapsed() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                secret => return secret,
            }
        }
    }

    /// Waits for a report that counts, other than the report observed at `outdated`. If this command `owns_pod`, the reports of
    /// an earlier Pod prove nothing.
    async fn wait(
        &self,
        target: &Target,
        outdated: Option<jiff::Timestamp>,
        owns_pod: bool,
    ) -> Result<(), String> {
        let (name, cached, mut shown) = (self.name, CachedTarget::from(target), String::new());
        let deadline = self.clock.elapsed().saturating_add(self.args.timeout);
        loop {
            let has_earlier_pod = owns_pod && self.cluster.is_replacing_agent().await;
            if !has_earlier_pod && let Ok(Some(report)) = self.find::<TargetReport>().await {
                let cached_report = CachedReport::from(&report);
                let counted = standing(&cached_report, &cached, self.clock.wall());
                if counted.is_ok_and(|(it, _)| Some(it.observed_at) != outdated && it.follows.is_some()) {
                    let has_chart = target.status.as_ref().is_some_and(|it| it.chart_url.is_some());
                    if let Some(chart) = report.spec.bootstrap.filter(|it| has_chart && it.state.is_problem())
                    {
                        let why = chart.message.unwrap_or_default();
                        warning(&format!("the bootstrap chart is {}: {why}", chart.state.as_str()));
                    }
                    note(&format!("Target {name} is connected: its cluster reports."));
                    return Ok(());
                }
            }
            let state = self.cluster.agent_state().await;
            if self.clock.elapsed() >= deadline {
                let who = if has_earlier_pod {
                    "the earlier agent still runs, because the new one"
                } else {
                    "the cluster"
                };
                return Err(format!(
                    "{who} has not reported within --timeout: {}. Everything is applied. \
                     See `kubectl logs deployment/{NAME} -n {}` on the cluster",
                    escape::line(&state),
                    self.cluster.namespace
                ));
            }
            if state != shown {
                note(&format!("Waiting for the cluster's report: {state}."));
                shown = state;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
