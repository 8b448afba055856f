//! The debug pages: what is stuck, on what, since when, and what to do.
//!
//! They read snapshots and send no messages, so that they also work if actors hang. Each page is one data structure. It is
//! serialised as JSON, or laid out as a `page::Document` and printed as text or HTML.
//!
//! | path | file |
//! | --- | --- |
//! | `/debug` | `overview`, with `problems`, `blockers` and `parts` |
//! | `/debug/actors` | `actors` |
//! | `/debug/actors/KIND/NAMESPACE/NAME` | `story`, with `waits` and `compare` |
//! | `/debug/bundle` | `bundle` |
//! | `/debug/docs/PAGE` | `docs` |

mod actors;
mod blockers;
mod bundle;
mod compare;
mod docs;
mod filter;
mod html;
mod overview;
mod page;
mod parts;
mod problems;
mod rates;
mod story;
mod text;
mod times;
mod waits;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::uri::PathAndQuery;
use http::{HeaderMap, Uri, header, request};
use http_server::StatusCode;
use metrics_exporter_prometheus::PrometheusHandle;
use serde::Serialize;
use solar_cluster::access::names_this_machine;
use solar_explain::{Object, Unwritten, escape};
use solar_terminal::Terminal;
use tokio::net::TcpListener;

use self::actors::ActorsPage;
use self::filter::{Filter, Format};
use self::overview::Overview;
use self::page::Document;
use self::parts::Parts;
use self::rates::Rate;
use self::story::{Story, Subject};
use self::times::Times;
use super::http::pages::{self, Page, Protection};
use crate::actors::root::Running;
use crate::actors::shared::app::App;
use crate::adapters::cpu::Panicked;
use crate::adapters::kubernetes::SharedCache;
use crate::manual;
use crate::runtime::threads::serve_apart;

/// The version of the JSON format. It increases when a field is removed or changes its meaning.
const VERSION: u32 = 1;

/// What the pages show.
#[derive(Clone)]
pub struct Debug {
    /// The controller.
    pub running: Running,
    /// The metrics, if they are recorded.
    pub metrics: Option<PrometheusHandle>,
    /// The flags of the process as text.
    pub flags: Arc<str>,
}

/// The controller as a page shows it.
struct View<'a> {
    running: &'a Running,
    app: &'a App,
    /// The cached objects. There are none if the cache is locked, so that the rest of the page can be shown.
    cache: &'a SharedCache,
    is_locked: bool,
    /// The statuses that the API server refuses.
    unwritten: BTreeMap<Object, Unwritten>,
    times: Times,
}

/// The data of a page.
trait Content: Serialize {
    /// Lays out the page for people.
    fn document(&self) -> Document;

    /// Returns the page for programs.
    fn json(&self) -> String {
        // The types of this module always serialize.
        escape::lines(&serde_json::to_string_pretty(self).unwrap_or_default()) + "\n"
    }
}

/// Like [`serve_debug`], in the form that [`Endpoints`](crate::http::endpoints::Endpoints) calls.
pub async fn serve_port(
    listener: TcpListener,
    protection: Protection,
    running: Running,
    metrics: Option<PrometheusHandle>,
    flags: Arc<str>,
) {
    serve_debug(listener, protection, Debug { running, metrics, flags }).await;
}

/// Serves the debug pages forever, to clients that `protection` allows. They have a thread of their own, because actors
/// that hang can block all others.
pub async fn serve_debug(listener: TcpListener, protection: Protection, debug: Debug) {
    let Ok(listener) = listener.into_std() else { return };
    let serve = async move || {
        // A listener belongs to the runtime in which it was created.
        let Ok(listener) = TcpListener::from_std(listener) else { return };
        serve_here(listener, protection, debug).await;
    };
    serve_apart("debug", serve).await;
}

async fn serve_here(listener: TcpListener, protection: Protection, debug: Debug) {
    let debug = Arc::new(debug);
    let is_open = protection.access.is_none();
    let page = move |request: request::Parts| {
        let debug = debug.clone();
        async move {
            if is_open && !names_this_machine(&request.headers) {
                let problem =
                    "use localhost or an IP address in the URL: other names could belong to a website";
                return Some(refuse(StatusCode::FORBIDDEN, problem));
            }
            debug.page(&request.uri, &request.headers).await
        }
    };
    pages::serve(listener, protection, page).await;
}

