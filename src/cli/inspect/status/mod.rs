//! `solar-controller status`: the state of each Release, and what needs attention, the worst first.

mod commits;
mod findings;
mod print;
mod releases;
#[cfg(test)]
mod tests;
mod workloads;

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use kube::Client;
use serde::Serialize;
use solar_cluster::{Connection, unreachable};
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant;
use solar_core::release::ReleaseState;
use solar_core::target_report::trust;
use solar_explain::fleet::{self, SampledCause, Summary};
use solar_explain::phase::Phase;
use solar_explain::triage::{self, FleetFinding};
use solar_explain::{Explanation, Gap, OBSTACLES, Object, Snapshot, advice, escape};
use solar_fleet::Source;
use solar_terminal::{Output, Terminal};

use self::commits::Committed;
use self::releases::Line;
use crate::adapters::clock::Clock;
use crate::cli::args::connection::{self, ConnectArgs};

/// How often the output may change with `--watch`.
const REDRAW: Duration = Duration::from_secs(1);
/// With `--watch`, the causes are read again after this many redraws.
const REDRAWS: usize = 10;
/// The most groups of Targets whose cause is read.
const MAX_EXAMPLES: usize = 20;
/// The same for groups with an outage or a hold, which have a finding without that.
const MAX_KNOWN_EXAMPLES: usize = 5;
/// The kinds that are listed besides the [`OBSTACLES`].
const KINDS: [&str; 4] = ["Target", "TargetReport", "ComponentVersion", "ReferenceGrant"];

/// The kind that has the commits. No finding depends on it.
const REVISIONS: &str = "ReleaseRevision";

/// The output of `-o json`.
#[derive(Serialize)]
struct Json<'a> {
    #[serde(flatten)]
    summary: &'a Summary,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    commits: &'a [Committed],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    releases: &'a [Line],
}

/// Flags of `status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// A Release, to list its clusters, or a Target, to list its Releases: NAMESPACE/NAME, or NAME if that is unique
    #[arg(value_name = "NAME", conflicts_with_all = ["watch", "check"])]
    pub object: Option<String>,
    /// Only the objects of this namespace; all by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// List all Releases and findings. By default, at most ten findings of each severity are shown, and a long list of
    /// current Releases becomes one line
    #[arg(long)]
    pub all: bool,
    /// Keep the output up to date, until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
    /// Exit with 1 if a Target has failed or stopped reporting, if the output has a `Cause:` or a warning, or if there is no Target
    #[arg(long, conflicts_with = "watch")]
    pub check: bool,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Prints the state of the fleet, and returns the exit code.
