//! The progress of charts and tasks.
//!
//! | file | contains |
//! | --- | --- |
//! | `chart`, `release_charts` | the progress of one chart, and of all release charts |
//! | `version` | the version of the bootstrap chart |
//! | `task_spec` | the specs of new tasks |

pub(super) mod chart;
pub(super) mod release_charts;
pub(super) mod task_spec;
pub(super) mod version;
