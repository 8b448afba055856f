//! Queued events are written during shutdown, within the grace period.

use std::time::Duration;

use kube_embedded::{Fault, FaultRule, Verb};
use solar_controller::actors::root::State;
use solar_controller::adapters::kubernetes::Regarding;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::event::NewEvent;
use test_support::{Simulation, on_paused_time};
use tokio::time::Instant;

fn emit(sim: &Simulation, number: usize) {
    for number in 0..number {
        let regarding = Regarding {
            kind: "Target",
            name: ObjectName::new("default", "edge"),
            uid: "1".into(),
            resource_version: None,
        };
        let order = NewEvent { warning: false, reason: "Tested", note: format!("event {number}") };
        sim.running.app.events.emit(regarding, order);
    }
}

#[test]
fn queued_events_are_written_before_the_controller_ends() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.until("the controller runs", |sim| *sim.running.state.borrow() == State::Running).await;
        emit(&sim, 50);
        sim.running.shut_down().await;
        assert_eq!(*sim.running.state.borrow(), State::Stopped);
        assert_eq!(sim.server.count("events"), 50);
    });
}

#[test]
fn events_that_cannot_be_written_do_not_delay_the_shutdown_beyond_the_grace_period() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.until("the controller runs", |sim| *sim.running.state.borrow() == State::Running).await;
        sim.server.add_fault(FaultRule::new(Fault::Hang).verb(Verb::Create).resource("events"));
        emit(&sim, 50);
        let began = Instant::now();
        sim.running.shut_down().await;
        let grace = sim.running.app.options.shutdown_grace;
        assert!(began.elapsed() <= grace + Duration::from_millis(100), "{:?}", began.elapsed());
    });
}
