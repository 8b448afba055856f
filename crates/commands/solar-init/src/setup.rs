//! The order of the checks, and of the writes.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::api::ListParams;
use oci_registry::Credentials;
use serde_json::{Map, Value, json};
use solar_input::write::{self, Existing};
use solar_terminal::warning;

use crate::accounts::{self, ACCOUNTS};
use crate::checkout::{self, Checkout, Contents, Manifest};
use crate::cluster::{Cluster, NAMESPACE, OWN_API, SECRET, identity, shown, text};
use crate::controller::Controller;
use crate::files::{self, APPLY, Workflow};
use crate::key::{self, Entries, Source};
use crate::logins::{Login, Trial};
use crate::private::{Private, REGISTRY_CONFIG};
use crate::registry::{self, Settings};
use crate::{CREATE, Job, policy, remaining, rights, say};

const DOCKER_CONFIG: (&str, &str) = ("kubernetes.io/dockerconfigjson", ".dockerconfigjson");

/// A call of `init` that has passed all checks.
pub struct Setup<'a> {
    job: &'a Job<'a>,
    checkout: Checkout,
    private: Private,
    branch: String,
    controller: Controller,
    registry: FleetRegistry,
    push: Login,
    pull: Option<Login>,
    key: Option<Source>,
    policy: Vec<Value>,
    accounts: Vec<Value>,
    files: Vec<WantedFile>,
}

/// A file for the checkout.
struct WantedFile {
    path: &'static str,
    text: String,
    /// The text that the checkout has there.
    present: Option<String>,
    /// Why the file must not be added, because the fleet is older than this call.
    obstacle: Option<String>,
}

/// The fleet's Registry.
struct FleetRegistry {
    manifest: Manifest,
    /// The text of the manifest, if the checkout lacks it.
    new_file: Option<String>,
    settings: Settings,
    /// Whether the checkout or the cluster has it already, so that clusters may trust its key.
    exists: bool,
}

impl FleetRegistry {
    async fn find(job: &Job<'_>, manifests: &[Manifest]) -> Result<Self, String> {
        let (cluster, namespace) = (Cluster(job.connection), job.namespace);
        if let Some((manifest, found)) = registry::in_checkout(manifests, namespace, job.registry)? {
            let (path, settings) = (manifest.path.display(), Settings::of(found));
            if job.plain_http && !settings.plain_http {
                return Err(format!(
                    "the Registry in {path} uses TLS: leave out --plain-http, or set spec.plainHTTP there"
                ));
            }
            if job.pull.is_some() && settings.pull.is_none() {
                return Err(format!(
                    "--pull-config has no effect: set spec.targetPullSecretName in {path} first"
                ));
            }
            if job.signing_key.is_some() && settings.signing.is_none() {
                return Err(format!(
                    "--signing-key has no effect: set spec.signingSecretRef in {path} first"
                ));
            }
            return Ok(Self { manifest: manifest.clone(), new_file: None, settings, exists: true });
        }
        let has_pull_login =
            job.pull.is_some() || cluster.get(SECRET, namespace, registry::PULL_SECRET).await?.is_some();
        let settings = Settings::new(job.registry, job.plain_http, has_pull_login);
        let text = files::registry(namespace, job.registry, &settings);
        let manifest = Manifest { path: files::REGISTRY.into(), objects: solar_input::objects(&text)? };
        let stored = cluster.list((OWN_API, "Registry"), namespace, &ListParams::default()).await?;
        let exists = registry::is_stored(&stored.unwrap_or_default(), &manifest.objects[0])?;
        Ok(Self { manifest, new_file: Some(text), settings, exists })
    }
}

