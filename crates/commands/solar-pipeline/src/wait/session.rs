//! Judges after changes, until a result is certain or the time is over.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::core::ApiResource;
use kube::{Api, Client};
use solar_fleet::{Raw, Update};
use tokio::time::{Instant, sleep_until};

use super::Which;
use super::board::{Blind, Board};
use super::history::Subject;
use super::report::{Report, WaitState};
use crate::record::{Record, Set};

/// The shortest time for which events are collected.
const COLLECT: Duration = Duration::from_millis(200);
/// How long a result must last, because the watches of different kinds are not in step.
const SETTLE: Duration = Duration::from_secs(1);
/// How long a status may still describe the commit before, and a starting API server may refuse requests.
const DOUBT: Duration = Duration::from_secs(10);
/// How long content without stages must stay healthy. A container without a readiness probe is ready until its first crash.
const PROBATION: Duration = Duration::from_secs(10);
/// The longest time between two calls of `progress`, which may have held back the last result.
const IDLE: Duration = Duration::from_secs(5);
/// How long the first lists may take beyond the timeout.
const FIRST_READ: Duration = Duration::from_mins(5);

struct Session<'a> {
    set: &'a Set,
    which: Which,
    board: Board,
    records: BoxStream<'static, Update>,
    stored: Option<Box<Raw>>,
    /// Why `stored` is not current.
    gap: Option<Blind>,
    /// The record that `subject` follows from.
    record: Option<Record>,
    is_record_new: bool,
    subject: Subject,
    has_judged: bool,
}

impl<'a> Session<'a> {
    async fn new(client: &Client, set: &'a Set, mut which: Which) -> Result<Self, String> {
        // HEAD may move meanwhile.
        if let Which::Commit { revision, checkout: Some(checkout) } = &mut which
            && let Some(commit) = checkout.resolve(revision).await?
        {
            *revision = commit;
        }
        let (records, gap, subject) = if let Some((names, version)) = which.releases() {
            (stream::pending().boxed(), None, Subject::of_releases(names, version))
        } else {
            let api =
                Api::namespaced_with(client.clone(), &set.namespace, &ApiResource::erase::<ConfigMap>(&()));
            let fields = format!("metadata.name={}", set.config_map());
            (solar_fleet::patient_updates(api, Some(fields)), Some(Blind::Reading), Subject::default())
        };
        let board = Board::new(client);
        Ok(Self {
            set,
            which,
            board,
            records,
            stored: None,
            gap,
            record: None,
            is_record_new: false,
            subject,
            has_judged: false,
        })
    }

    /// Stores events until `earliest` if there are any, and otherwise until `latest`.
    async fn collect(&mut self, earliest: Instant, mut latest: Instant) {
        while Instant::now() < latest.max(earliest) {
            tokio::select! {
                biased;
                () = sleep_until(latest.max(earliest)) => {}
                Some(update) = self.records.next() => self.note(update),
                () = self.board.step() => {}
            }
            latest = latest.min(Instant::now() + COLLECT);
        }
    }

    fn note(&mut self, update: Update) {
        self.is_record_new = true;
        match update {
            Update::Listing => (self.stored, self.gap) = (None, self.gap.take().or(Some(Blind::Reading))),
            Update::Listed => self.gap = None,
            Update::Object(_, stored) => self.stored = stored,
            Update::Failed { gap, is_refused } => {
                let (namespace, name) = (&self.set.namespace, self.set.config_map());
                let why = format!(
                    "cannot list and watch ConfigMap {namespace}/{name}: {}",
                    gap.describe("ConfigMap")
                );
                self.gap = Some(if is_refused { Blind::Refused(why) } else { Blind::Outage(why) });
            }
        }
    }

    async fn read_record(&mut self) -> Result<(), String> {
        let set = self.set;
        let stored = self.stored.as_ref().and_then(|it| serde_json::from_str(it.json()).ok());
        let stored = stored.ok_or_else(|| {
            format!("set {set} has no record: run `apply` first, or correct --name and --namespace")
        })?;
        let record = Record { lock: None, ..Record::parse(set, &stored)? };
        if self.record.as_ref() != Some(&record) {
            let subject = Subject::read(set, &record, &self.which).await?;
            if let (Which::Last, Some(run)) = (&self.which, record.runs.last()) {
                self.which = Which::Run(run.number);
            }
            (self.subject, self.record) = (subject, Some(record));
        }
        Ok(())
    }

