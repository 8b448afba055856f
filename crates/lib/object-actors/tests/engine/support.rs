//! Two kinds of accounts that do what their messages say.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_rt::{ArbiterHandle, System};
use object_actors::{
    Action, Actors, Application, Context, Failure, Kind, ReconcileReason, Reconciler, Retry, Settings,
    Spawner, TaskHandle,
};
use tokio::time::Instant;

/// An account.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub &'static str, pub String);

pub fn red(name: impl fmt::Display) -> Key {
    Key("Red", name.to_string())
}

pub fn blue(name: impl fmt::Display) -> Key {
    Key("Blue", name.to_string())
}

/// A sender without an actor.
pub fn job(name: impl fmt::Display) -> Key {
    Key("job", name.to_string())
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.0, self.1)
    }
}

/// What an account is told to do.
#[derive(Clone, Debug)]
pub enum Order {
    /// Adds to the sum.
    Add(u64),
    /// As [`Self::Add`], before all others.
    AddFirst(u64),
    /// The reconcile takes this long.
    Take(Duration),
    /// The reconcile fails, and the order is put back.
    Fail(Retry),
    /// The reconcile panics.
    Panic,
    /// A background task uses `host` for this long and adds to the sum.
    Fetch { host: &'static str, takes: Duration, add: u64 },
    /// Reconciles again after this time.
    Requeue(Duration),
    /// The work is finished.
    Finish,
    /// Writes the status in this version.
    WriteStatus(&'static str),
}

pub struct App {
    pub actors: Actors<App>,
    /// What happened: the time in milliseconds, the account, and what it did.
    pub log: Mutex<Vec<(u128, Key, String)>>,
    /// The sums that accounts have published.
    pub sums: Mutex<BTreeMap<Key, u64>>,
    /// Whether accounts forget their sums when they are passivated.
    pub forgets: bool,
    pub debounce: Duration,
    /// Whether a reconcile can end in its first poll.
    never_yields: bool,
    began: Instant,
}

impl App {
    pub fn note(&self, key: &Key, what: impl fmt::Display) {
        let at = self.began.elapsed().as_millis();
        self.log.lock().unwrap().push((at, key.clone(), what.to_string()));
    }

    /// Takes the log as lines without times.
    pub fn take_log(&self) -> Vec<String> {
        let log = std::mem::take(&mut *self.log.lock().unwrap());
        log.into_iter().map(|(_, key, what)| format!("{key} {what}")).collect()
    }

    /// Takes the times, in milliseconds, at which `what` was logged.
    pub fn take_times(&self, what: &str) -> Vec<u128> {
        let log = std::mem::take(&mut *self.log.lock().unwrap());
        log.into_iter().filter(|(.., logged)| logged == what).map(|(at, ..)| at).collect()
    }

    pub fn sum(&self, key: &Key) -> Option<u64> {
        self.sums.lock().unwrap().get(key).copied()
    }

    pub fn tell(&self, to: &Key, order: Order) {
        self.tell_from(job("test"), to, order);
    }

    pub fn tell_from(&self, from: Key, to: &Key, order: Order) {
        self.actors.send(to, from, order).unwrap();
    }
}

impl Application for App {
    type Key = Key;

    fn kind(key: &Key) -> &'static str {
        key.0
    }

    fn namespace(key: &Key) -> Arc<str> {
        key.1.split_once('/').unwrap_or_default().0.into()
    }

    fn rng(&self, _: &Key) -> fastrand::Rng {
        fastrand::Rng::with_seed(1)
    }

    fn span(_: &Key, _: ReconcileReason, parent: Option<&str>) -> tracing::Span {
        PARENTS.with_borrow_mut(|parents| parents.push(parent.map(ToOwned::to_owned)));
        tracing::Span::none()
    }

    fn trace_parent() -> Option<Arc<str>> {
        CURRENT_SPAN.get().map(Into::into)
    }
}

thread_local! {
    /// The span in which the test wakes actors.
    pub static CURRENT_SPAN: Cell<Option<&'static str>> = const { Cell::new(None) };
    /// The parents of all reconciles.
    static PARENTS: RefCell<Vec<Option<String>>> = const { RefCell::new(Vec::new()) };
}

/// Takes the parents of all reconciles. Equal ones in a row count once.
pub fn take_parents() -> Vec<Option<String>> {
    let mut parents = PARENTS.take();
    parents.dedup();
    parents
}

#[derive(Debug)]
pub struct Told(Retry);

impl fmt::Display for Told {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it was told to fail")
    }
}

impl Failure for Told {
    fn label(&self) -> &'static str {
        "told"
    }

    fn retry(&self) -> Retry {
        self.0
    }
}

pub trait Colour: Send + Sync + 'static {
    const KIND: &'static str;
}

pub struct Red;
pub struct Blue;

impl Colour for Red {
    const KIND: &'static str = "Red";
}

impl Colour for Blue {
    const KIND: &'static str = "Blue";
}

pub struct Account<C>(PhantomData<fn() -> C>);