impl<'a> Setup<'a> {
    /// Checks the input, the rights and the logins. Changes neither the cluster nor a file.
    pub fn check(job: &'a Job<'a>) -> Result<Self, String> {
        let (cluster, runtime, namespace) = (Cluster(job.connection), &job.connection.runtime, job.namespace);
        let checkout = Checkout::find()?;
        let private = Private::choose(job, &checkout.top)?;
        let branch = runtime.block_on(checkout.branch())?;
        for file in [job.push_file, job.pull_file, job.signing_key].into_iter().flatten() {
            runtime.block_on(checkout.check_private(file))?;
        }
        let contents = runtime.block_on(checkout.contents())?;
        let accounts = accounts::objects(job.carried.accounts, namespace)?;
        let (registry, key) = runtime.block_on(async {
            rights::check(cluster, rights::for_fleet(namespace, &accounts), "set up the fleet").await?;
            match cluster.get(NAMESPACE, "", namespace).await? {
                None => {
                    rights::check(cluster, rights::for_namespace(), "create the fleet's namespace").await?;
                }
                Some(it) if it["metadata"]["deletionTimestamp"].is_null() => {}
                Some(_) => {
                    return Err(format!("the namespace {namespace} is being deleted: wait until it is gone"));
                }
            }
            let registry = FleetRegistry::find(job, &contents.registries).await?;
            let key = find_key(job, &registry).await?;
            Ok((registry, key))
        })?;
        let policy = runtime.block_on(policy::objects(cluster, namespace))?;
        let files = wanted_files(job, &checkout, &contents, &registry, &branch)?;
        let controller = Controller::find(job)?;
        let (push, pull) = try_logins(job, &registry.settings)?;
        Ok(Self {
            job,
            checkout,
            private,
            branch,
            controller,
            registry,
            push,
            pull,
            key,
            policy,
            accounts,
            files,
        })
    }

    /// Creates the missing objects and files, and prints each step. `apply` stores the objects of a file as members of the pipeline's set.
    ///
    /// The key is stored before a Registry names it. Otherwise, a repeated run would take a missing key for a lost one.
    pub fn carry_out(&self, apply: impl FnOnce(&Path) -> Result<(), String>) -> Result<(), String> {
        let (job, runtime) = (self.job, &self.job.connection.runtime);
        self.controller.install(job)?;
        let keys = runtime.block_on(self.create_objects())?;
        let mut saved = Vec::new();
        if !job.is_dry_run {
            saved = keys.values().map(|it| self.private.save_key(it)).collect::<Result<_, _>>()?;
            runtime.block_on(self.save_logins())?;
        }
        job.report(["Saved", "save"], format!("the secrets in {}", self.private.folder.display()));
        self.write_files()?;
        self.apply_missing(apply)?;
        if job.is_dry_run {
            say("This was a dry run, so nothing was changed.");
        } else {
            for line in remaining::lines(job, &self.private.folder, &saved, &self.branch) {
                say(&line);
            }
        }
        Ok(())
    }

    /// Creates `object` unless it exists. Returns whether it was missing.
    async fn create(&self, object: &Value) -> Result<bool, String> {
        let (cluster, (kind, namespace, name)) = (Cluster(self.job.connection), identity(object));
        let is_new = !cluster.has(object).await? && (self.job.is_dry_run || cluster.create(object).await?);
        if is_new {
            self.job.report(CREATE, shown(kind, namespace, name));
        }
        Ok(is_new)
    }

    /// Creates a Secret that was missing during the checks.
    async fn create_secret(&self, name: &str, type_: &str, entries: &Entries) -> Result<(), String> {
        let data: Map<_, _> =
            entries.iter().map(|(key, it)| (key.clone(), STANDARD.encode(it).into())).collect();
        let metadata = json!({ "name": name, "namespace": self.job.namespace });
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": type_, "data": data });
        if self.create(&secret).await? {
            return Ok(());
        }
        Err(format!("another client has created Secret {}/{name} meanwhile", self.job.namespace))
    }

