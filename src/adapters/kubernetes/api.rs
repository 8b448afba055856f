//! Requests to the API server: limited in time and number, and with preconditions where a concurrent write matters.

use std::sync::Arc;
use std::time::Duration;

use backoff::Backoff;
use either::Either;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;
use kube::Client;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::Status;
use object_actors::count_write;
use serde::Serialize;
use serde_json::{Value, json};
use solar_core::naming::object::{Meta, ObjectName};
use tokio::sync::Semaphore;

use super::patch::merge_difference;
use super::schemas::Check;
use super::{ApiError, Namespaced, Problem, Schemas, Seen, Whole, kind_name};
use crate::adapters::leadership::Leadership;

/// Maximum number of concurrent requests, each of which needs a connection. It only protects the file descriptors of a
/// process without a limit for reconciles: with the default limits, requests never wait here.
const IN_FLIGHT: usize = 512;
/// Time limit of a request; the client has no read timeout of its own.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum attempts of a persistent request.
const TRIES: u32 = 3;
/// The delays between these attempts. If the server asks for more than the longest one, the request is not repeated.
const RETRY: Backoff = Backoff { first: Duration::from_millis(500), longest: Duration::from_secs(5) };
/// Maximum number of objects in one page of a list.
const PAGE: u32 = 500;
/// The kinds that a rollout writes thousands of times. A new check of the CRDs before each write would slow it down.
const NUMEROUS: [&str; 6] =
    ["Target", "TargetReport", "ReleaseBinding", "RenderTask", "RenderArtifact", "RenderBinding"];

/// The precondition of a write.
#[derive(Clone, Copy, Debug)]
pub struct Expect<'a> {
    /// Uid of the object.
    pub uid: &'a str,
    /// The version that the decision was based on; `None` if only the identity matters.
    pub resource_version: Option<&'a str>,
}

impl<'a> Expect<'a> {
    /// Expects that the object has not changed since `meta` was read.
    pub fn unchanged(meta: &'a Meta) -> Self {
        Self { uid: &meta.uid, resource_version: Some(&meta.resource_version) }
    }

    /// Expects the object with `uid`, in any version.
    pub fn same(uid: &'a str) -> Self {
        Self { uid, resource_version: None }
    }
}

/// An object of a list.
pub type Listed<K> = Seen<K, Whole<K>>;

/// The client for the API server. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    client: Client,
    permits: Arc<Semaphore>,
    lead: Leadership,
    schemas: Option<Arc<Schemas>>,
}

