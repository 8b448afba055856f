//! Finds the applications that have moved in already, so that they keep their names on further clusters.
//!
//! A given cluster shows the Helm release of each. It shows no ApplicationSet and no folder, and the cluster of Argo CD shows nothing
//! of its destinations. So each output also records how its applications are known.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::{Value, json};
use solar_input::documents;

use crate::application::{Application, Fate};
use crate::identity::{Group, Mark};
use crate::json::{items, text, text_or};
use crate::output::{File, is_own};
use crate::{Disk, Options};

const FILE: &str = ".names.yaml";

#[derive(Default)]
pub(crate) struct Earlier {
    /// The unique names and the names of Releases.
    pub names: BTreeSet<String>,
    /// The names of Releases. A cluster only shows the unique name, which the first Release has.
    pub releases: BTreeSet<String>,
    /// The unique names, by the text of a mark.
    by_mark: BTreeMap<String, BTreeSet<String>>,
    /// By unique name and Target: the mark of the Helm release, if the cluster shows it.
    places: BTreeMap<(String, String), Option<Mark>>,
}

impl Earlier {
    pub fn find(all: &[Application<'_>], groups: &[Group], options: &Options, disk: &dyn Disk) -> Self {
        let mut found = Self::default();
        let records = records(options, disk);
        let waiting: BTreeSet<_> = (groups.iter().filter(|_| !records.is_empty()))
            .flat_map(|group| group.members.iter().map(move |it| (group, &*all[*it].target)))
            .flat_map(|(group, target)| group.deciding.iter().map(move |it| (&*it.text, target)))
            .collect();
        for record in &records {
            let list = |key: &str| items(&record[key]).iter().map(text);
            // That output was only a trial.
            if list("knownBy").any(|mark| list("targets").any(|it| waiting.contains(&(mark, it)))) {
                continue;
            }
            let name = text(&record["uniqueName"]);
            found.names.extend(list("releases").chain([name]).map(str::to_owned));
            found.releases.extend(list("releases").map(str::to_owned));
            found.places.extend(list("targets").map(|it| ((name.to_owned(), it.to_owned()), None)));
            list("knownBy").for_each(|it| found.add_mark(it, name));
        }
        for application in all.iter().filter(|it| it.fate == Fate::IsOurs) {
            let Some(name) = application.object.release() else { continue };
            // The HelmRelease with the unique name creates that of the workload.
            let mut children = application.children.iter().map(|it| all[*it].object);
            let mark = children.find(|it| it.kind == "HelmRelease").map(|it| {
                Mark::helm_release(
                    text_or(&it.spec["targetNamespace"], &it.namespace),
                    text(&it.spec["releaseName"]),
                )
            });
            if let Some(mark) = &mark {
                found.add_mark(&mark.text, name);
            }
            found.names.insert(name.to_owned());
            found.releases.insert(name.to_owned());
            found.places.insert((name.to_owned(), application.target.clone()), mark);
        }
        found
    }

    fn add_mark(&mut self, mark: &str, name: &str) {
        self.by_mark.entry(mark.to_owned()).or_default().insert(name.to_owned());
    }

    /// Returns the unique names of the applications with `mark`.
    pub fn with(&self, mark: &Mark) -> impl Iterator<Item = &String> {
        self.by_mark.get(&mark.text).into_iter().flatten()
    }

    /// Returns whether `application` would displace another workload if it had the unique name `name`.
    pub fn would_displace(&self, name: &str, application: &Application<'_>) -> bool {
        let spec = &application.spec;
        let own = spec["helm"]["releaseName"]
            .as_str()
            .map(|it| Mark::helm_release(text(&spec["targetNamespace"]), it));
        let place = self.places.get(&(name.to_owned(), application.target.clone()));
        place.is_some_and(|running| running.is_none() || *running != own)
    }
}

/// Returns the records of the other outputs for the same namespace. They lie beside or above the output, in the working directory.
fn records(options: &Options, disk: &dyn Disk) -> Vec<Value> {
    let mut folders = BTreeSet::<PathBuf>::new();
    for above in options.output.ancestors().take_while(|it| it.starts_with(&options.directory)) {
        let below = disk.list(above).unwrap_or_default().into_iter().filter(|it| it.1);
        folders.extend(below.map(|it| above.join(it.0)).chain([above.to_owned()]));
    }
    folders.remove(&options.output);
    let texts = folders.iter().filter_map(|it| disk.text(&it.join(FILE))).filter(|it| is_own(it));
    let is_valid = |it: &Value| {
        let name = text(&it["uniqueName"]);
        it["namespace"] == options.namespace && crate::slug(name, 63) == name
    };
    texts.flat_map(|it| documents(&it).unwrap_or_default()).filter(is_valid).collect()
}

/// Returns the record of the applications that move. `releases` has the names of the Releases, by unique name.
pub(crate) fn record(
    all: &[Application<'_>],
    groups: &[Group],
    releases: &BTreeMap<String, Vec<String>>,
    options: &Options,
) -> Option<File> {
    let mut records = BTreeMap::new();
    for group in groups {
        let moving: Vec<_> =
            group.members.iter().map(|it| &all[*it]).filter(|it| it.fate == Fate::Moves).collect();
        let Some(name) = moving.first().map(|it| &it.name) else { continue };
        let record = json!({
            "uniqueName": name,
            "namespace": options.namespace,
            "releases": releases.get(name),
            "targets": moving.iter().map(|it| &it.target).collect::<Vec<_>>(),
            "knownBy": group.marks.iter().map(|it| &it.text).collect::<Vec<_>>(),
        });
        records.insert(name, record);
    }
    let comment =
        "Commit this file. It lets a later run for further clusters give these applications the same names.";
    let records: Vec<_> = records.into_values().collect();
    (!records.is_empty()).then(|| File::new(FILE.into(), &[comment.to_owned()], &records))
}
