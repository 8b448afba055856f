//! Parses the variables of Flux's `postBuild`, so that the chart's template only has to join parts.
//!
//! A part is a literal string, or a map with the `name` of a variable and at most one function.

use serde_json::{Value, json};
use solar_api::JsonObject;
use solar_core::naming::hash::sha256_hex;

use super::HASH_DIGITS;

/// The most defaults within each other.
const MAX_DEPTH: usize = 16;
/// The highest count in a regular expression of Go.
const MAX_COUNT: u16 = 1000;

/// Returns whether the `metadata` of an object tells Flux to leave its variables alone.
pub fn is_substitution_disabled(metadata: &Value) -> bool {
    ["labels", "annotations"]
        .iter()
        .any(|it| metadata[it]["kustomize.toolkit.fluxcd.io/substitute"] == "disabled")
}

/// Moves each string of `object` with `${` to `strings`, and leaves `${KEY}` in its place.
pub(super) fn extract(object: &mut JsonObject, strings: &mut JsonObject) -> Result<(), String> {
    let is_disabled = object.get("metadata").is_some_and(is_substitution_disabled);
    Extraction { strings, is_disabled }.map(object)
}

struct Extraction<'a> {
    strings: &'a mut JsonObject,
    is_disabled: bool,
}

impl Extraction<'_> {
    fn map(&mut self, map: &mut JsonObject) -> Result<(), String> {
        for (mut key, mut value) in std::mem::take(map) {
            self.string(&mut key, false)?;
            self.value(&mut value)?;
            map.insert(key, value);
        }
        Ok(())
    }

    fn value(&mut self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::Object(map) => self.map(map),
            Value::Array(items) => items.iter_mut().try_for_each(|it| self.value(it)),
            Value::String(text) => self.string(text, true),
            _ => Ok(()),
        }
    }

    fn string(&mut self, text: &mut String, is_value: bool) -> Result<(), String> {
        if !text.contains("${") {
            if !self.is_disabled && text.contains("$$") {
                *text = text.replace("$$", "$");
            }
            return Ok(());
        }
        let parts = if self.is_disabled { vec![json!(text)] } else { parts(&mut text.as_str(), 0)? };
        let is_yaml = is_value && parts.iter().any(Value::is_object) && needs_no_quotes(text);
        let mut entry = json!({ "isYaml": is_yaml, "parts": parts });
        entry.sort_all_objects();
        let key = sha256_hex(entry.to_string().as_bytes())[..HASH_DIGITS].to_owned();
        *text = format!("${{{key}}}");
        self.strings.insert(key, entry);
        Ok(())
    }
}

/// Flux substitutes in YAML that it has printed itself. Only a string without quotes can get another type there.
fn needs_no_quotes(text: &str) -> bool {
    !(text.starts_with(|it| " #,[]{}&*!|>'\"%@`".contains(it))
        || ["- ", "? ", "---", "..."].iter().any(|it| text.starts_with(it))
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
        || text.contains(char::is_control))
}

/// Reads to the end of `rest`, or within a default to its `}`. A default has no escapes.
fn parts(rest: &mut &str, depth: usize) -> Result<Vec<Value>, String> {
    let mut parts = Vec::new();
    while let Some(next) = rest.chars().next().filter(|it| depth == 0 || *it != '}') {
        if let Some(inner) = rest.strip_prefix("${") {
            *rest = inner;
            parts.push(variable(rest, depth)?);
            continue;
        }
        *rest = rest.strip_prefix("$$").filter(|_| depth == 0).unwrap_or(&rest[next.len_utf8()..]);
        match parts.last_mut() {
            Some(Value::String(literal)) => literal.push(next),
            _ => parts.push(json!(next)),
        }
    }
    Ok(parts)
}

