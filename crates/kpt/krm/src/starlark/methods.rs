//! Methods of strings, lists, dictionaries and sets.

use std::rc::Rc;

use super::format::format_braces;
use super::functions::{check_not_iterating, int_or, string_or, update};
use super::operators::{binary, position};
use super::run::{Arguments, Run};
use super::value::{Heap, Value};

const TEXT: [&str; 35] = [
    "capitalize",
    "codepoint_ords",
    "codepoints",
    "count",
    "elem_ords",
    "elems",
    "endswith",
    "find",
    "format",
    "index",
    "isalnum",
    "isalpha",
    "isdigit",
    "islower",
    "isspace",
    "istitle",
    "isupper",
    "join",
    "lower",
    "lstrip",
    "partition",
    "removeprefix",
    "removesuffix",
    "replace",
    "rfind",
    "rindex",
    "rpartition",
    "rsplit",
    "rstrip",
    "split",
    "splitlines",
    "startswith",
    "strip",
    "title",
    "upper",
];
const LIST: [&str; 7] = ["append", "clear", "extend", "index", "insert", "pop", "remove"];
const DICT: [&str; 9] = ["clear", "get", "items", "keys", "pop", "popitem", "setdefault", "update", "values"];
const SET: [&str; 12] = [
    "add",
    "clear",
    "difference",
    "discard",
    "intersection",
    "issubset",
    "issuperset",
    "pop",
    "remove",
    "symmetric_difference",
    "union",
    "update",
];

/// Returns the names of a value's methods.
pub(super) fn names(object: &Value) -> &'static [&'static str] {
    match object {
        Value::String(_) => &TEXT,
        Value::List(_) => &LIST,
        Value::Dict(_) => &DICT,
        Value::Set(_) => &SET,
        _ => &[],
    }
}

pub(super) fn has(object: &Value, name: &str) -> bool {
    names(object).contains(&name)
}

pub(super) fn call(
    run: &mut Run<'_>,
    object: &Value,
    name: &str,
    arguments: Arguments,
) -> Result<Value, String> {
    match object {
        Value::String(text) => call_text(&mut run.heap, text, name, arguments),
        Value::List(at) => call_list(&mut run.heap, *at, name, arguments),
        Value::Dict(at) | Value::Set(at) if name == "clear" => {
            let table = &mut run.heap.dicts[*at];
            check_not_iterating(table.iterations, "hash table", "clear")?;
            table.clear();
            Ok(Value::None)
        }
        Value::Dict(at) => call_dict(&mut run.heap, *at, name, arguments),
        Value::Set(at) => call_set(&mut run.heap, *at, name, arguments),
        _ => Err(format!("{} has no .{name} field or method", object.type_name())),
    }
}

fn call_list(heap: &mut Heap<'_>, at: usize, name: &str, arguments: Arguments) -> Result<Value, String> {
    let list = Value::List(at);
    let iterations = heap.lists[at].iterations;
    match name {
        "append" => {
            let value = arguments.one(name)?;
            check_not_iterating(iterations, "list", "append to")?;
            heap.take(size_of::<Value>())?;
            heap.lists[at].items.push(value);
        }
        "clear" => {
            check_not_iterating(iterations, "list", "clear")?;
            heap.lists[at].items.clear();
        }
        "extend" => {
            let values = arguments.one(name)?;
            let values = heap.items(&values)?;
            check_not_iterating(iterations, "list", "extend")?;
            heap.lists[at].items.extend(values);
        }
        "insert" => {
            let [index, value] = arguments.get(name, ["index", "x"], 2)?;
            check_not_iterating(iterations, "list", "insert into")?;
            heap.take(size_of::<Value>())?;
            heap.step(heap.lists[at].items.len() / 64)?;
            let items = &mut heap.lists[at].items;
            let length = i64::try_from(items.len()).unwrap_or(i64::MAX);
            let index = int_or(index, name, 0)?;
            let index = (if index < 0 { index.saturating_add(length) } else { index }).clamp(0, length);
            items.insert(usize::try_from(index).unwrap_or_default(), value.unwrap_or(Value::None));
        }
        "pop" => {
            let [index] = arguments.get(name, ["i"], 0)?;
            check_not_iterating(iterations, "list", "pop from")?;
            let index = position(&list, &index.unwrap_or(Value::Int(-1)), heap.lists[at].items.len())?;
            heap.step((heap.lists[at].items.len() - index) / 64)?;
            return Ok(heap.lists[at].items.remove(index));
        }
        _ => {
            let wanted = arguments.one(name)?;
            for (index, item) in heap.items(&list)?.iter().enumerate() {
                if heap.equal(item, &wanted)? {
                    if name == "remove" {
                        check_not_iterating(iterations, "list", "remove from")?;
                        heap.lists[at].items.remove(index);
                        return Ok(Value::None);
                    }
                    return Ok(Value::Int(i64::try_from(index).unwrap_or_default()));
                }
            }
            return Err(format!(
                "{name}: {}",
                if name == "remove" { "element not found" } else { "value not in list" }
            ));
        }
    }
    Ok(Value::None)
}

