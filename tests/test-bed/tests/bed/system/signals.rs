//! Tests rely on a suspended process doing nothing.
#![cfg(target_os = "linux")]

use std::process::{Command, Stdio};

use test_bed::{Guarded, Signal};

#[test]
fn a_process_has_stopped_when_the_call_that_suspends_it_returns() {
    let mut child = Guarded::spawn(Command::new("cat").stdin(Stdio::piped()));
    let path = format!("/proc/{}/stat", child.id());
    let is_stopped = || std::fs::read_to_string(&path).unwrap().contains(") T ");
    for round in 0..200 {
        child.signal(Signal::STOP);
        assert!(is_stopped(), "round {round}");
        // A second signal must not wait for a second stop.
        test_bed::signal(child.id(), Signal::STOP);
        child.signal(Signal::CONT);
        assert!(!is_stopped(), "round {round}");
    }
}
