//! Keeps values out of the messages of Helm. A value that fails a schema or a template may be a password.

use std::cmp::Reverse;

use serde_json::Value;

/// Shorter texts are too often ordinary words of a message.
const MIN_LENGTH: usize = 4;

/// Texts with their paths, the longest first.
#[derive(Default)]
pub(crate) struct Private(Vec<(String, String)>);

impl Private {
    /// Returns the texts in `files` of values. The name of a variant is no secret.
    pub fn of(files: &[&str]) -> Self {
        let mut texts = Vec::new();
        for values in files.iter().flat_map(|text| solar_input::documents(text).unwrap_or_default()) {
            collect(&values, "", &mut texts);
        }
        texts.retain(|(text, path)| text.len() >= MIN_LENGTH && path != "variant");
        texts.sort_by_key(|(text, _)| Reverse(text.len()));
        Self(texts)
    }

    /// Replaces each of the texts that stands by itself in `message` with its path.
    pub fn hide(&self, message: &str) -> String {
        let is_edge = |next: Option<char>| next.is_none_or(|it| !it.is_alphanumeric() && !"/_-".contains(it));
        let mut message = message.to_owned();
        for (text, path) in &self.0 {
            let places: Vec<_> =
                message.match_indices(text.as_str()).map(|(at, _)| at..at + text.len()).collect();
            for place in places.into_iter().rev() {
                if is_edge(message[..place.start].chars().last())
                    && is_edge(message[place.end..].chars().next())
                {
                    message.replace_range(place, &format!("<the value {path}>"));
                }
            }
        }
        message
    }
}

fn collect(value: &Value, path: &str, to: &mut Vec<(String, String)>) {
    match value {
        Value::String(text) => {
            // Helm quotes a text with escapes, or as it is.
            let escaped = value.to_string();
            let escaped = &escaped[1..escaped.len() - 1];
            // YAML takes a leading sign for an anchor or a tag, and names the rest.
            let forms = [
                text,
                text.trim_start_matches(['*', '&', '!']),
                escaped,
                &escaped.replace("\\\"", "\"").replace('\'', "\\'"),
            ];
            to.extend(forms.map(|it| (it.to_owned(), path.trim_start_matches('.').to_owned())));
        }
        Value::Object(fields) => {
            fields.iter().for_each(|(key, it)| collect(it, &format!("{path}.{key}"), to));
        }
        Value::Array(items) => items.iter().for_each(|it| collect(it, path, to)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_quoted_value_becomes_its_path() {
        let private = super::Private::of(&[
            r#"{"db": {"key": "s3'c\nret"}, "name": "shop", "variant": "munich", "n": "a"}"#,
        ]);
        for (message, expected) in [
            (
                r"at '/db/key': 's3\'c\nret' does not match",
                "at '/db/key': '<the value db.key>' does not match",
            ),
            ("shop/templates/a.yaml: shop is a word", "shop/templates/a.yaml: <the value name> is a word"),
            (r#"no variant "munich""#, r#"no variant "munich""#),
        ] {
            assert_eq!(private.hide(message), expected);
        }
    }
}
