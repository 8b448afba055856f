//! Builds the kustomizations that list objects for the management cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

use serde_json::{Value, json};

use crate::context::Context;
use crate::kustomize::{self, Inputs};
use crate::parallel::lock;
use crate::release::Origin;
use crate::root;
use crate::selection::Candidate;

/// kustomize records there from which file an object comes.
const ORIGIN: &str = "config.kubernetes.io/origin";

/// A kustomization that has objects of the controller's kinds.
pub(crate) struct Fleet {
    folder: PathBuf,
    inputs: Inputs,
}

/// Returns the outermost such kustomizations among `files`. An inner one only counts if the outer one lists it.
pub(crate) fn find(context: &Context<'_>, files: &[Candidate<'_>]) -> Vec<Fleet> {
    let by_folder: BTreeMap<_, _> =
        files.iter().filter(|it| it.is_kustomization()).map(|it| (&it.folder, it)).collect();
    let all = by_folder.keys().map(|it| Fleet { inputs: Inputs::of(context, it), folder: it.into() });
    let mut found: Vec<_> = all.filter(|it| it.inputs.has_own_kinds).collect();
    let is_part = |own: &&Fleet| {
        let mut others = found.iter().filter(|it| it.folder != own.folder);
        others.any(|it| it.inputs.paths.contains(&own.folder) || it.surrounds(by_folder[&own.folder]))
    };
    let parts: BTreeSet<_> = found.iter().filter(is_part).map(|it| it.folder.clone()).collect();
    found.retain(|it| !parts.contains(&it.folder));
    found
}

/// Fails unless the kustomization in `folder`, which no Release names, is known to list nothing for the management cluster.
pub(crate) fn check_unused(context: &Context<'_>, folder: &Path) -> Result<(), String> {
    let objects = Inputs::of(context, folder).check(context).map_err(|errors| errors.join("; "));
    match objects.and_then(|()| kustomize::run(context, folder).map_err(|why| why.to_string())) {
        Ok(objects) if objects.iter().any(crate::check::is_own_kind) => Err(
            "it gets objects for the management cluster from elsewhere: pass what kustomize prints with `-f -`".to_owned(),
        ),
        Ok(_) => Ok(()),
        Err(why) => Err(format!("it may list Releases, but cannot be built: {why}")),
    }
}

impl Fleet {
    /// Returns whether kustomize reads `file`.
    pub fn reads(&self, file: &Candidate<'_>) -> bool {
        self.inputs.paths.contains(if file.is_kustomization() { &file.folder } else { &file.real })
    }

    /// Like [`Self::reads`], for a path without links.
    pub fn lists(&self, path: &Path) -> bool {
        self.inputs.paths.contains(path)
    }

    /// Returns whether `file` lies in a folder of which the kustomization picks what counts.
    pub fn surrounds(&self, file: &Candidate<'_>) -> bool {
        let is_below_top = |folder: &&Path| file.top.as_ref().is_some_and(|top| folder.starts_with(top));
        file.folder.ancestors().take_while(is_below_top).any(|it| self.inputs.paths.contains(it))
    }

    /// Fails if a Release also delivers it to its Targets. All charts must be built.
    pub fn check_undelivered(&self, context: &Context<'_>) -> Result<(), String> {
        if !lock(&context.used).contains(&self.folder) {
            return Ok(());
        }
        Err(format!(
            "{} has objects for the management cluster, but a Release delivers it to its Targets: move them, or leave \
             the folder out of -f",
            context.root.show(&self.folder)
        ))
    }

    /// Returns its objects, each with the file that first defines it.
    pub fn objects(&self, context: &Context<'_>) -> Result<Vec<(Origin, Value)>, Vec<String>> {
        self.inputs.check(context)?;
        let shown = context.root.show(&self.folder);
        let unwritable = |error| vec![format!("{shown}: {}", crate::mirror::unwritable(error))];
        let wrapper = tempfile::Builder::new().prefix("solar-build-").tempdir().map_err(unwritable)?;
        let start = wrapper.path().canonicalize().map_err(unwritable)?;
        // kustomize takes no absolute path of a folder.
        let up = start.components().skip(1).map(|_| Component::ParentDir);
        let relative: PathBuf = up.chain(self.folder.components().skip(1)).collect();
        let kustomization =
            json!({ "resources": [relative.to_string_lossy()], "buildMetadata": ["originAnnotations"] });
        fs::write(start.join(kustomize::FILES[0]), kustomization.to_string()).map_err(unwritable)?;
        let objects = kustomize::run(context, &start).map_err(|why| vec![format!("{shown}: {why}")])?;
        crate::selection::warn_of_workloads(context, &shown, &objects);
        Ok(objects.into_iter().map(|it| self.with_origin(context, &start, it)).collect())
    }

    fn with_origin(&self, context: &Context<'_>, start: &Path, mut object: Value) -> (Origin, Value) {
        let mut recorded = None;
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            recorded = metadata.get_mut("annotations").and_then(|it| it.as_object_mut()?.remove(ORIGIN));
            metadata.retain(|key, value| key != "annotations" || *value != json!({}));
        }
        let recorded =
            recorded.and_then(|it| solar_input::parse(it.as_str()?).ok()?.pop()).unwrap_or_default();
        let file = recorded["path"].as_str().filter(|_| recorded["repo"].is_null());
        let file = file.map_or_else(
            || self.folder.join(kustomize::file_in(&self.folder).unwrap_or_default()),
            |path| root::join(start, Path::new(path)),
        );
        let folder = file.parent().unwrap_or(&self.folder).to_owned();
        (Origin { name: context.root.show(&file), real: file, folder }, object)
    }
}
