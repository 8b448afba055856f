//! The schema of a Kptfile.

use std::collections::HashSet;

use crate::functions::value::{key_order, string};
use crate::yaml::{Node, Style};

/// The type of a value.
enum Type {
    Str,
    Integer,
    Anything,
    StrMap,
    List(&'static Type),
    Fields(&'static [(&'static str, Type)]),
}

use Type::{Anything, Fields, Integer, List, Str, StrMap};

const GIT: Type = Fields(&[("repo", Str), ("directory", Str), ("ref", Str), ("commit", Str)]);
const SELECTORS: Type = List(&Fields(&[
    ("apiVersion", Str),
    ("kind", Str),
    ("name", Str),
    ("namespace", Str),
    ("labels", StrMap),
    ("annotations", StrMap),
]));
const FUNCTIONS: Type = List(&Fields(&[
    ("image", Str),
    ("exec", Str),
    ("configPath", Str),
    ("configMap", StrMap),
    ("name", Str),
    ("tag", Str),
    ("selectors", SELECTORS),
    ("exclude", SELECTORS),
]));
const RESULTS: Type = List(&Fields(&[
    ("message", Str),
    ("severity", Str),
    ("resourceRef", Anything),
    ("field", Anything),
    ("file", Fields(&[("path", Str), ("index", Integer)])),
    ("tags", StrMap),
]));
const STEPS: Type = List(&Fields(&[
    ("name", Str),
    ("image", Str),
    ("exec", Str),
    ("executionError", Str),
    ("stderr", Str),
    ("exitCode", Integer),
    ("results", RESULTS),
    ("errorResults", RESULTS),
]));
const KPTFILE: Type = Fields(&[
    ("apiVersion", Str),
    ("kind", Str),
    ("metadata", Fields(&[("name", Str), ("namespace", Str), ("labels", StrMap), ("annotations", StrMap)])),
    ("upstream", Fields(&[("type", Str), ("git", GIT), ("updateStrategy", Str)])),
    (
        "upstreamLock",
        Fields(&[
            ("type", Str),
            ("git", GIT),
            ("generic", Fields(&[("storeID", Str), ("resourceID", Str), ("resourceVersion", Str)])),
        ]),
    ),
    (
        "info",
        Fields(&[
            ("site", Str),
            ("emails", List(&Str)),
            ("license", Str),
            ("licenseFile", Str),
            ("description", Str),
            ("keywords", List(&Str)),
            ("man", Str),
            ("readinessGates", List(&Fields(&[("conditionType", Str)]))),
        ]),
    ),
    ("pipeline", Fields(&[("mutators", FUNCTIONS), ("validators", FUNCTIONS)])),
    (
        "inventory",
        Fields(&[
            ("namespace", Str),
            ("name", Str),
            ("inventoryID", Str),
            ("labels", StrMap),
            ("annotations", StrMap),
        ]),
    ),
    (
        "status",
        Fields(&[
            (
                "conditions",
                List(&Fields(&[("type", Str), ("status", Str), ("reason", Str), ("message", Str)])),
            ),
            (
                "renderStatus",
                Fields(&[("mutationSteps", STEPS), ("validationSteps", STEPS), ("errorSummary", Str)]),
            ),
        ]),
    ),
]);

/// Rejects unknown fields, duplicate fields and values of the wrong type.
pub(super) fn check(kptfile: &Node) -> Result<(), String> {
    check_value(kptfile, &KPTFILE, "")
}

fn check_value(node: &Node, expected: &Type, path: &str) -> Result<(), String> {
    let wrong = |expected| {
        let field = if path.is_empty() { "the file" } else { path };
        Err(format!("line {}: `{field}` must be {expected}", node.line))
    };
    let below = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    if node.is_null() {
        return Ok(());
    }
    match expected {
        Anything => Ok(()),
        Str if node.is_scalar() => Ok(()),
        Str => wrong("a string"),
        Integer if node.tag == "!!int" => Ok(()),
        Integer => wrong("an integer"),
        List(item) if node.is_sequence() => (node.items().iter().enumerate())
            .try_for_each(|(index, value)| check_value(value, item, &format!("{path}[{index}]"))),
        List(_) => wrong("a list"),
        StrMap | Fields(_) if !node.is_mapping() => wrong("a mapping"),
        StrMap | Fields(_) => {
            let mut seen = HashSet::new();
            for (key, value) in node.pairs() {
                let field = below(&key.value);
                if !seen.insert(&*key.value) {
                    return Err(format!("line {}: duplicate field `{field}`", key.line));
                }
                let expected = match expected {
                    Fields(fields) => {
                        fields.iter().find(|(name, _)| *name == key.value).map(|(_, kind)| kind)
                    }
                    _ => Some(&Str),
                };
                match expected {
                    Some(expected) => check_value(value, expected, &field)?,
                    None => return Err(format!("line {}: unknown field `{field}`", key.line)),
                }
            }
            Ok(())
        }
    }
}

