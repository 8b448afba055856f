//! Requests for objects of any kind, as JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use kube::Client;
use serde_json::{Value, json};
use solar_cluster::throttling::LONGEST_WAIT;
use solar_fleet::Problem;
use tokio::time::timeout;

use crate::fields::MANAGER;
use crate::record::{Key, Place};

/// How long one request may take, apart from waiting out a 429.
pub(super) const TIMEOUT: Duration = Duration::from_secs(25);
/// How many requests are sent at once.
pub(super) const WIDTH: usize = 8;

/// Whether a write takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    DryRun,
    Real,
}

/// How the API server serves a kind.
#[derive(Clone, Debug, Default)]
pub(super) struct Resource {
    pub api_version: String,
    pub plural: String,
    pub is_namespaced: bool,
    /// Whether only a CRD in the files has it so far.
    pub is_new: bool,
}

fn root(api_version: &str) -> String {
    format!("/{}/{api_version}", if api_version.contains('/') { "apis" } else { "api" })
}

fn encoded(text: &str) -> String {
    url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

/// Returns `None` for an object that does not exist.
pub(super) fn found(result: Result<Value, Problem>) -> Result<Option<Value>, Problem> {
    match result {
        Err(Problem::NotFound) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether the server lacks the object, or its whole kind. For a kind it answers with plain text, as a proxy might, so that is
/// no evidence about an object.
pub(super) fn is_unserved(problem: &Problem) -> bool {
    matches!(problem, Problem::NotFound | Problem::Server { code: 404, .. })
}

/// Fails if `request` takes longer than `limit`.
pub(super) async fn within(
    limit: Duration,
    request: impl Future<Output = Result<Value, Problem>>,
) -> Result<Value, Problem> {
    timeout(limit, request).await.unwrap_or(Err(Problem::TimedOut(limit)))
}

async fn send(
    client: &Client,
    method: Method,
    url: &str,
    body: Option<(&str, &Value)>,
) -> Result<Value, Problem> {
    let request = http::Request::builder().method(method).uri(url);
    let request = match body {
        Some((type_, body)) => {
            request.header("content-type", format!("application/{type_}")).body(text_of(body).into())
        }
        None => request.body(Vec::new()),
    };
    let request = request.map_err(|error| Problem::Invalid(error.to_string()))?;
    within(TIMEOUT + LONGEST_WAIT, async { Ok(client.request(request).await?) }).await
}

/// Returns JSON that means the same as YAML, because the server reads an applied object as that.
fn text_of(body: &Value) -> String {
    let mut text = String::new();
    for letter in body.to_string().chars() {
        if letter.is_control()
            || matches!(letter, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
        {
            text.extend(format!("\\u{:04x}", u32::from(letter)).chars());
        } else {
            text.push(letter);
        }
    }
    text
}

impl Resource {
    fn collection(&self, namespace: &str) -> String {
        let scope =
            if self.is_namespaced { format!("/namespaces/{}", encoded(namespace)) } else { String::new() };
        format!("{}{scope}/{}", root(&self.api_version), self.plural)
    }

    /// Returns the object `key` of this kind.
    pub fn at<'a>(&self, client: &'a Client, key: &Key) -> Endpoint<'a> {
        let collection = self.collection(&key.namespace);
        Endpoint { client, url: format!("{collection}/{}", encoded(&key.name)), collection }
    }

    /// Lists the objects in `place` that match the label `selector`.
    pub async fn list(&self, client: &Client, place: &Place, selector: &str) -> Result<Vec<Value>, Problem> {
        let first =
            format!("{}?limit=500&labelSelector={}", self.collection(&place.namespace), encoded(selector));
        let (mut all, mut next) = (Vec::new(), Some(first.clone()));
        while let Some(url) = next {
            let mut page = send(client, Method::GET, &url, None).await?;
            for mut item in page["items"].as_array_mut().map(std::mem::take).unwrap_or_default() {
                (item["apiVersion"], item["kind"]) = (json!(self.api_version), json!(place.kind));
                all.push(item);
            }
            let token = page["metadata"]["continue"].as_str().filter(|it| !it.is_empty());
            next = token.map(|token| format!("{first}&continue={}", encoded(token)));
        }
        Ok(all)
    }
}

/// The address of one object.
pub(super) struct Endpoint<'a> {
    client: &'a Client,
    collection: String,
    url: String,
}

fn query(mode: Mode) -> String {
    format!(
        "?fieldManager={MANAGER}&fieldValidation=Strict{}",
        if mode == Mode::DryRun { "&dryRun=All" } else { "" }
    )
}

impl Endpoint<'_> {
    pub async fn get(&self) -> Result<Option<Value>, Problem> {
        found(send(self.client, Method::GET, &self.url, None).await)
    }

    pub async fn create(&self, object: &Value, mode: Mode) -> Result<Value, Problem> {
        send(
            self.client,
            Method::POST,
            &format!("{}{}", self.collection, query(mode)),
            Some(("json", object)),
        )
        .await
    }

    pub async fn replace(&self, object: &Value, mode: Mode) -> Result<Value, Problem> {
        send(self.client, Method::PUT, &format!("{}{}", self.url, query(mode)), Some(("json", object))).await
    }

    pub async fn apply(&self, object: &Value, mode: Mode) -> Result<Value, Problem> {
        let url = format!("{}{}&force=true", self.url, query(mode));
        send(self.client, Method::PATCH, &url, Some(("apply-patch+yaml", object))).await
    }

    /// Deletes the object, if it still is as `stored`.
    pub async fn delete(&self, stored: &Value, mode: Mode) -> Result<(), Problem> {
        let metadata = &stored["metadata"];
        let options = json!({
            "preconditions": { "uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"] },
            "propagationPolicy": "Background",
            "dryRun": Vec::from_iter((mode == Mode::DryRun).then_some("All")),
        });
        found(send(self.client, Method::DELETE, &self.url, Some(("json", &options))).await).map(drop)
    }
}

