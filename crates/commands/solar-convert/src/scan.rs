//! Looks through the files of a folder for what the live objects do not tell. It builds nothing, and fetches nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde_json::Value;
pub(crate) use solar_build::{KUSTOMIZATIONS, is_substitution_disabled as opts_out};
use solar_input::documents;

use crate::application::Kind;
use crate::checkout::{inside, relative};
use crate::input::{ARGO, GENERATORS, SOURCE};
use crate::json::{group, items, text};
use crate::{Disk, variables};

/// How the old tool reads a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reader {
    Chart,
    Flux,
    Argo { recurses: bool },
}

/// One object that an application applies. What is not known is empty.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub group: String,
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

impl Entry {
    pub fn new([group, kind, namespace, name]: [&str; 4]) -> Self {
        Self { group: group.into(), kind: kind.into(), namespace: namespace.into(), name: name.into() }
    }

    pub fn installer(&self) -> Option<Kind> {
        Kind::of(&self.group, &self.kind)
    }

    /// Returns whether only the old tool needs it.
    pub fn is_plumbing(&self) -> bool {
        self.installer().is_some()
            || [SOURCE, GENERATORS].contains(&&*self.group)
            || (&*self.group, &*self.kind) == (ARGO, "AppProject")
    }
}

/// What a text in a folder hints at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sign {
    /// A manifest is a hook for Argo CD, and not for Helm.
    ArgoHook,
    ArgoWave,
    ArgoOptions,
    HelmHook,
    /// A file that Argo CD evaluates, or that changes the settings of its Application.
    ArgoProgram,
    /// `build` would read other files of this plain folder than the old tool.
    OtherFiles,
    SourceIgnore,
    /// A kustomization renders charts, which `build` refuses.
    InflatesCharts,
    /// An object has `generateName` instead of a name.
    Nameless,
    /// A chart has a folder from which Helm takes objects.
    Templates,
    /// A part could not be read, such as a remote base.
    Incomplete,
    /// A kustomization itself has a variable, for example in a patch.
    LooseVariable,
}

#[derive(Debug, Default)]
pub(crate) struct Scan {
    pub entries: Rc<[Entry]>,
    pub signs: BTreeSet<Sign>,
    /// The folder's own kustomization, or null.
    pub kustomization: Value,
    /// Without a kustomization: the files and folders that the old tool applies, each with its part of `entries`.
    pub resources: Vec<(PathBuf, Range<usize>)>,
    /// The kinds and names of the objects with a variable, and of the encrypted objects.
    pub substituted: BTreeSet<[String; 2]>,
    pub encrypted: BTreeSet<[String; 2]>,
    /// The files that declare or patch an application or a source of Flux, by its kind and name.
    pub declared: BTreeMap<[String; 2], BTreeSet<PathBuf>>,
    /// The variables that it uses without a default, outside of applications and CRDs.
    pub variables: BTreeSet<String>,
    /// The names of the CRDs with a variable.
    pub definitions_with_variables: BTreeSet<String>,
    /// The encrypted files that `build` refuses, as seen from the top of the checkout.
    pub undecryptable: BTreeSet<String>,
    /// The names of all configMapGenerators and secretGenerators.
    pub generators: BTreeSet<String>,
    /// The names of the secretGenerators that hash an encrypted file.
    pub encrypted_generators: BTreeSet<String>,
}

impl Scan {
    pub fn has(&self, sign: Sign) -> bool {
        self.signs.contains(&sign)
    }
}

pub(crate) fn read(
    disk: &dyn Disk,
    root: &Path,
    folder: &Path,
    reader: Reader,
    components: &[PathBuf],
) -> Scan {
    let mut walk = Walk { disk, root, seen: BTreeSet::new(), entries: Vec::new(), scan: Scan::default() };
    if reader == Reader::Chart {
        walk.chart(folder);
    } else if let Some(own) = walk.kustomization(folder) {
        walk.scan.kustomization = own;
    } else {
        walk.plain(folder, reader, true);
    }
    for component in components {
        walk.kustomization(component);
    }
    let mut above = folder.ancestors().take_while(|it| it.starts_with(root));
    walk.sign_if(above.any(|it| disk.text(&it.join(".sourceignore")).is_some()), Sign::SourceIgnore);
    let names = disk.list(folder).unwrap_or_default();
    walk.sign_if(names.iter().any(|it| it.0.starts_with(".argocd-source")), Sign::ArgoProgram);
    Scan { entries: walk.entries.into(), ..walk.scan }
}

struct Walk<'a> {
    disk: &'a dyn Disk,
    root: &'a Path,
    seen: BTreeSet<PathBuf>,
    entries: Vec<Entry>,
    scan: Scan,
}

