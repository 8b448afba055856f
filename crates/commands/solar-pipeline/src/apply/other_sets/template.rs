//! Recognizes the templates and scripts that make objects. Only the stamp proves that, but some accounts cannot read it.

use serde_json::Value;
use solar_core::naming::object::ObjectName;

/// Returns whether `manifest` has a placeholder in its name, or in what decides the Targets' values. Workloads have variables of
/// their own, so the values of a Release do not count.
fn has_placeholder(manifest: &Value) -> bool {
    let (metadata, spec) = (&manifest["metadata"], &manifest["spec"]);
    let overrides = spec["overrides"].as_array().into_iter().flatten().map(|it| &it["targetSelector"]);
    let mut fields = overrides.chain([&metadata["labels"], &spec["userdata"], &spec["targetSelector"]]);
    metadata["name"].as_str().is_some_and(|name| !ObjectName::new("any", name).is_possible())
        || fields.any(|it| it.to_string().contains("${"))
}

/// Returns whether a file with this `text` describes objects of `kind`, but is no finished manifest.
pub(super) fn makes(text: &str, kind: &str) -> bool {
    // Many scripts are valid YAML: one long string.
    if let Some(objects) = solar_input::objects(text).ok().filter(|it| it.iter().all(Value::is_object)) {
        return objects.iter().any(|it| it["kind"] == kind && has_placeholder(it));
    }
    let words: Vec<_> = text.split(|it: char| !it.is_alphanumeric()).filter(|it| !it.is_empty()).collect();
    words.windows(2).any(|it| it == ["kind", kind])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_or_a_placeholder_makes_a_template() {
        for (text, expected) in [
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: shop.eu}", false),
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: __NAME__}", true),
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: shop, labels: {env: '${ENV}'}}", true),
            ("apiVersion: a/v1\nkind: Release\nmetadata: {name: '${NAME}'}", false),
            ("{{ range . }}\nkind: Target\n{{ end }}", true),
            ("for site in sites:\n    print(dict(kind='Target'))\nexit()", true),
            ("print(dict(kind='Target'))", true),
            ("{{ range . }}\nkind: Release # for each Target\n{{ end }}", false),
        ] {
            assert_eq!(makes(text, "Target"), expected, "{text}");
        }
    }
}
