//! Built-in functions and modules.

use std::cmp::Ordering;
use std::rc::Rc;

use regex::Regex;

use super::operators::{binary, compare};
use super::run::{Arguments, Run};
use super::value::{Heap, Key, Value};
use super::{GvkMatch, data, methods, yaml};
use crate::functions::limits;

/// The maximum size of the log in bytes. It is written to the Kptfile.
const MAX_LOG_SIZE: usize = 64 << 10;

/// The cost of compiling a regular expression, in steps.
const PATTERN_STEPS: usize = 20_000;
/// The maximum number of cached regular expressions.
const MAX_CACHED_PATTERNS: usize = 32;

const BUILT_IN: [&str; 29] = [
    "abs",
    "all",
    "any",
    "bool",
    "chr",
    "dict",
    "dir",
    "enumerate",
    "fail",
    "float",
    "getattr",
    "hasattr",
    "hash",
    "int",
    "len",
    "list",
    "max",
    "min",
    "ord",
    "print",
    "range",
    "repr",
    "reversed",
    "set",
    "sorted",
    "str",
    "tuple",
    "type",
    "zip",
];

/// The modules: the path for `load`, the name, and the functions.
const MODULES: [(&str, &str, &[&str]); 6] = [
    ("krmfn.star", "krmfn", &["match_gvk", "match_name", "match_namespace"]),
    ("encoding/json.star", "json", &["decode", "encode", "indent"]),
    ("encoding/base64.star", "base64", &["decode", "encode"]),
    ("encoding/yaml.star", "yaml", &["dumps", "loads"]),
    ("math.star", "math", &["ceil", "fabs", "floor", "mod", "pow", "round", "sqrt"]),
    ("re.star", "re", &["findall", "match", "search", "split", "sub"]),
];

/// Modules that exist in kpt. They can be loaded, but are not implemented.
const EMPTY_MODULES: [&str; 9] = [
    "bsoup.star",
    "encoding/csv.star",
    "geo.star",
    "hash.star",
    "html.star",
    "http.star",
    "time.star",
    "xlsx.star",
    "zipfile.star",
];

pub(super) fn is_built_in(name: &str) -> bool {
    BUILT_IN.contains(&name)
}

/// Returns a name that a module exports.
pub(super) fn load(module: &str, name: &str) -> Result<Value, String> {
    if let Some((_, own, _)) = MODULES.iter().find(|(path, ..)| *path == module) {
        return if *own == name {
            Ok(Value::Module(own))
        } else {
            Err(format!("load: name {name} not found in module {module}"))
        };
    }
    match EMPTY_MODULES.iter().find(|path| **path == module) {
        Some(path) => Ok(Value::Module(path)),
        None => Err(format!("cannot load {module}: there is no such module")),
    }
}

/// Returns `object.name`.
pub(super) fn field(run: &mut Run<'_>, object: &Value, name: &Rc<str>) -> Result<Value, String> {
    match object {
        Value::Module("ctx") => match &**name {
            "resource_list" => return Ok(run.resource_list.clone()),
            // Programs have no access to the environment or to the schema of a cluster.
            "environment" | "open_api" => return run.heap.dict(Vec::new()),
            _ => {}
        },
        Value::Module(module) => {
            if let Some((_, _, functions)) = MODULES.iter().find(|(_, own, _)| own == module) {
                if functions.contains(&&**name) {
                    return Ok(Value::BuiltIn(format!("{module}.{name}").into()));
                }
                if let ("math", "pi") = (*module, &**name) {
                    return Ok(Value::Float(std::f64::consts::PI));
                }
            } else {
                return Err(format!("the module {module} is not supported"));
            }
        }
        _ if methods::has(object, name) => {
            return Ok(Value::Method(Rc::new((object.clone(), Rc::clone(name)))));
        }
        _ => {}
    }
    Err(format!("{} has no .{name} field or method", object.type_name()))
}

/// Rejects a change of a collection during an iteration.
pub(super) fn check_not_iterating(iterations: usize, kind: &str, verb: &str) -> Result<(), String> {
    if iterations == 0 { Ok(()) } else { Err(format!("cannot {verb} {kind} during iteration")) }
}

