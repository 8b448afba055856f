//! Reads, steers and [checks](check) the staged rollout of a Release, for `rollout`, `wait` and `ui`.

pub mod check;
pub mod commits;
pub mod diff;
mod expedite;
mod order;
mod range;
mod revisions;
mod skip;
mod undo;
pub mod version;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Client;
use kube::api::{Api, ListParams};
use solar_api::conditions::{component_version_resolved, rolled_out, summary};
use solar_api::{ComponentVersion, Release, ReleaseRevisionSpec, RolloutStatus};
use solar_cluster::{get_named, outdated_crd};
use solar_core::delivery::reasons::VersionReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::rollout::{self, CachedRollout};
use solar_fleet::{Namespaced, Problem, kind_name};

pub use self::order::{Edit, Order, PAUSED_ANNOTATION, user};
pub use self::revisions::{Role, compared, stored};

/// Reads a Release that the user has named.
pub async fn release(client: &Client, name: &ObjectName) -> Result<Release, String> {
    get_named(client, name, ": correct the name, --namespace or --context").await
}

/// Reads a Release that has `spec.rollout` or checks, and is not being deleted.
pub async fn staged(client: &Client, name: &ObjectName) -> Result<Release, String> {
    let release = release(client, name).await?;
    // A ReferenceGrant can give it checks.
    let has_checks =
        release.status.as_ref().is_some_and(|it| !it.checks.is_empty() || !it.open_checks.is_empty());
    if !rollout::has_rollout(&release) && !has_checks {
        let plain = || {
            format!(
                "Release {name} has no spec.rollout, so its changes reach all Targets at once, and it keeps no earlier revision. \
                 To take a change back, {}. If you add spec.rollout.stages, this command works for later changes",
                undo::revert(&release)
            )
        };
        let hidden = outdated_crd::<Release>(client).await;
        return Err(hidden.map_or_else(plain, |why| format!("Release {name} shows no spec.rollout. {why}")));
    }
    if release.metadata.deletion_timestamp.is_some() {
        return Err(format!(
            "Release {name} is being deleted, so its rollout has ended: its condition DeletionBlocked says what keeps it"
        ));
    }
    Ok(release)
}

/// Returns the condition `RolledOut`, if it describes the current spec.
pub fn current_condition(release: &Release) -> Option<&Condition> {
    // Without stages, only checks keep a change from its Targets.
    let type_ = if rollout::has_rollout(release) { rolled_out::TYPE } else { summary::READY };
    let found = condition::find(&release.status.as_ref()?.conditions, type_);
    found.filter(|found| found.observed_generation == release.metadata.generation)
}

/// A Release with `spec.rollout`, or with checks.
pub struct Subject<'a> {
    /// Sends all requests about it.
    pub client: &'a Client,
    /// The name of the Release.
    pub name: ObjectName,
    /// The Release as it was last read.
    pub release: Release,
}

impl<'a> Subject<'a> {
    /// Reads the Release `name`.
    pub async fn read(client: &'a Client, name: ObjectName) -> Result<Self, String> {
        Ok(Self { release: staged(client, &name).await?, client, name })
    }

    /// Returns `status.rollout`.
    pub fn state(&self) -> Result<&RolloutStatus, String> {
        let state = self.release.status.as_ref().and_then(|status| status.rollout.as_ref());
        state.ok_or_else(|| format!("Release {} has no revision yet: `rollout status` says why", self.name))
    }

    /// Returns its [`current_condition`].
    pub fn condition(&self) -> Option<&Condition> {
        current_condition(&self.release)
    }

    /// Returns whether the status still describes the revision before an edit, although it has the Release's generation. That
    /// happens while a new version is looked up, and after an edit of the ComponentVersion.
    pub async fn has_unseen_edit(&self) -> bool {
        let conditions = self.release.status.as_ref().map_or(&[][..], |it| &it.conditions);
        condition::find(conditions, component_version_resolved::TYPE)
            .is_some_and(|it| it.reason == component_version_resolved::LOOKING_UP)
            || self.wanted().await.is_some_and(|id| self.state().is_ok_and(|state| state.revision != id))
    }

    /// Returns whether the spec has no version, and waiting does not help. A ComponentVersion that the controller has yet to
    /// see does not count, and neither does a failed lookup, which the controller repeats.
    pub async fn lacks_version(&self) -> bool {
        let conditions = self.release.status.as_ref().map_or(&[][..], |it| &it.conditions);
        match VersionReason::among(conditions) {
            Some(VersionReason::NotFound) => self.wanted().await.is_none(),
            reason => {
                reason.map(VersionReason::meaning).is_some_and(|it| it.need.is_stuck() && !it.may_follow)
            }
        }
    }

    /// Returns the revision of the spec, if its ComponentVersion can be read.
    async fn wanted(&self) -> Option<String> {
        let name = &self.name;
        let version = solar_core::release::CachedRelease::from(&self.release).content.component_version;
        let spec = &solar_api::ReleaseSpec {
            component_version_ref: version.reference_from(&name.namespace),
            ..self.release.spec.clone()
        };
        let version = get_named::<ComponentVersion>(self.client, &version, "").await.ok()?;
        let content =
            rollout::id_of_spec(&name.namespace, &ReleaseRevisionSpec::of(&name.name, spec, &version.spec));
        Some(self.state().map_or(&*content, |state| state.revision_of(&content)).to_owned())
    }

    /// Returns whether the controller has yet to handle an undo or a resume. These need not change the generation either.
    pub fn has_unseen_request(&self) -> bool {
        let request = CachedRollout::of(&self.release).and_then(|it| it.request);
        request.is_some_and(|it| self.state().is_ok_and(|state| state.last_request != Some(it.id)))
    }

    /// Lists the objects in `namespace` that match the field selector `fields`.
    pub async fn list<K: Namespaced>(&self, namespace: &str, fields: &str) -> Result<Vec<K>, String> {
        let api = Api::<K>::namespaced(self.client.clone(), namespace);
        let listed = api.list(&ListParams::default().fields(fields)).await;
        Ok(listed
            .map_err(|error| format!("cannot list {}s: {}", kind_name::<K>(), Problem::from(error)))?
            .items)
    }
}
