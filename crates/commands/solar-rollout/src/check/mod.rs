//! `rollout check` with a test: waits until the check is due, runs a command or asks Prometheus, and records the result.
//!
//! It polls one Release, because the role `solar-checker` may not watch.

mod headers;
mod program;
mod prometheus;
mod query;
pub mod results;
mod samples;
mod turn;

use std::time::Duration;

use crate::Subject;
use crate::check::results::{effect, record, refusal, spec};
use jiff::Timestamp;
use kube::{Api, Client};
use solar_api::{CheckReference, CheckResult, Release, RolloutCheckSpec};
use solar_core::naming::object::ObjectName;
use solar_explain::escape;
use solar_fleet::Problem;
use solar_terminal::signals::{Ended, Signals};
use solar_terminal::warn;
use tokio::time::{Instant, sleep, timeout};

pub use self::program::Program;
pub use self::prometheus::{Access, Prometheus};
pub use self::samples::Bounds;
use self::turn::{Halt, MAX_MESSAGE, Turn, UNSEEN};
use crate::version::{self, ChartVersion};

const POLL: Duration = Duration::from_secs(1);
/// The further pause after a query without a result.
const QUERY_PAUSE: Duration = Duration::from_secs(4);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The least time for recording a result that has arrived just before the timeout.
const TO_RECORD: Duration = Duration::from_secs(60);
/// How often a refused request is repeated. An API server that has just started lacks its roles and CRDs for a moment.
const REFUSALS: u8 = 30;

/// What decides a check.
pub enum Test {
    /// The exit code of a command.
    Program(Box<Program>),
    /// The samples of a query.
    Prometheus(Box<Prometheus>),
}

/// What a test has found.
#[derive(Debug)]
struct TestResult {
    result: CheckResult,
    message: String,
}

/// How a job has ended. The texts may contain foreign text.
#[derive(Debug, PartialEq, Eq)]
pub enum CheckEnding {
    /// This result is recorded.
    Recorded(CheckResult, String),
    /// There is nothing to test.
    NotNeeded(String),
    /// The rollout or the test has a fault.
    Stopped(String),
    /// The time is over, or the Release has changed.
    Unfinished(String),
    /// A signal has ended it.
    Interrupted(Ended),
}

/// One check to test.
pub struct Job<'a> {
    /// May get the Release, and create RolloutChecks.
    pub client: &'a Client,
    /// The Release.
    pub release: ObjectName,
    /// The check. Empty fields stand for any.
    pub wanted: CheckReference,
    /// The version of the chart to wait for; by default the one that the Release has.
    pub chart_version: Option<ChartVersion>,
    /// Replaces the message of the test.
    pub message: Option<String>,
    /// The address of a page with details.
    pub link: Option<String>,
    /// For the wait and the test together.
    pub timeout: Duration,
}

/// What a job remembers between attempts.
#[derive(Default)]
struct Progress {
    /// The line that was printed last.
    said: String,
    /// How many more refusals are repeated.
    patience: u8,
    /// A sentence about the version of the chart that was judged last.
    judged: Option<String>,
}

impl Progress {
    fn say(&mut self, line: String) {
        if line != self.said {
            warn(&escape::line(&line));
            self.said = line;
        }
    }

    fn after(&mut self, problem: &Problem, why: String) -> Halt {
        match problem {
            Problem::Unreachable(_)
            | Problem::TimedOut(_)
            | Problem::Throttled(_)
            | Problem::Server { code: 500.., .. } => {}
            _ if self.patience > 0 => self.patience -= 1,
            _ => return Halt::End(CheckEnding::Stopped(why)),
        }
        Halt::Wait(why)
    }

    async fn pause(&mut self, halt: Halt) -> Result<(), CheckEnding> {
        match halt {
            Halt::Wait(why) => self.say(format!("Waiting: {why}")),
            Halt::End(outcome) => return Err(outcome),
        }
        sleep(POLL).await;
        Ok(())
    }

    fn timed_out(&self) -> CheckEnding {
        CheckEnding::Unfinished(format!("--timeout is over. {}", self.said))
    }
}

async fn in_time<T>(request: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    timeout(REQUEST_TIMEOUT, request).await.unwrap_or(Err(Problem::TimedOut(REQUEST_TIMEOUT)))
}