    /// Returns the entries of the signing Secret.
    async fn create_objects(&self) -> Result<Entries, String> {
        let (job, settings) = (self.job, &self.registry.settings);
        self.create(
            &json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": job.namespace } }),
        )
        .await?;
        let logins = [Some((&settings.push, &self.push)), settings.pull.as_ref().zip(self.pull.as_ref())];
        for (name, login) in logins.into_iter().flatten().filter(|(_, it)| !it.is_stored) {
            let entries =
                Entries::from([(DOCKER_CONFIG.1.to_owned(), login.config(&job.registry.host).into_bytes())]);
            self.create_secret(name, DOCKER_CONFIG.0, &entries).await?;
        }
        let keys = match &self.key {
            None => Entries::new(),
            Some(Source::Stored(entries) | Source::Restored(entries)) => entries.clone(),
            Some(Source::New) => key::generate()?,
        };
        if let (Some(name), Some(Source::Restored(_) | Source::New)) = (&settings.signing, &self.key) {
            self.create_secret(name, "Opaque", &keys).await?;
        }
        for object in self.policy.iter().chain(&self.accounts) {
            self.create(object).await?;
        }
        Ok(keys)
    }

    async fn save_logins(&self) -> Result<(), String> {
        let job = self.job;
        let config = self.push.config(&job.registry.host);
        self.private.save(REGISTRY_CONFIG, &config, |saved| saved == config.as_bytes())?;
        for account in ACCOUNTS {
            let token = accounts::token(job.connection, job.namespace, account).await?;
            let kubeconfig = accounts::kubeconfig(&job.address, job.namespace, account, &token)?;
            self.private.save(&format!("{account}.kubeconfig"), &kubeconfig, |saved| {
                accounts::has_token(saved, &token)
            })?;
        }
        Ok(())
    }

    fn write_files(&self) -> Result<(), String> {
        for WantedFile { path, text, present, obstacle } in &self.files {
            if let Some(why) = obstacle {
                say(&format!("Left out {path}, because {why}."));
                continue;
            }
            match present {
                Some(present) if present.lines().eq(text.lines()) => {}
                Some(present) if text.contains(APPLY) && !present.contains(APPLY) => warning(&format!(
                    "{path} stays as it is, but does not apply the fleet. Move it away, repeat this command, and merge the two files"
                )),
                Some(_) => say(&format!("Kept {path}, which differs from a new one.")),
                None => {
                    if !self.job.is_dry_run {
                        let file = self.checkout.top.join(path);
                        let folder = fs::create_dir_all(file.parent().unwrap_or(&file));
                        let written =
                            folder.and_then(|()| write::whole(&file, text.as_bytes(), 0o666, Existing::Keep));
                        written.map_err(|error| format!("cannot write {path}: {error}"))?;
                    }
                    self.job.report(["Wrote", "write"], path);
                }
            }
        }
        Ok(())
    }

    /// Applies the Registries and RegistryBindings of the Registry's file that the cluster lacks. All other changes belong to the
    /// pipeline, which has them reviewed.
    fn apply_missing(&self, apply: impl FnOnce(&Path) -> Result<(), String>) -> Result<(), String> {
        let (job, Manifest { path, objects }) = (self.job, &self.registry.manifest);
        let mut missing = Vec::new();
        for object in objects {
            let (kind, namespace, name) = identity(object);
            let namespace = if namespace.is_empty() { job.namespace } else { namespace };
            if [(OWN_API, "Registry"), (OWN_API, "RegistryBinding")].contains(&kind)
                && job
                    .connection
                    .runtime
                    .block_on(Cluster(job.connection).get(kind, namespace, name))?
                    .is_none()
            {
                missing.push(object);
                if job.is_dry_run {
                    say(&format!("Would apply {} of {}.", shown(kind, namespace, name), path.display()));
                }
            }
        }
        if missing.is_empty() || job.is_dry_run {
            return Ok(());
        }
        // `apply` can only compare a file of the checkout with the set's commit.
        if missing.len() == objects.len() {
            return apply(&self.checkout.top.join(path));
        }
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": missing });
        let part = tempfile::Builder::new().suffix(".json").tempfile();
        let part = part.and_then(|it| fs::write(it.path(), list.to_string()).map(|()| it));
        let part = part.map_err(|error| format!("cannot write a temporary file: {error}"))?;
        apply(part.path()).map_err(|_| {
            format!(
                "cannot apply the missing objects of {}. If the fleet has a pipeline, run that first",
                path.display()
            )
        })
    }
}

