//! String formatting: `"%s of %d" % (a, b)` and `"{} of {}".format(a, b)`.

use std::rc::Rc;

use super::value::{Heap, Key, Value, float};

/// Formats a template with `%s` and other conversions.
pub(super) fn format(heap: &mut Heap<'_>, template: &str, arguments: &Value) -> Result<String, String> {
    let mut values = match arguments {
        Value::Tuple(items, _) => items.to_vec(),
        other => vec![other.clone()],
    }
    .into_iter();
    let mut out = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('%') {
        out.push_str(before);
        if let Some(after) = after.strip_prefix('%') {
            out.push('%');
            rest = after;
            continue;
        }
        let (value, after) = match after.strip_prefix('(') {
            Some(named) => {
                let (name, after) = named.split_once(')').ok_or("incomplete format key")?;
                let Value::Dict(dict) = arguments else { return Err("format requires a mapping".into()) };
                let value = heap.dicts[*dict].get(&Key::String(name.into())).cloned();
                (value.ok_or_else(|| format!("key not found: {name}"))?, after)
            }
            None => (values.next().ok_or("not enough arguments for format string")?, after),
        };
        let conversion = after.chars().next().ok_or("incomplete format")?;
        let text = convert(heap, conversion, &value)?;
        heap.take(text.len())?;
        out.push_str(&text);
        rest = &after[conversion.len_utf8()..];
    }
    if values.next().is_some() && !matches!(arguments, Value::Dict(_)) {
        return Err("too many arguments for format string".into());
    }
    out.push_str(rest);
    Ok(out)
}

fn convert(heap: &mut Heap<'_>, conversion: char, value: &Value) -> Result<String, String> {
    let name = value.type_name();
    #[expect(clippy::cast_possible_truncation, reason = "the fraction is cut off on purpose")]
    let integer = || match value {
        Value::Int(value) => Ok(*value),
        Value::Float(value) if value.is_finite() => Ok(*value as i64),
        _ => Err(format!("%{conversion} format requires integer: got {name}, want int")),
    };
    #[expect(clippy::cast_precision_loss, reason = "floats are as exact as they are")]
    let number = || match value {
        Value::Int(value) => Ok(*value as f64),
        Value::Float(value) => Ok(*value),
        _ => Err(format!("%{conversion} format requires float, not {name}")),
    };
    let signed = |value: i64, digits: String| if value < 0 { format!("-{digits}") } else { digits };
    Ok(match conversion {
        's' => heap.print(value, false)?,
        'r' => heap.print(value, true)?,
        'd' | 'i' => integer()?.to_string(),
        'o' => integer().map(|value| signed(value, format!("{:o}", value.unsigned_abs())))?,
        'x' => integer().map(|value| signed(value, format!("{:x}", value.unsigned_abs())))?,
        'X' => integer().map(|value| signed(value, format!("{:X}", value.unsigned_abs())))?,
        'e' | 'E' => format!("{:e}", number()?),
        'f' | 'F' => format!("{:.6}", number()?),
        'g' | 'G' => float(number()?).trim_end_matches(".0").to_owned(),
        'c' => match value {
            Value::String(text) if text.chars().count() == 1 => text.to_string(),
            Value::String(_) => return Err("%c format requires a single-character string".into()),
            _ => {
                u32::try_from(integer()?).ok().and_then(char::from_u32).map(String::from).unwrap_or_default()
            }
        },
        _ => return Err(format!("unknown conversion %{conversion}")),
    })
}

/// Formats a template with `{}`, `{0}` and `{name}`.
pub(super) fn format_braces(
    heap: &mut Heap<'_>,
    template: &str,
    arguments: &[Value],
    named: &[(Rc<str>, Value)],
) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = template;
    let mut next = 0;
    while let Some(at) = rest.find(['{', '}']) {
        let (before, brace) = rest.split_at(at);
        out.push_str(before);
        let sign = &brace[..1];
        if brace[1..].starts_with(sign) {
            out.push_str(sign);
            rest = &brace[2..];
            continue;
        }
        if sign == "}" {
            return Err("format: single '}' in format".into());
        }
        let (field, after) = brace[1..].split_once('}').ok_or("format: unmatched '{' in format")?;
        let (name, conversion) = field.split_once('!').unwrap_or((field, "s"));
        let value = match name.parse::<usize>() {
            Ok(at) => arguments.get(at),
            Err(_) if name.is_empty() => {
                next += 1;
                arguments.get(next - 1)
            }
            Err(_) => match named.iter().find(|(key, _)| **key == *name) {
                Some((_, value)) => Some(value),
                None => return Err(format!("format: keyword {name} not found")),
            },
        };
        let value = value.ok_or("format: tuple index out of range")?;
        let text = heap.print(value, conversion == "r")?;
        heap.take(text.len())?;
        out.push_str(&text);
        rest = after;
    }
    out.push_str(rest);
    Ok(out)
}
