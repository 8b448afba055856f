//! Finds the new objects of a workload that its Target has already. Helm refuses them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::claims::{self, Claims};
use crate::neighbours::Neighbour;
use crate::objects::Role;
use crate::summary::{JobResult, LEFT_OUT, Part};
use crate::text::named;
use crate::{Job, ObjectChange, Resident, Setup, Side, Stay};

/// What decides the objects of a workload.
pub(crate) type Content = (*const Setup, Option<Arc<str>>);

pub(crate) fn content(side: &Side) -> Content {
    (Arc::as_ptr(&side.setup), side.own.clone())
}

/// The objects of all that has been rendered, or why they are not known.
pub(crate) type Rendered = BTreeMap<Content, Result<Claims, String>>;

/// What the neighbours have shown: at most one sentence of each kind for a Release and one other Release or Namespace.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared {
    pub errors: BTreeMap<(String, String), String>,
    pub doubts: BTreeMap<(String, String), String>,
}

/// What happens to a new object that a neighbour has, too.
#[derive(Debug, PartialEq, Eq)]
enum Clash {
    Harmless,
    /// Each of the two writes it again and again.
    Overwritten,
    /// Helm refuses it until the neighbour has deleted it, so it is gone for a while.
    DeletedFirst,
    /// The neighbour may delete it after it has been taken.
    DeletedLater,
    /// Helm refuses it, and the neighbour goes on using it.
    InUse,
    /// Helm refuses it, although the neighbour no longer needs it.
    LeftBehind,
}

/// `role` is that of the object for the neighbour, and `takes_ownership` the setting of the workload that gains it.
fn clash(neighbour: Stay, role: Role, takes_ownership: bool) -> Clash {
    let is_deleted = neighbour == Stay::IsReplaced && role != Role::Kept;
    match (neighbour, takes_ownership) {
        (_, false) if role == Role::Definition => Clash::LeftBehind,
        (_, true) if role == Role::Definition => Clash::Harmless,
        (Stay::Runs | Stay::Arrives, false) => Clash::InUse,
        (Stay::Runs | Stay::Arrives, true) => Clash::Overwritten,
        (_, false) if is_deleted => Clash::DeletedFirst,
        (_, true) if is_deleted => Clash::DeletedLater,
        (_, false) => Clash::LeftBehind,
        (_, true) => Clash::Harmless,
    }
}

/// The workload with the new objects, and one other on its Target.
struct Pair<'a> {
    job: &'a Job,
    own: &'a Setup,
    other: &'a Resident,
}

impl<'a> Pair<'a> {
    fn of(&Neighbour { job, resident: other, .. }: &Neighbour<'a>) -> Option<Self> {
        Some(Self { job, own: &job.new.as_ref()?.setup, other })
    }

    fn key(&self) -> (String, String) {
        (self.job.release.clone(), self.other.release.to_string())
    }

    fn subject(&self) -> String {
        format!("Release {} on {}", self.job.release, self.job.target)
    }
}

impl Shared {
    /// Compares the new `objects` with the `claims` of the neighbour, and marks the dangerous ones.
    fn find_owned(&mut self, pair: &Pair<'_>, objects: &mut [&mut ObjectChange], claims: &Claims) {
        let other = &pair.other.release;
        let (mut in_use, mut left_behind) = (Vec::new(), Vec::new());
        for object in objects {
            let Some(role) = claims.role_of(object, &pair.own.namespace) else { continue };
            match clash(pair.other.stay, role, pair.own.settings.helm.take_ownership) {
                // The neighbour never keeps the Kustomization, whose deletion follows the setting of its new owner.
                Clash::Harmless if object.is_encrypted && object.role != Role::Kept => {
                    object.danger = Some(format!(
                        "if Release {other} has it encrypted, too, it is deleted when the change of that Release arrives \
                         later: add Secret to spec.helm.keep here"
                    ));
                }
                Clash::Harmless => {}
                Clash::Overwritten => {
                    object.danger =
                        Some(format!("Release {other} has it, too, so the two would overwrite each other"));
                }
                Clash::DeletedFirst => {
                    object.danger = Some(format!(
                        "it moves here from Release {other}, which deletes it first: annotate it there with \
                         helm.sh/resource-policy: keep in an earlier commit, and set spec.helm.takeOwnership here"
                    ));
                }
                Clash::DeletedLater => {
                    object.danger = Some(format!(
                        "Release {other} deletes it if its own change arrives later: annotate it there with \
                         helm.sh/resource-policy: keep in an earlier commit"
                    ));
                }
                Clash::InUse => in_use.push(object.title()),
                Clash::LeftBehind => left_behind.push(object.title()),
            }
        }
        let (problem, remedy) = match (in_use.is_empty(), left_behind.is_empty()) {
            (false, _) => (format!("also has {}", named(&in_use)), "Use another name or namespace"),
            (_, false) => (format!("leaves {} behind", named(&left_behind)), "Set spec.helm.takeOwnership"),
            _ => return,
        };
        let error = format!(
            "{}: Release {other} {problem}, and Helm refuses a second owner. {remedy}",
            pair.subject()
        );
        self.errors.entry(pair.key()).or_insert(error);
    }

