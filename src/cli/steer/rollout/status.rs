//! `rollout status`: progress bars on a terminal, and a line for each change elsewhere.

use std::fmt::Write as _;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::StageStatus;
use solar_api::conditions::{deliverable, rolled_out};
use solar_core::delivery::WorkloadState;
use solar_core::delivery::reasons::{DeliverableReason, Need};
use solar_core::reporting::condition;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
use solar_fleet::Source;
use solar_rollout::{Subject, staged};
use solar_terminal::progress::bar;
use solar_terminal::{Cell, Color, Output, Terminal, table};
use tokio::time::Instant;

use super::as_json;
use super::list::Progress;

const INTERVAL: Duration = Duration::from_millis(500);
/// Width of a progress bar.
const BAR: u64 = 30;
/// Failed reads in a row that end the command. A rollout outlasts a restart of the API server.
const MAX_FAILURES: u32 = 60;

pub(super) const UNSEEN: &str = "The controller has not processed the last change yet";

const COMPLETE: u8 = 0;
const HAS_STALLED: u8 = 1;
const UNFINISHED: u8 = 3;

/// Returns a line about the Pods that the reports of the Release leave out, and one about other objects. Each may be empty.
async fn unchecked(subject: &Subject<'_>) -> (String, String) {
    let unique_name = subject.release.status.as_ref().and_then(|it| it.effective_unique_name.as_deref());
    let source = Source::new(subject.client.clone(), None);
    let name = &subject.name;
    let (count, all) =
        source.fetch(|it| (it.without_pods_for(name), it.unchecked_for(name, unique_name))).await;
    let pods = || format!("\nPods are not checked for {}: run `connect` again", counted(count, "Target"));
    let line = |first| format!("\nNot fully checked on {}, such as {first}", counted(all.len(), "Target"));
    (if count > 0 { pods() } else { String::new() }, all.first().map(line).unwrap_or_default())
}

/// Prints the progress for at most `timeout`, and returns the exit code. JSON is only printed at the end.
pub(super) async fn follow(
    mut subject: Subject<'_>,
    timeout: Option<Duration>,
    output: Output,
) -> Result<u8, String> {
    let (began, mut shown, mut failures) = (Instant::now(), String::new(), 0);
    let clock = solar_fleet::wrong_clock(subject.client).await;
    let mut remark = clock
        .map(|it| format!("\nThese times follow the {}: {}", it.subject, it.message))
        .unwrap_or_default();
    loop {
        let terminal = Terminal::of_stdout();
        let is_over = timeout.is_some_and(|timeout| began.elapsed() >= timeout);
        let reason = subject.condition().map(|condition| &*condition.reason);
        let is_outdated = subject.has_unseen_request()
            || matches!(
                reason,
                Some(rolled_out::COMPLETE | rolled_out::BUDGET_EXCEEDED | rolled_out::WITHDRAWN)
            ) && subject.has_unseen_edit().await;
        if is_outdated {
            subject.release.status = None;
        }
        let hold = hold(&subject).map(|it| &*it.reason);
        let code = subject.condition().and_then(|it| ending(it.status == "True", &it.reason, hold));
        let lacks_version = subject.condition().is_some() && subject.lacks_version().await;
        let code = code.or(lacks_version.then_some(HAS_STALLED)).or(is_over.then_some(UNFINISHED));
        // The reports are large, so one read serves a command that ends with its first text.
        let is_first_text = output == Output::Text && shown.is_empty();
        let (pods, line) =
            if is_first_text || code.is_some() { unchecked(&subject).await } else { Default::default() };
        if is_first_text {
            remark += &pods;
        }
        // Only the reports of the new revision know its rules.
        if code.is_some() {
            if output == Output::Json && !line.is_empty() {
                solar_terminal::warn(line.trim_start());
            }
            remark += &line;
        }
        let text = text(&subject, terminal, terminal.is_screen || code.is_some()) + &remark;
        if output == Output::Json {
            if code.is_some() {
                Terminal::print(&as_json(&Progress::from(&subject.release)));
            }
        } else if text != shown {
            // A screen that is redrawn cuts long lines, and the last message may name a cause.
            if terminal.is_screen && code.is_none() {
                let _ = terminal.replace(&text);
            } else {
                Terminal::print(&text);
            }
            shown = text;
        }
        if let Some(code) = code {
            return Ok(code);
        }
        tokio::time::sleep(INTERVAL).await;
        match staged(subject.client, &subject.name).await {
            Ok(release) => (subject.release, failures) = (release, 0),
            Err(_) if failures < MAX_FAILURES => failures += 1,
            Err(message) => return Err(message),
        }
    }
}

