//! Reads component versions of the [Open Component Model](https://ocm.software) (OCM).
//!
//! The caller downloads the parts, and this crate says which part comes next and what it contains:
//!
//! 1. [`locate`] leads from a tag's manifest to the layer with the descriptor.
//! 2. [`Descriptor::of_layer`] parses that layer.
//! 3. [`PackagedChart`] unpacks a chart that is a local blob, and [`template::render`] renders its values template.
//!
//! All input is foreign, so every step has limits. Each also has a form that stays within an [`Allowance`]. Nothing here
//! uses the network, the clock or the environment.

mod archive;
mod chart;
mod descriptor;
pub mod index;
pub mod locate;
mod reference;
pub mod template;

use allowance::{Allowance, Exceeded, may_have_aliases, most_nodes};
pub use chart::{ChartMetadata, MAX_CHART, PackagedChart, annotated_images};
pub use descriptor::{Access, Descriptor, MAX_DESCRIPTOR, Resource};
pub use reference::ImageReference;

/// Why the content cannot be used. The text is for people, and may quote the content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

impl From<Exceeded> for Invalid {
    fn from(exceeded: Exceeded) -> Self {
        Self(exceeded.to_string())
    }
}

fn invalid<T>(why: impl Into<String>) -> Result<T, Invalid> {
    Err(Invalid(why.into()))
}

/// The deepest nesting of a document.
const MAX_DEPTH: usize = 64;
/// The most keys and values of a document.
const MAX_NODES: usize = 50_000;
/// The memory that one of them can take, including the copies that are made of a document.
const NODE: usize = 1024;
/// The copies of the texts in a document that exist at once.
const COPIES: usize = 6;

/// Returns the most memory that a manifest, a config or a descriptor takes while it is read and used.
pub fn memory_for(bytes: &[u8]) -> usize {
    let is_json = || serde_json::from_slice::<serde::de::IgnoredAny>(bytes).is_ok();
    if may_have_aliases(bytes) && !is_json() {
        return MAX_NODES * NODE + MAX_DESCRIPTOR * COPIES;
    }
    most_nodes(bytes).min(MAX_NODES) * NODE + bytes.len() * COPIES
}

/// Parses JSON or YAML. `what` names the document in errors.
fn document(what: &str, bytes: &[u8]) -> Result<serde_json::Value, Invalid> {
    let Ok(text) = str::from_utf8(bytes) else { return invalid(format!("{what} is not UTF-8 text")) };
    let text = text.trim_start_matches('\u{feff}');
    if text.bytes().filter(|byte| b",[{".contains(byte)).count() > MAX_NODES {
        return invalid(format!("{what} has more than {MAX_NODES} values"));
    }
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! { max_depth: MAX_DEPTH, max_nodes: MAX_NODES, max_total_scalar_bytes: MAX_DESCRIPTOR },
        duplicate_keys: serde_saphyr::options::DuplicateKeyPolicy::LastWins,
        strict_booleans: true,
        with_snippet: false,
    };
    serde_json::from_str(text)
        .or_else(|_| serde_saphyr::from_str_with_options(text, options))
        .or_else(|error| invalid(format!("{what} is neither JSON nor YAML: {error}")))
}

/// Like [`document`], after it has taken the memory from `allowance`.
fn document_within(what: &str, bytes: &[u8], allowance: &Allowance) -> Result<serde_json::Value, Invalid> {
    allowance
        .take(memory_for(bytes))
        .or_else(|exceeded| invalid(format!("{what} is too large: {exceeded}")))?;
    document(what, bytes)
}

/// Returns a string or a number as text, and anything else as the empty string.
fn text(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => text.clone(),
        serde_json::Value::Number(number) => number.to_string(),
        _ => String::new(),
    }
}

/// Returns the items of a list. Anything else has none.
fn items(value: &serde_json::Value) -> &[serde_json::Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
