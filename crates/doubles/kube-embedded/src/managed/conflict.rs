//! Conflicts between an apply and other managers, in the words of kube-apiserver.

use serde_json::Value;

use super::{
    entries::{Entry, Operation},
    set::FieldSet,
};
use crate::status::ApiError;

/// Checks that no other manager owns a changed field. The error has one cause per manager and field.
pub(super) fn check(others: &[Entry], changed: &FieldSet) -> Result<(), ApiError> {
    let mut conflicts: Vec<_> =
        others.iter().map(|it| (describe(it), it.fields.shared_paths(changed))).collect();
    conflicts.retain(|(_, paths)| !paths.is_empty());
    conflicts.sort();
    let count: usize = conflicts.iter().map(|(_, paths)| paths.len()).sum();
    let summary = match conflicts.as_slice() {
        [] => return Ok(()),
        [(manager, paths)] if count == 1 => {
            format!("1 conflict: conflict with {manager}: {}", paths.concat())
        }
        many => {
            let lists = many
                .iter()
                .map(|(manager, paths)| format!("conflicts with {manager}:\n- {}", paths.join("\n- ")));
            format!("{count} conflicts: {}", lists.collect::<Vec<_>>().join("\n"))
        }
    };
    let mut error = ApiError::new(409, "Conflict", format!("Apply failed with {summary}"));
    for (manager, paths) in &conflicts {
        for path in paths {
            error = error.cause("FieldManagerConflict", path, format!("conflict with {manager}"));
        }
    }
    Err(error)
}

fn describe(entry: &Entry) -> String {
    let mut words = vec![Value::from(entry.manager.as_str()).to_string()];
    if !entry.subresource.is_empty() {
        words.push(format!("with subresource \"{}\"", entry.subresource));
    }
    if entry.operation == Operation::Update {
        words.push(format!("using {}", entry.api_version));
    }
    words.join(" ")
}
