//! Operators, indexing and slicing.

use std::cmp::Ordering;

use super::format::format;
use super::value::{Heap, Value, range_length};

const TOO_LARGE: &str = "integer overflow";

#[expect(clippy::cast_precision_loss, reason = "floats are as exact as they are")]
fn as_float(value: &Value) -> Option<f64> {
    match value {
        Value::Int(value) => Some(*value as f64),
        Value::Float(value) => Some(*value),
        _ => None,
    }
}

/// Applies a unary operator.
pub(super) fn unary(heap: &Heap<'_>, operator: &str, operand: &Value) -> Result<Value, String> {
    match (operator, operand) {
        ("not", _) => Ok(Value::Bool(!heap.is_true(operand))),
        ("-", Value::Int(value)) => value.checked_neg().map(Value::Int).ok_or_else(|| TOO_LARGE.into()),
        ("-", Value::Float(value)) => Ok(Value::Float(-value)),
        ("+", Value::Int(_) | Value::Float(_)) => Ok(operand.clone()),
        ("~", Value::Int(value)) => Ok(Value::Int(!value)),
        _ => Err(format!("unknown unary op: {operator} {}", operand.type_name())),
    }
}

/// Applies a binary operator, except `and` and `or`.
pub(super) fn binary(
    heap: &mut Heap<'_>,
    operator: &'static str,
    left: &Value,
    right: &Value,
) -> Result<Value, String> {
    match operator {
        "==" => return heap.equal(left, right).map(Value::Bool),
        "!=" => return heap.equal(left, right).map(|equal| Value::Bool(!equal)),
        "<" | ">" | "<=" | ">=" => {
            let order = compare(heap, left, right, operator)?;
            return Ok(Value::Bool(match operator {
                "<" => order == Some(Ordering::Less),
                ">" => order == Some(Ordering::Greater),
                "<=" => matches!(order, Some(Ordering::Less | Ordering::Equal)),
                _ => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
            }));
        }
        "in" => return contains(heap, right, left).map(Value::Bool),
        "not in" => return contains(heap, right, left).map(|found| Value::Bool(!found)),
        _ => {}
    }
    match (operator, left, right) {
        (_, Value::Int(a), Value::Int(b)) if operator != "/" => integers(operator, *a, *b),
        ("%", Value::String(text), _) => {
            let text = format(heap, text, right)?;
            heap.string(text)
        }
        ("+", Value::String(a), Value::String(b)) => {
            heap.take(a.len() + b.len())?;
            Ok(Value::String(format!("{a}{b}").into()))
        }
        ("+", Value::List(_), Value::List(_)) => {
            let mut items = heap.items(left)?;
            items.extend(heap.items(right)?);
            heap.list(items)
        }
        ("+", Value::Tuple(..), Value::Tuple(..)) => {
            let mut items = heap.items(left)?;
            items.extend(heap.items(right)?);
            heap.tuple(items)
        }
        ("*", Value::Int(count), sequence) | ("*", sequence, Value::Int(count))
            if as_float(sequence).is_none() =>
        {
            repeat(heap, sequence, *count)
        }
        ("|" | "&" | "-" | "^", Value::Set(a), Value::Set(b)) => sets(heap, operator, *a, *b),
        ("|", Value::Dict(a), Value::Dict(b)) => {
            let entries = heap.dicts[*a].entries.iter().chain(&heap.dicts[*b].entries).cloned().collect();
            heap.dict(entries)
        }
        _ => match (as_float(left), as_float(right)) {
            (Some(a), Some(b)) => floats(operator, a, b),
            _ => None,
        }
        .unwrap_or_else(|| {
            Err(format!("unknown binary op: {} {operator} {}", left.type_name(), right.type_name()))
        }),
    }
}

fn integers(operator: &str, a: i64, b: i64) -> Result<Value, String> {
    let shift = || u32::try_from(b).map_err(|_| format!("negative shift count: {b}"));
    let result = match operator {
        "+" => a.checked_add(b),
        "-" => a.checked_sub(b),
        "*" => a.checked_mul(b),
        "//" | "%" if b == 0 => {
            return Err(
                if operator == "%" { "integer modulo by zero" } else { "floored division by zero" }.into()
            );
        }
        // Both results have the sign of the divisor.
        "//" => a.checked_div(b).map(|quotient| quotient - i64::from(a % b != 0 && (a < 0) != (b < 0))),
        "%" => a.checked_rem(b).map(|rest| if rest != 0 && (rest < 0) != (b < 0) { rest + b } else { rest }),
        "&" => Some(a & b),
        "|" => Some(a | b),
        "^" => Some(a ^ b),
        "<<" => a.checked_shl(shift()?).filter(|shifted| shifted >> b.min(63) == a),
        ">>" => Some(a >> shift()?.min(63)),
        _ => return Err(format!("unknown binary op: int {operator} int")),
    };
    result.map(Value::Int).ok_or_else(|| TOO_LARGE.into())
}

