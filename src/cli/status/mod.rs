//! `solar-controller status`: how many Targets are ready, and why the others are not.

mod lease;
mod print;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use futures::StreamExt as _;
use futures::future::join_all;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};
use solar_api::Target;
use solar_core::object::ObjectName;
use solar_explain::escape;
use solar_explain::fleet::{Fleet, SampledCause, State, Summary, summary};
use tokio::time::{Instant, MissedTickBehavior, interval};

pub(super) use self::lease::read_lease;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{self, Problem};
use crate::cli::connect::{ConnectArgs, Connection, explain};
use crate::cli::{trace, unwritten, warn};
use crate::terminal::{Output, Terminal};

/// Targets per page.
const PAGE: u32 = 500;
/// How often the output may change with `--watch`.
const REDRAW: Duration = Duration::from_secs(1);
/// How often the Lease, events and causes are read with `--watch`.
const DETAILS_INTERVAL: Duration = Duration::from_secs(10);
/// The most groups whose cause is read.
const MAX_CAUSES: usize = 5;

/// Flags of `status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Only the Targets of this namespace; all by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// List all namespaces. By default, many namespaces without a problem become one line
    #[arg(long)]
    pub all: bool,
    /// Keep the output up to date, until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// The state of a Target, even if it cannot be parsed.
type Seen = kubernetes::Seen<Target, State>;

/// The state and the `resourceVersion` of each Target.
type Targets = BTreeMap<ObjectName, (State, Box<str>)>;

fn entry(target: &Seen) -> (ObjectName, (State, Box<str>)) {
    let state = target.cached.as_ref().map_or_else(|unreadable| State::from(&**unreadable), State::clone);
    (target.name(), (state, target.version().into()))
}

/// What the Targets do not say themselves.
#[derive(Default)]
struct Details {
    warning: Option<String>,
    unwritten: BTreeMap<solar_explain::Object, solar_explain::Unwritten>,
    causes: Vec<(ObjectName, SampledCause)>,
}

impl Details {
    async fn read(client: &Client, namespace: Option<&str>, targets: &Targets, clock: &Clock) -> Self {
        let (warning, unwritten) =
            tokio::join!(read_lease(client, clock), unwritten::read(client, namespace, clock));
        let details = Self { warning, unwritten, causes: Vec::new() };
        let examples = details.summary(targets, clock).examples(clock.wall()).into_iter().take(MAX_CAUSES);
        let causes = examples.map(|target| async move {
            let found = trace::explain_target(client, &target, clock)
                .await
                .filter(solar_explain::Explanation::is_broken)?;
            let cause = SampledCause {
                subject: found.subject(),
                reported_at: found.reported_at(),
                message: found.message,
                example: target.to_string(),
            };
            Some((target, cause))
        });
        Self { causes: join_all(causes).await.into_iter().flatten().collect(), ..details }
    }

    fn summary(&self, targets: &Targets, clock: &Clock) -> Summary {
        let fleet = targets.iter().map(|(name, (state, version))| {
            let refused = self.unwritten.get(&solar_explain::Object::new("Target", name));
            let refused = refused.filter(|refused| refused.resource_version == *version);
            (name.clone(), refused.map_or_else(|| state.clone(), State::unwritten))
        });
        let mut summary = Summary { warning: self.warning.clone(), ..summary(&fleet.collect::<Fleet>()) };
        // A Target may have recovered since its cause was read.
        let examples = summary.examples(clock.wall());
        for (_, cause) in self.causes.iter().filter(|(target, _)| examples.contains(target)) {
            if summary.causes.iter().all(|known| known.subject != cause.subject) {
                summary.causes.push(cause.clone());
            }
        }
        summary
    }
}

/// Prints the state of the fleet.
///
/// # Errors
/// Says why the Targets cannot be listed.
pub fn run(args: &StatusArgs) -> Result<(), String> {
    let Connection { runtime, client, url, .. } = args.connect.open()?;
    let text = runtime.block_on(show(args, &client, &url, &Clock::machine()))?;
    Terminal::print(text.trim_end());
    Ok(())
}