/// Looks kinds up, with one request for each API version.
#[derive(Default)]
pub(super) struct Discovery(BTreeMap<String, Value>);

impl Discovery {
    async fn read(&mut self, client: &Client, url: String) -> Result<&Value, String> {
        if !self.0.contains_key(&url) {
            let answer = match send(client, Method::GET, &url, None).await {
                Ok(answer) => answer,
                Err(problem) if is_unserved(&problem) => Value::Null,
                Err(problem) => return Err(format!("cannot ask the API server for {url}: {problem}")),
            };
            self.0.insert(url.clone(), answer);
        }
        Ok(&self.0[&url])
    }

    pub async fn of_kind(
        &mut self,
        client: &Client,
        api_version: &str,
        kind: &str,
    ) -> Result<Option<Resource>, String> {
        let all = self.read(client, root(api_version)).await?["resources"].as_array().into_iter().flatten();
        Ok(all.filter(|it| it["kind"] == kind).find_map(|it| {
            Some(Resource {
                api_version: api_version.to_owned(),
                plural: it["name"].as_str().filter(|name| !name.contains('/'))?.to_owned(),
                is_namespaced: it["namespaced"] == true,
                is_new: false,
            })
        }))
    }

    /// Returns the kind of `place` in any version that is served.
    pub async fn of_place(&mut self, client: &Client, place: &Place) -> Result<Option<Resource>, String> {
        if place.group.is_empty() {
            return self.of_kind(client, "v1", &place.kind).await;
        }
        let versions = self.read(client, format!("/apis/{}", place.group)).await?["versions"].clone();
        for version in versions.as_array().into_iter().flatten().filter_map(|it| it["groupVersion"].as_str())
        {
            if let Some(resource) = self.of_kind(client, version, &place.kind).await? {
                return Ok(Some(resource));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_letter_that_yaml_folds_or_refuses_is_escaped() {
        assert_eq!(super::text_of(&"ä\u{85}\u{7f}\u{2028}\n".into()), r#""ä\u0085\u007f\u2028\n""#);
    }
}