/// Removes an entry of a dictionary or set. Later entries move.
fn remove(heap: &mut Heap<'_>, at: usize, key: &Value) -> Result<Option<(Value, Value)>, String> {
    heap.step(heap.dicts[at].entries.len() / 8)?;
    let key = heap.key(key)?;
    Ok(heap.dicts[at].remove(&key))
}

fn call_dict(heap: &mut Heap<'_>, at: usize, name: &str, arguments: Arguments) -> Result<Value, String> {
    let iterations = heap.dicts[at].iterations;
    match name {
        "keys" => {
            let keys = heap.items(&Value::Dict(at))?;
            heap.list(keys)
        }
        "values" | "items" => {
            heap.step(heap.dicts[at].entries.len())?;
            let mut values = Vec::new();
            for (key, value) in heap.dicts[at].entries.clone() {
                values.push(if name == "items" { heap.tuple(vec![key, value])? } else { value });
            }
            heap.list(values)
        }
        "get" | "setdefault" => {
            let [wanted, default] = arguments.get(name, ["key", "default"], 1)?;
            let (wanted, default) = (wanted.unwrap_or(Value::None), default.unwrap_or(Value::None));
            let key = heap.key(&wanted)?;
            if let Some(found) = heap.dicts[at].get(&key) {
                return Ok(found.clone());
            }
            if name == "setdefault" {
                heap.insert(at, wanted, default.clone())?;
            }
            Ok(default)
        }
        "pop" => {
            let [wanted, default] = arguments.get(name, ["k", "d"], 1)?;
            let wanted = wanted.unwrap_or(Value::None);
            check_not_iterating(iterations, "hash table", "delete from")?;
            let removed = remove(heap, at, &wanted)?.map(|(_, value)| value);
            removed.or(default).ok_or_else(|| "pop: missing key".into())
        }
        "popitem" => {
            check_not_iterating(iterations, "hash table", "delete from")?;
            let Some((first, _)) = heap.dicts[at].entries.first().cloned() else {
                return Err("popitem: empty dict".into());
            };
            let (key, value) = remove(heap, at, &first)?.unwrap_or((first, Value::None));
            heap.tuple(vec![key, value])
        }
        _ => {
            arguments.positional.iter().try_for_each(|values| update(heap, at, values, name))?;
            arguments
                .named
                .into_iter()
                .try_for_each(|(name, value)| heap.insert(at, Value::String(name), value))?;
            Ok(Value::None)
        }
    }
}

fn call_set(heap: &mut Heap<'_>, at: usize, name: &str, arguments: Arguments) -> Result<Value, String> {
    let set = Value::Set(at);
    let iterations = heap.dicts[at].iterations;
    match name {
        "add" => {
            heap.insert(at, arguments.one(name)?, Value::None)?;
            Ok(Value::None)
        }
        "discard" | "remove" => {
            check_not_iterating(iterations, "hash table", "delete from")?;
            let removed = remove(heap, at, &arguments.one(name)?)?;
            if removed.is_none() && name == "remove" {
                Err("remove: missing key".into())
            } else {
                Ok(Value::None)
            }
        }
        "pop" => {
            check_not_iterating(iterations, "hash table", "delete from")?;
            let first = heap.dicts[at].entries.first().map(|(item, _)| item.clone());
            let first = first.ok_or("pop: empty set")?;
            remove(heap, at, &first)?;
            Ok(first)
        }
        "update" => {
            for values in &arguments.positional {
                heap.items(values)?.into_iter().try_for_each(|item| heap.insert(at, item, Value::None))?;
            }
            Ok(Value::None)
        }
        _ => {
            let other = arguments.one(name)?;
            let items = heap.items(&other)?;
            let other = heap.set(items)?;
            let operator = match name {
                "difference" => "-",
                "symmetric_difference" => "^",
                "union" => "|",
                _ => "&",
            };
            let result = binary(heap, operator, &set, &other)?;
            match name {
                "issubset" => Ok(Value::Bool(heap.length(&result) == heap.length(&set))),
                "issuperset" => Ok(Value::Bool(heap.length(&result) == heap.length(&other))),
                _ => Ok(result),
            }
        }
    }
}

