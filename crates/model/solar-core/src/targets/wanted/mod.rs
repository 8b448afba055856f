//! What is bound to the Target.
//!
//! | file | contains |
//! | --- | --- |
//! | `registry`, `releases`, `unaccepted` | the render registry, the releases to install, and the other bound ones |
//! | `identities`, `workloads` | the names that workloads keep, and the changes that are held back |
//! | `dependencies`, `namespace_labels`, `target_values` | cycles, the labels of shared namespaces, and values from the Target |
//! | `turn` | when a Release with stages reads the labels and the userdata |
//! | `resolver`, `rivals` | the priority between Releases, and Releases that cannot run together |
//! | `baseline` | what a Release has to learn from the workload that it continues, and the versions that must not replace it |
//! | `finding` | how a first revision compares with the workload after a rebuild of the management cluster |

pub(super) mod baseline;
pub(super) mod dependencies;
mod finding;
pub mod identities;
pub(super) mod namespace_labels;
pub(super) mod registry;
pub(super) mod releases;
pub mod resolver;
pub(super) mod rivals;
pub(super) mod target_values;
pub(super) mod turn;
pub(super) mod unaccepted;
pub(super) mod workloads;
