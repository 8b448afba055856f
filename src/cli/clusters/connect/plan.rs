//! Reads both clusters, and works out what `connect` writes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::ResourceExt as _;
use kube::api::ListParams;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use solar_api::names::SET_LABEL;
use solar_api::{ConnectSettings, ObjectReference, Registry, Target, TargetReport, TargetSpec};
use solar_cluster::{Connection, explain};
use solar_core::charts::layout;
use solar_core::naming::identity::FLUX_NAMESPACE;
use solar_core::naming::object::ObjectName;
use solar_core::target_report::{CachedReport, Silence, standing};
use solar_core::targets::CachedTarget;

use super::settings::{self, Installed, Login, Setting, Settings};
use super::target_file::TargetFile;
use super::{ConnectClusterArgs, Job, checks, delivered, find, note, stated, warning};
use crate::agent::token;
use crate::cli::clusters::agent::manifests::is_in_chart;
use crate::cli::clusters::bootstrap::{self, BootstrapArgs, Objects};
use crate::cli::clusters::trust;

/// What `connect` writes, besides the agent's account and token.
pub(super) struct Plan {
    pub stored: Option<Target>,
    pub target: Target,
    /// The file of `--output` and its new text, if it changes.
    pub file: Option<(TargetFile, String)>,
    /// The agent's present kubeconfig.
    pub kubeconfig: Option<String>,
    pub present: Settings,
    pub wanted: Settings,
    /// The objects for the cluster, in the order in which they are applied.
    pub objects: Vec<Value>,
    /// The address of the bootstrap charts.
    pub url: String,
    /// Whether the cluster needs the Target's certificates before these objects.
    pub is_signed: bool,
    /// If a Release delivers the agent, the patch with the settings that belong to this cluster.
    pub agent_settings: Option<Value>,
}

/// The Target on the management cluster, and the file of `--output`.
pub(super) struct Known {
    stored: Option<Target>,
    file: Option<TargetFile>,
}

impl Known {
    pub async fn read(
        management: &Connection,
        name: &ObjectName,
        args: &ConnectClusterArgs,
    ) -> Result<Self, String> {
        let file = args.output.as_deref().map(|folder| TargetFile::read(folder, name)).transpose()?;
        Ok(Self { stored: find(management, name).await?, file })
    }

    fn target(&self) -> Option<Target> {
        self.stored.clone().or_else(|| self.file.as_ref()?.target())
    }

    pub fn settings(&self) -> ConnectSettings {
        self.target().and_then(|it| it.spec.connect).unwrap_or_default()
    }
}