/// Returns whether there are letters with case, and all of them have this case.
fn has_case(text: &str, upper: bool) -> bool {
    let mut cased = text.chars().filter(|c| c.is_uppercase() || c.is_lowercase()).peekable();
    cased.peek().is_some() && cased.all(|c| c.is_uppercase() == upper)
}

fn title(text: &str) -> String {
    let mut after_letter = false;
    let mut out = String::new();
    for character in text.chars() {
        if after_letter {
            out.extend(character.to_lowercase());
        } else {
            out.extend(character.to_uppercase());
        }
        after_letter = character.is_alphabetic();
    }
    out
}

fn call_text(heap: &mut Heap<'_>, text: &Rc<str>, name: &str, arguments: Arguments) -> Result<Value, String> {
    heap.step(text.len() / 64)?;
    match name {
        "format" => {
            let text = format_braces(heap, text, &arguments.positional, &arguments.named)?;
            Ok(Value::String(text.into()))
        }
        "join" => join(heap, text, &arguments.one(name)?),
        "split" | "rsplit" => split(heap, text, name, arguments),
        "replace" => {
            let [old, new, count] = arguments.get(name, ["old", "new", "count"], 2)?;
            let (old, new) = (string_or(old, name, "")?, string_or(new, name, "")?);
            let count = usize::try_from(int_or(count, name, -1)?).unwrap_or(usize::MAX);
            let found = text.matches(&*old).take(count).count();
            heap.take(text.len() + found.saturating_mul(new.len()))?;
            Ok(Value::String(text.replacen(&*old, &new, count).into()))
        }
        "startswith" | "endswith" => {
            let [affix, ..] = arguments.get(name, ["x", "start", "end"], 1)?;
            let affixes = match affix {
                Some(Value::Tuple(affixes, _)) => affixes.to_vec(),
                other => other.into_iter().collect(),
            };
            for affix in affixes {
                let affix = string_or(Some(affix), name, "")?;
                if if name == "startswith" { text.starts_with(&*affix) } else { text.ends_with(&*affix) } {
                    return Ok(Value::Bool(true));
                }
            }
            Ok(Value::Bool(false))
        }
        "find" | "index" | "rfind" | "rindex" | "count" => {
            let [part, ..] = arguments.get(name, ["sub", "start", "end"], 1)?;
            let part = string_or(part, name, "")?;
            let found = match name {
                "count" => Some(text.matches(&*part).count()),
                "find" | "index" => text.find(&*part),
                _ => text.rfind(&*part),
            };
            match found {
                Some(found) => Ok(Value::Int(i64::try_from(found).unwrap_or_default())),
                None if name.ends_with("find") => Ok(Value::Int(-1)),
                None => Err(format!("{name}: substring not found")),
            }
        }
        "partition" | "rpartition" => {
            let separator = string_or(Some(arguments.one(name)?), name, "")?;
            if separator.is_empty() {
                return Err(format!("{name}: empty separator"));
            }
            let parts = match name {
                "partition" => text.split_once(&*separator),
                _ => text.rsplit_once(&*separator),
            };
            let parts = match parts {
                Some((before, after)) => [before, &*separator, after],
                None if name == "partition" => [text, "", ""],
                None => ["", "", text],
            };
            let parts = parts.into_iter().map(|part| heap.string(part)).collect::<Result<_, _>>()?;
            heap.tuple(parts)
        }
        "strip" | "lstrip" | "rstrip" | "removeprefix" | "removesuffix" => {
            let [cut] = arguments.get(name, ["x"], 0)?;
            let cut = match cut {
                None | Some(Value::None) => None,
                cut => Some(string_or(cut, name, "")?),
            };
            let is_cut = |c: char| cut.as_ref().map_or(c.is_whitespace(), |cut| cut.contains(c));
            let affix = cut.as_deref().unwrap_or_default();
            heap.string(match name {
                "strip" => text.trim_matches(is_cut),
                "lstrip" => text.trim_start_matches(is_cut),
                "rstrip" => text.trim_end_matches(is_cut),
                "removeprefix" => text.strip_prefix(affix).unwrap_or(text),
                _ => text.strip_suffix(affix).unwrap_or(text),
            })
        }
        "splitlines" => {
            let [keep] = arguments.get(name, ["keepends"], 0)?;
            let keep = keep.is_some_and(|keep| heap.is_true(&keep));
            let lines =
                text.split_inclusive('\n').map(|line| if keep { line } else { line.trim_end_matches('\n') });
            let lines = lines.map(|line| heap.string(line)).collect::<Result<_, _>>()?;
            heap.list(lines)
        }
        "elems" | "codepoints" => {
            let parts = text.chars().map(|c| heap.string(c.to_string())).collect::<Result<_, _>>()?;
            heap.list(parts)
        }
        "elem_ords" => heap.list(text.bytes().map(|byte| Value::Int(byte.into())).collect()),
        "codepoint_ords" => heap.list(text.chars().map(|c| Value::Int(u32::from(c).into())).collect()),
        "lower" => heap.string(text.to_lowercase()),
        "upper" => heap.string(text.to_uppercase()),
        "title" => heap.string(title(text)),
        "capitalize" => {
            let mut characters = text.chars();
            let first = characters.next().into_iter().flat_map(char::to_uppercase);
            heap.string(first.chain(characters.as_str().to_lowercase().chars()).collect::<String>())
        }
        _ => {
            let all = |test: fn(char) -> bool| !text.is_empty() && text.chars().all(test);
            Ok(Value::Bool(match name {
                "isalnum" => all(char::is_alphanumeric),
                "isalpha" => all(char::is_alphabetic),
                "isdigit" => all(char::is_numeric),
                "isspace" => all(char::is_whitespace),
                "islower" => has_case(text, false),
                "isupper" => has_case(text, true),
                _ => text.chars().any(char::is_alphabetic) && title(text) == **text,
            }))
        }
    }
}

