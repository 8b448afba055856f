//! Refuses an object that etcd would not store. A dry run does not reach etcd, so only the write would fail, after others.

use serde_json::Value;

use crate::fields;
use crate::record::Key;

/// etcd's default limit, in bytes.
const MAX_OBJECT: usize = 1536 << 10;

/// Returns about how many bytes the fields in `value` take in `managedFields`, which has `"f:KEY":{},` for each.
fn ownership(value: &Value) -> usize {
    value.as_object().into_iter().flatten().map(|(key, it)| key.len() + 8 + ownership(it)).sum()
}

pub(super) fn check(key: &Key, object: &Value) -> Result<(), String> {
    // These are stored without the escapes of JSON, and a dry run checks their own limit.
    if key.is_core("ConfigMap") || key.is_core("Secret") {
        return Ok(());
    }
    let mut object = object.clone();
    fields::remove(&mut object, &["metadata", "managedFields"]);
    let text = object.to_string();
    // The server writes each of these characters as an escape of six.
    let size = text.len() + 5 * text.matches(['<', '>', '&']).count() + ownership(&object);
    if size > MAX_OBJECT {
        return Err(format!("it is too large with {} KiB: the limit is 1.5 MiB", size >> 10));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::*;

    #[test]
    fn an_object_must_fit_into_etcd_with_its_escapes_and_its_managed_fields() {
        let keys: Map<_, _> = (0..60_000).map(|it| (format!("key{it:05}"), json!(1))).collect();
        for (kind, content, fits) in [
            ("Release", json!("a".repeat(1_500_000)), true),
            ("Release", json!("a".repeat(1_600_000)), false),
            ("Release", json!("<".repeat(300_000)), false),
            ("Release", json!(keys), false),
            ("ConfigMap", json!("\n".repeat(1_000_000)), true),
        ] {
            let key =
                Key { group: String::new(), kind: kind.into(), namespace: "a".into(), name: "a".into() };
            let error = check(&key, &json!({ "spec": content })).err();
            assert_eq!(error.map(|it| it.contains("1.5 MiB")), (!fits).then_some(true), "{kind}");
        }
    }
}