async fn find_key(job: &Job<'_>, registry: &FleetRegistry) -> Result<Option<Source>, String> {
    let Some(name) = &registry.settings.signing else { return Ok(None) };
    let read = |file: &Path| {
        solar_input::bytes(file).map_err(|why| format!("cannot read {}: {why}", file.display()))
    };
    let saved = job.signing_key.map(read).transpose()?;
    if saved.as_deref().is_some_and(key::looks_edited) {
        warning(
            "the file of --signing-key has a line break or a byte order mark, which counts as part of the key. If an editor has added \
             it, the clusters will refuse the charts: then remove it, delete the Secret, and repeat",
        );
    }
    let stored = Cluster(job.connection).get(SECRET, job.namespace, name).await?.map(|secret| {
        let entries = secret["data"].as_object().into_iter().flatten();
        entries
            .map(|(entry, it)| (entry.clone(), STANDARD.decode(text(it, "")).unwrap_or_default()))
            .collect()
    });
    key::decide(&format!("{}/{name}", job.namespace), stored, saved, registry.exists).map(Some)
}

fn wanted_files(
    job: &Job<'_>,
    checkout: &Checkout,
    contents: &Contents,
    registry: &FleetRegistry,
    branch: &str,
) -> Result<Vec<WantedFile>, String> {
    let (namespace, plain_http) = (job.namespace, registry.settings.plain_http);
    let workflow = job.ci.map(|(ci, image)| Workflow {
        ci,
        image,
        namespace,
        registry: job.registry,
        plain_http,
        branch,
    });
    let has_releases = contents.release.as_ref().map(|it| {
        format!(
            "it could change the Releases or the defaults in {}. See `solar-controller docs applications#defaults`",
            it.display()
        )
    });
    let has_workflow =
        contents.workflow.as_ref().map(|it| format!("{} already applies the fleet", it.display()));
    let wanted = [
        registry.new_file.clone().map(|it| ((files::REGISTRY, it), None)),
        Some(((files::DEFAULTS.0, files::DEFAULTS.1.to_owned()), has_releases)),
        workflow.map(|it| (it.file(job.carried), has_workflow)),
    ];
    let compared = wanted.into_iter().flatten().map(|((path, text), obstacle)| {
        let present = checkout.read(Path::new(path))?;
        let obstacle = obstacle.filter(|_| present.is_none());
        if present.is_none() && obstacle.is_none() {
            checkout::check_writable(&checkout.top.join(path))?;
        }
        Ok(WantedFile { path, text, present, obstacle })
    });
    compared.collect()
}

/// Returns the logins for pushing and for pulling, after trying them.
fn try_logins(job: &Job<'_>, settings: &Settings) -> Result<(Login, Option<Login>), String> {
    let (trial, cluster) = (Trial::new(job, settings), Cluster(job.connection));
    let stored = |name: &str| job.connection.runtime.block_on(cluster.get(SECRET, job.namespace, name));
    // On a repeated run, the user's own login for Docker is no input.
    let secret = stored(&settings.push)?;
    let file = (secret.is_none() || job.push_file.is_some()).then_some(job.push);
    let push = trial.login(&settings.push, secret, file)?;
    let pull = settings.pull.as_ref().map(|name| {
        let login = trial.login(name, stored(name)?, job.pull)?;
        match (&login.credentials, job.pull) {
            (Credentials::Anonymous, Some(_)) => Err(format!("the file of --pull-config has no login for {}", job.registry.host)),
            (Credentials::Anonymous, None) => Err(format!(
                "the Registry names the pull Secret {name}, which is missing: pass a login that can only pull with --pull-config"
            )),
            _ => login.check_differs(&push).map(|()| login),
        }
    });
    let pull = pull.transpose()?;
    job.push.runtime.block_on(async {
        trial.push(&push).await?;
        if settings.has_identity && pull.is_none() { Ok(()) } else { trial.pull(pull.as_ref(), &push).await }
    })?;
    Ok((push, pull))
}
