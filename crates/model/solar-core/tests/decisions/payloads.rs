//! The limits and the hash of values and userdata.

use serde_json::{Value, json};
use solar_core::charts::payload::{Excess, Field};
use solar_core::naming::hash::PayloadHash;

use crate::support::object;

/// Returns `inner` in `levels` maps.
fn nested(levels: usize, inner: Value) -> Value {
    (0..levels).fold(inner, |inner, _| Value::Object([("a".to_owned(), inner)].into_iter().collect()))
}

#[test]
fn a_payload_is_refused_if_it_is_too_deep_or_too_large_with_its_indentation() {
    use Field::{Userdata, Values};
    let zeros = |count| json!(vec![0; count]);
    let rows = [
        (Values, nested(118, json!(1)), None),
        (Values, nested(119, json!(1)), Some(Excess::Depth(Values))),
        (Values, nested(118, json!([])), Some(Excess::Depth(Values))),
        (Userdata, nested(117, json!(1)), None),
        (Userdata, nested(118, json!(1)), Some(Excess::Depth(Userdata))),
        (Values, nested(1, json!("x".repeat(1_500_000))), None),
        (Values, nested(1, zeros(30_000)), None),
        (Values, nested(100, zeros(30_000)), Some(Excess::Size(Values))),
        (Userdata, nested(1, zeros(690_000)), Some(Excess::Size(Userdata))),
    ];
    for (row, (field, payload, expected)) in rows.into_iter().enumerate() {
        assert_eq!(Excess::of(field, payload.as_object()), expected, "row {row}");
    }
}

#[test]
fn the_hash_of_a_payload_is_that_of_its_canonical_text() {
    let payload = object(&json!({ "b": [{ "z": 1.5, "é": null }, "\n"], "a": {} }));
    let text = r#"{"a":{},"b":[{"z":1.5,"é":null},"\n"]}"#;
    assert_eq!(PayloadHash::of_object(Some(&payload)), PayloadHash::of_bytes(text.as_bytes()));
}
