//! Finds the files that `-f` names, as kubectl does.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{fs, io};

use serde_json::Value;

use crate::built::Object;
use crate::{defaults, release};

pub(crate) const NO_OBJECT: &str = "the files contain no object; -R also reads the folders within a folder";
pub(crate) const MISSPELT: &str = "is left out: write its extension in lower case if it is a manifest";

/// The files with manifests. Each is read once, when it is first needed.
#[derive(Debug)]
pub struct Sources {
    pub(crate) files: Vec<Source>,
    start: PathBuf,
    /// The folders among the paths.
    pub(crate) folders: Vec<PathBuf>,
    /// Whether they are read with their subfolders.
    is_recursive: bool,
    /// The links to folders within those. They are not followed, because they may form a loop.
    pub(crate) linked_folders: Vec<PathBuf>,
    /// The files such as `web.YAML`, which kubectl does not read either.
    pub(crate) misspelt: Vec<PathBuf>,
}

#[derive(Debug)]
pub(crate) struct Source {
    pub path: PathBuf,
    /// The folder in which it was found, unless the user has named the file itself.
    pub found_in: Option<PathBuf>,
    content: OnceLock<Content>,
}

#[derive(Debug)]
pub(crate) struct Content {
    pub objects: Result<Vec<Value>, String>,
    /// Whether it has objects of our API group. For a file that cannot be parsed, whether it may have.
    pub has_own_kinds: bool,
}

impl Source {
    pub fn is_standard_input(&self) -> bool {
        self.path == Path::new("-")
    }

    /// Returns its name for messages.
    pub fn name(&self) -> String {
        if self.is_standard_input() { "standard input".to_owned() } else { self.path.display().to_string() }
    }

    pub fn content(&self) -> &Content {
        self.content.get_or_init(|| {
            let text = solar_input::text(&self.path);
            let objects = text.clone().and_then(|text| solar_input::written_objects(&text));
            let has_own_kinds = match &objects {
                Ok(objects) => objects.iter().any(crate::check::is_own_kind),
                Err(_) => text.map_or(true, |text| text.contains(&format!("{}/v1", solar_api::GROUP))),
            };
            Content { objects, has_own_kinds }
        })
    }
}

impl Sources {
    /// Lists the files in `paths`, and reads standard input if one of them is `-`.
    pub fn list(paths: &[PathBuf], is_recursive: bool) -> Result<Self, String> {
        let (mut files, mut linked_folders, mut misspelt) = (Vec::new(), Vec::new(), Vec::new());
        for path in paths {
            let unreadable = |error: io::Error| format!("cannot read {}: {error}", path.display());
            let (mut found, found_in) = (Vec::new(), path.is_dir().then(|| path.clone()));
            collect(path, is_recursive, &mut found).map_err(unreadable)?;
            linked_folders.extend(found.extract_if(.., |it| it.is_dir()).filter(|_| is_recursive));
            misspelt.extend(found.extract_if(.., |it| found_in.is_some() && is_misspelt(it)));
            files.extend(found.into_iter().map(|path| Source {
                path,
                found_in: found_in.clone(),
                content: OnceLock::new(),
            }));
        }
        for file in files.iter().filter(|file| file.is_standard_input()) {
            file.content();
        }
        misspelt.retain(|it| !paths.contains(it));
        let start = paths.iter().find(|path| path.is_dir() || path.is_file()).cloned();
        let folders = paths.iter().filter(|path| path.is_dir()).cloned().collect();
        Ok(Self {
            files,
            start: start.unwrap_or_else(|| ".".into()),
            folders,
            is_recursive,
            linked_folders,
            misspelt,
        })
    }

    /// Returns the folders that are read with their subfolders.
    pub(crate) fn whole_folders(&self) -> &[PathBuf] {
        if self.is_recursive { &self.folders } else { &[] }
    }

    /// Returns the path from which the checkout is looked for.
    pub fn start(&self) -> &Path {
        &self.start
    }

    /// Returns whether a Release has one of the fields that only [`build`](crate::build) understands, or has defaults.
    pub fn need_build(&self) -> bool {
        self.files.iter().flat_map(|file| file.content().objects.iter().flatten()).any(release::needs_build)
            || defaults::may_apply(&self.files)
    }

    /// Returns the objects as they are written, or the first error.
    pub fn objects(&self) -> Result<Vec<Object>, String> {
        let all = self.all_objects()?;
        if all.is_empty() { Err(NO_OBJECT.to_owned()) } else { Ok(all) }
    }

    /// Like [`Self::objects`], for files that may have none.
    pub fn all_objects(&self) -> Result<Vec<Object>, String> {
        let mut all = Vec::new();
        for file in self.files.iter().filter(|it| !defaults::is_in(it)) {
            let objects = file.content().objects.as_ref().map_err(|why| format!("{}: {why}", file.name()))?;
            all.extend(objects.iter().map(|value| Object {
                file: file.name(),
                value: value.clone(),
                ..Object::default()
            }));
        }
        Ok(all)
    }
}

/// Returns the objects below `folder` that `-f` leaves out: in its subfolders without `-R`, or in a file such as `web.YAML`. What a
/// kustomization leaves out is left out on purpose.
pub fn overlooked(folder: &Path, is_recursive: bool) -> Vec<Object> {
    let (mut objects, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(inner) = folders.pop() {
        let entries = fs::read_dir(&inner).ok().filter(|_| crate::kustomize::file_in(&inner).is_none());
        for entry in
            entries.into_iter().flatten().flatten().filter(|it| !crate::root::is_hidden(&it.file_name()))
        {
            let path = entry.path();
            let is_read = is_manifest(&path) && (is_recursive || inner == folder);
            if entry.file_type().is_ok_and(|it| it.is_dir()) {
                folders.push(path);
            } else if !is_read && path.is_file() && (is_manifest(&path) || is_misspelt(&path)) {
                objects.extend(
                    Sources::list(&[path], false).and_then(|it| it.all_objects()).unwrap_or_default(),
                );
            }
        }
    }
    objects
}

/// Returns whether kubectl would read this file in a folder.
pub fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|it| ["yaml", "yml", "json"].iter().any(|known| it == *known))
}

/// Returns whether only the case of its extension keeps a file from being a manifest.
pub(crate) fn is_misspelt(path: &Path) -> bool {
    !is_manifest(path) && is_manifest(Path::new(&path.as_os_str().to_ascii_lowercase()))
}

/// Adds the manifests in `path`, also misspelt ones, and the links to folders.
fn collect(path: &Path, is_recursive: bool, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if !path.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        if !entry.file_type()?.is_dir() {
            files.extend((is_manifest(&path) || is_misspelt(&path) || path.is_dir()).then_some(path));
        } else if is_recursive {
            collect(&path, is_recursive, files)?;
        }
    }
    Ok(())
}