///
/// # Errors
/// Says why the Targets cannot be listed.
pub fn run(args: &StatusArgs) -> Result<ExitCode, String> {
    let Connection { runtime, client, url, .. } = args.connect.open()?;
    let (text, summary) = runtime.block_on(read(args, &client, &url, &Clock::machine()))?;
    Terminal::print(text.trim_end());
    Ok(if args.check && needs_attention(&summary) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Returns whether `--check` fails. Updates, and changes that wait on purpose, do not count. No Target at all is no good news.
fn needs_attention(summary: &Summary) -> bool {
    summary.targets == 0 && summary.elsewhere.is_empty()
        || summary.elsewhere.iter().any(|it| it.state == ReleaseState::Failing.as_str())
        || summary.failed > 0
        || summary.silent > 0
        || summary.findings.iter().any(|it| it.needs_attention)
        || summary.warning.is_some()
}

/// Returns the output. With `--watch` it is printed again and again instead. `url` is the address of the API server.
pub async fn show(args: &StatusArgs, client: &Client, url: &str, clock: &Clock) -> Result<String, String> {
    read(args, client, url, clock).await.map(|(text, _)| text)
}

/// Like [`show`], and also returns the summary behind the output.
async fn read(
    args: &StatusArgs,
    client: &Client,
    url: &str,
    clock: &Clock,
) -> Result<(String, Summary), String> {
    let namespace = args.namespace.as_deref().filter(|name| !name.is_empty());
    namespace.map(connection::namespace_name).transpose().map_err(|why| format!("--namespace: {why}"))?;
    if let Some(name) = &args.object {
        let text = workloads::show(name, namespace, args.output, (client, url), clock.wall()).await?;
        return Ok((text, Summary::default()));
    }
    let source = Source::new(client.clone(), namespace);
    // The tasks and artifacts are many, so they are only read for the Targets that are explained.
    let kinds = [&KINDS[..], &OBSTACLES, &[REVISIONS]].concat();
    let lines = || (releases::all(&source.snapshot(), clock.wall()), commits::all(&source.snapshot()));
    let show =
        |summary: &Summary, (releases, commits): &(Vec<Line>, Vec<Committed>), terminal| match args.output {
            Output::Text => print::text(summary, releases, terminal, clock.wall(), args.all),
            // All values are text and numbers.
            Output::Json => escape::lines(
                &serde_json::to_string_pretty(&Json { summary, commits, releases }).unwrap_or_default(),
            ),
        };
    let has_targets = || {
        let snapshot = source.snapshot();
        match (snapshot.listing("Target"), snapshot.listing("Release")) {
            // A team may only have Releases.
            (Some(Err(Gap::Forbidden(_))), Some(Ok(()))) if namespace.is_some() => Ok(()),
            (Some(Err(gap)), _) => Err(refused(gap, "Target", namespace, url)),
            _ => Ok(()),
        }
    };
    if !args.watch {
        source.list(&kinds, |_, _| ()).await;
        has_targets()?;
        let examples = explain_examples(&source, clock.wall()).await;
        let summary = summary(&source.snapshot(), &examples, clock.wall());
        return Ok((show(&summary, &lines(), Terminal::of_stdout()), summary));
    }
    let redraw = async {
        while kinds.iter().any(|kind| source.snapshot().listing(kind).is_none()) {
            tokio::time::sleep(REDRAW / 20).await;
        }
        has_targets()?;
        let mut shown = None;
        loop {
            let examples = explain_examples(&source, clock.wall()).await;
            for _ in 0..REDRAWS {
                let mut summary = summary(&source.snapshot(), &examples, clock.wall());
                summary.warning = has_targets().err().or(summary.warning);
                // The window may have a new size. Ages change all the time, which only matters on a screen.
                let terminal = Terminal::of_stdout();
                let lines = lines();
                let is_news = terminal.is_screen
                    || shown.as_ref().is_none_or(|(old, earlier)| (old, earlier) != (&summary, &lines));
                if is_news && terminal.replace(&show(&summary, &lines, terminal)).is_err() {
                    // The reader has closed the pipe.
                    return Ok((String::new(), summary));
                }
                shown = Some((summary, lines));
                tokio::time::sleep(REDRAW).await;
            }
        }
    };
    tokio::select! {
        biased;
        ended = redraw => ended,
        () = source.watch(&kinds) => Err("the watch ended unexpectedly".to_owned()),
    }
}

/// Reads what the listed objects do not say, and explains one Target of each of the most urgent groups.
async fn explain_examples(source: &Source, now: Timestamp) -> Vec<Explanation> {
    source.check(now).await;
    let examples = counts(&source.snapshot()).examples(now);
    let (examples, _) = to_examine(&source.snapshot(), &examples);
    // Explaining the obstacles notes which objects of other namespaces are needed.
    source.snapshot().obstacles();
    source.refresh_others().await;
    let explain = |snapshot: &Snapshot| {
        let trees = examples.iter().map(|name| snapshot.tree(&Object::new("Target", name), false));
        trees.filter_map(|tree| tree.ok()?.explanation).filter(Explanation::is_broken).collect()
    };
    source.fetch(explain).await
}

/// Returns the `examples` whose cause is read, and the number of examples that get no finding.
fn to_examine(snapshot: &Snapshot, examples: &[ObjectName]) -> (Vec<ObjectName>, usize) {
    let is_known = |name: &&ObjectName| {
        snapshot.only_holds(name) || snapshot.states.get(name).is_some_and(fleet::State::is_outage)
    };
    let (known, unknown): (Vec<_>, Vec<_>) = examples.iter().partition(is_known);
    let chosen: Vec<_> =
        unknown.iter().take(MAX_EXAMPLES).chain(known.iter().take(MAX_KNOWN_EXAMPLES)).collect();
    let chosen = examples.iter().filter(|it| chosen.contains(&it)).cloned().collect();
    (chosen, unknown.len().saturating_sub(MAX_EXAMPLES))
}

/// Returns a warning for each reason why there may be further findings.
fn omissions(snapshot: &Snapshot, examples: &[ObjectName]) -> Vec<FleetFinding> {
    let more = Some(to_examine(snapshot, examples).1).filter(|it| *it > 0);
    let more = more.map(|it| {
        format!("the causes of {it} more groups of Targets were not read: choose one with --namespace")
    });
    let failed = KINDS.iter().chain(&OBSTACLES).filter_map(|kind| match snapshot.listing(kind)? {
        Err(gap @ (Gap::Unreachable(_) | Gap::Other(_))) => {
            Some(format!("the kind {kind} is not checked: {}", gap.describe(kind)))
        }
        _ => None,
    });
    more.into_iter().chain(failed).map(FleetFinding::incomplete).collect()
}

/// Returns the numbers and the groups of the Targets.
fn counts(snapshot: &Snapshot) -> Summary {
    fleet::summary(&snapshot.targets().map(|(name, state)| (name.clone(), state.into_owned())).collect())
}

/// Returns the state of the fleet with all causes. `explained` are Targets that may have recovered since.
fn summary(snapshot: &Snapshot, explained: &[Explanation], now: Timestamp) -> Summary {
    let mut summary = Summary { warning: snapshot.warning.clone(), ..counts(snapshot) };
    let installed =
        snapshot.targets().filter(|(_, state)| state.phase == Phase::Ready && !state.is_unconfirmed());
    summary.without_health = installed.filter(|(name, _)| snapshot.lacks_health(name)).count();
    (summary.without_pods, summary.drifted) =
        (Some(snapshot.without_pods()).filter(|it| *it > 0), snapshot.drifted());
    summary.partly_checked = snapshot.unchecked();
    let examples = summary.examples(now);
    let current: Vec<_> =
        explained.iter().filter(|it| examples.contains(&it.path[0].object.name)).cloned().collect();
    summary.findings = snapshot
        .notices
        .iter()
        .map(FleetFinding::from)
        .chain(triage::findings(snapshot, &current, true, now))
        .chain(omissions(snapshot, &examples))
        .collect();
    summary.findings.sort_by_key(|it| it.severity);
    // Only JSON has the following lists. These come first, because a wrong clock or an outdated CRD may be behind the other causes.
    for notice in &snapshot.notices {
        let (subject, message) = (notice.subject.clone(), notice.message.clone());
        summary.advice.insert(subject.clone(), notice.advice.clone());
        summary.causes.push(SampledCause { subject, message, example: String::new(), reported_at: None });
    }
    for explanation in current.iter().chain(&snapshot.obstacles()) {
        summary.add(explanation, advice::in_cache(&snapshot.cache, explanation));
    }
    let gap = |kind| Some((kind, snapshot.listing(kind)?.as_ref().err()?.describe(kind)));
    (summary.held, summary.unmatched) =
        (solar_explain::releases::held(&snapshot.cache), solar_explain::releases::unmatched(&snapshot.cache));
    (summary.grants, summary.elsewhere) =
        (reference_grant::warnings(&snapshot.cache), solar_explain::releases::elsewhere(snapshot));
    (summary.unverified, summary.behind) =
        (trust::warnings(&snapshot.cache), solar_explain::releases::behind(&snapshot.cache));
    Summary { unchecked: OBSTACLES.into_iter().chain(KINDS).filter_map(gap).collect(), ..summary }
}

fn refused(gap: &Gap, kind: &str, namespace: Option<&str>, url: &str) -> String {
    match gap {
        Gap::Undefined => format!(
            "the definition of {kind}s is not installed in the cluster {url}: install it, or correct --context"
        ),
        Gap::Forbidden(why) if namespace.is_none() => {
            format!("you may not list the {kind}s of all namespaces: {why}; choose one with --namespace")
        }
        Gap::Unreachable(why) => unreachable(url, why),
        gap => format!("cannot read {kind}s: {}", gap.describe(kind)),
    }
}
