//! A canonical text form of JSON values, to find equal ones.

use serde_json::Value;

/// Returns the same text for equal values, whatever the order of their fields.
pub(crate) fn canonical(value: &Value) -> String {
    let mut text = String::new();
    write(value, &mut text);
    text
}

fn write(value: &Value, text: &mut String) {
    match value {
        Value::Array(list) => {
            text.push('[');
            for child in list {
                write(child, text);
                text.push(',');
            }
            text.push(']');
        }
        Value::Object(map) => {
            let mut fields: Vec<_> = map.iter().collect();
            fields.sort_unstable_by_key(|(name, _)| *name);
            text.push('{');
            for (name, child) in fields {
                text.push_str(&Value::from(name.as_str()).to_string());
                text.push(':');
                write(child, text);
                text.push(',');
            }
            text.push('}');
        }
        other => text.push_str(&other.to_string()),
    }
}
