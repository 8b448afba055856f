//! Staged rollouts. The actor of a Release stores revisions and hands them out; the actor of a Target picks its revision.
//!
//! | file | contains |
//! | --- | --- |
//! | `revision` | the cached ReleaseRevisions, their names, and which ones to delete |
//! | `stages`, `window` | `spec.rollout`, checked and parsed |
//! | `first` | the first stable revision, from the charts that already run |
//! | `takeover` | the open revision after a restore or a rebuild |
//! | `begin` | what an edit or a request does to the status: new, withdrawn and stable revisions |
//! | `blame` | the versions that are withdrawn with their revisions |
//! | `excess`, `undone` | the messages about too many failures, and about a revision that was undone |
//! | `remnants` | withdrawn charts and values that a later revision still has |
//! | `leaves`, `change`, `reach` | what a revision changes for each Target, and which Targets are unchanged |
//! | `reading` | what a Target has read from its labels and its userdata |
//! | `edits`, `safeguards` | the revisions for edits of Targets, and when a batch may read these |
//! | `untried`, `trial` | the Targets that go first in a later stage |
//! | `suspended` | the suspended Targets that lack a change |
//! | `offline` | the Targets that were silent before a revision opened |
//! | `advance`, `batches`, `soak`, `stalls` | the gates, and the next status |
//! | `expedite` | whether an urgent revision skips its waits |
//! | `attempts` | which results of checks count after `rollout resume` |
//! | `checks` | how RolloutChecks gate the stages |
//! | `roster` | the deliveries of a Release, for its counts and its gates |
//! | `members`, `tally` | the Targets of a stage, and how they count |
//! | `records` | the Targets and failures that a rollout remembers |
//! | `stored` | the state in the status and the annotations of a Release |
//! | `pick` | the revision of a Target |
//! | `events` | events about a changed status |

mod advance;
pub mod attempts;
mod batches;
mod begin;
pub mod blame;
mod change;
mod checks;
pub(crate) mod edits;
mod events;
mod excess;
mod expedite;
mod first;
mod leaves;
pub(crate) mod members;
mod offline;
mod pick;
mod reach;
pub(crate) mod reading;
mod records;
pub(crate) mod remnants;
mod revision;
mod roster;
mod safeguards;
mod soak;
pub mod source;
mod stages;
mod stalls;
mod stored;
mod suspended;
mod takeover;
mod tally;
#[cfg(test)]
mod tests;
mod trial;
pub(crate) mod undone;
mod untried;
pub mod variants;
mod window;

pub use advance::{Decision, Handout, advance};
pub use begin::{Action, Request, begin, stage_again, was_stable, withdrawal};
pub use change::are_alike;
pub(crate) use checks::open_checks;
pub use edits::EditedTargets;
pub(crate) use events::steered;
pub use events::{announced, events};
pub use first::{Running, Sample, recover, running};
pub(crate) use leaves::fingerprint;
pub use pick::{CachedRollout, Handed, installed, is_published, publish};
pub(crate) use pick::{
    is_late, is_on_its_way, open_revision, report_request, wake_for_report, wake_passed, wake_rollouts_of,
    wake_staged,
};
pub use reading::Reading;
pub use records::Failures;
pub use remnants::{has_withdrawn_chart, remnant};
pub use revision::{
    CHANGE_CAUSE, CachedRevision, KEPT, change_cause, counted_as, find, id_in, id_of_spec, name, objects,
    unused,
};
pub use roster::{Roster, delivery_inputs};
pub(crate) use stages::Stage;
pub use stages::{Stages, target_name};
pub use stored::{durable, has_rollout};
pub(crate) use stored::{has_arrived, is_decided};
pub use suspended::left_behind;
pub use untried::forecast;