fn floats(operator: &str, a: f64, b: f64) -> Option<Result<Value, String>> {
    let by_zero = |kind: &str| Some(Err(format!("floating-point {kind} by zero")));
    Some(Ok(Value::Float(match operator {
        "+" => a + b,
        "-" => a - b,
        "*" => a * b,
        "/" if b == 0.0 => return by_zero("division"),
        "//" if b == 0.0 => return Some(Err("floored division by zero".into())),
        "%" if b == 0.0 => return by_zero("modulo"),
        "/" => a / b,
        "//" => (a / b).floor(),
        "%" => a - b * (a / b).floor(),
        _ => return None,
    })))
}

fn repeat(heap: &mut Heap<'_>, sequence: &Value, count: i64) -> Result<Value, String> {
    let count = usize::try_from(count).unwrap_or(0);
    let length = heap.length(sequence).unwrap_or(0);
    let unit = if matches!(sequence, Value::String(_)) { 1 } else { size_of::<Value>() };
    heap.take(length.saturating_mul(count).saturating_mul(unit))?;
    match sequence {
        Value::String(text) => Ok(Value::String(text.repeat(count).into())),
        Value::List(_) | Value::Tuple(..) => {
            let items = heap.items(sequence)?;
            let items: Vec<Value> = items.iter().cycle().take(length * count).cloned().collect();
            if matches!(sequence, Value::List(_)) { heap.list(items) } else { heap.tuple(items) }
        }
        _ => Err(format!("unknown binary op: {} * int", sequence.type_name())),
    }
}

fn sets(heap: &mut Heap<'_>, operator: &str, a: usize, b: usize) -> Result<Value, String> {
    // Returns the intersection or the difference of two sets.
    let compare = |heap: &mut Heap<'_>, set: usize, other: usize, shared: bool| {
        let mut found = Vec::new();
        for item in heap.items(&Value::Set(set))? {
            let key = heap.key(&item)?;
            if heap.dicts[other].position(&key).is_some() == shared {
                found.push(item);
            }
        }
        Ok::<_, String>(found)
    };
    let items = match operator {
        "&" => compare(heap, a, b, true)?,
        "-" => compare(heap, a, b, false)?,
        "^" => [compare(heap, a, b, false)?, compare(heap, b, a, false)?].concat(),
        _ => [heap.items(&Value::Set(a))?, heap.items(&Value::Set(b))?].concat(),
    };
    heap.set(items)
}

/// Compares values of the same type. NaN has no order.
pub(super) fn compare(
    heap: &mut Heap<'_>,
    left: &Value,
    right: &Value,
    operator: &str,
) -> Result<Option<Ordering>, String> {
    heap.step(1)?;
    match (left, right) {
        (Value::Int(a), Value::Int(b)) => Ok(Some(a.cmp(b))),
        (Value::String(a), Value::String(b)) => {
            heap.step(a.len().min(b.len()) / 64)?;
            Ok(Some(a.cmp(b)))
        }
        (Value::Bool(a), Value::Bool(b)) => Ok(Some(a.cmp(b))),
        (Value::List(_), Value::List(_)) | (Value::Tuple(..), Value::Tuple(..)) => {
            let (a, b) = (heap.items(left)?, heap.items(right)?);
            for (left, right) in a.iter().zip(&b) {
                if !heap.equal(left, right)? {
                    return compare(heap, left, right, operator);
                }
            }
            Ok(Some(a.len().cmp(&b.len())))
        }
        _ => match (as_float(left), as_float(right)) {
            (Some(a), Some(b)) => Ok(a.partial_cmp(&b)),
            _ => Err(format!("{} {operator} {} not implemented", left.type_name(), right.type_name())),
        },
    }
}