impl Arguments {
    /// Returns the arguments in the order of `names`. The first `required` ones are mandatory.
    pub fn get<const N: usize>(
        self,
        function: &str,
        names: [&str; N],
        required: usize,
    ) -> Result<[Option<Value>; N], String> {
        let count = self.positional.len();
        if count > N {
            return Err(format!("{function}: got {count} arguments, want at most {N}"));
        }
        let mut values = [const { None }; N];
        for (value, given) in values.iter_mut().zip(self.positional) {
            *value = Some(given);
        }
        for (name, given) in self.named {
            let Some(at) = names.iter().position(|known| **known == *name) else {
                return Err(format!("{function}: unexpected keyword argument {name}"));
            };
            if values[at].replace(given).is_some() {
                return Err(format!("{function}: got multiple values for keyword argument {name}"));
            }
        }
        match values.iter().take(required).position(Option::is_none) {
            Some(at) => Err(format!("{function}: missing argument for {}", names[at])),
            None => Ok(values),
        }
    }

    /// Returns the only argument.
    pub fn one(self, function: &str) -> Result<Value, String> {
        let [value] = self.get(function, ["x"], 1)?;
        Ok(value.unwrap_or(Value::None))
    }
}

/// Returns an argument that must be a string, or `default` if it is missing.
pub(super) fn string_or(value: Option<Value>, function: &str, default: &str) -> Result<Rc<str>, String> {
    match value {
        Some(Value::String(text)) => Ok(text),
        None => Ok(default.into()),
        Some(other) => Err(format!("{function}: got {}, want string", other.type_name())),
    }
}

/// Returns an argument that must be an integer, or `default` if it is missing.
pub(super) fn int_or(value: Option<Value>, function: &str, default: i64) -> Result<i64, String> {
    match value {
        Some(Value::Int(value)) => Ok(value),
        None | Some(Value::None) => Ok(default),
        Some(other) => Err(format!("{function}: got {}, want int", other.type_name())),
    }
}

