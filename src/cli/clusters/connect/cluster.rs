//! The requests of `connect` to the target cluster.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec};
use k8s_openapi::api::core::v1::{Namespace, Pod, Secret};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
    PostParams,
};
use kube::{Client, ResourceExt as _};
use net_settings::pem;
use serde_json::{Value, json};
use solar_api::names::LAST_APPLIED_ANNOTATION;
use solar_fleet::dynamic_api;
use solar_report::BOOTSTRAP;

use super::settings::{self, Installed};
use super::{checks, note, warning};
use crate::adapters::kubernetes::{Namespaced, Problem, kind_name};
use crate::agent::token::{FIELD_MANAGER, KUBECONFIG_KEY, NAME};
use crate::agent::{flux, handover, problem};

/// The target cluster.
pub(super) struct TargetCluster<'a> {
    pub client: Client,
    pub url: String,
    /// The namespace of Flux.
    pub namespace: &'a str,
}

/// Returns the ClusterRoleBindings of the cluster at `url`, which show some settings of its agent.
pub(super) async fn role_bindings(client: &Client, url: &str) -> Result<Vec<ClusterRoleBinding>, String> {
    match Api::all(client.clone()).list(&ListParams::default()).await.map_err(Problem::from) {
        Ok(list) => Ok(list.items),
        // The checks that follow name what such a cluster or such a user lacks, if it matters.
        Err(Problem::NotFound | Problem::Forbidden(_)) => Ok(Vec::new()),
        Err(problem) => Err(format!("cannot look for an agent on the cluster {url}: {problem}")),
    }
}

