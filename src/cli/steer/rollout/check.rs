//! `rollout check`: records a result as a RolloutCheck. The user gives it, or a test finds it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use jiff::Timestamp;
use kube::Client;
use solar_api::{CheckReference, CheckResult, Release, RolloutCheckSpec};
use solar_core::naming::object::ObjectName;
use solar_core::rollout;
use solar_explain::escape;
use solar_fleet::Authors;
use solar_rollout::Subject;
use solar_rollout::check::results::{attempt, effect, known, record, refusal, spec};
use solar_rollout::check::{Access, Bounds, CheckEnding, Job, Program, Prometheus, Test};
use solar_rollout::commits::is_commit;
use solar_rollout::version::ChartVersion;
use solar_terminal::signals::Signals;
use solar_terminal::{duration, warn};

use super::ReleaseArgs;
use crate::adapters::clock::Clock;
use crate::cli::args::connection;

/// The sources of a result besides Prometheus.
const WITHOUT_QUERY: [&str; 3] = ["pass", "fail", "command"];

/// Flags of `rollout check`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("result").required(true).args(["pass", "fail", "prometheus", "command"])))]
pub struct CheckArgs {
    /// Which Release.
    #[command(flatten)]
    pub release: ReleaseArgs,
    /// Name of the check
    #[arg(value_name = "NAME")]
    pub name: String,
    /// The revision that was tested or reviewed, or its commit. A command or a query tests the open one by default
    #[arg(long, value_name = "REVISION", required_unless_present_any = ["prometheus", "command"])]
    pub revision: Option<String>,
    /// Before the test, wait until the Release has this version of its chart, as after a push. Otherwise the version before may be judged
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["pass", "fail"])]
    pub chart_version: Option<ChartVersion>,
    /// Record that the revision has passed the check
    #[arg(long)]
    pub pass: bool,
    /// Record that the revision has failed the check, which stalls its rollout
    #[arg(long)]
    pub fail: bool,
    /// The stage that needs the check, if several do
    #[arg(long, value_name = "NAME")]
    pub stage: Option<String>,
    /// For a check that a ReferenceGrant requires: the hash that `rollout status` prints after --scope. Nothing is recorded if the
    /// stages have been edited since
    #[arg(long, value_name = "HASH")]
    pub scope: Option<String>,
    /// Namespace in which to record the RolloutCheck. Only needed if several namespaces require a check with this name
    #[arg(long, value_parser = connection::namespace_name, value_name = "NAME")]
    pub check_namespace: Option<String>,
    /// What was found, in at most 1024 characters
    #[arg(short, long, value_name = "TEXT")]
    pub message: Option<String>,
    /// The address of a page with details
    #[arg(long, value_name = "URL")]
    pub link: Option<String>,
    /// Wait until the check is due, and send --query to this Prometheus
    #[arg(long, value_name = "URL", requires = "query")]
    pub prometheus: Option<String>,
    /// An expression whose samples --below and --above judge. Without these, all must be 1, and 0 fails. NaN or no sample is tried again
    #[arg(long, value_name = "EXPR", conflicts_with_all = WITHOUT_QUERY)]
    pub query: Option<String>,
    /// Fail unless each sample of --query is less than this
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, conflicts_with_all = WITHOUT_QUERY)]
    pub below: Option<f64>,
    /// Fail unless each sample of --query is greater than this
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, conflicts_with_all = WITHOUT_QUERY)]
    pub above: Option<f64>,
    /// A header for Prometheus, such as 'X-Scope-OrgID: shop'; can be repeated. Other processes can read it, so put a secret into a file
    #[arg(long, value_name = "HEADER", conflicts_with_all = WITHOUT_QUERY)]
    pub prometheus_header: Vec<String>,
    /// File with headers for Prometheus, one in each line
    #[arg(long, value_name = "FILE", conflicts_with_all = WITHOUT_QUERY)]
    pub prometheus_header_file: Option<PathBuf>,
    /// File with a bearer token for Prometheus
    #[arg(long, value_name = "FILE", conflicts_with_all = WITHOUT_QUERY)]
    pub prometheus_token_file: Option<PathBuf>,
    /// File with further CA certificates for Prometheus, as PEM
    #[arg(long, value_name = "FILE", conflicts_with_all = WITHOUT_QUERY)]
    pub prometheus_ca_file: Option<PathBuf>,
    /// How long the wait and the test may take together. Then nothing is recorded, and the exit code is 3
    #[arg(long, default_value = "1h", value_parser = duration, value_name = "DURATION", conflicts_with_all = ["pass", "fail"])]
    pub timeout: Duration,
    /// After `--`: wait until the check is due, and run this command. Its exit code is the result
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