/// Calls a built-in function.
pub(super) fn call(run: &mut Run<'_>, name: &str, arguments: Arguments) -> Result<Value, String> {
    if let Some((module, function)) = name.split_once('.') {
        return call_module(run, module, function, arguments);
    }
    let heap = &mut run.heap;
    match name {
        "abs" => match arguments.one(name)? {
            Value::Int(value) => value.checked_abs().map(Value::Int).ok_or_else(|| "integer overflow".into()),
            Value::Float(value) => Ok(Value::Float(value.abs())),
            other => Err(format!("got {}, want int or float", other.type_name())),
        },
        "all" | "any" => {
            let values = arguments.one(name)?;
            let values = heap.items(&values)?;
            let is_any = name == "any";
            Ok(Value::Bool(values.iter().any(|value| heap.is_true(value) == is_any) == is_any))
        }
        "bool" => {
            let [value] = arguments.get(name, ["x"], 0)?;
            Ok(Value::Bool(value.is_some_and(|value| heap.is_true(&value))))
        }
        "chr" => {
            let code = int_or(Some(arguments.one(name)?), name, 0)?;
            let character = u32::try_from(code).ok().and_then(char::from_u32);
            let character =
                character.ok_or_else(|| format!("chr: Unicode code point {code} out of range"))?;
            heap.string(character.to_string())
        }
        "ord" => {
            let text = string_or(Some(arguments.one(name)?), name, "")?;
            let mut characters = text.chars();
            match (characters.next(), characters.next()) {
                (Some(character), None) => Ok(Value::Int(u32::from(character).into())),
                _ => Err(format!("ord: string encodes {} Unicode code points, want 1", text.chars().count())),
            }
        }
        "dict" => {
            let Arguments { positional, named } = arguments;
            let dict = heap.dict(Vec::new())?;
            if let Value::Dict(at) = dict {
                positional.first().map_or(Ok(()), |values| update(heap, at, values, name))?;
                named
                    .into_iter()
                    .try_for_each(|(name, value)| heap.insert(at, Value::String(name), value))?;
            }
            Ok(dict)
        }
        "dir" => {
            let object = arguments.one(name)?;
            let names: Result<_, _> = methods::names(&object).iter().map(|name| heap.string(*name)).collect();
            heap.list(names?)
        }
        "enumerate" => {
            let [values, start] = arguments.get(name, ["x", "start"], 1)?;
            let start = int_or(start, name, 0)?;
            let mut pairs = Vec::new();
            for (at, value) in (0..).zip(heap.items(&values.unwrap_or(Value::None))?) {
                pairs.push(heap.tuple(vec![Value::Int(start.wrapping_add(at)), value])?);
            }
            heap.list(pairs)
        }
        "fail" | "print" => {
            let mut separator: Rc<str> = " ".into();
            for (key, value) in arguments.named {
                match &*key {
                    "sep" => separator = string_or(Some(value), name, " ")?,
                    _ => return Err(format!("{name}: unexpected keyword argument {key}")),
                }
            }
            let mut texts = Vec::new();
            for value in &arguments.positional {
                let text = heap.print(value, false)?;
                heap.take(2 * text.len() + separator.len())?;
                texts.push(text);
            }
            let text = texts.join(&separator);
            if name == "fail" {
                return Err(format!("fail: {text}"));
            }
            if run.log.len() + text.len() > MAX_LOG_SIZE {
                return Err("the program prints too much".into());
            }
            run.log.push_str(&text);
            run.log.push('\n');
            Ok(Value::None)
        }
        "float" | "int" => number(heap, name, arguments),
        "getattr" | "hasattr" => {
            let [object, field_name, default] = arguments.get(name, ["x", "name", "default"], 2)?;
            let field_name = string_or(field_name, name, "")?;
            let found = field(run, &object.unwrap_or(Value::None), &field_name);
            match (name, found, default) {
                ("hasattr", found, _) => Ok(Value::Bool(found.is_ok())),
                (_, Ok(found), _) | (_, Err(_), Some(found)) => Ok(found),
                (_, Err(error), None) => Err(format!("getattr: {error}")),
            }
        }
        "hash" => {
            // As the language requires, this is the hash function of Java strings.
            let text = string_or(Some(arguments.one(name)?), name, "")?;
            let hash =
                text.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
            Ok(Value::Int(hash.into()))
        }
        "len" => {
            let value = arguments.one(name)?;
            let length = heap.length(&value).and_then(|length| i64::try_from(length).ok());
            length
                .map(Value::Int)
                .ok_or_else(|| format!("len: value of type {} has no len", value.type_name()))
        }
        "list" | "set" | "tuple" | "reversed" => {
            let [values] = arguments.get(name, ["x"], 0)?;
            let mut items = values.map_or_else(|| Ok(Vec::new()), |values| heap.items(&values))?;
            match name {
                "set" => heap.set(items),
                "tuple" => heap.tuple(items),
                _ => {
                    if name == "reversed" {
                        items.reverse();
                    }
                    heap.list(items)
                }
            }
        }
        "max" | "min" => extreme(run, name, arguments),
        "sorted" => sort(run, arguments),
        "range" => {
            let count = arguments.positional.len();
            let [first, second, step] = arguments.get(name, ["start_or_stop", "stop", "step"], 1)?;
            let (first, step) = (int_or(first, name, 0)?, int_or(step, name, 1)?);
            if step == 0 {
                return Err("range: step argument must not be zero".into());
            }
            let [start, end] = if count == 1 { [0, first] } else { [first, int_or(second, name, 0)?] };
            Ok(Value::Range(Rc::new([start, end, step])))
        }
        "repr" | "str" => {
            let value = arguments.one(name)?;
            let text = heap.print(&value, name == "repr")?;
            heap.string(text)
        }
        "type" => {
            let name = arguments.one(name)?.type_name();
            heap.string(name)
        }
        "zip" => {
            let mut lists = Vec::new();
            for values in &arguments.positional {
                lists.push(heap.items(values)?);
            }
            let length = lists.iter().map(Vec::len).min().unwrap_or(0);
            let mut rows = Vec::new();
            for at in 0..length {
                rows.push(heap.tuple(lists.iter().map(|list| list[at].clone()).collect())?);
            }
            heap.list(rows)
        }
        _ => Err(format!("there is no function {name}")),
    }
}

