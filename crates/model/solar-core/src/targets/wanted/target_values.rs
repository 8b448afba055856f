//! Checks that a Target has the values that a Release takes from it. One missing key would fail the whole bootstrap chart.

use std::sync::Arc;

use solar_api::{JsonObject, TargetValues};

use crate::charts::values;
use crate::naming::hash::PayloadHash;
use crate::render_task::InstalledRelease;
use crate::targets::base::view::View;

/// Whether a Target has the values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Checked {
    Usable,
    /// With the missing value.
    Unusable(String),
    /// The cache lacks the userdata, and the actor has not read it yet.
    Unknown,
}

/// The checks of one decision that need the userdata.
#[derive(Clone, Default)]
pub(crate) struct Checks {
    /// The keys of the results in the actor's memory that were used.
    pub(crate) used: Vec<PayloadHash>,
    /// What has no result yet.
    pub(crate) open: Vec<TargetValues>,
}

/// Returns the key of the result for `wanted` and the userdata with this hash.
fn key(wanted: &TargetValues, userdata: PayloadHash) -> PayloadHash {
    PayloadHash::of(&(wanted, userdata.to_hex()))
}

/// Returns the results for [`TargetMemory::values`](crate::targets::TargetMemory::values).
pub fn check_values(
    wanted: &[TargetValues],
    userdata: &JsonObject,
) -> impl Iterator<Item = (PayloadHash, Result<Arc<str>, String>)> {
    let hash = PayloadHash::of_object(Some(userdata));
    wanted.iter().map(move |wanted| (key(wanted, hash), take(wanted, userdata)))
}

fn take(wanted: &TargetValues, userdata: &JsonObject) -> Result<Arc<str>, String> {
    values::from_target(wanted, userdata).map(|values| values::to_text(&values))
}

impl Checks {
    /// Takes `wanted` from the Target, for a workload whose entry is `last`. The values are known if they are usable.
    pub(crate) fn take(
        &mut self,
        view: &View<'_>,
        wanted: &TargetValues,
        last: Option<&InstalledRelease>,
    ) -> (Checked, Option<Arc<str>>) {
        let target = view.target;
        // Userdata beyond its limit stops the whole Target.
        if target.excess.is_some() || last.is_some_and(|last| last.has_values(Some(wanted), target.userdata))
        {
            return (Checked::Usable, last.and_then(InstalledRelease::taken_values));
        }
        let taken = if target.has_userdata() && values::reads_userdata(wanted) {
            let key = key(wanted, target.userdata);
            let Some(result) = view.memory.values.get(&key) else {
                self.open.push(wanted.clone());
                return (Checked::Unknown, None);
            };
            self.used.push(key);
            result.clone()
        } else {
            take(wanted, &JsonObject::new())
        };
        taken.map_or_else(|why| (Checked::Unusable(why), None), |values| (Checked::Usable, Some(values)))
    }
}