    /// An outer error ends the command.
    async fn judge(&mut self) -> Result<Result<Report, Blind>, String> {
        if let Some(gap) = &self.gap {
            return Ok(Err(gap.clone()));
        }
        if std::mem::take(&mut self.is_record_new) {
            self.read_record().await?;
        }
        let judged = self.board.judge(&self.subject);
        if let (Some((names, _)), Ok(_), false) = (self.which.releases(), &judged, self.has_judged)
            && let Some(name) =
                names.iter().find(|it| !self.board.has(&solar_explain::Object::new("Release", it)))
        {
            return Err(format!("Release {name} does not exist: correct the name, --namespace or --context"));
        }
        self.has_judged |= judged.is_ok();
        Ok(judged)
    }

    /// Returns the result at the timeout. Right after a run, a result that rests on a status does not count.
    fn last_word(&self, judged: Result<Report, Blind>, now: Timestamp) -> Result<Report, String> {
        let is_fresh = self.subject.time.is_some_and(|it| now.duration_since(it).unsigned_abs() < DOUBT);
        match judged {
            Ok(report) if is_fresh => Ok(report.in_doubt()),
            Ok(report) => Ok(report),
            Err(Blind::Refused(why)) => Err(why),
            Err(blind) if self.has_judged => Ok(self.without_sight(&blind)),
            Err(Blind::Outage(why)) => Err(why),
            Err(Blind::Reading) => Err("the API server has not listed the objects in time".to_owned()),
        }
    }

    fn without_sight(&self, blind: &Blind) -> Report {
        let why = match blind {
            Blind::Reading => "The objects are being read".to_owned(),
            Blind::Outage(why) | Blind::Refused(why) => format!("Nothing is known now: {why}"),
        };
        Report { own: WaitState::Waiting(why), ..Report::new(&self.subject) }
    }
}

/// Returns the exit code that a result leads to, and how long it must last for that.
fn ending(judged: Result<&Report, &Blind>) -> Option<(u8, Duration)> {
    match judged {
        Err(blind) => matches!(blind, Blind::Refused(_)).then_some((2, DOUBT)),
        Ok(report) => match report.verdict() {
            WaitState::Done if report.items.values().any(|it| it.is_untested) => Some((0, PROBATION)),
            WaitState::Done => Some((0, SETTLE)),
            WaitState::Waiting(_) => None,
            WaitState::Failing(_) => Some((1, DOUBT)),
            WaitState::Failed(_) => Some((1, SETTLE)),
        },
    }
}

/// Follows `which` until it has succeeded or failed, or for `timeout`. It judges at least once. `progress` gets the results on the way.
///
/// # Errors
/// If the run or a named Release is unknown, a right is missing, or the API server has never answered.
pub async fn follow(
    client: &Client,
    set: &Set,
    which: Which,
    timeout: Duration,
    clock: &dyn Fn() -> Timestamp,
    progress: &mut dyn FnMut(&Report),
) -> Result<Report, String> {
    let began = Instant::now();
    let mut session = Session::new(client, set, which).await?;
    let mut candidate = (None, began);
    loop {
        let start = Instant::now();
        let judged = session.judge().await?;
        let end = ending(judged.as_ref());
        if end != candidate.0 {
            candidate = (end, Instant::now());
        }
        let certain = end.map(|(_, patience)| candidate.1 + patience);
        let is_first_read = matches!(judged, Err(Blind::Reading)) && !session.has_judged;
        let left =
            if is_first_read { timeout.max(FIRST_READ) } else { timeout }.saturating_sub(began.elapsed());
        match judged {
            Ok(report) if certain.is_some_and(|it| it <= start) => return Ok(report),
            _ if left.is_zero() || certain.is_some_and(|it| it <= start) => {
                return session.last_word(judged, clock());
            }
            Ok(report) if end.is_none_or(|it| it.1 > SETTLE) => progress(&report.in_doubt()),
            Err(blind) if !is_first_read => progress(&session.without_sight(&blind)),
            _ => {}
        }
        let now = Instant::now();
        // Judging must leave time for the watches.
        let earliest = now + (start.elapsed() * 2).min(left);
        let due = now + left.min(IDLE);
        session.collect(earliest, certain.map_or(due, |it| it.min(due))).await;
    }
}
