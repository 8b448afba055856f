//! Approve, pause, resume, skip, expedite and undo. The address of an action names the revision that the reader saw: a GET shows what
//! would happen, and a POST does it.

use std::collections::BTreeSet;

use http::request::Parts;
use http::{Method, StatusCode};
use jiff::Timestamp;
use maud::{Markup, html};
use solar_api::{CheckResult, RolloutPhase, RolloutStatus};
use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, CachedRollout};
use solar_explain::Object;
use solar_explain::phase::Phase;
use solar_fleet::Problem;
use solar_rollout::{Order, Subject};

use super::filter::Filter;
use super::parts::{self, Page};
use super::readers::{Grade, Reader};
use super::revisions::Contents;
use super::{checks, question};

/// What a request for an action leads to.
pub(super) enum ActionResponse {
    Shown(Page),
    Done,
}

fn label(order: &Order) -> String {
    match order {
        Order::Approve { stage } => format!("Approve stage {}", stage.as_deref().unwrap_or_default()),
        Order::Pause => "Pause".to_owned(),
        Order::Resume => "Resume".to_owned(),
        Order::Skip { targets } => format!("Skip {}", targets.join(", ")),
        Order::Undo { to: None, .. } => "Undo".to_owned(),
        Order::Undo { to: Some(to), .. } => format!("Undo to {to}"),
        Order::UndoVersion => "Undo the version".to_owned(),
        Order::Expedite { .. } => "Expedite".to_owned(),
    }
}

/// Returns the order in an address. The inverse of [`button`].
fn parse(verb: &str, filter: &Filter) -> Option<Order> {
    let get = |name| filter.get(name).map(str::to_owned);
    Some(match verb {
        "approve" => Order::Approve { stage: Some(get("stage")?) },
        "pause" => Order::Pause,
        "resume" => Order::Resume,
        "skip" => Order::Skip { targets: vec![get("target")?] },
        "undo" => Order::Undo { to: get("to"), now: false },
        "undo-version" => Order::UndoVersion,
        "expedite" => Order::Expedite { reason: get("reason").unwrap_or_default() },
        _ => return None,
    })
}

/// A link to the question about `order`.
pub(super) fn button(release: &ObjectName, revision: &str, order: &Order) -> Markup {
    let (verb, detail) = match order {
        Order::Approve { stage } => ("approve", stage.as_deref().map(|it| ("stage", it))),
        Order::Pause => ("pause", None),
        Order::Resume => ("resume", None),
        Order::Skip { targets } => ("skip", targets.first().map(|it| ("target", &**it))),
        Order::Undo { to, .. } => ("undo", to.as_deref().map(|it| ("to", it))),
        Order::UndoVersion => ("undo-version", None),
        Order::Expedite { .. } => ("expedite", None),
    };
    let pairs = [("revision", revision)].into_iter().chain(detail);
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    let href = format!("{}/{verb}?{query}", parts::href("releases", release));
    html! { a.button.main[verb == "approve"] href=(href) { (parts::text(&label(order))) } }
}

/// Returns the orders for a whole rollout that make sense now.
fn offered(state: &RolloutStatus, is_paused: bool) -> Vec<Order> {
    let is_withdrawn = rollout::withdrawal(state, &state.revision).is_some();
    let is_running = state.phase == RolloutPhase::Staged && !is_withdrawn && !is_paused;
    let can_return = state.revision != state.stable && !is_withdrawn
        || state.phase == RolloutPhase::Complete && state.previous.is_some();
    let orders = [
        (state.awaits_approval.is_some(), Order::Approve { stage: state.awaits_approval.clone() }),
        (is_running, Order::Pause),
        (is_paused || is_withdrawn, Order::Resume),
        (is_running && !state.expedited, Order::Expedite { reason: String::new() }),
        (can_return, Order::Undo { to: None, now: false }),
    ];
    orders.into_iter().filter_map(|(is_offered, order)| is_offered.then_some(order)).collect()
}

pub(super) fn buttons(release: &ObjectName, rollout: &CachedRollout) -> Markup {
    let is_paused = rollout.stages.as_ref().is_ok_and(|it| it.is_paused);
    html! { @if let Some(state) = &rollout.state {
        p.names { @for order in offered(state, is_paused) { (button(release, &state.revision, &order)) } }
    } }
}

fn back(release: &ObjectName) -> Markup {
    html! { a href=(parts::href("releases", release)) { "Back to the Release" } }
}

fn notice(
    release: &ObjectName,
    status: StatusCode,
    phase: Phase,
    title: &str,
    why: Markup,
) -> ActionResponse {
    let body = html! { (parts::headline(phase, title, why)) p { (back(release)) } };
    ActionResponse::Shown(Page { status, is_live: false, ..Page::new(title, body) })
}

pub(super) fn refused(release: &ObjectName, status: StatusCode, why: &str, now: Timestamp) -> ActionResponse {
    notice(release, status, Phase::Failed, "Nothing was changed", parts::prose(why, now))
}

/// Returns what the answer of the API server to a write leads to.
pub(super) fn answered(
    release: &ObjectName,
    answer: Result<(), Problem>,
    refusal: impl Fn(&Problem) -> String,
    now: Timestamp,
) -> ActionResponse {
    match answer {
        Ok(()) => ActionResponse::Done,
        Err(problem @ Problem::Forbidden(_)) => {
            refused(release, StatusCode::FORBIDDEN, &refusal(&problem), now)
        }
        Err(problem @ (Problem::Unreachable(_) | Problem::TimedOut(_) | Problem::Server { .. })) => {
            let why = format!("The API server has not confirmed it, so look at the Release: {problem}");
            notice(
                release,
                StatusCode::BAD_GATEWAY,
                Phase::Silent,
                "The result is not known",
                parts::prose(&why, now),
            )
        }
        Err(problem) => refused(release, StatusCode::CONFLICT, &refusal(&problem), now),
    }
}

