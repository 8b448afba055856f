//! The HTTP requests of one fetch: redirects, the login and the download limit.

use reqwest::header::{ACCEPT, CONTENT_TYPE, LOCATION};
use reqwest::{Response, StatusCode};
use url::Url;

use crate::access::{Access, host_of};
use crate::error::{Error, ErrorKind, amount, printable};
use crate::packets::Reply;
use crate::source::Login;

const MAX_REDIRECTS: usize = 5;
const ADVERTISEMENT: &str = "application/x-git-upload-pack-advertisement";
const REQUEST: &str = "application/x-git-upload-pack-request";
const RESULT: &str = "application/x-git-upload-pack-result";

/// The HTTP endpoints of a repository.
pub(crate) struct Endpoint<'a> {
    client: reqwest::Client,
    access: &'a Access,
    /// The URL of the repository. A redirect of the first request replaces it.
    url: Url,
    login: Option<&'a Login>,
    /// The URL that the user has given. Only its origin receives the login.
    given: Url,
    limit: usize,
    downloaded: usize,
}

impl<'a> Endpoint<'a> {
    pub(crate) fn new(
        client: reqwest::Client,
        access: &'a Access,
        url: Url,
        login: Option<&'a Login>,
        limit: usize,
    ) -> Self {
        Self { client, access, given: url.clone(), url, login, limit, downloaded: 0 }
    }

    /// Requests the capabilities of the server. Protocol version 0 also lists all refs.
    pub(crate) async fn advertisement(&mut self) -> Result<Reply, Error> {
        let mut url = self.url_of("info/refs");
        url.set_query(Some("service=git-upload-pack"));
        let response = self.send(url, None, true).await?;
        let media_type = response.headers().get(CONTENT_TYPE);
        let is_git = media_type.is_some_and(|it| it.as_bytes().starts_with(ADVERTISEMENT.as_bytes()));
        let Some(path) = response.url().path().strip_suffix("/info/refs").filter(|_| is_git) else {
            return Err(ErrorKind::Invalid.because(format!(
                "`{}` does not answer with git's smart HTTP protocol. Use the URL that `git clone` takes.",
                self.name()
            )));
        };
        self.url = response.url().clone();
        self.url.set_path(path);
        self.url.set_query(None);
        self.read(response).await
    }

    /// Sends a request to `git-upload-pack`.
    pub(crate) async fn upload_pack(&mut self, body: &str, is_v2: bool) -> Result<Reply, Error> {
        let response = self.send(self.url_of("git-upload-pack"), Some(body), is_v2).await?;
        self.read(response).await
    }

    /// Returns the URL of the repository for a message.
    pub(crate) fn name(&self) -> String {
        printable(&self.shown(&self.url)[..url::Position::AfterPath])
    }

    /// Returns the URL that messages show for `url`. A server that has got a login could put it into a redirect.
    fn shown<'u>(&'u self, url: &'u Url) -> &'u Url {
        if self.login.is_some() { &self.given } else { url }
    }

    fn url_of(&self, suffix: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(&format!("{}/{suffix}", self.url.path().trim_end_matches('/')));
        url
    }

    /// Sends a request, follows redirects, and returns a successful response.
    async fn send(&self, mut url: Url, body: Option<&str>, is_v2: bool) -> Result<Response, Error> {
        for _ in 0..=MAX_REDIRECTS {
            let mut request = match body {
                Some(body) => {
                    let request = self.client.post(url.clone()).body(body.to_owned());
                    request.header(CONTENT_TYPE, REQUEST).header(ACCEPT, RESULT)
                }
                None => self.client.get(url.clone()),
            };
            if is_v2 {
                request = request.header("git-protocol", "version=2");
            }
            request = match self.login.filter(|_| url.origin() == self.given.origin()) {
                Some(login) if login.username.is_empty() => request.bearer_auth(&login.password),
                Some(login) => request.basic_auth(&login.username, Some(&login.password)),
                None => request,
            };
            let response = request.send().await.map_err(|error| failure(self.shown(&url), error))?;
            let status = response.status();
            match response.headers().get(LOCATION).and_then(|it| it.to_str().ok()) {
                // Azure DevOps sends its sign-in page with 203.
                _ if status.is_success() && status != StatusCode::NON_AUTHORITATIVE_INFORMATION => {
                    return Ok(response);
                }
                Some(location) if status.is_redirection() => url = self.redirect(&url, location)?,
                _ => return Err(self.rejection(&url, status)),
            }
        }
        Err(ErrorKind::Unavailable.because(format!(
            "Git repository `{}` redirects more than {MAX_REDIRECTS} times. Use its final URL.",
            self.name()
        )))
    }

    fn redirect(&self, from: &Url, location: &str) -> Result<Url, Error> {
        self.access.redirect(from, location).map_err(|error| match self.login {
            None => error,
            Some(_) => error.kind.because(format!(
                "Git repository `{}` redirects to a URL that is not allowed. `git ls-remote` shows it. Use the final HTTPS URL, on an allowed host.",
                self.name()
            )),
        })
    }

    async fn read(&mut self, mut response: Response) -> Result<Reply, Error> {
        let mut body = Vec::new();
        while let Some(chunk) =
            response.chunk().await.map_err(|error| failure(self.shown(&self.url), error))?
        {
            self.downloaded = self.downloaded.saturating_add(chunk.len());
            if self.downloaded > self.limit {
                return Err(ErrorKind::TooLarge.because(format!(
                    "The download from `{}` exceeds {}. Choose a smaller directory, or enable partial clones on the server.",
                    self.name(),
                    amount(self.limit)
                )));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Reply::new(body, self.login.is_some()))
    }

    fn rejection(&self, url: &Url, status: StatusCode) -> Error {
        let (name, host, code) = (self.name(), host_of(self.shown(url)), status.as_u16());
        match code {
            203 | 401 | 403 => ErrorKind::Unauthorized.because(match self.login {
                None => format!("Git repository `{name}` requires a login (HTTP {code}). Give one, or correct the URL."),
                Some(_) if url.origin() == self.given.origin() => format!(
                    "Git repository `{name}` rejects the login (HTTP {code}). Check the username, the password and their permissions."
                ),
                Some(_) => format!(
                    "Git repository `{name}` redirects to a host that requires a login (HTTP {code}), but logins do not follow redirects. Use the final URL of the repository."
                ),
            }),
            404 | 410 => ErrorKind::NotFound.because(format!(
                "Git repository `{name}` not found. Correct the URL, or give a login that can read it."
            )),
            400..500 if ![408, 429].contains(&code) => ErrorKind::Unavailable.because(format!(
                "Git host `{host}` refuses the request with HTTP {code}. Check the URL with `git clone`."
            )),
            _ => ErrorKind::Unavailable.because(format!("Git host `{host}` answers with HTTP {code}. Try again later.")),
        }
    }
}

fn failure(url: &Url, error: reqwest::Error) -> Error {
    if error.is_builder() {
        return ErrorKind::Invalid.because(
            "The git URL or token does not fit into an HTTP request. Remove line breaks from the token.",
        );
    }
    ErrorKind::Unavailable.because(format!(
        "The connection to git host `{}` failed: {}. Check the URL, the proxy and the CA certificates.",
        host_of(url),
        cause_of(error)
    ))
}

/// Returns the innermost cause of an error, without its URL.
pub(crate) fn cause_of(error: reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = &error.without_url();
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    printable(&cause.to_string())
}
