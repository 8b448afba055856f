//! Reads the files and manifests that the user names, in the encodings in which people save them. Also writes whole files.

pub mod filters;
mod own_kinds;
pub mod write;
mod yaml;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use kyaml::ParseError;
use serde_json::Value;

use self::yaml::Joined;

/// The largest file, in bytes.
const MAX_FILE: u64 = 64 << 20;

/// Returns the content of a file. `-` is standard input.
pub fn bytes(path: &Path) -> Result<Vec<u8>, String> {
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
    Ok(bytes)
}

/// Returns the text of a file in UTF-8 or UTF-16. `-` is standard input.
pub fn text(path: &Path) -> Result<String, String> {
    decode(&bytes(path)?)
}

/// Like [`text`], for the content of a file.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&rest.as_chunks().0.iter().map(|pair| unit(*pair)).collect::<Vec<_>>()).ok()
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    text.ok_or_else(|| {
        filters::check(bytes).err().unwrap_or_else(|| "it is not Unicode text: save it as UTF-8".to_owned())
    })
}

/// Returns the documents in JSON or YAML, as kubectl would send them.
pub fn documents(text: &str) -> Result<Vec<Value>, ParseError> {
    read(text, Joined::LastWins)
}

fn read(text: &str, joined: Joined) -> Result<Vec<Value>, ParseError> {
    let is_json = text.trim_start().starts_with('{');
    let json: Option<Result<Vec<Value>, _>> =
        is_json.then(|| serde_json::Deserializer::from_str(text).into_iter().collect());
    let mut documents = json.and_then(Result::ok).map_or_else(|| yaml::documents(text, joined), Ok)?;
    documents.iter_mut().for_each(convert_numbers);
    Ok(documents)
}

/// Like [`documents`], with a sentence for an error.
pub fn parse(text: &str) -> Result<Vec<Value>, String> {
    filters::check(text.as_bytes())?;
    documents(text).map_err(sentence)
}

fn sentence(error: ParseError) -> String {
    format!("line {} is neither YAML nor JSON: {}", error.line, error.message)
}

/// Returns the objects in a text, with the items of each list in its place.
pub fn objects(text: &str) -> Result<Vec<Value>, String> {
    parse(text).map(flattened)
}

/// Like [`objects`], for a file that a person has written. Refuses two objects without `---` between them: the second would
/// replace the first, and the lost object would then be deleted from the cluster. In one of the controller's objects, it
/// also refuses a repeated key, and a number in `userdata` that would not print as it is written.
pub fn written_objects(text: &str) -> Result<Vec<Value>, String> {
    checked(text, Joined::Refused)
}

fn checked(text: &str, joined: Joined) -> Result<Vec<Value>, String> {
    filters::check(text.as_bytes())?;
    let documents = read(text, joined).map_err(sentence)?;
    own_kinds::check(text).map(|()| flattened(documents))
}

/// Returns `text` as JSON, if [`written_objects`] refuses it for nothing but a repeated key or a number.
pub fn as_kubectl_reads(text: &str) -> Option<String> {
    own_kinds::check(text).err()?;
    let documents = read(text, Joined::Refused).ok()?;
    Some(documents.iter().filter(|it| !it.is_null()).map(Value::to_string).collect::<Vec<_>>().join("\n"))
}

/// Like [`written_objects`], but refuses any key that a map has twice with different values.
pub fn strict_objects(text: &str) -> Result<Vec<Value>, String> {
    checked(text, Joined::RefusedAnywhere)
}

/// Refuses what [`written_objects`] refuses beyond [`objects`], in a file that another program reads. All other faults are left to that program.
pub fn check_separators(text: &str) -> Result<(), String> {
    let may_repeat = own_kinds::may_be_in(text)
        || text.split("\n---").any(|it| it.lines().filter(|line| line.starts_with("kind:")).count() > 1);
    if may_repeat && documents(text).is_ok() { written_objects(text).map(drop) } else { Ok(()) }
}

fn flattened(documents: Vec<Value>) -> Vec<Value> {
    documents.into_iter().filter(|document| !document.is_null()).flat_map(items).collect()
}

fn items(mut document: Value) -> Vec<Value> {
    let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
    match document.get_mut("items").filter(|_| is_list) {
        Some(Value::Array(found)) => std::mem::take(found).into_iter().flat_map(items).collect(),
        _ => vec![document],
    }
}

/// Returns the paths of the texts in `value` that are `wanted`, such as `.spec.args[0]`.
pub fn paths_of_texts(value: &Value, wanted: fn(&str) -> bool) -> Vec<String> {
    let below = |it: &Value| paths_of_texts(it, wanted).into_iter();
    let in_field =
        |(key, it): (&String, &Value)| below(it).map(|path| format!(".{key}{path}")).collect::<Vec<_>>();
    let in_item = |(at, it): (usize, &Value)| below(it).map(move |path| format!("[{at}]{path}"));
    match value {
        Value::String(text) if wanted(text) => vec![String::new()],
        Value::Object(fields) => fields.iter().flat_map(in_field).collect(),
        Value::Array(items) => items.iter().enumerate().flat_map(in_item).collect(),
        _ => Vec::new(),
    }
}

/// kubectl sends a whole number such as `1.0` as an integer, unless it needs more than 63 bits.
fn convert_numbers(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(convert_numbers),
        Value::Array(items) => items.iter_mut().for_each(convert_numbers),
        Value::Number(number) if !number.is_i64() => {
            let float = number.as_f64().unwrap_or_default();
            *value = float.to_string().parse::<i64>().map_or(float.into(), Value::from);
        }
        _ => {}
    }
}

