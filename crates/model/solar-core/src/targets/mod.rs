//! Targets: decides the next steps from the bound releases to one bootstrap chart.
//!
//! [`decide`] examines the whole state and returns every step that can be taken now. The actor takes the steps in order, and
//! decides again when something changes. The plans become smaller until nothing is left to do. [`TargetState`] keeps what
//! the actor knows besides the cache, such as recent actions and answers.
//!
//! The files at the top have the order of a decision, and the actor's memory. Each folder only uses those below it, which
//! `tests/quick/architecture.rs` checks.
//!
//! | file or folder | contains |
//! | --- | --- |
//! | `decide` | the order of a decision |
//! | `state/`, `bookkeeping` | what the actor keeps between reconciles, and the writes that may wait |
//! | `triggers` | the actors that a change of a Target affects |
//! | `outdated`, `withdrawal`, `deletion` | charts and tasks to delete |
//! | `preview` | what the Target would install, for `plan` |
//! | `report/` | status, conditions and events |
//! | `bootstrap/` | the facts for the rules, and the progress of the bootstrap chart |
//! | `next/` | the rules for holds and removals, over plain facts |
//! | `charts/` | the progress of charts and tasks |
//! | `wanted/` | what is bound |
//! | `past/` | what the cluster may run, and where that knowledge comes from |
//! | `base/` | cached objects, the view and the plan |

mod base;
mod bookkeeping;
mod bootstrap;
mod charts;
mod decide;
mod deletion;
mod next;
mod outdated;
mod past;
mod preview;
mod report;
mod state;
mod triggers;
mod wanted;
mod withdrawal;

pub use base::acceptance::{Acceptance, SentAcceptances};
pub use base::begun::Begun;
pub use base::cached::{CachedTarget, Renewal, TARGET, writer_id};
pub use base::confirm::{
    KnownBindings, StillBound, has_dependents, still_bound, to_missing_target, unwatched_bindings,
    unwatched_registry_binding,
};
pub use base::confirmation::Confirmation;
pub use base::grace::GracePeriods;
pub use base::held::message_of;
pub use base::installation::{Installation, Known};
pub(crate) use base::owned::newest_bootstrap;
pub use base::plan::{
    AssignedVersion, BindAnswer, BindRequest, Missing, NewBootstrapTask, NewReleaseTask, Question,
    RefusedTask, TargetMemory, TargetOptions, TargetPlan, TargetStep,
};
pub use bookkeeping::Room;
pub use charts::task_spec::{OutdatedInput, bootstrap_task, release_task};
pub use charts::version::{known_version, latest_bootstrap, unused_version};
pub use decide::{debounce, decide, deliveries};
pub use past::history::{EarlierCharts, HistoryLookUp};
pub use past::predecessors::Predecessors;
pub use preview::{Accepted, Preview, Start, preview};
pub use report::inputs::inputs;
pub use report::partial::{partial_deliveries, refusal};
pub use report::readiness::{Readiness, ReadinessCounts, since};
pub use report::status::{failure, has_current_chart, postponable};
pub use state::{REPEAT_AFTER, RecentAction, Requests, TargetState, Versions};
pub use wanted::{identities, resolver};
