//! Lists what the user does between the two scripts: the edit in git, and what no script can do or see.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::Options;
use crate::application::{Application, Kind};
use crate::checkout::{normalize, relative};
use crate::family::going_children;
use crate::json::{is_set, text};
use crate::order::Waiter;
use crate::output::one_line;
use crate::protection;
use crate::steps::{Move, runs_by_itself};

/// The most lines of a list in the report.
pub(crate) const LINES: usize = 18;
/// The most characters of the names in one line of a summary.
const NAMES: usize = 130;

/// The kinds of lines, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    RemoveFromParent,
    RemoveFromPipeline,
    RemoveFromWaiter,
    Protect,
    ApplySet,
    Sync,
    AwaitSource,
}

/// The kind, the namespace and the name of an object.
type Name<'a> = [&'a str; 3];

/// The clusters for each task, the object that it edits, the folder of that object, and the object that it is about.
pub(crate) struct Edit<'a>(BTreeMap<(Task, String, String, Name<'a>), BTreeSet<&'a str>>);

/// What a line of the list says about a task.
#[derive(Default)]
struct Line<'a> {
    folders: BTreeSet<&'a str>,
    objects: BTreeSet<Name<'a>>,
    clusters: BTreeSet<&'a str>,
}

impl<'a> Edit<'a> {
    pub fn of(Move { all, going, staying, waiters, .. }: &Move<'a>, options: &Options) -> Self {
        let mut found = BTreeMap::<_, BTreeSet<&str>>::new();
        let mut add =
            |task: Task, edited: &str, folder: &str, it: &Application<'a>, place: &Application<'a>| {
                let name = [&*it.object.kind, &*it.object.namespace, &*it.object.name];
                found
                    .entry((task, edited.to_owned(), folder.to_owned(), name))
                    .or_default()
                    .insert(&place.home.name);
            };
        for (at, parent) in staying.iter().map(|it| (*it, &all[*it])) {
            let (title, folder) = (parent.object.title(), folder(parent, options));
            for child in going_children(all, at) {
                add(Task::RemoveFromParent, &title, &folder, &all[child], parent);
            }
            let afterwards = match parent.kind {
                Kind::ApplicationSet => Some(Task::ApplySet),
                _ if !runs_by_itself(parent) => Some(Task::Sync),
                _ => parent.fetched.is_none().then_some(Task::AwaitSource),
            };
            for task in protection::needs_edit(parent).then_some(Task::Protect).into_iter().chain(afterwards)
            {
                add(task, "", "", parent, parent);
            }
        }
        for root in going.iter().map(|it| &all[*it]).filter(|it| it.parents.is_empty()) {
            add(Task::RemoveFromPipeline, "", "", root, root);
        }
        for Waiter { at, field, going } in *waiters {
            let edited = format!("{field} of {}", all[*at].object.title());
            for other in going {
                add(Task::RemoveFromWaiter, &edited, "", &all[*other], &all[*at]);
            }
        }
        Self(found)
    }

    /// Returns the exact list.
    pub fn whole(&self) -> String {
        let mut lines = BTreeMap::<_, Line<'_>>::new();
        for ((task, edited, folder, name), clusters) in &self.0 {
            lines.entry((*task, edited, folder, clusters)).or_default().add(folder, *name, clusters);
        }
        lines.iter().map(|((task, edited, ..), line)| line.print(*task, edited, usize::MAX)).collect()
    }

    /// Returns about [`LINES`] lines for all clusters together. They show each kind of task, and the largest ones.
    pub fn summary(&self) -> String {
        let mut merged = BTreeMap::<_, Line<'_>>::new();
        for ((task, edited, folder, name), clusters) in &self.0 {
            merged.entry((*task, edited)).or_default().add(folder, *name, clusters);
        }
        let mut lines: Vec<_> = merged.iter().collect();
        lines.sort_by_key(|it| Reverse(it.1.objects.len()));
        let mut tasks = BTreeSet::new();
        let (mut ranked, others): (Vec<_>, Vec<_>) = lines.into_iter().partition(|it| tasks.insert(it.0.0));
        ranked.extend(others);
        let mut texts: Vec<_> =
            ranked.iter().map(|((task, edited), it)| (*task, it.print(*task, edited, NAMES))).collect();
        texts.truncate(fitting(texts.iter().map(|it| &it.1)).max(tasks.len()));
        texts.sort_by_key(|it| it.0);
        let rest = merged.len() - texts.len();
        texts
            .into_iter()
            .map(|it| it.1)
            .chain((rest > 0).then(|| item(&format!("Smaller edits in further objects: {rest}"))))
            .collect()
    }
}

