//! Kills the controller at each of its writes to the registry, while it signs, rotates keys and deletes charts.
//!
//! A tagged chart always has a signature, and no signature outlives its chart.

use std::time::Duration;

use oci_embedded::Fault;
use oci_registry::Digest;
use serde_json::json;
use solar_controller::actors::shared::app::Options;
use test_support::scene::{delete_target, install_platform, install_target, is_ready, pass};
use test_support::signing::{certificates, index_tag, signers, signing_secret, signs};
use test_support::{Simulation, on_paused_time};

use crate::kill::{Kill, Point, Remains};

const BOOTSTRAPS: &str = "fleet/bootstrap-one";
/// Longer than a successor waits for late requests, and than a change of the Secret takes to be noticed.
const SETTLED: Duration = Duration::from_secs(90);

#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    Rotate,
    Change,
    Delete,
}

/// What follows the kill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Then {
    Continue,
    /// The Target is deleted before the next controller starts, so no job completes the push.
    Abandon,
}

async fn take(sim: &Simulation, step: Step) {
    match step {
        Step::Create => install_target(sim, "one", "charts"),
        Step::Rotate => sim.server.install(signing_secret("fleet", &["second"])).unwrap(),
        Step::Change => {
            sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "a": 1 } } })).await;
        }
        Step::Delete => delete_target(sim, "one").await,
    }
}

/// Returns the digests of the tagged bootstrap charts.
fn charts(sim: &Simulation) -> Vec<Digest> {
    let tags = sim.store.all_tags().into_iter();
    let versions = tags.filter(|((repository, tag), _)| repository == BOOTSTRAPS && tag.starts_with('v'));
    versions.map(|(_, digest)| digest).collect()
}

/// Asserts that the registry has the Target's chart with the signature of its certificate, and no other signature.
fn assert_settled(sim: &Simulation, context: &str) {
    let (charts, target) = (charts(sim), sim.server.get_object("Target", "fleet", "one"));
    let subjects: Vec<_> = sim.store.referrers().into_iter().map(|(.., subject)| subject).collect();
    assert_eq!(subjects, charts, "{context}\n{}", sim.describe());
    let indexes =
        sim.store.all_tags().into_keys().map(|(_, tag)| tag).filter(|tag| tag.starts_with("sha256-"));
    assert_eq!(indexes.collect::<Vec<_>>(), charts.iter().map(index_tag).collect::<Vec<_>>(), "{context}");
    assert_eq!(charts.len(), usize::from(target.is_some()), "{context}\n{}", sim.describe());
    if let Some(target) = target {
        assert!(is_ready(sim, "one"), "{context}\n{}", sim.describe());
        assert_eq!(signers(&sim.store, BOOTSTRAPS, &charts[0]), certificates(&target), "{context}");
    }
}

/// Runs the story up to the step in which the controller is killed. Returns `false` if `point` never came.
async fn run(point: Point, remains: Remains, then: Then) -> bool {
    let mut sim = Simulation::new();
    let kill = Kill::new("controller".to_owned(), point, remains, 1);
    let killer = kill.clone();
    sim.store.set_faults(move |request| {
        let fault = (request.actor == killer.actor).then(|| killer.on_registry(request.operation));
        fault.flatten().unwrap_or(Fault::None)
    });
    install_platform(&sim);
    sim.server.install(signing_secret("fleet", &["first"])).unwrap();
    sim.patch("registries", "fleet", "charts", signs()).await;
    for step in [Step::Create, Step::Rotate, Step::Change, Step::Delete] {
        let context = format!("{point:?} {remains:?} {then:?} in {step:?}");
        take(&sim, step).await;
        if tokio::time::timeout(SETTLED, kill.ended()).await.is_err() {
            assert_settled(&sim, &context);
            continue;
        }
        sim.server.fence(&kill.actor);
        for chart in charts(&sim) {
            assert!(!signers(&sim.store, BOOTSTRAPS, &chart).is_empty(), "a chart is unsigned: {context}");
        }
        if then == Then::Abandon {
            take(&sim, Step::Delete).await;
        }
        let options = Options { takeover_wait: Options::default().takeover_wait, ..test_support::options() };
        sim.running = test_support::start(&sim.server, &sim.store, options, "successor");
        pass(SETTLED).await;
        assert_settled(&sim, &context);
        break;
    }
    sim.shut_down().await;
    kill.is_dead()
}

/// Runs the story once for each write.
fn at_each_write(point: fn(u64) -> Point, remains: Remains, then: Then) {
    let is_reached = |write: &u64| {
        let point = point(*write);
        on_paused_time(move || run(point, remains, then))
    };
    let writes = (1..100).take_while(is_reached).count();
    assert!((15..50).contains(&writes), "{writes} writes");
}

#[test]
fn a_successor_completes_the_signatures() {
    at_each_write(Point::AfterRegistry, Remains::Fenced, Then::Continue);
}

#[test]
fn a_successor_deletes_the_signatures_of_an_abandoned_chart_even_if_they_arrive_late() {
    at_each_write(Point::BeforeRegistry, Remains::Late(1), Then::Abandon);
}