/// Reads what follows `${`. The error quotes nothing, because the text may be a password.
fn variable(rest: &mut &str, depth: usize) -> Result<Value, String> {
    let unknown = || "`${` begins no supported form of a variable: write `$${` to keep it as text".to_owned();
    let end = rest.find(|it: char| !it.is_alphanumeric() && it != '_');
    let (name, after) = rest.split_at(end.filter(|at| *at > 0 && depth < MAX_DEPTH).ok_or_else(unknown)?);
    let mut part = if let Some(default) = [":=", ":-", "="].iter().find_map(|it| after.strip_prefix(it)) {
        *rest = default;
        json!({ "default": parts(rest, depth + 1)? })
    } else {
        let (call, after) = after.split_at(after.find('}').ok_or_else(unknown)?);
        *rest = after;
        function(call).ok_or_else(unknown)?
    };
    *rest = rest.strip_prefix('}').ok_or_else(unknown)?;
    part["name"] = name.into();
    Ok(part)
}

/// Translates what stands between the name of a variable and its `}`.
fn function(call: &str) -> Option<Value> {
    let (pattern, with) = match call {
        "" => return Some(json!({})),
        "^^" => return Some(json!({ "upper": true })),
        ",," => return Some(json!({ "lower": true })),
        _ if call.contains(['$', '\\']) => return None,
        _ if call.starts_with('/') => replacement(&call[1..])?,
        _ => (call.strip_prefix(':').map_or_else(|| trimmed(call), substring)?, "${1}".to_owned()),
    };
    Some(json!({ "pattern": format!("(?s){pattern}"), "with": with }))
}

fn substring(range: &str) -> Option<String> {
    let count = |text: &str| text.parse::<u16>().ok().filter(|it| *it <= MAX_COUNT && !text.starts_with('+'));
    Some(match range.split_once(':') {
        Some((start, length)) => format!("^.{{0,{}}}(.{{0,{}}}).*$", count(start)?, count(length)?),
        None => format!("^.{{0,{}}}(.*)$", count(range)?),
    })
}

fn replacement(call: &str) -> Option<(String, String)> {
    let (mode, rest) = call.split_at(usize::from(call.starts_with(['/', '#', '%'])));
    let (old, new) = rest.split_once('/').filter(|(old, new)| !old.is_empty() && !new.starts_with('/'))?;
    let old = quoted(old);
    Some(match mode {
        "" => (format!("{old}(.*)"), format!("{new}${{1}}")),
        "/" => (old, new.to_owned()),
        // Flux ignores these, unlike a shell.
        _ if new.is_empty() => return None,
        "#" => (format!("^{old}"), new.to_owned()),
        _ => (format!("{old}$"), new.to_owned()),
    })
}

fn trimmed(call: &str) -> Option<String> {
    let (mode, glob) =
        ["##", "#", "%%", "%"].into_iter().find_map(|it| Some((it, call.strip_prefix(it)?)))?;
    if glob.contains('[') || glob.trim_matches('*').is_empty() {
        return None;
    }
    let glob = quoted(glob).replace("\\?", ".").replace("\\*", if mode == "#" { ".*?" } else { ".*" });
    Some(match mode {
        "%" => format!("^(.*){glob}$"),
        "%%" => format!("^(.*?){glob}$"),
        _ => format!("^{glob}(.*)$"),
    })
}

fn quoted(text: &str) -> String {
    text.chars().flat_map(|it| it.is_ascii_punctuation().then_some('\\').into_iter().chain([it])).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_form_that_would_not_give_what_flux_gives_is_refused() {
        let deep = format!("{}{}", "${A:=".repeat(20), "}".repeat(20));
        let forms =
            "${ ${} ${A ${A:=b ${a.b} ${#A} ${A^} ${A:+1} ${A:?b} ${A:1001} ${A/b} ${A/b/${C}} ${A#[b]}";
        for text in forms.split(' ').chain([deep.as_str()]) {
            assert!(super::parts(&mut &*text, 0).is_err(), "{text}");
            assert!(super::parts(&mut text.replace('$', "$$").as_str(), 0).is_ok(), "{text}");
        }
    }
}
