//! Converts values between JSON and Starlark.

use base64::Engine;
use serde_json::{Map, Value as Json};

use super::value::{Heap, Value};
use crate::memory::NODE;

/// The maximum nesting depth.
const MAX_DEPTH: usize = 200;
/// The memory of a JSON object with few fields.
const OBJECT: usize = 640;

/// Returns an error like kpt, with a prefix for each surrounding dictionary.
fn refuse<T>(dicts: usize, message: &str) -> Result<T, String> {
    Err("unmarshaling starlark value: ".repeat(dicts) + message)
}

/// Converts JSON to a value. `dicts` is the number of surrounding dictionaries.
pub(super) fn to_value(heap: &mut Heap<'_>, data: &Json, dicts: usize) -> Result<Value, String> {
    match data {
        Json::Null => Ok(Value::None),
        Json::Bool(value) => Ok(Value::Bool(*value)),
        Json::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(value), _) => Ok(Value::Int(value)),
            (None, Some(value)) if !number.is_u64() => Ok(Value::Float(value)),
            _ => refuse(dicts, &format!("{number} out of range (want value in signed 64-bit range)")),
        },
        Json::String(text) => heap.string(text.as_str()),
        Json::Array(items) => {
            let items = items.iter().map(|item| to_value(heap, item, dicts)).collect::<Result<_, _>>()?;
            heap.list(items)
        }
        Json::Object(fields) => {
            let mut entries = Vec::with_capacity(fields.len());
            for (key, value) in fields {
                entries.push((heap.string(key.as_str())?, to_value(heap, value, dicts + 1)?));
            }
            heap.dict(entries)
        }
    }
}

/// Converts a value to JSON. `depth` is its nesting depth, and `dicts` the number of surrounding dictionaries.
///
/// `dicts` is `None` for the module `json`, which also accepts sets and ranges.
pub(super) fn from_value(
    heap: &mut Heap<'_>,
    value: &Value,
    depth: usize,
    dicts: Option<usize>,
) -> Result<Json, String> {
    if depth == MAX_DEPTH {
        return Err("the result is nested too deeply".into());
    }
    heap.step(1)?;
    heap.take(size_of::<Json>())?;
    heap.hold(if matches!(value, Value::Dict(_)) { OBJECT + NODE } else { NODE })?;
    Ok(match value {
        Value::None => Json::Null,
        Value::Bool(value) => Json::Bool(*value),
        Value::Int(value) => (*value).into(),
        Value::Float(value) => serde_json::Number::from_f64(*value).map_or(Json::Null, Json::Number),
        Value::String(text) => {
            heap.take(text.len())?;
            Json::String(text.to_string())
        }
        Value::Set(_) if dicts.is_some() => {
            return refuse(dicts.unwrap_or_default(), "sets aren't yet supported");
        }
        Value::List(_) | Value::Tuple(..) | Value::Set(_) => list(heap, value, depth, dicts)?,
        Value::Range(_) if dicts.is_none() => list(heap, value, depth, dicts)?,
        Value::Dict(dict) => {
            let mut fields = Map::new();
            for at in 0..heap.dicts[*dict].entries.len() {
                let (key, value) = heap.dicts[*dict].entries[at].clone();
                let key = match &key {
                    Value::String(text) => text.to_string(),
                    _ => heap.print(&key, false)?,
                };
                heap.hold(NODE + 2 * key.len())?;
                fields.insert(key, from_value(heap, &value, depth + 1, dicts.map(|count| count + 1))?);
            }
            Json::Object(fields)
        }
        _ => {
            return refuse(
                dicts.unwrap_or_default(),
                &format!("unrecognized starlark type: {}", value.type_name()),
            );
        }
    })
}

fn list(heap: &mut Heap<'_>, value: &Value, depth: usize, dicts: Option<usize>) -> Result<Json, String> {
    let items = heap.items(value)?;
    let items = items.iter().map(|item| from_value(heap, item, depth + 1, dicts));
    Ok(Json::Array(items.collect::<Result<_, _>>()?))
}

fn engine(encoding: &str) -> Result<&'static base64::engine::GeneralPurpose, String> {
    use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD};
    match encoding {
        "standard" => Ok(&STANDARD),
        "standard_raw" => Ok(&STANDARD_NO_PAD),
        "url" => Ok(&URL_SAFE),
        "url_raw" => Ok(&URL_SAFE_NO_PAD),
        _ => Err(format!("unknown encoding: {encoding}")),
    }
}

pub(super) fn encode_base64(text: &str, encoding: &str) -> Result<String, String> {
    Ok(engine(encoding)?.encode(text))
}

pub(super) fn decode_base64(text: &str, encoding: &str) -> Result<String, String> {
    let bytes = engine(encoding)?.decode(text).map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
