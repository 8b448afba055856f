//! The order of the checks, and of the writes.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use oci_registry::Credentials;
use serde_json::{Map, Value, json};
use solar_core::access::cloud::AZURE_USER;
use solar_input::write::{self, Existing};
use solar_terminal::warning;

use crate::accounts::{self, ACCOUNTS};
use crate::checkout::{self, Checkout, Contents, Manifest};
use crate::cluster::{Cluster, NAMESPACE, OWN_API, SECRET, identity, shown, text};
use crate::controller::Controller;
use crate::files::{self, APPLY, Workflow};
use crate::fleet_registry::FleetRegistry;
use crate::key::{self, Entries, Source};
use crate::logins::{self, ImageLogin, Logins};
use crate::private::{IMAGE_CONFIG, IMAGE_PASSWORD, IMAGE_USER, Private, REGISTRY_CONFIG};
use crate::remaining::{self, Saved};
use crate::{CREATE, Ci, Job, cloud, helm, policy, rights, say};

const DOCKER_CONFIG: &str = "kubernetes.io/dockerconfigjson";

/// A call of `init` that has passed all checks.
pub struct Setup<'a> {
    job: &'a Job<'a>,
    checkout: Checkout,
    private: Private,
    controller: Controller,
    registry: FleetRegistry,
    logins: Logins,
    /// The login for the pipeline's image.
    image_login: Option<ImageLogin>,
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