impl CheckArgs {
    fn test(&self) -> Result<Option<Test>, String> {
        if let Some((url, query)) = self.prometheus.as_ref().zip(self.query.as_ref()) {
            let access = Access {
                token_file: self.prometheus_token_file.clone(),
                ca_file: self.prometheus_ca_file.clone(),
                headers: self.prometheus_header.clone(),
                header_file: self.prometheus_header_file.clone(),
            };
            let bounds = Bounds { below: self.below, above: self.above };
            return Ok(Some(Test::Prometheus(Box::new(Prometheus::new(url, query, bounds, access)?))));
        }
        Ok(self
            .command
            .split_first()
            .map(|(program, rest)| Test::Program(Box::new(Program::new(program, rest)))))
    }
}

/// Returns the one among the `known` checks that is `wanted`. An empty stage, namespace or scope stands for any.
fn choose(known: &BTreeSet<&CheckReference>, wanted: &CheckReference) -> Result<CheckReference, String> {
    let fits = |wanted: &String, found: &String| wanted.is_empty() || wanted == found;
    let describe = |it: &&CheckReference| {
        let scope = if it.scope.is_empty() { String::new() } else { format!(" --scope {}", it.scope) };
        format!(
            "{} --revision {} --stage {} --check-namespace {}{scope}",
            it.name, it.revision, it.stage, it.namespace
        )
    };
    let matching = known.iter().copied().filter(|it| {
        (&it.name, &it.revision) == (&wanted.name, &wanted.revision)
            && fits(&wanted.stage, &it.stage)
            && fits(&wanted.namespace, &it.namespace)
            // Only the checks of grants have a scope.
            && (wanted.scope.is_empty() || !it.scope.is_empty())
    });
    match &matching.collect::<Vec<_>>()[..] {
        [only] if fits(&wanted.scope, &only.scope) => Ok((*only).clone()),
        [only] => Err(format!(
            "the stages were edited, so stage {} may have other Targets now: review it again, and run `rollout status` \
             for the new command",
            only.stage
        )),
        [] if known.is_empty() => Err("it asks for no check now".to_owned()),
        [] => Err(format!("it only asks for: {}", known.iter().map(describe).collect::<Vec<_>>().join("; "))),
        several => {
            Err(format!("choose one of: {}", several.iter().map(describe).collect::<Vec<_>>().join("; ")))
        }
    }
}

/// Returns whether the status of `release` describes an earlier spec.
fn is_edited(release: &Release) -> bool {
    release.status.as_ref().and_then(|it| it.observed_generation) < release.metadata.generation
}

/// Returns whether `revision` is withdrawn, and the controller has yet to handle the request that ends that.
fn is_being_resumed(release: &Release, revision: &str) -> bool {
    let both = rollout::CachedRollout::of(release).and_then(|it| it.request.zip(it.state));
    both.is_some_and(|(request, state)| {
        request.action == rollout::Action::Resume
            && state.last_request != Some(request.id)
            && rollout::withdrawal(&state, revision).is_some()
    })
}

/// Returns whether the revision of `wanted` has become stable without that check, because it has not changed its stage.
fn is_spared(release: &Release, wanted: &CheckReference) -> bool {
    let Some(status) = &release.status else { return false };
    let is_its_stage = |name: &str| wanted.stage.is_empty() || wanted.stage == name;
    let mut stages = release.spec.rollout.iter().flat_map(|it| &it.stages);
    status.rollout.as_ref().is_some_and(|it| it.stable == wanted.revision)
        && stages.any(|it| is_its_stage(&it.name) && it.checks.contains(&wanted.name))
        && !known(status)
            .iter()
            .any(|it| (&it.name, &it.revision) == (&wanted.name, &wanted.revision) && is_its_stage(&it.stage))
}

/// Returns the answer and the exit code.
pub(super) async fn run(args: &CheckArgs, client: &Client, clock: &Clock) -> Result<(String, u8), String> {
    let release = args.release.name(client.default_namespace())?;
    let revision = match args.revision.as_deref().unwrap_or_default() {
        commit if is_commit(commit) => revision_of(client, &release, commit).await?,
        id => id.to_owned(),
    };
    let wanted = CheckReference {
        revision,
        stage: args.stage.clone().unwrap_or_default(),
        namespace: args.check_namespace.clone().unwrap_or_default(),
        name: args.name.clone(),
        scope: args.scope.clone().unwrap_or_default(),
    };
    let Some(test) = args.test()? else {
        return Ok((record_given(args, client, release, wanted, clock.wall()).await?, 0));
    };
    let signals = Signals::listen().map_err(|error| format!("cannot start: {error}"))?;
    // A variable with the job's address may be unset.
    let link = args.link.clone().filter(|it| !it.is_empty());
    let (chart_version, message) = (args.chart_version.clone(), args.message.clone());
    let job = Job { client, release, wanted, chart_version, message, link, timeout: args.timeout };
    let (ending, judged) = job.run(test, signals, || clock.wall()).await;
    let judged = judged.map(|it| format!(" {it}.")).unwrap_or_default();
    let (text, code) = match ending {
        CheckEnding::Recorded(result, effect) => {
            warn_of_authors(client).await;
            (effect + &judged, u8::from(result != CheckResult::Passed))
        }
        CheckEnding::NotNeeded(why) => (format!("{why}, so nothing was tested.{judged}"), 0),
        CheckEnding::Unfinished(why) => (format!("Nothing was recorded. {why}"), 3),
        CheckEnding::Interrupted(signal) => ("Interrupted.".to_owned(), signal as u8),
        CheckEnding::Stopped(why) => {
            let end = if judged.is_empty() || why.ends_with('.') { "" } else { "." };
            return Err(escape::line(&format!(
                "nothing was recorded for Release {}: {why}{end}{judged}",
                job.release
            )));
        }
    };
    Ok((escape::line(&text), code))
}

