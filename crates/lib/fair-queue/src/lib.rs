//! A queue in which flows take turns, and no flow can hold all slots.
//!
//! A flow is a path of groups, such as a namespace and a cause within it. The groups at each level take turns, so a group
//! with many entries does not delay the others. No operation scans the entries.

mod fair;
mod unique;

pub use fair::{Entry, FairQueue};
pub use unique::UniqueQueue;
