//! Releases. [`plan`] decides everything that the actor of a Release does.
//!
//! | module | decides |
//! | --- | --- |
//! | `plan` | the order of the decisions below |
//! | `requested` | the state of the rollout after a person's request, and after news from the Targets |
//! | `lookup`, `choice`, `versions` | the version that `spec.chart` stands for |
//! | `resolve` | whether the ComponentVersion can be used |
//! | `shorthand`, `steps` | the objects that the Release owns: which to create, correct and delete |
//! | `progress` | which revision to store, and how the rollout goes on |
//! | `status`, `following`, `held`, `counts`, `changes`, `history`, `milestones` | the status |
//! | `pace` | when a status is written that only changes counts |

mod cached;
pub(crate) mod changes;
mod choice;
mod counts;
mod events;
mod following;
pub(crate) mod held;
mod history;
mod lookup;
mod milestones;
mod pace;
mod plan;
mod progress;
mod requested;
mod resolve;
pub mod shorthand;
mod state;
mod status;
mod steps;
mod summary;
pub(crate) mod triggers;
pub mod versions;

pub use cached::{CachedRelease, RELEASE};
pub use counts::{WARM_UP, debounce};
pub use lookup::Lookup;
pub use milestones::{Milestone, RevisionFate};
pub use pace::{Turn, Turns};
pub use plan::{Memory, Next, Plan, Situation, TargetActors, leftovers, plan};
pub use progress::{Answers, Halt, Question};
pub use requested::as_requested;
pub use resolve::{Resolved, resolve};
pub use state::ReleaseState;
pub use status::status;
pub use steps::ReleaseStep;
