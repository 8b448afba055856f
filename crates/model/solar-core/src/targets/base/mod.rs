//! The cached Target, the input and the result of a decision, and the words that all other folders share.
//!
//! | file | contains |
//! | --- | --- |
//! | `cached` | the cached part of a Target |
//! | `plan`, `view`, `owned` | input and result of a decision, and the tasks and bindings of the Target |
//! | `held` | why a workload is held, and the one table of what each cause means |
//! | `installation` | the workloads that a cluster may run |
//! | `confirmation` | the annotations of `confirm-removal` |
//! | `confirm` | checks before steps that cannot be undone |
//! | `timers` | the waits that time ends |
//! | `begun`, `grace` | the version of the charts that is finished before newer input is taken, and grace periods |
//! | `events`, `acceptance` | events, and the condition `Accepted` of ReleaseBindings |

pub(super) mod acceptance;
pub(super) mod begun;
pub(super) mod cached;
pub(super) mod confirm;
pub(super) mod confirmation;
pub(super) mod events;
pub(super) mod grace;
pub(super) mod held;
pub(super) mod installation;
pub(super) mod owned;
pub(super) mod plan;
pub(super) mod timers;
pub(super) mod view;
