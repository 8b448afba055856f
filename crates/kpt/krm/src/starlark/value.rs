//! Values, and the memory that they use.

use std::collections::HashMap;
use std::fmt::Write;
use std::rc::Rc;

use allowance::Allowance;
use regex::Regex;

use super::parse::Definition;
use crate::cancellation::Cancellation;

/// The number of steps between two checks for cancellation.
const CHECK_INTERVAL: u64 = 1 << 14;
/// The real memory for each counted byte. Lists and texts grow by doubling.
const SLACK: usize = 2;
/// The maximum nesting depth.
const MAX_DEPTH: u8 = 200;

/// A value. Lists, dictionaries, sets and functions are stored in the [`Heap`].
#[derive(Debug, Clone)]
pub(super) enum Value {
    None,
    Bool(bool),
    Int(i64),
    Float(f64),
    String(Rc<str>),
    /// The items and the nesting depth.
    Tuple(Rc<[Value]>, u8),
    /// Start, end and step.
    Range(Rc<[i64; 3]>),
    List(usize),
    Dict(usize),
    Set(usize),
    Function(usize),
    /// A built-in function. Functions of modules have the name `module.function`.
    BuiltIn(Rc<str>),
    /// A method and its receiver.
    Method(Rc<(Value, Rc<str>)>),
    /// A module, or `ctx`.
    Module(&'static str),
}

/// The key of a dictionary entry, or the element of a set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Key {
    None,
    Bool(bool),
    Int(i64),
    /// The bits of a number with a fraction.
    Float(u64),
    String(Rc<str>),
    Tuple(Vec<Key>),
}

/// A dictionary, or a set without values. Entries keep their insertion order.
#[derive(Debug, Default)]
pub(super) struct Dict {
    pub entries: Vec<(Value, Value)>,
    /// An index of the keys, if there are many.
    positions: Option<HashMap<Key, usize>>,
    /// The number of active iterations.
    pub iterations: usize,
}

const INDEX_THRESHOLD: usize = 8;

impl Dict {
    pub fn position(&self, key: &Key) -> Option<usize> {
        match &self.positions {
            Some(positions) => positions.get(key).copied(),
            None => self.entries.iter().position(|(other, _)| key.is(other)),
        }
    }

    pub fn get(&self, key: &Key) -> Option<&Value> {
        self.position(key).map(|at| &self.entries[at].1)
    }

    pub fn insert(&mut self, key: Key, name: Value, value: Value) {
        if let Some(at) = self.position(&key) {
            self.entries[at].1 = value;
            return;
        }
        self.entries.push((name, value));
        match &mut self.positions {
            Some(positions) => {
                positions.insert(key, self.entries.len() - 1);
            }
            None if self.entries.len() > INDEX_THRESHOLD => self.index(),
            None => {}
        }
    }

    pub fn remove(&mut self, key: &Key) -> Option<(Value, Value)> {
        let at = self.position(key)?;
        let removed = self.entries.remove(at);
        if let Some(positions) = &mut self.positions {
            positions.remove(key);
            positions.values_mut().filter(|position| **position > at).for_each(|position| *position -= 1);
        }
        Some(removed)
    }

    pub fn clear(&mut self) {
        self.entries.clear();
        self.positions = None;
    }

    fn index(&mut self) {
        let keys = self.entries.iter().enumerate();
        self.positions = Some(keys.filter_map(|(at, (key, _))| Some((Key::new(key).ok()?, at))).collect());
    }
}

impl Key {
    /// Returns whether it is the key for `value`.
    fn is(&self, value: &Value) -> bool {
        match (self, value) {
            (Key::String(key), Value::String(text)) => key == text,
            (Key::Tuple(keys), Value::Tuple(items, _)) => {
                keys.len() == items.len() && keys.iter().zip(&**items).all(|(key, item)| key.is(item))
            }
            (Key::String(_) | Key::Tuple(_), _) | (_, Value::String(_) | Value::Tuple(..)) => false,
            _ => Key::new(value).is_ok_and(|other| *self == other),
        }
    }