/// Adds entries to a dictionary, from another dictionary or from pairs.
pub(super) fn update(heap: &mut Heap<'_>, dict: usize, values: &Value, function: &str) -> Result<(), String> {
    if let Value::Dict(other) = values {
        let entries = heap.dicts[*other].entries.clone();
        return entries.into_iter().try_for_each(|(key, value)| heap.insert(dict, key, value));
    }
    for (at, pair) in heap.items(values)?.iter().enumerate() {
        match &*heap.items(pair)? {
            [key, value] => heap.insert(dict, key.clone(), value.clone())?,
            items => {
                let length = items.len();
                return Err(format!(
                    "{function}: dictionary update sequence element #{at} has length {length}, want 2"
                ));
            }
        }
    }
    Ok(())
}

fn number(heap: &mut Heap<'_>, name: &str, arguments: Arguments) -> Result<Value, String> {
    let [value, base] = arguments.get(name, ["x", "base"], 0)?;
    let value = value.unwrap_or(Value::Int(0));
    let base = int_or(base, name, 10)?;
    let is_float = name == "float";
    match &value {
        Value::Bool(value) if is_float => Ok(Value::Float(f64::from(u8::from(*value)))),
        Value::Bool(value) => Ok(Value::Int((*value).into())),
        #[expect(clippy::cast_precision_loss, reason = "floats are as exact as they are")]
        Value::Int(value) if is_float => Ok(Value::Float(*value as f64)),
        Value::Int(_) => Ok(value),
        Value::Float(_) if is_float => Ok(value),
        #[expect(clippy::cast_possible_truncation, reason = "the fraction is cut off on purpose")]
        Value::Float(value) if value.is_finite() && value.abs() < 9e18 => Ok(Value::Int(*value as i64)),
        Value::String(text) if is_float => match text.parse() {
            Ok(value) => Ok(Value::Float(value)),
            Err(_) => Err(format!("invalid float literal: {text}")),
        },
        Value::String(text) => {
            let radix = u32::try_from(base).ok().filter(|base| (2..=36).contains(base));
            let radix = radix.ok_or("int: base must be an integer >= 2 && <= 36")?;
            let digits = text.strip_prefix("0x").filter(|_| radix == 16).unwrap_or(text);
            let parsed = i64::from_str_radix(digits, radix).map(Value::Int);
            parsed.map_err(|_| format!("int: invalid literal with base {base}: {text}"))
        }
        other => {
            let other = heap.print(other, true)?;
            Err(format!("{name}: cannot convert {other}"))
        }
    }
}

/// Returns each item with its sort key.
fn with_keys(
    run: &mut Run<'_>,
    items: Vec<Value>,
    key: Option<Value>,
) -> Result<Vec<(Value, Value)>, String> {
    let mut keyed = Vec::with_capacity(items.len());
    for item in items {
        let key = match &key {
            None | Some(Value::None) => item.clone(),
            Some(key) => run.call(key, Arguments { positional: vec![item.clone()], named: Vec::new() })?,
        };
        keyed.push((key, item));
    }
    Ok(keyed)
}

fn extreme(run: &mut Run<'_>, name: &str, mut arguments: Arguments) -> Result<Value, String> {
    let key = arguments.named.pop().map(|(_, key)| key);
    let items = match &*arguments.positional {
        [] => return Err(format!("{name} requires at least one positional argument")),
        [values] => run.heap.items(values)?,
        _ => arguments.positional,
    };
    let mut best: Option<(Value, Value)> = None;
    let operator = if name == "max" { ">" } else { "<" };
    for candidate in with_keys(run, items, key)? {
        let is_better = match &best {
            None => true,
            Some((key, _)) => {
                let better = binary(&mut run.heap, operator, &candidate.0, key)?;
                run.heap.is_true(&better)
            }
        };
        if is_better {
            best = Some(candidate);
        }
    }
    best.map(|(_, item)| item).ok_or_else(|| format!("{name}: argument is an empty sequence"))
}

