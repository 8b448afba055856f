//! Refuses what kubectl would change in silence within one of the controller's objects.
//!
//! Of a repeated key the last would win, and a lost `overrides` or `rollout` would show nowhere. A Release makes text of the
//! values in `userdata`, so `0123`, `1.10` or `NO` would name something else.

use std::collections::BTreeSet;

use kyaml::{Kind, Node};
use serde_json::Value;
use serde_json::value::RawValue;

/// How the `apiVersion` of these objects begins.
const OWN_GROUP: &str = "solar.opendefense.cloud/";
/// How the `path` of a JSON patch for `userdata` begins.
const USERDATA: &str = "/spec/userdata";

/// Returns whether `text` may have one of these objects, or a patch for one.
pub(super) fn may_be_in(text: &str) -> bool {
    text.contains(OWN_GROUP) || text.contains(USERDATA)
}

/// Returns the outermost such objects within `node`.
fn objects(node: &Node) -> Vec<&Node> {
    let is_own = node.get("apiVersion").is_some_and(|it| it.value.starts_with(OWN_GROUP));
    if is_own { vec![node] } else { node.content.iter().flat_map(objects).collect() }
}

fn repeated_key(node: &Node) -> Option<&Node> {
    let mut seen = BTreeSet::new();
    let own = node.pairs().map(|(key, _)| key).find(|key| key.tag != "!!merge" && !seen.insert(&key.value));
    own.or_else(|| node.content.iter().find_map(repeated_key))
}

fn is_misprinted(node: &Node) -> bool {
    match (node.kind == Kind::Scalar).then(|| crate::yaml::scalar(node)).flatten() {
        Some(Value::Bool(it)) => !node.value.eq_ignore_ascii_case(&it.to_string()),
        Some(mut number @ Value::Number(_)) => {
            crate::convert_numbers(&mut number);
            number.as_number().is_some_and(|it| it.to_string() != node.value)
        }
        _ => false,
    }
}

/// Returns the last value in `node` that would not print as it is written, or an alias for one. Adds the `anchors` that have one.
fn misprinted<'a>(node: &'a Node, anchors: &mut BTreeSet<&'a str>) -> Option<&'a Node> {
    let is_own = is_misprinted(node) || node.kind == Kind::Alias && anchors.contains(&*node.value);
    let found =
        node.content.iter().fold(is_own.then_some(node), |last, it| misprinted(it, anchors).or(last))?;
    anchors.extend(node.anchor.as_deref());
    Some(found)
}

/// Returns the line of a mistake in a document, and a sentence.
fn mistake(root: &Node) -> Option<(u32, String)> {
    let mut anchors = BTreeSet::new();
    misprinted(root, &mut anchors);
    let own = objects(root);
    if let Some(key) = own.iter().copied().find_map(repeated_key) {
        return Some((key.line, format!("`{}` is set twice: join the two", key.value)));
    }
    let operations = root.content.iter().filter(|it| it.get("op").is_some());
    let patched = operations.filter(|it| it.get("path").is_some_and(|path| path.value.starts_with(USERDATA)));
    let written = own.iter().filter_map(|it| it.at(&["spec", "userdata"]));
    let mut values = written.chain(patched.filter_map(|it| it.get("value")));
    let number = values.find_map(|it| misprinted(it, &mut anchors))?;
    Some((
        number.line,
        "a value in spec.userdata would not print as it is written: put it in quotes".to_owned(),
    ))
}

