//! What the Target says about itself: its status, its conditions and its events.
//!
//! | file | contains |
//! | --- | --- |
//! | `conditions`, `cause`, `status`, `readiness` | the status, and the number of Targets by readiness |
//! | `installed`, `partial` | the deliveries of the Target, also for a reader who sees less, and its condition `Installed` |
//! | `vanished` | the failure of a change that removes all workloads of a Release |
//! | `differences` | how held Releases differ from their workloads after a restore or a rebuild |
//! | `removing` | the condition `Removing`, and the workloads that are leaving |
//! | `replaced` | the revisions that the cluster may still report, although their tasks are gone |
//! | `inputs` | which inputs the status describes |
//! | `condition_events` | events about a changed status |
//! | `signing` | the certificates in the status, and the charts that a signature does not cover |

pub(super) mod cause;
pub(super) mod condition_events;
pub(super) mod conditions;
pub(super) mod differences;
pub(super) mod inputs;
pub(super) mod installed;
pub(super) mod partial;
pub(super) mod readiness;
pub(super) mod removing;
pub(super) mod replaced;
pub(super) mod signing;
pub(super) mod status;
mod vanished;
