//! Checks that a Target has the values that a Release takes from it. One missing key would fail the whole bootstrap chart.

use solar_api::{JsonObject, TargetValues};

use crate::hash::PayloadHash;
use crate::render_task::InstalledRelease;
use crate::target::base::view::View;
use crate::values;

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
#[derive(Default)]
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

/// Returns the results for [`TargetMemory::values`](crate::target::TargetMemory::values).
pub fn check_values(
    wanted: &[TargetValues],
    userdata: &JsonObject,
) -> impl Iterator<Item = (PayloadHash, Option<String>)> {
    let hash = PayloadHash::of_object(Some(userdata));
    wanted.iter().map(move |wanted| (key(wanted, hash), values::from_target(wanted, userdata).err()))
}

impl Checks {
    /// Checks `wanted` for a workload whose entry is `last`.
    pub(crate) fn check(
        &mut self,
        view: &View<'_>,
        wanted: &TargetValues,
        last: Option<&InstalledRelease>,
    ) -> Checked {
        let target = view.target;
        // Userdata beyond its limit stops the whole Target.
        if target.excess.is_some() || last.is_some_and(|last| last.has_values(Some(wanted), target.userdata))
        {
            return Checked::Usable;
        }
        let fault = if target.has_userdata() && values::reads_userdata(wanted) {
            let key = key(wanted, target.userdata);
            let Some(fault) = view.memory.values.get(&key) else {
                self.open.push(wanted.clone());
                return Checked::Unknown;
            };
            self.used.push(key);
            fault.clone()
        } else {
            values::from_target(wanted, &JsonObject::new()).err()
        };
        fault.map_or(Checked::Usable, Checked::Unusable)
    }
}
