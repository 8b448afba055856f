//! Marks the cause in a tree.

use solar_api::conditions::ready;
use solar_core::cache::Cache;
use solar_explain::{Cause, Explanation, Object, STATUS_NOT_WRITTEN};

use super::kinds::{DELETING, Finding, MISSING, State, UNUSABLE};
use super::tree::Node;

/// Returns the objects that can stand for `explanation` in a tree, the best one first.
pub(super) fn blamed(cache: &Cache, explanation: &Explanation) -> Vec<Object> {
    let last = explanation.object();
    let beyond = match &explanation.cause {
        Cause::Missing(object) => Some(object.clone()),
        Cause::Registry { name, .. } | Cause::Secret { registry: Some(name), .. } => {
            Some(Object::new("Registry", name))
        }
        Cause::NotGranted { .. } if last.kind == "Target" => {
            cache.targets.get(&last.name).map(|target| Object::new("Registry", &target.registry))
        }
        _ => None,
    };
    beyond.into_iter().chain(explanation.path.iter().rev().map(|step| step.object.clone())).collect()
}

/// Marks the object at the end of `way` as the cause, and lets it show `explanation`.
pub(super) fn mark(tree: &mut Node, way: &[usize], explanation: Option<Explanation>) {
    let pushes = ["Target", "RenderTask"].contains(&tree.kind);
    let mut parent = String::new();
    let mut node = tree;
    for at in way {
        parent = node.title();
        node = &mut node.children[*at];
    }
    node.is_cause = true;
    if let Some(missing) = node.findings.iter_mut().find(|it| it.reason == MISSING) {
        missing.message = match node.kind {
            // The source of a PackageRevision is immutable.
            "PackageRevision" => {
                format!(
                    "does not exist: create it, or delete {parent} and create it again with the right source"
                )
            }
            _ => format!("does not exist: create it, or correct the reference in {parent}"),
        };
    } else if let Some(explanation) = explanation.as_ref().filter(|it| it.is_broken())
        && node.worst().is_none_or(|own| own.message != explanation.message)
    {
        let mut finding = finding(explanation);
        if node.kind == "Registry" {
            // The Registry may not have been checked since.
            node.findings.retain(|own| own.type_ != ready::TYPE);
            if pushes && matches!(explanation.cause, Cause::Secret { .. }) {
                finding = Finding { type_: String::new(), reason: UNUSABLE.to_owned(), ..finding };
            }
        }
        if let Some(at) = node.findings.iter().position(|own| own.label() == finding.label()) {
            finding.since = node.findings.remove(at).since;
        }
        node.findings.insert(0, finding);
        node.state = State::Failed;
    }
    node.explanation = explanation.map(Box::new);
}

fn finding(explanation: &Explanation) -> Finding {
    match (&explanation.condition, &explanation.cause) {
        (Some(condition), _) => Finding::of(condition, State::Failed),
        (None, Cause::StatusNotWritten(_)) => {
            Finding::new(State::Failed, STATUS_NOT_WRITTEN, &*explanation.message)
        }
        (None, _) => Finding::new(State::Failed, DELETING, &*explanation.message),
    }
}
