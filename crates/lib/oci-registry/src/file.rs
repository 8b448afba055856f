//! Files outside the distribution API, such as the index and the archives of a Helm repository.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, header};
use url::Url;

use super::Credentials;
use super::auth::{Access, Authorization};
use super::call::{Call, Message};
use super::client::RegistryClient;
use super::error::{OciError, OciErrorKind, Operation};
use super::session::count;
use super::types::Endpoint;

/// How long the download of one file may take.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The response to [`RegistryClient::file`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum File {
    /// The file still has the given entity tag.
    Unchanged,
    /// The content, with its entity tag.
    Content(Bytes, Option<String>),
}

impl RegistryClient {
    /// Downloads a file of at most `limit` bytes in one attempt, unless it has `etag`.
    ///
    /// The password of `endpoint` only goes to its own host and scheme, also after redirects.
    pub async fn file(
        &self,
        endpoint: &Endpoint,
        url: &Url,
        etag: Option<&str>,
        limit: usize,
    ) -> Result<File, OciError> {
        let path = url.path().trim_start_matches('/');
        let call = Call::new(Operation::GetBlob, Access::Pull, (endpoint, path), limit);
        self.paced(&call, || self.file_now(&call, url, etag)).await
    }

    async fn file_now(&self, call: &Call<'_>, url: &Url, etag: Option<&str>) -> Result<File, OciError> {
        let mut message = Message::new(Method::GET, url.clone());
        let etag = etag.and_then(|etag| HeaderValue::from_str(etag).ok());
        message.headers.extend(etag.clone().map(|etag| (header::IF_NONE_MATCH, etag)));
        let login = match &call.endpoint.credentials {
            Credentials::Basic { username, password } => {
                Some(Authorization::Basic(username.clone(), password.clone()))
            }
            _ => None,
        };
        let sent = tokio::time::timeout(TIMEOUT, self.follow(call, &message, login.as_ref())).await;
        let sent = sent.unwrap_or_else(|_| Err(call.error(OciErrorKind::TimedOut { after: TIMEOUT })));
        count(call.operation, sent.as_ref().map(|it| it.response.status()));
        let response = sent?.response;
        let retry_after = super::retry_after::wait(response.headers());
        Err(call.error(match response.status().as_u16() {
            304 if etag.is_some() => return Ok(File::Unchanged),
            200 => {
                let etag = response.headers().get(header::ETAG).and_then(|it| it.to_str().ok());
                return Ok(File::Content(response.body().clone(), etag.map(str::to_owned)));
            }
            401 => OciErrorKind::Unauthorized { code: None },
            403 => OciErrorKind::Forbidden { code: None },
            429 => OciErrorKind::Throttled { retry_after },
            status @ 500.. => OciErrorKind::Server { status, retry_after },
            status => OciErrorKind::Rejected { status, code: None },
        }))
    }
}
