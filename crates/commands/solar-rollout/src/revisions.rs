//! The revisions of a Release.

use kube::Client;
use serde::Serialize;
use solar_api::{ReleaseRevision, ReleaseRevisionSpec, RolloutStatus};
use solar_cluster::get_named;
use solar_core::naming::object::ObjectName;
use solar_core::rollout;

/// What a revision is to its rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Role {
    /// The last one whose rollout was complete.
    Stable,
    /// It reaches no further Target.
    Withdrawn,
    /// It is being rolled out.
    New,
    /// It was stable before the stable one.
    Previous,
    /// Any other one.
    Earlier,
}

impl Role {
    /// Returns the role of the revision `id`.
    pub fn of(state: &RolloutStatus, id: &str) -> Self {
        match id {
            _ if id == state.stable => Self::Stable,
            _ if rollout::withdrawal(state, id).is_some() => Self::Withdrawn,
            _ if id == state.revision => Self::New,
            _ if Some(id) == state.previous.as_deref() => Self::Previous,
            _ => Self::Earlier,
        }
    }
}

/// Returns the old and the new revision of a diff, or `None` if there is no old one.
pub fn compared<'a>(
    state: &'a RolloutStatus,
    from: Option<&'a str>,
    to: Option<&'a str>,
) -> Option<[&'a str; 2]> {
    let to = to.unwrap_or(&state.revision);
    let before = if to == state.stable { state.previous.as_deref() } else { Some(&*state.stable) };
    Some([from.or(before.filter(|id| !id.is_empty()))?, to])
}

/// Reads the revision `id` of `release`.
pub async fn stored(client: &Client, release: &ObjectName, id: &str) -> Result<ReleaseRevisionSpec, String> {
    let name = rollout::name(release, id);
    if !name.is_possible() || rollout::id_in(&name.name) != id {
        return Err(format!("no revision can be named `{id}`"));
    }
    let revision = get_named::<ReleaseRevision>(client, &name, "").await;
    Ok(revision.map_err(|why| format!("{why}; `rollout history` lists the revisions"))?.spec)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_diff_shows_the_open_change_or_else_the_last_one() {
        for (revision, previous, from, to, expected) in [
            ("new", Some("old"), None, None, Some(["stable", "new"])),
            ("stable", Some("old"), None, None, Some(["old", "stable"])),
            ("stable", None, None, None, None),
            ("new", None, Some("a"), None, Some(["a", "new"])),
            ("stable", None, Some("a"), Some("b"), Some(["a", "b"])),
        ] {
            let state =
                json!({ "phase": "Staged", "revision": revision, "stable": "stable", "previous": previous });
            assert_eq!(compared(&serde_json::from_value(state).unwrap(), from, to), expected);
        }
    }
}