/// Returns a line of a list.
pub(crate) fn item(text: &str) -> String {
    format!("  - {}\n", one_line(text))
}

/// Returns about how many lines `text` has once the report has wrapped it.
pub(crate) fn height(text: &str) -> usize {
    text.lines().map(|it| it.len().div_ceil(NAMES)).sum()
}

/// Returns how many of the first `items` fit into [`LINES`], beside a line that counts the others.
pub(crate) fn fitting<'a>(items: impl IntoIterator<Item = &'a String>) -> usize {
    let mut lines = 0;
    let fits = |it: &&String| {
        lines += height(it);
        lines < LINES
    };
    items.into_iter().take_while(fits).count()
}

/// Returns the folder of `parent` as seen from the working directory, or else within its source.
fn folder(parent: &Application<'_>, options: &Options) -> String {
    let spec = &parent.object.spec;
    let Some(path) = [&spec["path"], &spec["source"]["path"]].into_iter().find(|it| is_set(it)).map(text)
    else {
        return String::new();
    };
    match &parent.fetched {
        Some(it) => relative(&options.directory, &normalize(&it.root.join(path.trim_start_matches('/')))),
        None => format!("{path} of its source"),
    }
}

impl<'a> Line<'a> {
    fn add(&mut self, folder: &'a str, name: Name<'a>, clusters: &BTreeSet<&'a str>) {
        self.folders.extend(Some(folder).filter(|it| !it.is_empty()));
        self.objects.insert(name);
        self.clusters.extend(clusters);
    }

    /// `room` limits the characters of the objects, and half of it those of the folders and of the clusters.
    fn print(&self, task: Task, edited: &str, room: usize) -> String {
        let list = |names: &BTreeSet<&str>, plural: &str| {
            let all = names.iter().copied().collect::<Vec<_>>().join(", ");
            if names.len() == 1 || all.len() <= room / 2 { all } else { format!("{} {plural}", names.len()) }
        };
        let words = match task {
            Task::RemoveFromParent | Task::RemoveFromWaiter if self.folders.is_empty() => {
                &format!("From {edited}, remove")
            }
            Task::RemoveFromParent | Task::RemoveFromWaiter => {
                &format!("From {edited} in {}, remove", list(&self.folders, "folders"))
            }
            Task::RemoveFromPipeline => "From any script or pipeline that applies it, remove",
            Task::Protect => {
                "Add Prune=false to each Namespace, CRD and volume that has sync-options of its own, in"
            }
            Task::ApplySet => "After the push, unless a parent does so, apply the edited",
            Task::Sync => "After the push, let each parent that did not run by itself apply it once:",
            Task::AwaitSource => "Wait until your edit has reached the source of",
        };
        item(&format!("{words} {} ({})", self.objects(room), list(&self.clusters, "clusters")))
    }

    /// Names a kind and a namespace once for all their objects.
    fn objects(&self, room: usize) -> String {
        let (mut groups, mut length, mut shown) = (BTreeMap::<_, Vec<_>>::new(), 0, 0);
        for [kind, namespace, name] in &self.objects {
            length += name.len()
                + 2
                + if groups.contains_key(&(kind, namespace)) { 0 } else { kind.len() + namespace.len() };
            if length > room && shown > 0 {
                break;
            }
            groups.entry((kind, namespace)).or_default().push(*name);
            shown += 1;
        }
        let parts = groups.iter().map(|((kind, namespace), names)| match names[..] {
            [name] => format!("{kind} {namespace}/{name}"),
            _ => format!("the {kind}s {} of {namespace}", names.join(", ")),
        });
        let rest = (shown < self.objects.len()).then(|| format!("and {} more", self.objects.len() - shown));
        parts.chain(rest).collect::<Vec<_>>().join("; ")
    }
}
