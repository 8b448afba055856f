#![doc = include_str!("../README.md")]

mod actor;
mod actors;
mod background;
mod bookkeeping;
mod gauge;
mod history;
mod inbox;
mod limiter;
mod place;
mod reconciler;
mod retry;
mod spawner;
mod status_edits;
mod supervision;
mod timers;
mod writes;

pub use actors::{Actors, Application, Kind, MetricNames, Settings, Undelivered};
pub use background::ResourceUse;
pub use bookkeeping::LONGEST_POSTPONEMENT;
pub use history::PastReconcile;
pub use inbox::{Received, ReconcileReason, Snapshot};
pub use limiter::LimiterState;
pub use reconciler::{Action, Context, Reconciler, Restore};
pub use retry::{Failure, Retry};
pub use spawner::{Died, HookAction, PollHook, Spawner, TaskHandle};
pub use supervision::{Handling, guard};
pub use writes::count_write;
