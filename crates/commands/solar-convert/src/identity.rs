//! Finds out which objects on different clusters are one application.
//!
//! An application is known by its ApplicationSet, or else by its namespace with its Helm release or its base folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use solar_input::documents;

use crate::Options;
use crate::application::{Application, Content, Fate, Kind};
use crate::checkout::{Checkouts, identity, normalize, relative};
use crate::json::{is_set, items, text};
use crate::scan::KUSTOMIZATIONS;

/// What a [`Mark`] consists of, the strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum By {
    Set,
    /// The chart or the base folder, in a set that generates several applications for one cluster.
    SourceInSet,
    HelmRelease,
    /// The chart or the base folder, in a namespace.
    Source,
    /// The very same object, whose folders on two clusters need not have a base.
    Object,
}

/// Something that an application has on each of its clusters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    pub by: By,
    /// Later runs read it from the output, so its form must not change.
    pub text: String,
}

impl Mark {
    pub fn helm_release(namespace: &str, name: &str) -> Self {
        Self { by: By::HelmRelease, text: format!("Helm release {name} in {namespace}") }
    }
}

/// One application with all its clusters.
pub(crate) struct Group {
    /// Indexes of applications, each on another Target.
    pub members: Vec<usize>,
    /// The marks by which a later run may know it.
    pub marks: BTreeSet<Mark>,
    /// The marks that have decided who is a member.
    pub deciding: BTreeSet<Mark>,
}

/// Returns the name of the ApplicationSet that has generated `application`.
pub(crate) fn set_of<'a>(application: &Application<'a>) -> Option<&'a str> {
    let owners = items(&application.object.metadata["ownerReferences"]);
    owners.iter().find(|it| it["kind"] == "ApplicationSet").map(|it| text(&it["name"]))
}

/// Returns the groups of all applications that no Release delivers yet.
pub(crate) fn groups(all: &[Application<'_>], checkouts: &Checkouts<'_>, options: &Options) -> Vec<Group> {
    let is_ours = |at: usize| {
        all[at].fate == Fate::IsOurs || all[at].parents.iter().any(|it| all[*it].fate == Fate::IsOurs)
    };
    let old: Vec<_> = (0..all.len()).filter(|it| !is_ours(*it)).collect();
    let mut bases = Bases { checkouts, options, known: BTreeMap::new() };
    let marked = old.iter().flat_map(|at| marks(&all[*at], &mut bases).into_iter().map(move |it| (it, *at)));
    let mut bearers = solar_build::grouped(marked);
    // A mark that one cluster has twice, such as a chart for all teams, identifies nothing.
    bearers.retain(|_, found| {
        found.iter().map(|it| &all[*it].target).collect::<BTreeSet<_>>().len() == found.len()
    });
    let mut own = vec![Vec::new(); all.len()];
    for (mark, found) in &bearers {
        for at in found {
            own[*at].push(mark);
        }
    }
    let decides = |at: usize, mark: &Mark| {
        let has = |by: By| own[at].iter().any(|it| it.by == by);
        match mark.by {
            by if has(By::Set) => by == By::Set,
            By::Source | By::Object => !(has(By::HelmRelease) && names_its_release(&all[at])),
            _ => true,
        }
    };
    // Each application has the index of its group, and each group has its members by their Targets.
    let mut group_of: Vec<_> = (0..all.len()).collect();
    let mut members: Vec<_> =
        all.iter().enumerate().map(|(at, it)| BTreeMap::from([(&it.target, at)])).collect();
    for (mark, found) in &bearers {
        let mut found = found.iter().copied().filter(|it| decides(*it, mark));
        let Some(first) = found.next() else { continue };
        for at in found {
            let (into, from) = (group_of[first], group_of[at]);
            if members[from].keys().all(|it| !members[into].contains_key(it)) {
                let joining = std::mem::take(&mut members[from]);
                for at in joining.values() {
                    group_of[*at] = into;
                }
                members[into].extend(joining);
            }
        }
    }
    let group = |at: usize| {
        let members: Vec<_> = members[at].values().copied().collect();
        let pairs = || members.iter().flat_map(|at| own[*at].iter().map(move |mark| (*at, *mark)));
        let marks = pairs().filter(|it| it.1.by <= By::HelmRelease || decides(it.0, it.1));
        let marks = marks.map(|it| it.1.clone()).collect();
        let deciding = pairs().filter(|it| decides(it.0, it.1)).map(|it| it.1.clone()).collect();
        Group { members, marks, deciding }
    };
    old.into_iter().filter(|it| group_of[*it] == *it).map(group).collect()
}

/// Returns whether the Helm release is more than the name of an Application, which differs for each cluster of one Argo CD.
pub(crate) fn names_its_release(application: &Application<'_>) -> bool {
    let sources = crate::argo::sources(&application.object.spec);
    application.kind != Kind::Application || sources.iter().any(|it| is_set(&it["helm"]["releaseName"]))
}

fn marks(application: &Application<'_>, bases: &mut Bases<'_>) -> BTreeSet<Mark> {
    let (object, namespace) = (application.object, text(&application.spec["targetNamespace"]));
    let sources = match (&application.content, &application.folder) {
        (Some(Content::Published(chart)), _) => {
            vec![format!("{}/{}", identity(text(&chart["url"])), text(&chart["name"]))]
        }
        (Some(Content::Chart(folder)), _) => vec![bases.address(folder)],
        (_, Some(folder)) => bases.of(folder),
        // Without a checkout, an Application still names its folder.
        _ => (crate::argo::sources(&object.spec).iter().filter(|it| is_set(&it["path"])))
            .map(|it| {
                format!(
                    "{}//{}",
                    identity(text(&it["repoURL"])),
                    text(&it["path"]).trim_start_matches("./").trim_matches('/')
                )
            })
            .flat_map(with_siblings)
            .collect(),
    };
    let mark = |by, text| Mark { by, text };
    let mut found =
        BTreeSet::from([mark(By::Object, format!("{} {} in {namespace}", object.kind, object.name))]);
    found.extend(sources.iter().map(|it| mark(By::Source, format!("{it} in {namespace}"))));
    found
        .extend(application.spec["helm"]["releaseName"].as_str().map(|it| Mark::helm_release(namespace, it)));
    if let Some(set) = set_of(application) {
        let set = format!("ApplicationSet {}/{set}", object.namespace);
        found.extend(sources.iter().map(|it| mark(By::SourceInSet, format!("{it} of {set}"))));
        found.insert(mark(By::Set, set));
    }
    found
}

/// Returns the `address` of a folder. For `APP/overlays/CLUSTER`, it adds the folder that has the other overlays of `APP`.
fn with_siblings(address: String) -> impl Iterator<Item = String> {
    let above = address.rsplit_once('/').map(|it| it.0.to_owned());
    above.filter(|it| it.ends_with("/overlays") && !it.ends_with("//overlays")).into_iter().chain([address])
}

/// Finds the base folders of overlays.
struct Bases<'a> {
    checkouts: &'a Checkouts<'a>,
    options: &'a Options,
    known: BTreeMap<PathBuf, Vec<String>>,
}