fn sort(run: &mut Run<'_>, arguments: Arguments) -> Result<Value, String> {
    let [values, key, reverse] = arguments.get("sorted", ["iterable", "key", "reverse"], 1)?;
    let items = run.heap.items(&values.unwrap_or(Value::None))?;
    let mut keyed = with_keys(run, items, key)?;
    let reverse = reverse.is_some_and(|reverse| run.heap.is_true(&reverse));
    let mut failure = None;
    keyed.sort_by(|(left, _), (right, _)| {
        if failure.is_some() {
            return Ordering::Equal;
        }
        match compare(&mut run.heap, left, right, "<") {
            Ok(order) => {
                let order = order.unwrap_or(Ordering::Equal);
                if reverse { order.reverse() } else { order }
            }
            Err(error) => {
                failure = Some(error);
                Ordering::Equal
            }
        }
    });
    match failure {
        Some(error) => Err(error),
        None => run.heap.list(keyed.into_iter().map(|(_, item)| item).collect()),
    }
}

fn call_module(
    run: &mut Run<'_>,
    module: &str,
    function: &str,
    arguments: Arguments,
) -> Result<Value, String> {
    let heap = &mut run.heap;
    match module {
        "krmfn" => {
            let [resource, first, second] = arguments.get(function, ["resource", "first", "second"], 2)?;
            let resource = resource.unwrap_or(Value::None);
            let text_at = |keys: &[&str]| {
                keys.iter().try_fold(resource.clone(), |value, key| match value {
                    Value::Dict(dict) => heap.dicts[dict].get(&Key::String((*key).into())).cloned(),
                    _ => None,
                })
            };
            let is = |keys: &[&str], wanted: &str| matches!(text_at(keys), Some(Value::String(text)) if *text == *wanted);
            let first = string_or(first, function, "")?;
            Ok(Value::Bool(match function {
                "match_gvk" => {
                    let kind = string_or(second, function, "")?;
                    let [has_version, has_kind] = [is(&["apiVersion"], &first), is(&["kind"], &kind)];
                    match run.gvk_match {
                        GvkMatch::AnyGroup => {
                            (has_version && (has_kind || kind.is_empty())) || (has_kind && first.is_empty())
                        }
                        GvkMatch::CoreGroup => has_version && has_kind && !first.contains('/'),
                    }
                }
                "match_name" => is(&["metadata", "name"], &first),
                _ => is(&["metadata", "namespace"], &first),
            }))
        }
        "json" => {
            let [value, prefix, indent] = arguments.get(function, ["x", "prefix", "indent"], 1)?;
            let value = value.unwrap_or(Value::None);
            if function == "encode" {
                let json = data::from_value(heap, &value, 0, None)?.to_string();
                return heap.string(json);
            }
            let text = string_or(Some(value), function, "")?;
            let json: serde_json::Value =
                serde_json::from_str(&text).map_err(|error| format!("json.{function}: {error}"))?;
            if function == "decode" {
                return data::to_value(heap, &json, 0);
            }
            let (prefix, indent) = (string_or(prefix, function, "")?, string_or(indent, function, "\t")?);
            let json = serde_json::to_string_pretty(&json).unwrap_or_default();
            let mut out = String::new();
            for (at, line) in json.lines().enumerate() {
                let inner = line.trim_start_matches(' ');
                let depth = (line.len() - inner.len()) / 2;
                heap.take(prefix.len() + indent.len() * depth + inner.len())?;
                if at > 0 {
                    out.push('\n');
                    out.push_str(&prefix);
                }
                (0..depth).for_each(|_| out.push_str(&indent));
                out.push_str(inner);
            }
            heap.string(out)
        }
        "base64" => {
            let [text, encoding] = arguments.get(function, ["src", "encoding"], 1)?;
            let text = string_or(text, function, "")?;
            let encoding = string_or(encoding, function, "standard")?;
            let text = if function == "encode" {
                data::encode_base64(&text, &encoding)
            } else {
                data::decode_base64(&text, &encoding)
            };
            heap.string(text?)
        }
        "yaml" => {
            let [source] = arguments.get(function, ["source"], 1)?;
            if function == "dumps" {
                yaml::dumps(heap, &source.unwrap_or(Value::None))
            } else {
                yaml::loads(heap, &string_or(source, function, "")?)
            }
        }
        "math" => math(function, arguments),
        _ => expressions(heap, function, arguments),
    }
}

