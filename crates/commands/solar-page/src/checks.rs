//! The checks of a Release, and the question before a reader records a result.

use std::collections::BTreeSet;

use http::request::Parts;
use http::{Method, StatusCode};
use jiff::Timestamp;
use k8s_openapi::api::authorization::v1::ResourceAttributes;
use kube::Client;
use maud::{Markup, html};
use solar_api::{CheckRecord, CheckReference, CheckResult, ReleaseStatus, RolloutCheckSpec};
use solar_core::naming::object::ObjectName;
use solar_explain::phase::Phase;
use solar_fleet::{Authors, Source};
use solar_rollout::check::results;

use super::action::{self, ActionResponse};
use super::filter::Filter;
use super::parts::{self, Page, badge, text};
use super::question;
use super::readers::{Grade, Reader, may};
use super::revisions::Contents;

fn status(source: &Source, release: &ObjectName) -> ReleaseStatus {
    source.snapshot().cache.releases.get(release).map(|it| it.status.get()).unwrap_or_default()
}

/// Returns the open checks of `release` for which `reader` may record a result.
pub(super) async fn recordable(reader: &Reader, release: &ObjectName) -> BTreeSet<CheckReference> {
    let mut found = BTreeSet::new();
    let open = status(&reader.source, release).open_checks;
    for check in open.into_iter().filter(|_| reader.grade != Grade::SeesNoValues) {
        if may_record(&reader.client, &check).await {
            found.insert(check);
        }
    }
    found
}

async fn may_record(client: &Client, check: &CheckReference) -> bool {
    let attributes = |verb: &str, name: Option<&String>| ResourceAttributes {
        verb: Some(verb.to_owned()),
        group: Some(solar_api::GROUP.to_owned()),
        resource: Some("rolloutchecks".to_owned()),
        namespace: Some(check.namespace.clone()),
        name: name.cloned(),
        ..ResourceAttributes::default()
    };
    may(client, attributes("create", None)).await
        && may(client, attributes(RolloutCheckSpec::VERB, Some(&check.name))).await
}

fn label(check: &CheckReference, result: CheckResult) -> String {
    format!("{} {}", if result == CheckResult::Passed { "Pass" } else { "Fail" }, check.name)
}

fn button(
    release: &ObjectName,
    status: &ReleaseStatus,
    check: &CheckReference,
    result: CheckResult,
) -> Markup {
    let CheckReference { revision, stage, namespace, name, scope } = check;
    let pairs =
        [("revision", revision), ("stage", stage), ("in", namespace), ("check", name), ("scope", scope)];
    let attempt =
        Some(results::attempt(status, check)).filter(|it| *it > 1).map(|it| ("attempt", it.to_string()));
    let query =
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).extend_pairs(attempt).finish();
    let verb = if result == CheckResult::Passed { "pass" } else { "fail" };
    let href = format!("{}/{verb}?{query}", parts::href("releases", release));
    html! { a.button.main[result == CheckResult::Passed] href=(href) { (text(&label(check, result))) } }
}

/// A table of the open checks, with buttons for the `recordable` ones, and of the results, the latest first.
pub(super) async fn section(
    source: &Source,
    release: &ObjectName,
    recordable: &BTreeSet<CheckReference>,
    now: Timestamp,
) -> Markup {
    let status = status(source, release);
    let ReleaseStatus { open_checks, checks, .. } = &status;
    if open_checks.is_empty() && checks.is_empty() {
        return html! {};
    }
    let authors = Authors::read(source.client()).await;
    let about = |it: &CheckReference| {
        html! { th scope="row" { span.soft { (text(&it.namespace)) "/" } (text(&it.name)) } td data-label="Stage" { (text(&it.stage)) } td { code { (text(&it.revision)) } } }
    };
    html! {
        h2 #checks { "Checks" }
        @if let Some(warning) = authors.warning() { p.note.idle { (warning) "." } }
        div.table { table.wide {
            thead { tr { th { "Check" } th { "Stage" } th { "Revision" } th colspan="2" { "Result" } } }
            tbody {
                @for check in open_checks { tr {
                    (about(check)) td { (badge(Phase::Silent, "Open")) }
                    td { @if recordable.contains(check) {
                        span.names { (button(release, &status, check, CheckResult::Passed)) (button(release, &status, check, CheckResult::Failed)) }
                    } }
                } }
                @for record in checks.iter().rev() { tr { (about(&record.check)) (result(&status, record, authors, now)) } }
            }
        } }
    }
}

fn result(status: &ReleaseStatus, record: &CheckRecord, authors: Authors, now: Timestamp) -> Markup {
    let phase = if record.result == CheckResult::Passed { Phase::Ready } else { Phase::Failed };
    let link = record.link.as_ref().filter(|it| it.starts_with("https://") || it.starts_with("http://"));
    html! {
        td { (badge(phase, &format!("{:?}", record.result))) @if results::is_outdated(status, record) { small { "in an earlier attempt" } } }
        td {
            @if !authors.is_verified(record) { "claimed, not verified: " } "by " b { (text(&record.author)) }
            @if let Some(time) = &record.time { " " (parts::time(time.0, now)) }
            @if let Some(link) = link { " " a href=(link) rel="noreferrer" { "Details" } }
            @if let Some(message) = &record.message { small { (text(message)) } }
        }
    }
}

/// Asks whether to record `result` for the check in the address, or with a POST does so, as the reader.
pub(super) async fn handle(
    reader: &Reader,
    contents: &Contents,
    name: &ObjectName,
    result: CheckResult,
    head: &Parts,
    now: Timestamp,
) -> ActionResponse {
    let filter = Filter::of(&head.uri);
    let [revision, stage, namespace, check, scope] = ["revision", "stage", "in", "check", "scope"]
        .map(|key| filter.get(key).unwrap_or_default().to_owned());
    let check = CheckReference { revision, stage, namespace, name: check, scope };
    let status = status(&reader.source, name);
    let attempt = results::attempt(&status, &check);
    if !results::known(&status).contains(&check)
        || filter.get("attempt").unwrap_or("1") != attempt.to_string()
    {
        return action::refused(
            name,
            StatusCode::CONFLICT,
            "The Release does not ask for this check any more.",
            now,
        );
    }
    if head.method == Method::POST {
        let recorded = results::record(
            &reader.client,
            &check.namespace,
            results::spec(name, &check, attempt, result),
            now,
        )
        .await;
        return action::answered(name, recorded, |problem| results::refusal(&check, problem), now);
    }
    if !may_record(&reader.client, &check).await {
        return action::refused(name, StatusCode::FORBIDDEN, "You may not record this check.", now);
    }
    let changes = contents.changes(&reader.source, name, None, Some(&check.revision), reader.grade).await;
    let checks = section(&reader.source, name, &BTreeSet::new(), now).await;
    let evidence = question::evidence(&reader.source.snapshot(), name, &check.revision, &check.stage, now);
    let (label, effect) = (label(&check, result), results::effect(&check, result));
    let asked =
        action::question(name, &check.revision, &label, &effect, &filter.link("check", &check.name), now);
    let body = html! { (asked) (evidence) (checks) (changes) };
    ActionResponse::Shown(Page { is_live: false, ..Page::new(format!("{label}?"), body) })
}