impl Debug {
    /// Returns the page for a request, or `None` if there is no such page.
    pub async fn page(&self, uri: &Uri, headers: &HeaderMap) -> Option<Page> {
        let filter = match Filter::parse(uri.query().unwrap_or_default()) {
            Ok(filter) => filter,
            Err(problem) => return Some(refuse(StatusCode::BAD_REQUEST, &problem)),
        };
        let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
        let format = filter.format.unwrap_or_else(|| Format::accepted(accept));
        let page = match uri.path().trim_end_matches('/') {
            "" | "/debug" => self.overview(&filter).await.map(|page| print(&page, format, uri)),
            "/debug/actors" => {
                let path = format!("/debug/actors?{}", uri.query().unwrap_or_default());
                let page = self.compute(move |view| ActorsPage::new(view, &filter, &path)).await;
                page.map(|page| print(&page, format, uri))
            }
            "/debug/bundle" => bundle::create(self).await.map(|bundle| Page::text(StatusCode::OK, bundle)),
            manual::html::PATH => Ok(docs::page("", format)?),
            path if path.starts_with(manual::html::PATH) => {
                Ok(docs::page(path[manual::html::PATH.len()..].strip_prefix('/')?, format)?)
            }
            path => match Subject::parse(path.strip_prefix("/debug/actors/")?) {
                Err(problem) => Ok(refuse(StatusCode::BAD_REQUEST, &problem)),
                Ok(subject) => self.story(subject, &filter).await.map(|story| match story {
                    Ok(story) => print(&story, format, uri),
                    Err(problem) => refuse(StatusCode::NOT_FOUND, &problem),
                }),
            },
        };
        Some(
            page.unwrap_or_else(|_| {
                refuse(StatusCode::INTERNAL_SERVER_ERROR, "the page could not be created")
            }),
        )
    }

    /// Runs `work` where it does not delay any actor.
    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce(&View<'_>) -> T + Send + 'static,
    ) -> Result<T, Panicked> {
        let running = self.running.clone();
        let is_locked = !running.app.cache.is_readable().await;
        let compute = move || {
            let (app, empty) = (&*running.app, SharedCache::default());
            let cache = if is_locked { &empty } else { &app.cache };
            work(&View {
                running: &running,
                app,
                cache,
                is_locked,
                unwritten: app.observed.unwritten(),
                times: Times::read(app.clock),
            })
        };
        self.running.app.cpu.run(compute).await
    }

    /// Measures the rates of all counters during `window`.
    async fn rates(&self, window: Duration) -> Option<Vec<Rate>> {
        let metrics = self.metrics.as_ref()?;
        let before = metrics.render();
        tokio::time::sleep(window).await;
        Some(rates::between(&before, &metrics.render(), window))
    }

    async fn overview(&self, filter: &Filter) -> Result<Overview, Panicked> {
        let rates = match filter.window {
            Some(window) => self.rates(window).await,
            None => None,
        };
        let mut page = self.compute(Overview::new).await?;
        page.rates = rates;
        if filter.compare {
            page.compare(&self.running).await;
        }
        Ok(page)
    }

    async fn story(&self, subject: Subject, filter: &Filter) -> Result<Result<Story, String>, Panicked> {
        let explain = filter.explain;
        let story =
            self.compute(move |view| Story::new(view, &subject, explain, &Parts::complete(view))).await?;
        let Ok(mut story) = story else { return Ok(story) };
        if filter.compare {
            story.compare(&self.running).await;
        }
        Ok(Ok(story))
    }
}

fn print(content: &impl Content, format: Format, uri: &Uri) -> Page {
    let (content_type, text) = match format {
        Format::Text | Format::Ansi => {
            let terminal = Terminal { has_colors: format == Format::Ansi, ..Terminal::default() };
            ("text/plain; charset=utf-8", text::print(&content.document(), terminal))
        }
        Format::Html => {
            let path = uri.path_and_query().map_or("/debug", PathAndQuery::as_str);
            ("text/html; charset=utf-8", html::print(&content.document(), path))
        }
        Format::Json => ("application/json", content.json()),
    };
    Page { status: StatusCode::OK, content_type, text }
}

fn refuse(status: StatusCode, problem: &str) -> Page {
    Page::text(status, escape::line(problem) + "\n")
}
