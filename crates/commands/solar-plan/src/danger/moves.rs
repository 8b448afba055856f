//! Finds the Targets whose charts get another address, where their clusters do not look.

use solar_core::store::cache::Cache;
use solar_explain::escape;
use solar_pipeline::apply::{Move, cut_off};

use crate::world::Installations;

/// Returns the danger, if there are such Targets.
pub(crate) fn danger(cache: &Cache, before: &Installations, after: &Installations) -> Option<String> {
    let moves = after.targets.iter().filter_map(|(name, outcome)| {
        let earlier = before.targets.get(name)?;
        let (old, new) =
            earlier.address.clone().zip(outcome.address.clone()).filter(|(old, new)| old != new)?;
        Some(Move { target: &earlier.target, to: new, assumed_from: before.is_assumed.then_some(old) })
    });
    Some(escape::line(&cut_off(cache, moves)?))
}
