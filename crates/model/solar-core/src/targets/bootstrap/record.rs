//! What the next bootstrap chart records about its writer and its cluster.
//!
//! Each chart copies the record of the one before, so the record survives the management cluster. A report adds to it, and only
//! a revocation takes something away.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{ChartRecord, TargetStatus};

use crate::target_report::last_observation;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// What the management cluster knows by itself.
struct Facts<'a> {
    writer: String,
    /// The time of the last report about this Target, and the key in it.
    report: Option<(Timestamp, Option<&'a str>)>,
    /// Whether the status says that the cluster has reported. No chart may have followed that report.
    had_reported: bool,
    login: Option<&'a str>,
    revoked_at: Option<Timestamp>,
}

/// Returns the record for the next chart.
pub(crate) fn of(view: &View<'_>, past: &Past) -> ChartRecord {
    let target = view.target;
    let report = view.cache.reports.get(view.name()).and_then(|it| last_observation(it, target).ok());
    let facts = Facts {
        writer: target.writer(),
        report: report.map(|it| (it.time(), it.agent_key.as_deref())),
        had_reported: target.had_reported,
        login: target.login.as_deref(),
        revoked_at: target.revoked_at,
    };
    next(past.record().unwrap_or(&ChartRecord::default()), facts)
}

fn next(earlier: &ChartRecord, facts: Facts<'_>) -> ChartRecord {
    let writers = earlier.replaced.iter().chain(&earlier.writer);
    let mut replaced: Vec<_> = writers.filter(|id| **id != facts.writer).cloned().collect();
    replaced.drain(..replaced.len().saturating_sub(ChartRecord::MAX_REPLACED));

    let revoked_at = facts.revoked_at.max(earlier.revoked_at.as_ref().map(|it| it.0));
    let report = facts.report.filter(|(time, _)| Some(*time) > revoked_at);
    let kept = unless_revoked(earlier, facts.revoked_at);
    let agent_key = report.and_then(|(_, key)| key).or(kept.and_then(|it| it.agent_key.as_deref()));
    ChartRecord {
        writer: Some(facts.writer),
        registry_uid: None,
        replaced,
        had_reported: report.is_some() || kept.is_some_and(|it| it.had_reported || facts.had_reported),
        agent_key: agent_key.map(Into::into),
        login: agent_key.and(facts.login).map(Into::into),
        revoked_at: revoked_at.map(Time),
    }
}

/// Returns `record`, unless it was made before a revocation.
fn unless_revoked(record: &ChartRecord, revoked_at: Option<Timestamp>) -> Option<&ChartRecord> {
    (revoked_at <= record.revoked_at.as_ref().map(|it| it.0)).then_some(record)
}

/// Sets the fields of `status` that repeat the records. The key and the writer stay while their chart is unknown.
pub(crate) fn show(view: &View<'_>, past: &Past, status: &mut TargetStatus) {
    // Not from the last chart, because the first report changes the status anyway, and a later change would cost a write.
    status.had_reported = of(view, past).had_reported;
    if let Some(record) = past.record() {
        status.agent_key = unless_revoked(record, view.target.revoked_at).and_then(|it| it.agent_key.clone());
    }
    if let Some(pushed) = past.pushed_task().and_then(|task| task.bootstrap.as_ref()) {
        status.writer.clone_from(&pushed.record.writer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Finds `NAME=VALUE` among `words`.
    fn value<'a>(words: &'a str, name: &str) -> Option<&'a str> {
        words.split(' ').find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
    }

    fn time(words: &str, name: &str) -> Option<Timestamp> {
        value(words, name).map(|second| Timestamp::from_second(second.parse().unwrap()).unwrap())
    }

    fn record(words: &str) -> ChartRecord {
        ChartRecord {
            writer: value(words, "by").map(Into::into),
            registry_uid: value(words, "on").map(Into::into),
            replaced: value(words, "after").iter().flat_map(|it| it.split(',')).map(Into::into).collect(),
            had_reported: words.contains("reported"),
            agent_key: value(words, "key").map(Into::into),
            login: value(words, "login").map(Into::into),
            revoked_at: time(words, "revoked").map(Time),
        }
    }

    fn facts(words: &str) -> Facts<'_> {
        Facts {
            writer: value(words, "by").unwrap().into(),
            report: time(words, "report").map(|time| (time, value(words, "key"))),
            had_reported: words.contains("reported"),
            login: value(words, "login"),
            revoked_at: time(words, "revoked"),
        }
    }

    #[test]
    fn a_chart_copies_the_last_record_and_adds_what_its_writer_knows() {
        for (event, earlier, known, expected) in [
            ("a new Target, or an earlier template", "", "by=a", "by=a"),
            ("a carried report", "by=a", "by=a report=5", "by=a reported"),
            ("the report was deleted before the next chart", "by=a", "by=a reported", "by=a reported"),
            ("an agent's first report", "by=a", "by=a report=5 key=k", "by=a reported key=k"),
            ("a report without a key", "by=a reported key=k", "by=a report=5", "by=a reported key=k"),
            ("a new key", "by=a reported key=k", "by=a report=5 key=n", "by=a reported key=n"),
            ("a rebuild", "by=a reported key=k", "by=b", "by=b after=a reported key=k"),
            ("a second rebuild", "by=b on=2 after=a", "by=c", "by=c after=a,b"),
            ("a writer does not replace itself", "by=b after=a", "by=a", "by=a after=b"),
            ("a login", "by=b key=k", "by=b login=l", "by=b key=k login=l"),
            ("a login without a key", "by=b", "by=b login=l", "by=b"),
            ("the login of another writer", "by=a key=k login=l", "by=b", "by=b after=a key=k"),
            ("a revocation", "by=a reported key=k", "by=a reported login=l revoked=7", "by=a revoked=7"),
            ("a report from before it", "by=a revoked=7", "by=a report=7 key=k revoked=7", "by=a revoked=7"),
            (
                "a report after it",
                "by=a key=k",
                "by=a report=8 key=n revoked=7",
                "by=a reported key=n revoked=7",
            ),
            (
                "it only forgets once",
                "by=a reported key=n revoked=7",
                "by=a revoked=7",
                "by=a reported key=n revoked=7",
            ),
            ("a second revocation", "by=a reported key=n revoked=7", "by=a revoked=9", "by=a revoked=9"),
            ("a snapshot has the revoked key", "by=a revoked=7", "by=a report=5 key=k", "by=a revoked=7"),
            (
                "a backup has an earlier revocation",
                "by=a key=n revoked=9",
                "by=b revoked=7",
                "by=b after=a key=n revoked=9",
            ),
        ] {
            assert_eq!(next(&record(earlier), facts(known)), record(expected), "{event}");
        }
    }

    #[test]
    fn only_the_last_replaced_writers_are_kept() {
        let last =
            (1..=20).fold(ChartRecord::default(), |earlier, id| next(&earlier, facts(&format!("by={id}"))));
        assert_eq!(last.replaced, (4..=19).map(|id| id.to_string()).collect::<Vec<_>>());
    }
}
