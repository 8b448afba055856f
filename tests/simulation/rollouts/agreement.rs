//! The gates, the counts, the conditions of the Targets and the deliveries behind the page must agree.

use serde_json::json;
use solar_api::WorkloadCounts;
use solar_core::audit::{Line, Logged};
use solar_core::delivery::{Contact, State, WorkloadState};
use solar_core::naming::object::ObjectName;
use solar_core::targets::deliveries;
use solar_explain::grid::Cell;
use test_support::Simulation;

use super::attempt::PromisesKept;
use super::commands::COPY;

/// Checks a fleet whose Targets are not suspended.
pub fn check(sim: &Simulation) -> PromisesKept {
    let status = sim.server.get_object("Release", "fleet", "web").unwrap()["status"].take();
    let app = &sim.running.app;
    let (cache, wanted) = (app.cache.read(), status["rollout"]["revision"].as_str());
    let mut counts = json!({ "installed": 0, "installing": 0, "failed": 0, "unknown": 0 });
    let (mut pushed, mut workloads) = (0, WorkloadCounts::default());
    let published = Cell::published(&cache, &ObjectName::new("fleet", "web"));
    for target in cache.targets.iter().filter(|target| &*target.meta.name.name != COPY) {
        let name = &target.meta.name.name;
        // A backup can bring back a Target that was being deleted.
        if sim.server.objects("ReleaseBinding").all(|binding| binding["spec"]["targetRef"]["name"] != **name)
        {
            continue;
        }
        let report = cache.reports.get(&target.meta.name).and_then(|it| it.observation.as_ref());
        let reported = report.map(|it| it.version);
        let [delivery] = &deliveries(&cache, target, app.clock.wall())[..] else {
            return Err(format!("{name} does not have one delivery"));
        };
        let count = &mut counts[format!("{:?}", delivery.count(wanted)).to_lowercase()];
        *count = json!(count.as_u64().unwrap() + 1);
        if let Some(state) = WorkloadState::of(delivery, wanted, true) {
            *state.in_counts(&mut workloads) += 1;
            let seen = published.get(&target.meta.name).and_then(|it| it.state);
            if seen.is_some_and(|it| it != state) {
                return Err(format!("a team sees {name} as {seen:?}, but it is {state:?}"));
            }
        }
        // A new process logs each workload again.
        let lines = Logged::default().news(&cache, target, std::slice::from_ref(delivery));
        let runs_it = |it: &Line| it.state == "Installed" && Some(&*it.revision) == wanted;
        if delivery.state == State::Installed
            && delivery.content.as_deref() == wanted
            && !lines.iter().any(runs_it)
        {
            return Err(format!("{name} runs {wanted:?}, but the audit log would have {lines:?}"));
        }
        pushed += u64::from(delivery.is_pushed && delivery.content.as_deref() == wanted);
        let shown = sim.condition("Target", "fleet", name, "Installed").unwrap_or_default().1;
        let expected: &[&str] = match (&delivery.state, delivery.contact) {
            (_, Contact::None) => &[""],
            (_, Contact::Lost(_)) => &["Silent"],
            // The condition also covers the bootstrap chart.
            _ if report.is_some_and(|it| it.bootstrap.state.is_problem()) => {
                &["Failed", "Installing", "Unhealthy"]
            }
            (State::Installed, _) if reported != Some(target.status.get().bootstrap_version) => {
                &["Installing"]
            }
            (State::Installed, _) => &["UpToDate"],
            (State::Failed(_), _) => &["Failed", "Unhealthy"],
            (State::Obstructed(_), _) => &["Failed"],
            (State::Degraded(_), _) => &["Installing", "Unhealthy"],
            _ => &["Installing"],
        };
        if !expected.contains(&shown.as_str()) {
            return Err(format!("{name} shows {shown:?} for {delivery:?}"));
        }
    }
    if status["targets"] != counts && !(status["targets"].is_null() && cache.reports.is_empty()) {
        return Err(format!("the Release counts {}, but its deliveries are {counts}", status["targets"]));
    }
    if !status["targets"].is_null() && status["summary"]["workloads"] != json!(workloads) {
        return Err(format!("the summary is {}, but the workloads are {workloads:?}", status["summary"]));
    }
    gates_agree(sim, &status["rollout"], counts["installed"].as_u64().unwrap(), pushed)
}

/// Checks that no more Targets are done than have passed their gate or are skipped.
fn gates_agree(sim: &Simulation, state: &serde_json::Value, installed: u64, pushed: u64) -> PromisesKept {
    let spec = sim.server.get_object("Release", "fleet", "web").unwrap()["spec"]["rollout"].take();
    let list = |value: &serde_json::Value| value.as_array().cloned().unwrap_or_default();
    let skipped = list(&spec["skips"]).iter().filter(|it| it["revision"] == state["revision"]).count() as u64;
    let (mut done, mut done_with_report) = (0, 0);
    for (stage, spec) in list(&state["stages"]).iter().zip(list(&spec["stages"])) {
        let count = stage["done"].as_u64().unwrap_or_default();
        done += count;
        done_with_report += if spec["gate"] == "Rendered" { 0 } else { count };
    }
    if done > pushed + skipped || done_with_report > installed + skipped {
        return Err(format!("{done} Targets are done, but {pushed} have the chart and {installed} run it"));
    }
    Ok(())
}
