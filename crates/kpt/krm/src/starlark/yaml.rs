//! The module `yaml`. As in kpt, it reads YAML 1.1 and writes sorted keys.

use std::cmp::Ordering;
use std::collections::HashMap;

use super::data::to_value;
use super::value::{Heap, Value};
use crate::functions::value::{self, key_order};
use crate::yaml::{self, Document, Kind, Node, Style};

/// The maximum nesting depth.
const MAX_DEPTH: usize = 100;
/// Strings continue on a new line at the first space after this column.
const WIDTH: usize = 80;
/// The cost of parsing or formatting one byte, in steps.
const BYTE_STEPS: usize = 4;

/// Parses the first document of `text`.
pub(super) fn loads(heap: &mut Heap<'_>, text: &str) -> Result<Value, String> {
    heap.step(text.len().saturating_mul(BYTE_STEPS))?;
    // The nodes are freed afterwards, but must fit. Each takes at least two bytes of text.
    heap.check_room((text.len() / 2).saturating_mul(size_of::<Node>()))?;
    let documents = yaml::parse(text).map_err(|error| format!("yaml: {error}"))?;
    let Some(Document { root, .. }) = documents.first() else { return Ok(Value::None) };
    Reader { heap, anchors: HashMap::new() }.read(root, 0, false)
}

struct Reader<'r, 'c> {
    heap: &'r mut Heap<'c>,
    anchors: HashMap<&'r str, &'r Node>,
}

impl<'r> Reader<'r, '_> {
    /// Converts a node. `is_copy` is set below an alias, where anchors are not defined again.
    fn read(&mut self, node: &'r Node, depth: usize, is_copy: bool) -> Result<Value, String> {
        self.heap.step(1)?;
        if depth == MAX_DEPTH {
            return Err("yaml: the value is nested too deeply".into());
        }
        if let Some(anchor) = node.anchor.as_ref().filter(|_| !is_copy) {
            self.anchors.insert(anchor, node);
        }
        match node.kind {
            Kind::Alias => {
                let target = *self.anchors.get(&*node.value).ok_or("yaml: unknown anchor")?;
                self.read(target, depth + 1, true)
            }
            Kind::Scalar => self.scalar(node),
            Kind::Sequence => {
                let items = node.content.iter().map(|item| self.read(item, depth + 1, is_copy));
                let items = items.collect::<Result<_, _>>()?;
                self.heap.list(items)
            }
            Kind::Mapping => {
                let mut entries = Vec::new();
                for (key, value) in node.pairs() {
                    let value = self.read(value, depth + 1, is_copy)?;
                    if key.tag == "!!merge" {
                        self.merge(value, &mut entries)?;
                    } else {
                        entries.push((self.read(key, depth + 1, is_copy)?, value));
                    }
                }
                self.heap.dict(entries)
            }
        }
    }

    /// Adds the entries of a merge key. Among several mappings, the first takes precedence.
    fn merge(&mut self, value: Value, entries: &mut Vec<(Value, Value)>) -> Result<(), String> {
        let mappings = if let Value::List(_) = value { self.heap.items(&value)? } else { vec![value] };
        for mapping in mappings.into_iter().rev() {
            let Value::Dict(at) = mapping else { return Err("yaml: only mappings can be merged".into()) };
            entries.extend_from_slice(&self.heap.dicts[at].entries);
        }
        Ok(())
    }

    fn scalar(&mut self, node: &Node) -> Result<Value, String> {
        let is_plain = node.style == Style::Plain && !node.explicit_tag;
        match (&*node.tag, &*node.value) {
            ("!!null", _) => Ok(Value::None),
            ("!!bool", _) => Ok(Value::Bool(node.as_bool() == Some(true))),
            ("!!float", text) if text.parse::<f64>().is_ok() => {
                Ok(Value::Float(text.parse().unwrap_or_default()))
            }
            ("!!int" | "!!float", text) => to_value(self.heap, &value::read(&Node::plain(text))?, 0),
            (_, "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON") if is_plain => Ok(Value::Bool(true)),
            (_, "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF") if is_plain => Ok(Value::Bool(false)),
            (_, text) => self.heap.string(text),
        }
    }
}

/// Formats a value as a document.
pub(super) fn dumps(heap: &mut Heap<'_>, value: &Value) -> Result<Value, String> {
    let mut writer = Writer { heap, out: String::new() };
    writer.value(value, 0)?;
    let Writer { heap, out } = writer;
    heap.string(out)
}

struct Writer<'w, 'c> {
    heap: &'w mut Heap<'c>,
    out: String,
}

impl Writer<'_, '_> {
    fn is_block(&self, value: &Value) -> bool {
        matches!(value, Value::Dict(_) | Value::List(_) | Value::Tuple(..)) && self.heap.is_true(value)
    }

    fn push(&mut self, text: &str) -> Result<(), String> {
        self.heap.take(text.len())?;
        self.out.push_str(text);
        Ok(())
    }