impl Bases<'_> {
    /// Returns the addresses of `folder` and of its bases.
    ///
    /// A base is the nearest of the folders that a kustomization includes. The search ends in a folder named `base`, because
    /// that only includes what all applications share.
    fn of(&mut self, folder: &Path) -> Vec<String> {
        if let Some(known) = self.known.get(folder) {
            return known.clone();
        }
        let nearness = |one: &Path, other: &Path| one.iter().zip(other).take_while(|(a, b)| a == b).count();
        let is_base = |path: &Path| {
            let mut own = path.iter().skip(nearness(path, folder)).chain(path.file_name());
            own.any(|it| it == "base" || it == "bases")
        };
        let (mut found, mut open) = (BTreeSet::from([folder.to_owned()]), vec![folder.to_owned()]);
        while let Some(overlay) = open.pop() {
            let included = if is_base(&overlay) { Vec::new() } else { self.included(&overlay) };
            let best = included.iter().map(|it| nearness(it, &overlay)).max();
            open.extend(
                included
                    .into_iter()
                    .filter(|it| Some(nearness(it, &overlay)) == best && found.insert(it.clone())),
            );
        }
        let addresses: Vec<_> = found.iter().flat_map(|it| with_siblings(self.address(it))).collect();
        self.known.insert(folder.to_owned(), addresses.clone());
        addresses
    }

    /// Returns the folders outside of `folder` that its kustomization includes.
    fn included(&self, folder: &Path) -> Vec<PathBuf> {
        let disk = self.checkouts.disk;
        let content = KUSTOMIZATIONS.iter().find_map(|it| disk.text(&folder.join(it))).unwrap_or_default();
        let own = documents(&content).unwrap_or_default();
        let paths = own.iter().flat_map(|it| items(&it["resources"]).iter().chain(items(&it["bases"])));
        let is_checked_out =
            |path: &Path| self.options.repositories.iter().any(|it| path.starts_with(&it.folder));
        paths
            .map(|it| normalize(&folder.join(text(it))))
            .filter(|it| !it.starts_with(folder) && is_checked_out(it) && disk.list(it).is_some())
            .collect()
    }

    /// Returns a name for `folder` that is the same in each checkout, and on each branch.
    fn address(&self, folder: &Path) -> String {
        let around = self.options.repositories.iter().filter(|it| folder.starts_with(&it.folder));
        around.max_by_key(|it| (it.folder.iter().count(), &it.address)).map_or_else(String::new, |it| {
            let url = it.address.split('#').next().unwrap_or_default();
            format!("{}//{}", identity(url), relative(&it.folder, folder))
        })
    }
}
