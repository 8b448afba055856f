//! The record of what a cluster runs.

use serde_json::json;
use solar_api as api;
use solar_core::render_task::CachedRenderTask;
use solar_core::store::cache::Cache;
use solar_core::targets::{CachedTarget, EarlierCharts, HistoryLookUp, Installation};

use crate::identities::installed;
use crate::model::name;
use crate::support;

#[derive(Clone, Copy)]
enum Push {
    Done,
    Pending,
    TagTaken,
}

/// Returns a bootstrap task of the Target `berlin` with releases whose charts are named after the version.
fn task(version: i64, push: Push, releases: &[&str]) -> CachedRenderTask {
    let mut spec = support::bootstrap_task_spec();
    (spec.tag, spec.owner_namespace) = (format!("v0.0.{version}"), "edge".into());
    let release = |name: &&str| {
        let release = api::BootstrapRelease {
            repository: format!("registry.example.com/edge/edge/release-{name}"),
            identity: Some(format!("{name}/v{version}/app//app")),
            ..api::BootstrapRelease::default()
        };
        ((*name).to_owned(), release)
    };
    spec.bootstrap.as_mut().unwrap().input.releases = releases.iter().map(release).collect();
    let condition = |type_: &str, reason: &str| {
        let time = "2026-01-01T00:00:00Z";
        json!({ "type": type_, "status": "True", "reason": reason, "message": "", "lastTransitionTime": time })
    };
    let conditions = match push {
        Push::Done => vec![condition("JobSucceeded", "JobSucceeded")],
        Push::Pending => Vec::new(),
        Push::TagTaken => vec![condition("JobFailed", "TagTaken")],
    };
    let status = serde_json::from_value(json!({ "conditions": conditions })).ok();
    CachedRenderTask::from(&api::RenderTask {
        metadata: support::meta("edge", &format!("t{version}")),
        spec,
        status,
    })
}

fn identities(installation: Option<&Installation>) -> Vec<&str> {
    installation.iter().flat_map(|it| &it.releases).map(|release| &*release.identity).collect()
}

#[test]
fn the_record_has_the_last_pushed_chart_and_all_that_may_follow() {
    use Push::{Done, Pending, TagTaken};
    let cases: [(&[CachedRenderTask], &[&str]); 4] = [
        (&[task(9, Done, &["a", "b"]), task(10, Done, &["a"])], &["a/v10/app//app"]),
        (&[task(1, Done, &["a", "b"]), task(2, Pending, &["a"])], &["a/v2/app//app", "b/v1/app//app"]),
        (&[task(1, Pending, &["a"]), task(2, Pending, &["b"])], &["b/v2/app//app", "a/v1/app//app"]),
        (&[task(1, Done, &["a"]), task(2, TagTaken, &["a", "b"])], &["a/v1/app//app"]),
    ];
    for (tasks, expected) in cases {
        let record = Installation::of_tasks(&tasks.iter().collect::<Vec<_>>());
        assert_eq!(identities(record.as_ref()), expected);
    }
}

#[test]
fn the_last_pushed_task_is_remembered_until_a_newer_one_is_pushed() {
    let mut cache = Cache::default();
    let remembered =
        |cache: &Cache| identities(cache.predecessors().installation(&name("edge/berlin"))).join(" ");
    for task in [task(1, Push::Done, &["a"]), task(2, Push::Done, &["a"]), task(3, Push::Pending, &["a"])] {
        cache.insert(task);
    }
    for (deleted, expected) in [("edge/t1", ""), ("edge/t2", "a/v2/app//app"), ("edge/t3", "a/v2/app//app")] {
        cache.remove::<CachedRenderTask>(&name(deleted));
        assert_eq!(remembered(&cache), expected, "{deleted}");
    }
    cache.insert(task(4, Push::Done, &["a"]));
    assert_eq!(remembered(&cache), "");
}

#[test]
fn a_look_up_prefers_the_own_charts_and_then_those_of_the_last_former_name() {
    let record = |version, chart: &str, identity| {
        Some(Installation {
            version,
            chart: chart.into(),
            releases: vec![installed(("a a", identity))],
            removed: [].into(),
            record: api::ChartRecord::default().into(),
        })
    };
    let (first, second) = (record(7, "bootstrap-first", "a/first"), record(3, "bootstrap-first", "a/second"));
    let mut target = support::target("edge", "berlin", "reg");
    target.spec.former_names = vec!["first".into(), "second".into()];
    let target = CachedTarget::from(&target);
    for (what, own, former, expected) in [
        ("own", record(2, "bootstrap-first", "a/own"), [first.clone(), second.clone()], ("a/own", 2)),
        ("last former", None, [first.clone(), second.clone()], ("a/second", 0)),
        ("first former", None, [first.clone(), None], ("a/first", 0)),
        ("own without former names", record(2, "bootstrap-berlin", "a/own"), [None, second], ("a/second", 0)),
    ] {
        let own = EarlierCharts { highest: 2, installation: own };
        let found = HistoryLookUp::new(&Cache::default(), &target, "host".into(), 0, own, former.into());
        let record = found.known.installation.unwrap();
        assert_eq!((&*record.releases[0].identity, record.version), expected, "{what}");
    }
}

#[test]
fn the_agent_of_a_target_that_was_deleted_here_is_not_inherited() {
    for (what, deleted_at, has_artifact, inherits) in [
        ("a rebuild", None, false, true),
        ("created again before its tag is gone", Some(3), true, false),
        ("another writer went on", Some(2), true, true),
        ("its namespace was deleted, so its tag has stayed", Some(3), false, true),
    ] {
        let (mut cache, mut target) = (Cache::default(), support::target("edge", "berlin", "reg"));
        let new = CachedTarget::from(&target);
        if let Some(bootstrap_version) = deleted_at {
            target.status = Some(api::TargetStatus { bootstrap_version, ..Default::default() });
            cache.insert(CachedTarget::from(&target));
            cache.remove::<CachedTarget>(&name("edge/berlin"));
        }
        if has_artifact {
            let spec = serde_json::json!({ "baseURL": "host", "repository": "edge/bootstrap-berlin", "tag": "v0.0.2", "renderTaskRef": "a" });
            let artifact =
                serde_json::json!({ "metadata": { "namespace": "edge", "name": "a" }, "spec": spec });
            let artifact: api::RenderArtifact = serde_json::from_value(artifact).unwrap();
            cache.insert(solar_core::render_artifact::CachedRenderArtifact::from(&artifact));
        }
        let record =
            api::ChartRecord { had_reported: true, agent_key: Some("key".into()), ..Default::default() };
        let (chart, record) = ("bootstrap-berlin".into(), record.into());
        let installation =
            Some(Installation { version: 3, chart, releases: Vec::new(), removed: [].into(), record });
        let own = EarlierCharts { highest: 3, installation };
        let found =
            HistoryLookUp::new(&cache, &new, "host".into(), 0, own, Vec::new()).known.installation.unwrap();
        assert_eq!([found.record.had_reported, found.record.agent_key.is_some()], [inherits; 2], "{what}");
    }
}
