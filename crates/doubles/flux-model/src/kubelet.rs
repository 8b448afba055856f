//! What a kubelet reports about a Pod with one container. The tests of `solar-report` compare it with a real one.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

/// The delay before the second restart. The first has none, and each further one doubles it.
const FIRST_BACKOFF: i64 = 10;
const LONGEST_BACKOFF: i64 = 300;

/// What the program in a container does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Program {
    /// It is ready at once, and stays so.
    #[default]
    Serves,
    /// It runs, and fails its readiness probe.
    FailsProbe,
    /// It ends with an error a second after each start, without having been ready.
    Crashes,
    /// It is ready for so many seconds after each start, and then ends with an error.
    CrashesAfter(i64),
    /// It is ready for so many seconds after each start, and then runs out of memory.
    RunsOutOfMemoryAfter(i64),
}

#[derive(Clone, Copy, Debug)]
struct End {
    started: Timestamp,
    finished: Timestamp,
    reason: &'static str,
    exit_code: u8,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Running { since: Timestamp, ends: Option<Timestamp> },
    BackingOff { until: Timestamp },
}

/// A Pod on a played node. Times are whole seconds.
#[derive(Clone, Debug)]
pub struct Pod {
    program: Program,
    state: State,
    restarts: u32,
    /// The crashes since its node started.
    crashes: u32,
    last_end: Option<End>,
    started: Timestamp,
    sandbox: Timestamp,
    /// Its condition `Ready`, and since when.
    ready: (bool, Timestamp),
    is_node_down: bool,
}

fn after(time: Timestamp, seconds: i64) -> Timestamp {
    time.saturating_add(SignedDuration::from_secs(seconds)).unwrap_or(time)
}

impl Pod {
    /// Starts a Pod.
    pub fn new(program: Program, now: Timestamp) -> Self {
        let mut pod = Self {
            program,
            state: State::BackingOff { until: now },
            restarts: 0,
            crashes: 0,
            last_end: None,
            started: now,
            sandbox: now,
            ready: (false, now),
            is_node_down: false,
        };
        pod.run(now, now);
        pod
    }

    /// Changes what its program does, with effect from `now`. A program that is repaired is started at once.
    pub fn set(&mut self, program: Program, now: Timestamp) {
        self.program = program;
        match self.state {
            State::Running { .. } if program == Program::Crashes => self.crash(now),
            State::Running { since, .. } => self.run(since, now),
            State::BackingOff { .. } => self.restart(now),
        }
    }

    /// Lets its node fail. Kubernetes then marks it as not ready, and nothing else changes.
    pub fn lose_node(&mut self, now: Timestamp) {
        self.is_node_down = true;
        self.set_ready(false, now);
    }

    /// Lets its node come back after a reboot.
    pub fn reboot(&mut self, now: Timestamp) {
        if let State::Running { since, .. } = self.state {
            self.last_end = Some(End { started: since, finished: now, reason: "Unknown", exit_code: 255 });
        }
        (self.is_node_down, self.sandbox, self.crashes) = (false, now, 0);
        self.restart(now);
    }

    /// Returns when its status changes by itself.
    pub fn next_change(&self) -> Option<Timestamp> {
        match self.state {
            _ if self.is_node_down => None,
            State::Running { ends, .. } => ends,
            State::BackingOff { until } => Some(until),
        }
    }

    /// Makes the next change, unless that comes after `now`. Returns its time.
    pub fn step(&mut self, now: Timestamp) -> Option<Timestamp> {
        let at = self.next_change().filter(|at| *at <= now)?;
        match self.state {
            State::Running { .. } => self.crash(at),
            State::BackingOff { .. } => self.restart(at),
        }
        Some(at)
    }

    /// Returns its condition `Ready`.
    pub fn is_ready(&self) -> bool {
        self.ready.0
    }

    /// Returns its status. `containers` are the names and images of its containers, which all do the same.
    pub fn status(&self, containers: &[(&str, &str)]) -> Value {
        let (state, is_ready) = match self.state {
            State::Running { since, .. } => (json!({ "running": { "startedAt": since } }), self.serves()),
            State::BackingOff { .. } => (json!({ "waiting": { "reason": "CrashLoopBackOff" } }), false),
        };
        let last = self.last_end.map_or(json!({}), |End { started, finished, reason, exit_code }| {
            json!({ "terminated": { "reason": reason, "exitCode": exit_code, "startedAt": started, "finishedAt": finished } })
        });
        let container = |(name, image): &(&str, &str)| {
            json!({
                "name": name, "image": image, "imageID": "", "ready": is_ready, "restartCount": self.restarts,
                "state": state, "lastState": last,
            })
        };
        let condition = |type_: &str, holds: bool, since: Timestamp| json!({ "type": type_, "status": if holds { "True" } else { "False" }, "lastTransitionTime": since });
        json!({
            "phase": "Running",
            "startTime": self.started,
            "conditions": [
                condition("PodReadyToStartContainers", true, self.sandbox),
                condition("Ready", self.ready.0, self.ready.1),
                condition("ContainersReady", is_ready, self.ready.1),
            ],
            "containerStatuses": containers.iter().map(container).collect::<Vec<_>>(),
        })
    }

    fn serves(&self) -> bool {
        !matches!(self.program, Program::FailsProbe | Program::Crashes)
    }

    fn set_ready(&mut self, is_ready: bool, now: Timestamp) {
        if self.ready.0 != is_ready {
            self.ready = (is_ready, now);
        }
    }

    fn restart(&mut self, now: Timestamp) {
        self.restarts += 1;
        self.run(now, now);
    }

    /// Lets the container that started at `since` follow its program from `now` on.
    fn run(&mut self, since: Timestamp, now: Timestamp) {
        let ends = match self.program {
            Program::Serves | Program::FailsProbe => None,
            Program::Crashes => Some(after(now, 1)),
            Program::CrashesAfter(seconds) | Program::RunsOutOfMemoryAfter(seconds) => {
                Some(after(now, seconds))
            }
        };
        self.state = State::Running { since, ends };
        self.set_ready(self.serves(), now);
    }

    fn crash(&mut self, now: Timestamp) {
        let State::Running { since, .. } = self.state else { return };
        let (reason, exit_code) = if matches!(self.program, Program::RunsOutOfMemoryAfter(_)) {
            ("OOMKilled", 137)
        } else {
            ("Error", 1)
        };
        let delay = self
            .crashes
            .checked_sub(1)
            .map_or(0, |doublings| (FIRST_BACKOFF << doublings.min(5)).min(LONGEST_BACKOFF));
        self.last_end = Some(End { started: since, finished: now, reason, exit_code });
        self.state = State::BackingOff { until: after(now, delay) };
        self.crashes += 1;
        self.set_ready(false, now);
    }
}
