//! Runs the functions of a package and its subpackages.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Bound;

use allowance::Allowance;

use super::image::{built_in, full_image, missing_runner};
use super::selection::{SELECTION_ID, merge, select};
use super::step::{Call, Program, StepError, check_resource, failure_reason};
use super::{Event, Options};
use crate::Package;
use crate::cancellation::Cancellation;
use crate::error::RenderError;
use crate::functions::Context;
use crate::kptfile::{Function, FunctionConfig, Kptfile};
use crate::package::{KPTFILE, clean_path, join};
use crate::resource::{self, OLD_PATH, PACKAGE, PATH, annotation, clear_annotation, path, set_annotation};
use crate::results::FunctionResult;
use crate::yaml::{self, Document, Node};

/// Parses the Kptfile of a package and checks that the configurations of its functions exist.
pub(super) fn read_kptfile(package: &Package, folder: &str) -> Result<Kptfile, String> {
    let path = join(folder, KPTFILE);
    let content = package.get(&path).ok_or("there is no Kptfile")?;
    let text = std::str::from_utf8(content).map_err(|_| format!("{path}: the file is not valid UTF-8"))?;
    let kptfile = Kptfile::parse(text).map_err(|error| format!("{path}: {error}"))?;
    for (field, config) in kptfile.config_files() {
        read_config(package, folder, config).map_err(|reason| format!("{path}: `{field}`: {reason}"))?;
    }
    Ok(kptfile)
}

fn read_config(package: &Package, folder: &str, config: &str) -> Result<Node, String> {
    let path = clean_path(config).map_err(|error| error.to_string())?;
    let content = package.get(&join(folder, &path)).ok_or_else(|| format!("there is no file `{config}`"))?;
    let text = std::str::from_utf8(content).map_err(|_| format!("`{config}` is not valid UTF-8"))?;
    let mut documents = yaml::parse(text).map_err(|error| format!("`{config}`, {error}"))?;
    let document = documents.pop().filter(|_| documents.is_empty());
    let root = document.ok_or_else(|| format!("`{config}` must have exactly one resource"))?.root;
    check_resource(&root).map_err(|reason| format!("`{config}`: {reason}"))?;
    Ok(root)
}

/// A failed rendering.
pub(super) struct Failure {
    pub error: RenderError,
    /// The resources before the failure.
    pub partial: Option<Vec<Document>>,
}

impl<E: Into<RenderError>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self { error: error.into(), partial: None }
    }
}

pub(super) struct Renderer<'r, 'o> {
    package: &'r Package,
    /// The folders with a Kptfile.
    folders: BTreeSet<&'r str>,
    options: Options<'o>,
    save_on_failure: bool,
    cancellation: Cancellation<'r>,
    pub allowance: Allowance,
    pub steps: Vec<FunctionResult>,
    pub packages: usize,
    /// The files that contained resources.
    pub input_files: BTreeSet<String>,
}

impl<'r, 'o> Renderer<'r, 'o> {
    pub fn new(
        package: &'r Package,
        options: Options<'o>,
        save_on_failure: bool,
        cancellation: Cancellation<'r>,
    ) -> Self {
        Self {
            folders: package.package_folders(),
            package,
            options,
            save_on_failure,
            cancellation,
            allowance: Allowance::default(),
            steps: Vec::new(),
            packages: 0,
            input_files: BTreeSet::new(),
        }
    }

    pub fn evaluate(&mut self, function: &Function) -> Result<Vec<Document>, RenderError> {
        let mut resources = Vec::new();
        let folders: Vec<&str> = [""]
            .into_iter()
            .chain(self.folders.iter().copied().filter(|folder| !folder.is_empty()))
            .collect();
        for folder in folders {
            for mut document in self.read(folder)? {
                let full = join(folder, path(&document.root));
                clear_annotation(&mut document.root, PACKAGE);
                set_annotation(&mut document.root, PATH, &full);
                set_annotation(&mut document.root, OLD_PATH, &full);
                resources.push(document);
            }
        }
        let place = Place { folder: "", package: self.options.name, function, validates: false };
        let (mut config, mut rest) = (self.config(&place, &[]), Vec::new());
        if let FunctionConfig::Path(path) = &function.config {
            let is_config = |document: &Document| resource::path(&document.root) == path;
            (rest, resources) = resources.into_iter().partition(is_config);
            config = config.or_else(|| rest.first().map(|document| document.root.clone()));
        }
        let mut output = self.call(&place, config, resources)?;
        output.extend(rest);
        Ok(output)
    }

