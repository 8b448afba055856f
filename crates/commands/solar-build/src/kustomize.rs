//! Builds a kustomization with the real kustomize.
//!
//! Many kustomizations read files above their own folder, which kustomize only allows together with all other files of
//! the machine. So each path that it would read is checked first.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_core::naming::hash::PayloadHash;
use solar_input::filters;
use tokio::process::Command;

use crate::context::Context;
use crate::objects::Found;
use crate::outputs::{Fingerprint, reuse};
use crate::programs::Failure;
use crate::unbuilt::{Unbuilt, faults};
use crate::{check, sops};

/// The names that a kustomization can have.
pub const FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The fields whose files have objects or patches.
const WITH_OBJECTS: [&str; 4] = ["resources", "patches", "patchesJson6902", "patchesStrategicMerge"];

/// What a path in a kustomization leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// A file with objects, or another kustomization.
    Resource,
    /// The same, but the objects configure generators or transformers, and may name further files.
    Plugin,
    /// A file that becomes one entry of a Secret.
    SecretFile,
    /// Any other file.
    Data,
}

pub(crate) fn file_in(folder: &Path) -> Option<&'static str> {
    FILES.into_iter().find(|name| folder.join(name).symlink_metadata().is_ok())
}

/// Returns the objects that kustomize prints for `folder`, which is a part of a chart, and the documents of its encrypted files.
/// `has_key` says whether the Release has `spec.decryption`.
pub(crate) fn build(
    context: &Context<'_>,
    folder: &Path,
    has_key: bool,
) -> Result<(Found, Found), Vec<Unbuilt>> {
    let mut inputs = Inputs::of(context, folder);
    let mut written = Found::new();
    for Encrypted { place, file, documents } in std::mem::take(&mut inputs.encrypted) {
        let mut found = documents.iter().filter_map(|it| sops::examine(it, has_key).err());
        let fault = found.next().or_else(|| (!has_key).then(|| sops::NO_KEY.to_owned()));
        inputs.errors.extend(fault.map(|why| format!("{place}: {file}: {why}")));
        written.extend(documents.into_iter().map(|it| (file.clone(), it)));
    }
    inputs.paths.iter().for_each(|path| context.note_use(path));
    inputs.check(context).map_err(faults)?;
    let shown = context.root.show(folder);
    let fingerprint = (!inputs.may_read_more).then_some(inputs.fingerprint);
    let text = reuse(context.outputs.map(|it| &it.kustomized), fingerprint, || printed(context, folder));
    let objects = text.and_then(|it| parse(&it)).map_err(|why| vec![why.at(&shown)])?;
    Ok((objects.into_iter().map(|object| (shown.clone(), object)).collect(), written))
}

/// Runs kustomize on `folder`, whose [`Inputs`] must have been checked.
pub(crate) fn run(context: &Context<'_>, folder: &Path) -> Result<Vec<Value>, Unbuilt> {
    parse(&printed(context, folder)?)
}

fn parse(printed: &str) -> Result<Vec<Value>, Unbuilt> {
    solar_input::objects(printed).map_err(|why| format!("in the output of kustomize, {why}").into())
}

/// Like [`run`], for the text that kustomize prints.
pub(crate) fn printed(context: &Context<'_>, folder: &Path) -> Result<String, Unbuilt> {
    let run = |program: &str, verb: &str| {
        let mut command = Command::new(program);
        context.programs.run(command.args([verb, "--load-restrictor", "LoadRestrictionsNone"]).arg(folder))
    };
    let printed = match run("kustomize", "build") {
        Err(Failure::Missing) => run("kubectl", "kustomize"),
        printed => printed,
    };
    let printed = printed.map_err(|failure| cause(failure).map(|why| without_quotes(&why)))?;
    Ok(String::from_utf8_lossy(&printed).into_owned())
}

/// Tells a failed download from a fault of the files. kustomize quotes the base that it cannot load.
fn cause(failure: Failure) -> Unbuilt {
    match failure {
        Failure::Failed(why) if why.split('\'').any(|it| !it.contains(' ') && is_remote(it)) => {
            Unbuilt::OutOfReach(why)
        }
        other => other.describe("neither `kustomize` nor `kubectl` is on the PATH: install one of them"),
    }
}

/// An encrypted file in a place from which a chart can deliver it.
struct Encrypted {
    /// The kustomization and its field.
    place: String,
    file: String,
    /// Empty for a file that becomes one entry of a Secret.
    documents: Vec<Value>,
}