fn math(function: &str, arguments: Arguments) -> Result<Value, String> {
    let [first, second] = arguments.get(function, ["x", "y"], 1)?;
    #[expect(clippy::cast_precision_loss, reason = "floats are as exact as they are")]
    let number = |value: Option<Value>| match value {
        Some(Value::Int(value)) => Ok(value as f64),
        Some(Value::Float(value)) => Ok(value),
        other => {
            Err(format!("{function}: got {}, want float", other.map_or("nothing", |other| other.type_name())))
        }
    };
    let first = number(first)?;
    #[expect(clippy::cast_possible_truncation, reason = "the fraction is gone already")]
    let integer = |value: f64| Ok(Value::Int(value as i64));
    match function {
        "ceil" => integer(first.ceil()),
        "floor" => integer(first.floor()),
        "fabs" => Ok(Value::Float(first.abs())),
        "round" => Ok(Value::Float(first.round())),
        "sqrt" => Ok(Value::Float(first.sqrt())),
        "pow" => Ok(Value::Float(first.powf(number(second)?))),
        _ => Ok(Value::Float(first % number(second)?)),
    }
}

/// Returns a compiled regular expression, from the cache if possible.
///
/// The number is the cost of searching one character, in steps.
fn make_pattern(heap: &mut Heap<'_>, pattern: &Rc<str>) -> Result<(Regex, usize), String> {
    if let Some(known) = heap.patterns.get(pattern) {
        return Ok(known.clone());
    }
    heap.step(PATTERN_STEPS)?;
    let made = match limits::pattern_with_limit(limits::FAST_PATTERN_SIZE, pattern) {
        Ok(small) => (small, 1),
        Err(_) => (limits::pattern(pattern)?, limits::MAX_PATTERN_SIZE / limits::FAST_PATTERN_SIZE),
    };
    if heap.patterns.len() == MAX_CACHED_PATTERNS {
        heap.patterns.clear();
    }
    heap.patterns.insert(Rc::clone(pattern), made.clone());
    Ok(made)
}

/// The functions of the module `re`.
fn expressions(heap: &mut Heap<'_>, function: &str, arguments: Arguments) -> Result<Value, String> {
    let names = if function == "sub" {
        ["pattern", "repl", "string"]
    } else {
        ["pattern", "string", if function == "split" { "maxsplit" } else { "flags" }]
    };
    let [pattern, first, second] = arguments.get(function, names, if function == "sub" { 3 } else { 2 })?;
    let pattern = string_or(pattern, function, "")?;
    let (pattern, cost) = make_pattern(heap, &pattern)?;
    let first = string_or(first, function, "")?;
    heap.step(first.len().saturating_mul(cost))?;
    let texts = |heap: &mut Heap<'_>, texts: Vec<&str>| {
        texts.into_iter().map(|text| heap.string(text)).collect::<Result<Vec<_>, _>>()
    };
    match function {
        "sub" => {
            let text = string_or(second, function, "")?;
            heap.step(text.len().saturating_mul(cost))?;
            // Each `$` in the replacement may insert a whole match.
            let count = pattern.find_iter(&text).count();
            let copies = text.len().saturating_mul(1 + first.matches('$').count());
            heap.take(copies.saturating_add(count.saturating_mul(first.len())))?;
            heap.string(pattern.replace_all(&text, &*first))
        }
        "search" => match pattern.find(&first) {
            Some(found) => heap.list(
                [found.start(), found.end()].map(|at| Value::Int(at.try_into().unwrap_or(i64::MAX))).into(),
            ),
            None => Ok(Value::None),
        },
        "split" => {
            // As in kpt, `maxsplit` limits the parts, not the splits.
            let limit = usize::try_from(int_or(second, function, 0)?).ok().filter(|limit| *limit > 0);
            let parts = texts(heap, pattern.splitn(&first, limit.unwrap_or(usize::MAX)).collect())?;
            heap.tuple(parts)
        }
        "findall" => {
            let found = texts(heap, pattern.find_iter(&first).map(|found| found.as_str()).collect())?;
            heap.tuple(found)
        }
        _ => {
            let mut matches = Vec::new();
            for found in pattern.captures_iter(&first) {
                let groups = found.iter().map(|group| group.map_or("", |group| group.as_str())).collect();
                let groups = texts(heap, groups)?;
                matches.push(heap.tuple(groups)?);
            }
            heap.list(matches)
        }
    }
}
