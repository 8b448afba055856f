//! One container of a Pod: what it does now, and which of its restarts count.
//!
//! Only reasons and exit codes are read. A termination message may contain anything.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use solar_api::Restarts;

use crate::objects::time;
use crate::trouble::after;

/// The reasons of the kubelet for a container that it cannot start as it is specified.
const OBSTACLES: [(&str, &str); 7] = [
    ("ErrImagePull", "cannot pull its image"),
    ("ImagePullBackOff", "cannot pull its image"),
    ("ErrImageNeverPull", "cannot pull its image"),
    ("InvalidImageName", "cannot pull its image"),
    ("CreateContainerConfigError", "cannot be created"),
    ("CreateContainerError", "cannot be created"),
    ("RunContainerError", "cannot be started"),
];
/// Those of them that the node or the registry may have caused.
const FAILED_PULLS: [&str; 2] = ["ErrImagePull", "ImagePullBackOff"];
/// The reasons for the end of a container that was gone when its node came back.
const LOST_WITH_NODE: [&str; 2] = ["Unknown", "ContainerStatusUnknown"];
/// After this long without a crash, the kubelet forgives the earlier ones.
pub(crate) const CRASH_LOOP: SignedDuration = SignedDuration::from_mins(10);
/// The kubelet only waits this long for a restart from the third crash in a row on.
const THIRD_BACKOFF: SignedDuration = SignedDuration::from_secs(20);
pub(crate) const MAX_NAME: usize = 253;
const MAX_REASON: usize = 64;

/// Returns the part of a name or a reason that such a text can have.
pub(crate) fn word(text: &str, limit: usize) -> Box<str> {
    text.chars().filter(|it| it.is_ascii_alphanumeric() || "-.".contains(*it)).take(limit).collect()
}

/// Returns the image of a container whose pull has failed, unless that is no name of an image.
pub(crate) fn unpulled_image(status: &Value) -> Option<Box<str>> {
    let has_failed =
        status["state"]["waiting"]["reason"].as_str().is_some_and(|it| FAILED_PULLS.contains(&it));
    let is_name = |image: &&str| {
        image.len() <= 2 * MAX_NAME
            && image.chars().all(|it| it.is_ascii_alphanumeric() || "-._/:@".contains(it))
    };
    status["image"].as_str().filter(|_| has_failed).filter(is_name).map(Into::into)
}

/// What a container does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Ready,
    /// It runs, and is not ready.
    Unready,
    /// It has ended, and waits for its restart.
    Down,
    /// The kubelet prepares it; with the reason.
    Preparing(Box<str>),
    /// The kubelet cannot start it; with the predicate of a sentence about it.
    Blocked(Box<str>),
}

/// The end of one run of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct End {
    /// The reason and the exit code.
    pub cause: Box<str>,
    pub started: Option<Timestamp>,
    pub finished: Option<Timestamp>,
    pub is_by_node: bool,
}

/// A container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Container {
    pub name: Box<str>,
    pub activity: Activity,
    /// Whether it is blocked because a pull of its image has failed.
    pub lacks_image: bool,
    /// Since when it has been running or blocked, if that is known.
    pub since: Option<Timestamp>,
    /// How often it has ended. The kubelet only counts an end once it has restarted the container.
    pub ends: u64,
    pub last_end: Option<Box<End>>,
    /// Whether it has been ready since its Pod or its node started. Until then, restarts are normal.
    pub was_ready: bool,
    /// The times of the last ends that count, the oldest first.
    pub restarts: Vec<Timestamp>,
}

impl Container {
    /// Reads a container's status. Its Pod got its present sandbox at `sandbox`, and so all earlier ends were the node's work.
    pub fn of(status: &Value, sandbox: Option<Timestamp>, was_ready: bool) -> Self {
        let (state, waiting) = (&status["state"], status["state"]["waiting"]["reason"].as_str());
        let ended =
            [&state["terminated"], &status["lastState"]["terminated"]].into_iter().find(|it| it.is_object());
        let obstacle = OBSTACLES.iter().find(|(reason, _)| Some(*reason) == waiting);
        let activity = if let Some((reason, predicate)) = obstacle {
            let lack = lack(&state["waiting"]["message"]);
            Activity::Blocked(format!("{} ({reason})", lack.as_deref().unwrap_or(predicate)).into())
        } else if state["terminated"].is_object() || waiting == Some("CrashLoopBackOff") {
            Activity::Down
        } else if let Some(reason) = waiting {
            Activity::Preparing(word(reason, MAX_REASON))
        } else if status["ready"] == true {
            Activity::Ready
        } else {
            Activity::Unready
        };
        Self {
            name: word(status["name"].as_str().unwrap_or_default(), MAX_NAME),
            ends: status["restartCount"]
                .as_u64()
                .unwrap_or_default()
                .saturating_add((activity == Activity::Down).into()),
            last_end: ended.map(|ended| Box::new(End::of(ended, sandbox))),
            since: time(&state["running"]["startedAt"]),
            was_ready: was_ready || activity == Activity::Ready,
            activity,
            lacks_image: waiting.is_some_and(|it| FAILED_PULLS.contains(&it)),
            restarts: Vec::new(),
        }
    }