    /// Indents the line, unless it has begun.
    fn indent(&mut self, depth: usize) -> Result<(), String> {
        if self.out.ends_with('\n') { self.push(&"  ".repeat(depth)) } else { Ok(()) }
    }

    /// Writes a value and ends the line. Its further lines are indented by `depth` levels.
    fn value(&mut self, value: &Value, depth: usize) -> Result<(), String> {
        if depth == MAX_DEPTH {
            return Err("yaml: the value is nested too deeply".into());
        }
        match value {
            _ if !self.is_block(value) => self.scalar(value, depth.max(1)),
            Value::Dict(at) => {
                let mut entries = self.heap.dicts[*at].entries.clone();
                let length = |(key, _): &(Value, Value)| 1 + self.heap.length(key).unwrap_or_default();
                let cost = entries.iter().map(length).fold(0, usize::saturating_add);
                self.heap.step(cost.saturating_mul(BYTE_STEPS))?;
                entries.sort_by(|(left, _), (right, _)| order(left, right));
                entries.iter().try_for_each(|(key, value)| self.field(key, value, depth))
            }
            _ => self.heap.items(value)?.iter().try_for_each(|item| {
                self.indent(depth)?;
                self.push("- ")?;
                self.value(item, depth + 1)
            }),
        }
    }

    fn field(&mut self, key: &Value, value: &Value, depth: usize) -> Result<(), String> {
        let key = self.printed(key)?;
        if key.trim_end().contains('\n') {
            return Err("yaml: keys with line breaks are not supported".into());
        }
        self.indent(depth)?;
        self.push(key.trim_end())?;
        let is_block = self.is_block(value);
        self.push(if is_block { ":\n" } else { ": " })?;
        if is_block && !matches!(value, Value::Dict(_)) {
            // Dashes are aligned with the key. The dashes add a level, so the depth stays limited.
            return self.value(value, depth);
        }
        self.value(value, depth + 1)
    }

    /// Formats a scalar or an empty collection. Further lines are indented by one level.
    fn printed(&mut self, value: &Value) -> Result<String, String> {
        let node = match value {
            Value::None => Node::null(),
            Value::Bool(value) => Node::boolean(*value),
            Value::Int(value) => Node::integer(*value),
            Value::Float(value) => Node::plain(float(*value)),
            Value::String(text) => value::string(text),
            Value::Dict(_) if !self.is_block(value) => Node::mapping(),
            Value::List(_) | Value::Tuple(..) if !self.is_block(value) => Node::sequence(Vec::new()),
            other => return Err(format!("yaml: a {} cannot be written here", other.type_name())),
        };
        self.heap.step((node.value.len() + 1).saturating_mul(BYTE_STEPS))?;
        let mut field = Node::mapping();
        field.set("k", node);
        Ok(yaml::print([&Document::from(field)]).split_off("k: ".len()))
    }

    fn scalar(&mut self, value: &Value, depth: usize) -> Result<(), String> {
        let text = self.printed(value)?;
        if text.starts_with('|') {
            return text.split_inclusive('\n').try_for_each(|line| {
                self.indent(if line == "\n" { 0 } else { depth - 1 })?;
                self.push(line)
            });
        }
        let mut column = self.out.rsplit('\n').next().unwrap_or_default().chars().count();
        let (is_double, is_quoted) = (text.starts_with('"'), text.starts_with(['"', '\'']));
        let mut start = 0;
        for (at, character) in text.char_indices() {
            column += 1;
            if character != ' ' || column <= WIDTH + 1 || text[..at].ends_with(' ') {
                continue;
            }
            let is_at_quote = is_quoted && (at == 1 || at + " '\n".len() == text.len());
            let is_repeated = text[at + 1..].starts_with(' ');
            if is_at_quote || (is_repeated && !is_double) {
                continue;
            }
            self.push(&text[start..at])?;
            self.push("\n")?;
            self.indent(depth)?;
            // Without the escape, the second space would count as indentation.
            self.push(if is_repeated { "\\" } else { "" })?;
            (start, column) = (at + 1, 2 * depth + usize::from(is_repeated));
        }
        self.push(&text[start..])
    }
}

/// Sorts integers before strings. Other keys come first, in their own order.
fn order(left: &Value, right: &Value) -> Ordering {
    let rank = |key: &Value| match key {
        Value::Int(number) => (1, *number),
        Value::String(_) => (2, 0),
        _ => (0, 0),
    };
    match (left, right) {
        (Value::String(left), Value::String(right)) => key_order(left, right),
        _ => rank(left).cmp(&rank(right)),
    }
}

/// Formats a float like Go, which uses an exponent from a million on.
fn float(value: f64) -> String {
    if !value.is_finite() {
        return super::value::float(value).replace('+', "").replace("inf", ".inf").replace("nan", ".nan");
    }
    if value == 0.0 || (1e-4..1e6).contains(&value.abs()) {
        return value.to_string();
    }
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    format!("{digits}e{:+03}", exponent.parse::<i32>().unwrap_or_default())
}
