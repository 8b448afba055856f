//! Reads the Helm parameters of Argo CD, as `helm --set` does.

use serde_json::{Value, json};

use crate::json::{items, text};

/// The highest index that a name may have.
const MAX_INDEX: usize = 1000;
/// `--set` keeps an integer, but Helm reads each number in `values` as a float. From this size on, it prints that with an exponent.
const LONG: u64 = 1_000_000;

/// Returns the names of the `parameters` with a long number, which [`set`] writes as text.
pub(crate) fn with_long_numbers(parameters: &Value) -> Vec<String> {
    let has_long_number = |it: &&Value| {
        let value = text(&it["value"]);
        let list = value.strip_prefix('{').and_then(|it| it.strip_suffix('}'));
        let parts = list.map_or_else(|| vec![value], |it| it.split(',').collect());
        it["forceString"] != true && parts.into_iter().filter_map(integer).any(|it| it.unsigned_abs() >= LONG)
    };
    items(parameters).iter().filter(has_long_number).map(|it| text(&it["name"]).to_owned()).collect()
}

/// Returns the number that `--set` makes of `text`.
fn integer(text: &str) -> Option<i64> {
    text.parse().ok().filter(|_| text == "0" || !text.starts_with('0'))
}

/// Sets the value at the path `name`. Returns `None` if the name is malformed.
pub(crate) fn set(values: &mut Value, name: &str, text: &str, is_text: bool) -> Option<()> {
    let mut place = values;
    for part in name.replace(r"\.", "\0").split('.') {
        let mut pieces = part.split('[');
        let key = pieces.next().filter(|it| !it.is_empty() && !it.contains(['\\', '=', ',']))?;
        if !place.is_object() {
            *place = json!({});
        }
        place = &mut place[key.replace('\0', ".")];
        for index in pieces {
            let index = index.strip_suffix(']')?.parse::<usize>().ok().filter(|it| *it <= MAX_INDEX)?;
            if !place.is_array() {
                *place = json!([]);
            }
            let list = place.as_array_mut()?;
            list.resize(list.len().max(index + 1), Value::Null);
            place = &mut list[index];
        }
    }
    *place = match text.strip_prefix('{').and_then(|it| it.strip_suffix('}')) {
        Some(list) => {
            list.replace(r"\,", "\0").split(',').map(|it| typed(&it.replace('\0', r"\,"), is_text)).collect()
        }
        None => typed(text, is_text),
    };
    Some(())
}

fn typed(text: &str, is_text: bool) -> Value {
    let (mut plain, mut characters) = (String::new(), text.chars());
    while let Some(character) = characters.next() {
        plain.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    match (&*plain.to_lowercase(), integer(&plain)) {
        _ if is_text => plain.into(),
        ("true", _) => true.into(),
        ("false", _) => false.into(),
        ("null", _) => Value::Null,
        (_, Some(number)) if number.unsigned_abs() < LONG => number.into(),
        (_, Some(number)) => number.to_string().into(),
        _ => plain.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_gets_the_place_and_the_type_that_helm_gives_it() {
        for (name, text, is_text, expected) in [
            ("a.b", "1", false, json!({ "a": { "b": 1 } })),
            ("a", "1", true, json!({ "a": "1" })),
            ("a", "1.10", false, json!({ "a": "1.10" })),
            ("a", "999999", false, json!({ "a": 999_999 })),
            ("a", "-1000000", false, json!({ "a": "-1000000" })),
            ("a", "007", false, json!({ "a": "007" })),
            ("a", "True", false, json!({ "a": true })),
            ("a", "null", false, json!({ "a": null })),
            (r"a\.b", r"x,y\,z", false, json!({ "a.b": "x,y,z" })),
            ("a[1].b", "{x,2}", false, json!({ "a": [null, { "b": ["x", 2] }] })),
        ] {
            let mut values = json!({});
            assert_eq!(set(&mut values, name, text, is_text), Some(()));
            assert_eq!(values, expected);
            let long = with_long_numbers(&json!([{ "name": name, "value": text, "forceString": is_text }]));
            assert_eq!(long.len(), usize::from(text == "-1000000"), "{text}");
        }
        for name in ["", "a..b", "a[x]", "a[99999]", "a=b"] {
            assert_eq!(set(&mut json!({}), name, "1", false), None, "{name}");
        }
    }
}
