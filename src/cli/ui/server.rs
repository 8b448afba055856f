//! The routes, and the headers that protect the pages.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use http::request::Parts;
use http_server::{Limits, Method, Request, Response, StatusCode, header};
use jiff::Timestamp;
use kube::Client;
use solar_core::object::ObjectName;
use solar_core::table::IndexKey;
use solar_explain::{Object, Snapshot};
use solar_fleet::Source;
use tokio::net::TcpListener;

use super::filter::Filter;
use super::parts::{self, Page};
use super::{catalog, fleet, release, target};
use crate::adapters::clock::Clock;
use crate::http::pages::{STYLE, names_this_machine};

/// Only this server's own files are loaded. Nothing inline runs, and no other page can embed these.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const TEXT: &str = "text/plain; charset=utf-8";
/// Without a change, a page is renewed after this many seconds, for its ages.
const RENEWAL: i64 = 5;
/// How often the objects that are not watched are read.
const REFRESH: Duration = Duration::from_secs(10);

/// Serves the pages for the cluster at `url`, forever.
pub(in crate::cli) async fn serve(
    listener: TcpListener,
    client: Client,
    url: String,
    namespace: Option<String>,
) {
    let (source, url) = (Arc::new(Source::new(client, namespace.as_deref())), Arc::<str>::from(url));
    let connect = || {
        let (source, url) = (source.clone(), url.clone());
        move |request: Request| {
            let (source, url, (head, _)) = (source.clone(), url.clone(), request.into_parts());
            async move {
                let tag = tag(&source.snapshot(), head.uri.path());
                let (status, content_type, body) = respond(&source, &url, &head, &tag).await;
                Response::builder()
                    .status(status)
                    .header(header::CONTENT_TYPE, content_type)
                    .header(header::ETAG, tag)
                    .header(header::ALLOW, "GET")
                    .header(header::CONTENT_SECURITY_POLICY, POLICY)
                    .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
                    .header(header::REFERRER_POLICY, "no-referrer")
                    .header(header::CACHE_CONTROL, "no-store")
                    .body(body)
            }
        }
    };
    let limits = Limits { connections: 64, ..Limits::default() };
    let refresh = async {
        loop {
            tokio::join!(biased; source.check(Clock::machine().wall()), source.refresh_others());
            tokio::time::sleep(REFRESH).await;
        }
    };
    let kinds: Vec<_> = super::kinds().collect();
    tokio::join!(biased; source.watch(&kinds), refresh, http_server::serve(listener, limits, connect, std::future::pending()));
}

/// Returns the segments of a path, and the object that it names.
fn split(path: &str) -> (Vec<&str>, Option<ObjectName>) {
    let segments: Vec<_> = path.split('/').filter(|it| !it.is_empty()).collect();
    let [_, namespace, name] = *segments else { return (segments, None) };
    (segments, Some(ObjectName::new(namespace, name)).filter(ObjectName::is_possible))
}

/// Returns a text that changes with the page at `path`.
fn tag(snapshot: &Snapshot, path: &str) -> String {
    let (segments, name) = split(path);
    // The page of a Target reads from the API server, so changes of other Targets must not renew it.
    let version = name
        .filter(|_| segments[0] == "targets")
        .map_or(snapshot.changes, |name| version_of(snapshot, &name));
    format!("\"{version}-{}\"", Clock::machine().wall().as_second() / RENEWAL)
}

/// Returns a number that changes with a Target, its report, its bindings and their Releases.
fn version_of(snapshot: &Snapshot, target: &ObjectName) -> u64 {
    let (cache, mut hasher) = (&snapshot.cache, DefaultHasher::new());
    cache.targets.get(target).map(|it| &it.meta.resource_version).hash(&mut hasher);
    cache.reports.get(target).map(|it| &it.meta.resource_version).hash(&mut hasher);
    for binding in cache.release_bindings.by(&IndexKey::Target(target.clone())) {
        binding.meta.resource_version.hash(&mut hasher);
        cache.releases.get(&binding.release).map(|it| &it.meta.resource_version).hash(&mut hasher);
    }
    hasher.finish()
}

async fn respond(source: &Source, url: &str, head: &Parts, tag: &str) -> (StatusCode, &'static str, String) {
    if !names_this_machine(&head.headers) {
        return (
            StatusCode::FORBIDDEN,
            TEXT,
            "use localhost or an IP address in the URL: other names could belong to a website\n".to_owned(),
        );
    }
    if head.method != Method::GET {
        return (StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET is allowed here\n".to_owned());
    }
    match head.uri.path() {
        "/style.css" => (StatusCode::OK, "text/css; charset=utf-8", [STYLE, include_str!("ui.css")].concat()),
        "/live.js" => (StatusCode::OK, "text/javascript; charset=utf-8", include_str!("live.js").to_owned()),
        "/icon.svg" => (StatusCode::OK, "image/svg+xml", include_str!("icon.svg").to_owned()),
        _ if head.headers.get(header::IF_NONE_MATCH).is_some_and(|it| it == tag) => {
            (StatusCode::NOT_MODIFIED, TEXT, String::new())
        }
        _ => {
            let (status, html) = document(source, url, &head.uri, Clock::machine().wall()).await;
            (status, "text/html; charset=utf-8", html)
        }
    }
}

/// Returns the status and the HTML of the page at `uri`. `url` is the address of the API server.
pub async fn document(source: &Source, url: &str, uri: &Uri, now: Timestamp) -> (StatusCode, String) {
    let filter = Filter::parse(uri.path(), uri.query().unwrap_or_default());
    let page = page(source, uri.path(), &filter, now).await;
    (page.status, parts::frame(&page, uri.path(), &filter, &source.snapshot(), url).into_string())
}

async fn page(source: &Source, path: &str, filter: &Filter, now: Timestamp) -> Page {
    let (segments, name) = split(path);
    match (&*segments, name) {
        ([], _) => fleet::page(&source.snapshot(), filter, now),
        (["catalog"], _) => catalog::page(&source.snapshot(), filter),
        (["releases"], _) => release::list(&source.snapshot(), filter, now),
        (["releases", ..], Some(name)) => release::page(&source.snapshot(), &name, now),
        (["targets", ..], Some(name)) => {
            match source.fetch(|snapshot| snapshot.tree(&Object::new("Target", &name), true)).await {
                Ok(tree) => target::page(&source.snapshot(), &name, &tree, now),
                Err(why) => Page::missing(&format!("Target {name}"), &why),
            }
        }
        _ => Page::missing("There is no such page", "Choose one at the top."),
    }
}