/// What kustomize would read for one folder.
#[derive(Default)]
pub(crate) struct Inputs {
    /// The files, and the folders with kustomizations.
    pub paths: BTreeSet<PathBuf>,
    /// Whether one of the files has an object of the controller's API group.
    pub has_own_kinds: bool,
    /// It has an entry for each mention of a path, in their order, so that it also shows where each link leads.
    fingerprint: Fingerprint,
    /// Whether it has a remote base, or a plugin whose paths another kustomization could patch.
    may_read_more: bool,
    encrypted: Vec<Encrypted>,
    errors: Vec<String>,
    warnings: Vec<String>,
}

impl Inputs {
    pub fn of(context: &Context<'_>, folder: &Path) -> Self {
        let mut walk = Walk { context, seen: BTreeSet::new(), found: Self::default() };
        walk.kustomization(folder, None);
        walk.found
    }

    /// Returns why kustomize must not run, whatever becomes of the encrypted files.
    pub fn into_first_error(self) -> Option<String> {
        self.errors.into_iter().next()
    }

    /// Passes on the warnings, and fails if kustomize must not run, or if an encrypted file is left.
    pub fn check(&self, context: &Context<'_>) -> Result<(), Vec<String>> {
        self.warnings.iter().for_each(|it| context.warn(it.clone()));
        let encrypted =
            self.encrypted.iter().map(|it| format!("{}: {}: {}", it.place, it.file, sops::REFUSAL));
        let errors: Vec<_> = self.errors.iter().cloned().chain(encrypted).collect();
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }
}

/// Removes the patches, objects and literals that a message of kustomize quotes, because they may contain passwords.
pub fn without_quotes(message: &str) -> String {
    if let Some((start, _)) = message.split_once("literal source") {
        return format!("{start}a generator has a wrong entry in `literals`: write each as KEY=VALUE");
    }
    // The cause follows the configuration of a transformer.
    let message = match message.split_once(" with config: `") {
        Some((start, rest)) => format!("{start}: {}", rest.split_once("`: ").map_or("", |(_, cause)| cause)),
        None => message.to_owned(),
    };
    let quotes = ["[patch: ", " from [", "map[", "{\"", "node contents:"]
        .into_iter()
        .filter_map(|start| message.find(start));
    message[..quotes.min().unwrap_or(message.len())].trim_end_matches([' ', ':']).to_owned()
}

