//! Decides which availability check starts next. Each host has a queue and the hosts take turns, so that a slow host,
//! or one with many versions, does not delay the others.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::naming::object::ObjectName;
use crate::time::moment::Moment;

/// How long a runner is reserved for a host after its last check. The queue of a healthy host is mostly empty. Without
/// a reservation its next check would wait until a slow host frees a runner.
const RESERVATION: Duration = Duration::from_secs(10);

/// The limit of [`Lane::Soon`] for one host. Further checks go to [`Lane::Due`].
const SOON_LIMIT: usize = 100;

/// Checks that became due within this time before the start come before all older ones, because a restart usually takes
/// less time. With a shorter period the oldest missed checks might never get a turn. With a longer one, turns are spent
/// on versions that the previous process has checked.
const STEP: Duration = Duration::from_secs(12);

/// The pause for a host that asks for one without a duration.
const DEFAULT_PAUSE: Duration = Duration::from_secs(10);
/// The shortest pause, whatever the host asks for.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// A check that may start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turn {
    /// The version.
    pub version: ObjectName,
    /// The host of its descriptor.
    pub host: Arc<str>,
    /// When the check became due.
    pub due: Moment,
}

/// The priority of a check among those of its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// A user waits for the result. These checks get every other turn.
    Soon,
    /// The check is due.
    Due,
    /// The check became due before this process started, and the previous process may have done it. It comes after all
    /// others. Those of the last `STEP` come first, because the previous process may have ended by then. Within a
    /// step the first position changes with every interval, so that a process that never finishes omits different
    /// versions each time.
    LookBack {
        /// The time between the due time and the start of this process.
        age: Duration,
    },
}

impl Lane {
    const fn index(self) -> usize {
        match self {
            Self::Soon => SOON,
            Self::Due => DUE,
            Self::LookBack { .. } => LOOK_BACK,
        }
    }
}

const SOON: usize = 0;
const DUE: usize = 1;
const LOOK_BACK: usize = 2;

#[derive(Debug)]
struct Waiting {
    version: ObjectName,
    due: Moment,
    /// The start time that was assigned to the version.
    assigned: Option<Moment>,
}

/// A rank, followed by a serial number that keeps the order of arrival.
type Key = (u64, u64);

#[derive(Debug)]
struct Host {
    lanes: [BTreeMap<Key, Waiting>; 3],
    next: u64,
    running: usize,
    /// When the last check ended.
    ended: Moment,
    /// Whether [`Lane::Soon`] has the next turn.
    soon: bool,
    /// The end of the pause that the host asked for.
    paused_until: Moment,
    /// Whether the last response asked for a pause. Then only one check at a time is sent.
    is_throttled: bool,
    /// No sweep before this.
    swept: Moment,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            lanes: Default::default(),
            next: 0,
            running: 0,
            ended: Moment::START,
            soon: true,
            paused_until: Moment::START,
            is_throttled: false,
            swept: Moment::START,
        }
    }
}

impl Host {
    fn waiting(&self) -> usize {
        self.lanes.iter().map(BTreeMap::len).sum()
    }

    fn is_active(&self) -> bool {
        self.running > 0 || self.waiting() > 0
    }

    /// Returns whether the host takes part in sharing the runners.
    fn takes_turns(&self, now: Moment) -> bool {
        self.running > 0 || now >= self.paused_until
    }

    fn len(&self, lane: usize) -> usize {
        self.lanes[lane].len()
    }

    /// Returns the lane with the next check.
    fn lane(&self, looks_back: bool) -> Option<usize> {
        match (self.len(SOON) > 0, self.len(DUE) > 0) {
            (true, true) if self.soon => Some(SOON),
            (_, true) => Some(DUE),
            (true, false) => Some(SOON),
            (false, false) => (looks_back && self.len(LOOK_BACK) > 0).then_some(LOOK_BACK),
        }
    }

