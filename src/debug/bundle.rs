//! `/debug/bundle`: one text file for a bug report. It can be read before it is sent.

use std::fmt::Write as _;

use futures::future::{join_all, join4};
use metrics_exporter_prometheus::PrometheusHandle;
use solar_terminal::Terminal;
use tokio::time::timeout;

use super::actors::ActorsPage;
use super::compare::TIMEOUT;
use super::filter::{Filter, MAX_ROWS};
use super::overview::Overview;
use super::story::{Story, Subject};
use super::{Content, Debug, View, text};
use crate::adapters::cpu::Panicked;
use crate::adapters::kubernetes::Problem;
use crate::http::health::update_gauges;
use crate::runtime::threads::in_runtime;
use crate::telemetry::recent::RECENT_LINES;

/// The maximum number of objects whose stories are included.
const STORIES: usize = 20;

/// Returns all pages, the flags, the metrics and the last log lines.
pub async fn create(debug: &Debug) -> Result<String, Panicked> {
    let plain = Terminal::default();
    let collect = |view: &View<'_>| {
        if !view.is_locked {
            update_gauges(view.app);
        }
        let overview = Overview::new(view);
        let objects = overview.problems.iter().filter_map(|problem| problem.chain.first());
        let stories = objects.take(STORIES).filter_map(|link| {
            let subject = Subject::parse(&link.what.replacen(' ', "/", 1)).ok()?;
            Some((link.what.clone(), Story::new(view, &subject, true, &overview.parts).ok()?))
        });
        let stories: Vec<_> = stories.collect();
        let actors =
            ActorsPage::new(view, &Filter { top: Some(MAX_ROWS), ..Filter::default() }, "/debug/actors");
        (overview, stories, actors)
    };
    let (mut overview, mut stories, actors) = debug.compute(collect).await?;
    // All requests start at the same time, so that their time limits end together.
    let running = &debug.running;
    let client = running.app.api.client();
    let version = timeout(TIMEOUT, in_runtime(&running.runtime, client.apiserver_version()));
    let compared = join_all(stories.iter_mut().map(|(_, story)| story.compare(running)));
    let ((), _, version, rates) =
        join4(overview.compare(running), compared, version, debug.rates(TIMEOUT)).await;
    overview.rates = rates;
    let version = version.map_or(Err(Problem::TimedOut(TIMEOUT)), |version| version.map_err(Problem::from));
    let version = version.map_or_else(|problem| problem.to_string(), |version| version.git_version);
    let mut bundle = format!(
        "solar-controller {} debug bundle. It contains names, addresses and errors, but no Secrets, values or userdata.\n",
        env!("CARGO_PKG_VERSION")
    );
    // Writing to a String does not fail.
    let mut section = |title: &str, text: &str| {
        let _ = write!(bundle, "\n===== {title} =====\n\n{}\n", text.trim_end());
    };
    section("overview", &text::print(&overview.document(), plain));
    for (object, story) in &stories {
        section(object, &text::print(&story.document(), plain));
    }
    section("actors", &text::print(&actors.document(), plain));
    section("overview as JSON", &overview.json());
    section("version of the API server", &version);
    section("flags", &debug.flags);
    section("log", &RECENT_LINES.text());
    section("metrics", &debug.metrics.as_ref().map(PrometheusHandle::render).unwrap_or_default());
    Ok(solar_explain::escape::lines(&bundle))
}
