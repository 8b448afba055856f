//! Follows a commit onto the clusters.
//!
//! | file | decides |
//! | --- | --- |
//! | `history`, `checkout` | the runs of a commit, and what later runs have done to its changes |
//! | `objects` | whether the changed objects are stored and processed |
//! | `interest` | which workloads the changes affect |
//! | `marks` | how far each of them has come on one Target |
//! | `release`, `hidden` | the result of a Release: from its marks, or from its status if its Targets cannot be read |
//! | `tables` | what the facts that these two gather mean for a pipeline |
//! | `shared` | the result of an object that an unreadable namespace may use |
//! | `view`, `board` | what is watched, and which marks an event outdates |
//! | `session` | when a result is certain |
//! | `report` | the output |

mod board;
mod checkout;
mod hidden;
mod history;
mod interest;
mod marks;
mod objects;
mod release;
mod report;
mod session;
mod shared;
mod tables;
mod view;

use solar_core::naming::object::ObjectName;

pub use self::report::{Format, Report};
pub use self::session::follow;
use crate::git::Checkout;
use solar_rollout::version::ChartVersion;

/// What to follow.
#[derive(Clone, Debug)]
pub enum Which {
    /// The run with this number.
    Run(u64),
    /// The changes of a commit.
    Commit {
        /// Its hash or the start of that; with a checkout, any name that git knows.
        revision: String,
        /// Says which commits contain it.
        checkout: Option<Checkout>,
    },
    /// The last run of a set that has no commit.
    Last,
    /// These Releases as they are stored, whichever set they belong to.
    Releases(Vec<ObjectName>),
    /// These Releases, once they have this version of their chart.
    Version(Vec<ObjectName>, ChartVersion),
}

impl Which {
    /// Returns the Releases that it names, with the version that they must have.
    fn releases(&self) -> Option<(&[ObjectName], Option<&ChartVersion>)> {
        match self {
            Self::Releases(names) => Some((names, None)),
            Self::Version(names, version) => Some((names, Some(version))),
            Self::Run(_) | Self::Commit { .. } | Self::Last => None,
        }
    }
}