    /// Counts its last end if that is new. Without an `earlier` state, its Pod was running before the reporter was.
    pub fn continues(&mut self, earlier: Option<&Self>, now: Timestamp) {
        let was_ready = earlier.map_or(self.was_ready, |it| it.was_ready);
        let is_new = self.ends > earlier.map_or(0, |it| it.ends);
        let is_by_node = is_new && self.last_end.as_ref().is_some_and(|it| it.is_by_node);
        // The kubelet may remove a dead container before it reports the next one.
        if self.last_end.is_none() && !is_new {
            self.last_end = earlier.and_then(|it| it.last_end.clone());
        }
        self.restarts = earlier.map(|it| it.restarts.clone()).unwrap_or_default();
        if is_new && was_ready && !is_by_node {
            // The clock of the node may be wrong, so it only dates what the reporter has missed.
            let finished = self.last_end.as_ref().and_then(|it| it.finished).filter(|_| earlier.is_none());
            self.restarts.push(finished.map_or(now, |finished| finished.min(now)));
            self.restarts.drain(..self.restarts.len().saturating_sub(Restarts::TOO_MANY));
        }
        self.was_ready = self.activity == Activity::Ready || was_ready && !is_by_node;
        let is_blocked = |it: &Self| matches!(it.activity, Activity::Blocked(_));
        if let Some(earlier) = earlier.filter(|_| is_blocked(self)) {
            self.since = if is_blocked(earlier) { earlier.since } else { Some(now) };
        }
    }

    /// Adds the two crashes before the only known one, if its delay shows them. They came before its run began. Soon after its
    /// Pod has `started`, they may have been those of a normal start.
    pub fn infer_loop(&mut self, started: Option<Timestamp>) {
        let (&[last], Some(began)) = (&self.restarts[..], self.last_end.as_ref().and_then(|it| it.started))
        else {
            return;
        };
        let was_delayed =
            self.since >= Some(after(last, THIRD_BACKOFF)) && self.ends >= Restarts::TOO_MANY as u64;
        if was_delayed && began <= last && started.is_some_and(|started| last > after(started, CRASH_LOOP)) {
            self.restarts = vec![began, began, last];
        }
    }

    /// Returns whether it has been started, and so has got its image.
    pub fn has_run(&self) -> bool {
        matches!(self.activity, Activity::Ready | Activity::Unready | Activity::Down)
    }

    /// Returns why it ended the last time.
    pub fn cause(&self) -> &str {
        self.last_end.as_ref().map_or("CrashLoopBackOff", |end| &end.cause)
    }
}

impl End {
    fn of(ended: &Value, sandbox: Option<Timestamp>) -> Self {
        let reason = word(ended["reason"].as_str().unwrap_or("Error"), MAX_REASON);
        let finished = time(&ended["finishedAt"]);
        let started = time(&ended["startedAt"]);
        Self {
            cause: format!("{reason}, exit code {}", ended["exitCode"].as_i64().unwrap_or_default()).into(),
            is_by_node: LOST_WITH_NODE.contains(&&*reason) || finished.is_some_and(|it| Some(it) < sandbox),
            started,
            finished,
        }
    }
}

/// Returns a predicate if the kubelet says that a Secret, a config map or one of their keys is missing.
fn lack(message: &Value) -> Option<String> {
    let message = message.as_str()?;
    if let Some((key, object)) =
        message.strip_prefix("couldn't find key ").and_then(|it| it.split_once(" in "))
    {
        let (kind, name) = object.split_once(' ')?;
        let (key, name) = (key.split('_').map(|it| word(it, MAX_REASON)), name.rsplit('/').next()?);
        let key = key.take(8).collect::<Vec<_>>().join("_");
        return Some(format!("lacks the key {key} of {} {}", word(kind, MAX_REASON), word(name, MAX_NAME)));
    }
    let (kind, name) = message.strip_suffix("\" not found")?.split_once(" \"")?;
    let kind = [("secret", "Secret"), ("configmap", "ConfigMap")].into_iter().find(|it| it.0 == kind)?.1;
    Some(format!("lacks {kind} {}", word(name, MAX_NAME)))
}
