//! What an actor would do next, for the debug pages.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::Reconciler;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;

use super::app::App;

/// Actors that can say what they would do next.
pub trait Explain: Reconciler<App = App> {
    /// Returns the next steps for the object `name` as sentences, or `None` if it does not exist.
    ///
    /// The decisions are those of a reconcile. Only the actor's memory is missing, so a step may be listed whose effect
    /// the watch does not show yet.
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>>;
}

/// Describes the write of a status by the conditions that it changes.
pub fn status_change(stored: &[Condition], wanted: &[Condition]) -> String {
    let is_new = |wanted: &&Condition| {
        let stored = condition::find(stored, &wanted.type_);
        stored
            .is_none_or(|stored| !condition::same(std::slice::from_ref(stored), std::slice::from_ref(wanted)))
    };
    let changes = wanted.iter().filter(is_new).map(|condition| {
        let Condition { type_, status, reason, message, .. } = condition;
        let colon = if message.is_empty() { "" } else { ": " };
        format!("{type_}={status} ({reason}{colon}{message})")
    });
    let changes: Vec<_> = changes.collect();
    if changes.is_empty() {
        return "Write the status.".to_owned();
    }
    format!("Write the status: {}", changes.join("; "))
}
