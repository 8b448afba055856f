//! RenderTasks: when a chart is rendered, and who gets a render slot.

mod admission;
mod cached;
mod decide;
mod triggers;

pub use admission::{Admissions, Origin};
pub use cached::{CachedRenderTask, InstalledRelease, RENDER_TASK};
pub use decide::*;
