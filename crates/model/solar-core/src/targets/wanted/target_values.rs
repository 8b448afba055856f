//! Checks that a Target has the values that a Release takes from it. One missing key would fail the whole bootstrap chart.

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

/// Returns the results for [`TargetMemory::values`](crate::targets::TargetMemory::values).
pub fn check_values(
    wanted: &[TargetValues],
    userdata: &JsonObject,
) -> impl Iterator<Item = (PayloadHash, Result<PayloadHash, String>)> {
    let hash = PayloadHash::of_object(Some(userdata));
    wanted.iter().map(move |wanted| (key(wanted, hash), take(wanted, userdata)))
}

fn take(wanted: &TargetValues, userdata: &JsonObject) -> Result<PayloadHash, String> {
    values::from_target(wanted, userdata).map(|values| PayloadHash::of_object(Some(&values)))
}

/// Returns whether the workload of `last` has the very values that are `wanted`. They must have been [checked](Checks::check).
pub(crate) fn are_running(view: &View<'_>, wanted: Option<&TargetValues>, last: &InstalledRelease) -> bool {
    let (target, has_its_rules) = (view.target, last.entry().target_values.as_ref() == wanted);
    let Some(wanted) = wanted.filter(|it| has_its_rules && values::reads_userdata(it)) else {
        return has_its_rules;
    };
    let taken = if target.has_userdata() {
        view.memory.values.get(&key(wanted, target.userdata)).and_then(|it| it.clone().ok())
    } else {
        take(wanted, &JsonObject::new()).ok()
    };
    last.has_values(Some(wanted), target.userdata) || taken.is_some() && taken == last.taken_values()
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
            let Some(result) = view.memory.values.get(&key) else {
                self.open.push(wanted.clone());
                return Checked::Unknown;
            };
            self.used.push(key);
            result.clone().err()
        } else {
            values::from_target(wanted, &JsonObject::new()).err()
        };
        fault.map_or(Checked::Usable, Checked::Unusable)
    }
}
