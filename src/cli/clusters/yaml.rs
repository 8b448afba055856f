//! Puts foreign text into printed manifests.

/// Returns `text` as a JSON string, which is a valid YAML string, whatever it contains.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