    /// Returns the key for a value. The error is the name of an unhashable type.
    fn new(value: &Value) -> Result<Self, &'static str> {
        Ok(match value {
            Value::None => Key::None,
            Value::Bool(value) => Key::Bool(*value),
            Value::Int(value) => Key::Int(*value),
            #[expect(
                clippy::cast_possible_truncation,
                reason = "only numbers without a fraction are equal to integers"
            )]
            Value::Float(value) if value.fract() == 0.0 && value.abs() < 9e18 => Key::Int(*value as i64),
            Value::Float(value) => Key::Float(value.to_bits()),
            Value::String(text) => Key::String(Rc::clone(text)),
            Value::Tuple(items, _) => Key::Tuple(items.iter().map(Key::new).collect::<Result<_, _>>()?),
            other => return Err(other.type_name()),
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct List {
    pub items: Vec<Value>,
    /// The number of active iterations.
    pub iterations: usize,
}

/// A function and its environment.
#[derive(Debug, Clone)]
pub(super) struct Closure {
    pub definition: Rc<Definition>,
    pub defaults: Vec<Option<Value>>,
    /// The enclosing frame.
    pub scope: Option<usize>,
}

/// Stores all mutable values until the program ends.
#[derive(Debug, Default)]
pub(super) struct Heap<'c> {
    pub lists: Vec<List>,
    pub dicts: Vec<Dict>,
    pub functions: Vec<Closure>,
    /// Compiled regular expressions, with the cost of searching one character.
    pub patterns: HashMap<Rc<str>, (Regex, usize)>,
    /// The remaining steps.
    pub steps: u64,
    /// The remaining bytes.
    pub bytes: usize,
    pub cancellation: Cancellation<'c>,
    pub allowance: Allowance,
    /// The real memory so far, as far as it can be estimated.
    pub held: usize,
    /// The steps so far.
    pub taken_steps: usize,
}

impl Value {
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::None => "NoneType",
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::Float(_) => "float",
            Value::String(_) => "string",
            Value::Tuple(..) => "tuple",
            Value::Range(_) => "range",
            Value::List(_) => "list",
            Value::Dict(_) => "dict",
            Value::Set(_) => "set",
            Value::Function(_) => "function",
            Value::BuiltIn(_) | Value::Method(_) => "builtin_function_or_method",
            Value::Module("ctx") => "struct",
            Value::Module(_) => "module",
        }
    }
}

/// Returns the number of elements of a range.
pub(super) fn range_length([start, end, step]: [i64; 3]) -> i64 {
    let distance = if step > 0 { end.saturating_sub(start) } else { start.saturating_sub(end) };
    if distance <= 0 { 0 } else { (distance - 1) / step.saturating_abs() + 1 }
}

