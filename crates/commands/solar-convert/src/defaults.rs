//! The files of defaults that apply to the output.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use solar_build::defaults::{FILE, KIND, combine};
use solar_input::documents;

use crate::application::Application;
use crate::json::{fields, is_set, items, text};
use crate::report::Entries;
use crate::{Disk, Options};

#[derive(Debug, Default)]
pub(crate) struct Defaults {
    /// Their paths, as seen from the working directory.
    pub file: String,
    /// Null if no file applies.
    pub spec: Value,
    /// If none applies: the files in the folders beside the output, which the user may expect to apply.
    pub beside: BTreeSet<String>,
}

impl Defaults {
    /// Returns the defaults of all files, as `build` merges them. That also names the faults in them.
    pub fn find(options: &Options, disk: &dyn Disk) -> Self {
        let read = |folder: &Path| {
            let file = folder.join(FILE);
            let found = documents(&disk.text(&file)?).ok()?.into_iter().find(|it| it["kind"] == KIND);
            Some((options.show(&file), found?["spec"].take()))
        };
        let mut found = Vec::new();
        for folder in options.output.join("releases").ancestors() {
            found.extend(read(folder));
            if disk.list(folder).unwrap_or_default().iter().any(|it| it.0 == ".git") {
                break;
            }
        }
        if !found.is_empty() {
            let (files, specs): (Vec<_>, Vec<_>) = found.into_iter().rev().unzip();
            return Self { file: files.join(" with "), spec: combine(&specs), ..Self::default() };
        }
        let above = options.output.parent().filter(|it| it.starts_with(&options.directory));
        let folders = above
            .into_iter()
            .flat_map(|it| disk.list(it).into_iter().flatten().map(|(name, _)| it.join(name)));
        Self { beside: folders.filter_map(|it| Some(read(&it)?.0)).collect(), ..Self::default() }
    }

    /// Returns why there are no steps during a freeze. They would stop the old tool, and no Release would take over.
    pub fn freeze(&self) -> Option<String> {
        (self.spec["rollout"]["paused"] == true).then(|| {
            format!("{} pauses all rollouts, so the Releases could not take over. End that freeze", self.file)
        })
    }

    /// Returns whether it has stages, which those of a Release would replace.
    pub fn has_stages(&self) -> bool {
        is_set(&self.spec["rollout"]["stages"])
    }

    /// Returns what the file means for the Releases of the `moving` applications. If `is_shared`, only its stages keep clusters apart.
    pub fn entries(&self, moving: &[&Application<'_>], is_shared: bool, options: &Options) -> Entries {
        let mut entries = Entries::new();
        let mut add = |what: String, item: &str| entries.entry(what).or_default().insert(item.to_owned());
        for (field, value) in fields(&self.spec) {
            let pointer = format!("/{}", field.replace('.', "/"));
            let own = |it: &&Application<'_>| match &*field {
                "deletionPolicy" => Some(Value::from("Keep")),
                _ => it.spec.pointer(&pointer).cloned(),
            };
            // To keep all kinds is to keep those of the file.
            let differs = |own: &Value| own != value && !(field == "helm.keep" && own[0] == "*");
            if moving.iter().filter_map(own).any(|it| differs(&it)) {
                add(
                    "Some Releases set these fields themselves, to keep the old behaviour".to_owned(),
                    &field,
                );
            }
            if moving.iter().any(|it| own(it).is_none()) {
                add("The Releases get these fields from it".to_owned(), &field);
            }
        }
        if self.has_stages() && !moving.is_empty() && (is_shared || options.canary.is_some()) {
            let selector = &self.spec["rollout"]["stages"][0]["targetSelector"];
            let labels = selector["matchLabels"].as_object().into_iter().flatten();
            let mut needed: BTreeSet<_> =
                labels.map(|(key, value)| format!("{key}={}", text(value))).collect();
            needed.extend(items(&selector["matchExpressions"]).iter().map(Value::to_string));
            let first = options.canary.as_deref().unwrap_or("a cluster");
            let what =
                format!("Its stages apply, so --canary adds none. For {first} to go first, its Target needs");
            if needed.is_empty() {
                needed.insert("a first stage with a `targetSelector` in that file".to_owned());
            }
            entries.insert(what, needed);
        }
        entries
    }
}