/// The top of a question: what will be true afterwards, and the button that posts to `address`.
pub(super) fn question(
    release: &ObjectName,
    revision: &str,
    label: &str,
    effect: &str,
    address: &str,
    now: Timestamp,
) -> Markup {
    let below = html! { "Release " (parts::text(&release.to_string())) ", revision " code { (parts::text(revision)) } };
    html! {
        (parts::headline(Phase::Updating, &format!("{label}?"), below))
        div.panel {
            p { b { "Afterwards: " } (parts::prose(effect, now)) }
            form method="post" action=(address) { button { (parts::text(label)) } (back(release)) }
        }
    }
}

/// Asks why `revision` is urgent. The answer leads to the question about the order.
fn ask_for_reason(release: &ObjectName, revision: &str) -> ActionResponse {
    let title = "Why is it urgent?";
    let below = html! { "Release " (parts::text(&release.to_string())) ", revision " code { (parts::text(revision)) } };
    let body = html! {
        (parts::headline(Phase::Updating, title, below))
        div.panel {
            form method="get" {
                input type="hidden" name="revision" value=(revision);
                label { "Reason " input type="text" name="reason" required maxlength="256" autocomplete="off"; }
                button { "Continue" }
                (back(release))
            }
        }
    };
    ActionResponse::Shown(Page { is_live: false, ..Page::new(title, body) })
}

/// Answers a request for the action `verb` on the Release `name`. All requests to the API server are the reader's own.
pub(super) async fn handle(
    reader: &Reader,
    contents: &Contents,
    name: &ObjectName,
    verb: &str,
    head: &Parts,
    now: Timestamp,
) -> ActionResponse {
    let refused = |status, why: &str| refused(name, status, why, now);
    if !reader.source.snapshot().has(&Object::new("Release", name)) {
        return refused(StatusCode::NOT_FOUND, "The Release does not exist, or you may not see it.");
    }
    match verb {
        "pass" => return checks::handle(reader, contents, name, CheckResult::Passed, head, now).await,
        "fail" => return checks::handle(reader, contents, name, CheckResult::Failed, head, now).await,
        _ => {}
    }
    let filter = Filter::of(&head.uri);
    let Some((order, revision)) = parse(verb, &filter).zip(filter.get("revision")) else {
        return refused(
            StatusCode::BAD_REQUEST,
            "The address lacks the action, its revision, its stage or its Target.",
        );
    };
    let subject = match Subject::read(&reader.client, name.clone()).await {
        Ok(subject) => subject,
        Err(why) if reader.grade != Grade::Acts => return refused(StatusCode::FORBIDDEN, &why),
        Err(why) => return refused(StatusCode::CONFLICT, &why),
    };
    let standing = subject.standing();
    if filter.get("was").is_some_and(|was| was != standing) {
        return refused(
            StatusCode::CONFLICT,
            &format!("Revision {revision} has become {standing} since you were asked."),
        );
    }
    let lacks_reason = matches!(&order, Order::Expedite { reason } if reason.is_empty());
    if lacks_reason && head.method != Method::POST && reader.grade == Grade::Acts {
        return ask_for_reason(name, revision);
    }
    let edit = match subject.prepare(&order, Some(revision), now).await {
        Ok(edit) => edit,
        Err(why) => return refused(StatusCode::CONFLICT, &why),
    };
    if head.method == Method::POST {
        return answered(name, subject.apply(&edit).await, |problem| subject.refusal(problem), now);
    }
    if reader.grade != Grade::Acts {
        return refused(StatusCode::FORBIDDEN, "You may not patch this Release.");
    }
    let (from, to) = edit.destination.as_deref().map_or((None, revision), |to| (Some(revision), to));
    let changes = contents.changes(&reader.source, name, from, Some(to), reader.grade).await;
    let evidence = if let Order::Approve { stage: Some(stage) } = &order {
        let checks = checks::section(&reader.source, name, &BTreeSet::new(), now).await;
        html! { (question::evidence(&reader.source.snapshot(), name, revision, stage, now)) (checks) }
    } else {
        html! {}
    };
    let title = format!("{}?", label(&order));
    let asked = question(name, revision, &label(&order), &edit.effect, &filter.link("was", standing), now);
    let body = html! { (asked) (evidence) (changes) };
    ActionResponse::Shown(Page { is_live: false, ..Page::new(title, body) })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_actions_with_an_effect_are_offered() {
        for (phase, revision, more, is_paused, expected) in [
            (
                "Staged",
                "new",
                json!({ "awaitsApproval": "b" }),
                false,
                "Approve stage b, Pause, Expedite, Undo",
            ),
            ("Staged", "new", json!({ "expedited": true }), false, "Pause, Undo"),
            ("Staged", "new", json!({}), true, "Resume, Undo"),
            ("Staged", "new", json!({ "withdrawn": [{ "revision": "new" }] }), false, "Resume"),
            ("AtOnce", "stable", json!({ "previous": "old" }), false, ""),
            ("Complete", "stable", json!({ "previous": "old" }), false, "Undo"),
            ("Complete", "stable", json!({}), false, ""),
        ] {
            let mut state = json!({ "phase": phase, "revision": revision, "stable": "stable" });
            json_patch::merge(&mut state, &more);
            let labels: Vec<_> =
                offered(&serde_json::from_value(state).unwrap(), is_paused).iter().map(label).collect();
            assert_eq!(labels.join(", "), expected, "{phase} {more}");
        }
    }
}