impl Job<'_> {
    /// Reads both clusters, and runs all checks that need no write.
    pub(super) async fn plan(&self, bindings: &[ClusterRoleBinding], known: Known) -> Result<Plan, String> {
        let Self { args, name, management, cluster, .. } = self;
        let installed = cluster.installed(bindings).await?;
        let default_account = cluster.check_flux().await?;
        let stated = stated::remaining(&known.settings(), args);
        let [defaults, present, mut wanted] = self.settings(&installed, &stated).await?;
        let flux_namespace = (cluster.namespace != FLUX_NAMESPACE).then(|| cluster.namespace.to_owned());
        let mut recorded = ConnectSettings { flux_namespace, ..wanted.recorded(&stated, args, &defaults) };
        let is_chosen = stated.duration.is_some() || args.access.duration.is_some();
        if recorded.duration.is_some()
            && !is_chosen
            && self.account.longest_token().await == Some(wanted.duration)
        {
            recorded.duration = None;
        }
        if args.flux_namespace.is_none() && installed.pod.is_none() && stated.flux_namespace.is_some() {
            note(&format!("The cluster gets --flux-namespace {}, as the Target says.", cluster.namespace));
        }
        cluster.check_account(wanted.service_account.as_deref(), default_account.as_deref()).await?;
        let delivered = cluster.delivered_agent().await?;
        if let Some((_, owner)) = &delivered {
            checks::may_deliver(owner, present.read_only, wanted.read_only)?;
            note(&format!(
                "A Release delivers the agent, with the HelmRelease {owner}, so its image and its roles stay as they are."
            ));
            wanted.take(Setting::AgentImage, &present);
        }

        let listed = self.api::<Registry>().list(&ListParams::default()).await;
        let mut registries =
            listed.map_err(|error| explain("Registries", &management.url, &error.into()))?.items;
        let target = self.wanted_target(known.target(), &registries, recorded)?;
        let Known { stored, file } = known;
        let text = file.as_ref().map(|it| it.new_text(&target, args)).transpose()?.flatten();
        if installed.source.is_none() && installed.release.is_none() && stored.is_some() {
            self.check_other_cluster(&target).await?;
        }

        let Objects { yaml, url, registry, mut secrets } =
            bootstrap::objects(management, name, &target, &self.bootstrap_args(&wanted)).await?;
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(&yaml).map_err(|it| it.to_string())?;
        let is_signed = registry.spec.signing_secret_ref.is_some();
        if let Some(source) = &installed.source {
            let current = source["spec"]["url"].as_str().unwrap_or_default();
            let reporting = if current == url { None } else { self.reporting_target(current).await };
            checks::may_follow(name, stored.as_ref(), &url, current, reporting.as_ref())?;
            if keep_source(&installed, &source["spec"], &mut objects, is_signed)? {
                wanted.take(Setting::Interval, &present);
            }
        }

        registries.push(registry);
        // A running agent keeps a connection that works, so its report would not prove that a new address works. This checksum
        // restarts the agent when the address changes.
        let checksum = STANDARD.encode(Sha256::digest(json!(wanted.address).to_string()));
        let annotations = json!({ "checksum/management": checksum });
        if delivered.is_some() {
            objects.retain(|it| !is_in_chart(it, cluster.namespace));
        }
        if let Some(agent) = objects.iter_mut().find(|it| it["kind"] == "Deployment") {
            let template = &mut agent["spec"]["template"];
            template["metadata"]["annotations"] = annotations.clone();
            if let Some(secret) =
                checks::secret_for_image(wanted.image.as_deref().unwrap_or_default(), &registries)
            {
                template["spec"]["imagePullSecrets"] = json!([{ "name": secret }]);
                secrets.insert(secret.to_owned());
            }
            if args.agent_image.is_none() && wanted.image == present.image {
                fit_kept_image(&installed, &mut template["spec"]["containers"][0]);
            }
        }
        let copies = self.pull_secrets(&registries, &secrets).await?;
        for sentence in settings::sentences(&installed, &stated, [&defaults, &present, &wanted]) {
            note(&sentence);
        }
        Ok(Plan {
            stored,
            target,
            file: file.zip(text),
            kubeconfig: installed.kubeconfig,
            agent_settings: delivered
                .map(|(running, _)| delivered::settings(&json!(running), &annotations, &wanted.agent)),
            present,
            wanted,
            objects: copies.into_iter().chain(objects).collect(),
            url,
            is_signed,
        })
    }

    /// Returns the default, the present and the wanted settings.
    async fn settings(
        &self,
        installed: &Installed,
        stated: &ConnectSettings,
    ) -> Result<[Settings; 3], String> {
        let args = self.args;
        if installed.kubeconfig.is_some() && installed.address().is_none() {
            warning(
                "the agent's kubeconfig cannot be read, so it gets a new one without its earlier settings",
            );
        }
        let images = solar_doctor::read::controller_images(&self.management.client).await;
        let image = images.and_then(checks::only_image);
        let defaults = Settings::defaults(args.connect.address().await?, image.clone().ok());
        let present = Settings::of(installed, &defaults);
        let login = match installed.kubeconfig.as_deref().and_then(token::account_uid_in) {
            Some(uid) if self.account.lacks_uid(&uid).await => Login::Unknown,
            _ => Login::Plausible,
        };
        let wanted = present.with(stated, args, &defaults, login)?;
        match image {
            Err(why) if wanted.image.is_none() => {
                return Err(format!(
                    "the image for the agent is not known, because {why}. Pass it with --agent-image"
                ));
            }
            Ok(image)
                if installed.pod.is_none() && args.agent_image.is_none() && stated.agent_image.is_none() =>
            {
                note(&format!("The agent gets the controller's image, {image}."));
            }
            _ => {}
        }
        Ok([defaults, present, wanted])
    }

    fn bootstrap_args(&self, wanted: &Settings) -> BootstrapArgs {
        BootstrapArgs {
            target: self.args.target.clone(),
            flux_namespace: self.cluster.namespace.to_owned(),
            interval: wanted.interval.clone(),
            agent: true,
            agent_image: wanted.image.clone(),
            read_only: wanted.read_only,
            agent_options: wanted.agent.clone(),
            service_account: wanted.service_account.clone(),
            mirror: None,
            connect: self.args.connect.clone(),
        }
    }

    /// Returns the Target of this namespace whose charts are at `url`, if a cluster is known to report for it.
    async fn reporting_target(&self, url: &str) -> Option<ObjectName> {
        let path = layout::chart_path(url.trim_end_matches('/'));
        let targets = self.api::<Target>().list(&ListParams::default()).await.ok()?;
        let mut targets = targets.iter().map(CachedTarget::from);
        let target = targets.find(|it| path == layout::bootstrap_repository(&it.meta.name))?;
        let report = self.api::<TargetReport>().get(&target.meta.name.name).await.ok()?;
        let silence = standing(&CachedReport::from(&report), &target, self.clock.wall()).err();
        matches!(silence, None | Some(Silence::SeveralClusters)).then(|| target.meta.name.clone())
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

    /// Returns the Target with its labels and the `recorded` settings. `known` is from the management cluster, or else from the file of `--output`.
    fn wanted_target(
        &self,
        known: Option<Target>,
        registries: &[Registry],
        recorded: ConnectSettings,
    ) -> Result<Target, String> {
        let Self { args, name, .. } = self;
        let mut target = if let Some(known) = known {
            known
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
        let is_only_in_git = args.output.is_none() && target.labels().contains_key(SET_LABEL);
        for (key, value) in &args.label {
            let earlier = target.labels_mut().insert(key.clone(), value.clone());
            if let Some(earlier) = earlier.as_ref().filter(|it| *it != value) {
                note(&format!("The label {key} changes from {earlier} to {value}."));
            }
            if is_only_in_git && earlier.as_ref() != Some(value) {
                warning(&format!(
                    "Target {name} comes from git: set the label {key} there too, or pass --output"
                ));
            }
        }
        if target.spec.connect.clone().unwrap_or_default() != recorded {
            if is_only_in_git {
                warning(&format!(
                    "Target {name} comes from git: set its spec.connect to {} there too, or repeat this command with --output",
                    json!(recorded)
                ));
            }
            target.spec.connect = Some(recorded).filter(|it| *it != ConnectSettings::default());
        }
        Ok(target)
    }
}

/// Removes the OCIRepository from `objects` if the cluster's, which has `spec`, is pinned. Returns whether it is.
/// A repair must not end a rollback that was made by pinning the cluster.
fn keep_source(
    installed: &Installed,
    spec: &Value,
    objects: &mut Vec<Value>,
    is_signed: bool,
) -> Result<bool, String> {
    let mirror =
        installed.release.as_ref().map(|it| &it["spec"]["values"]["mirror"]).filter(|it| it.is_object());
    let is_pinned = mirror.is_some() || (spec["ref"].is_object() && objects[0]["spec"]["ref"] != spec["ref"]);
    let starts_verifying = is_signed && spec["verify"].is_null();
    if is_pinned {
        warning("the OCIRepository bootstrap is pinned to a version or a mirror, so it stays as it is");
        objects.retain(|object| object["kind"] != "OCIRepository");
        if starts_verifying {
            warning("it verifies no signatures: copy its field verify from the output of `bootstrap`");
        }
    } else if starts_verifying {
        note("The verification of signatures changes from off to on.");
    } else if !is_signed && spec["verify"]["secretRef"]["name"] == trust::SECRET {
        return Err(
            "the cluster verifies signatures, but the Registry has no spec.signingSecretRef: set it again, \
                    or remove spec.verify from the OCIRepository bootstrap"
                .to_owned(),
        );
    }
    if let Some((release, mirror)) = objects.iter_mut().find(|it| it["kind"] == "HelmRelease").zip(mirror)
        && release["spec"]["values"]["mirror"].is_null()
    {
        release["spec"]["values"]["mirror"] = mirror.clone();
    }
    Ok(is_pinned)
}

/// Fits the agent's `container` to the image that it keeps. An image of an earlier release would never pass the readiness probe, and a
/// local one must not be pulled.
fn fit_kept_image(installed: &Installed, container: &mut Value) {
    let (Some(running), Some(fields)) = (installed.agent(), container.as_object_mut()) else { return };
    if running.readiness_probe.is_none() {
        fields.remove("readinessProbe");
    }
    if let Some(policy) = &running.image_pull_policy {
        fields.insert("imagePullPolicy".to_owned(), json!(policy));
    }
}
