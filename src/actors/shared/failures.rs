//! Log lines for objects that start to fail or recover: one for each change, none for retries.

use solar_core::naming::object::ObjectName;

/// Logs a change between two statuses of an object. `before` and `now` are the reasons of its failure, if any;
/// `message` is the text of the current status.
pub fn log_change(
    kind: &'static str,
    name: &ObjectName,
    before: Option<&str>,
    now: Option<&str>,
    message: &str,
) {
    match (before, now) {
        // A field named "message" would replace the text of the line in JSON.
        (_, Some(reason)) if before != now => {
            tracing::warn!(kind, %name, reason, cause = message, "an object is failing");
        }
        (Some(_), None) => {
            tracing::info!(kind, %name, "an object has recovered");
        }
        _ => {}
    }
}