impl Job<'_> {
    /// Runs the job, and prints its progress on standard error. The command has ended when this returns.
    ///
    /// Also returns a sentence about the version of the chart that it has judged, if the Release has `spec.chart`.
    pub async fn run(
        &self,
        mut test: Test,
        mut signals: Signals,
        now: impl Fn() -> Timestamp,
    ) -> (CheckEnding, Option<String>) {
        let mut progress = Progress::default();
        let work = async {
            self.validate().map_err(|why| CheckEnding::Stopped(why.to_owned()))?;
            let began = Instant::now();
            let tested = timeout(self.timeout, self.test(&mut test, &mut progress)).await;
            let (turn, verdict) = tested.map_err(|_| progress.timed_out())??;
            progress.say(turn.describe(&verdict.message));
            let recording = async {
                while let Err(halt) = self.record(&turn, &verdict, now(), &mut progress).await {
                    progress.pause(halt).await?;
                }
                Ok(CheckEnding::Recorded(verdict.result, effect(&turn.check, verdict.result)))
            };
            let recorded =
                timeout(self.timeout.saturating_sub(began.elapsed()).max(TO_RECORD), recording).await;
            recorded.map_err(|_| progress.timed_out())?
        };
        let (Ok(outcome) | Err(outcome)) = tokio::select! {
            biased;
            signal = signals.next() => Err(CheckEnding::Interrupted(signal)),
            ended = Box::pin(work) => ended,
        };
        if let Test::Program(program) = &mut test {
            program.end().await;
        }
        (outcome, progress.judged)
    }

    /// Refuses what the API server would only refuse after the test.
    fn validate(&self) -> Result<(), &'static str> {
        let is_link = |it: &str| {
            matches!(it.split_once("://"), Some(("http" | "https", rest)) if !rest.is_empty())
                && it.len() <= 512
                && it.bytes().all(|byte| byte.is_ascii_graphic())
        };
        if !self.link.as_deref().is_none_or(is_link) {
            return Err("--link must be an http or https address of at most 512 characters");
        }
        if self.message.as_ref().is_some_and(|it| it.chars().count() > MAX_MESSAGE) {
            return Err("--message has more than 1024 characters");
        }
        Ok(())
    }

    /// Reads the Release, unless the controller has yet to see a change that leaves its generation as it is.
    async fn read(&self, progress: &mut Progress) -> Result<Release, Halt> {
        let read = in_time(async {
            let api = Api::<Release>::namespaced(self.client.clone(), &self.release.namespace);
            let release = api.get(&self.release.name).await?;
            let subject = Subject { client: self.client, name: self.release.clone(), release };
            let is_complete = subject.condition().is_some_and(|it| it.status == "True");
            let is_outdated = subject.has_unseen_request() || is_complete && subject.has_unseen_edit().await;
            Ok((!is_outdated).then_some(subject.release))
        });
        let release = read.await.map_err(|problem| {
            let why = match problem {
                Problem::NotFound => {
                    "the Release does not exist: correct the name, --namespace or --context".to_owned()
                }
                _ => format!("cannot read the Release: {problem}"),
            };
            progress.after(&problem, why)
        })?;
        release.ok_or_else(|| Halt::Wait(UNSEEN.to_owned()))
    }

    /// Returns the check to test now, and notes for which version of the chart that was decided.
    fn due(&self, release: &Release, wanted: &CheckReference, progress: &mut Progress) -> Result<Turn, Halt> {
        progress.judged = None;
        if let Some(version) = &self.chart_version {
            turn::has_version(release, version)?;
        }
        let chart = release.status.as_ref().and_then(|it| it.chart.as_ref());
        progress.judged = chart.map(|it| version::judged(it, self.chart_version.is_some()));
        turn::due(release, wanted)
    }

    /// Repeats the test while the check is due, until it has a result.
    async fn test(
        &self,
        test: &mut Test,
        progress: &mut Progress,
    ) -> Result<(Turn, TestResult), CheckEnding> {
        let (mut wanted, mut has_begun) = (self.wanted.clone(), false);
        loop {
            let release = self.read(progress).await.inspect(|_| progress.patience = REFUSALS);
            let turn = match release.and_then(|it| self.due(&it, &wanted, progress)) {
                Ok(turn) => turn,
                Err(halt) => {
                    progress.pause(halt).await?;
                    continue;
                }
            };
            let check = &turn.check;
            if !std::mem::replace(&mut has_begun, true) {
                progress.say(format!("Testing revision {} for stage {}", check.revision, check.stage));
                wanted.revision.clone_from(&check.revision);
            }
            let found = match test {
                Test::Program(program) => program.run(&self.release, check).await,
                Test::Prometheus(prometheus) => prometheus.ask().await,
            };
            match found {
                Ok(verdict) => return Ok((turn, verdict)),
                Err(halt) => progress.pause(halt).await?,
            }
            sleep(QUERY_PAUSE).await;
        }
    }

    /// Records the result if it still counts. A repetition after a lost response only records the same result twice.
    async fn record(
        &self,
        turn: &Turn,
        verdict: &TestResult,
        now: Timestamp,
        progress: &mut Progress,
    ) -> Result<(), Halt> {
        turn::still_counts(&self.read(progress).await?, turn)?;
        let check = &turn.check;
        let spec = RolloutCheckSpec {
            message: Some(turn.describe(self.message.as_ref().unwrap_or(&verdict.message))),
            link: self.link.clone(),
            ..spec(&self.release, check, turn.attempt, verdict.result)
        };
        let recorded = in_time(record(self.client, &check.namespace, spec, now)).await;
        recorded.map_err(|problem| progress.after(&problem, refusal(check, &problem)))
    }
}
