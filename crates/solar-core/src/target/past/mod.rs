//! What the cluster may run, and where that knowledge comes from.
//!
//! | file | contains |
//! | --- | --- |
//! | `record` | what it runs, according to the tasks and to the memory of the actor |
//! | `history`, `predecessors` | the same according to the registry, and to deleted Targets |
//! | `restored`, `restore_labels`, `restores` | restored objects, their labels, and the restores that concern the Target |

pub(super) mod history;
pub(super) mod predecessors;
pub(super) mod record;
pub mod restore_labels;
pub(super) mod restored;
pub(super) mod restores;
