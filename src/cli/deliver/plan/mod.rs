//! `solar-controller plan`: shows what manifests would change on the clusters, with the controller's own decisions.

mod args;

use std::process::ExitCode;

use kube::Client;
use solar_explain::escape;
pub use solar_plan::{FailOn, Format, Plan};
use solar_terminal::{Terminal, warn};

pub use self::args::{PlanArgs, RenderArgs};
use crate::adapters::clock::Clock;

/// The exit code for an error. 1 means that something would change, as for `kubectl diff`.
const FAILED: u8 = 2;

/// Prints the plan, and returns the exit code.
pub fn run(args: &PlanArgs) -> ExitCode {
    let plan = match make(args) {
        Ok(plan) => plan,
        Err(message) => {
            warn(&format!("error: {message}"));
            // The error is also printed as Markdown, so that a pipeline can post it in place of its last comment on the pull
            // request.
            if args.output == Format::Markdown {
                Terminal::print(solar_plan::failure_as_markdown(&message).trim_end());
            }
            return ExitCode::from(FAILED);
        }
    };
    for warning in &plan.warnings {
        warn(&format!("warning: {warning}"));
    }
    for note in &plan.notes {
        warn(&format!("note: {note}"));
    }
    Terminal::print(plan.text.trim_end());
    for error in &plan.errors {
        warn(&escape::line(&format!("error: {error}")));
    }
    if !plan.failed_on.is_empty() {
        warn(&solar_plan::failed_on(&plan.failed_on));
    }
    let has_failed = if args.fail_on.is_empty() { plan.has_changes } else { !plan.failed_on.is_empty() };
    ExitCode::from(if plan.errors.is_empty() { u8::from(has_failed) } else { FAILED })
}

fn make(args: &PlanArgs) -> Result<Plan, String> {
    args.check()?;
    let request = args.request();
    if request.is_offline() {
        return solar_plan::against_files(&request, Clock::machine().wall());
    }
    let connection = args.connect.open()?;
    let plan = connection.runtime.block_on(show(args, &connection.client, &Clock::machine()))?;
    warn(&format!("note: {}", solar_plan::NO_DELETIONS));
    Ok(plan)
}

/// Compares the fleet with and without the manifests.
///
/// # Errors
/// Names the manifest or the kind that cannot be read.
pub async fn show(args: &PlanArgs, client: &Client, clock: &Clock) -> Result<Plan, String> {
    let request = args.request();
    let prepared = solar_plan::prepare(&request, client).await?;
    solar_plan::against_cluster(&request, client, prepared, clock.wall()).await
}