fn contains(heap: &mut Heap<'_>, container: &Value, value: &Value) -> Result<bool, String> {
    match (container, value) {
        (Value::String(text), Value::String(part)) => {
            heap.step(text.len() / 64)?;
            Ok(text.contains(&**part))
        }
        (Value::String(_), _) => {
            Err(format!("'in <string>' requires string as left operand, not {}", value.type_name()))
        }
        (Value::Dict(at) | Value::Set(at), _) => {
            let key = heap.key(value)?;
            Ok(heap.dicts[*at].position(&key).is_some())
        }
        (Value::Range(range), Value::Int(value)) => {
            let [start, _, step] = **range;
            let distance = i128::from(*value) - i128::from(start);
            let at = distance / i128::from(step);
            Ok(distance % i128::from(step) == 0 && (0..i128::from(range_length(**range))).contains(&at))
        }
        (Value::List(_) | Value::Tuple(..), _) => {
            for item in heap.items(container)? {
                if heap.equal(&item, value)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        _ => Err(format!("unknown binary op: {} in {}", value.type_name(), container.type_name())),
    }
}

/// Converts an index to a position in a sequence.
pub(super) fn position(value: &Value, index: &Value, length: usize) -> Result<usize, String> {
    let Value::Int(index) = index else {
        return Err(format!("{} index: got {}, want int", value.type_name(), index.type_name()));
    };
    let size = i64::try_from(length).unwrap_or(i64::MAX);
    let at = if *index < 0 { index + size } else { *index };
    match usize::try_from(at) {
        Ok(at) if at < length => Ok(at),
        _ if length == 0 => Err(format!("index {index} out of range: empty {}", value.type_name())),
        _ => Err(format!("{} index {index} out of range [{}:{}]", value.type_name(), -size, size - 1)),
    }
}

/// Returns `value[index]`.
pub(super) fn index(heap: &mut Heap<'_>, value: &Value, index: &Value) -> Result<Value, String> {
    if let Value::Dict(at) = value {
        let key = heap.key(index)?;
        if let Some(found) = heap.dicts[*at].get(&key) {
            return Ok(found.clone());
        }
        return Err(format!("key {} not in dict", heap.print(index, true)?));
    }
    let length = match value {
        Value::Set(_) => None,
        _ => heap.length(value),
    };
    let Some(length) = length else {
        return Err(format!("unhandled index operation {}[{}]", value.type_name(), index.type_name()));
    };
    let at = position(value, index, length)?;
    match value {
        Value::String(text) => heap.string(String::from_utf8_lossy(&text.as_bytes()[at..=at])),
        Value::Tuple(items, _) => Ok(items[at].clone()),
        Value::List(list) => Ok(heap.lists[*list].items[at].clone()),
        Value::Range(range) => Ok(Value::Int(range[0] + i64::try_from(at).unwrap_or_default() * range[2])),
        _ => Ok(Value::None),
    }
}

/// Returns `value[start:end:step]`.
pub(super) fn slice(heap: &mut Heap<'_>, value: &Value, parts: &[Option<Value>; 3]) -> Result<Value, String> {
    let length = match value {
        Value::String(_) | Value::Tuple(..) | Value::List(_) | Value::Range(_) => heap.length(value),
        _ => None,
    };
    let length = length.ok_or_else(|| format!("invalid slice operand {}", value.type_name()))?;
    let size = i64::try_from(length).unwrap_or(i64::MAX);
    let number = |part: &Option<Value>, name: &str| match part {
        None | Some(Value::None) => Ok(None),
        Some(Value::Int(number)) => Ok(Some(*number)),
        Some(other) => Err(format!("invalid {name}: got {}, want int", other.type_name())),
    };
    let step = number(&parts[2], "slice step")?.unwrap_or(1);
    if step == 0 {
        return Err("zero is not a valid slice step".into());
    }
    let (low, high) = if step > 0 { (0, size) } else { (-1, size - 1) };
    let bound = |part: Option<i64>, default| {
        part.map_or(default, |at| if at < 0 { at.saturating_add(size) } else { at }.clamp(low, high))
    };
    let start = bound(number(&parts[0], "start index")?, if step > 0 { low } else { high });
    let end = bound(number(&parts[1], "end index")?, if step > 0 { high } else { low });
    let count = range_length([start, end, step]);
    let positions = (0..count).filter_map(|at| usize::try_from(start + at * step).ok());
    if let Value::String(text) = value {
        let bytes: Vec<u8> = positions.map(|at| text.as_bytes()[at]).collect();
        heap.string(String::from_utf8_lossy(&bytes))
    } else {
        let items = heap.items(value)?;
        let items = positions.map(|at| items[at].clone()).collect();
        if matches!(value, Value::Tuple(..)) { heap.tuple(items) } else { heap.list(items) }
    }
}