impl<C: Colour> Reconciler for Account<C> {
    const KIND: &'static str = C::KIND;
    type App = App;
    type Message = Order;
    type Memory = u64;
    type BackgroundResult = u64;
    type Error = Told;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, Told> {
        ctx.app.note(&ctx.key, "reconciles");
        // Ends the reconcile's first poll, so that it becomes a task.
        if !ctx.app.never_yields {
            tokio::task::yield_now().await;
        }
        *ctx.memory() += ctx.found.take().unwrap_or(0);
        // The end of the name says what a reconcile does without a message.
        if ctx.key.1.ends_with("hangs") {
            pass(seconds(60)).await;
        }
        if let Some((_, pace)) = ctx.key.1.split_once("writes-every-") {
            for _ in 0..100 {
                object_actors::count_write();
                pass(millis(pace.parse().unwrap())).await;
            }
        }
        let weight = if ctx.key.1.contains("heavy") { 7 } else { 1 };
        let mut action = Action::await_change().unfinished(ctx.key.1.ends_with("waits")).weighing(weight);
        while let Some(received) = ctx.next_message() {
            match received.message {
                Order::Add(number) | Order::AddFirst(number) => {
                    ctx.app.note(&ctx.key, format_args!("adds {number}"));
                    object_actors::count_write();
                    *ctx.memory() += number;
                }
                Order::Take(time) => tokio::time::sleep(time).await,
                Order::Fail(retry) => {
                    ctx.put_back(received);
                    return Err(Told(retry));
                }
                Order::Panic => panic!("it was told to panic"),
                Order::Fetch { host, takes, add } => {
                    let (app, key) = (ctx.app.clone(), ctx.key.clone());
                    ctx.run_in_background(host, async move {
                        app.note(&key, "fetches");
                        tokio::time::sleep(takes).await;
                        add
                    });
                }
                Order::Requeue(after) => action = Action::requeue(after),
                Order::Finish => action = action.unfinished(false),
                Order::WriteStatus(version) => ctx.wrote_status(version),
            }
        }
        let sum = *ctx.memory();
        ctx.app.sums.lock().unwrap().insert(ctx.key.clone(), sum);
        Ok(action)
    }

    fn may_forget(app: &App, _: &Key, _: &mut u64) -> bool {
        app.forgets
    }

    fn is_urgent(message: &Order) -> bool {
        matches!(message, Order::AddFirst(_))
    }

    fn awaits_results(_: &App, key: &Key, sum: &u64) -> bool {
        key.1.ends_with("expects") && *sum == 0
    }

    fn debounce(app: &App, _: &Key) -> Duration {
        app.debounce
    }
}

/// How a bank is run.
#[derive(Default)]
pub struct Options {
    pub settings: Settings,
    pub spawner: Spawner,
    pub forgets: bool,
    pub debounce: Duration,
    pub never_yields: bool,
    /// Where the actors live; the system's own arbiter if none is named.
    pub arbiters: Vec<ArbiterHandle>,
}

/// A running application.
pub struct Bank {
    pub app: Arc<App>,
    _timers: TaskHandle<()>,
}

impl std::ops::Deref for Bank {
    type Target = App;

    fn deref(&self) -> &App {
        &self.app
    }
}

impl Bank {
    /// Starts a bank in which both kinds may reconcile.
    pub fn open(options: Options) -> Self {
        let bank = Self::closed(options);
        bank.actors.open(["Red", "Blue"]);
        bank
    }

    /// Starts a bank in which nothing may reconcile yet.
    pub fn closed(options: Options) -> Self {
        let kinds = [Kind::of::<Account<Red>>(), Kind::of::<Account<Blue>>()];
        let Options { settings, spawner, forgets, debounce, never_yields, mut arbiters } = options;
        if arbiters.is_empty() {
            arbiters.push(System::current().arbiter().clone());
        }
        let app = Arc::new_cyclic(|app| App {
            actors: Actors::new(app.clone(), kinds, settings, spawner.clone(), arbiters),
            log: Mutex::default(),
            sums: Mutex::default(),
            forgets,
            debounce,
            never_yields,
            began: Instant::now(),
        });
        let timers = app.actors.clone().run_timers();
        // Without the hook: tests of faults look at the actors only.
        Self { app, _timers: Spawner::default().spawn("timers", timers) }
    }

    /// Waits until `level` holds, for a minute at most.
    pub async fn until(&self, what: &str, level: impl Fn(&App) -> bool) {
        let deadline = Instant::now() + seconds(60);
        while !level(&self.app) {
            assert!(Instant::now() < deadline, "never: {what}: {:?}", self.take_log());
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Lets this much time pass.
pub async fn pass(time: Duration) {
    tokio::time::sleep(time).await;
}

pub fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Runs `test` on a thread, system and paused runtime of its own.
#[allow(clippy::disallowed_methods, reason = "a run must not share its thread with another")]
pub fn on_paused_time<T, F>(test: impl FnOnce() -> F + Send + 'static) -> T
where
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    let run = std::thread::spawn(move || {
        let system = System::with_tokio_rt(|| {
            tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap()
        });
        system.block_on(test())
    });
    run.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