    /// Returns how many checks of this host start before the one with this key. Removed entries are counted as well.
    fn before(&self, lane: usize, key: Key) -> usize {
        let first = self.lanes[lane].first_key_value().map_or(key, |(first, _)| *first);
        let own = usize::try_from(key.1.saturating_sub(first.1)).unwrap_or(usize::MAX);
        match lane {
            SOON => own.saturating_add(self.len(DUE).min(own.saturating_add(1))),
            DUE => own.saturating_add(self.len(SOON).min(own.saturating_add(1))),
            // The position may be anywhere in this lane.
            _ => self.waiting().saturating_sub(1),
        }
    }
}

#[derive(Clone, Debug)]
struct Place {
    host: Arc<str>,
    lane: usize,
    key: Key,
}

/// The queues of all hosts, with their running checks.
#[derive(Debug)]
pub struct Turns {
    runners: usize,
    bound: usize,
    /// The first position within each step of [`Lane::LookBack`].
    start: u64,
    hosts: BTreeMap<Arc<str>, Host>,
    places: BTreeMap<ObjectName, Place>,
    running: usize,
    /// The host that had the last turn.
    last: Option<Arc<str>>,
    /// The latest start time that was assigned to any version.
    assigned: Option<Moment>,
}

impl Turns {
    /// Creates empty queues for `runners` parallel checks and at most `bound` versions per host.
    pub fn new(runners: usize, bound: usize) -> Self {
        Self {
            runners,
            bound,
            start: 0,
            hosts: BTreeMap::new(),
            places: BTreeMap::new(),
            running: 0,
            last: None,
            assigned: None,
        }
    }

    /// Sets the first position within each step of [`Lane::LookBack`], which changes with every interval.
    #[must_use]
    pub fn starting_at(self, wall: Timestamp, interval: Duration) -> Self {
        let interval = i64::try_from(interval.as_millis()).unwrap_or(i64::MAX).max(1);
        // Multiples of the golden ratio place consecutive intervals far apart.
        let start =
            wall.as_millisecond().div_euclid(interval).cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Self { start, ..self }
    }

    /// Returns empty queues that keep the pauses of hosts.
    #[must_use]
    pub fn emptied(&self) -> Self {
        let pause = |queue: &Host| Host {
            paused_until: queue.paused_until,
            is_throttled: queue.is_throttled,
            ..Host::default()
        };
        let hosts = self.hosts.iter().filter(|(_, queue)| queue.is_throttled);
        Self {
            start: self.start,
            hosts: hosts.map(|(host, queue)| (host.clone(), pause(queue))).collect(),
            ..Self::new(self.runners, self.bound)
        }
    }

    /// Adds `version` to the queue of `host`. Returns how many checks start before its own if no others arrive, or
    /// `None` if the queue is full.
    ///
    /// A version that waits already keeps its place, unless `lane` is a better one. It leaves the queue of any other
    /// host. Of two versions in the same lane of one host, the later one has the higher number.
    pub fn enqueue(&mut self, version: &ObjectName, host: &str, due: Moment, lane: Lane) -> Option<usize> {
        let current = self.places.get(version).cloned();
        if let Some(place) = current.as_ref().filter(|place| *place.host == *host) {
            if !self.is_better(lane, place) {
                return Some(self.before(place));
            }
        } else if self.hosts.get(host).is_some_and(|queue| queue.waiting() >= self.bound) {
            // The version keeps its place at the other host, in case it returns there.
            return None;
        }
        self.remove(version);
        let name = self.hosts.get_key_value(host).map_or_else(|| Arc::from(host), |(name, _)| name.clone());
        let rank = match lane {
            Lane::LookBack { age } => self.rank(version, age),
            Lane::Soon | Lane::Due => 0,
        };
        let queue = self.hosts.entry(name.clone()).or_default();
        let lane = if lane == Lane::Soon && queue.len(SOON) >= SOON_LIMIT { DUE } else { lane.index() };
        let key = (rank, queue.next);
        queue.next += 1;
        queue.lanes[lane].insert(key, Waiting { version: version.clone(), due, assigned: None });
        let place = Place { host: name, lane, key };
        self.places.insert(version.clone(), place.clone());
        Some(self.before(&place))
    }

