//! The functions that templates have besides Go's own: the pure functions of Sprig that values need.

use std::collections::BTreeMap;
use std::sync::Arc;

use allowance::most_nodes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gotmpl::{FuncMap, Result, TemplateError, Value};
use regex::{Regex, RegexBuilder};

use super::budget::{Budget, exceeded};
use super::data::{from_json, map, printed, reference, string, to_json};
use crate::ImageReference;

/// The largest compiled pattern and the longest text for it. Matching takes up to their product.
const MAX_PATTERN: usize = 1 << 14;
/// The matches of one replacement, times the length of its text.
const MAX_SEARCHED: usize = 1 << 18;

type Function = fn(&[Value]) -> Result<Value>;
/// A function whose result can be much larger than its arguments.
type Growing = fn(&Budget, &[Value]) -> Result<Value>;

fn fail<T>(why: impl Into<String>) -> Result<T> {
    Err(TemplateError::Exec(why.into()))
}

fn exactly<const N: usize>(args: &[Value]) -> Result<&[Value; N]> {
    args.try_into().or_else(|_| fail(format!("a function needs {N} arguments, and has {}", args.len())))
}

fn text(value: &Value) -> Result<&str> {
    value.as_str().map_or_else(|| fail(format!("expected a string, found {}", value.type_name())), Ok)
}

fn texts<const N: usize>(args: &[Value]) -> Result<[&str; N]> {
    let args = exactly::<N>(args)?;
    args.iter().try_for_each(|arg| text(arg).map(drop))?;
    Ok(args.each_ref().map(|arg| arg.as_str().unwrap_or_default()))
}

/// Returns the arguments `COUNT TEXT`.
fn counted(args: &[Value]) -> Result<(i64, &str)> {
    match exactly(args)? {
        [Value::Int(count), subject] => Ok((*count, text(subject)?)),
        [other, _] => fail(format!("expected an int, found {}", other.type_name())),
    }
}

fn list(value: &Value) -> Result<&[Value]> {
    match value {
        Value::List(items) => Ok(items),
        other => fail(format!("expected a list, found {}", other.type_name())),
    }
}

fn entry<'a>(of: &'a Value, key: &Value) -> Result<Option<&'a Value>> {
    match of {
        Value::Map(entries) => Ok(entries.get(text(key)?)),
        other => fail(format!("expected a map, found {}", other.type_name())),
    }
}

/// Converts as Sprig does: whatever is not a number counts as 0.
fn integer(value: &Value) -> i64 {
    match value {
        Value::String(text) => text.parse().unwrap_or_default(),
        Value::Bool(it) => i64::from(*it),
        other => other.as_int().unwrap_or_default(),
    }
}

fn repeat(budget: &Budget, count: i64, text: &str) -> Result<String> {
    let count = usize::try_from(count).or_else(|_| fail("a count is negative"))?;
    budget.fits(count, text.len()).map(|()| text.repeat(count))
}

fn replace(budget: &Budget, old: &str, new: &str, subject: &str) -> Result<String> {
    budget.fits(subject.matches(old).count(), new.len()).map(|()| subject.replace(old, new))
}

fn indent(budget: &Budget, args: &[Value]) -> Result<String> {
    let (count, subject) = counted(args)?;
    let pad = repeat(budget, count, " ")?;
    Ok(pad.clone() + &replace(budget, "\n", &format!("\n{pad}"), subject)?)
}

fn trunc(args: &[Value]) -> Result<Value> {
    let (count, subject) = counted(args)?;
    let length = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX).min(subject.len());
    let part = if count < 0 { subject.get(subject.len() - length..) } else { subject.get(..length) };
    part.map_or_else(|| fail("trunc would split a character"), |part| Ok(string(part)))
}

fn words(args: &[Value]) -> impl Iterator<Item = String> {
    args.iter().filter(|arg| **arg != Value::Nil).map(|arg| printed(arg).to_string())
}