    /// Returns the direct subpackages of a package with their Kptfiles.
    fn subpackages(&self, folder: &str) -> Result<Vec<(&'r str, Kptfile)>, String> {
        let prefix = join(folder, "");
        let mut direct: Vec<&str> = Vec::new();
        let after = self.folders.range::<str, _>((Bound::Excluded(&*prefix), Bound::Unbounded));
        for below in after.copied().take_while(|below| below.starts_with(&prefix)) {
            let inner = &below[prefix.len()..];
            let is_nested =
                inner.match_indices('/').any(|(end, _)| self.folders.contains(&below[..prefix.len() + end]));
            if !is_nested && !inner.split('/').any(|part| part == ".git") {
                direct.push(below);
            }
        }
        direct.into_iter().map(|below| Ok((below, read_kptfile(self.package, below)?))).collect()
    }

    fn read(&mut self, folder: &str) -> Result<Vec<Document>, String> {
        self.cancellation.check()?;
        self.packages += 1;
        let resources = resource::read(self.package, folder, &self.folders)?;
        self.input_files.extend(resources.iter().map(|document| join(folder, path(&document.root))));
        Ok(resources)
    }

    /// Renders the subpackages, then the package with their output.
    pub fn depth_first(&mut self, folder: &str, kptfile: Kptfile) -> Result<Vec<Document>, Failure> {
        let mut resources = self.read(folder)?;
        for (below, kptfile) in self.subpackages(folder)? {
            match self.depth_first(below, kptfile) {
                Ok(rendered) => resources.extend(rendered),
                Err(Failure { error, partial }) => {
                    // As in kpt, partial results are kept only for direct subpackages of the root.
                    let partial = partial.filter(|_| folder.is_empty()).map(|partial| {
                        resources.extend(partial);
                        resources
                    });
                    return Err(Failure { error, partial });
                }
            }
        }
        self.run(folder, &kptfile, resources)
    }

    /// Renders each package before its subpackages.
    pub fn breadth_first(&mut self, root: Kptfile) -> Result<Vec<Document>, Failure> {
        let mut packages: Vec<(&str, Kptfile)> = vec![("", root)];
        let mut resources: Vec<Vec<Document>> = Vec::new();
        let mut children: Vec<std::ops::Range<usize>> = Vec::new();
        while let Some((folder, _)) = packages.get(resources.len()) {
            let folder = *folder;
            resources.push(self.read(folder)?);
            let first = packages.len();
            packages.extend(self.subpackages(folder)?);
            children.push(first..packages.len());
        }
        let positions: HashMap<String, usize> =
            packages.iter().enumerate().map(|(at, (folder, _))| (format!("/{folder}"), at)).collect();
        for (at, (folder, kptfile)) in packages.iter().enumerate() {
            // The resources of the package and of all packages below it.
            let mut input = Vec::new();
            let mut next = vec![at];
            while let Some(at) = next.pop() {
                input.append(&mut resources[at]);
                next.extend(children[at].clone().rev());
            }
            let (output, error) = match self.run(folder, kptfile, input) {
                Ok(output) => (output, None),
                Err(Failure { error, partial }) => (partial.unwrap_or_default(), Some(error)),
            };
            for document in output {
                if let Some(at) =
                    annotation(&document.root, PACKAGE).and_then(|package| positions.get(package))
                {
                    resources[*at].push(document);
                }
            }
            if let Some(error) = error {
                return Err(Failure { error, partial: Some(resources.into_iter().flatten().collect()) });
            }
        }
        Ok(resources.into_iter().flatten().collect())
    }

    /// Runs the functions of a package.
    fn run(
        &mut self,
        folder: &str,
        kptfile: &Kptfile,
        mut resources: Vec<Document>,
    ) -> Result<Vec<Document>, Failure> {
        let name = join(self.options.name, folder).trim_end_matches('/').to_owned();
        (self.options.observer)(Event::Package { name: &name });
        if let Err(error) = Self::check(folder, kptfile, &resources) {
            return Err(Failure { error: error.into(), partial: Some(resources) });
        }
        let place = |function, validates| Place { folder, package: &name, function, validates };
        for function in &kptfile.mutators {
            let backup = self.save_on_failure.then(|| resources.clone());
            resources = match self.mutate(&place(function, false), resources) {
                Ok(resources) => resources,
                Err(error) => return Err(Failure { error, partial: backup }),
            };
        }
        for function in &kptfile.validators {
            if let Err(error) = self.validate(&place(function, true), &resources) {
                return Err(Failure { error, partial: Some(resources) });
            }
        }
        Ok(resources)
    }

