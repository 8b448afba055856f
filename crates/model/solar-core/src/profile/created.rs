//! The ReleaseBindings that an actor has created, and that the watch does not show yet.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::BindingStep;
use crate::naming::object::ObjectName;
use crate::time::moment::Moment;

/// When to check that the watch shows a written binding. After a restore of the API server, it never does.
pub const CHECK_AGAIN: Duration = Duration::from_secs(10);

/// The `resourceVersion` of each new binding, and when it was created. Without it, the slower the watch is, the more bindings
/// would be created twice.
#[derive(Debug, Default)]
pub struct CreatedBindings(BTreeMap<ObjectName, (u64, Moment)>);

impl CreatedBindings {
    /// Notes that `binding` was created in this `version`.
    pub fn note(&mut self, binding: ObjectName, version: &str, now: Moment) {
        self.0.extend(version.parse().ok().map(|version| (binding, (version, now))));
    }

    /// Forgets the bindings that the watch has passed. `shown` returns its version for a namespace, if that is known.
    pub fn catch_up(&mut self, shown: impl Fn(&Arc<str>) -> Option<u64>, now: Moment) {
        self.0.retain(|name, (version, at)| {
            now < *at + CHECK_AGAIN && shown(&name.namespace).is_some_and(|shown| shown < *version)
        });
    }

    /// Returns whether `step` would create one of them again.
    pub fn repeats(&self, step: &BindingStep) -> bool {
        matches!(step, BindingStep::Create { profile, name, .. } if self.0.contains_key(&profile.name.sibling(&**name)))
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

    use super::*;
    use crate::naming::object::Meta;

    #[test]
    fn a_missing_binding_is_created_again_unless_the_watch_has_yet_to_show_it() {
        let profile = Meta::of(&ObjectMeta { namespace: Some("fleet".into()), ..ObjectMeta::default() });
        for (shown, seconds, name, is_skipped) in [
            (Some(6), 9, "web", true),
            (Some(6), 10, "web", false),
            (Some(7), 0, "web", false),
            (None, 0, "web", false),
            (Some(6), 0, "shop", false),
        ] {
            let mut created = CreatedBindings::default();
            created.note(ObjectName::new("fleet", "web"), "7", Moment::START);
            created.catch_up(|_| shown, Moment::START + Duration::from_secs(seconds));
            let release = ObjectName::new("fleet", "web");
            let step = BindingStep::Create { profile: profile.clone(), name: name.into(), release };
            assert_eq!(created.repeats(&step), is_skipped, "{shown:?} {seconds} {name}");
        }
    }
}
