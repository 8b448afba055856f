//! RenderTasks: when a chart is rendered, and who gets a render slot.

mod admission;
mod cached;
mod decide;
mod entry;
mod memory;
mod outcome;
mod status;
mod triggers;

pub use admission::{Admissions, Origin};
pub use cached::{BootstrapFacts, CachedRenderTask, RENDER_TASK};
pub use decide::*;
pub use entry::{InstalledRelease, Presence, RemovedRelease};
pub(crate) use entry::{NEVER_ACCEPTED, overlooks_kinds, take_values};
pub use memory::TaskMemory;
pub use outcome::{Fault, JobOutcome, Signed};
pub use status::{JOB_FAILED_EVENT, failure, has_failed_finally};