impl Api {
    /// Creates an API that sends requests through `client`. The client should not retry by itself;
    /// [`bounded`](super::bounded) counts the requests.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            permits: Arc::new(Semaphore::new(IN_FLIGHT)),
            lead: Leadership::always(),
            schemas: None,
        }
    }

    /// Returns the same API, restricted to kinds whose CRD is not outdated.
    pub fn checking_schemas(self) -> Self {
        Self { schemas: Some(Arc::new(Schemas::new(self.client.clone()))), ..self }
    }

    /// Returns what is known about the CRDs, if they are checked.
    pub fn schemas(&self) -> Option<&Schemas> {
        self.schemas.as_deref()
    }

    /// Returns why a request with `verb` for objects `K` must not be sent, because a CRD is outdated.
    pub async fn objection<K: Namespaced>(&self, verb: &str) -> Option<String> {
        let schemas = self.schemas().filter(|_| K::group(&()) == solar_api::GROUP)?;
        match (verb, kind_name::<K>()) {
            // Every delivery begins with a RenderTask.
            ("create", "RenderTask") => schemas.objection(solar_fleet::DELIVERIES, Check::Recent).await,
            ("watch", kind) => schemas.objection(&[kind], Check::New).await,
            ("patch", kind) if !NUMEROUS.contains(&kind) => schemas.objection(&[kind], Check::New).await,
            (_, kind) => schemas.objection(&[kind], Check::Recent).await,
        }
    }

    /// Returns the same API, restricted to write only while `lead` is valid. Reads are always allowed.
    pub fn leader_only(self, lead: Leadership) -> Self {
        Self { lead, ..self }
    }

    /// Returns the leadership that writes depend on.
    pub fn lead(&self) -> &Leadership {
        &self.lead
    }

    /// Returns the number of requests in progress, and their maximum.
    pub fn in_flight(&self) -> (usize, usize) {
        (IN_FLIGHT - self.permits.available_permits().min(IN_FLIGHT), IN_FLIGHT)
    }

    /// Returns the client, for watches. They do not count towards the limit of concurrent requests.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    fn of<K: Namespaced>(&self, name: &ObjectName) -> kube::Api<K> {
        kube::Api::namespaced(self.client.clone(), &name.namespace)
    }

    /// Returns the object, or `None` if it does not exist. If the name is not valid for any object, no request is sent.
    pub async fn get<K: Namespaced>(&self, name: &ObjectName) -> Result<Option<K>, ApiError> {
        if !name.is_possible() {
            return Ok(None);
        }
        let api = self.of::<K>(name);
        let got = self.run::<K, _>("get", name.to_string(), api.get(&name.name).boxed()).await;
        absent(got)
    }

    /// Like [`Self::get`], for callers without a quick retry of their own. See [`persistently`].
    pub async fn get_persistently<K: Namespaced>(&self, name: &ObjectName) -> Result<Option<K>, ApiError> {
        persistently(|| self.get(name)).await
    }

    /// Returns all objects whose `field` is `value`, in `namespace` or everywhere. Fails if one of them cannot be
    /// parsed.
    pub async fn list_by<K: Namespaced>(
        &self,
        namespace: Option<&str>,
        field: &str,
        value: &str,
    ) -> Result<Vec<K>, ApiError> {
        let listed = self.list_leniently_by(namespace, field, value).await?;
        listed.into_iter().map(Listed::whole).collect()
    }

    /// Like [`Self::list_by`], but also returns the objects that cannot be parsed.
    pub async fn list_leniently_by<K: Namespaced>(
        &self,
        namespace: Option<&str>,
        field: &str,
        value: &str,
    ) -> Result<Vec<Listed<K>>, ApiError> {
        let api = match namespace {
            Some(namespace) => kube::Api::namespaced(self.client.clone(), namespace),
            None => kube::Api::all(self.client.clone()),
        };
        let what = format!("{}/* with {field}={value}", namespace.unwrap_or("*"));
        let params = ListParams::default().fields(&field_selector(field, value));
        self.list(api, params, &what).await
    }

    /// Returns all objects in `namespace`, including those that cannot be parsed.
    pub async fn list_in<K: Namespaced>(&self, namespace: &str) -> Result<Vec<Listed<K>>, ApiError> {
        let api = kube::Api::namespaced(self.client.clone(), namespace);
        self.list(api, ListParams::default(), &format!("{namespace}/*")).await
    }

    /// Returns the result of a list of a SolAr kind, or the default if the CRD of that kind was deleted.
    ///
    /// Use it only for the cleanup of an object that is being deleted. Any other object must keep its charts while a CRD
    /// is missing.
    pub async fn or_default_without_crd<T: Default>(
        &self,
        listed: Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let Err(ApiError { kind, problem: Problem::NotFound | Problem::Server { code: 404, .. }, .. }) =
            &listed
        else {
            return listed;
        };
        let version = format!("{}/{}", solar_api::GROUP, solar_api::VERSION);
        if self.lacks_kind(&version, kind).await { Ok(T::default()) } else { listed }
    }

    /// Returns whether the API server serves `api_version`, but not `kind` in it. A 404 alone does not prove that a CRD was
    /// deleted, because a proxy may have sent it.
    pub async fn lacks_kind(&self, api_version: &str, kind: &str) -> bool {
        let _permit = self.permits.acquire().await;
        let served =
            tokio::time::timeout(TIMEOUT, self.client.list_api_group_resources(api_version).boxed()).await;
        matches!(served, Ok(Ok(served)) if served.resources.iter().all(|resource| resource.kind != kind))
    }

    /// Returns the resources in the API group of `K`, from the discovery document, which every account may read.
    pub async fn served_with<K: Namespaced>(&self) -> Result<Vec<APIResource>, ApiError> {
        let version = K::api_version(&()).into_owned();
        let request = self.client.list_api_group_resources(&version).boxed();
        let served = self.run::<K, _>("get", format!("in /apis/{version}"), request).await?;
        Ok(served.resources)
    }

    /// Reads a list page by page.
    async fn list<K: Namespaced>(
        &self,
        api: kube::Api<Listed<K>>,
        params: ListParams,
        what: &str,
    ) -> Result<Vec<Listed<K>>, ApiError> {
        let mut params = params.limit(PAGE);
        let mut found = Vec::new();
        loop {
            let page = self.run::<K, _>("list", what.to_owned(), api.list(&params).boxed()).await?;
            found.extend(page.items);
            match page.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => params = params.continue_token(&token),
                None => return Ok(found),
            }
        }
    }

    /// Creates `object`. The API server refuses fields that an outdated CRD lacks, instead of dropping them.
    pub async fn create<K: Namespaced>(&self, object: &K) -> Result<K, ApiError> {
        let name = Meta::of(object.meta()).name;
        let create = async {
            // `PostParams` has no field validation.
            let path = self.of::<K>(&name).resource_url().to_owned();
            let request =
                http::Request::post(format!("{path}?fieldManager={FIELD_MANAGER}&fieldValidation=Strict"))
                    .header(http::header::CONTENT_TYPE, "application/json")
                    .extension("create")
                    .body(serde_json::to_vec(object).map_err(kube::Error::SerdeError)?);
            self.client.request(request.map_err(kube::Error::HttpError)?).await
        };
        self.run::<K, _>("create", name.to_string(), create.boxed()).await
    }

    /// Returns whether the API server takes no new objects like `object`, because their namespace or their CRD is being
    /// deleted. It asks with a dry run, which needs no permission for namespaces or CRDs.
    pub async fn is_closed_to<K: Namespaced>(&self, name: &ObjectName, object: &K) -> Result<bool, ApiError> {
        let ask = async {
            let params = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
            match self.of::<K>(name).create(&params, object).await {
                // Only the text tells this refusal from others. Older API servers answer with 405.
                Err(kube::Error::Api(status))
                    if matches!(status.code, 403 | 405)
                        && status.message.ends_with("custom resource definition is terminating") =>
                {
                    Ok(true)
                }
                // Quotas are checked after the namespace. A full one must not stop the deletions that make room.
                Err(kube::Error::Api(status))
                    if status.code == 403 && status.message.contains("exceeded quota") =>
                {
                    Ok(false)
                }
                answer => answer.map(|_| false),
            }
        };
        match self.run::<K, _>("create", name.to_string(), ask.boxed()).await {
            Err(ApiError { problem: Problem::NamespaceTerminating, .. }) => Ok(true),
            Err(ApiError { problem: Problem::AlreadyExists, .. }) => Ok(false),
            answer => answer,
        }
    }

    /// Applies `patch` to the object.
    pub async fn patch<K: Namespaced>(&self, name: &ObjectName, patch: &Patch<Value>) -> Result<K, ApiError> {
        let api = self.of::<K>(name);
        let params = patch_params();
        self.run::<K, _>("patch", name.to_string(), api.patch(&name.name, &params, patch).boxed()).await
    }

    /// Merges `change` into the object if the precondition holds.
    pub async fn merge<K: Namespaced>(
        &self,
        name: &ObjectName,
        expect: Expect<'_>,
        change: Value,
    ) -> Result<K, ApiError> {
        let body = Patch::Merge(with_preconditions(expect, change));
        self.patch(name, &body).await
    }

    /// Writes the difference between two statuses if the precondition holds. Returns `None` if they are equal; then no
    /// request is sent.
    pub async fn write_status<K: Namespaced, S: Serialize + Sync>(
        &self,
        name: &ObjectName,
        expect: Expect<'_>,
        stored: &S,
        wanted: &S,
    ) -> Result<Option<K>, ApiError> {
        let Some(change) = merge_difference(&json!(stored), &json!(wanted)) else { return Ok(None) };
        let body = Patch::Merge(with_preconditions(expect, json!({ "status": change })));
        let api = self.of::<K>(name);
        let params = patch_params();
        let written = self
            .run::<K, _>("patch", name.to_string(), api.patch_status(&name.name, &params, &body).boxed())
            .await?;
        Ok(Some(written))
    }

    /// Replaces fields of the status if the precondition holds. It also works for an object that cannot be parsed.
    pub async fn merge_status<K: Namespaced>(
        &self,
        name: &ObjectName,
        expect: Expect<'_>,
        status: Value,
    ) -> Result<Listed<K>, ApiError> {
        let body = Patch::Merge(with_preconditions(expect, json!({ "status": status })));
        let api = kube::Api::namespaced(self.client.clone(), &name.namespace);
        let params = patch_params();
        self.run::<K, _>("patch", name.to_string(), api.patch_status(&name.name, &params, &body).boxed())
            .await
    }

    /// Deletes the object if the precondition holds. Its dependents are deleted in the background.
    ///
    /// Returns the object while finalizers keep it, or a status if it is gone now. Returns `None` if it did not exist.
    pub async fn delete<K: Namespaced>(
        &self,
        name: &ObjectName,
        expect: Expect<'_>,
    ) -> Result<Option<Either<K, Status>>, ApiError> {
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                uid: Some(expect.uid.to_owned()),
                resource_version: expect.resource_version.map(ToOwned::to_owned),
            }),
            ..DeleteParams::background()
        };
        let api = self.of::<K>(name);
        absent(self.run::<K, _>("delete", name.to_string(), api.delete(&name.name, &params).boxed()).await)
    }

    /// Sends `request`. It is boxed, because every reconcile would otherwise reserve room for several copies of it.
    async fn run<K: Namespaced, T>(
        &self,
        verb: &'static str,
        name: String,
        request: BoxFuture<'_, Result<T, kube::Error>>,
    ) -> Result<T, ApiError> {
        let kind = kind_name::<K>();
        if let Some(objection) = self.objection::<K>(verb).await {
            // It is retried like a request that has not reached the API server.
            return Err(ApiError { verb, kind, name, problem: Problem::Unreachable(objection) });
        }
        // The semaphore is never closed.
        let _permit = self.permits.acquire().await;
        let reads = matches!(verb, "get" | "list");
        if !reads {
            count_write();
        }
        let bounded = tokio::time::timeout(TIMEOUT, request);
        let answer = if reads { Ok(bounded.await) } else { self.lead.while_valid(bounded).await };
        let result = match answer {
            Ok(Ok(result)) => result.map_err(Problem::from),
            Ok(Err(_)) => Err(Problem::TimedOut(TIMEOUT)),
            Err(not_leading) => Err(not_leading.into()),
        };
        result.map_err(|problem| ApiError { verb, kind, name, problem })
    }
}