/// Returns the field `name` of `map`. kustomize ignores the case of keys.
fn fields<'a>(map: &'a Value, name: &'static str) -> impl Iterator<Item = &'a Value> {
    let all = map.as_object().into_iter().flatten();
    let found = all.filter(move |(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
    found.flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
}

/// Returns the files that a generator, a patch or a transformer names.
fn data_paths(entry: &Value) -> Vec<&str> {
    let plain =
        ["path", "paths", "env", "envs", "targetFilePath"].into_iter().flat_map(|name| fields(entry, name));
    let replacements = fields(entry, "replacements").flat_map(|it| fields(it, "path"));
    plain.chain(replacements).filter_map(Value::as_str).chain(whole_files(entry)).collect()
}

/// Returns the `files` of a generator, each of which is PATH or KEY=PATH.
fn whole_files(entry: &Value) -> impl Iterator<Item = &str> {
    fields(entry, "files").filter_map(Value::as_str).map(|it| it.split_once('=').map_or(it, |(_, path)| path))
}

/// Returns the paths in a kustomization, each with its field. Some fields also take YAML in place of a path.
fn paths(kustomization: &Value) -> Vec<(&'static str, Role, &str)> {
    let mut paths = Vec::new();
    for (names, role) in [
        (&["resources", "bases", "components"][..], Role::Resource),
        (&["generators", "transformers", "validators"], Role::Plugin),
        (&["crds", "configurations", "patchesStrategicMerge", "patches"], Role::Data),
    ] {
        for name in names {
            paths.extend(
                fields(kustomization, name).filter_map(Value::as_str).map(|path| (*name, role, path)),
            );
        }
    }
    for name in
        ["patches", "patchesJson6902", "replacements", "configMapGenerator", "secretGenerator", "openapi"]
    {
        for entry in fields(kustomization, name) {
            let is_secret = |path: &str| name == "secretGenerator" && whole_files(entry).any(|it| it == path);
            let role = |path: &str| if is_secret(path) { Role::SecretFile } else { Role::Data };
            paths.extend(data_paths(entry).into_iter().map(|path| (name, role(path), path)));
        }
    }
    paths.retain(|(_, _, path)| !path.is_empty());
    paths
}

fn is_remote(path: &str) -> bool {
    let is_scp = path.split_once(':').is_some_and(|(host, _)| host.contains('@') && !host.contains('/'));
    path.contains("://") || is_scp || path.starts_with("github.com/") || path.starts_with("github.com:")
}

/// Returns the documents in `text`, if it is YAML in place of a path.
fn inline(text: &str) -> Option<Vec<Value>> {
    solar_input::objects(text).ok().filter(|all| !all.is_empty() && all.iter().all(Value::is_object))
}

/// Visits all that one kustomization reads.
struct Walk<'a> {
    context: &'a Context<'a>,
    seen: BTreeSet<(PathBuf, Option<PathBuf>)>,
    found: Inputs,
}

impl Walk<'_> {
    fn note(&mut self, shown: &str, content: &[u8]) {
        self.found.fingerprint.push((shown.into(), PayloadHash::of_bytes(content)));
    }

    /// `plugins_of` is the folder of the kustomization whose plugins the objects in `folder` configure, if there is one.
    fn kustomization(&mut self, folder: &Path, plugins_of: Option<&Path>) {
        // kustomize refuses a folder that has several of these files.
        let present = FILES.map(|name| u8::from(folder.join(name).exists()));
        self.note(&self.context.root.show(folder), &present);
        self.found.may_read_more |= plugins_of.is_some();
        // kustomize itself names a loop, and a folder without a kustomization.
        let is_new = self.seen.insert((folder.to_owned(), plugins_of.map(Path::to_owned)));
        let Some(name) = file_in(folder).filter(|_| is_new) else { return };
        self.found.paths.insert(folder.to_owned());
        let file = self.context.root.show(&folder.join(name));
        let text = self.context.root.resolve(folder, name).and_then(|it| solar_input::text(&it));
        self.note(&file, text.as_deref().unwrap_or_default().as_bytes());
        let documents = text.and_then(|it| solar_input::parse(&it)).unwrap_or_else(|why| {
            self.found.errors.push(format!("{file}: {why}"));
            Vec::new()
        });
        for kustomization in &documents {
            if ["helmCharts", "helmChartInflationGenerator"]
                .into_iter()
                .any(|it| fields(kustomization, it).any(Value::is_object))
            {
                self.found.errors.push(format!(
                    "{file}: helmCharts needs a plugin of kustomize: give each chart a Release of its own"
                ));
            }
            if !self.context.is_earlier {
                let entries = WITH_OBJECTS.into_iter().flat_map(|it| fields(kustomization, it));
                let patches = entries.flat_map(|it| fields(it, "patch")).filter_map(Value::as_str);
                let mistakes = patches.filter_map(|it| solar_input::check_separators(it).err());
                self.found.errors.extend(mistakes.map(|why| format!("{file}: in a patch, {why}")));
            }
            for (field, role, path) in paths(kustomization) {
                let plugins_of = match role {
                    Role::Resource => plugins_of,
                    Role::Plugin => Some(folder),
                    Role::SecretFile | Role::Data => None,
                };
                self.visit(&format!("{file}: {field}"), folder, (role, path), plugins_of);
            }
        }
    }

    /// Checks `path`, which is relative to `folder`. `place` names the field that has it.
    fn visit(&mut self, place: &str, folder: &Path, path: (Role, &str), plugins_of: Option<&Path>) {
        if let Err(why) = self.try_visit(place, folder, path, plugins_of) {
            self.found.errors.push(format!("{place}: {why}"));
        }
    }

    fn try_visit(
        &mut self,
        place: &str,
        folder: &Path,
        (role, path): (Role, &str),
        plugins_of: Option<&Path>,
    ) -> Result<(), String> {
        let documents = if let Some(documents) = inline(path) {
            solar_input::check_separators(path)?;
            documents
        } else if path.contains('\n') {
            // Broken YAML, which kustomize names.
            return Ok(());
        } else if path.to_lowercase().contains("file://") {
            return Err("file:// could lead anywhere: write a relative path".to_owned());
        } else if is_remote(path) && !folder.join(path).exists() {
            self.found.may_read_more = true;
            self.found.warnings.push(format!(
                "{place} is fetched for each build, so the same commit may give another chart"
            ));
            return Ok(());
        } else {
            let real = self.context.root.resolve(folder, path)?;
            if real.is_dir() {
                self.kustomization(&real, plugins_of);
                return Ok(());
            }
            self.found.paths.insert(real.clone());
            let file = self.context.root.show(&real);
            let in_file = |why: String| format!("{file}: {why}");
            let bytes = solar_input::bytes(&real).map_err(in_file)?;
            self.note(&file, &bytes);
            filters::check(&bytes).map_err(in_file)?;
            let text = String::from_utf8_lossy(&bytes);
            if sops::is_encrypted(&text) {
                let documents = match (role, plugins_of) {
                    (Role::Resource, None) => solar_input::objects(&text).map_err(in_file)?,
                    (Role::SecretFile, _) => Vec::new(),
                    _ => return Err(in_file(sops::REFUSAL.to_owned())),
                };
                self.found.encrypted.push(Encrypted {
                    place: place.to_owned(),
                    file: file.clone(),
                    documents,
                });
            }
            if WITH_OBJECTS.iter().any(|field| place.ends_with(field)) {
                solar_input::check_separators(&text).map_err(in_file)?;
            }
            if plugins_of.is_none() {
                self.found.has_own_kinds |= text.contains(solar_api::GROUP)
                    && solar_input::objects(&text).map_or(true, |all| all.iter().any(check::is_own_kind));
                return Ok(());
            }
            solar_input::objects(&text).map_err(in_file)?
        };
        if let Some(folder) = plugins_of {
            for path in documents.iter().flat_map(data_paths) {
                self.visit(place, folder, (Role::Data, path), None);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_program_a_timeout_or_a_failed_download_is_out_of_reach() {
        let failed = |said: &str| Failure::Failed(format!("`kustomize` has failed: {said}"));
        for (failure, expected) in [
            (Failure::Missing, true),
            (Failure::Unfinished("`kustomize` was interrupted".to_owned()), true),
            (failed("accumulating resources from 'https://git.example/b': no route"), true),
            (failed("accumulating resources from '../b': no matches for Id"), false),
            (failed("the plugin is not on the PATH"), false),
        ] {
            let found = cause(failure);
            assert_eq!(matches!(found, Unbuilt::OutOfReach(_)), expected, "{found}");
        }
    }

    #[test]
    fn every_field_that_names_a_file_is_found() {
        let text = "
            Resources: [1]
            resources: [a]
            bases: [b]
            components: [c]
            generators: [d]
            transformers: [e]
            validators: [f]
            crds: [g]
            configurations: [h]
            patchesStrategicMerge: [i]
            patches: [{path: j}, {patch: inline, target: {kind: A}}]
            patchesJson6902: [{PATH: k}]
            replacements: [{path: l}, {source: {fieldPath: metadata.name}}]
            configMapGenerator: [{files: [m, key=o], envs: [p], literals: [a=b]}]
            secretGenerator: [{env: q}]
            openapi: {path: r}
            images: [{name: no-path}]";
        let kustomization = solar_input::parse(text).unwrap().remove(0);
        let mut found: Vec<_> = paths(&kustomization).into_iter().map(|(_, _, path)| path).collect();
        found.sort_unstable();
        assert_eq!(found.concat(), "abcdefghijklmopqr");
    }

    #[test]
    fn a_message_keeps_its_cause_and_loses_what_it_quotes() {
        for (message, expected) in [
            (
                "trouble with config: ` patch: key: s3cret `: unable to parse SM or JSON patch from [s3cret]",
                "trouble: unable to parse SM or JSON",
            ),
            ("trouble with config: ` patch: key: s3cret", "trouble"),
            ("missing name in object map[key:s3cret]", "missing name in object"),
            ("wrong node kind: node contents: key:s3cret", "wrong node kind"),
            ("no matches for Id", "no matches for Id"),
        ] {
            assert_eq!(without_quotes(message), expected.replace("JSON", "JSON patch"));
        }
    }

    #[test]
    fn an_address_is_told_from_a_path() {
        for (path, expected) in [
            ("https://git.example/a//b?ref=v1", true),
            ("git@git.example:a/b", true),
            ("github.com/a/b/c?ref=v1", true),
            ("../base", false),
            ("rbac/system:a@b.yaml", false),
        ] {
            assert_eq!(is_remote(path), expected, "{path}");
        }
    }
}