fn joined(words: impl Iterator<Item = String>, separator: &str) -> Value {
    string(words.collect::<Vec<_>>().join(separator))
}

fn split<'a>(
    budget: &Budget,
    [separator, subject]: [&'a str; 2],
) -> Result<impl Iterator<Item = Value> + use<'a>> {
    budget.fits(subject.matches(separator).count(), size_of::<Value>() * 4)?;
    Ok(subject.split(separator).filter(move |part| !separator.is_empty() || !part.is_empty()).map(string))
}

fn quote(args: &[Value]) -> Result<Value> {
    let quoted = words(args).map(|word| gotmpl::execute(r#"{{printf "%q" .}}"#, &string(word)));
    Ok(joined(quoted.collect::<Result<Vec<_>>>()?.into_iter(), " "))
}

fn pattern(pattern: &str, subject: &str) -> Result<Regex> {
    if pattern.len().max(subject.len()) > MAX_PATTERN {
        return Err(exceeded());
    }
    // In Go, these classes contain only ASCII.
    let classes = [(r"\d", "[0-9]"), (r"\w", "[0-9A-Za-z_]"), (r"\s", r"[\t\n\f\r ]")];
    let parts = pattern
        .split(r"\\")
        .map(|part| classes.iter().fold(part.to_owned(), |part, (short, long)| part.replace(short, long)));
    let built = RegexBuilder::new(&parts.collect::<Vec<_>>().join(r"\\")).size_limit(MAX_PATTERN).build();
    built.or_else(|error| fail(error.to_string()))
}

fn regex_replace(budget: &Budget, args: &[Value]) -> Result<Value> {
    let [written, subject, new] = texts(args)?;
    budget.fits(subject.len() + 1, new.len())?;
    let pattern = pattern(written, subject)?;
    // The search for each match may read the whole text.
    if pattern.find_iter(subject).nth(MAX_SEARCHED / (subject.len() + 1)).is_some() {
        return Err(exceeded());
    }
    Ok(string(pattern.replace_all(subject, new)))
}

/// Go escapes these characters for HTML.
fn json(args: &[Value]) -> Result<Value> {
    let text = to_json(&exactly::<1>(args)?[0]).to_string();
    let escape = |text: String, it: char| text.replace(it, &format!("\\u{:04x}", u32::from(it)));
    Ok(string(['<', '>', '&', '\u{2028}', '\u{2029}'].into_iter().fold(text, escape)))
}

/// Unlike Go's `index`, it refuses a missing key: a misspelled resource would yield an empty image name.
fn index(args: &[Value]) -> Result<Value> {
    let Some((first, keys)) = args.split_first() else { return fail("index needs an argument") };
    keys.iter().try_fold(first.clone(), |of, key| match &of {
        Value::Map(_) => {
            entry(&of, key)?.cloned().ok_or_else(|| TemplateError::MissingKey { key: key.to_string() })
        }
        _ => of.index(key),
    })
}

fn divide(args: &[Value], operation: fn(i64, i64) -> Option<i64>) -> Result<Value> {
    let [a, b] = exactly(args)?;
    operation(integer(a), integer(b)).map_or_else(|| fail("division by zero"), |it| Ok(Value::Int(it)))
}

const FUNCTIONS: &[(&str, Function)] = &[
    ("index", index),
    ("parseRef", |args| {
        ImageReference::parse(texts::<1>(args)?[0]).map(|it| reference(&it)).or_else(|why| fail(why.0))
    }),
    ("toJSON", json),
    ("toJson", json),
    ("fail", |args| fail(texts::<1>(args)?[0])),
    ("default", |args| {
        Ok(args.get(1).filter(|it| it.is_truthy()).or(args.first()).cloned().unwrap_or(Value::Nil))
    }),
    ("empty", |args| exactly(args).map(|[it]| Value::Bool(!it.is_truthy()))),
    ("coalesce", |args| Ok(args.iter().find(|it| it.is_truthy()).cloned().unwrap_or(Value::Nil))),
    ("ternary", |args| match exactly(args)? {
        [yes, no, Value::Bool(test)] => Ok(if *test { yes } else { no }.clone()),
        _ => fail("ternary needs a bool as its last argument"),
    }),
    ("toString", |args| exactly(args).map(|[it]| string(printed(it).to_string()))),
    ("quote", quote),
    ("squote", |args| Ok(joined(words(args).map(|word| format!("'{word}'")), " "))),
    ("cat", |args| Ok(joined(words(args), " "))),
    ("upper", |args| texts(args).map(|[it]| string(it.to_uppercase()))),
    ("lower", |args| texts(args).map(|[it]| string(it.to_lowercase()))),
    ("trim", |args| texts(args).map(|[it]| string(it.trim()))),
    ("trimPrefix", |args| texts(args).map(|[part, it]| string(it.strip_prefix(part).unwrap_or(it)))),
    ("trimSuffix", |args| texts(args).map(|[part, it]| string(it.strip_suffix(part).unwrap_or(it)))),
    ("contains", |args| texts(args).map(|[part, it]| Value::Bool(it.contains(part)))),
    ("hasPrefix", |args| texts(args).map(|[part, it]| Value::Bool(it.starts_with(part)))),
    ("hasSuffix", |args| texts(args).map(|[part, it]| Value::Bool(it.ends_with(part)))),
    ("trunc", trunc),
    ("base", |args| {
        texts(args).map(|[it]| {
            string(it.rsplit('/').find(|part| !part.is_empty()).unwrap_or(if it.is_empty() {
                "."
            } else {
                "/"
            }))
        })
    }),
    ("b64enc", |args| texts(args).map(|[it]| string(STANDARD.encode(it)))),
    ("b64dec", |args| {
        let decoded =
            STANDARD.decode(texts::<1>(args)?[0]).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        decoded.map_or_else(|| fail("b64dec needs the Base64 of a text"), |it| Ok(string(it)))
    }),
    ("sha256sum", |args| {
        texts(args)
            .map(|[it]| string(oci_names::Digest::of(it.as_bytes()).as_str().trim_start_matches("sha256:")))
    }),
    ("regexMatch", |args| texts(args).and_then(|[re, it]| Ok(Value::Bool(pattern(re, it)?.is_match(it))))),
    ("regexFind", |args| {
        texts(args).and_then(|[re, it]| Ok(string(pattern(re, it)?.find(it).map_or("", |it| it.as_str()))))
    }),
    ("list", |args| Ok(Value::List(args.into()))),
    ("first", |args| Ok(list(&exactly::<1>(args)?[0])?.first().cloned().unwrap_or(Value::Nil))),
    ("last", |args| Ok(list(&exactly::<1>(args)?[0])?.last().cloned().unwrap_or(Value::Nil))),
    ("has", |args| exactly(args).and_then(|[item, items]| Ok(Value::Bool(list(items)?.contains(item))))),
    ("append", |args| {
        exactly(args)
            .and_then(|[items, item]| Ok(Value::List(list(items)?.iter().chain([item]).cloned().collect())))
    }),
    ("sortAlpha", |args| {
        let mut sorted: Vec<_> = words(list(&exactly::<1>(args)?[0])?).collect();
        sorted.sort();
        Ok(Value::List(sorted.into_iter().map(string).collect()))
    }),
    ("dict", |args| {
        Ok(map(args
            .chunks(2)
            .map(|pair| (pair[0].to_string(), pair.get(1).cloned().unwrap_or_else(|| string(""))))))
    }),
    ("get", |args| {
        exactly(args).and_then(|[of, key]| Ok(entry(of, key)?.cloned().unwrap_or_else(|| string(""))))
    }),
    ("hasKey", |args| exactly(args).and_then(|[of, key]| Ok(Value::Bool(entry(of, key)?.is_some())))),
    ("keys", |args| match exactly(args)? {
        [Value::Map(entries)] => Ok(Value::List(entries.keys().map(string).collect())),
        _ => fail("keys needs a map"),
    }),
    ("int", |args| exactly(args).map(|[it]| Value::Int(integer(it)))),
    ("add", |args| Ok(Value::Int(args.iter().map(integer).fold(0, i64::wrapping_add)))),
    ("mul", |args| Ok(Value::Int(args.iter().map(integer).fold(1, i64::wrapping_mul)))),
    ("sub", |args| exactly(args).map(|[a, b]| Value::Int(integer(a).wrapping_sub(integer(b))))),
    ("div", |args| divide(args, i64::checked_div)),
    ("mod", |args| divide(args, i64::checked_rem)),
];

const GROWING: &[(&str, Growing)] = &[
    ("fromJson", |budget, args| {
        let [json] = texts(args)?;
        budget.fits(most_nodes(json.as_bytes()), crate::NODE / 2)?;
        Ok(from_json(&serde_json::from_str(json).unwrap_or_default(), false))
    }),
    ("trimAll", |budget, args| {
        let [set, subject] = texts(args)?;
        budget.fits(set.len(), subject.len()).map(|()| string(subject.trim_matches(|c| set.contains(c))))
    }),
    ("replace", |budget, args| {
        texts(args).and_then(|[old, new, it]| replace(budget, old, new, it)).map(string)
    }),
    ("repeat", |budget, args| counted(args).and_then(|(count, it)| repeat(budget, count, it)).map(string)),
    ("indent", |budget, args| indent(budget, args).map(string)),
    ("nindent", |budget, args| indent(budget, args).map(|it| string(format!("\n{it}")))),
    ("splitList", |budget, args| Ok(Value::List(split(budget, texts(args)?)?.collect()))),
    ("split", |budget, args| Ok(map((0..).map(|n| format!("_{n}")).zip(split(budget, texts(args)?)?)))),
    ("join", |budget, args| {
        let [separator, items] = exactly(args)?;
        let (separator, items) = (text(separator)?, list(items)?);
        budget.fits(items.len(), separator.len()).map(|()| joined(words(items), separator))
    }),
    ("regexReplaceAll", regex_replace),
];

/// Returns the Secret for a host, a repository or an image. The longest path wins, and a bare host takes any path.
fn pull_secret_for(secrets: &BTreeMap<String, String>, args: &[Value]) -> Result<Value> {
    let written = printed(&exactly::<1>(args)?[0]);
    let written = text(&written)?;
    let written = written.split_once("://").map_or(written, |(_, rest)| rest).to_ascii_lowercase();
    let is_within = |outer: &str, inner: &str| {
        let ends = if outer.contains('/') { &['/', ':', '@'][..] } else { &['/'] };
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(ends))
    };
    let covering = secrets.iter().rev().find(|(address, _)| is_within(address, &written));
    let on_host =
        || secrets.iter().find(|(address, _)| !written.contains('/') && is_within(&written, address));
    Ok(string(covering.or_else(on_host).map_or("", |(_, secret)| secret)))
}

/// Returns the functions by name.
pub(super) fn all(budget: &Arc<Budget>, pull_secrets: &BTreeMap<String, String>) -> FuncMap {
    let mut all: FuncMap =
        FUNCTIONS.iter().map(|(name, function)| ((*name).to_owned(), Arc::new(*function) as _)).collect();
    for (name, function) in GROWING {
        let budget = budget.clone();
        all.insert((*name).to_owned(), Arc::new(move |args| function(&budget, args)));
    }
    let secrets = pull_secrets.clone();
    all.insert("pullSecretFor".to_owned(), Arc::new(move |args| pull_secret_for(&secrets, args)));
    all
}
