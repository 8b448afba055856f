//! `solar-controller wait`.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use solar_cluster::Connection;
use solar_pipeline::git::Checkout;
use solar_pipeline::record::{DEFAULT_SET, Set};
use solar_pipeline::wait::{self, Format, Report, Which};
use solar_rollout::version::ChartVersion;
use solar_terminal::{Terminal, duration, warn};
use tokio::time::Instant;

use crate::adapters::clock::Clock;
use crate::cli::args::connection::{ConnectArgs, namespace_name, release_name};

/// The shortest time between two lines about the progress of an object, on a terminal and in a log.
const SCREEN_INTERVAL: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(15);

/// Flags of `wait`.
#[derive(Debug, clap::Args)]
pub struct WaitArgs {
    /// Releases to follow instead of a commit, as NAMESPACE/NAME or NAME
    #[arg(value_name = "RELEASE", conflicts_with = "commit")]
    releases: Vec<String>,
    /// Commit whose changes to follow; by default HEAD of the checkout around the current folder
    #[arg(long, value_name = "REV")]
    commit: Option<String>,
    /// Wait until the named Releases have this version of their chart, as after a push. Otherwise the version before may be judged
    #[arg(long, value_name = "VERSION", requires = "releases", conflicts_with = "commit")]
    chart_version: Option<ChartVersion>,
    /// Name of the set
    #[arg(long, default_value = DEFAULT_SET, value_parser = Set::parse_name, value_name = "SET")]
    name: String,
    /// Namespace of the set's record, or of the Releases; by default that of the context
    #[arg(short, long, value_parser = namespace_name, value_name = "NAME")]
    namespace: Option<String>,
    /// Stop waiting after this time, with exit code 3; 0 judges once
    #[arg(long, default_value = "1h", value_parser = timeout, value_name = "DURATION")]
    timeout: Duration,
    /// Format of the result
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Parses a duration. Zero needs no unit.
pub(super) fn timeout(text: &str) -> Result<Duration, String> {
    if text == "0" { Ok(Duration::ZERO) } else { duration(text) }
}

impl WaitArgs {
    async fn which(&self, namespace: &str) -> Result<Which, String> {
        if !self.releases.is_empty() {
            let names = self.releases.iter().map(|it| release_name(it, self.namespace.as_deref(), namespace));
            let names = names.collect::<Result<_, _>>()?;
            return Ok(match self.chart_version.clone() {
                Some(version) => Which::Version(names, version),
                None => Which::Releases(names),
            });
        }
        let checkout = Checkout::around(Path::new("."));
        let revision = match (&self.commit, &checkout) {
            (None, Some(checkout)) => checkout.resolve("HEAD").await?,
            (commit, _) => commit.clone(),
        };
        Ok(revision.map_or(Which::Last, |revision| Which::Commit { revision, checkout }))
    }
}

/// Waits, and returns the exit code.
pub fn run(args: &WaitArgs) -> ExitCode {
    let done = args.connect.open().and_then(|connection| {
        let namespace = args.namespace.as_ref().unwrap_or(&connection.namespace).clone();
        let which = connection.runtime.block_on(args.which(&namespace))?;
        Ok(after_apply(
            &connection,
            &Set { namespace, name: args.name.clone() },
            which,
            args.timeout,
            args.output,
        ))
    });
    done.unwrap_or_else(|message| failed(&message, args.output))
}

/// Follows `which`, prints the result, and returns the exit code.
pub(super) fn after_apply(
    connection: &Connection,
    set: &Set,
    which: Which,
    timeout: Duration,
    output: Format,
) -> ExitCode {
    let interval = if Terminal::of_stdout().is_screen { SCREEN_INTERVAL } else { LOG_INTERVAL };
    let (mut shown, mut due) = (Vec::new(), Instant::now());
    // Progress is printed as additional lines, because redrawing the screen would erase the warnings of `apply`.
    let mut progress = |report: &Report| {
        let lines = report.progress();
        if lines != shown && Instant::now() >= due {
            lines.iter().filter(|it| !shown.contains(*it)).for_each(|it| warn(it));
            (shown, due) = (lines, Instant::now() + interval);
        }
    };
    let clock = || Clock::machine().wall();
    match connection.runtime.block_on(wait::follow(
        &connection.client,
        set,
        which,
        timeout,
        &clock,
        &mut progress,
    )) {
        Ok(report) => {
            Terminal::print(&report.render(output));
            ExitCode::from(report.exit_code())
        }
        Err(message) => failed(&message, output),
    }
}

fn failed(message: &str, output: Format) -> ExitCode {
    warn(&format!("error: {message}"));
    if let Some(text) = output.error(message) {
        Terminal::print(&text);
    }
    ExitCode::from(2)
}