/// Returns the output. With `--watch` it is printed again and again instead. `url` is the address of the API server.
pub async fn show(args: &StatusArgs, client: &Client, url: &str, clock: &Clock) -> Result<String, String> {
    let api: Api<Seen> = match &args.namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let show = |summary: &Summary, terminal| match args.output {
        Output::Text => print::text(summary, terminal, clock.wall(), args.all),
        // All values are text and numbers.
        Output::Json => escape::lines(&serde_json::to_string_pretty(summary).unwrap_or_default()),
    };
    let mut events = pin!(watcher::watcher(api, watcher::Config::default().page_size(PAGE)));
    let (mut targets, mut listed) = (Targets::new(), Targets::new());
    // The details with their time, once the Targets are listed.
    let mut details: Option<(Details, Instant)> = None;
    let read_details =
        async |targets: &Targets| Details::read(client, args.namespace.as_deref(), targets, clock).await;
    let mut shown = None;
    let mut redraw = interval(REDRAW);
    redraw.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let event = tokio::select! {
            biased;
            _ = redraw.tick(), if details.is_some() => {
                let Some((details, read)) = &mut details else { continue };
                if read.elapsed() >= DETAILS_INTERVAL {
                    (*details, *read) = (read_details(&targets).await, Instant::now());
                }
                // The window may have a new size. Ages change all the time, which only matters on a screen.
                let (summary, terminal) = (details.summary(&targets, clock), Terminal::of_stdout());
                let is_news = terminal.is_screen || shown.as_ref() != Some(&summary);
                if is_news && terminal.replace(&show(&summary, terminal)).is_err() {
                    // The reader has closed the pipe.
                    return Ok(String::new());
                }
                shown = Some(summary);
                continue;
            }
            event = events.next() => event,
        };
        match event {
            Some(Ok(Event::Init)) => listed.clear(),
            Some(Ok(Event::InitApply(target))) => listed.extend([entry(&target)]),
            Some(Ok(Event::InitDone)) => {
                targets = std::mem::take(&mut listed);
                let read = read_details(&targets).await;
                if !args.watch {
                    return Ok(show(&read.summary(&targets, clock), Terminal::of_stdout()));
                }
                details = Some((read, Instant::now()));
            }
            Some(Ok(Event::Apply(target))) => targets.extend([entry(&target)]),
            Some(Ok(Event::Delete(target))) => drop(targets.remove(&target.name())),
            Some(Err(error)) if details.is_some() => {
                warn(&format!("the connection was interrupted: {error}"));
                tokio::time::sleep(REDRAW).await;
            }
            Some(Err(error)) => return Err(refused(error, args, url)),
            None => return Err("the watch ended unexpectedly".to_owned()),
        }
    }
}

/// Returns why a list or a watch has failed.
pub(super) fn problem(error: watcher::Error) -> Problem {
    match error {
        // Without the CRD, the response is plain text.
        watcher::Error::InitialListFailed(kube::Error::Api(status)) if status.code == 404 => {
            Problem::NotFound
        }
        watcher::Error::InitialListFailed(error)
        | watcher::Error::WatchStartFailed(error)
        | watcher::Error::WatchFailed(error) => Problem::from(error),
        error => Problem::Unreachable(error.to_string()),
    }
}

fn refused(error: watcher::Error, args: &StatusArgs, url: &str) -> String {
    match problem(error) {
        Problem::NotFound => format!(
            "the definition of Targets is not installed in the cluster {url}: install it, or correct --context"
        ),
        Problem::Forbidden(why) if args.namespace.is_none() => {
            format!("you may not list the Targets of all namespaces: {why}; choose one with --namespace")
        }
        problem => explain("Targets", url, &problem),
    }
}