/// Returns the revision of `commit`. A job may start before the controller has stored it, so this waits for a minute at most.
async fn revision_of(client: &Client, release: &ObjectName, commit: &str) -> Result<String, String> {
    let end = tokio::time::Instant::now() + Duration::from_mins(1);
    loop {
        let subject = Subject::read(client, release.clone()).await?;
        let found = subject.revision(commit).await;
        if found.is_ok() || !subject.awaits_revision_of(commit) || tokio::time::Instant::now() >= end {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

async fn warn_of_authors(client: &Client) {
    if let Some(warning) = Authors::read(client).await.warning() {
        warn(&format!("warning: {warning}"));
    }
}

/// Records the result of `--pass` or `--fail`.
async fn record_given(
    args: &CheckArgs,
    client: &Client,
    release: ObjectName,
    wanted: CheckReference,
    now: Timestamp,
) -> Result<String, String> {
    let found = solar_rollout::release(client, &release).await?;
    if args.scope.is_some() && is_edited(&found) {
        return Err(format!(
            "nothing was recorded, because the controller has not seen the last edit of Release {release} yet: try again"
        ));
    }
    // The result would belong to the attempt that is just ending.
    if is_being_resumed(&found, &wanted.revision) {
        return Err(format!(
            "nothing was recorded, because the controller has not seen `rollout resume` of Release {release} yet: try again"
        ));
    }
    if args.pass && is_spared(&found, &wanted) {
        let CheckReference { revision, name, .. } = wanted;
        return Ok(escape::line(&format!(
            "Revision {revision} is complete, and has not needed the check {name}."
        )));
    }
    let status = found.status.unwrap_or_default();
    // A pass is meant for the check that is open. A failure may also take an earlier pass back.
    let open = choose(&status.open_checks.iter().filter(|_| args.pass).collect(), &wanted);
    let check = open.or_else(|_| choose(&known(&status), &wanted));
    let check = check.map_err(|why| format!("nothing was recorded for Release {release}: {why}"))?;
    let result = if args.pass { CheckResult::Passed } else { CheckResult::Failed };
    let spec = RolloutCheckSpec {
        message: args.message.clone(),
        link: args.link.clone(),
        ..spec(&release, &check, attempt(&status, &check), result)
    };
    record(client, &check.namespace, spec, now).await.map_err(|problem| refusal(&check, &problem))?;
    warn_of_authors(client).await;
    let withdrawal = status.rollout.as_ref().and_then(|it| rollout::withdrawal(it, &check.revision));
    if withdrawal.is_some_and(|it| !it.was_stable) {
        warn(
            "warning: the revision is withdrawn. `rollout resume` begins a new attempt, in which this result does not count",
        );
    }
    Ok(escape::line(&effect(&check, result)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(words: &str) -> CheckReference {
        let mut words = words.split(' ').map(str::to_owned);
        let mut next = || words.next().unwrap_or_default();
        CheckReference { name: next(), revision: next(), stage: next(), namespace: next(), scope: next() }
    }

    #[test]
    fn a_result_is_only_recorded_for_one_certain_check() {
        let known = ["qa r1 prod fleet s1", "load r1 eu shop", "load r1 us shop"].map(check);
        for (wanted, expected) in [
            ("qa r1", Ok("qa r1 prod fleet s1")),
            ("qa r1 prod fleet s1", Ok("qa r1 prod fleet s1")),
            ("qa r1 prod fleet s0", Err("the stages were edited")),
            ("qa r2", Err("only asks for: load --revision r1")),
            ("qa r1 eu", Err("only asks for")),
            ("aq r1", Err("only asks for")),
            ("load r1", Err("choose one of")),
            ("load r1 us", Ok("load r1 us shop")),
        ] {
            match (choose(&known.iter().collect(), &check(wanted)), expected) {
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok().map(check), "{wanted}"),
            }
        }
    }
}
