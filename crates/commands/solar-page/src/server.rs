//! Decides whether a request is answered, and adds the headers that protect the pages.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_server::{Limits, Method, Request, Response, StatusCode, header};
use jiff::Timestamp;
use kube::Client;
use solar_cluster::access::{bearer_token, describe, names_this_machine};
use solar_fleet::{Problem, Source};
use tokio::net::TcpListener;

use super::action::{self, ActionResponse};
use super::filter::Filter;
use super::pages::{Pages, Route};
use super::parts::{self, Page};
use super::readers::{self, Grade, Reader, Readers};
use super::revisions::Contents;
use super::{STYLE, activity, checks};

/// Only this server's own files are loaded. Nothing inline runs, and no other page can embed these.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// How often the objects that are not watched are read.
const REFRESH: Duration = Duration::from_secs(10);

/// Who the pages are for.
pub enum Audience {
    /// The users of this machine, who see no values and change nothing.
    Viewer,
    /// The users of this machine, with all permissions of the client.
    Operator,
    /// Users with a token, each with their own permissions.
    Team(Box<Readers>),
}

/// Returns the title and the HTML of the page `name` of the manual, whose links begin with `path`. The HTML is not escaped again.
pub type Manual = fn(path: &str, name: &str) -> Option<(String, String)>;

struct Site {
    source: Arc<Source>,
    /// The address of the API server.
    url: String,
    audience: Audience,
    pages: Pages,
    manual: Manual,
    clock: fn() -> Timestamp,
}

/// Serves the pages for the cluster at `url`, forever. `clock` returns the wall time.
pub async fn serve(
    listener: TcpListener,
    client: Client,
    url: String,
    namespace: Option<String>,
    audience: Audience,
    manual: Manual,
    clock: fn() -> Timestamp,
) {
    let source = Arc::new(Source::new(client.clone(), namespace.as_deref()));
    let site = Arc::new(Site {
        source: source.clone(),
        url,
        audience,
        pages: Pages::new(Contents::new(client)),
        manual,
        clock,
    });
    let connect = || {
        let site = site.clone();
        move |request: Request| {
            let (site, (head, _)) = (site.clone(), request.into_parts());
            async move { Ok::<_, Infallible>(site.respond(&head).await) }
        }
    };
    let limits = Limits { connections: 256, ..Limits::default() };
    let refresh = async {
        loop {
            tokio::join!(biased; source.check(clock()), source.refresh_others());
            if let Audience::Team(readers) = &site.audience {
                readers.forget_absent();
            }
            tokio::time::sleep(REFRESH).await;
        }
    };
    let kinds: Vec<_> = super::kinds().collect();
    tokio::join!(biased; source.watch(&kinds), refresh, http_server::serve(listener, limits, connect, std::future::pending()));
}

fn response(status: StatusCode, content_type: &'static str, body: impl Into<String>) -> Response<String> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With `no-referrer`, browsers hide the origin of our own forms.
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

fn text(status: StatusCode, line: &str) -> Response<String> {
    response(status, "text/plain; charset=utf-8", format!("{line}\n"))
}

fn with(name: HeaderName, value: &str, mut response: Response<String>) -> Response<String> {
    response.headers_mut().extend(HeaderValue::from_str(value).map(|value| (name, value)));
    response
}

/// Returns whether a browser has sent a request for another site. Other clients send neither header.
fn is_cross_site(headers: &HeaderMap) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site != "same-origin";
    }
    headers.get(header::ORIGIN).is_some_and(|origin| {
        let host = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
        host.zip(headers.get(header::HOST)).is_none_or(|((_, host), own)| own != host)
    })
}

