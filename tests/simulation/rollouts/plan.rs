//! The stages of a seed.

use std::ops::Range;

use serde_json::{Value, json};

/// Thursday, 23:58 in Berlin.
pub const EPOCH: &str = "2026-01-01T22:58:00Z";
/// Times in seconds.
const SOAK: u64 = 12;
pub const BATCH_INTERVAL: u64 = 25;
pub const UNDO_AFTER: u64 = 20;

/// A window, with the seconds after [`EPOCH`] in which it is open.
#[derive(Clone, Debug)]
pub struct Window {
    day: &'static str,
    from: &'static str,
    to: &'static str,
    pub open: Range<u64>,
}

const WINDOWS: [Window; 4] = [
    Window { day: "Thu", from: "22:00", to: "23:59", open: 0..60 },
    Window { day: "Thu", from: "23:59", to: "00:01", open: 60..180 },
    Window { day: "Fri", from: "00:00", to: "00:02", open: 120..240 },
    Window { day: "Fri", from: "23:00", to: "01:00", open: 82_920..90_120 },
];

#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent fields of a stage")]
pub struct Stage {
    /// Also the label `ring` of its Targets.
    pub name: &'static str,
    pub is_manual: bool,
    /// Whether its gate is `Installed`.
    pub needs_reports: bool,
    /// 0 for none.
    pub soak: u64,
    pub batch_size: Option<usize>,
    pub has_interval: bool,
    pub has_deadline: bool,
    pub window: Option<Window>,
    pub max_failed: usize,
    pub max_silent: usize,
    pub min_targets: usize,
}

#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent parts of a story")]
pub struct Plan {
    pub stages: Vec<Stage>,
    pub undoes_by_itself: bool,
    /// Whether a Profile binds the Release.
    pub has_profile: bool,
    pub has_api_faults: bool,
    /// Whether nodes fail, clusters leave an old report behind, and revisions restart.
    pub is_about_health: bool,
    /// Whether users expedite a revision that waits.
    pub is_urgent: bool,
    /// With `maxOffline`, clusters are also switched off and cut off.
    pub max_offline: Option<Value>,
}

impl Stage {
    fn of(name: &'static str, rng: &mut fastrand::Rng) -> Self {
        let mut one_in = |count| rng.u32(0..count) == 0;
        let is_canary = name == "canary";
        let batch_size = one_in(if is_canary { 4 } else { 2 }).then(|| 1 + usize::from(one_in(4)));
        Self {
            name,
            is_manual: one_in(if is_canary { 12 } else { 3 }),
            needs_reports: is_canary || !one_in(6),
            soak: if name != "rest" || one_in(3) { SOAK } else { 0 },
            batch_size,
            has_interval: batch_size.is_some() && one_in(3),
            has_deadline: one_in(6),
            max_failed: one_in(10).into(),
            max_silent: one_in(6).into(),
            min_targets: (is_canary && one_in(3)).into(),
            window: (!is_canary && one_in(5)).then(|| WINDOWS[rng.usize(0..WINDOWS.len())].clone()),
        }
    }

    pub fn has_budget(&self) -> bool {
        self.max_failed + self.max_silent > 0
    }

    fn spec(&self) -> Value {
        let window = |it: &Window| json!({ "days": [it.day], "from": it.from, "to": it.to, "timeZone": "Europe/Berlin" });
        let mut spec = json!({
            "name": self.name,
            "targetSelector": (self.name != "rest").then(|| json!({ "matchLabels": { "ring": self.name } })),
            "approval": self.is_manual.then_some("Manual"),
            "gate": (!self.needs_reports).then_some("Rendered"),
            "soak": (self.soak > 0).then(|| format!("{}s", self.soak)),
            "batchSize": self.batch_size,
            "batchInterval": self.has_interval.then(|| format!("{BATCH_INTERVAL}s")),
            "deadline": self.has_deadline.then_some("1m"),
            "window": self.window.as_ref().map(window),
            "maxFailed": self.max_failed,
            "maxSilent": self.max_silent,
            "minTargets": self.min_targets,
        });
        spec.as_object_mut().unwrap().retain(|_, value| !value.is_null() && *value != 0);
        spec
    }
}

impl Plan {
    pub fn of(seed: u64, is_about_health: bool, rng: &mut fastrand::Rng) -> Self {
        let names = if rng.u32(0..3) == 0 { &["canary", "early", "rest"][..] } else { &["canary", "rest"] };
        Self {
            stages: names.iter().map(|name| Stage::of(name, rng)).collect(),
            undoes_by_itself: rng.u32(0..4) == 0 || is_about_health,
            is_about_health,
            has_profile: rng.bool(),
            has_api_faults: seed % 2 == 1,
            // The seed itself decides these, so that the known seeds draw the same numbers.
            is_urgent: seed % 10 == 5,
            max_offline: match seed % 20 {
                _ if is_about_health => None,
                2 | 3 => Some("50%".into()),
                10 | 17 => Some("100%".into()),
                14 => Some(1.into()),
                _ => None,
            },
        }
    }

    /// Returns the stages of the first Targets.
    pub fn fleet(&self, rng: &mut fastrand::Rng) -> Vec<usize> {
        let canaries = [0, 1, 1, 1, 2, 2, 2, 2][rng.usize(0..8)];
        let mut stages = vec![0; canaries];
        stages.extend(1..self.stages.len());
        stages.resize(stages.len().max(rng.usize(3..5)), self.stages.len() - 1);
        stages
    }

    /// Returns `spec.rollout`.
    pub fn spec(&self) -> Value {
        let stages: Vec<_> = self.stages.iter().map(Stage::spec).collect();
        let mut spec =
            json!({ "stages": stages, "undoAfter": self.undoes_by_itself.then(|| format!("{UNDO_AFTER}s")) });
        if let Some(most) = &self.max_offline {
            spec["maxOffline"] = most.clone();
        }
        spec
    }
}
