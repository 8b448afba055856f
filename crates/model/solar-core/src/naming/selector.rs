//! Label selectors with the semantics of Kubernetes.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};

use crate::naming::labels;

/// Why a selector is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    /// An expression without a key.
    #[error("matchExpressions[{position}] has no key")]
    NoKey {
        /// Position of the expression, from 0.
        position: usize,
    },
    /// An unknown operator.
    #[error(
        "matchExpressions[{position}] has the operator {operator:?}: use In, NotIn, Exists or DoesNotExist"
    )]
    Operator {
        /// Position of the expression, from 0.
        position: usize,
        /// The operator.
        operator: String,
    },
    /// `In` or `NotIn` without values.
    #[error("matchExpressions[{position}] has the operator {operator} and no values: add at least one")]
    NoValues {
        /// Position of the expression, from 0.
        position: usize,
        /// `In` or `NotIn`.
        operator: String,
    },
    /// `Exists` or `DoesNotExist` with values.
    #[error("matchExpressions[{position}] has the operator {operator} and values: remove the values")]
    Values {
        /// Position of the expression, from 0.
        position: usize,
        /// `Exists` or `DoesNotExist`.
        operator: String,
    },
}

/// Checks whether `selector` can be evaluated.
pub fn validate(selector: &LabelSelector) -> Result<(), SelectorError> {
    let mut expressions = selector.match_expressions.iter().flatten().enumerate();
    expressions.try_for_each(|(position, expression)| check(position, expression))
}

fn check(position: usize, expression: &LabelSelectorRequirement) -> Result<(), SelectorError> {
    if expression.key.is_empty() {
        return Err(SelectorError::NoKey { position });
    }
    let operator = expression.operator.clone();
    let has_values = expression.values.iter().flatten().next().is_some();
    match (expression.operator.as_str(), has_values) {
        ("In" | "NotIn", true) | ("Exists" | "DoesNotExist", false) => Ok(()),
        ("In" | "NotIn", false) => Err(SelectorError::NoValues { position, operator }),
        ("Exists" | "DoesNotExist", true) => Err(SelectorError::Values { position, operator }),
        _ => Err(SelectorError::Operator { position, operator }),
    }
}

/// Returns whether `selector` has no requirement.
pub fn is_empty(selector: &LabelSelector) -> bool {
    selector.match_labels.as_ref().is_none_or(BTreeMap::is_empty)
        && selector.match_expressions.as_ref().is_none_or(Vec::is_empty)
}

/// Returns whether `selector` matches `labels`. An empty selector matches everything.
pub fn matches(selector: &LabelSelector, labels: &BTreeMap<String, String>) -> Result<bool, SelectorError> {
    validate(selector)?;
    let labelled = selector.match_labels.iter().flatten().all(|(key, value)| labels.get(key) == Some(value));
    Ok(labelled && selector.match_expressions.iter().flatten().all(|expression| holds(expression, labels)))
}

fn holds(expression: &LabelSelectorRequirement, labels: &BTreeMap<String, String>) -> bool {
    let label = labels.get(&expression.key);
    let listed = || label.is_some_and(|label| expression.values.iter().flatten().any(|value| value == label));
    match expression.operator.as_str() {
        "In" => listed(),
        "NotIn" => !listed(),
        "Exists" => label.is_some(),
        _ => label.is_none(),
    }
}

/// Parses a selector as `kubectl -l` takes it, such as `ring in (a, b), region!=eu, !edge`. `<` and `>` are refused.
///
/// # Errors
/// Names the requirement that is not understood.
pub fn parse(text: &str) -> Result<LabelSelector, String> {
    if text.trim().is_empty() {
        return Ok(LabelSelector::default());
    }
    let mut is_in_set = false;
    let requirements = text.split(move |character| {
        is_in_set = character == '(' || is_in_set && character != ')';
        character == ',' && !is_in_set
    });
    let parsed = requirements.map(str::trim).map(|text| {
        requirement(text).ok_or_else(|| {
            format!("{text:?} is not KEY, !KEY, KEY=VALUE, KEY!=VALUE, KEY in (VALUES) or KEY notin (VALUES)")
        })
    });
    Ok(LabelSelector { match_expressions: Some(parsed.collect::<Result<_, _>>()?), match_labels: None })
}

fn requirement(text: &str) -> Option<LabelSelectorRequirement> {
    let (key, operator, values) = if let Some((start, set)) = text.split_once('(') {
        let (key, operator) = start.trim_end().split_once(char::is_whitespace)?;
        let operator = ["In", "NotIn"].into_iter().find(|it| it.to_lowercase() == operator.trim())?;
        (key, operator, set.strip_suffix(')')?.split(',').collect())
    } else if let Some((key, value)) = text.split_once("!=") {
        (key, "NotIn", vec![value])
    } else if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
        (key, "In", vec![value])
    } else if let Some(key) = text.strip_prefix('!') {
        (key, "DoesNotExist", Vec::new())
    } else {
        (text, "Exists", Vec::new())
    };
    let values: Vec<String> = values.into_iter().map(|value| value.trim().to_owned()).collect();
    let is_valid = labels::is_key(key.trim()) && values.iter().all(|value| labels::is_value(value));
    is_valid.then(|| LabelSelectorRequirement {
        key: key.trim().to_owned(),
        operator: operator.to_owned(),
        values: Some(values).filter(|values| !values.is_empty()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_is_read_as_kubectl_reads_it() {
        let labels =
            [("ring", "a"), ("x.io/empty", "")].map(|(key, value)| (key.to_owned(), value.to_owned()));
        for (text, expected) in [
            ("", Some(true)),
            ("ring=a", Some(true)),
            (" ring == a , !edge ", Some(true)),
            ("ring!=a", Some(false)),
            ("edge!=a", Some(true)),
            ("ring in (b, a),x.io/empty=", Some(true)),
            ("ring notin(a,b)", Some(false)),
            ("ring,edge", Some(false)),
            ("ring=a,", None),
            ("ring: a", None),
            ("ring=a b", None),
            ("ring in a", None),
            ("ring in (a", None),
            ("ring IN (a)", None),
            ("=a", None),
            ("!ring=a", None),
            ("count>1", None),
        ] {
            let found = parse(text).ok().map(|it| matches(&it, &labels.clone().into()).unwrap());
            assert_eq!(found, expected, "{text}");
        }
    }
}
