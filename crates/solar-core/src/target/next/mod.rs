//! The rules for holds and removals, which decide the next bootstrap chart.
//!
//! | file | contains |
//! | --- | --- |
//! | `next_chart` | the order of the rules, and the list of their results |
//! | `outcome` | whether a bound Release is delivered, awaited or held |
//! | `departure`, `limit` | whether an unbound workload may leave: the delay and `maxUninstalls` |
//! | `inheritance` | the removals that a restore may have caused |
//! | `exclusion` | the new workloads that must wait for a rival |
//! | `removal`, `records` | the steps of a removal, and its record for the cluster |
//! | `bootstrap_chart` | the progress of the chart with these results |

pub(super) mod bootstrap_chart;
pub(super) mod departure;
pub(super) mod exclusion;
pub(super) mod inheritance;
pub(super) mod limit;
pub(super) mod next_chart;
pub(super) mod outcome;
pub(super) mod records;
pub(super) mod removal;