/// Returns a selector for objects whose `field` is exactly `value`, with special characters escaped.
fn field_selector(field: &str, value: &str) -> String {
    format!("{field}={}", value.replace('\\', r"\\").replace(',', r"\,").replace('=', r"\="))
}

/// Sends a request for callers without a quick retry of their own. If the connection fails or the server answers 429 or
/// 5xx, it makes up to three attempts within seconds, with the delays that the server asks for.
pub async fn persistently<T, F>(request: impl Fn() -> F) -> Result<T, ApiError>
where
    F: Future<Output = Result<T, ApiError>>,
{
    for failures in 0..TRIES - 1 {
        match request().await {
            Err(error) => match retry_delay(&error.problem, failures) {
                Some(delay) => tokio::time::sleep(delay).await,
                None => return Err(error),
            },
            answer => return answer,
        }
    }
    request().await
}

/// Returns the delay before a failed request is repeated; `None` if it should not be.
fn retry_delay(problem: &Problem, failures: u32) -> Option<Duration> {
    let backoff = RETRY.full(failures);
    let delay = match problem {
        Problem::Throttled(retry_after) => retry_after.unwrap_or(backoff),
        Problem::Unreachable(_) => backoff,
        Problem::Server { code, .. } if *code >= 500 => backoff,
        _ => return None,
    };
    (delay <= RETRY.longest).then_some(delay)
}

/// The name of this controller in `managedFields`.
pub(super) const FIELD_MANAGER: &str = "solar-controller";

fn patch_params() -> PatchParams {
    PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() }
}

fn absent<T>(result: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.problem == Problem::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn with_preconditions(expect: Expect<'_>, mut change: Value) -> Value {
    change["metadata"]["uid"] = json!(expect.uid);
    if let Some(version) = expect.resource_version {
        change["metadata"]["resourceVersion"] = json!(version);
    }
    change
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_selector_asks_for_the_value_as_it_is() {
        for (value, wanted) in [
            ("web", "spec.a=web"),
            ("a,b=c", r"spec.a=a\,b\=c"),
            (r"a\", r"spec.a=a\\"),
            ("x,metadata.name!=y", r"spec.a=x\,metadata.name!\=y"),
            ("", "spec.a="),
        ] {
            assert_eq!(field_selector("spec.a", value), wanted);
        }
    }
}