impl Site {
    async fn respond(&self, head: &Parts) -> Response<String> {
        let (path, now) = (head.uri.path(), (self.clock)());
        if path == "/healthz" && head.method == Method::GET {
            return text(StatusCode::OK, "ok");
        }
        let route = Route::of(path);
        let reader = match self.reader(head, &route).await {
            Ok(reader) => reader,
            Err(refusal) => return refusal,
        };
        let html = |page: &Page| {
            let document =
                parts::frame(page, &head.uri, reader.name.as_deref(), &reader.source.snapshot(), &self.url);
            response(page.status, "text/html; charset=utf-8", document)
        };
        match (&route, &head.method) {
            (Route::Action(..), &Method::POST) if is_cross_site(&head.headers) => {
                text(StatusCode::FORBIDDEN, "another site cannot start an action")
            }
            (Route::Action(name, verb), &Method::GET | &Method::POST)
                if reader.grade != Grade::SeesNoValues =>
            {
                match action::handle(&reader, self.pages.contents(), name, verb, head, now).await {
                    ActionResponse::Shown(page) => html(&page),
                    ActionResponse::Done => with(
                        header::LOCATION,
                        &parts::href("releases", name),
                        text(StatusCode::SEE_OTHER, "done"),
                    ),
                }
            }
            (Route::Activity, &Method::GET) => {
                html(&activity::page(&reader, &Filter::of(&head.uri), now).await)
            }
            (Route::Manual(name), &Method::GET) => html(&Page::of_manual((self.manual)("/docs", name))),
            (_, &Method::GET) => match path {
                "/style.css" => response(
                    StatusCode::OK,
                    "text/css; charset=utf-8",
                    [STYLE, include_str!("ui.css")].concat(),
                ),
                "/live.js" => {
                    response(StatusCode::OK, "text/javascript; charset=utf-8", include_str!("live.js"))
                }
                "/icon.svg" => response(StatusCode::OK, "image/svg+xml", include_str!("icon.svg")),
                _ => {
                    let checks = match &route {
                        Route::Release(name) => checks::recordable(&reader, name).await,
                        _ => BTreeSet::new(),
                    };
                    let rendered = self.pages.get(&reader.source, reader.grade, checks, &head.uri, now).await;
                    let is_known =
                        head.headers.get(header::IF_NONE_MATCH).is_some_and(|it| *it == rendered.tag);
                    let answer =
                        if is_known { text(StatusCode::NOT_MODIFIED, "") } else { html(&rendered.page) };
                    with(header::ETAG, &rendered.tag, answer)
                }
            },
            _ => with(header::ALLOW, "GET", text(StatusCode::METHOD_NOT_ALLOWED, "only GET is allowed here")),
        }
    }

    #[allow(clippy::result_large_err, reason = "a reader is no smaller")]
    async fn reader(&self, head: &Parts, route: &Route<'_>) -> Result<Reader, Response<String>> {
        let client = self.source.client().clone();
        let grade = match (&self.audience, route.release()) {
            (Audience::Team(readers), release) => {
                let found = match bearer_token(&head.headers) {
                    Some(token) => readers.identify(token, &self.source, release, self.clock).await,
                    None => Ok(None),
                };
                let found = found.map_err(|error| {
                    let why =
                        format!("the API server did not check the token: {}", describe(Problem::from(error)));
                    text(StatusCode::SERVICE_UNAVAILABLE, &why)
                })?;
                let why = "log in again, or send a valid token of this cluster in the header `Authorization: Bearer TOKEN`";
                return found.ok_or_else(|| {
                    with(header::WWW_AUTHENTICATE, "Bearer", text(StatusCode::UNAUTHORIZED, why))
                });
            }
            _ if !names_this_machine(&head.headers) => {
                let why = "use localhost or an IP address in the URL: other names could belong to a website";
                return Err(text(StatusCode::FORBIDDEN, why));
            }
            (Audience::Viewer, _) => Grade::SeesNoValues,
            (Audience::Operator, Some(release)) => readers::own_grade(&client, release).await,
            (Audience::Operator, None) => Grade::SeesValues,
        };
        Ok(Reader { name: None, source: self.source.clone(), client, grade })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_site_and_programs_may_start_an_action() {
        for (site, origin, expected) in [
            (None, None, false),
            (Some("same-origin"), Some("https://behind.a.proxy"), false),
            (Some("same-site"), Some("http://fleet:8084"), true),
            (Some("cross-site"), None, true),
            (None, Some("http://fleet:8084"), false),
            (None, Some("http://fleet:8085"), true),
            (None, Some("null"), true),
        ] {
            let headers = [("host", Some("fleet:8084")), ("sec-fetch-site", site), ("origin", origin)];
            let header = |(name, value): (_, Option<_>)| {
                Some((HeaderName::from_static(name), HeaderValue::from_static(value?)))
            };
            assert_eq!(
                is_cross_site(&headers.into_iter().filter_map(header).collect()),
                expected,
                "{site:?} {origin:?}"
            );
        }
    }
}
