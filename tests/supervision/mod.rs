//! Lets the main parts of the controller panic or stop during a delivery, and checks that it recovers or that the process
//! ends. The results are compared with the table in `tests/supervision/outcomes.md`, which this test can also write.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use object_actors::{HookAction, PollHook};
use serde_json::json;
use solar_controller::actors::root::State;
use test_support::{Simulation, on_paused_time};
use tokio::time::Instant;

/// The kinds of object actors. Each has an object (plural name of its kind, and name; empty means any) and a change of
/// that object which wakes the actor.
const KINDS: [(&str, &str, &str, &str); 13] = [
    ("Target", "targets", "edge-1", r#"{"spec": {"userdata": {"site": "bremen"}}}"#),
    (
        "RenderTask",
        "rendertasks",
        "",
        r#"{"metadata": {"annotations": {"solar.opendefense.cloud/render-request": "again"}}}"#,
    ),
    ("RenderArtifact", "renderartifacts", "", r#"{"spec": {"registryRef": null}}"#),
    ("Release", "releases", "probe", r#"{"spec": {"priority": 5}}"#),
    ("ReleaseBinding", "releasebindings", "edge-1-web-stable", r#"{"spec": {"targetRef": {"name": "lab"}}}"#),
    ("RegistryBinding", "registrybindings", "lab-charts", r#"{"spec": {"targetRef": {"name": "edge-1"}}}"#),
    ("Profile", "profiles", "probe", r#"{"spec": {"userdata": {"a": 1}}}"#),
    ("ProfileBindings", "targets", "edge-1", r#"{"metadata": {"labels": {"ring": "none"}}}"#),
    ("ComponentVersion", "componentversions", "podinfo-6.7.0", r#"{"spec": {"namespace": "touched"}}"#),
    ("RegistryProtection", "registries", "charts", TOUCHED),
    ("ReleaseProtection", "releases", "probe", r#"{"spec": {"priority": 6}}"#),
    (
        "ComponentVersionProtection",
        "componentversions",
        "podinfo-6.7.1",
        r#"{"spec": {"namespace": "touched-again"}}"#,
    ),
    ("ComponentProtection", "components", "podinfo", TOUCHED),
];
const REGISTRY_ACTOR: &str = "the registry actor";
const TOUCHED: &str = r#"{"metadata": {"labels": {"touched": "yes"}}}"#;

/// A fault to inject, with its row in the table.
#[derive(Clone, Debug)]
struct Case {
    part: String,
    stage: &'static str,
    how: HookAction,
    /// Where the fault is injected.
    place: Place,
    when: When,
    lost: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    /// Polls of tasks whose labels have this prefix.
    Task(String),
    /// Messages with this name, to actors whose names have this prefix.
    Message(String, &'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    /// From the start.
    Starting,
    /// When all actors are idle, and the object of the kind with this index in [`KINDS`] is changed.
    Resting(usize),
    /// During the shutdown.
    Ending,
}

impl Place {
    /// Returns whether `label` is at this place. A label with " handles " belongs to a message, any other to a task.
    fn is(&self, label: &str) -> bool {
        match (self, label.split_once(" handles ")) {
            (Self::Task(task), None) => label.starts_with(task),
            (Self::Message(actor, message), Some((who, what))) => who.starts_with(actor) && what == *message,
            _ => false,
        }
    }
}

/// Returns whether `label` shows that `who` works again: a poll of its task, or a message to the registry actor, which
/// has no task.
fn is_again(who: &str, label: &str) -> bool {
    who == label || (who == REGISTRY_ACTOR && label.split_once(" handles ").is_some_and(|(of, _)| of == who))
}

/// The result of a case.
#[derive(Debug)]
enum Outcome {
    /// The part worked again after this time.
    Again(Duration),
    /// The part was no longer needed.
    NotNeeded,
    /// The process ended after this time, for this reason.
    Ends(Duration, String),
}

fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (number, (kind, ..)) in KINDS.into_iter().enumerate() {
        let actor = format!("{kind} ");
        let mut add = |stage, how, place, when, lost| {
            cases.push(Case { part: format!("{kind} actor"), stage, how, place, when, lost });
        };
        let message = |what| Place::Message(actor.clone(), what);
        for how in [HookAction::Panic, HookAction::Stop] {
            add(
                "started: its first notification",
                how,
                message("a notification"),
                When::Starting,
                "nothing; a timer notifies the actor again",
            );
            add(
                "idle: a notification",
                how,
                message("a notification"),
                When::Resting(number),
                "nothing; a timer notifies the actor again",
            );
            // The only object of these kinds never has to wait for a permit, because no other actor is active at that
            // time.
            if !["ComponentProtection", "RegistryBinding", "Profile"].contains(&kind) {
                add(
                    "its permit",
                    how,
                    message("its permit"),
                    When::Starting,
                    "the permit; the actor requests another",
                );
            }
            // Reconciles of protections have nothing to do here. They end at their first poll, without a task.
            if !kind.ends_with("Protection") {
                add(
                    "its reconcile ends",
                    how,
                    message("the end of a reconcile"),
                    When::Starting,
                    "the time of the next reconcile, and a requested background task",
                );
            }
        }
        add(
            "reconciling",
            HookAction::Panic,
            Place::Task(actor.clone()),
            When::Starting,
            "the reconcile and the messages that it was handling; the senders repeat them",
        );
        add(
            "stopping: reconciling",
            HookAction::Panic,
            Place::Task(actor.clone()),
            When::Ending,
            "the reconcile; the next process repeats it",
        );
    }
    let mut add = |part: &str, stage, how, place, when, lost| {
        cases.push(Case { part: part.to_owned(), stage, how, place, when, lost });
    };
    add(
        "job of a RenderTask",
        "running",
        HookAction::Panic,
        Place::Task("job of ".into()),
        When::Starting,
        "the render; the RenderTask tries again",
    );
    add(
        "background task of a Target",
        "running",
        HookAction::Panic,
        Place::Task("background task of Target".into()),
        When::Starting,
        "its result; the Target starts it again",
    );
    add(
        "check of a ComponentVersion",
        "running",
        HookAction::Panic,
        Place::Task("check of ".into()),
        When::Starting,
        "the check, which counts as unanswered; the next one follows as scheduled",
    );
    for message in ["CheckManifest", "the end of a check"] {
        for how in [HookAction::Panic, HookAction::Stop] {
            add(
                REGISTRY_ACTOR,
                message,
                how,
                Place::Message(REGISTRY_ACTOR.to_owned(), message),
                When::Starting,
                "its queue and the running checks; each ComponentVersion asks again; the rate limit stays",
            );
        }
    }
    for loop_ in ["Target", "RenderTask", "RenderArtifact", "RenderBinding"] {
        let place = Place::Task(format!("watch of {loop_}"));
        add(
            &format!("watch loop of {loop_}"),
            "running",
            HookAction::Panic,
            place,
            When::Starting,
            "its position in the stream; it lists all objects again",
        );
    }
    let parts = [
        ("the root", "a kind that is listed"),
        ("the render pool", "a submission"),
        ("a watch", "its start"),
    ];
    for (part, message) in parts {
        for how in [HookAction::Panic, HookAction::Stop] {
            add(
                part,
                message,
                how,
                Place::Message(part.to_owned(), message),
                When::Starting,
                "everything in memory; the next process reads it from the API server",
            );
        }
    }
    for task in ["timers", "events"] {
        let part = format!("the {task}");
        add(
            &part,
            "running",
            HookAction::Panic,
            Place::Task(task.to_owned()),
            When::Starting,
            "everything in memory; the next process reads it from the API server",
        );
    }
    cases
}

/// Injects one fault, and measures the time until the affected part works again.
struct Injection {
    case: Case,
    state: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    armed: bool,
    hit: Option<(Instant, String)>,
    again: Option<Instant>,
}

impl Injection {
    fn hook(self: &Arc<Self>) -> PollHook {
        let injection = self.clone();
        Arc::new(move |label| injection.look(label))
    }

    fn look(&self, label: &str) -> HookAction {
        let mut progress = self.state.lock().unwrap();
        let place = &self.case.place;
        match &progress.hit {
            None if progress.armed && place.is(label) => {
                // The name of the task or actor, to recognise it later.
                let who = label.split_once(" handles ").map_or(label, |(who, _)| who);
                progress.hit = Some((Instant::now(), who.to_owned()));
                self.case.how
            }
            Some((_, who)) if progress.again.is_none() && is_again(who, label) => {
                progress.again = Some(Instant::now());
                HookAction::Go
            }
            _ => HookAction::Go,
        }
    }

    fn arm(&self) {
        self.state.lock().unwrap().armed = true;
    }

    fn was_hit(&self) -> bool {
        self.state.lock().unwrap().hit.is_some()
    }

    fn since_hit(&self) -> Duration {
        self.state.lock().unwrap().hit.as_ref().map_or(Duration::ZERO, |(hit, _)| hit.elapsed())
    }

    fn outcome(&self) -> Outcome {
        let progress = self.state.lock().unwrap();
        let (hit, _) = progress.hit.clone().unwrap();
        progress.again.map_or(Outcome::NotNeeded, |again| Outcome::Again(again - hit))
    }
}

async fn run(case: Case) -> Outcome {
    let injection = Arc::new(Injection { case: case.clone(), state: Mutex::default() });
    if case.when == When::Starting {
        injection.arm();
    }
    // Otherwise there would be no idle actors.
    let mut options = test_support::without_passivation();
    if matches!(case.place, Place::Message(_, "its permit")) {
        // Actors only have to wait for a permit if there are few.
        options.max_concurrent_reconciles = 1;
    }
    let sim = Simulation::hooked(options, injection.hook());
    sim.install_examples();
    sim.install_descriptor().await;
    let spec =
        json!({ "targetRef": { "name": "lab", "namespace": "fleet" }, "registryRef": { "name": "charts" } });
    sim.server.install(test_support::object("RegistryBinding", "platform", "lab-charts", spec)).unwrap();
    if case.when != When::Starting {
        sim.until("all Targets are ready", Simulation::all_ready).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
    injection.arm();
    match case.when {
        When::Starting => {}
        When::Resting(number) => touch(&sim, number).await,
        When::Ending => {
            // All actors get work, so that reconciles are running when the shutdown begins.
            disturb_all(&sim).await;
            sim.until("a reconcile begins", |_| injection.was_hit()).await;
            sim.running.shut_down().await;
            assert_eq!(*sim.running.state.borrow(), State::Stopped);
            return injection.outcome();
        }
    }
    let mut state = sim.running.state.clone();
    let failed = async {
        match state.wait_for(|state| matches!(state, State::Failed(_))).await.map(|state| state.clone()) {
            Ok(State::Failed(reason)) => reason,
            _ => "the root has ended".to_owned(),
        }
    };
    let works = async {
        sim.until("the fault strikes", |_| injection.was_hit()).await;
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.until("it works again", |_| matches!(injection.outcome(), Outcome::Again(_))).await;
        // Later changes must work, too.
        let change = json!({ "spec": { "values": { "replicaCount": 7 } } });
        sim.patch("releases", "fleet", "web-next", change).await;
        sim.until("the change arrives", |sim| {
            let target = sim.server.get_object("Target", "fleet", "staging").unwrap();
            target["status"]["bootstrapVersion"] == 2 && sim.all_ready()
        })
        .await;
    };
    tokio::select! {
        biased;
        reason = failed => Outcome::Ends(injection.since_hit(), reason),
        () = works => injection.outcome(),
    }
}

async fn touch(sim: &Simulation, number: usize) {
    let (_, plural, name, patch) = KINDS[number];
    let found =
        sim.server.objects(plural).find(|object| name.is_empty() || object["metadata"]["name"] == name);
    let found = found.unwrap_or_else(|| panic!("no {plural} {name}"));
    let text = |field: &str| found["metadata"][field].as_str().unwrap().to_owned();
    sim.patch(plural, &text("namespace"), &text("name"), serde_json::from_str(patch).unwrap()).await;
}

async fn disturb_all(sim: &Simulation) {
    for number in 0..KINDS.len() {
        touch(sim, number).await;
    }
}

fn row(case: &Case) -> String {
    let Case { part, stage, lost, .. } = case;
    let how = if case.how == HookAction::Panic { "panics" } else { "is stopped" };
    println!("{part}: {stage}: {how}");
    let case = case.clone();
    let (who, after) = match on_paused_time(move || run(case)) {
        Outcome::Again(after) => ("itself", format!("{:.1} s", after.as_secs_f64())),
        Outcome::NotNeeded => ("the next process", "-".to_owned()),
        Outcome::Ends(after, reason) => (
            "the supervisor of the process, which exits",
            format!("{:.1} s: `{reason}`", after.as_secs_f64()),
        ),
    };
    format!("| {part} | {stage} | {how} | {lost} | {who} | {after} |\n")
}

#[test]
fn the_actor_of_a_target_recovers_from_a_crash_as_documented() {
    let rows: Vec<_> = cases().iter().filter(|case| case.part == cases()[0].part).map(row).collect();
    assert!(rows.len() > 1 && rows[0].contains("Target"), "{rows:?}");
    assert!(include_str!("outcomes.md").contains(&rows.concat()), "{}", rows.concat());
}

#[cfg(feature = "all-tests")]
mod simulated {
    use std::collections::BTreeMap;
    use std::num::NonZeroUsize;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Runs all cases on all cores, each on its own thread. Returns their rows in order.
    #[allow(clippy::disallowed_methods, reason = "each run has its own thread and its own virtual time")]
    fn rows() -> Vec<String> {
        let cases = cases();
        let (next, rows) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
        let threads = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let number = cases.iter().position(|other| std::ptr::eq(other, case));
                        let row = row(case);
                        rows.lock().unwrap().insert(number, row);
                    }
                });
            }
        });
        rows.into_inner().unwrap().into_values().collect()
    }

    #[test]
    fn every_part_recovers_from_a_crash_or_ends_the_process_as_documented() {
        let rows = rows().concat();
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/supervision/outcomes.md");
        let text = std::fs::read_to_string(path).unwrap();
        let (before, rest) = text.split_once("<!-- table -->\n").expect("the mark of the table");
        let (stands, after) = rest.split_once("<!-- end -->").expect("the mark of the table's end");
        let table = format!(
            "| part | stage | fault | what is lost | restarted by | after |\n| --- | --- | --- | --- | --- | --- |\n{rows}"
        );
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, format!("{before}<!-- table -->\n{table}<!-- end -->{after}")).unwrap();
            return;
        }
        assert_eq!(stands, table, "tests/supervision/outcomes.md is outdated; UPDATE_DOCS=1 updates it");
    }
}