    /// A Namespace in which something runs exists, even if no workload has it: Flux has made it, or it was left behind.
    fn find_inhabited(&mut self, pair: &Pair<'_>, objects: &[&mut ObjectChange], claims: Option<&Claims>) {
        if pair.other.stay == Stay::Arrives || pair.own.settings.helm.take_ownership {
            return;
        }
        for object in objects.iter().filter(|it| it.group.is_empty() && it.kind == "Namespace") {
            let is_inhabited = pair.other.side.setup.namespace == object.name
                || claims.is_some_and(|it| it.has_objects_in(&object.name));
            // `find_owned` judges a Namespace that the neighbour has.
            if is_inhabited && claims.is_none_or(|it| it.role_of(object, "").is_none()) {
                let doubt = format!(
                    "{}: {} exists already, because Release {} runs in it. Helm refuses it, unless this workload has \
                     had it before. Set spec.helm.takeOwnership",
                    pair.subject(),
                    object.title(),
                    pair.other.release
                );
                self.doubts.entry((pair.job.release.clone(), object.title())).or_insert(doubt);
            }
        }
    }

    /// Flux makes the namespace of a workload before Helm looks at it, if it has labels or the workload comes first.
    fn find_made_by_flux(&mut self, pair: &Pair<'_>, objects: &[&mut ObjectChange]) {
        let (other, release) = (&pair.other.side.setup, &pair.other.release);
        let is_its_own = |it: &&&mut ObjectChange| {
            it.group.is_empty() && it.kind == "Namespace" && it.name == other.namespace
        };
        let Some(object) = objects.iter().find(is_its_own) else { return };
        if pair.other.stay != Stay::Arrives || pair.own.settings.helm.take_ownership {
            return;
        }
        let (key, subject, title) =
            ((pair.job.release.clone(), object.title()), pair.subject(), object.title());
        if !other.settings.helm.namespace_labels.is_empty() {
            let error = format!(
                "{subject}: Helm refuses {title}, because spec.helm.namespaceLabels of Release {release} makes it first. Put the \
                 labels into the Namespace instead"
            );
            self.errors.entry(key).or_insert(error);
        } else if !pair.own.is_one_owner_with(other)
            && other.settings.depends_on.iter().all(|it| it.name != pair.job.workload)
        {
            let doubt = format!(
                "{subject}: Helm refuses {title} if Release {release} arrives first, because Flux then makes it. Give that Release \
                 spec.dependsOn, or set spec.helm.takeOwnership"
            );
            self.doubts.entry(key).or_insert(doubt);
        }
    }

    fn compare(&mut self, objects: &mut [&mut ObjectChange], neighbour: &Neighbour<'_>, rendered: &Rendered) {
        let Some(pair) = Pair::of(neighbour) else { return };
        let claims = rendered.get(&content(&pair.other.side));
        self.find_inhabited(&pair, objects, claims.and_then(|it| it.as_ref().ok()));
        self.find_made_by_flux(&pair, objects);
        let (doubtful, why) = match claims {
            _ if pair.own.is_one_owner_with(&pair.other.side.setup) => return,
            Some(Ok(claims)) => return self.find_owned(&pair, objects, claims),
            // Otherwise one chart that needs `valuesFrom` would put a doubt on every new object of its Targets.
            Some(Err(why)) => {
                let namespaces = (&*pair.own.namespace, &*pair.other.side.setup.namespace);
                (objects.iter().find(|it| claims::is_within_reach(it, namespaces)), why.as_str())
            }
            None => (objects.first(), LEFT_OUT),
        };
        let Some(object) = doubtful else { return };
        let (subject, other, title) = (pair.subject(), &pair.other.release, object.title());
        let doubt = format!("{subject}: it is not known whether Release {other} also has {title}: {why}");
        self.doubts.entry(pair.key()).or_insert(doubt);
    }
}

/// Compares the new objects of the `parts` with those of their `neighbours`, and marks the dangerous ones.
pub(crate) fn compare(parts: &mut [Part<'_>], neighbours: &[Neighbour<'_>], rendered: &Rendered) -> Shared {
    let mut shared = Shared::default();
    for neighbour in neighbours {
        if let JobResult::Compared(comparison) = &mut parts[neighbour.part].finding {
            let mut objects: Vec<_> = comparison.objects.iter_mut().filter(|it| it.is_new_claim()).collect();
            shared.compare(&mut objects, neighbour, rendered);
        }
    }
    shared
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_only_changes_its_owner_safely_if_it_is_left_behind() {
        use Clash::{DeletedFirst, DeletedLater, Harmless, InUse, LeftBehind, Overwritten};
        for (neighbour, role, plainly, taking_ownership) in [
            (Stay::Runs, Role::Ordinary, InUse, Overwritten),
            (Stay::Runs, Role::Definition, LeftBehind, Harmless),
            (Stay::Arrives, Role::Kept, InUse, Overwritten),
            (Stay::IsReplaced, Role::Ordinary, DeletedFirst, DeletedLater),
            (Stay::IsReplaced, Role::Kept, LeftBehind, Harmless),
            (Stay::IsKept, Role::Ordinary, LeftBehind, Harmless),
        ] {
            let found = [false, true].map(|takes_ownership| clash(neighbour, role, takes_ownership));
            assert_eq!(found, [plainly, taking_ownership], "{neighbour:?} {role:?}");
        }
    }
}
