//! Converts nodes to plain data and back.

use std::cmp::Ordering;

use serde_json::Value;

use super::fields::text_value;
use crate::yaml::{Node, Style, print_json};

/// Converts a node to data. Aliases and merge keys are resolved.
pub(crate) fn read(node: &Node) -> Result<Value, String> {
    let text = print_json(node).map_err(|error| error.to_string())?;
    // The text is valid JSON.
    Ok(serde_json::from_str(&text).unwrap_or_default())
}

/// Converts data to a node, formatted like the output of Go programs.
pub(super) fn write(value: &Value) -> Node {
    match value {
        Value::Null => Node::null(),
        Value::Bool(value) => Node::boolean(*value),
        Value::Number(number) => Node::plain(number.to_string()),
        Value::String(text) => string(text),
        Value::Array(items) => {
            let style = if items.is_empty() { Style::Flow } else { Style::Plain };
            Node { style, ..Node::sequence(items.iter().map(write).collect()) }
        }
        Value::Object(fields) => {
            let style = if fields.is_empty() { Style::Flow } else { Style::Plain };
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by(|(left, _), (right, _)| key_order(left, right));
            let content = fields.into_iter().flat_map(|(key, value)| [string(key), write(value)]).collect();
            Node { style, content, ..Node::mapping() }
        }
    }
}

/// Creates a string, with quotes if a parser for any version of YAML could misread it.
pub(crate) fn string(text: &str) -> Node {
    const YAML_1_1_BOOLEANS: [&str; 16] =
        ["y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "n", "N", "no", "No", "NO", "off", "Off", "OFF"];
    let node = text_value(text);
    let style = if text.contains('\n') {
        Style::Literal
    } else if YAML_1_1_BOOLEANS.contains(&text) || is_base_60(text) {
        Style::DoubleQuoted
    } else {
        node.style
    };
    Node { style, ..node }
}

/// Returns whether YAML 1.1 reads `text` as a number to the base 60, such as `12:30:45`.
fn is_base_60(text: &str) -> bool {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (first, rest) = unsigned.split_once(':').unwrap_or((unsigned, ""));
    let (rest, fraction) = rest.split_once('.').unwrap_or((rest, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'_');
    let is_part = |part: &str| matches!(part.as_bytes(), [b'0'..=b'9'] | [b'0'..=b'5', b'0'..=b'9']);
    first.starts_with(|c: char| c.is_ascii_digit())
        && digits(first)
        && digits(fraction)
        && rest.split(':').all(is_part)
}

/// Compares keys like Go programs: letters after other characters, and `a2` before `a10`.
pub(crate) fn key_order(left: &str, right: &str) -> Ordering {
    let (left, right): (Vec<char>, Vec<char>) = (left.chars().collect(), right.chars().collect());
    let Some(at) = left.iter().zip(&right).position(|(left, right)| left != right) else {
        return left.len().cmp(&right.len());
    };
    let (a, b) = (left[at], right[at]);
    let after_digit = at > 0 && left[at - 1].is_ascii_digit();
    match (a.is_alphabetic(), b.is_alphabetic()) {
        (true, true) => return a.cmp(&b),
        // The number before the letter has fewer digits, so it is smaller.
        (true, false) => return if after_digit { Ordering::Less } else { Ordering::Greater },
        (false, true) => return if after_digit { Ordering::Greater } else { Ordering::Less },
        (false, false) => {}
    }
    let number = |text: &[char]| {
        let digits = text[at..].iter().take_while(|c| c.is_ascii_digit());
        // A leading zero is significant only after another digit of the same number.
        let before = text[..at].iter().rev().take_while(|c| c.is_ascii_digit());
        let start = u128::from((a == '0' || b == '0') && before.clone().any(|c| *c != '0'));
        let value = digits.clone().fold(start, |value, digit| {
            value.saturating_mul(10).saturating_add(digit.to_digit(10).unwrap_or_default().into())
        });
        (value, digits.count())
    };
    number(&left).cmp(&number(&right)).then(a.cmp(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sorting may panic without a total order.
    #[test]
    fn the_order_of_keys_is_total() {
        let signs = ['0', '1', '2', '9', 'a', '-', 'Z'];
        let mut keys = vec![String::new()];
        for at in 0..30 {
            keys.extend(signs.map(|sign| format!("{}{sign}", keys[at])));
        }
        // An order is total if, and only if, it agrees with the positions in some list.
        keys.sort_by(|a, b| key_order(a, b));
        for (first, a) in keys.iter().enumerate() {
            for (second, b) in keys.iter().enumerate() {
                assert_eq!(key_order(a, b), first.cmp(&second), "{a} {b}");
            }
        }
    }

    #[test]
    fn keys_are_sorted_as_in_go() {
        let sorted = ["_b", "1", "2", "10", "A", "a-b", "a1", "a2", "a02", "a10", "a10b", "aa", "b"];
        for pair in sorted.windows(2) {
            assert_eq!(key_order(pair[0], pair[1]), Ordering::Less, "{pair:?}");
            assert_eq!(key_order(pair[1], pair[0]), Ordering::Greater, "{pair:?}");
        }
    }

    #[test]
    fn strings_get_quotes_if_any_yaml_version_misreads_them() {
        for (text, is_quoted) in [
            ("a", false),
            ("1", true),
            ("yes", true),
            ("Y", true),
            ("12:30", true),
            ("12:90", false),
            ("a:b", false),
        ] {
            assert_eq!(string(text).style == Style::DoubleQuoted, is_quoted, "{text}");
        }
    }
}