    /// Returns the rank in [`Lane::LookBack`] of a check that became due `age` before the start. Lower ranks come
    /// first.
    fn rank(&self, version: &ObjectName, age: Duration) -> u64 {
        let mut hasher = DefaultHasher::new();
        version.hash(&mut hasher);
        let step = age.as_nanos() / STEP.as_nanos();
        let within = hasher.finish().wrapping_sub(self.start);
        (u64::try_from(step).unwrap_or(u64::MAX).min(0xffff) << 48) | (within >> 16)
    }

    /// Returns whether the end of `lane` has an earlier turn than `place`.
    fn is_better(&self, lane: Lane, place: &Place) -> bool {
        let Some(queue) = self.hosts.get(&place.host).filter(|_| lane.index() < place.lane) else {
            return false;
        };
        let short = queue.len(SOON);
        lane != Lane::Soon
            || place.lane == LOOK_BACK
            || (short < SOON_LIMIT && queue.before(place.lane, place.key) > 2 * short)
    }

    /// Removes `version` from its queue.
    pub fn remove(&mut self, version: &ObjectName) {
        if let Some(place) = self.places.remove(version)
            && let Some(queue) = self.hosts.get_mut(&place.host)
        {
            queue.lanes[place.lane].remove(&place.key);
        }
    }

    /// Returns when `version` is to start: at `estimate`, but at least `pace` after the previously assigned time while
    /// other versions wait. A version that asks again before its time gets the same answer.
    pub fn assign_start(
        &mut self,
        version: &ObjectName,
        estimate: Moment,
        pace: Duration,
        now: Moment,
    ) -> Moment {
        let is_alone = self.places.len() <= 1;
        let Some(place) = self.places.get(version) else { return estimate };
        let Some(queue) = self.hosts.get_mut(&place.host) else { return estimate };
        let paused_until = queue.paused_until;
        let Some(waiting) = queue.lanes[place.lane].get_mut(&place.key) else { return estimate };
        if let Some(assigned) = waiting.assigned.filter(|assigned| *assigned > now) {
            return assigned;
        }
        if paused_until > now {
            // A pause of this host does not delay versions of other hosts.
            let assigned = paused_until + estimate.duration_since(now);
            waiting.assigned = Some(assigned);
            return assigned;
        }
        let behind = self.assigned.filter(|_| !is_alone).map_or(Moment::START, |last| last + pace);
        let assigned = estimate.max(behind);
        waiting.assigned = Some(assigned);
        self.assigned = Some(assigned);
        assigned
    }

    /// Returns how many checks start before the one at `place`: earlier ones of its host, and as many turns of each
    /// other host. The number may be too high.
    fn before(&self, place: &Place) -> usize {
        let Some(queue) = self.hosts.get(&place.host) else { return 0 };
        let own = queue.before(place.lane, place.key);
        let others = self.hosts.iter().filter(|(other, _)| **other != place.host);
        let others = others.map(|(other, queue)| {
            let rounds = own.saturating_add(usize::from(self.is_earlier(other, &place.host)));
            queue.waiting().min(rounds)
        });
        others.fold(own, usize::saturating_add)
    }

    /// Returns whether host `a` has its next turn before host `b`.
    fn is_earlier(&self, a: &Arc<str>, b: &Arc<str>) -> bool {
        let behind = |host: &Arc<str>| self.last.as_ref().is_none_or(|last| host > last);
        match (behind(a), behind(b)) {
            (true, false) => true,
            (false, true) => false,
            _ => a < b,
        }
    }

