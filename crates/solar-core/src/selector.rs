//! Label selectors with the semantics of Kubernetes.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};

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
