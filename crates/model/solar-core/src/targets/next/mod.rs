//! The rules for holds and removals, which decide the next bootstrap chart. Begin with `next_chart`, which has their order.
//!
//! The rules never see the cache. They read plain `facts`, so a test is a row in a table of `tests/`.
//!
//! | file | contains |
//! | --- | --- |
//! | `next_chart` | the order of the rules, and their result |
//! | `facts`, `slot` | what the rules know: one slot for each workload, and the questions that are too costly to answer in advance |
//! | `outcome` | whether a bound Release, taken by itself, is delivered, awaited or held |
//! | `later` | the Releases that differ from what the Target has found |
//! | `successors`, `neighbours`, `exclusion` | the bound Releases that must wait for another workload |
//! | `departure`, `doubts`, `limit` | whether a workload without a binding may leave |
//! | `removal`, `records` | the steps of a removal, and its record for the cluster |
//! | `entries`, `holds`, `wait` | the entries of the chart, the items of the status, and what stops the whole Target |

mod departure;
mod doubts;
mod entries;
mod exclusion;
pub(super) mod facts;
mod holds;
mod kept_kinds;
mod later;
pub(super) mod limit;
mod neighbours;
pub(super) mod next_chart;
mod outcome;
mod records;
pub(super) mod removal;
pub(super) mod slot;
mod successors;
#[cfg(test)]
mod tests;
pub(super) mod wait;