    /// Returns the host that has the next turn. Removes versions at the head of its queue that `wanted` rejects.
    /// Returns `None` if no check waits, all runners are busy, or the waiting hosts have their share of the runners.
    pub fn first(
        &mut self,
        now: Moment,
        mut wanted: impl FnMut(&ObjectName, &str) -> bool,
    ) -> Option<Arc<str>> {
        if self.running >= self.runners {
            return None;
        }
        self.forget_quiet(now);
        let active = self.hosts.values().filter(|queue| queue.is_active() && queue.takes_turns(now)).count();
        let share = self.runners.div_ceil(active.max(1));
        let free = self.runners - self.running;
        let idle = self.hosts.values().filter(|queue| queue.running == 0 && queue.takes_turns(now)).count();
        let order: Vec<Arc<str>> = match &self.last {
            None => self.hosts.keys().cloned().collect(),
            Some(last) => {
                let behind = self.hosts.range::<Arc<str>, _>((Bound::Excluded(last), Bound::Unbounded));
                let before = self.hosts.range::<Arc<str>, _>((Bound::Unbounded, Bound::Included(last)));
                behind.chain(before).map(|(host, _)| host.clone()).collect()
            }
        };
        for looks_back in [false, true] {
            for host in &order {
                let Some(queue) = self.hosts.get_mut(host) else { continue };
                // The last free runner is reserved for a host that has none.
                let has_room = queue.running == 0 || free > 1 || idle == 0;
                let share = if queue.is_throttled { 1 } else { share };
                if queue.running >= share || !has_room || now < queue.paused_until {
                    continue;
                }
                while let Some(lane) = queue.lane(looks_back) {
                    let Some(head) = queue.lanes[lane].first_entry() else { break };
                    if wanted(&head.get().version, host) {
                        return Some(host.clone());
                    }
                    let gone = head.remove();
                    self.places.remove(&gone.version);
                }
            }
        }
        None
    }

    /// Removes and returns the first check of `host`, which then counts as running.
    pub fn begin(&mut self, host: &Arc<str>) -> Option<Turn> {
        let queue = self.hosts.get_mut(host)?;
        let lane = queue.lane(true)?;
        let (_, Waiting { version, due, .. }) = queue.lanes[lane].pop_first()?;
        queue.soon = lane != SOON;
        queue.running += 1;
        self.running += 1;
        self.places.remove(&version);
        self.last = Some(host.clone());
        Some(Turn { version, host: host.clone(), due })
    }

    /// Notes that a check of `host` has ended.
    pub fn ended(&mut self, host: &str, now: Moment) {
        if let Some(queue) = self.hosts.get_mut(host)
            && queue.running > 0
        {
            queue.running -= 1;
            queue.ended = now;
            queue.is_throttled = false;
            self.running -= 1;
        }
    }

    /// Pauses `host` for the time that it asked for, but no longer than `interval`. Waiting versions keep their places.
    /// Call it after [`Self::ended`].
    pub fn pause(&mut self, host: &str, asked: Option<Duration>, interval: Duration, now: Moment) {
        if let Some(queue) = self.hosts.get_mut(host) {
            let pause = asked.unwrap_or(DEFAULT_PAUSE).max(MIN_PAUSE).min(interval);
            queue.paused_until = queue.paused_until.max(now + pause);
            queue.is_throttled = true;
        }
    }

    /// Returns the end of the first pause of a host with waiting versions.
    pub fn paused_until(&self, now: Moment) -> Option<Moment> {
        let paused = self.hosts.values().filter(|queue| queue.waiting() > 0 && queue.paused_until > now);
        paused.map(|queue| queue.paused_until).min()
    }

    /// Removes all versions of a full queue that `wanted` rejects. Because this scans the queue, it is not repeated
    /// soon.
    pub fn sweep(&mut self, host: &str, now: Moment, mut wanted: impl FnMut(&ObjectName) -> bool) {
        let Some(queue) = self.hosts.get_mut(host) else { return };
        if queue.waiting() < self.bound || now < queue.swept {
            return;
        }
        queue.swept = now + RESERVATION;
        for lane in &mut queue.lanes {
            lane.retain(|_, waiting| {
                let stays = wanted(&waiting.version);
                if !stays {
                    self.places.remove(&waiting.version);
                }
                stays
            });
        }
    }

    fn forget_quiet(&mut self, now: Moment) {
        self.hosts.retain(|_, queue| {
            queue.is_active() || now < queue.ended + RESERVATION || now < queue.paused_until
        });
    }

    /// Returns the number of waiting versions.
    pub fn waiting(&self) -> usize {
        self.places.len()
    }

    /// Returns the numbers of waiting and running checks by host.
    pub fn hosts(&self) -> impl Iterator<Item = (&Arc<str>, usize, usize)> {
        self.hosts.iter().map(|(host, queue)| (host, queue.waiting(), queue.running))
    }
}
