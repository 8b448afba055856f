//! Packages a chart with the real Helm.
//!
//! Helm works on a copy, so the checkout stays as it is, and files that git ignores stay out.

mod dependency;
mod fetch;

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use serde_json::Value;
use solar_core::naming::hash::PayloadHash;
use solar_input::filters;
use solar_render::folder::Files;
use tempfile::TempDir;
use tokio::process::Command;

use self::dependency::{Dependency, Remote, Supply};
pub use self::fetch::{Access, PlainHttp};
use crate::context::Context;
use crate::mirror::unwritable;
use crate::outputs::{Fingerprint, reuse};
use crate::parallel::lock;
use crate::root::Entry;
use crate::unbuilt::{Unbuilt, faults};
use crate::{annotations, git, ignore, kustomize, objects, release, sops, sources};

pub(crate) const CHART_YAML: &str = "Chart.yaml";
/// The most bytes in the folder of a chart, including what `.helmignore` leaves out. A larger folder is probably the wrong one.
const MAX_FOLDER: u64 = 256 << 20;

/// A packaged chart.
#[derive(Clone)]
pub(crate) struct Archive {
    /// `NAME-VERSION.tgz`.
    name: String,
    bytes: Arc<[u8]>,
}

type Fetched = Arc<OnceLock<Result<Archive, Unbuilt>>>;

/// The dependencies that are at hand. Many charts share a few.
#[derive(Default)]
pub(crate) struct Dependencies {
    local: Mutex<BTreeMap<(PathBuf, ignore::Lists), Archive>>,
    remote: Mutex<BTreeMap<Remote, Fetched>>,
    /// The user's Helm repositories.
    repositories: OnceLock<Result<Vec<Value>, Unbuilt>>,
}

/// Returns the files that `helm package` packs for `folder`.
pub(crate) fn files(
    context: &Context<'_>,
    folder: &Path,
    ignored: &ignore::Lists,
) -> Result<Files, Vec<Unbuilt>> {
    let shown = context.root.show(folder);
    let archive = package(context, folder, ignored, &[])?;
    let files = solar_render::unpack(&archive.bytes)
        .map_err(|error| vec![format!("{shown}: {error}, which Flux refuses").into()])?;
    if let Some(name) = kustomize::file_in(folder) {
        context.warn(format!(
            "{shown} is a chart, so its {name} has no effect: move the patches to spec.helm.patches"
        ));
    }
    if !files.keys().any(|path| may_have_objects(path)) {
        let why = format!("{shown} has no templates, so its chart would remove all that clusters run of it");
        return Err(vec![why.into()]);
    }
    let mut errors = Vec::new();
    for (path, bytes) in &files {
        errors.extend(
            sops::check_text(bytes)
                .err()
                .map(|why| format!("{shown}/{path}: {why}, or list it in .helmignore")),
        );
        let text = String::from_utf8_lossy(bytes);
        let is_literal = path.starts_with("crds/") || path.starts_with("templates/") && !text.contains("{{");
        if is_literal && may_have_objects(path) {
            errors.extend(
                solar_input::check_separators(&text).err().map(|why| format!("{shown}/{path}: {why}")),
            );
        }
        if path.split('/').any(|part| part == "templates" || part == "values.yaml") {
            for doubt in annotations::lost_in_text(&text) {
                context.warn(format!("{shown}/{path} {doubt}"));
            }
        }
        if path.starts_with("templates/") && text.split("\n---").any(has_literal_secret) {
            context.warn(format!("{shown}/{path}: a Secret {}", objects::READABLE_SECRET));
        }
    }
    if errors.is_empty() { Ok(files) } else { Err(faults(errors)) }
}

/// Returns whether a document of a template is a Secret that spells out all its data, or a password.
fn has_literal_secret(template: &str) -> bool {
    // An action that ends a block prints nothing.
    let lines = template.lines().filter(|it| it.trim_matches(['{', '}', '-', ' ']) != "end");
    let is_start = |it: &&str| it.starts_with("data:") || it.starts_with("stringData:");
    let is_data = |it: &&str| is_start(it) || !it.starts_with(char::is_alphabetic);
    let data = lines.skip_while(|it| !is_start(it)).take_while(is_data).collect::<Vec<_>>().join("\n");
    if !template.lines().any(|line| line.trim_end() == "kind: Secret") {
        return false;
    }
    if data.contains("{{") {
        // Deeper lines belong to a file within an entry.
        let entries = data.lines().filter(|it| it.starts_with(' ')).filter_map(|it| it.split_once(": "));
        let depth = |key: &str| key.len() - key.trim_start().len();
        let top = entries.clone().map(|it| depth(it.0)).min();
        return entries.filter(|it| Some(depth(it.0)) == top).any(|(key, value)| is_password(key, value));
    }
    solar_input::objects(&format!("apiVersion: v1\nkind: Secret\n{data}"))
        .is_ok_and(|all| all.iter().any(objects::is_filled_secret))
}