/// Removes the fields without a value from a manifest, as an API server does. In values and userdata, null has a meaning.
pub fn drop_nulls(manifest: &mut Value) {
    drop_nulls_except(manifest, &["values", "userdata"]);
}

/// Removes the fields without a value, except within the fields named `free`.
pub fn drop_nulls_except(value: &mut Value, free: &[&str]) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, it| !it.is_null());
            let typed = fields.iter_mut().filter(|(key, _)| !free.contains(&key.as_str()));
            typed.for_each(|(_, it)| drop_nulls_except(it, free));
        }
        Value::Array(items) => items.iter_mut().for_each(|it| drop_nulls_except(it, free)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    /// Returns texts in YAML, and what kubectl makes of them.
    fn readings() -> Vec<(&'static str, serde_json::Value)> {
        vec![
            (
                "[y, N, On, oN, 'on', !!str on, !!bool yes]",
                json!([true, false, true, "oN", "on", "on", true]),
            ),
            ("[0o17, 017, 019, 0x1F, 0b11, 1_000, +1, !!int '1']", json!([15, 15, 19, 31, 3, 1000, 1, 1])),
            ("[1.0, 1e3, -0.0, .5, 1e21, 9223372036854775807]", json!([1, 1000, 0, 0.5, 1e21, i64::MAX])),
            (
                "[12e4567, 1:30, 2001-01-01, <<, !!binary aGk=, ~]",
                json!(["12e4567", "1:30", "2001-01-01", "<<", "hi", null]),
            ),
            (
                "{on: 1, 1.20: 2, 1e7: 3, 0x10: 4, 0.00001: 5}",
                json!({ "true": 1, "1.2": 2, "1e+07": 3, "16": 4, "1e-05": 5 }),
            ),
            ("{a: 1, a: 2, '<<': 3}", json!({ "a": 2, "<<": 3 })),
            ("{a: 1, <<: {a: 2, b: 2}, b: 3}", json!({ "a": 2, "b": 3 })),
            ("[&x {a: 1}, {<<: [*x, {a: 2, b: 2}]}]", json!([{ "a": 1 }, { "a": 1, "b": 2 }])),
            (r#"{"a": 1.0, "b": 18446744073709551615}"#, json!({ "a": 1, "b": 1.844_674_407_370_955_2e19 })),
        ]
    }

    #[cfg(feature = "all-tests")]
    mod system {
        /// Returns what kubectl makes of a value in a manifest.
        fn read_by(kubectl: &std::path::Path, text: &str) -> serde_json::Value {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, format!("apiVersion: a/v1\nkind: A\nmetadata: {{name: a}}\nspec: {text}"))
                .unwrap();
            let mut command = std::process::Command::new(kubectl);
            command.args(["annotate", "--local", "a=b", "-o", "jsonpath={.spec}", "-f"]).arg(file.path());
            serde_json::from_slice(&command.output().unwrap().stdout).unwrap()
        }

        #[test]
        fn kubectl_gives_the_expected_readings() {
            let Some(kubectl) = test_bed::tool("kubectl") else { return };
            for (text, expected) in super::readings() {
                assert_eq!(read_by(&kubectl, text), expected, "{text}");
            }
        }
    }

    #[test]
    fn yaml_is_read_as_kubectl_reads_it() {
        for (text, expected) in readings() {
            assert_eq!(super::documents(text), Ok(vec![expected]), "{text}");
        }
    }

    #[test]
    fn a_refusal_names_its_line_and_cause_but_no_value() {
        let level = |at: usize| format!("- &a{} [{}]\n", at + 1, format!("*a{at},").repeat(9));
        let bomb = format!("- &a0 secret\n{}", (0..12).map(level).collect::<String>());
        for (text, said) in [
            ("b: 1\n\tsecret: 1", "tab"),
            ("a:\u{a0}secret\nb: 1", "line 1: a no-break space"),
            ("a: 1\n---\nb: .nan", "line 3: JSON cannot hold"),
            ("a: !!int secret", "JSON cannot hold"),
            ("~: secret", "a key must be text"),
            ("<<: secret", "needs a mapping"),
            ("&a [*a]", "too large"),
            (&bomb, "too large"),
            (&format!("{}{}", "[".repeat(140), "]".repeat(140)), "nested too deeply"),
        ] {
            let error = super::documents(text).unwrap_err().to_string();
            assert!(error.contains(said) && !error.contains("secret"), "{text}: {error}");
        }
    }

    #[test]
    fn two_objects_need_a_separator() {
        for (second, expected) in [
            ("kind: A\nmetadata: {name: b}", "line 4 is neither YAML nor JSON: `metadata` is set twice"),
            ("kind: B\nmetadata: {name: a}", "`kind` is set twice"),
            ("---\nkind: B", "Ok(2)"),
            ("kind: A\nspec: {kind: B, kind: C}", "Ok(1)"),
            ("---\n<<: {kind: A}\nkind: B", "Ok(2)"),
        ] {
            let found = super::written_objects(&format!("kind: A\nmetadata: {{name: a}}\n{second}"))
                .map(|it| it.len());
            assert!(format!("{found:?}").contains(expected), "{found:?}");
        }
    }

    #[test]
    fn a_field_without_a_value_is_absent_except_in_values() {
        let mut manifest =
            json!({ "a": null, "list": [{ "b": null, "values": { "c": null }, "userdata": null }] });
        super::drop_nulls(&mut manifest);
        assert_eq!(manifest, json!({ "list": [{ "values": { "c": null } }] }));
    }
}