impl Walk<'_> {
    fn sign_if(&mut self, is_found: bool, sign: Sign) {
        self.scan.signs.extend(is_found.then_some(sign));
    }

    fn look_for_annotations(&mut self, content: &str) {
        for (key, sign) in [
            ("argocd.argoproj.io/sync-wave", Sign::ArgoWave),
            ("argocd.argoproj.io/sync-options", Sign::ArgoOptions),
        ] {
            let lines = content.lines().filter(|it| !it.trim_start().starts_with('#'));
            let mut rests =
                lines.filter_map(|it| it.split_once(key)).map(|it| it.1.trim_start_matches(['"', '\'']));
            self.sign_if(rests.any(|it| it.starts_with(':')), sign);
        }
    }

    /// Reads a chart with its local dependencies.
    fn chart(&mut self, folder: &Path) {
        if !self.seen.insert(folder.to_owned()) {
            return;
        }
        for (name, is_folder) in self.disk.list(folder).unwrap_or_default() {
            let path = folder.join(&name);
            if is_folder {
                self.sign_if(["templates", "charts", "crds"].contains(&&*name), Sign::Templates);
                self.chart(&path);
            } else if has_extension(&name, &["yaml", "yml", "tpl"]) {
                let content = self.disk.text(&path).unwrap_or_default();
                self.look_for_annotations(&content);
                match &*name {
                    "Chart.yaml" => self.dependencies(folder, &content),
                    "values.yaml" if !folder.ends_with("templates") => {}
                    _ => self.template(&content),
                }
            }
        }
    }

    fn dependencies(&mut self, folder: &Path, chart: &str) {
        for dependency in
            documents(chart).unwrap_or_default().iter().flat_map(|it| items(&it["dependencies"]))
        {
            let local = text(&dependency["repository"]).strip_prefix("file://");
            match local.and_then(|it| inside(self.root, folder, it).ok()) {
                Some(path) => self.chart(&path),
                None => self.sign_if(true, Sign::Incomplete),
            }
        }
    }

    /// Finds the kinds in a template, which is no YAML yet.
    fn template(&mut self, content: &str) {
        let mut group = "";
        for (key, value) in content.lines().filter_map(|it| it.split_once(':')) {
            let value = value.trim().trim_matches(['"', '\'']);
            match key {
                "apiVersion" => group = value.split_once('/').map_or("", |it| it.0),
                "kind" => self.entries.push(Entry::new([group, value, "", ""])),
                _ => {}
            }
        }
    }

    /// Reads the kustomization in `folder` with all that it names, and returns it.
    fn kustomization(&mut self, folder: &Path) -> Option<Value> {
        let content = KUSTOMIZATIONS.iter().find_map(|it| self.disk.text(&folder.join(it)))?;
        let own = documents(&content).ok().and_then(|it| it.into_iter().find(Value::is_object));
        let own = own.unwrap_or_else(|| Value::Object(serde_json::Map::new()));
        if !self.seen.insert(folder.to_owned()) {
            return Some(own);
        }
        self.look_for_annotations(&content);
        self.sign_if(content.contains("${"), Sign::LooseVariable);
        let inflates =
            ["helmCharts", "helmChartInflationGenerator"].iter().any(|it| !items(&own[it]).is_empty());
        self.sign_if(inflates, Sign::InflatesCharts);
        for (field, kind) in [("configMapGenerator", "ConfigMap"), ("secretGenerator", "Secret")] {
            for generator in items(&own[field]) {
                self.entries.push(Entry::new(["", kind, "", ""]));
                self.scan.generators.insert(text(&generator["name"]).to_owned());
                let options = [&generator["options"], &own["generatorOptions"]];
                let is_encrypted = self.generator(folder, generator, kind, options.into_iter().any(opts_out));
                if is_encrypted && options.iter().all(|it| it["disableNameSuffixHash"] != true) {
                    self.scan.encrypted_generators.insert(text(&generator["name"]).to_owned());
                }
            }
        }
        self.scan.variables.extend(variables::required(&own.to_string()));
        for field in
            ["resources", "bases", "components", "patches", "patchesStrategicMerge", "patchesJson6902"]
        {
            let is_patch = field.starts_with("patches");
            for path in items(&own[field]).iter().filter_map(|it| it.as_str().or(it["path"].as_str())) {
                let is_read = inside(self.root, folder, path)
                    .is_ok_and(|path| self.kustomization(&path).is_some() || self.manifests(&path, is_patch));
                self.sign_if(!is_read, Sign::Incomplete);
            }
        }
        Some(own)
    }

    /// Reads the files from which `generator` makes an object of `kind`. Returns whether Flux will decrypt one.
    fn generator(&mut self, folder: &Path, generator: &Value, kind: &str, has_opted_out: bool) -> bool {
        let mut is_encrypted = false;
        let envs = items(&generator["envs"]).iter().chain([&generator["env"]]).map(|it| (text(it), false));
        let files = items(&generator["files"]).iter().map(text);
        let files = files.map(|it| (it.split_once('=').map_or(it, |it| it.1), true));
        for (path, is_whole) in envs.chain(files) {
            let Ok(file) = inside(self.root, folder, path) else { continue };
            let content = self.disk.text(&file).unwrap_or_default();
            if !is_whole || kind == "ConfigMap" {
                self.refuse_if_encrypted(&file, &content);
            } else {
                is_encrypted |= content.contains("ENC[AES256_GCM,");
            }
            // kustomize encodes the data of a Secret before Flux looks for variables.
            if kind == "ConfigMap" && !has_opted_out {
                self.scan.variables.extend(variables::required(&content));
            }
        }
        is_encrypted
    }

    fn refuse_if_encrypted(&mut self, file: &Path, content: &str) {
        if content.contains("ENC[AES256_GCM,") {
            self.scan.undecryptable.insert(relative(self.root, file));
        }
    }

    /// Records the variables of one document, which may be a patch.
    fn look_for_variables(&mut self, object: &Value) {
        let (kind, content) = (text(&object["kind"]), object.to_string());
        if opts_out(&object["metadata"]) || Kind::of(group(object), kind).is_some() {
            return;
        }
        if kind != "CustomResourceDefinition" {
            self.scan.variables.extend(variables::required(&content));
        } else if content.contains("${") {
            self.scan.definitions_with_variables.insert(text(&object["metadata"]["name"]).to_owned());
        }
    }

    /// Returns whether `file` could be read.
    fn manifests(&mut self, file: &Path, is_patch: bool) -> bool {
        let Some(content) = self.disk.text(file) else { return false };
        self.look_for_annotations(&content);
        self.sign_if(is_patch && content.contains("${"), Sign::LooseVariable);
        if is_patch {
            self.refuse_if_encrypted(file, &content);
        }
        let Ok(found) = documents(&content) else { return false };
        let objects = found
            .iter()
            .flat_map(|it| it["items"].as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
        if content.contains("${") {
            objects.clone().for_each(|it| self.look_for_variables(it));
        }
        for object in objects.filter(|it| it["kind"].is_string()) {
            let [kind, namespace, name] =
                [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]].map(text);
            let key = || [kind.to_owned(), name.to_owned()];
            self.scan
                .substituted
                .extend((content.contains("${") && object.to_string().contains("${")).then(key));
            let [of_helm, of_argo] = ["helm.sh/hook", "argocd.argoproj.io/hook"]
                .map(|it| object["metadata"]["annotations"][it].is_string());
            self.sign_if(of_helm, Sign::HelmHook);
            self.sign_if(of_argo && !of_helm, Sign::ArgoHook);
            self.sign_if(
                !is_patch && name.is_empty() && object["metadata"]["generateName"].is_string(),
                Sign::Nameless,
            );
            if Kind::of(group(object), kind).is_some() || group(object) == SOURCE {
                self.scan.declared.entry(key()).or_default().insert(file.to_owned());
            }
            self.scan.encrypted.extend(object["sops"].is_object().then(key));
            self.entries.extend((!is_patch).then(|| Entry::new([group(object), kind, namespace, name])));
        }
        true
    }

    /// Reads a folder without a kustomization. `is_read` says whether the old tool looks into it.
    fn plain(&mut self, folder: &Path, reader: Reader, is_read: bool) {
        for (name, is_folder) in self.disk.list(folder).unwrap_or_default() {
            let (path, is_hidden) = (folder.join(&name), name.starts_with('.'));
            let first = self.entries.len();
            if is_folder && [".git", ".github", ".circleci"].contains(&&*name) {
                continue;
            }
            if is_folder && reader == Reader::Flux && self.kustomization(&path).is_some() {
                self.scan.resources.push((path, first..self.entries.len()));
                self.sign_if(true, Sign::OtherFiles);
            } else if is_folder {
                let before = self.scan.resources.len();
                self.plain(&path, reader, is_read && reader != Reader::Argo { recurses: false });
                self.sign_if(is_hidden && self.scan.resources.len() > before, Sign::OtherFiles);
            } else if has_extension(&name, &["yaml", "yml", "json"]) {
                let is_manifest = self.disk.text(&path).is_some_and(|it| {
                    it.contains("apiVersion")
                        && (reader == Reader::Flux || !it.contains("+argocd:skip-file-rendering"))
                });
                let is_applied =
                    is_read && is_manifest && (reader != Reader::Flux || !has_extension(&name, &["json"]));
                self.sign_if(is_applied == (is_hidden || name == "fleet.yaml"), Sign::OtherFiles);
                if is_applied {
                    let is_valid = self.manifests(&path, false);
                    self.sign_if(!is_valid, Sign::Incomplete);
                    self.scan.resources.push((path, first..self.entries.len()));
                }
            } else {
                self.sign_if(is_read && has_extension(&name, &["jsonnet"]), Sign::ArgoProgram);
                self.sign_if(name == ".sourceignore", Sign::SourceIgnore);
            }
        }
    }
}

pub(crate) fn has_extension(name: &str, extensions: &[&str]) -> bool {
    name.rsplit_once('.').is_some_and(|it| extensions.contains(&it.1))
}