/// Returns whether an entry in a template spells out a password. Public charts only spell out settings, such as `type: helm`.
fn is_password(key: &str, value: &str) -> bool {
    // An action that starts with a text, such as `{{ "sesame" | b64enc }}`, prints that text.
    let text = value.split_once("{{").map_or(value.trim_matches(['"', '\'', ' ']), |(_, action)| {
        let quoted = action.trim_start_matches(['-', ' ']).strip_prefix('"');
        quoted.and_then(|it| it.split('"').next()).unwrap_or_default()
    });
    ["pass", "password", "secret", "token", "key"].iter().any(|it| key.to_lowercase().ends_with(it))
        && !key.contains('#')
        && !text.starts_with(['|', '>', '#', '$', '/'])
        && !["", "~", "null", "true", "false", "yes", "no"].contains(&text)
}

/// Returns whether Helm can make objects of the file `path` in a chart or in one of its dependencies.
fn may_have_objects(path: &str) -> bool {
    let (folders, name) = path.rsplit_once('/').unwrap_or(("", path));
    folders.split('/').any(|it| it == "templates" || it == "crds")
        && !name.starts_with(['_', '.'])
        && name != "NOTES.txt"
}

/// Packages `folder` with its dependencies. `trail` has the charts that wait for it.
fn package(
    context: &Context<'_>,
    folder: &Path,
    ignored: &ignore::Lists,
    trail: &[&Path],
) -> Result<Archive, Vec<Unbuilt>> {
    let shown = context.root.show(folder);
    let in_folder = |why: String| vec![Unbuilt::Faulty(why).at(&shown)];
    if trail.contains(&folder) {
        return Err(in_folder("it depends on itself".to_owned()));
    }
    context.note_use(folder);
    let mut entries = context.root.files(folder, true).map_err(faults)?;
    // Otherwise an approval in the Release would change the version that it approves.
    entries.retain(|entry| !has_release(entry));
    ignore::apply(context, folder, ignored, &mut entries, |it| may_have_objects(&it.to_string_lossy()))
        .map_err(faults)?;
    for name in ["Chart.lock", "requirements.lock"] {
        if entries.iter().any(|it| it.name == Path::new(name))
            && git::is_untracked(context.programs, folder, name)
        {
            context.warn(format!(
                "{shown}/{name} is not in git, and the time in it changes the version of the chart: commit it, or list it \
                 in .gitignore"
            ));
        }
    }
    let (file, dependencies) =
        dependency::read(&entries).map_err(|why| vec![format!("{shown}/{why}").into()])?;
    entries.retain(|entry| !dependencies.iter().any(|it| it.is_built_anew(&entry.name)));
    let work = temporary().map_err(in_folder)?;
    let copy = work.path().join("chart");
    copy_files(&entries, &copy).map_err(in_folder)?;

    let (trail, mut errors) = ([trail, &[folder]].concat(), Vec::new());
    for dependency in &dependencies {
        let added =
            supply(context, dependency, &entries, ignored, &trail).and_then(|archive| match archive {
                Some(Archive { name, bytes }) => {
                    write(&copy.join("charts").join(name), &bytes).map_err(|why| vec![why.into()])
                }
                None => Ok(()),
            });
        let causes = added.err().into_iter().flatten();
        errors
            .extend(causes.map(|why| why.at(&format!("{shown}/{file}: the dependency {}", dependency.name))));
    }
    let archives = fs::read_dir(copy.join("charts")).into_iter().flatten().flatten();
    let archives: Vec<_> = archives.map(|it| it.file_name().display().to_string()).collect();
    errors.extend(
        dependency::check_versions(&dependencies, &archives)
            .err()
            .map(|why| format!("{shown}/{file}: {why}").into()),
    );
    if !errors.is_empty() {
        return Err(errors);
    }
    let output = work.path().join("output");
    let archive =
        reuse(context.outputs.map(|it| &it.packaged), fingerprint(&copy, &entries, &archives), || {
            helm(context, Command::new("helm").arg("package").arg(&copy).arg("--destination").arg(&output))
                .map_err(|cause| cause.map(|why| why.replace(&*copy.to_string_lossy(), &shown)))?;
            Ok(only_archive(&output)?)
        });
    let mut errors: Vec<_> = placeholders(&entries, archive.as_ref().ok())
        .iter()
        .map(|why| format!("{shown}/{why}").into())
        .collect();
    match archive {
        Ok(archive) if errors.is_empty() => return Ok(archive),
        Ok(_) => {}
        Err(why) => errors.push(why.at(&shown)),
    }
    Err(errors)
}

