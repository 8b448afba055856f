//! Writes values as JSON that Helm, Flux and Kubernetes read the same way.

use std::fmt::Write as _;

use serde_json::{Map, Number, Value};

use crate::error::RenderError;
use crate::limits::MAX_FILE;
use crate::text::write_quoted;

/// Up to this value, 64-bit floats represent all integers exactly.
const MAX_EXACT: u64 = 1 << 53;
/// The maximum length of a key in YAML, in bytes as written.
const MAX_KEY: usize = 1024;

/// Returns `object` as indented JSON with sorted keys, which is also valid YAML 1.1 and 1.2.
///
/// `path` is the path of the object in the RenderTask, for errors. Each key and each item is on its own line.
///
/// Integers beyond 2^53 and keys of more than 1,024 bytes are errors. Floats keep their value. They get a decimal point
/// and a signed exponent (`1.0e+300`), because YAML 1.1 reads `1e300` as a string.
pub(crate) fn to_json(object: &Map<String, Value>, path: &str) -> Result<String, RenderError> {
    let mut writer = Writer { out: String::new(), root: path, path: Vec::new() };
    writer.object(object)?;
    Ok(writer.out)
}

/// Returns the `wanted` fields of an API type as JSON text; empty if it has none.
pub(crate) fn of_fields(
    object: &impl serde::Serialize,
    wanted: impl Fn(&str) -> bool,
) -> Result<String, RenderError> {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(object) else { return Ok(String::new()) };
    fields.retain(|key, _| wanted(key));
    if fields.is_empty() { Ok(String::new()) } else { to_json(&fields, "settings") }
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Key(&'a str),
    Item(usize),
}

struct Writer<'a> {
    out: String,
    root: &'a str,
    path: Vec<Step<'a>>,
}

impl<'a> Writer<'a> {
    fn value(&mut self, value: &'a Value) -> Result<(), RenderError> {
        match value {
            Value::Null => self.out.push_str("null"),
            Value::Bool(true) => self.out.push_str("true"),
            Value::Bool(false) => self.out.push_str("false"),
            Value::Number(number) => self.number(number)?,
            Value::String(text) => write_quoted(&mut self.out, text),
            Value::Array(items) => {
                let items = items.iter().enumerate();
                self.collection(['[', ']'], items.map(|(position, item)| (Step::Item(position), item)))?;
            }
            Value::Object(object) => self.object(object)?,
        }
        Ok(())
    }

    fn object(&mut self, object: &'a Map<String, Value>) -> Result<(), RenderError> {
        // Maps keep insertion order if another crate enables that feature of serde_json.
        let mut entries: Vec<(&String, &Value)> = object.iter().collect();
        entries.sort_unstable_by_key(|(key, _)| *key);
        self.collection(['{', '}'], entries.into_iter().map(|(key, value)| (Step::Key(key), value)))
    }

    fn collection(
        &mut self,
        [open, close]: [char; 2],
        entries: impl Iterator<Item = (Step<'a>, &'a Value)>,
    ) -> Result<(), RenderError> {
        self.out.push(open);
        let start = self.out.len();
        for (step, value) in entries {
            // Indentation can make the text a hundred times as large as the input.
            if self.out.len() > MAX_FILE {
                return Err(RenderError(format!(
                    "{} needs more than the {MAX_FILE} bytes that Helm and Flux read: make it smaller or flatter",
                    self.root
                )));
            }
            if self.out.len() > start {
                self.out.push(',');
            }
            self.path.push(step);
            self.indent();
            if let Step::Key(key) = step {
                self.key(key)?;
            }
            self.value(value)?;
            self.path.pop();
        }
        if self.out.len() > start {
            self.indent();
        }
        self.out.push(close);
        Ok(())
    }

    fn key(&mut self, key: &str) -> Result<(), RenderError> {
        let start = self.out.len();
        write_quoted(&mut self.out, key);
        let length = self.out.len() - start;
        if length > MAX_KEY {
            self.path.pop();
            let beginning: String = key.chars().take(32).collect();
            return Err(RenderError(format!(
                "{} has a key of {length} bytes that begins with {beginning:?}: YAML reads keys of at most \
                 {MAX_KEY} bytes, shorten it",
                self.path_text()
            )));
        }
        self.out.push_str(": ");
        Ok(())
    }

    fn number(&mut self, number: &Number) -> Result<(), RenderError> {
        let inexact = match (number.as_i64(), number.as_u64()) {
            (Some(integer), _) => integer.unsigned_abs() > MAX_EXACT,
            (None, Some(integer)) => integer > MAX_EXACT,
            (None, None) => false,
        };
        if inexact {
            return Err(RenderError(format!(
                "{} is {number}, an integer beyond 2^53, which Helm and Flux would change: write it as a string \
                 (\"{number}\")",
                self.path_text()
            )));
        }
        write_number(&mut self.out, &number.to_string());
        Ok(())
    }

    /// Starts a new line with the indentation of the current path.
    fn indent(&mut self) {
        self.out.push('\n');
        for _ in &self.path {
            self.out.push_str("  ");
        }
    }

    /// Returns the current path, such as `values.ports[0]["a.b"]`.
    fn path_text(&self) -> String {
        let mut text = self.root.to_owned();
        for step in &self.path {
            // Writing to a String cannot fail.
            let _ = match step {
                Step::Key(key) if is_plain(key) => write!(text, ".{key}"),
                Step::Key(key) => write!(text, "[{key:?}]"),
                Step::Item(position) => write!(text, "[{position}]"),
            };
        }
        text
    }
}

fn is_plain(key: &str) -> bool {
    !key.is_empty() && key.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-'))
}

/// Writes a JSON number in a form that YAML 1.1 reads as a number, too.
fn write_number(out: &mut String, text: &str) {
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else {
        out.push_str(text);
        return;
    };
    out.push_str(mantissa);
    if !mantissa.contains('.') {
        out.push_str(".0");
    }
    out.push('e');
    if !exponent.starts_with(['+', '-']) {
        out.push('+');
    }
    out.push_str(exponent);
}
