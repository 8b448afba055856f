//! Objects of Flux and Argo CD go in, and files and a report come out.

mod argo;
mod fields;
mod flux;
mod generated;
mod identity;
mod input;
mod leftover;
mod meaning;
mod releases;
mod report;
mod scripts;
mod snapshot;
mod steps;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use solar_convert::{Changes, Cluster, Disk, Options, Repository, convert};
use solar_input::documents;

const URL: &str = "https://git.example.com/platform";
const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";
const STAGES: (&str, &str) =
    ("defaults.yaml", "kind: ReleaseDefaults\nspec: {rollout: {stages: [{name: first}]}}");

/// The checkout `/repo`, with the commit `c0ffee`.
struct Files(BTreeMap<PathBuf, String>);

impl Disk for Files {
    fn list(&self, folder: &Path) -> Option<Vec<(String, bool)>> {
        let below = self.0.keys().filter_map(|it| it.strip_prefix(folder).ok());
        let entry = |it: &Path| Some((it.iter().next()?.to_str()?.to_owned(), it.iter().count() > 1));
        let mut entries: Vec<_> = below.filter_map(entry).collect();
        entries.dedup();
        Some(entries).filter(|it| !it.is_empty())
    }

    fn text(&self, file: &Path) -> Option<String> {
        self.0.get(file).cloned()
    }

    fn commit(&self, _: &Path) -> Option<String> {
        Some("c0ffee".to_owned())
    }

    /// Since the commit `ed17`, the file that `.changed` names was edited, and since `add`, it was added.
    fn changes(&self, folder: &Path, commit: &str) -> Option<Changes> {
        let files = vec![folder.join(self.0.get(&folder.join(".changed"))?)];
        match commit {
            "ed17" => Some(Changes { edited: files, ..Changes::default() }),
            "add" => Some(Changes { new: files, ..Changes::default() }),
            _ => None,
        }
    }

    fn has_edits_since_version(&self, _: &Path) -> bool {
        false
    }
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let group = solar_convert::KINDS.iter().find(|it| it.1 == kind).unwrap().0;
    json!({ "apiVersion": format!("{group}/v1"), "kind": kind, "metadata": { "name": name, "namespace": "flux-system" }, "spec": spec })
}

fn options() -> Options {
    Options {
        directory: "/repo".into(),
        output: "/repo/fleet".into(),
        namespace: "fleet".to_owned(),
        repositories: vec![Repository { address: URL.to_owned(), folder: "/repo".into() }],
        all_clusters: true,
        ..Options::default()
    }
}

struct Outcome {
    files: BTreeMap<String, String>,
    /// The whole report, followed by the whole steps.
    report: String,
    printed: String,
}

impl Outcome {
    fn of(clusters: &[(&str, Vec<Value>)], files: &[(&str, &str)]) -> Self {
        Self::with(&options(), clusters, files)
    }

    /// Converts below defaults with stages, so that clusters share their Releases.
    fn staged(clusters: &[(&str, Vec<Value>)], files: &[(&str, &str)]) -> Self {
        Self::of(clusters, &[files, &[STAGES]].concat())
    }

    fn with(options: &Options, clusters: &[(&str, Vec<Value>)], files: &[(&str, &str)]) -> Self {
        Self::attempt(options, clusters, files).unwrap()
    }

    fn attempt(
        options: &Options,
        clusters: &[(&str, Vec<Value>)],
        files: &[(&str, &str)],
    ) -> Result<Self, String> {
        let cluster = |(name, objects): &(&str, Vec<Value>)| {
            let mut cluster = Cluster::new(name);
            objects.iter().try_for_each(|it| cluster.add(it.clone())).unwrap();
            cluster
        };
        let disk = Files(
            files.iter().map(|(path, text)| (Path::new("/repo").join(path), (*text).to_owned())).collect(),
        );
        let result = convert(&clusters.iter().map(cluster).collect::<Vec<_>>(), options, &disk, None)?;
        let files = result.files.into_iter().map(|it| (it.path.to_str().unwrap().to_owned(), it.content));
        let files: BTreeMap<_, _> = files.collect();
        let texts = [".report.txt", ".steps.txt"].iter().filter_map(|it| files.get(*it)?.split_once('\n'));
        let report = texts.map(|it| it.1).collect();
        Ok(Self { files, report, printed: result.report })
    }

    fn documents(&self, path: &str) -> Vec<Value> {
        let text = self.files.get(path).unwrap_or_else(|| panic!("no {path}: {}", self.report));
        documents(text).unwrap().into_iter().filter(Value::is_object).collect()
    }

    /// Returns the spec of the first Release of the application `name`, which must move.
    fn spec(&self, name: &str) -> Value {
        self.documents(&format!("releases/{name}.yaml"))[0]["spec"].take()
    }

    #[track_caller]
    fn assert_aside(&self, name: &str, why: &str) {
        let text = self.files.get(&format!(".set-aside/{name}.yaml"));
        assert!(
            text.is_some_and(|it| it.contains(why)) && self.report.contains(why),
            "{why}: {}",
            self.report
        );
        assert!(!self.files.contains_key(&format!("releases/{name}.yaml")));
    }

    /// Returns the calls in the function `name` of a script.
    fn calls(&self, name: &str) -> Vec<&str> {
        let scripts = [".before-edit.sh", ".after-edit.sh"].iter().filter_map(|it| self.files.get(*it));
        let lines = scripts.flat_map(|it| it.lines()).skip_while(|it| *it != format!("{name}() {{")).skip(1);
        lines.take_while(|it| *it != "}").map(str::trim).filter(|it| *it != ":").collect()
    }

    /// Asserts that the function `name` of a script has all `parts` in this order.
    #[track_caller]
    fn assert_calls(&self, name: &str, parts: &[&str]) {
        let text = self.calls(name).join("\n") + "\n";
        let mut rest = &*text;
        for part in parts {
            rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part}: {text}")).1;
        }
    }

    /// Asserts that the report has all `parts` in this order.
    #[track_caller]
    fn assert_says(&self, parts: &[&str]) {
        let mut rest = &*self.report;
        for part in parts {
            rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part}: {}", self.report)).1;
        }
    }
}

/// Returns `base` with the fields of `more`.
fn with(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

fn on(cluster: &str) -> Value {
    json!({ "matchLabels": { "cluster": cluster } })
}