impl Heap<'_> {
    /// Counts steps. Fails if the limit is exceeded or the rendering was cancelled.
    pub fn step(&mut self, count: usize) -> Result<(), String> {
        let before = self.steps;
        self.steps = before.checked_sub(count as u64).ok_or("the program runs too many steps")?;
        self.taken_steps += count;
        if before / CHECK_INTERVAL == self.steps / CHECK_INTERVAL {
            return Ok(());
        }
        // A step counts like a byte, so that long programs do not run beside each other either.
        self.allowance.check(self.taken_steps)?;
        self.cancellation.check()
    }

    /// Counts memory before it is allocated. Fails if the limit is exceeded.
    pub fn take(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes = self.bytes.checked_sub(bytes).ok_or("the program uses too much memory")?;
        self.hold(bytes * SLACK)
    }

    /// Counts memory against the allowance alone.
    pub fn hold(&mut self, bytes: usize) -> Result<(), String> {
        self.held += bytes;
        Ok(self.allowance.check(self.held)?)
    }

    /// Fails if `bytes` do not fit, although they are freed soon.
    pub fn check_room(&mut self, bytes: usize) -> Result<(), String> {
        let room = self.allowance.left().saturating_sub(self.held) / SLACK;
        if bytes > self.bytes.min(room) { self.take(bytes) } else { Ok(()) }
    }

    pub fn string(&mut self, text: impl Into<Rc<str>>) -> Result<Value, String> {
        let text = text.into();
        self.take(text.len() + 16)?;
        Ok(Value::String(text))
    }

    pub fn tuple(&mut self, items: Vec<Value>) -> Result<Value, String> {
        self.take(items.len() * size_of::<Value>() + 16)?;
        let depths = items.iter().map(|item| if let Value::Tuple(_, depth) = item { *depth } else { 0 });
        let depth = 1 + depths.max().unwrap_or(0);
        if depth > MAX_DEPTH {
            return Err("tuples are nested too deeply".into());
        }
        Ok(Value::Tuple(items.into(), depth))
    }

    pub fn list(&mut self, items: Vec<Value>) -> Result<Value, String> {
        self.take(items.len() * size_of::<Value>() + size_of::<List>())?;
        self.lists.push(List { items, iterations: 0 });
        Ok(Value::List(self.lists.len() - 1))
    }

    /// Returns the key for a value. Long keys count as several steps.
    pub fn key(&mut self, value: &Value) -> Result<Key, String> {
        match value {
            Value::String(text) => self.step(text.len() / 64)?,
            Value::Tuple(items, _) => {
                return items.iter().map(|item| self.key(item)).collect::<Result<_, _>>().map(Key::Tuple);
            }
            _ => {}
        }
        self.step(1)?;
        Key::new(value).map_err(|name| format!("unhashable type: {name}"))
    }

    fn new_dict(&mut self, entries: Vec<(Value, Value)>) -> Result<usize, String> {
        self.take(size_of::<Dict>())?;
        self.dicts.push(Dict::default());
        let at = self.dicts.len() - 1;
        entries.into_iter().try_for_each(|(key, value)| self.insert(at, key, value))?;
        Ok(at)
    }

    pub fn dict(&mut self, entries: Vec<(Value, Value)>) -> Result<Value, String> {
        self.new_dict(entries).map(Value::Dict)
    }

    pub fn set(&mut self, items: Vec<Value>) -> Result<Value, String> {
        self.new_dict(items.into_iter().map(|item| (item, Value::None)).collect()).map(Value::Set)
    }

    /// Sets an entry of a dictionary, or adds an element to a set.
    pub fn insert(&mut self, dict: usize, key: Value, value: Value) -> Result<(), String> {
        self.take(2 * size_of::<Value>() + size_of::<Key>())?;
        let hashed = self.key(&key)?;
        let dict = &mut self.dicts[dict];
        if dict.iterations > 0 && dict.position(&hashed).is_none() {
            return Err("cannot insert into hash table during iteration".into());
        }
        dict.insert(hashed, key, value);
        Ok(())
    }

    pub fn is_true(&self, value: &Value) -> bool {
        match value {
            Value::None => false,
            Value::Bool(value) => *value,
            Value::Int(value) => *value != 0,
            Value::Float(value) => *value != 0.0,
            Value::String(_)
            | Value::Tuple(..)
            | Value::Range(_)
            | Value::List(_)
            | Value::Dict(_)
            | Value::Set(_) => self.length(value) != Some(0),
            Value::Function(_) | Value::BuiltIn(_) | Value::Method(_) | Value::Module(_) => true,
        }
    }

    pub fn length(&self, value: &Value) -> Option<usize> {
        match value {
            Value::String(text) => Some(text.len()),
            Value::Tuple(items, _) => Some(items.len()),
            Value::Range(range) => usize::try_from(range_length(**range)).ok(),
            Value::List(at) => Some(self.lists[*at].items.len()),
            Value::Dict(at) | Value::Set(at) => Some(self.dicts[*at].entries.len()),
            _ => None,
        }
    }

    /// Returns the items that a `for` loop would visit.
    pub fn items(&mut self, value: &Value) -> Result<Vec<Value>, String> {
        let length = self.length(value).filter(|_| !matches!(value, Value::String(_)));
        let length = length.ok_or_else(|| format!("{} value is not iterable", value.type_name()))?;
        self.step(length)?;
        self.take(length.saturating_mul(size_of::<Value>()))?;
        Ok(match value {
            Value::Tuple(items, _) => items.to_vec(),
            Value::Range(range) => {
                let [start, _, step] = **range;
                (0..range_length(**range)).map(|at| Value::Int(start + at * step)).collect()
            }
            Value::List(at) => self.lists[*at].items.clone(),
            Value::Dict(at) | Value::Set(at) => {
                self.dicts[*at].entries.iter().map(|(key, _)| key.clone()).collect()
            }
            _ => Vec::new(),
        })
    }

    pub fn equal(&mut self, left: &Value, right: &Value) -> Result<bool, String> {
        self.equal_at(left, right, 0)
    }

    fn equal_at(&mut self, left: &Value, right: &Value, depth: u8) -> Result<bool, String> {
        self.step(1)?;
        if depth > MAX_DEPTH {
            return Err("comparison exceeded maximum recursion depth".into());
        }
        match (left, right) {
            (Value::List(a), Value::List(b))
            | (Value::Set(a), Value::Set(b))
            | (Value::Dict(a), Value::Dict(b))
                if a == b =>
            {
                Ok(true)
            }
            (Value::List(_), Value::List(_)) | (Value::Tuple(..), Value::Tuple(..)) => {
                if self.length(left) != self.length(right) {
                    return Ok(false);
                }
                let (left, right) = (self.items(left)?, self.items(right)?);
                for (left, right) in left.iter().zip(&right) {
                    if !self.equal_at(left, right, depth + 1)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            (Value::Dict(a), Value::Dict(b)) | (Value::Set(a), Value::Set(b)) => {
                if self.length(left) != self.length(right) {
                    return Ok(false);
                }
                let (a, b) = (*a, *b);
                for at in 0..self.dicts[a].entries.len() {
                    let (key, value) = self.dicts[a].entries[at].clone();
                    let key = self.key(&key)?;
                    let other = self.dicts[b].get(&key).cloned();
                    let Some(other) = other else { return Ok(false) };
                    if !self.equal_at(&value, &other, depth + 1)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            (Value::String(a), Value::String(b)) => {
                self.step(if a.len() == b.len() { a.len() / 64 } else { 0 })?;
                Ok(a == b)
            }
            (Value::Range(a), Value::Range(b)) => Ok(a == b || range_length(**a) + range_length(**b) == 0),
            (Value::Function(a), Value::Function(b)) => Ok(a == b),
            (Value::BuiltIn(a), Value::BuiltIn(b)) => Ok(a == b),
            _ => Ok(matches!((Key::new(left), Key::new(right)), (Ok(left), Ok(right)) if left == right)),
        }
    }

    /// Formats a value like `str`, or like `repr` if `quoted` is set.
    pub fn print(&mut self, value: &Value, quoted: bool) -> Result<String, String> {
        if let (Value::String(text), false) = (value, quoted) {
            return Ok(text.to_string());
        }
        let mut out = String::new();
        self.write(value, &mut out, 0)?;
        self.take(out.len())?;
        Ok(out)
    }

    fn write(&mut self, value: &Value, out: &mut String, depth: u8) -> Result<(), String> {
        self.step(1)?;
        if depth > MAX_DEPTH {
            out.push_str("...");
            return Ok(());
        }
        self.check_room(out.len())?;
        match value {
            Value::None => out.push_str("None"),
            Value::Bool(true) => out.push_str("True"),
            Value::Bool(false) => out.push_str("False"),
            Value::Int(value) => out.push_str(&value.to_string()),
            Value::Float(value) => out.push_str(&float(*value)),
            Value::String(text) => out.push_str(&crate::functions::quoted(text)),
            Value::Range(range) => {
                let [start, end, step] = **range;
                let text = match (start, step) {
                    (0, 1) => format!("range({end})"),
                    (_, 1) => format!("range({start}, {end})"),
                    _ => format!("range({start}, {end}, {step})"),
                };
                out.push_str(&text);
            }
            Value::Tuple(..) | Value::List(_) | Value::Set(_) => {
                let items = self.items(value)?;
                let [open, close] = match value {
                    Value::Tuple(..) if items.len() == 1 => ["(", ",)"],
                    Value::Tuple(..) => ["(", ")"],
                    Value::List(_) => ["[", "]"],
                    _ => ["set([", "])"],
                };
                out.push_str(open);
                for (at, item) in items.iter().enumerate() {
                    out.push_str(if at > 0 { ", " } else { "" });
                    self.write(item, out, depth + 1)?;
                }
                out.push_str(close);
            }
            Value::Dict(dict) => {
                out.push('{');
                for at in 0..self.dicts[*dict].entries.len() {
                    let (key, value) = self.dicts[*dict].entries[at].clone();
                    out.push_str(if at > 0 { ", " } else { "" });
                    self.write(&key, out, depth + 1)?;
                    out.push_str(": ");
                    self.write(&value, out, depth + 1)?;
                }
                out.push('}');
            }
            Value::Function(at) => {
                let name = Rc::clone(&self.functions[*at].definition.name);
                // Writing to a string cannot fail.
                let _ = write!(out, "<function {name}>");
            }
            Value::BuiltIn(name) => {
                let _ = write!(out, "<built-in function {name}>");
            }
            Value::Method(method) => {
                let _ = write!(out, "<built-in method {} of {} value>", method.1, method.0.type_name());
            }
            Value::Module(name) => {
                let _ = write!(out, "<module \"{name}\">");
            }
        }
        Ok(())
    }
}

/// Formats a float so that it differs from an integer.
pub(super) fn float(value: f64) -> String {
    if value.is_nan() {
        return "nan".into();
    }
    if value.is_infinite() {
        return if value > 0.0 { "+inf".into() } else { "-inf".into() };
    }
    let size = value.abs();
    if size != 0.0 && !(1e-4..1e17).contains(&size) {
        let text = format!("{value:e}");
        let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
        let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |exponent| ('-', exponent));
        return format!("{digits}e{sign}{exponent:0>2}");
    }
    if value.fract() == 0.0 { format!("{value:.1}") } else { value.to_string() }
}
