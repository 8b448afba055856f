//! The routes, and the headers that protect the pages.

use std::sync::Arc;

use http::request::Parts;
use http_server::{Limits, Method, Request, Response, StatusCode, header};
use kube::Client;
use solar_core::object::ObjectName;
use tokio::net::TcpListener;

use super::filter::Filter;
use super::parts::{self, Page};
use super::world::Source;
use super::{catalog, fleet, release, target};
use crate::cli::trace;
use crate::http::pages::{STYLE, names_this_machine};

/// Only this server's own files are loaded. Nothing inline runs, and no other page can embed these.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const TEXT: &str = "text/plain; charset=utf-8";
/// Without a change, a page is renewed after this many seconds, for its ages.
const RENEWAL: i64 = 5;

/// Serves the pages for the cluster at `url`, forever.
pub(in crate::cli) async fn serve(
    listener: TcpListener,
    client: Client,
    url: String,
    namespace: Option<String>,
) {
    let source = Arc::new(Source::new(client, url, namespace));
    let connect = || {
        let source = source.clone();
        move |request: Request| {
            let (source, (head, _)) = (source.clone(), request.into_parts());
            async move {
                let tag = tag(&source, head.uri.path());
                let (status, content_type, body) = respond(&source, &head, &tag).await;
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
    tokio::join!(biased; source.follow(), http_server::serve(listener, limits, connect, std::future::pending()));
}

/// Returns the segments of a path, and the object that it names.
fn split(path: &str) -> (Vec<&str>, Option<ObjectName>) {
    let segments: Vec<_> = path.split('/').filter(|it| !it.is_empty()).collect();
    let [_, namespace, name] = *segments else { return (segments, None) };
    (segments, Some(ObjectName::new(namespace, name)).filter(ObjectName::is_possible))
}

/// Returns a text that changes with the page at `path`.
fn tag(source: &Source, path: &str) -> String {
    let (world, (segments, name)) = (source.world(), split(path));
    // The page of a Target reads from the API server, so changes of other Targets must not renew it.
    let version =
        name.filter(|_| segments[0] == "targets").map_or(world.changes, |name| world.version_of(&name));
    format!("\"{version}-{}\"", source.clock.wall().as_second() / RENEWAL)
}

async fn respond(source: &Source, head: &Parts, tag: &str) -> (StatusCode, &'static str, String) {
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
        path => {
            let page = page(source, path, &Filter::parse(head.uri.query().unwrap_or_default())).await;
            (
                page.status,
                "text/html; charset=utf-8",
                parts::frame(&page, path, &source.world(), &source.url).into_string(),
            )
        }
    }
}

async fn page(source: &Source, path: &str, filter: &Filter) -> Page {
    let (segments, name) = split(path);
    let now = source.clock.wall();
    match (&*segments, name) {
        ([], _) => fleet::page(&source.world(), filter, now),
        (["catalog"], _) => catalog::page(&source.world(), filter),
        (["releases"], _) => release::list(&source.world(), filter),
        (["releases", ..], Some(name)) => release::page(&source.world(), &name, now),
        (["targets", ..], Some(name)) => {
            match Box::pin(trace::target_tree(&source.client, &name, &source.clock)).await {
                Ok(tree) => target::page(&source.world(), &name, &tree, now),
                Err(why) => Page::missing(&format!("Target {name}"), &why),
            }
        }
        _ => Page::missing("There is no such page", "Choose one at the top."),
    }
}
