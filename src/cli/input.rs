//! Reads the manifests that the user names.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use serde_json::Value;

/// The largest file, in bytes.
const MAX_FILE: u64 = 64 << 20;

/// Returns the text of a file in UTF-8 or UTF-16. `-` is standard input.
pub(super) fn text(path: &Path) -> Result<String, String> {
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(|error| error.to_string())?)
    };
    let mut bytes = Vec::new();
    source.take(MAX_FILE + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > MAX_FILE {
        return Err(format!("it is larger than {} MiB: split it", MAX_FILE >> 20));
    }
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&rest.as_chunks().0.iter().map(|pair| unit(*pair)).collect::<Vec<_>>()).ok()
    };
    let text = match &*bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    text.ok_or_else(|| "it is not Unicode text: save it as UTF-8".to_owned())
}

/// Removes the fields without a value from a manifest, as an API server does. In values and userdata, null has a meaning.
pub(super) fn drop_nulls(manifest: &mut Value) {
    match manifest {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            let typed = fields.iter_mut().filter(|(key, _)| !["values", "userdata"].contains(&key.as_str()));
            typed.for_each(|(_, value)| drop_nulls(value));
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_field_without_a_value_is_absent_except_in_values() {
        let mut manifest =
            json!({ "a": null, "list": [{ "b": null, "values": { "c": null }, "userdata": null }] });
        super::drop_nulls(&mut manifest);
        assert_eq!(manifest, json!({ "list": [{ "values": { "c": null } }] }));
    }
}
