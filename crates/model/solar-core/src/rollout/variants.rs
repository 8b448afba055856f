//! Which of the names that Targets ask for lead to the same variant of a chart from `build`.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;
use solar_api::names::SOURCE_VARIANTS_ANNOTATION;

use super::leaves::fingerprint;

/// A fingerprint of the folder of each variant, by that of its name. It is empty if `build` has not listed them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Variants(Option<Arc<BTreeMap<u64, u64>>>);

impl Variants {
    /// Reads the annotation of a Release or of a revision.
    pub fn of(metadata: &ObjectMeta) -> Self {
        let text = metadata.annotations.as_ref().and_then(|it| it.get(SOURCE_VARIANTS_ANNOTATION));
        let listed = text.and_then(|it| serde_json::from_str::<BTreeMap<String, u32>>(it).ok());
        let entry = |(name, folder)| (fingerprint(Value::String(name)), fingerprint(("folder", folder)));
        Self(listed.map(|it| Arc::new(it.into_iter().map(entry).collect())))
    }

    /// Returns the fingerprint of the name that a Target without the value `variant` asks for.
    pub(super) fn default_name() -> u64 {
        fingerprint(Value::from("default"))
    }

    /// Returns a fingerprint of what a Target gets for the fingerprint of a `name`.
    pub(super) fn resolve(&self, name: u64) -> u64 {
        let found = self.0.as_ref().and_then(|it| it.get(&name).or_else(|| it.get(&Self::default_name())));
        found.copied().unwrap_or(name)
    }
}