    /// Validates the resources and configurations before the first function runs.
    fn check(folder: &str, kptfile: &Kptfile, resources: &[Document]) -> Result<(), String> {
        if kptfile.mutators.is_empty() && kptfile.validators.is_empty() {
            return resources.iter().try_for_each(|Document { root, .. }| {
                check_resource(root).map_err(|reason| format!("{}: {reason}", path(root)))
            });
        }
        let package = format!("/{folder}");
        let own: HashSet<&str> = (resources.iter())
            .filter(|document| annotation(&document.root, PACKAGE) == Some(&package))
            .map(|document| path(&document.root))
            .collect();
        for (field, config) in kptfile.config_files() {
            if !clean_path(config).is_ok_and(|config| own.contains(&*config)) {
                let path = join(folder, KPTFILE);
                return Err(format!("{path}: `{field}`: `{config}` belongs to a subpackage or is ignored"));
            }
        }
        Ok(())
    }

    /// Runs a mutator and returns the changed resources.
    fn mutate(
        &mut self,
        place: &Place<'_>,
        mut resources: Vec<Document>,
    ) -> Result<Vec<Document>, RenderError> {
        let kptfiles = if self.options.keep_kptfiles { kptfiles(&resources) } else { Vec::new() };
        let config = self.config(place, &resources);
        let own_config = place.own_config(&resources).map(|at| resources.remove(at));
        let had_resources = !resources.is_empty();
        let mut output = if place.function.selects_all() {
            self.call(place, config, resources)?
        } else {
            for (at, document) in resources.iter_mut().enumerate() {
                set_annotation(&mut document.root, SELECTION_ID, &at.to_string());
            }
            let selected = select(&resources, place.function);
            let mut rest: Vec<Option<Document>> = resources.into_iter().map(Some).collect();
            let input = selected.iter().filter_map(|at| rest[*at].take()).collect::<Vec<_>>();
            if input.len() < selected.len() {
                return Err(self.refuse(place, OVERLAP.into()));
            }
            merge(rest, self.call(place, config, input)?)
        };
        let is_empty = output.is_empty();
        output.extend(own_config);
        let problem = if had_resources && is_empty {
            // kpt would delete all files of the package.
            Some("it returned no resources at all, which would delete the whole package".to_owned())
        } else {
            lost_kptfile(&kptfiles, &output).map(|path| {
                format!(
                    "its result lacks `{path}`, without which there is no package: add `exclude: [{{kind: Kptfile}}]` to the \
                     function"
                )
            })
        };
        if let Some(reason) = problem {
            self.steps.pop();
            return Err(self.refuse(place, reason));
        }
        Ok(output)
    }

    /// Runs a validator on copies of the resources.
    fn validate(&mut self, place: &Place<'_>, resources: &[Document]) -> Result<(), RenderError> {
        let own_config = place.own_config(resources);
        let mut selected = select(resources, place.function);
        selected.retain(|at| Some(*at) != own_config);
        if selected.iter().collect::<HashSet<_>>().len() < selected.len() {
            return Err(self.refuse(place, OVERLAP.into()));
        }
        let config = self.config(place, resources);
        let input = selected.into_iter().map(|at| resources[at].clone()).collect();
        self.call(place, config, input).map(drop)
    }

    /// Returns the configuration of a function, including changes by earlier functions.
    fn config(&self, place: &Place<'_>, resources: &[Document]) -> Option<Node> {
        match &place.function.config {
            FunctionConfig::None => None,
            FunctionConfig::Map(data) => {
                let mut config = resource::new("v1", "ConfigMap", "function-input");
                let values = config.mapping_at("data");
                for (key, value) in data {
                    values.set(key, Node::string(value.as_str()));
                }
                Some(config)
            }
            FunctionConfig::Path(config) => {
                let package = format!("/{}", place.folder);
                let current = resources.iter().map(|document| &document.root).find(|resource| {
                    path(resource) == config && annotation(resource, PACKAGE) == Some(&package)
                });
                current.cloned().or_else(|| read_config(self.package, place.folder, config).ok())
            }
        }
    }

    /// Records that a function did not run or that its output was rejected.
    fn refuse(&mut self, place: &Place<'_>, reason: String) -> RenderError {
        let step = FunctionResult {
            exit_code: 1,
            execution_error: reason.clone(),
            ..place.result(self.options.image_prefix)
        };
        (self.options.observer)(Event::Finished { result: &step });
        self.steps.push(step);
        place.failure(&reason)
    }