impl<'a> Setup<'a> {
    /// Checks the input, the rights and the logins. Changes neither the cluster nor a file.
    pub fn check(job: &'a Job<'a>) -> Result<Self, String> {
        let (cluster, runtime, namespace) = (Cluster(job.connection), &job.connection.runtime, job.namespace);
        let checkout = Checkout::find()?;
        let private = Private::choose(job, &checkout.top)?;
        for file in [job.push_file, job.pull_file, job.signing_key].into_iter().flatten() {
            runtime.block_on(checkout.check_private(file))?;
        }
        let contents = runtime.block_on(checkout.contents())?;
        let accounts = accounts::objects(job.carried.accounts, namespace)?;
        runtime.block_on(async {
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
            accounts::check_address(job, &private).await
        })?;
        let mut registry = FleetRegistry::find(job, &contents.registries)?;
        let key = runtime.block_on(find_key(job, &registry))?;
        let policy = runtime.block_on(policy::objects(cluster, namespace))?;
        let logins = Logins::find(job, &registry.settings)?;
        let mut too_deep = job.push.runtime.block_on(logins.too_deep(job, &registry.settings));
        if too_deep.take_if(|(_, takes_flat)| *takes_flat && !registry.exists).is_some() {
            registry = registry.flattened(job)?;
        }
        if let Some((refusal, _)) = too_deep.take_if(|(_, takes_flat)| *takes_flat) {
            registry.refuse_folders(job, &refusal)?;
        }
        let image_login = job.ci.map(|(_, image)| logins.for_image(job, image)).transpose()?.flatten();
        let files = wanted_files(job, &checkout, &contents, &registry, &logins, image_login.is_some())?;
        let controller = Controller::find(job, &logins)?;
        logins.check(job, &registry.settings)?;
        too_deep.map_or(Ok(()), |(refusal, _)| registry.refuse_folders(job, &refusal))?;
        Ok(Self {
            job,
            checkout,
            private,
            controller,
            registry,
            logins,
            image_login,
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
        let server = runtime.block_on(self.prepare())?;
        let started = self.controller.install(job)?;
        let keys = runtime.block_on(self.create_objects())?;
        let mut saved = Vec::new();
        if !job.is_dry_run {
            saved = keys.values().map(|it| self.private.save_key(it)).collect::<Result<_, _>>()?;
            self.save_logins()?;
        }
        job.report(["Saved", "save"], format!("the secrets in {}", self.private.folder.display()));
        self.write_files()?;
        self.apply_missing(apply)?;
        if job.is_dry_run {
            say("This was a dry run, so nothing was changed.");
            return Ok(());
        }
        runtime.block_on(started.check(Cluster(job.connection)))?;
        let saved = Saved {
            folder: &self.private.folder,
            keys: &saved,
            server: &server,
            has_recipes: self.logins.push.cloud().is_some(),
            has_image_login: self.image_login.is_some(),
            provider: self.registry.settings.provider.as_deref(),
        };
        for line in remaining::lines(job, &saved) {
            say(&line);
        }
        Ok(())
    }

    /// Creates the pipeline's accounts first, because only their tokens prove its address. The login for the controller's image must
    /// exist before its Pods. Returns the address that is saved for the pipeline.
    async fn prepare(&self) -> Result<String, String> {
        let (job, mut server) = (self.job, String::new());
        let namespace =
            |name: &str| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
        for object in [&namespace(job.namespace)].into_iter().chain(&self.accounts) {
            self.create(object).await?;
        }
        for account in ACCOUNTS.into_iter().filter(|_| !job.is_dry_run) {
            server = accounts::save(job, &self.private, account).await?;
        }
        if let Some(login) = &self.controller.login {
            self.create(&namespace(helm::NAMESPACE)).await?;
            let wanted =
                secret(helm::NAMESPACE, &login.secret(), DOCKER_CONFIG, &docker_entries(login.config()));
            match Cluster(job.connection).get(SECRET, helm::NAMESPACE, &login.secret()).await? {
                None => drop(self.create(&wanted).await?),
                Some(stored) if stored["data"] == wanted["data"] => {}
                Some(_) => logins::warn_of_kept(&format!("{}/{}", helm::NAMESPACE, login.secret())),
            }
        }
        Ok(server)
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
        if self.create(&secret(self.job.namespace, name, type_, entries)).await? {
            return Ok(());
        }
        Err(format!("another client has created Secret {}/{name} meanwhile", self.job.namespace))
    }

    /// Returns the entries of the signing Secret.
    async fn create_objects(&self) -> Result<Entries, String> {
        let (job, settings) = (self.job, &self.registry.settings);
        let Logins { push, pull } = &self.logins;
        let logins = [Some((&settings.push, push)), settings.pull.as_ref().zip(pull.as_ref())];
        for (name, login) in logins.into_iter().flatten().filter(|(_, it)| !it.is_stored) {
            // External Secrets renews a token in these entries, and cannot change the type of a Secret.
            let (type_, entries) = match (&login.credentials, login.cloud()) {
                (Credentials::Basic { username, password }, Some(_)) => {
                    ("Opaque", basic_entries(username, password))
                }
                (Credentials::IdentityToken { token }, _) => ("Opaque", basic_entries(AZURE_USER, token)),
                (other, _) => (DOCKER_CONFIG, docker_entries(logins::config(other, &job.registry.host))),
            };
            self.create_secret(name, type_, &entries).await?;
        }
        let keys = match &self.key {
            None => Entries::new(),
            Some(Source::Stored(entries) | Source::Restored(entries)) => entries.clone(),
            Some(Source::New) => key::generate()?,
        };
        if let (Some(name), Some(Source::Restored(_) | Source::New)) = (&settings.signing, &self.key) {
            self.create_secret(name, "Opaque", &keys).await?;
        }
        for object in &self.policy {
            self.create(object).await?;
        }
        Ok(keys)
    }

    fn save_logins(&self) -> Result<(), String> {
        let Self { job, private, logins: Logins { push, .. }, .. } = self;
        if push.cloud().is_none() {
            private.save(REGISTRY_CONFIG, &logins::config(&push.credentials, &job.registry.host))?;
        }
        match job.ci.zip(self.image_login.as_ref()) {
            Some(((Ci::Github, _), login)) => {
                private.save(IMAGE_USER, &login.username)?;
                private.save(IMAGE_PASSWORD, &login.password)
            }
            Some(((Ci::Gitlab, _), login)) => private.save(IMAGE_CONFIG, &login.config()),
            None => Ok(()),
        }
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

fn secret(namespace: &str, name: &str, type_: &str, entries: &Entries) -> Value {
    let data: Map<_, _> = entries.iter().map(|(key, it)| (key.clone(), STANDARD.encode(it).into())).collect();
    let metadata = json!({ "name": name, "namespace": namespace });
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": type_, "data": data })
}

fn docker_entries(config: String) -> Entries {
    Entries::from([(".dockerconfigjson".to_owned(), config.into_bytes())])
}

fn basic_entries(username: &str, password: &str) -> Entries {
    Entries::from([("username".to_owned(), username.into()), ("password".to_owned(), password.into())])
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
    logins: &Logins,
    has_image_login: bool,
) -> Result<Vec<WantedFile>, String> {
    let (namespace, plain_http) = (job.namespace, registry.settings.plain_http);
    let workflow = job.ci.map(|(ci, image)| Workflow {
        ci,
        image,
        namespace,
        registry: job.registry,
        plain_http,
        has_image_login,
        cloud: logins.push.cloud(),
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
    let recipes =
        logins.push.cloud().into_iter().flat_map(|it| cloud::files(job, it, &registry.settings.push));
    let compared =
        wanted.into_iter().flatten().chain(recipes.map(|it| (it, None))).map(|((path, text), obstacle)| {
            let present = checkout.read(Path::new(path))?;
            let obstacle = obstacle.filter(|_| present.is_none());
            if present.is_none() && obstacle.is_none() {
                checkout::check_writable(&checkout.top.join(path))?;
            }
            Ok(WantedFile { path, text, present, obstacle })
        });
    compared.collect()
}
