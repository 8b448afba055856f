//! Recognizes files that SOPS has encrypted. Nothing on the way to a cluster would decrypt them.

use serde_json::Value;

const REFUSAL: &str =
    "it is encrypted with SOPS, which nothing would decrypt: deliver an ExternalSecret instead";

/// Refuses a file with the checksum that SOPS adds in each of its formats.
pub(crate) fn check_text(bytes: &[u8]) -> Result<(), String> {
    let text = String::from_utf8_lossy(bytes);
    let mut encrypted = text.match_indices("ENC[AES256_GCM,");
    let has_checksum =
        encrypted.any(|(at, _)| text[..at].trim_end_matches([' ', '"', '\'', ':', '=']).ends_with("mac"));
    if has_checksum { Err(REFUSAL.to_owned()) } else { Ok(()) }
}

/// Refuses a document with the metadata of SOPS.
pub(crate) fn check(document: &Value) -> Result<(), String> {
    let metadata = &document["sops"];
    let is_object = document["apiVersion"].is_string() && document["kind"].is_string();
    let has_metadata = metadata.is_object() && (is_object || metadata.get("mac").is_some());
    if has_metadata { Err(REFUSAL.to_owned()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn each_format_is_recognized_but_not_a_chart_that_configures_sops() {
        for (text, is_refused) in [
            ("sops:\n  mac: ENC[AES256_GCM,data:a]", true),
            (r#"{"sops": {"mac": "ENC[AES256_GCM,data:a]"}}"#, true),
            ("sops_mac=ENC[AES256_GCM,data:a]", true),
            ("Values such as ENC[AES256_GCM,data:a] are encrypted", false),
        ] {
            assert_eq!(super::check_text(text.as_bytes()).is_err(), is_refused, "{text}");
        }
        assert!(super::check(&json!({ "sops": { "enabled": true } })).is_ok());
        assert!(super::check(&json!({ "sops": { "mac": "" } })).is_err());
        assert!(super::check(&json!({ "apiVersion": "v1", "kind": "Secret", "sops": {} })).is_err());
    }
}
