//! Lists what the user does between the two scripts: the edit in git, and what no script can do or see.

use std::collections::{BTreeMap, BTreeSet};

use crate::Options;
use crate::application::{Application, Kind};
use crate::checkout::normalize;
use crate::family::{going_children, is_edited};
use crate::input::{Cluster, Object};
use crate::json::{is_set, text};
use crate::leftover::Action;
use crate::order::Waiter;
use crate::output::one_line;
use crate::protection;
use crate::steps::{Move, runs_by_itself};

/// The kinds of lines, in their order. A text names the object that is edited.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    RemoveFromParent(String),
    RemoveFromPipeline,
    RemoveFromWaiter(String),
    Relocate(String),
    Protect,
    ApplySet,
    Sync,
    AwaitSource,
}

/// Returns the lines of the list. Objects with the same task on the same clusters share one.
pub(crate) fn list(
    Move { all, above, staying, sources, waiters, .. }: &Move<'_>,
    options: &Options,
) -> String {
    // The clusters and the files, by task and object.
    let mut found = BTreeMap::<_, (BTreeSet<_>, BTreeSet<_>)>::new();
    let mut add = |task: Task, object: &Object, home: &Cluster, parent: Option<&Application<'_>>| {
        let (clusters, files) = found.entry((task, object.key().map(str::to_owned))).or_default();
        clusters.insert(home.name.clone());
        files.extend(parent.iter().flat_map(|it| it.files_of(object)).map(|it| options.show(it)));
    };
    for (at, parent) in above.iter().map(|it| (*it, &all[*it])).filter(|it| is_edited(it.1)) {
        let task = Task::RemoveFromParent(place(parent, options));
        for child in going_children(all, at) {
            add(task.clone(), all[child].object, parent.home, Some(parent));
        }
    }
    for root in all.iter().filter(|it| it.fate.goes() && it.parents.is_empty()) {
        add(Task::RemoveFromPipeline, root.object, root.home, None);
    }
    for source in *sources {
        let parent = source.parent.map(|it| &all[it]);
        let task = match (parent, source.action) {
            (None, _) => Task::RemoveFromPipeline,
            (Some(it), Action::Remove) => Task::RemoveFromParent(place(it, options)),
            (Some(it), Action::Relocate) => Task::Relocate(place(it, options)),
        };
        add(task, source.object, source.home, parent);
    }
    for parent in staying.iter().map(|it| &all[*it]) {
        let afterwards = match parent.kind {
            Kind::ApplicationSet => Some(Task::ApplySet),
            _ if !runs_by_itself(parent) => Some(Task::Sync),
            _ => parent.fetched.is_none().then_some(Task::AwaitSource),
        };
        for task in protection::needs_edit(parent).then_some(Task::Protect).into_iter().chain(afterwards) {
            add(task, parent.object, parent.home, None);
        }
    }
    for Waiter { at, field, going } in *waiters {
        let task = Task::RemoveFromWaiter(format!("{field} of {}", all[*at].object.title()));
        for other in going {
            add(task.clone(), all[*other].object, all[*at].home, None);
        }
    }
    let mut lines = BTreeMap::<_, (Vec<_>, BTreeSet<_>)>::new();
    for ((task, [kind, namespace, name]), (clusters, files)) in found {
        let line = lines.entry((task, clusters)).or_default();
        line.0.push(format!("{kind} {namespace}/{name}"));
        line.1.extend(files);
    }
    let mut text = String::new();
    for ((task, clusters), (objects, files)) in lines {
        let [clusters, files] = [clusters, files].map(|it| Vec::from_iter(it).join(", "));
        let hint = if files.is_empty() { "" } else { ". Look in " };
        text += &item(&format!("{} {} ({clusters}){hint}{files}", task.words(), objects.join(", ")));
    }
    text
}

/// Returns a line of a list.
pub(crate) fn item(text: &str) -> String {
    format!("  - {}\n", one_line(text))
}

/// Returns `parent` with its folder, as seen from the working directory, or else within its source.
fn place(parent: &Application<'_>, options: &Options) -> String {
    let (spec, title) = (&parent.object.spec, parent.object.title());
    let path = [&spec["path"], &spec["source"]["path"]].into_iter().find(|it| is_set(it)).map(text);
    match (path, &parent.fetched) {
        (None, _) => title,
        (Some(path), None) => format!("{title} in {path} of its source"),
        (Some(path), Some(it)) => {
            let folder = normalize(&it.root.join(path.trim_start_matches('/')));
            format!("{title} in {}", options.show(&folder))
        }
    }
}

impl Task {
    fn words(&self) -> String {
        match self {
            Self::RemoveFromParent(it) | Self::RemoveFromWaiter(it) => format!("From {it}, remove"),
            Self::Relocate(it) => format!("Others still need these. From {it}, move to a parent that stays:"),
            Self::RemoveFromPipeline => "From any script or pipeline that applies it, remove".into(),
            Self::Protect => {
                "Add Prune=false to each Namespace, CRD and volume that has sync-options of its own, in"
                    .into()
            }
            Self::ApplySet => "After the push, unless a parent does so, apply the edited".into(),
            Self::Sync => "After the push, let each parent that did not run by itself apply it once:".into(),
            Self::AwaitSource => "Wait until your edit has reached the source of".into(),
        }
    }
}
