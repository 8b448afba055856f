//! Tells `plan` what a run would make of a member of a set.

use serde_json::Value;
use solar_build::Object;

use super::api::Resource;
use super::manifest::{Manifest, normalize};
use super::{Flags, step};
use crate::record::Set;
use crate::stamp::Stamp;

/// An object after a run without flags.
pub struct Forecast {
    /// The whole object.
    pub object: Value,
    /// The changes outside git that the run keeps or takes back.
    pub warnings: Vec<String>,
}

/// Merges the manifest `object` into the `stored` object. Returns `None` unless that belongs to a set.
///
/// # Errors
/// Says why the run would refuse the manifest.
pub fn forecast(mut object: Object, stored: &Value) -> Result<Option<Forecast>, String> {
    let Some(stamp) = Stamp::of(stored) else { return Ok(None) };
    let (namespace, name) = stamp.set.split_once('/').unwrap_or_default();
    let set = Set { namespace: namespace.into(), name: name.into() };
    let key = normalize(&mut object.value, &stamp.key.namespace)?;
    if let Some(url) = stored["spec"]["chart"]["url"].as_str() {
        object.keep_address(url);
    }
    let manifest = Manifest { key, resource: Resource::default(), object };
    let step = step::decide(&manifest, Some(stored), &set, &Flags::default())
        .map_err(|why| format!("`apply` would refuse it, because {why}"))?;
    let sentences = [
        (&step.differing, "`apply` keeps that, unless it has --overwrite"),
        (&step.overwritten, "`apply` takes that back, because the manifest has changed"),
    ];
    let warnings = sentences
        .into_iter()
        .filter(|(fields, _)| !fields.is_empty())
        .map(|(fields, what)| {
            format!("{} was changed outside git, in {}: {what}", manifest.key, fields.join(", "))
        })
        .collect();
    Ok(Some(Forecast { object: step.after.unwrap_or_else(|| stored.clone()), warnings }))
}