/// Leaves errors of syntax to the caller. JSON is read as YAML, whose parser keeps repeated keys and the text of numbers.
pub(super) fn check(text: &str) -> Result<(), String> {
    let json: Result<Vec<&RawValue>, _> = serde_json::Deserializer::from_str(text).into_iter().collect();
    // A node only knows its line within its document.
    let parts: Vec<&str> = match json {
        Ok(all) => all.into_iter().map(RawValue::get).collect(),
        Err(_) => text.split("\n---").collect(),
    };
    for part in parts.into_iter().filter(|it| may_be_in(it)) {
        if let Some((line, why)) = kyaml::parse(part).iter().flatten().find_map(|it| mistake(&it.root)) {
            let before = text[..text.find(part).unwrap_or_default()].matches('\n').count();
            return Err(format!("line {}: {why}", before + line as usize));
        }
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
            let short = error.replace(": `", " `").replace(" is set twice: join the two", "");
            assert_eq!(short, expected, "{text}");
            assert_eq!(crate::check_separators(&text).is_ok(), expected.is_empty(), "{text}");
            let read = crate::as_kubectl_reads(&text).map(|it| crate::written_objects(&it).unwrap());
            assert_eq!(read, crate::objects(&text).ok().filter(|_| !expected.is_empty()), "{text}");
            assert!(crate::objects(&text).is_ok());
        }
        let joined = "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: Release\nkind: Target";
        assert_eq!(crate::as_kubectl_reads(joined), None);
    }

    const OWN: &str = "apiVersion: solar.opendefense.cloud/v1alpha1, kind: Target";

    #[test]
    fn a_number_in_userdata_must_print_as_it_is_written() {
        for number in [
            "NO",
            "on",
            "0123",
            "089",
            "1.10",
            "1.0",
            "1e3",
            "0x1F",
            "1_000",
            "+49",
            ".5",
            "-0",
            "12345678901234567890",
        ] {
            let error =
                crate::written_objects(&format!("{{{OWN},\n spec: {{userdata: {{store: {number}}}}}}}"));
            let expected =
                "line 2: a value in spec.userdata would not print as it is written: put it in quotes";
            assert_eq!(error.unwrap_err(), expected, "{number}");
        }
        for value in [
            "true",
            "False",
            "'no'",
            "0",
            "123",
            "-4",
            "1.5",
            "0.25",
            "'0123'",
            "!!str 1.10",
            "1.10.0",
            "a 0123",
            "2001-01-01",
        ] {
            let text = format!("{{{OWN}, spec: {{userdata: {{store: {value}}}}}}}");
            assert_eq!(crate::written_objects(&text).unwrap(), crate::objects(&text).unwrap(), "{value}");
        }
    }

    #[test]
    fn only_the_userdata_of_an_own_kind_counts() {
        let json =
            "{}\n{\"apiVersion\": \"solar.opendefense.cloud/v1\",\n\t\"spec\":{\"userdata\":{\"a\":1.10}}}";
        for (text, line) in [
            ("{OWN, spec: {userdata: {a: [1, {b: 010}]}}}", Some("line 1")),
            ("{OWN, spec: {userdata: {010: a}}}", Some("line 1")),
            ("{OWN, x: &x {a: 010},\n spec: {userdata: {<<: *x}}}", Some("line 2")),
            (
                "{OWN, spec: {}}\n---\n{kind: List, items: [{OWN, spec: {userdata: {a: 010}}}]}",
                Some("line 3"),
            ),
            ("---\r\n{OWN,\r\n spec: {userdata: {a: 010}}}\r\n", Some("line 3")),
            (json, Some("line 3")),
            ("{OWN, spec: {userdata: {a: 1}, values: {mode: 0644, OWN, spec: {userdata: {a: 010}}}}}", None),
            ("- {op: test}\n- {op: add, path: /spec/userdata/a, value: 010}", Some("line 2")),
            ("[{\"op\": \"add\", \"path\": \"/spec/userdata\", \"value\": {\"a\": 1.10}}]", Some("line 1")),
            (
                "- {op: add, path: /spec/userdata/a, value: '010'}\n- {op: add, path: /spec/values/a, value: 010}",
                None,
            ),
            ("{OWN}\n---\n{apiVersion: example.com/v1, spec: {userdata: {a: 010}}}", None),
        ] {
            let text = text.replace("OWN", OWN);
            let error = crate::written_objects(&text).err();
            assert_eq!(error.as_ref().and_then(|it| it.split(':').next()), line, "{text}");
            assert_eq!(crate::check_separators(&text).err(), error);
            let lenient = crate::as_kubectl_reads(&text).map(|it| crate::written_objects(&it).unwrap());
            assert_eq!(lenient, crate::objects(&text).ok().filter(|_| line.is_some()), "{text}");
        }
    }
}