impl TargetCluster<'_> {
    fn failed(&self, action: &str, problem: &Problem) -> String {
        format!("cannot {action} on the cluster {}: {problem}", self.url)
    }

    pub async fn get<K: Namespaced>(&self, name: &str) -> Result<Option<K>, String> {
        let found = Api::<K>::namespaced(self.client.clone(), self.namespace).get_opt(name).await;
        found.map_err(|error| self.failed(&format!("read {} {name}", kind_name::<K>()), &error.into()))
    }

    /// Returns the agent's Deployment.
    pub async fn agent(&self) -> Result<Option<Deployment>, String> {
        self.get(NAME).await
    }

    /// Reads the objects that hold the cluster's settings.
    pub async fn installed(&self, bindings: &[ClusterRoleBinding]) -> Result<Installed, String> {
        Ok(Installed {
            source: self.bootstrap(&flux::oci_repositories()).await?,
            release: self.bootstrap(&flux::helm_releases()).await?,
            pod: self.agent().await?.and_then(|it| it.spec.template.spec),
            kubeconfig: (self.get::<Secret>(NAME).await?)
                .and_then(|it| Some(pem::text(&it.data?.get(KUBECONFIG_KEY)?.0))),
            may_read: settings::may_read(bindings, self.namespace),
        })
    }

    /// Merges `patch` into the object `bootstrap` of a kind of Flux, and returns the result.
    pub async fn patch_bootstrap(&self, resource: &ApiResource, patch: &Value) -> Result<Value, String> {
        let api = dynamic_api::<DynamicObject>(self.client.clone(), Some(self.namespace), resource);
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patched = api.patch(BOOTSTRAP, &params, &Patch::Merge(patch)).await;
        let action = format!("update {} {BOOTSTRAP}", resource.kind);
        patched.map(|it| json!(it)).map_err(|error| self.failed(&action, &error.into()))
    }

    /// Deletes a ClusterRole and its binding. The binding goes last, because a repeated `connect` finds the role by it.
    pub async fn delete_role(&self, name: &str) -> Result<(), String> {
        let checked = |result: kube::Result<()>| match result.map_err(Problem::from) {
            Ok(()) | Err(Problem::NotFound) => Ok(()),
            Err(problem) => Err(self.failed(&format!("delete ClusterRole {name} and its binding"), &problem)),
        };
        let params = DeleteParams::default();
        checked(Api::<ClusterRole>::all(self.client.clone()).delete(name, &params).await.map(drop))?;
        checked(Api::<ClusterRoleBinding>::all(self.client.clone()).delete(name, &params).await.map(drop))?;
        note(&format!("Deleted ClusterRole {name} and its binding on the cluster."));
        Ok(())
    }

    /// Returns the object `bootstrap` of a kind of Flux. Fails if the cluster lacks that kind.
    pub async fn bootstrap(&self, resource: &ApiResource) -> Result<Option<Value>, String> {
        let api = dynamic_api::<DynamicObject>(self.client.clone(), Some(self.namespace), resource);
        let by_name = ListParams::default().fields(&format!("metadata.name={BOOTSTRAP}"));
        match api.list(&by_name).await.map_err(problem) {
            Ok(list) => Ok(list.into_iter().next().map(|object| json!(object))),
            Err(Problem::NotFound) => Err(format!(
                "the cluster {} has no Flux, or one older than 2.6: it lacks {} of {}. Run `flux install` there",
                self.url, resource.kind, resource.api_version
            )),
            Err(problem) => Err(self.failed("look for Flux", &problem)),
        }
    }

    /// Checks the namespace of Flux, and names the flags that helm-controller lacks. Returns its default account, if it has one.
    pub async fn check_flux(&self) -> Result<Option<String>, String> {
        let namespace = self.namespace;
        if matches!(Api::<Namespace>::all(self.client.clone()).get_opt(namespace).await, Ok(None)) {
            return Err(format!(
                "the cluster {} has no namespace {namespace}: set --flux-namespace",
                self.url
            ));
        }
        let Some(controller) = self.get::<Deployment>("helm-controller").await? else {
            warning(&format!(
                "the cluster has the CRDs of Flux, but no Deployment helm-controller in {namespace}. \
                 Check that Flux runs, with the flags in `solar-controller docs clusters#flags-for-helm-controller-in-production`"
            ));
            return Ok(None);
        };
        let version = controller.labels().get("app.kubernetes.io/version").cloned();
        note(&format!("The cluster {} has Flux {}.", self.url, version.as_deref().unwrap_or("2.6 or newer")));
        if let Some(text) = version.as_deref().and_then(checks::faulty_flux) {
            warning(&text);
        }
        let containers = controller.spec.template.spec.into_iter().flat_map(|it| it.containers);
        let flags: Vec<_> = containers.filter_map(|it| it.args).flatten().collect();
        let missing = checks::missing_flags(version.as_deref(), &flags);
        if !missing.is_empty() {
            warning(&format!(
                "add {} to the arguments of Flux's helm-controller. Otherwise, workloads that do not become ready delay other changes",
                missing.join(" and ")
            ));
        }
        Ok(checks::default_account(&flags))
    }

    /// Fails if Flux would install the bootstrap chart with an account that may not: the `named` one, or else its `default`.
    pub async fn check_account(&self, named: Option<&str>, default: Option<&str>) -> Result<(), String> {
        let (namespace, Some(account)) = (self.namespace, named.or(default)) else { return Ok(()) };
        let action = ResourceAttributes {
            verb: Some("create".to_owned()),
            group: Some(flux::helm_releases().group),
            resource: Some(flux::helm_releases().plural),
            namespace: Some(namespace.to_owned()),
            ..ResourceAttributes::default()
        };
        let spec = SubjectAccessReviewSpec {
            user: Some(format!("system:serviceaccount:{namespace}:{account}")),
            groups: Some(vec![
                "system:serviceaccounts".to_owned(),
                format!("system:serviceaccounts:{namespace}"),
            ]),
            resource_attributes: Some(action),
            ..SubjectAccessReviewSpec::default()
        };
        let review = SubjectAccessReview { spec, ..SubjectAccessReview::default() };
        match Api::<SubjectAccessReview>::all(self.client.clone())
            .create(&PostParams::default(), &review)
            .await
        {
            Ok(review) if review.status.as_ref().is_some_and(|it| it.allowed) => Ok(()),
            Ok(_) => Err(checks::lacks_rights(account, namespace, named.is_some())),
            Err(error) => {
                warning(
                    &self.failed(&format!("check the rights of the ServiceAccount {account}"), &error.into()),
                );
                Ok(())
            }
        }
    }

    /// Returns the API, the kind and the name of `object`.
    fn locate<'o>(&self, object: &'o Value) -> (Api<DynamicObject>, &'o str, &'o str) {
        let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
        let [api_version, kind, name] =
            ["/apiVersion", "/kind", "/metadata/name"].map(|pointer| text(pointer).unwrap_or_default());
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        (dynamic_api(self.client.clone(), text("/metadata/namespace"), &resource), kind, name)
    }

    /// Fails if the API server would refuse to apply `object`.
    pub async fn rehearse(&self, object: &Value) -> Result<(), String> {
        let (api, kind, name) = self.locate(object);
        let params = PatchParams::apply(FIELD_MANAGER).force().dry_run();
        match api.patch(name, &params, &Patch::Apply(object)).await.map_err(Problem::from) {
            // The role of a binding does not exist yet.
            Ok(_) | Err(Problem::NotFound) => Ok(()),
            Err(problem) => Err(self.failed(&format!("apply {kind} {name}"), &problem)),
        }
    }

    /// Applies `object`, and returns whether that has changed it.
    pub async fn apply(&self, object: &Value) -> Result<bool, String> {
        let (api, kind, name) = self.locate(object);
        let failed = |error: kube::Error| self.failed(&format!("apply {kind} {name}"), &error.into());
        // A controller may write the status meanwhile, which leaves the generation as it is.
        let revision = |it: DynamicObject| it.metadata.generation.ok_or(it.metadata.resource_version);
        let before = api.get_opt(name).await.map_err(failed)?.map(revision);
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let after = revision(api.patch(name, &params, &Patch::Apply(object)).await.map_err(failed)?);
        let is_changed = before.as_ref() != Some(&after);
        if is_changed {
            note(&format!(
                "{} {kind} {name} on the cluster.",
                if before.is_some() { "Updated" } else { "Created" }
            ));
        }
        Ok(is_changed)
    }

    /// Applies a Secret that has no confidential data, and removes its other entries, whichever client has added them.
    pub async fn apply_exactly(&self, mut secret: Value) -> Result<(), String> {
        // With this, a later `kubectl apply` removes the entries that are added here.
        secret["metadata"]["annotations"] = json!({ LAST_APPLIED_ANNOTATION: secret.to_string() });
        self.apply(&secret).await?;
        let name = secret["metadata"]["name"].as_str().unwrap_or_default();
        let stored = self.get::<Secret>(name).await?.and_then(|it| it.data).unwrap_or_default();
        for entry in stored.into_keys().filter(|entry| secret["data"].get(entry).is_none()) {
            let api = Api::<Secret>::namespaced(self.client.clone(), self.namespace);
            let patch = Patch::Merge(json!({ "data": { &entry: null } }));
            let patched = api.patch(name, &PatchParams::default(), &patch).await;
            patched.map_err(|error| self.failed(&format!("update Secret {name}"), &error.into()))?;
            note(&format!("Removed {entry} from Secret {name} on the cluster."));
        }
        Ok(())
    }

    /// Returns the agent's Deployment and the name of its HelmRelease, if it has one. The label stays when a Release is removed.
    pub async fn delivered_agent(&self) -> Result<Option<(Deployment, String)>, String> {
        let Some(agent) = self.get::<Deployment>(NAME).await? else { return Ok(None) };
        let Some(owner) = agent.labels().get("helm.toolkit.fluxcd.io/name").cloned() else { return Ok(None) };
        let api =
            dynamic_api::<DynamicObject>(self.client.clone(), Some(self.namespace), &flux::helm_releases());
        let found = api.get_opt(&owner).await;
        let found =
            found.map_err(|error| self.failed(&format!("read HelmRelease {owner}"), &error.into()))?;
        Ok(found.map(|_| (agent, owner)))
    }

    /// Merges `patch` into the agent's Deployment, and returns whether that has changed it.
    pub async fn patch_agent(&self, patch: &Value) -> Result<bool, String> {
        let before = self.get::<Deployment>(NAME).await?.and_then(|it| it.metadata.generation);
        let api = Api::<Deployment>::namespaced(self.client.clone(), self.namespace);
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let after = api.patch(NAME, &params, &Patch::Merge(patch)).await;
        let after =
            after.map_err(|error| self.failed(&format!("update Deployment {NAME}"), &error.into()))?;
        let is_changed = before != after.metadata.generation;
        if is_changed {
            note(&format!("Updated the settings of Deployment {NAME} on the cluster."));
        }
        Ok(is_changed)
    }

    /// Returns whether a Pod with earlier settings may still report.
    pub async fn is_replacing_agent(&self) -> bool {
        let Ok(agent) = self.get::<Deployment>(NAME).await else { return true };
        let agent = agent.unwrap_or_default();
        let status = agent.status.unwrap_or_default();
        let has_pods = status.replicas > Some(0);
        has_pods
            && (status.observed_generation < agent.metadata.generation
                || status.updated_replicas < status.replicas)
    }

    /// Describes the agent's newest Pod, as the likely cause of a missing report.
    pub async fn agent_state(&self) -> String {
        let api = Api::<Pod>::namespaced(self.client.clone(), self.namespace);
        let pods = match api.list(&handover::own_pods()).await {
            Ok(pods) => pods,
            Err(error) => return self.failed("list Pods", &error.into()),
        };
        let newest =
            pods.into_iter().max_by_key(|pod| pod.metadata.creation_timestamp.as_ref().map(|it| it.0));
        let Some(status) = newest.and_then(|pod| pod.status) else {
            return format!("the Deployment {}/{NAME} has no Pod", self.namespace);
        };
        let state =
            status.container_statuses.into_iter().flatten().find_map(|it| it.state).unwrap_or_default();
        match (state.waiting, state.running) {
            (Some(waiting), _) => {
                let why: Vec<_> = waiting.reason.into_iter().chain(waiting.message).collect();
                format!("the agent's Pod waits: {}", why.join(": "))
            }
            (None, Some(_)) => "the agent runs; if it cannot reach the management cluster, run `connect` again with --server, --server-ca or --proxy, or with --reset server,server-ca for those of your kubeconfig".to_owned(),
            (None, None) => format!("the agent's Pod is {}", status.phase.unwrap_or_default()),
        }
    }
}