/// Returns the exit code if there is nothing left to wait for. `hold` is the reason of a [`hold`].
fn ending(is_rolled_out: bool, reason: &str, hold: Option<&str>) -> Option<u8> {
    match (is_rolled_out, hold.map(Need::of)) {
        (true, None) => Some(COMPLETE),
        // While the rollout is open, its budgets decide whether a held Target stops it.
        (true, Some(Some(Need::Acceptance))) | (_, Some(Some(Need::Correction))) => Some(HAS_STALLED),
        _ => Need::of(reason).is_some_and(Need::is_stuck).then_some(HAS_STALLED),
    }
}

/// Returns why Targets keep the revision from their clusters by themselves. That also happens outside the stages, as in a first
/// installation, or on a Target that joins.
fn hold<'a>(subject: &'a Subject<'_>) -> Option<&'a Condition> {
    let found = obstacle(subject)?;
    DeliverableReason::named(&found.reason)?.meaning().withholds_revision.then_some(found)
}

/// Returns the condition `Deliverable`, which only exists while a Target holds or refuses the Release.
fn obstacle<'a>(subject: &'a Subject<'_>) -> Option<&'a Condition> {
    condition::find(&subject.release.status.as_ref()?.conditions, deliverable::TYPE)
}

fn text(subject: &Subject<'_>, terminal: Terminal, has_bars: bool) -> String {
    let Some(condition) = subject.condition() else {
        return UNSEEN.to_owned();
    };
    let mut line = escape::line(&format!("{}: {}", condition.reason, condition.message));
    // Without stages, the main condition repeats it.
    if let Some(hold) = obstacle(subject).filter(|it| it.message != condition.message) {
        let _ = write!(line, "\n{}", escape::line(&format!("{}: {}", hold.reason, hold.message)));
    }
    if let Some(count) = subject.state().ok().and_then(|state| state.without_health) {
        let _ = write!(
            line,
            "\nHealth is not reported by {count} of the Targets: upgrade their agents, and apply their new roles"
        );
    }
    let stages = subject.state().map_or(&[][..], |state| &state.stages);
    if !has_bars {
        return line;
    }
    // A complete rollout does not mean that its workloads are still healthy.
    if let Some(counts) = subject.release.status.as_ref().and_then(|it| it.summary.as_ref()?.workloads) {
        line = format!("Targets: {}\n{line}", WorkloadState::describe(counts));
    }
    if stages.is_empty() {
        return line;
    }
    let header = ["STAGE", "", "DONE", "UPDATING", "FAILED", "SILENT"].map(Cell::from);
    let rows: Vec<_> = [header].into_iter().chain(stages.iter().map(row)).collect();
    format!("{}\n{line}", table(&rows, terminal))
}

fn row(stage: &StageStatus) -> [Cell; 6] {
    let (StageStatus { name, done, pending, failed, silent, unchanged, .. }, total) =
        (stage, stage.changed());
    let unchanged = unchanged.map(|count| format!(" ({count} unchanged)")).unwrap_or_default();
    let count = |number: i32| u64::try_from(number).unwrap_or_default();
    let bar = bar(count(*done), count(total).max(1), BAR);
    let color = match (*failed, *pending) {
        (1.., _) => Color::Bad,
        (_, 1..) => Color::Waiting,
        _ if *done > 0 => Color::Good,
        _ => Color::Dim,
    };
    let [pending, failed, silent] = [pending, failed, silent].map(|count| Cell::from(count.to_string()));
    [
        Cell::from(&**name),
        Cell::colored(format!("[{bar}]"), color),
        format!("{done}/{total}{unchanged}").into(),
        pending,
        failed,
        silent,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_that_targets_hold_is_not_complete() {
        for (is_rolled_out, reason, hold, expected) in [
            (true, rolled_out::COMPLETE, None, Some(0)),
            (true, rolled_out::COMPLETE, Some(deliverable::HELD), Some(1)),
            (true, rolled_out::COMPLETE, Some(deliverable::CHECK_FAILED), Some(1)),
            (true, rolled_out::COMPLETE, Some(deliverable::AWAITING_CHECK), None),
            (false, rolled_out::PROGRESSING, Some(deliverable::HELD), None),
            (false, rolled_out::PROGRESSING, Some(deliverable::CHECK_FAILED), Some(1)),
            (false, rolled_out::BUDGET_EXCEEDED, None, Some(1)),
            (false, rolled_out::REVISION_NOT_STORED, None, Some(1)),
            (false, rolled_out::OUTSIDE_WINDOW, None, None),
        ] {
            assert_eq!(ending(is_rolled_out, reason, hold), expected, "{reason} {hold:?}");
        }
    }
}
