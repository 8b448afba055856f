//! Finds the Targets whose charts get another address, where their clusters do not look.

use solar_core::store::cache::Cache;
use solar_core::target_report::address;
use solar_explain::escape;
use solar_review::text::named;

use crate::world::Installations;

/// Returns the danger, if there are such Targets.
pub(crate) fn danger(cache: &Cache, before: &Installations, after: &Installations) -> Option<String> {
    let moved = after.targets.iter().filter_map(|(name, outcome)| {
        let earlier = before.targets.get(name)?;
        let (old, new) =
            earlier.address.as_ref().zip(outcome.address.as_ref()).filter(|(old, new)| old != new)?;
        let is_followed = before.is_assumed || address::is_cut_off_by(cache, &earlier.target, new).is_some();
        is_followed.then(|| (name.to_string(), (old, new)))
    });
    let (targets, addresses): (Vec<_>, Vec<_>) = moved.unzip();
    let (old, new) = addresses.first()?;
    Some(escape::line(&format!(
        "the charts of {} move, such as from {old} to {new}. Each cluster gets no further change until you run `connect` for \
         it, so `apply` needs --allow-move",
        named(&targets)
    )))
}
