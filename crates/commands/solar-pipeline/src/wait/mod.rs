//! Follows a commit onto the clusters.
//!
//! | file | decides |
//! | --- | --- |
//! | `history`, `checkout` | the runs of a commit, and what later runs have done to its changes |
//! | `objects` | whether the changed objects are stored and processed |
//! | `scope` | which Releases and Targets are followed |
//! | `release`, `tables`, `target` | what the status of each says |
//! | `item` | what the results on several Targets mean together |
//! | `view`, `board` | what is watched |
//! | `session` | when a result is certain |
//! | `report` | the output |

mod board;
mod checkout;
mod history;
mod item;
mod objects;
mod release;
mod report;
mod scope;
mod session;
mod tables;
mod target;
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
