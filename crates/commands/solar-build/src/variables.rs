//! Finds the variables that would not be replaced as Flux replaces them.

use std::collections::BTreeSet;

use serde_json::Value;
use solar_render::folder::is_substitution_disabled;

const ADVICE: &str = "set spec.chart.variableSyntax to Flux, or to Plain if that is intended";
/// How the names of common fields end that take no text.
const NUMBERS: [&str; 12] = [
    "replicas",
    "instances",
    "port",
    "seconds",
    "count",
    "threshold",
    "limit",
    "weight",
    "number",
    "runasuser",
    "enabled",
    "suspend",
];

/// The value of `spec.chart.variableSyntax`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Syntax {
    /// Like [`Self::Plain`], with warnings.
    Unset,
    Plain,
    Flux,
}

impl Syntax {
    pub fn of(field: &Value) -> Result<Self, String> {
        match field.as_str() {
            None if field.is_null() => Ok(Self::Unset),
            Some("Plain") => Ok(Self::Plain),
            Some("Flux") => Ok(Self::Flux),
            _ => Err("spec.chart.variableSyntax must be Plain or Flux".to_owned()),
        }
    }
}

/// The variables of a Release.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Variables {
    pub syntax: Syntax,
    /// Those that it sets for at least some clusters.
    pub listed: BTreeSet<String>,
}

/// One `${` in a string.
struct Use<'a> {
    name: &'a str,
    /// The text after the name.
    rest: &'a str,
    is_escaped: bool,
}

impl Use<'_> {
    fn has_default(&self) -> bool {
        [":=", ":-", "="].iter().any(|it| self.rest.starts_with(it))
    }
}

fn uses(text: &str) -> impl Iterator<Item = Use<'_>> {
    text.match_indices("${").filter_map(|(at, _)| {
        let inner = &text[at + 2..];
        let (name, rest) = inner.split_at(inner.find(|it: char| !it.is_alphanumeric() && it != '_')?);
        Some(Use { name, rest, is_escaped: text[..at].ends_with('$') })
    })
}

/// Adds the keys and strings with `${`, each with whether its field probably takes a number or a boolean.
fn collect<'a>(value: &'a Value, field: Option<&str>, found: &mut Vec<(&'a str, bool)>) {
    match value {
        Value::String(text) if text.contains("${") => {
            let field = field.unwrap_or_default().to_ascii_lowercase();
            found.push((text, NUMBERS.iter().any(|it| field.ends_with(it))));
        }
        Value::Array(items) => items.iter().for_each(|it| collect(it, field, found)),
        Value::Object(fields) => {
            let has_types = field.is_some_and(|it| !["metadata", "data", "stringData"].contains(&it));
            for (key, value) in fields {
                found.extend(key.contains("${").then_some((key.as_str(), false)));
                collect(value, has_types.then_some(key), found);
            }
        }
        _ => {}
    }
}

impl Variables {
    /// Returns what may be a mistake in `object`, as a predicate.
    pub fn doubt(&self, object: &Value) -> Option<String> {
        let mut strings = Vec::new();
        collect(object, Some(""), &mut strings);
        let listed = strings.iter().flat_map(|(text, _)| uses(text)).find(|it| self.listed.contains(it.name));
        let is_disabled = is_substitution_disabled(&object["metadata"]);
        if object["kind"] == "CustomResourceDefinition" {
            let name = listed.filter(|_| !is_disabled && self.syntax != Syntax::Plain)?.name;
            return Some(format!("uses {name}, but variables are never replaced in CRDs"));
        }
        let doubt = match self.syntax {
            Syntax::Plain | Syntax::Flux => return None,
            Syntax::Unset if is_disabled => {
                format!("turns Flux's substitution off, but ${{{}}} is replaced", listed?.name)
            }
            Syntax::Unset => {
                strings.iter().find_map(|(text, is_number)| self.form_of_flux(text, *is_number))?
            }
        };
        Some(format!("{doubt}: {ADVICE}"))
    }

    fn form_of_flux(&self, text: &str, is_number: bool) -> Option<String> {
        // Without any variable, this is more likely a script than a folder from Flux.
        if self.listed.is_empty() && text.contains(char::is_whitespace) && !text.contains("$${") {
            return None;
        }
        uses(text).find_map(|it| {
            let (name, is_listed) = (it.name, self.listed.contains(it.name));
            if it.is_escaped {
                Some("has the escape `$${`, which keeps its first `$`".to_owned())
            } else if it.has_default() || is_listed && it.rest.starts_with([':', '/', '#', '%', '^', ',']) {
                Some(format!("uses {name} with a default or a function, but only ${{{name}}} is replaced"))
            } else {
                (is_number && text == format!("${{{name}}}"))
                    .then(|| format!("seems to use {name} as a number or a boolean, but it stays text"))
            }
        })
    }

    /// Like [`Self::doubt`], for one of `spec.helm.patches`.
    pub fn doubt_in_patch(&self, patch: &str) -> Option<String> {
        let is_meant = |it: &Use<'_>| self.listed.contains(it.name) || it.has_default() || it.is_escaped;
        let name = uses(patch).find(is_meant).filter(|_| self.syntax == Syntax::Unset)?.name;
        Some(format!("uses {name}, which is not replaced in a patch: {ADVICE}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_form_of_flux_gets_a_warning_until_the_release_names_its_syntax() {
        let off = json!({ "labels": { "kustomize.toolkit.fluxcd.io/substitute": "disabled" } });
        for (listed, object, expected) in [
            ("A", json!({ "a": "${A} ${HOME} $$", "data": { "port": "${A}" } }), ""),
            ("A", json!({ "a": ["x ${B:-b}"] }), "uses B with a default"),
            ("A", json!({ "${A/a/b}": 1 }), "uses A with a default or a function"),
            ("A", json!({ "a": "cd $${HOME}" }), "has the escape"),
            ("A", json!({ "spec": { "minReplicas": "${A}" } }), "as a number"),
            ("A", json!({ "metadata": off, "a": "${A}" }), "substitution off"),
            ("A", json!({ "metadata": off, "a": "${B:=b}" }), ""),
            ("A", json!({ "kind": "CustomResourceDefinition", "a": "${A}" }), "never replaced in CRDs"),
            ("", json!({ "a": "${B:=b}" }), "uses B with a default"),
            ("", json!({ "a": "cd $${HOME}" }), "has the escape"),
            ("", json!({ "a": "echo ${B:-b}" }), ""),
        ] {
            let doubt = |syntax| {
                Variables { syntax, listed: listed.split_whitespace().map(str::to_owned).collect() }
                    .doubt(&object)
            };
            let said = doubt(Syntax::Unset).unwrap_or_default();
            assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{object}: {said}");
            assert_eq!(doubt(Syntax::Plain), None);
            assert_eq!(doubt(Syntax::Flux).is_some(), expected.contains("CRD"), "{object}");
        }
    }
}
