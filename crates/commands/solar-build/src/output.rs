//! Writes the objects of a build.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};

use crate::built::Object;

/// The first line of each file. Only files with it are ever replaced or deleted.
const MARK: &str = "# Written by `solar-controller build`. Edit its sources instead.\n";

/// Returns whether `text` is a file that `build` has written.
pub fn is_own(text: &str) -> bool {
    text.starts_with(MARK.trim_end())
}

/// Returns `object` as a YAML document that kubectl reads as the same object.
fn document(object: &Value) -> String {
    // The library does not quote all texts that YAML 1.1 takes for something else.
    let is_faithful =
        |text: &String| solar_input::documents(text).is_ok_and(|read| read == std::slice::from_ref(object));
    let yaml = serde_saphyr::to_string(object)
        .ok()
        .filter(|text| !text.contains(is_unprintable))
        .filter(is_faithful);
    yaml.unwrap_or_else(|| {
        let escaped =
            |it: char| if is_unprintable(it) { format!("\\u{:04x}", u32::from(it)) } else { it.to_string() };
        format!("{object:#}\n").chars().map(escaped).collect()
    })
}

/// Returns whether a terminal would obey `character`, or a YAML parser would not keep it.
fn is_unprintable(character: char) -> bool {
    character != '\n' && character.is_control()
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns all objects as one YAML stream.
pub fn stream(objects: &[Object]) -> String {
    objects.iter().flat_map(|object| ["---\n".to_owned(), document(&object.value)]).collect()
}

/// Returns `NAMESPACE_KIND_NAME.yaml`. The kind of another API group is followed by that group.
fn file_name(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut kind = text(&object["kind"]).to_lowercase();
    let group = crate::group(object);
    if !["", solar_api::GROUP].contains(&group) {
        kind = format!("{kind}.{group}");
    }
    let parts = [text(&object["metadata"]["namespace"]), kind, text(&object["metadata"]["name"])];
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-' || it == '.';
    let safe = |part: &String| {
        part.chars().map(|it| if is_plain(it) { it } else { '-' }).take(80).collect::<String>()
    };
    let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let name = parts.iter().map(safe).collect::<Vec<_>>().join("_");
    let whole = parts.join("_");
    if name == whole {
        format!("{name}.yaml")
    } else {
        format!("{name}_{}.yaml", solar_core::naming::hash::hash8(&whole))
    }
}

/// Returns whether two files only differ in the commit that they name. Otherwise committing the output would change it.
fn has_same_object(one: &str, other: &str) -> bool {
    let without_commit = |text: &str| {
        let mut object = solar_input::objects(text).ok()?.pop()?;
        if let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut)
        {
            annotations.remove(SOURCE_COMMIT_ANNOTATION);
            annotations.remove(SOURCE_SUBJECT_ANNOTATION);
        }
        Some(object)
    };
    one == other || without_commit(one).is_some_and(|object| Some(object) == without_commit(other))
}

/// The files for a folder.
#[derive(Debug)]
pub struct Folder<'a> {
    path: &'a Path,
    /// The files that are new or differ.
    changed: BTreeMap<PathBuf, String>,
    /// The files of earlier builds whose objects are gone.
    pub stale: Vec<PathBuf>,
}

impl<'a> Folder<'a> {
    /// Compares `objects` with the files in `path`. Writes nothing.
    pub fn compare(path: &'a Path, objects: &[Object]) -> Result<Self, String> {
        let mut changed = BTreeMap::new();
        for Object { file, value, .. } in objects {
            if changed
                .insert(path.join(file_name(value)), format!("{MARK}---\n{}", document(value)))
                .is_some()
            {
                return Err(format!(
                    "{file}: two objects would be written to {}: give each a name",
                    file_name(value)
                ));
            }
        }
        let mut stale = Vec::new();
        if path.exists() {
            let entries =
                fs::read_dir(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
            for file in entries.flatten().map(|entry| entry.path()) {
                let text =
                    file.is_file().then(|| solar_input::text(&file).ok()).flatten().unwrap_or_default();
                match (is_own(&text), changed.get(&file)) {
                    (true, None) => stale.push(file),
                    (true, Some(wanted)) if has_same_object(wanted, &text) => drop(changed.remove(&file)),
                    (false, Some(_)) => {
                        return Err(format!(
                            "{} was not written by `build`: move it, or name another folder",
                            file.display()
                        ));
                    }
                    (true, Some(_)) | (false, None) => {}
                }
            }
        }
        stale.sort();
        Ok(Self { path, changed, stale })
    }

    /// Writes all files under other names, and only then renames them.
    pub fn write(&self) -> Result<(), String> {
        let unwritable =
            |path: &Path, error: std::io::Error| format!("cannot write {}: {error}", path.display());
        fs::create_dir_all(self.path).map_err(|error| unwritable(self.path, error))?;
        let mut written = Vec::new();
        for (path, text) in &self.changed {
            let partial = tempfile::Builder::new()
                .permissions(fs::Permissions::from_mode(0o666))
                .tempfile_in(self.path);
            let partial =
                partial.and_then(|mut it| it.write_all(text.as_bytes()).map(|()| it.into_temp_path()));
            written.push((partial.map_err(|error| unwritable(path, error))?, path));
        }
        written
            .into_iter()
            .try_for_each(|(partial, path)| partial.persist(path).map_err(|it| unwritable(path, it.error)))
    }

    /// Deletes the [`stale`](Self::stale) files.
    pub fn prune(&self) -> Result<(), String> {
        let delete = |path: &PathBuf| {
            fs::remove_file(path).map_err(|error| format!("cannot delete {}: {error}", path.display()))
        };
        self.stale.iter().try_for_each(delete)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_object_has_a_file_of_its_own_within_the_folder() {
        for (version, kind, namespace, name, expected) in [
            ("solar.opendefense.cloud/v1alpha1", "Release", "fleet", "shop", "fleet_release_shop.yaml"),
            ("v1", "Namespace", "", "fleet", "namespace_fleet.yaml"),
            ("a.example/v1", "Release", "fleet", "shop", "fleet_release.a.example_shop.yaml"),
        ] {
            let object = json!({ "apiVersion": version, "kind": kind, "metadata": { "namespace": namespace, "name": name } });
            assert_eq!(file_name(&object), expected);
        }
        let [one, other] = ["../a:b", "../a/b"]
            .map(|name| file_name(&json!({ "kind": "Role", "metadata": { "name": name } })));
        assert!(one != other && one.starts_with("role_..-a-b_") && !other.contains('/'), "{one} {other}");
    }
}