    fn call(
        &mut self,
        place: &Place<'_>,
        config: Option<Node>,
        input: Vec<Document>,
    ) -> Result<Vec<Document>, RenderError> {
        self.cancellation.check()?;
        let function = place.function;
        let mut result = place.result(self.options.image_prefix);
        let selected = (!function.selects_all()).then_some(input.len());
        (self.options.observer)(Event::Started { image: &result.image, package: place.package, selected });
        let program = match (built_in(&result.image), self.options.runner) {
            // A package must not run programs on the machine that renders it, so there is nothing like kpt's `--allow-exec`.
            _ if !function.exec.is_empty() => {
                return Err(self.refuse(place, "programs (`exec`) are not run, only images".into()));
            }
            (Some(function), _) => Program::BuiltIn(function, Context { cancellation: self.cancellation }),
            (None, Some(runner)) => Program::External(runner),
            (None, None) => return Err(self.refuse(place, missing_runner(&result.image))),
        };
        let call = Call {
            program,
            place,
            config,
            keeps_files: self.options.keep_kptfiles,
            allowance: self.allowance.clone(),
        };
        match call.run(input, &mut result) {
            Ok(output) => {
                (self.options.observer)(Event::Finished { result: &result });
                self.steps.push(result);
                Ok(output)
            }
            Err(StepError::Failed) => {
                let reason = failure_reason(&result);
                (self.options.observer)(Event::Finished { result: &result });
                self.steps.push(result);
                Err(place.failure(&reason))
            }
            Err(StepError::Refused(reason)) => Err(self.refuse(place, reason)),
            Err(StepError::Unavailable(reason)) => {
                self.refuse(place, reason.clone());
                Err(RenderError::Unavailable(format!("{} is not available: {reason}", place.title())))
            }
        }
    }
}

/// Returns the paths of all files with these resources.
fn files(resources: &[Document]) -> impl Iterator<Item = String> {
    resources.iter().filter_map(|document| resource::full_path(&document.root).ok())
}

/// Returns the paths of the Kptfiles among these resources.
fn kptfiles(resources: &[Document]) -> Vec<String> {
    files(resources).filter(|path| path.rsplit('/').next() == Some(KPTFILE)).collect()
}

/// Returns a Kptfile that is missing in the output of a function. Its package still has other resources, so the function
/// was not meant to delete it.
fn lost_kptfile<'k>(kptfiles: &'k [String], output: &[Document]) -> Option<&'k String> {
    let left: HashSet<String> = if kptfiles.is_empty() { HashSet::new() } else { files(output).collect() };
    kptfiles.iter().filter(|path| !left.contains(*path)).find(|path| {
        let folder = path.strip_suffix(KPTFILE).unwrap_or_default();
        left.iter().any(|file| file.starts_with(folder))
    })
}

/// kpt passes the resource twice and then rejects the output of the function.
const OVERLAP: &str = "two of its selectors select the same resource";

/// A function in the pipeline of a package.
pub(super) struct Place<'p> {
    /// The folder of the package whose Kptfile contains the function.
    pub folder: &'p str,
    /// The name of the package in messages.
    pub package: &'p str,
    pub function: &'p Function,
    /// Whether the output is discarded.
    pub validates: bool,
}

impl Place<'_> {
    /// Returns the position of the resource in `configPath`. A function does not get it among its resources.
    fn own_config(&self, resources: &[Document]) -> Option<usize> {
        let FunctionConfig::Path(config) = &self.function.config else { return None };
        let (config, package) = (clean_path(config).ok()?, format!("/{}", self.folder));
        resources.iter().position(|Document { root, .. }| {
            path(root) == config && annotation(root, PACKAGE) == Some(&package)
        })
    }

    /// Returns the name of the function in messages.
    fn title(&self) -> &str {
        let Function { name, image, exec, .. } = self.function;
        [name, image, exec].into_iter().find(|text| !text.is_empty()).map_or("", |text| text)
    }

    fn failure(&self, reason: &str) -> RenderError {
        format!("{} failed in package `{}`: {reason}", self.title(), self.package).into()
    }

    fn result(&self, image_prefix: &str) -> FunctionResult {
        FunctionResult {
            name: self.function.name.clone(),
            image: full_image(self.function, image_prefix),
            exec: self.function.exec.clone(),
            validates: self.validates,
            ..FunctionResult::default()
        }
    }
}
