//! `rollout list`: the rollouts that are not complete.

use kube::Client;
use serde::Serialize;
use solar_api::{CheckReference, Release, RolloutStatus};
use solar_core::naming::object::Meta;
use solar_explain::fleet::NOT_RECONCILED;
use solar_fleet::{Raw, Source};
use solar_rollout::current_condition;
use solar_terminal::{Cell, Output, Terminal, table, warn};

use super::as_json;

/// A rollout in JSON.
#[derive(Serialize)]
pub(super) struct Progress {
    release: String,
    complete: bool,
    reason: String,
    message: String,
    rollout: Option<RolloutStatus>,
    #[serde(rename = "openChecks", skip_serializing_if = "Vec::is_empty")]
    open_checks: Vec<CheckReference>,
}

impl From<&Release> for Progress {
    fn from(release: &Release) -> Self {
        let condition = current_condition(release);
        Self {
            release: Meta::of(&release.metadata).name.to_string(),
            complete: condition.is_some_and(|it| it.status == "True"),
            reason: condition.map_or(NOT_RECONCILED, |it| &it.reason).to_owned(),
            message: condition.map_or(super::status::UNSEEN, |it| &it.message).to_owned(),
            rollout: release.status.as_ref().and_then(|status| status.rollout.clone()),
            open_checks: release.status.as_ref().map(|status| status.open_checks.clone()).unwrap_or_default(),
        }
    }
}

pub(super) async fn open(client: &Client, namespace: Option<&str>, output: Output) -> Result<String, String> {
    let (source, open) = (Source::new(client.clone(), namespace), std::cell::RefCell::new(Vec::new()));
    let collect = |_, raw: &Raw| match raw.parse::<Release>() {
        Ok(release)
            if solar_core::rollout::has_rollout(&release)
                || release.status.as_ref().is_some_and(|it| !it.open_checks.is_empty()) =>
        {
            open.borrow_mut().extend(Some(Progress::from(&release)).filter(|it| !it.complete));
        }
        Ok(_) => {}
        Err(why) => warn(&format!("warning: Release {} cannot be read: {}", raw.name(), why.cause)),
    };
    source.list(&["Release"], collect).await;
    if let Some(Err(gap)) = source.snapshot().listing("Release") {
        let hint = if namespace.is_none() { "; --namespace limits the list to one namespace" } else { "" };
        return Err(format!("cannot list Releases: {}{hint}", gap.describe("Release")));
    }
    let open = open.into_inner();
    if output == Output::Json {
        return Ok(as_json(&open));
    }
    if open.is_empty() {
        return Ok("There are no unfinished rollouts.".to_owned());
    }
    let mut rows = vec![["RELEASE", "REVISION", "STATE", "STAGE", "DONE", "MESSAGE"].map(Cell::from)];
    for Progress { release, reason, message, rollout, open_checks, .. } in open {
        let without_stages = || {
            let CheckReference { revision, stage, .. } = open_checks.into_iter().next().unwrap_or_default();
            RolloutStatus { revision, stage: Some(stage), ..RolloutStatus::default() }
        };
        let RolloutStatus { revision, stage, awaits_approval, progress, .. } =
            rollout.unwrap_or_else(without_stages);
        let stage = awaits_approval.or(stage).unwrap_or_default();
        rows.push([release, revision, reason, stage, progress.unwrap_or_default(), message].map(Cell::from));
    }
    Ok(table(&rows, Terminal::of_stdout()))
}
