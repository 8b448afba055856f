//! Checks the values templates of components.
//!
//! Flux reads them like Helm: with a YAML 1.1 parser, as a mapping whose keys become JSON keys.

use std::collections::BTreeSet;
use std::fmt;

use granit_parser::{Event, Parser, ScalarStyle, StructureStyle};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_saphyr::options::DuplicateKeyPolicy;

use crate::error::RenderError;

/// Maximum nesting depth. Kubernetes reads no deeper JSON.
const MAX_DEPTH: usize = 256;
const SEVERAL_DOCUMENTS: &str =
    "it has several YAML documents: remove each line `---` after the first values";

/// Checks that Helm can read `text` as values. Errors contain the parser's message, but not the text.
pub(crate) fn check(resource: &str, text: &str) -> Result<(), RenderError> {
    check_values(text).map_err(|problem| {
        RenderError(format!(
            "helm.valuesTemplate of the resource {resource:?} cannot be read by Helm: {problem}; correct it in \
             spec.resources of the ComponentVersion"
        ))
    })
}

/// Returns why Helm cannot read `text` as values, if it cannot.
pub fn check_values(text: &str) -> Result<(), String> {
    if let Some(problem) = unread_by_helm(text).or_else(|| tab_in_front(text)) {
        return Err(problem);
    }
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! { max_depth: MAX_DEPTH },
        // Helm uses the last duplicate.
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        with_snippet: false,
    };
    serde_saphyr::from_str_with_options::<Values>(text, options).map(drop).map_err(|error| {
        let problem = error.to_string();
        // The parser's advice is for programmers.
        if problem.contains("multiple YAML documents") { SEVERAL_DOCUMENTS.to_owned() } else { problem }
    })
}

/// Returns the error for input that is valid YAML 1.2 but that Helm's parser rejects.
fn unread_by_helm(text: &str) -> Option<String> {
    for (number, line) in text.lines().enumerate() {
        let content = line.trim_start_matches('\u{feff}');
        let problem = if content.starts_with("%YAML") && content.split_whitespace().nth(1) != Some("1.1") {
            "a %YAML directive with a version other than 1.1"
        } else if content.trim().is_empty() || content.starts_with(['#', '%']) {
            continue;
        } else {
            return None;
        };
        return Some(format!("line {}: {problem}", number + 1));
    }
    None
}

/// Returns the error for a line that begins with a tab. Helm's parser rejects those, even if they are blank or a comment,
/// except inside quotes, brackets and braces.
fn tab_in_front(text: &str) -> Option<String> {
    let numbered = (1..).zip(text.lines());
    let mut lines: BTreeSet<usize> =
        numbered.filter(|(_, line)| line.starts_with('\t')).map(|(number, _)| number).collect();
    if lines.is_empty() {
        return None;
    }
    let mut allow = |from: usize, to: usize| lines.retain(|line| !(from + 1..=to).contains(line));
    let mut open = Vec::new();
    for next in Parser::new_from_str(text) {
        // The deserializer reports syntax errors.
        let Ok((event, span)) = next else { break };
        match event {
            Event::Scalar(_, ScalarStyle::SingleQuoted | ScalarStyle::DoubleQuoted, ..) => {
                allow(span.start.line(), span.end.line());
            }
            Event::SequenceStart(style, ..) | Event::MappingStart(style, ..) => {
                open.push((style == StructureStyle::Flow).then_some(span.start.line()));
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(from) = open.pop().flatten() {
                    allow(from, span.end.line());
                }
            }
            _ => {}
        }
    }
    lines.first().map(|line| format!("line {line}: a tab at the beginning"))
}

/// A mapping, or null.
struct Values;

/// Any value.
struct Node;

/// A key that JSON supports: a string, a number or a boolean.
struct Key;

impl<'de> Deserialize<'de> for Values {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Reader { only_mapping: true }).map(|()| Self)
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Reader { only_mapping: false }).map(|()| Self)
    }
}

struct Reader {
    only_mapping: bool,
}

impl Reader {
    fn scalar<E: Error>(&self) -> Result<(), E> {
        if self.only_mapping { Err(E::custom("values must be a mapping")) } else { Ok(()) }
    }
}

impl<'de> Visitor<'de> for Reader {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_entry::<Key, Node>()?.is_some() {}
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.scalar()?;
        while items.next_element::<Node>()?.is_some() {}
        Ok(())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_none<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<(), E> {
        self.scalar()
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<(), E> {
        self.scalar()
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<(), E> {
        self.scalar()
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<(), E> {
        self.scalar()
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<(), E> {
        self.scalar()
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct KeyReader;
        impl Visitor<'_> for KeyReader {
            type Value = Key;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a key that is a string, a number or a boolean")
            }
            fn visit_bool<E: Error>(self, _: bool) -> Result<Key, E> {
                Ok(Key)
            }
            fn visit_i64<E: Error>(self, _: i64) -> Result<Key, E> {
                Ok(Key)
            }
            fn visit_u64<E: Error>(self, _: u64) -> Result<Key, E> {
                Ok(Key)
            }
            fn visit_f64<E: Error>(self, _: f64) -> Result<Key, E> {
                Ok(Key)
            }
            fn visit_str<E: Error>(self, _: &str) -> Result<Key, E> {
                Ok(Key)
            }
        }
        deserializer.deserialize_any(KeyReader)
    }
}
