//! ReferenceGrants.

mod cached;
pub mod effect;
pub mod limits;
mod sources;
mod triggers;

pub use cached::CachedGrant;

/// Returns a sentence for each grant with an entry that has no effect, and for each weakness in the limits of a grant.
pub fn warnings(cache: &crate::store::cache::Cache) -> Vec<String> {
    cache.grants.iter().filter_map(|grant| effect::warning(grant)).chain(limits::warnings(cache)).collect()
}