/// Returns the fingerprint of the `copy` of a chart, which has its `entries`, and these names in `charts/`.
fn fingerprint(copy: &Path, entries: &[Entry], dependencies: &[String]) -> Option<Fingerprint> {
    let archives = dependencies.iter().map(|it| Path::new("charts").join(it));
    let names = entries.iter().map(|it| it.name.clone()).chain(archives).filter(|it| !copy.join(it).is_dir());
    names.map(|name| fs::read(copy.join(&name)).ok().map(|it| (name, PayloadHash::of_bytes(&it)))).collect()
}

/// Returns an error for each file of Git LFS or git-crypt that is in the `archive`, or may have kept Helm from writing one.
fn placeholders(entries: &[Entry], archive: Option<&Archive>) -> Vec<String> {
    let packed = OnceLock::new();
    let fault = |entry: &Entry| {
        let mut start = Vec::new();
        fs::File::open(&entry.real).ok()?.take(filters::MAX_POINTER as u64).read_to_end(&mut start).ok()?;
        let (why, name) = (filters::check(&start).err()?, entry.name.to_string_lossy());
        let packed = packed.get_or_init(|| solar_render::unpack(&archive?.bytes).ok());
        packed.as_ref().is_none_or(|it| it.contains_key(&*name)).then(|| format!("{name}: {why}"))
    };
    entries.iter().filter_map(fault).collect()
}

/// Returns whether a file of a chart has a Release that `build` reads, or its defaults.
fn has_release(entry: &Entry) -> bool {
    let is_candidate = sources::is_manifest(&entry.name) && !entry.name.starts_with("templates");
    let text = is_candidate
        .then(|| solar_input::text(&entry.real).ok())
        .flatten()
        .filter(|it| it.contains(solar_api::GROUP));
    text.and_then(|it| solar_input::objects(&it).ok()).is_some_and(|objects| {
        objects.iter().any(|it| release::needs_build(it) || crate::defaults::has_kind(it))
    })
}

/// Returns the archive of a dependency of the last chart in `trail`, or `None` if its `entries` have it.
fn supply(
    context: &Context<'_>,
    dependency: &Dependency,
    entries: &[Entry],
    ignored: &ignore::Lists,
    trail: &[&Path],
) -> Result<Option<Archive>, Vec<Unbuilt>> {
    let folder = trail.last().copied().unwrap_or(Path::new("."));
    let committed: Vec<_> =
        entries.iter().filter_map(|it| it.name.to_str()?.strip_prefix("charts/")).collect();
    let archive = match dependency.supply(&committed).map_err(|why| vec![why.into()])? {
        Supply::Committed => return Ok(None),
        Supply::Remote(remote) => remote_archive(context, folder, remote).map_err(|why| vec![why])?,
        Supply::Local(path) => {
            let source = context.root.folder(folder, path).map_err(|why| vec![why.into()])?;
            let key = (source.clone(), ignored.clone());
            let known = lock(&context.dependencies.local).get(&key).cloned();
            let archive = known.map_or_else(|| package(context, &source, ignored, trail), Ok)?;
            lock(&context.dependencies.local).insert(key, archive.clone());
            if !dependency.accepts(&archive.name) {
                let why =
                    format!("its folder gives {}, and not the version {}", archive.name, dependency.version);
                return Err(vec![why.into()]);
            }
            archive
        }
    };
    Ok(Some(archive))
}

