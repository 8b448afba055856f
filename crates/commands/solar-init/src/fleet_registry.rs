//! Finds the fleet's Registry in the checkout, or makes a new one.

use kube::api::ListParams;
use oci_registry::{Credentials, OciError};
use solar_core::access::cloud::Cloud;
use solar_terminal::warning;

use crate::checkout::Manifest;
use crate::cluster::{Cluster, OWN_API, SECRET};
use crate::registry::{self, Pull, Settings};
use crate::{Job, files, logins};

/// The fleet's Registry.
pub(crate) struct FleetRegistry {
    pub manifest: Manifest,
    /// The text of the manifest, if the checkout lacks it.
    pub new_file: Option<String>,
    pub settings: Settings,
    /// Whether the checkout or the cluster has it already, so that clusters may trust its key.
    pub exists: bool,
}

impl FleetRegistry {
    pub fn find(job: &Job<'_>, manifests: &[Manifest]) -> Result<Self, String> {
        let (cluster, runtime, namespace) = (Cluster(job.connection), &job.connection.runtime, job.namespace);
        let given = |file| logins::given(file, &job.registry.host, &job.registry.repository(namespace));
        let pull = given(job.pull)?;
        if let Some((manifest, found)) = registry::in_checkout(manifests, namespace, job.registry)? {
            let (path, settings) = (manifest.path.display(), Settings::of(found));
            if job.plain_http && !settings.plain_http {
                return Err(format!(
                    "the Registry in {path} uses TLS: leave out --plain-http, or set spec.plainHTTP there"
                ));
            }
            if pull != Credentials::Anonymous && settings.pull.is_none() && !settings.has_identity {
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
        let pull = if runtime.block_on(cluster.get(SECRET, namespace, registry::PULL_SECRET))?.is_some() {
            Pull::Secret
        } else {
            let of_push = || Cloud::of_login(&given(Some(job.push)).ok()?);
            Pull::of(&pull, Cloud::of_host(&job.registry.host).or_else(of_push))
        };
        let new = Self::new(job, Settings::new(job.registry, job.plain_http, pull))?;
        let stored =
            runtime.block_on(cluster.list((OWN_API, "Registry"), namespace, &ListParams::default()))?;
        Ok(Self {
            exists: registry::is_stored(&stored.unwrap_or_default(), &new.manifest.objects[0])?,
            ..new
        })
    }

    fn new(job: &Job<'_>, settings: Settings) -> Result<Self, String> {
        let text = files::registry(job.namespace, job.registry, &settings);
        let manifest = Manifest { path: files::REGISTRY.into(), objects: solar_input::objects(&text)? };
        Ok(Self { manifest, new_file: Some(text), settings, exists: false })
    }

    /// Returns it with the flat layout.
    pub fn flattened(self, job: &Job<'_>) -> Result<Self, String> {
        Self::new(job, Settings { is_flat: true, ..self.settings })
    }

    /// Fails with the `refusal` of a folder's name. A fleet that runs may have no folders, and only gets a warning.
    pub fn refuse_folders(&self, job: &Job<'_>, refusal: &OciError) -> Result<(), String> {
        let why = format!(
            "the login cannot push the nested name of a folder: {refusal}. Let it push there, or if the registry limits the depth, set \
             `layout: flat` in {}",
            self.manifest.path.display()
        );
        let all = ListParams::default();
        let stored = Cluster(job.connection).list((OWN_API, "Registry"), job.namespace, &all);
        if job.connection.runtime.block_on(stored)?.unwrap_or_default().is_empty() {
            return Err(why);
        }
        warning(&format!("{why}. See `solar-controller docs registries#move-a-registry` first"));
        Ok(())
    }
}
