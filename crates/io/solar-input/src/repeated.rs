//! Refuses a key that a map has twice within one of the controller's objects. The last would win, and a lost `overrides` or
//! `rollout` would show nowhere.

use std::collections::BTreeSet;

use kyaml::ParseError;

/// How the `apiVersion` of these objects begins.
pub(super) const OWN_GROUP: &str = "solar.opendefense.cloud/";

/// The keys of a map that is being read.
#[derive(Default)]
struct Keys {
    seen: BTreeSet<String>,
    is_own_kind: bool,
    /// The first repeated key in it, at any depth.
    repeated: Option<ParseError>,
}

/// The maps that are open, the innermost last.
#[derive(Default)]
pub(super) struct Maps(Vec<Keys>);

impl Maps {
    pub fn open(&mut self) {
        self.0.push(Keys::default());
    }

    /// Notes a key of the innermost map. `text` is its value, if that is a text.
    pub fn add(&mut self, key: &str, text: Option<&str>, line: u32) {
        let Some(keys) = self.0.last_mut() else { return };
        keys.is_own_kind |= key == "apiVersion" && text.is_some_and(|it| it.starts_with(OWN_GROUP));
        if !keys.seen.insert(key.to_owned()) && keys.repeated.is_none() {
            keys.repeated = Some(ParseError { line, message: format!("`{key}` is set twice: join the two") });
        }
    }

    pub fn close(&mut self) -> Result<(), ParseError> {
        let Keys { is_own_kind, repeated, .. } = self.0.pop().unwrap_or_default();
        match (repeated, self.0.last_mut()) {
            (Some(error), _) if is_own_kind => return Err(error),
            (Some(error), Some(outer)) => drop(outer.repeated.get_or_insert(error)),
            _ => {}
        }
        Ok(())
    }
}

/// Splits the string at the start of `json` from what follows it and its white space.
fn string(json: &str) -> Option<(String, &str)> {
    let mut strings = json.starts_with('"').then(|| serde_json::Deserializer::from_str(json).into_iter())?;
    let text = strings.next()?.ok()?;
    Some((text, json[strings.byte_offset()..].trim_start()))
}

/// Checks a text that is valid JSON, whose parser does not tell of repeated keys.
pub(super) fn check_json(mut rest: &str) -> Result<(), ParseError> {
    let (mut maps, mut line) = (Maps::default(), 1);
    while let Some(at) = rest.find(['{', '}', '"']) {
        let mut end = at + 1;
        let breaks = |text: &str| u32::try_from(text.matches('\n').count()).unwrap_or_default();
        match string(&rest[at..]) {
            Some((key, after)) => {
                if let Some(value) = after.strip_prefix(':') {
                    let text = string(value.trim_start()).map(|(text, _)| text);
                    maps.add(&key, text.as_deref(), line + breaks(&rest[..at]));
                }
                end = rest.len() - after.len();
            }
            None if rest[at..].starts_with('{') => maps.open(),
            None => maps.close()?,
        }
        line += breaks(&rest[..end]);
        rest = &rest[end..];
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_repeated_key_is_only_an_error_within_an_own_kind() {
        for (text, expected) in [
            ("apiVersion: OWN\nspec:\n  overrides: [a]\n  overrides: [b]", "line 4 `overrides`"),
            ("spec: {values: {a: [{b: 1,\n b: 1}]}}\napiVersion: OWN", "line 2 `b`"),
            ("apiVersion: OWN\nspec: {a: 1, 'a': 2}", "line 2 `a`"),
            (
                "kind: List\nitems:\n- {apiVersion: v1, a: 1, a: 2}\n- {apiVersion: OWN, b: 1, b: 2}",
                "line 4 `b`",
            ),
            ("apiVersion: OWN\n---\napiVersion: v1\ndata: {a: 1, a: 2}", ""),
            ("apiVersion: OWN\nspec: {x: &x {a: 1}, z: {<<: *x, a: 2}, w: [{a: 1}, {a: 1}]}", ""),
            ("{\"apiVersion\": \"OWN\",\n\"spec\": {\"a\": \"}\\\"\",\n\"\\u0061\" : 2}}", "line 3 `a`"),
            (
                r#"{"apiVersion": "OWN", "a": {"b": "b"}, "b": ["b", "b"]} {"apiVersion": "v1", "a": 1, "a": 2}"#,
                "",
            ),
        ] {
            let text = text.replace("OWN", "solar.opendefense.cloud/v1alpha1");
            let error = crate::written_objects(&text).err().unwrap_or_default();
            let short =
                error.replace("is neither YAML nor JSON: ", "").replace(" is set twice: join the two", "");
            assert_eq!(short, expected, "{text}");
            assert_eq!(crate::check_separators(&text).is_ok(), expected.is_empty(), "{text}");
            let read = crate::without_repeated_keys(&text).map(|it| crate::written_objects(&it).unwrap());
            assert_eq!(read, crate::objects(&text).ok().filter(|_| !expected.is_empty()), "{text}");
            assert!(crate::objects(&text).is_ok());
        }
        let joined = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Release\nkind: Target";
        assert_eq!(crate::without_repeated_keys(joined), None);
    }
}