/// Takes what `helm dependency build` has left in the chart's `folder`, or else fetches it.
fn remote_archive(context: &Context<'_>, folder: &Path, remote: Remote) -> Result<Archive, Unbuilt> {
    let name = format!("{}-{}.tgz", remote.name, remote.version);
    let path = folder.join("charts").join(&name);
    if path.exists() {
        return Ok(Archive { name, bytes: solar_input::bytes(&context.root.within(&path)?)?.into() });
    }
    let fetched = lock(&context.dependencies.remote).entry(remote.clone()).or_default().clone();
    fetched.get_or_init(|| fetch::archive(context, &remote)).clone()
}

fn helm(context: &Context<'_>, command: &mut Command) -> Result<Vec<u8>, Unbuilt> {
    context.programs.run(command).map_err(|why| why.describe("`helm` is not on the PATH: install Helm"))
}

fn only_archive(folder: &Path) -> Result<Archive, String> {
    let entry = fs::read_dir(folder)
        .ok()
        .and_then(|mut all| all.next()?.ok())
        .ok_or("`helm` has written no archive")?;
    Ok(Archive {
        name: entry.file_name().display().to_string(),
        bytes: solar_input::bytes(&entry.path())?.into(),
    })
}

pub(crate) fn temporary() -> Result<TempDir, String> {
    solar_input::write::private_folder("solar-build-").map_err(unwritable)
}

pub(crate) fn write(path: &Path, bytes: &[u8]) -> Result<(), String> {
    path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, bytes)).map_err(unwritable)
}

fn copy_files(entries: &[Entry], to: &Path) -> Result<(), String> {
    let size: u64 = entries.iter().filter_map(|it| Some(it.real.metadata().ok()?.len())).sum();
    if size > MAX_FOLDER {
        return Err(format!("its files have more than {} MiB: move the large ones out", MAX_FOLDER >> 20));
    }
    for Entry { name, real } in entries {
        let bytes = fs::read(real).map_err(|error| format!("{} cannot be read: {error}", name.display()))?;
        write(&to.join(name), &bytes)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_data_that_a_template_spells_out_is_readable() {
        for (rest, expected) in [
            ("stringData:\n  password: sesame", true),
            ("data: {password: c2VzYW1l}\ntype: {{ .Values.type }}", true),
            ("stringData:\n  password: sesame\n{{- end }}", true),
            ("data:\n  password: {{ .Values.password | b64enc | quote }}", false),
            ("stringData:\n  type: helm\n  url: '{{ .Values.url }}'", false),
            ("stringData:\n  config: |\n    level: info\n{{ toYaml .Values.config | indent 4 }}", false),
            (
                "data:\n{{- range $key, $value := .Values.secrets }}\n  {{ $key }}: {{ $value }}\n{{- end }}",
                false,
            ),
            ("data: {}", false),
            ("data:\n  ca.crt: ''", false),
            ("type: Opaque", false),
        ] {
            let template = format!(
                "{{{{- if .Values.on }}}}\nkind: Secret\nmetadata:\n  name: {{{{ .Release.Name }}}}\n{rest}\n"
            );
            assert_eq!(super::has_literal_secret(&template), expected, "{rest}");
            assert!(!super::has_literal_secret(&template.replace("Secret", "ConfigMap")));
        }
    }

    #[test]
    fn beside_an_action_only_a_password_is_readable() {
        for (rest, expected) in [
            ("  password: sesame", true),
            ("  API_KEY: \"sesame\"", true),
            ("  password: {{ \"sesame\" | b64enc }}", true),
            ("stringData:\n  token: sesame", true),
            ("  type: helm", false),
            ("  secretName: other", false),
            ("  PASSWORD_FILE: password.txt", false),
            ("  ALLOW_EMPTY_PASSWORD: \"yes\"", false),
            ("  password: \"\"", false),
            ("  password: {{ \"\" | b64enc }}", false),
            ("  password: {{ default \"MISSING\" .Values.password | b64enc }}", false),
            ("  token: prefix-{{ .Values.token }}", false),
            ("  # password: example", false),
            ("  tls.key: |\n    {{ .Values.key }}", false),
            ("  config: |\n    key: name", false),
        ] {
            let template = format!("kind: Secret\ndata:\n  host: {{{{ .Release.Name }}}}-db\n{rest}\n");
            assert_eq!(super::has_literal_secret(&template), expected, "{rest}");
        }
    }
}
