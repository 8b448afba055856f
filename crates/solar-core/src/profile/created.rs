//! The ReleaseBindings that an actor has created, and that the watch does not show yet.

use std::collections::BTreeMap;
use std::time::Duration;

use super::BindingStep;
use crate::moment::Moment;

/// When to check that the watch shows a written binding. It may be deleted before that, and then no event follows.
pub const CHECK_AGAIN: Duration = Duration::from_secs(10);

/// When each binding was created, by the uid of its Profile and its name. Without it, the slower the watch is, the more
/// bindings would be created twice.
#[derive(Debug, Default)]
pub struct CreatedBindings(BTreeMap<(Box<str>, String), Moment>);

impl CreatedBindings {
    /// Removes the `steps` that were taken a moment ago, and forgets all other bindings.
    pub fn skip(&mut self, steps: &mut Vec<BindingStep>, now: Moment) {
        let mut earlier = std::mem::take(&mut self.0);
        steps.retain(|step| {
            let taken = key(step).and_then(|key| earlier.remove_entry(&key));
            let Some((key, at)) = taken.filter(|(_, at)| now < *at + CHECK_AGAIN) else { return true };
            self.0.insert(key, at);
            false
        });
    }

    /// Notes that `step` has succeeded.
    pub fn note(&mut self, step: &BindingStep, now: Moment) {
        self.0.extend(key(step).map(|key| (key, now)));
    }

    /// Returns whether the watch has shown all of them.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn key(step: &BindingStep) -> Option<(Box<str>, String)> {
    let BindingStep::Create { profile, name, .. } = step else { return None };
    Some((profile.uid.clone(), name.clone()))
}

#[cfg(test)]
mod tests {
    use kube::api::ObjectMeta;

    use super::*;
    use crate::object::{Meta, ObjectName};

    fn create(uid: &str, name: &str) -> BindingStep {
        let profile = Meta::of(&ObjectMeta { uid: Some(uid.into()), ..ObjectMeta::default() });
        BindingStep::Create { profile, name: name.into(), release: ObjectName::new("fleet", "web") }
    }

    #[test]
    fn a_binding_is_only_created_again_after_the_watch_has_shown_it_or_after_a_while() {
        for (was_shown, seconds, (uid, name), is_taken) in [
            (false, 9, ("1", "web"), false),
            (false, 10, ("1", "web"), true),
            (true, 0, ("1", "web"), true),
            (false, 0, ("2", "web"), true),
            (false, 0, ("1", "shop"), true),
        ] {
            let mut created = CreatedBindings::default();
            created.note(&create("1", "web"), Moment::START);
            created.skip(&mut Vec::from_iter((!was_shown).then(|| create("1", "web"))), Moment::START);
            let mut steps = vec![create(uid, name)];
            created.skip(&mut steps, Moment::START + Duration::from_secs(seconds));
            assert_eq!(
                (steps.len() == 1, created.is_empty()),
                (is_taken, is_taken),
                "{seconds} {uid} {name}"
            );
        }
    }
}
