//! Logs, metrics and traces.

pub mod metrics;
#[cfg(feature = "otlp")]
mod otlp;
pub(crate) mod recent;
mod span_fields;
pub mod traces;

use std::fmt;
use std::io::IsTerminal as _;

use solar_explain::escape;
use tracing::Level;
use tracing::field::Field;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::filter::{FilterExt as _, LevelFilter, filter_fn};
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::fmt::writer::MakeWriterExt as _;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

use self::traces::BoxedLayer;
use crate::adapters::traces::{AUDIT, TRACES_ONLY};

/// Disables kube's log lines about responses, whatever `SOLAR_LOG` says.
const KUBE_ANSWERS: &str = "kube_client::client=off";
/// The crates of this project. They log no secrets at any level.
const OURS: [&str; 6] =
    ["solar", "object_actors", "oci_registry", "oci_embedded", "kube_embedded", "http_server"];

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable lines.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Writes logs to standard error, at the levels in `SOLAR_LOG`, or else in `default`. Also exports traces, if the
/// environment has an endpoint for them.
pub fn init(default: &str) {
    init_with(default, LogFormat::Text);
}

/// Like [`init`], in `format`.
pub fn init_with(default: &str, format: LogFormat) {
    let filter = match std::env::var("SOLAR_LOG").ok().filter(|wanted| !wanted.is_empty()) {
        None => EnvFilter::new(default),
        Some(wanted) => EnvFilter::try_new(&wanted).unwrap_or_else(|error| {
            eprintln!("SOLAR_LOG is invalid and ignored: {error}");
            EnvFilter::new(default)
        }),
    };
    let traces = traces::layer();
    let problem = traces.as_ref().err().copied();
    // A vector, because an empty `Option` would make disabled log lines slower.
    let layers: Vec<_> = std::iter::once(log_layer(filter, format)).chain(traces.ok().flatten()).collect();
    // A second call in one process, as in tests, has no effect.
    let _ = tracing_subscriber::registry().with(layers).try_init();
    if let Some(problem) = problem {
        tracing::warn!(problem, "traces are not exported");
    }
}

/// Returns the layer that writes log lines.
fn log_layer(filter: EnvFilter, format: LogFormat) -> BoxedLayer {
    // If kube cannot parse a response, it logs all of it, and the response may contain a Secret.
    let filter = filter.add_directive(KUBE_ANSWERS.parse().unwrap_or_default());
    // Without the hint, every disabled line would be checked.
    let discreet =
        filter_fn(|line| may_be_logged(line.target(), *line.level())).with_max_level_hint(LevelFilter::TRACE);
    // One rollout would push all other lines out of a debug bundle.
    let recent = (|| &recent::RECENT_LINES).with_filter(|line| line.target() != AUDIT);
    let lines =
        tracing_subscriber::fmt::layer().log_internal_errors(true).with_writer(std::io::stderr.and(recent));
    let lines = match format {
        LogFormat::Text => lines
            .with_ansi(std::io::stderr().is_terminal())
            .fmt_fields(debug_fn(write_field).delimited(" "))
            .boxed(),
        LogFormat::Json => lines.json().flatten_event(true).fmt_fields(span_fields::SpanFields).boxed(),
    };
    lines.with_filter(filter.and(discreet)).boxed()
}

/// Writes a field of a log line, which may contain foreign text.
fn write_field(to: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = escape::line(&format!("{value:?}"));
    match field.name() {
        "message" => to.write_str(&value),
        name => write!(to, "{name}={value}"),
    }
}

/// Returns whether log lines of `target` contain no secrets at `level`. HTTP clients log whole URLs at `debug` and
/// `trace`, and the query of a redirect or token URL may contain a password.
fn may_be_logged(target: &str, level: Level) -> bool {
    target != TRACES_ONLY && (level <= Level::INFO || OURS.iter().any(|name| target.starts_with(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crates_of_this_project_log_details() {
        for (target, level, expected) in [
            ("solar_controller::actors", Level::TRACE, true),
            ("oci_registry", Level::DEBUG, true),
            ("reqwest::connect", Level::DEBUG, false),
            ("hyper_util::client", Level::TRACE, false),
            ("kube_client", Level::WARN, true),
            ("actix", Level::INFO, true),
            (TRACES_ONLY, Level::INFO, false),
        ] {
            assert_eq!(may_be_logged(target, level), expected, "{target} {level}");
        }
    }
}