/// Quotes strings that look like another type, such as the commit `12345` or the label `on`.
pub(crate) fn set_types(kptfile: &mut Node) {
    fn set(node: &mut Node, expected: &Type) {
        match expected {
            Str if node.is_scalar() && !node.is_null() && node.style == Style::Plain => {
                (node.tag, node.explicit_tag) = ("!!str".into(), false);
                if string(&node.value).style == Style::DoubleQuoted {
                    node.style = Style::DoubleQuoted;
                }
            }
            List(item) => node.items_mut().iter_mut().for_each(|value| set(value, item)),
            StrMap => node.pairs_mut().for_each(|(_, value)| set(value, &Str)),
            Fields(fields) => {
                for (key, value) in node.pairs_mut() {
                    if let Some((_, expected)) = fields.iter().find(|(name, _)| *name == key.value) {
                        set(value, expected);
                    }
                }
            }
            _ => {}
        }
    }
    set(kptfile, &KPTFILE);
}

/// Removes empty strings, lists and maps. As in kpt, an empty `info` or `pipeline` is kept.
pub(crate) fn remove_empty(kptfile: &mut Node) {
    fn clean(node: &mut Node, expected: &Type) {
        match expected {
            List(item) => node.items_mut().iter_mut().for_each(|value| clean(value, item)),
            Fields(fields) => {
                let pairs = std::mem::take(&mut node.content);
                let mut pairs = pairs.into_iter();
                while let (Some(key), Some(mut value)) = (pairs.next(), pairs.next()) {
                    let expected = fields.iter().find(|(name, _)| *name == key.value).map(|(_, kind)| kind);
                    if let Some(expected) = expected {
                        clean(&mut value, expected);
                    }
                    let is_struct = matches!(expected, Some(Fields(_))) && key.value != "metadata";
                    if !value.is_null() && (is_struct || !value.value.is_empty() || !value.content.is_empty())
                    {
                        node.content.extend([key, value]);
                    }
                }
            }
            _ => {}
        }
    }
    clean(kptfile, &KPTFILE);
}

/// Formats a Kptfile like kpt: with the same order of fields and the same quotes.
pub(crate) fn set_style(kptfile: &mut Node) {
    fn set(node: &mut Node, expected: &Type) {
        let mut pairs: Vec<(Node, Node)> = match expected {
            Str if node.is_string() => {
                node.style = string(&node.value).style;
                return;
            }
            List(item) => {
                node.style = Style::Plain;
                node.items_mut().iter_mut().for_each(|value| set(value, item));
                return;
            }
            StrMap | Fields(_) => {
                let mut content = std::mem::take(&mut node.content).into_iter();
                std::iter::from_fn(|| Some((content.next()?, content.next()?))).collect()
            }
            _ => return,
        };
        if let Fields(fields) = expected {
            let rank = |key: &Node| fields.iter().position(|(name, _)| *name == key.value);
            pairs.sort_by_key(|(key, _)| rank(key));
            for (key, value) in &mut pairs {
                if let Some(at) = rank(key) {
                    set(value, &fields[at].1);
                }
            }
        } else {
            pairs.sort_by(|(left, _), (right, _)| key_order(&left.value, &right.value));
            for (_, value) in &mut pairs {
                set(value, &Str);
            }
        }
        node.style = Style::Plain;
        node.content = pairs.into_iter().flat_map(|(key, value)| [key, value]).collect();
    }
    set(kptfile, &KPTFILE);
}
