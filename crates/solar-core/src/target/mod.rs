//! Targets: decides the next steps from the bound releases to one bootstrap chart.
//!
//! [`decide`] examines the whole state and returns every step that can be taken now. The actor takes the steps in order, and
//! decides again when something changes. The plans become smaller until nothing is left to do. [`TargetState`] keeps what
//! the actor knows besides the cache, such as recent actions and answers.
//!
//! | file | contains |
//! | --- | --- |
//! | `cached`, `triggers` | the cached part of a Target, and the actors that a change affects |
//! | `plan`, `view`, `owned` | input and result of a decision, and the tasks and bindings of the Target |
//! | `registry`, `releases`, `unaccepted` | the render registry, the releases to install, and the other bound ones |
//! | `installation`, `history`, `predecessors` | the record of what the cluster runs, from tasks, the registry and deleted Targets |
//! | `identities`, `workloads` | the names that workloads keep, and the changes that are held back |
//! | `dependencies`, `namespace_labels`, `target_values` | cycles, the labels of shared namespaces, and values from the Target |
//! | `outcome`, `held` | whether a bound Release is delivered, awaited or held, and why |
//! | `departure`, `limit`, `confirmation` | whether an unbound workload may leave: the delay, `maxUninstalls`, `confirm-removal` |
//! | `restored`, `restores`, `inheritance` | restored objects, the restores that concern the Target, and the removals that one may have caused |
//! | `rivals`, `exclusion` | Releases that cannot run together, and the new workloads that must wait |
//! | `removal`, `records` | the steps of a removal, and its record for the cluster |
//! | `next_chart` | the list of all these results |
//! | `chart`, `release_charts`, `bootstrap_chart`, `version` | the progress of each chart, and the version of the bootstrap chart |
//! | `begun` | the version of the charts that is finished before newer input is taken |
//! | `outdated`, `deletion` | charts and tasks to delete |
//! | `conditions`, `cause`, `status`, `readiness` | the status, and the number of Targets by readiness |
//! | `installed`, `partial` | the deliveries of the Target, also for a reader who sees less, and its condition `Installed` |
//! | `events`, `condition_events`, `acceptance` | events, and the condition `Accepted` of ReleaseBindings |
//! | `signing` | the certificates in the status, and the charts that a signature does not cover |
//! | `preview` | what the Target would install, for `plan` |
//! | `state` | what the actor keeps between reconciles |
//! | `baseline` | what a Release has to learn from the workload that it continues, and the versions that must not replace it |
//! | `task_spec`, `confirm` | the specs of new tasks, and checks before steps that cannot be undone |

mod acceptance;
mod baseline;
mod begun;
mod bookkeeping;
mod bootstrap_chart;
mod cached;
mod cause;
mod chart;
mod condition_events;
mod conditions;
mod confirm;
mod confirmation;
mod decide;
mod deletion;
mod departure;
mod dependencies;
mod events;
mod exclusion;
mod grace;
mod held;
mod history;
pub mod identities;
mod inheritance;
mod installation;
mod installed;
mod limit;
mod namespace_labels;
mod next_chart;
mod outcome;
mod outdated;
mod owned;
mod partial;
mod plan;
mod predecessors;
mod preview;
mod readiness;
mod records;
mod registry;
mod release_charts;
mod releases;
mod removal;
pub mod restore_labels;
mod restored;
mod restores;
mod rivals;
mod signing;
mod state;
mod status;
mod target_values;
mod task_spec;
mod triggers;
mod unaccepted;
mod version;
mod view;
mod workloads;

pub use acceptance::{Acceptance, SentAcceptances};
pub use begun::Begun;
pub use bookkeeping::Room;
pub use cached::{CachedTarget, TARGET};
pub use confirm::{
    StillBound, has_dependents, still_bound, to_missing_target, unwatched_bindings,
    unwatched_registry_binding,
};
pub use confirmation::Confirmation;
pub use decide::{debounce, decide, deliveries};
pub use grace::GracePeriods;
pub use held::{HoldReason, message_of};
pub use history::{EarlierCharts, HistoryLookUp};
pub use installation::{Installation, Known};
pub(crate) use owned::newest_bootstrap;
pub use partial::{partial_deliveries, refusal};
pub use plan::{
    AssignedVersion, BindAnswer, BindRequest, Missing, NewBootstrapTask, NewReleaseTask, Question,
    RefusedTask, TargetMemory, TargetOptions, TargetPlan, TargetStep,
};
pub use predecessors::Predecessors;
pub use preview::{Accepted, Past, Preview, preview};
pub use readiness::{Readiness, ReadinessCounts, since};
pub use restored::{RestoredKind, RestoredObject};
pub(crate) use restored::{RestoredObjects, wake_for_restore};
pub use state::{REPEAT_AFTER, RecentAction, TargetState};
pub use status::{failure, has_current_chart, postponable};
pub use task_spec::{OutdatedInput, bootstrap_task, release_task};
pub use version::{known_version, latest_bootstrap, unused_version};