fn join(heap: &mut Heap<'_>, separator: &str, values: &Value) -> Result<Value, String> {
    let mut out = String::new();
    for (at, value) in heap.items(values)?.iter().enumerate() {
        let Value::String(text) = value else {
            return Err(format!("join: in list, want string, got {}", value.type_name()));
        };
        heap.take(text.len() + separator.len())?;
        if at > 0 {
            out.push_str(separator);
        }
        out.push_str(text);
    }
    Ok(Value::String(out.into()))
}

fn split(heap: &mut Heap<'_>, text: &str, name: &str, arguments: Arguments) -> Result<Value, String> {
    let [separator, most] = arguments.get(name, ["sep", "maxsplit"], 0)?;
    let most = usize::try_from(int_or(most, name, -1)?).map_or(usize::MAX, |most| most.saturating_add(1));
    let from_end = name == "rsplit";
    let separator = separator.filter(|separator| !matches!(separator, Value::None));
    let mut parts: Vec<&str> = if let Some(separator) = separator {
        let separator = string_or(Some(separator), name, "")?;
        if separator.is_empty() {
            return Err("split: empty separator".into());
        }
        if from_end {
            text.rsplitn(most, &*separator).collect()
        } else {
            text.splitn(most, &*separator).collect()
        }
    } else {
        let mut parts = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let end = if from_end { rest.rfind(char::is_whitespace) } else { rest.find(char::is_whitespace) };
            let Some(end) = end.filter(|_| parts.len() + 1 < most) else {
                parts.push(rest);
                break;
            };
            let (before, after) = rest.split_at(end);
            parts.push(if from_end { after.trim_start() } else { before });
            rest = if from_end { before.trim_end() } else { after.trim_start() };
        }
        parts
    };
    if from_end {
        parts.reverse();
    }
    let parts = parts.into_iter().map(|part| heap.string(part)).collect::<Result<_, _>>()?;
    heap.list(parts)
}
