//! Reads the checkout.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_process::git::{self, Git};

use crate::cluster::OWN_API;
use crate::files::{APPLY, FOLDER, REGISTRY};

const UNREADABLE: &str = "git cannot read this checkout: check that `git status` works";

/// The checkout around the working directory.
pub(crate) struct Checkout {
    /// Its top folder, without links.
    pub top: PathBuf,
}

/// A file that has a Registry.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Manifest {
    /// Its path within the checkout.
    pub path: PathBuf,
    pub objects: Vec<Value>,
}

/// The parts of a fleet that the checkout has, in any folder. A user may have moved or renamed the files of `init`.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub registries: Vec<Manifest>,
    /// A file with a Release, or with defaults for Releases.
    pub release: Option<PathBuf>,
    /// A file that runs `apply`.
    pub workflow: Option<PathBuf>,
}

impl Contents {
    /// Notes the parts in one file. It need not be YAML, as with the templates of a chart.
    fn add(&mut self, path: PathBuf, text: &str) -> Result<(), String> {
        let lines = || text.lines().filter(|it| !it.trim_start().starts_with('#'));
        let mut kinds = lines().flat_map(|it| it.split("kind").skip(1));
        if text.contains(OWN_API)
            && kinds.any(|it| it.trim_start_matches(['"', '\'', ':', ' ']).starts_with("Release"))
        {
            self.release.get_or_insert_with(|| path.clone());
        }
        if lines().any(|it| it.contains(APPLY)) {
            self.workflow.get_or_insert_with(|| path.clone());
        }
        let is_own = path == Path::new(REGISTRY);
        if is_own || (text.contains(OWN_API) && text.contains("hostname")) {
            let objects =
                solar_input::written_objects(text).map_err(|why| format!("{}: {why}", path.display()))?;
            if is_own || objects.iter().any(|it| it["kind"] == "Registry") {
                self.registries.push(Manifest { path, objects });
            }
        }
        Ok(())
    }
}

impl Checkout {
    pub fn find() -> Result<Self, String> {
        let here = Path::new(".").canonicalize();
        let here = here.map_err(|error| format!("cannot read the working directory: {error}"))?;
        let top = git::top(&here).ok_or_else(|| {
            format!(
                "{} is in no git checkout: go to the fleet's repository, or run `git init` first",
                here.display()
            )
        })?;
        Ok(Self { top })
    }

    /// Returns the text of a file, if it exists.
    pub fn read(&self, path: &Path) -> Result<Option<String>, String> {
        let (file, failed) = (self.top.join(path), |why| format!("cannot read {}: {why}", path.display()));
        match fs::symlink_metadata(&file) {
            Ok(_) => solar_input::text(&file).map(Some).map_err(failed),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(error.to_string())),
        }
    }

    /// Searches all YAML and JSON files that git has, or would add.
    pub async fn contents(&self) -> Result<Contents, String> {
        let git = Git::at(&self.top);
        let listed = git.run(&["ls-files", "-z", "--cached", "--others", "--exclude-standard"]).await;
        let listed = listed.map_err(|_| UNREADABLE)?;
        let paths = listed.split(|it| *it == 0).map(|it| Path::new(OsStr::from_bytes(it)));
        let mut contents = Contents::default();
        for path in paths.chain([Path::new(REGISTRY)]).collect::<BTreeSet<_>>() {
            let is_manifest = path.extension().is_some_and(|it| it == "yaml" || it == "yml" || it == "json");
            if !is_manifest || !self.top.join(path).is_file() {
                continue;
            }
            match self.read(path) {
                Ok(text) => contents.add(path.to_owned(), &text.unwrap_or_default())?,
                Err(why) if path.starts_with(FOLDER) => return Err(why),
                // Other folders may have encrypted or huge files, which `apply` could not read either.
                Err(_) => {}
            }
        }
        Ok(contents)
    }

    /// Fails if `git add` would take `file`, which has a secret.
    pub async fn check_private(&self, file: &Path) -> Result<(), String> {
        let Some(real) = file.canonicalize().ok().filter(|it| it.starts_with(&self.top)) else {
            return Ok(());
        };
        let ignored =
            Git::at(&self.top).ask(&["check-ignore", "--quiet", "--", &real.to_string_lossy()]).await;
        if matches!(ignored, Ok(Some(_))) {
            return Ok(());
        }
        Err(format!(
            "{} is inside the checkout, so its secret could be committed: move it elsewhere",
            file.display()
        ))
    }
}

/// Fails unless a file can be created at `path`. Leaves nothing behind.
pub(crate) fn check_writable(path: &Path) -> Result<(), String> {
    let folder = path.ancestors().skip(1).find(|it| it.exists()).unwrap_or(path);
    tempfile::tempfile_in(folder)
        .map(drop)
        .map_err(|error| format!("cannot write {}: {}", path.display(), error.kind()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_fleet_are_recognized_in_any_file() {
        for (text, expected) in [
            ("apiVersion: API\nkind: Registry\nspec: {hostname: a}", [true, false, false]),
            ("apiVersion: API\r\nkind: 'Release'\r\n", [false, true, false]),
            (r#"{"apiVersion":"API","kind":"ReleaseDefaults"}"#, [false, true, false]),
            ("apiVersion: API\nkind: Target\n# kind: Release", [false; 3]),
            ("apiVersion: other.example/v1\nkind: Release", [false; 3]),
            ("script: [solar-controller apply -f .]", [false, false, true]),
            ("# For solar-controller apply.\n{{ if }}", [false; 3]),
        ] {
            let mut found = Contents::default();
            found.add("a.yaml".into(), &text.replace("API", OWN_API)).unwrap();
            assert_eq!(
                [!found.registries.is_empty(), found.release.is_some(), found.workflow.is_some()],
                expected,
                "{text}"
            );
        }
    }
}
