//! `solar-controller package pull` and `package push`: the files of a PackageRevision in a folder.
//!
//! The file `BASE` in the folder records the version that was last pulled or pushed. With it, both commands avoid
//! overwriting changes that the other side has not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use krm::Package;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::runtime::wait::await_condition;
use serde::{Deserialize, Serialize};
use serde_json::json;
use solar_api::conditions::package_revision::{READY, RENDERED};
use solar_api::{Lifecycle, PackageRevision, PackageRevisionResources};
use solar_cluster::Connection;
use solar_core::naming::hash::sha256_hex;
use solar_core::naming::object::ObjectName;
use solar_core::package_revision::source::Files;
use solar_core::package_revision::{
    ContentMeta, content_hash, content_size, files_patch, new_content, workspace,
};
use solar_core::reporting::condition::{self, Status};
use solar_core::reporting::wording;
use solar_terminal::say;

use crate::adapters::kubernetes::Problem;
use crate::cli::args::connection::{self, ConnectArgs};
use crate::cli::args::values::more_than_zero;
use crate::cli::package::{Folder, tell, warn_of_errors, write_files};

/// The file that records the version of a folder. It is not part of the package.
const BASE: &str = ".package-revision";
/// The largest folder that is read. API servers accept less.
const MAX_BYTES: u64 = 32 << 20;
/// Maximum attempts to write the files while other clients change the same object.
const MAX_ATTEMPTS: u32 = 5;
/// Maximum number of files that a message names.
const MAX_NAMED: usize = 5;

/// Which cluster, and which namespace.
#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// Namespace of the PackageRevision, if REVISION does not contain it; that of the context by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
}

/// Flags of `package pull`.
#[derive(Debug, Args)]
pub struct PullArgs {
    /// The PackageRevision as NAMESPACE/NAME, or as NAME with --namespace
    #[arg(value_name = "REVISION")]
    pub name: String,
    /// A folder that is empty or absent, or one that was pulled or pushed before
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// Which cluster.
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Flags of `package push`.
#[derive(Debug, Args)]
pub struct PushArgs {
    /// The folder of the package
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// The PackageRevision as NAMESPACE/NAME, or as NAME with --namespace. It must be a draft
    #[arg(value_name = "REVISION")]
    pub name: String,
    /// Replace the files in the cluster even if they have changed since the last pull or push
    #[arg(long)]
    pub force: bool,
    /// Wait until the functions have run on the files, and fail if one of them fails
    #[arg(long)]
    pub wait: bool,
    /// How long --wait waits
    #[arg(long, default_value = "5m", value_parser = more_than_zero, value_name = "DURATION")]
    pub timeout: Duration,
    /// Which cluster.
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// The last version that a folder and the cluster had in common.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Base {
    name: String,
    uid: String,
    generation: i64,
    files: Hashes,
}

impl Base {
    fn new(content: &PackageRevisionResources, files: &Files) -> Self {
        let meta = ContentMeta::of(&content.metadata);
        Self { name: meta.name, uid: meta.uid, generation: meta.generation, files: hashes(files) }
    }

    /// Takes the version of a folder out of its files. `None` if it was never pulled or pushed.
    fn take(folder: &mut Folder) -> Result<Option<Self>, String> {
        let Some(text) = folder.package.remove(BASE) else { return Ok(None) };
        let shown = folder.root.join(BASE);
        let refuse = |error| format!("cannot read {}: {error}; delete the file", shown.display());
        serde_json::from_slice(&text).map(Some).map_err(refuse)
    }

    /// Records this version in `folder`. The folder must already have all files of the version: otherwise, the next push would
    /// take its old files for edits.
    fn write(&self, folder: &Folder) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).unwrap_or_default() + "\n";
        write_files(&folder.root, &[(BASE, text.as_bytes())], &[])
    }

    /// Returns whether only functions have changed the files in the cluster since this version.
    fn is_unedited(&self, content: &PackageRevisionResources) -> bool {
        let meta = ContentMeta::of(&content.metadata);
        self.uid == meta.uid && meta.is_unedited_since(self.generation)
    }
}

/// The hash of each file, by its path.
type Hashes = BTreeMap<String, String>;

/// Hashes each file of the package. The same path can be written in several ways in a cluster.
fn hashes(files: &Files) -> Hashes {
    let clean = |path: &String| krm::package::clean_path(path).unwrap_or_else(|_| path.clone());
    let files = files.iter().map(|(path, text)| (clean(path), sha256_hex(text.as_bytes())));
    files.filter(|(path, _)| !is_of_editor(path)).collect()
}

/// Returns the files that are different in `version` than in each of the `others`.
fn changed<'h>(version: &'h Hashes, others: &[&'h Hashes]) -> BTreeSet<&'h str> {
    let paths = others.iter().copied().chain([version]).flat_map(BTreeMap::keys);
    let is_changed = |path: &&String| others.iter().all(|other| other.get(*path) != version.get(*path));
    paths.filter(is_changed).map(String::as_str).collect()
}

/// Names the first files.
fn listed(paths: &BTreeSet<&str>) -> String {
    wording::listed(paths, MAX_NAMED)
}

impl ClusterArgs {
    /// Returns the name in `[NAMESPACE/]NAME`, and these flags with its namespace.
    fn resolve(&self, text: &str) -> Result<(String, Self), String> {
        let (namespace, name) = connection::reference("packagerevision", text, self.namespace.as_deref())?;
        if !ObjectName::new(namespace.unwrap_or("default"), name).is_possible() {
            let shown = namespace.map_or_else(|| name.to_owned(), |namespace| format!("{namespace}/{name}"));
            return Err(format!("no PackageRevision can be named `{shown}`"));
        }
        Ok((name.to_owned(), Self { connect: self.connect.clone(), namespace: namespace.map(str::to_owned) }))
    }

    fn open(&self) -> Result<Packages, String> {
        let connection = self.connect.open()?;
        Ok(Packages(match &self.namespace {
            Some(namespace) => Connection { namespace: namespace.clone(), ..connection },
            None => connection,
        }))
    }
}

/// The packages in the namespace of a connection.
struct Packages(Connection);

impl Packages {
    fn contents(&self) -> Api<PackageRevisionResources> {
        Api::namespaced(self.0.client.clone(), &self.0.namespace)
    }

    fn wait<T>(&self, request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, Problem> {
        self.0.runtime.block_on(request).map_err(Problem::from)
    }

    fn revisions(&self) -> Api<PackageRevision> {
        Api::namespaced(self.0.client.clone(), &self.0.namespace)
    }

    fn revision(&self, name: &str) -> Result<PackageRevision, String> {
        self.wait(self.revisions().get(name)).map_err(|problem| self.explain("read", name, &problem))
    }

    /// Refuses a revision that the controller does not render beside the others of its package.
    fn check_workspace(&self, revision: &PackageRevision) -> Result<(), String> {
        let spec = &revision.spec;
        let fields = format!(
            "spec.repository={},spec.packageName={},spec.workspaceName={}",
            spec.repository, spec.package_name, spec.workspace_name
        );
        let params = ListParams::default().fields(&fields);
        // Not every user may list them, and the controller checks it again.
        let siblings = self.wait(self.revisions().list(&params)).map(|list| list.items).unwrap_or_default();
        workspace::conflict(revision, &siblings).map_or(Ok(()), Err)
    }

    fn content(&self, name: &str) -> Result<Option<PackageRevisionResources>, String> {
        self.wait(self.contents().get_opt(name)).map_err(|problem| self.explain("read", name, &problem))
    }

    /// Returns the errors that functions have reported without failing.
    fn wait_until_rendered(
        &self,
        pushed: &PackageRevisionResources,
        args: &PushArgs,
    ) -> Result<String, String> {
        let ended = |now: Option<&PackageRevisionResources>| rendered(pushed, now).is_some();
        let wait = async {
            tokio::time::timeout(args.timeout, await_condition(self.contents(), &args.name, ended)).await
        };
        let name = &args.name;
        match self.0.runtime.block_on(wait) {
            Ok(Ok(now)) => rendered(pushed, now.as_ref())
                .unwrap_or(Ok(String::new()))
                .map_err(|cause| format!("PackageRevision `{name}` is not rendered: {cause}")),
            Ok(Err(error)) => Err(format!("cannot watch PackageRevision `{name}`: {error}")),
            Err(_) => Err(not_in_time(name, args.timeout, self.revision(name).ok().as_ref())),
        }
    }

    fn explain(&self, verb: &str, name: &str, problem: &Problem) -> String {
        let shown = format!("PackageRevision `{name}` in namespace `{}`", self.0.namespace);
        match problem {
            Problem::NotFound => {
                format!("{shown} not found: create it, or correct the name, --namespace or --context")
            }
            Problem::Conflict | Problem::AlreadyExists => {
                format!("{shown} was changed at the same moment: pull it and push again")
            }
            Problem::TooLarge(_) => format!(
                "{shown} is larger than the API server stores, which is 1.5 MiB unless it is configured otherwise: split \
                 the package, or remove files that it does not need"
            ),
            problem => format!("cannot {verb} {shown}: {problem}"),
        }
    }
}

/// Writes the files of a PackageRevision into a folder.
pub fn pull(args: &PullArgs) -> Result<(), String> {
    let (name, cluster) = args.cluster.resolve(&args.name)?;
    let args = &PullArgs { name, cluster, folder: args.folder.clone() };
    let packages = args.cluster.open()?;
    let Some(content) = packages.content(&args.name)? else {
        let revision = packages.revision(&args.name)?;
        let next = match cause(&revision) {
            Some(cause) => format!("; its condition Ready says: {cause}"),
            None => ": wait for its source, or push some".to_owned(),
        };
        return Err(format!("PackageRevision `{}` has no files yet{next}", args.name));
    };
    let files = &content.spec.resources;
    let shown = args.folder.display();
    let mut package = package_core::files::package(files).map_err(|error| error.to_string())?;
    ignore_files_of_editors(&mut package);
    if let Some((path, _)) = package.files().find(|(path, _)| is_private(path)) {
        return Err(format!("`{path}` of PackageRevision `{}` is not a package file: remove it", args.name));
    }
    fs::create_dir_all(&args.folder).map_err(|error| format!("cannot create {shown}: {error}"))?;
    let mut folder = read_folder(&args.folder)?;
    let old = Base::take(&mut folder)?;
    let local = hashes(&texts(&folder)?);
    let base = Base::new(&content, files);
    let edits = match &old {
        // The folder is empty, or the first pull was interrupted.
        None if folder.others.is_empty()
            && local.iter().all(|(path, hash)| base.files.get(path) == Some(hash)) =>
        {
            BTreeSet::new()
        }
        None => return Err(format!("{shown} is not empty and was not pulled: choose another folder")),
        Some(old) if old.name != base.name => {
            return Err(format!("{shown} has PackageRevision `{}`: choose another folder", old.name));
        }
        Some(old) if old.uid != base.uid && local != base.files => {
            return Err(format!(
                "{shown} has the files of another PackageRevision `{}`, which was deleted, or is in another cluster or \
                 namespace: pull into another folder, or push these files",
                old.name
            ));
        }
        // After an interrupted pull, the folder has files of both versions.
        Some(old) => changed(&local, &[&old.files, &base.files]),
    };
    let theirs = old.as_ref().map(|old| changed(&base.files, &[&old.files, &local])).unwrap_or_default();
    if !edits.is_disjoint(&theirs) {
        return Err(format!(
            "{shown} has changes that are not pushed: {}; and the cluster has others: {}; pull into another folder, copy \
             your changes into it, and push that one",
            listed(&edits),
            listed(&theirs)
        ));
    }
    for path in &edits {
        match folder.package.get(path) {
            Some(text) => package.insert(path, text).map_err(|error| error.to_string())?,
            None => drop(package.remove(path)),
        }
    }
    folder.save(&package)?;
    if old.as_ref() != Some(&base) {
        base.write(&folder)?;
    }
    let pulled = &changed(&base.files, &[&local]) - &edits;
    let pulled = (!pulled.is_empty()).then(|| format!("pulled {} into {shown}", listed(&pulled)));
    let kept = (!edits.is_empty()).then(|| format!("not pushed yet: {}", listed(&edits)));
    say(&match (pulled, kept) {
        (None, None) => format!("{shown} is up to date"),
        (None, Some(kept)) => format!("nothing new in the cluster; {kept}"),
        (Some(pulled), None) => pulled,
        (Some(pulled), Some(kept)) => format!("{pulled}; {kept}"),
    });
    Ok(())
}

/// Replaces the files of a PackageRevision with those of a folder.
pub fn push(args: &PushArgs) -> Result<(), String> {
    let (name, cluster) = args.cluster.resolve(&args.name)?;
    let args = &PushArgs { name, cluster, folder: args.folder.clone(), ..*args };
    let mut folder = read_folder(&args.folder)?;
    let base = Base::take(&mut folder)?.filter(|base| base.name == args.name);
    let files = texts(&folder)?;
    let shown = args.folder.display();
    if !files.contains_key("Kptfile") {
        return Err(format!(
            "{shown} has no Kptfile: create one with `solar-controller package init {shown}`"
        ));
    }
    for link in &folder.others {
        tell(&format!("warning: {} is a link or a special file, and is not pushed", link.display()));
    }
    let packages = args.cluster.open()?;
    let revision = packages.revision(&args.name)?;
    if revision.status.as_ref().is_some_and(|status| status.revision.is_some()) {
        return Err(format!(
            "PackageRevision `{0}` is published, and its files cannot be changed: create another one with `copyFrom: {{name: \
             {0}}}` in `spec.source`",
            args.name
        ));
    }
    if revision.spec.lifecycle != Lifecycle::Draft {
        return Err(format!(
            "PackageRevision `{}` is {}, and only drafts can be changed: set `spec.lifecycle` to Draft",
            args.name,
            revision.spec.lifecycle.as_str()
        ));
    }
    packages.check_workspace(&revision)?;
    let upload =
        Upload { args, packages: &packages, revision: &revision, base: base.as_ref(), files: &files };
    let (after, changed) = upload.send()?;
    Base::new(&after, &files).write(&folder)?;
    say(&match &*changed {
        "" => format!("PackageRevision `{}` has these files already", args.name),
        changed => {
            let size = content_size(&files);
            format!("pushed {changed} to PackageRevision `{}`, {size} bytes in all", args.name)
        }
    });
    if args.wait {
        warn_of_errors(&packages.wait_until_rendered(&after, args)?);
        say(&format!("PackageRevision `{}` is rendered: pull it to see the result", args.name));
    }
    Ok(())
}

/// Returns how the rendering of the files `pushed`, or of newer ones, has ended: the errors that functions have reported
/// without failing, or the failure. `None` if it has not ended.
fn rendered(
    pushed: &PackageRevisionResources,
    now: Option<&PackageRevisionResources>,
) -> Option<Result<String, String>> {
    let Some(now) = now.filter(|now| now.metadata.uid == pushed.metadata.uid) else {
        return Some(Err("the files were deleted".to_owned()));
    };
    let conditions = now.status.as_ref().map(|status| &*status.conditions).unwrap_or_default();
    let rendered = condition::find(conditions, RENDERED)
        .filter(|rendered| rendered.observed_generation >= pushed.metadata.generation)?;
    let message = rendered.message.clone();
    Some(if rendered.status == Status::True.as_str() { Ok(message) } else { Err(message) })
}

/// Returns why a revision is not ready.
fn cause(revision: &PackageRevision) -> Option<&str> {
    let ready = condition::find(&revision.status.as_ref()?.conditions, READY)?;
    Some(&*ready.message).filter(|message| !message.is_empty())
}

/// Explains why `push --wait` has given up. `Ready` has the cause of faults that the controller retries.
fn not_in_time(name: &str, timeout: Duration, revision: Option<&PackageRevision>) -> String {
    format!(
        "PackageRevision `{name}` is not rendered after {} s: look at its conditions, and whether a controller for \
         PackageRevisions runs{}",
        timeout.as_secs(),
        revision
            .and_then(cause)
            .map(|cause| format!("; its condition Ready says: {cause}"))
            .unwrap_or_default()
    )
}

/// Files that are written to the cluster.
struct Upload<'u> {
    args: &'u PushArgs,
    packages: &'u Packages,
    revision: &'u PackageRevision,
    base: Option<&'u Base>,
    files: &'u Files,
}

impl Upload<'_> {
    /// Writes the files. Returns the object and the names of the changed files.
    fn send(&self) -> Result<(PackageRevisionResources, String), String> {
        let Self { args, packages, revision, files, .. } = self;
        let contents = packages.contents();
        let mut attempt = 1;
        loop {
            let before = packages.content(&args.name)?;
            let old = before.as_ref().map(|content| hashes(&content.spec.resources)).unwrap_or_default();
            let new = hashes(files);
            let changed = listed(&changed(&new, &[&old]));
            let written = match before {
                Some(content) if changed.is_empty() => return Ok((content, changed)),
                Some(content) => {
                    self.check(&content, &old, &new)?;
                    let patch = Patch::Merge(json!({
                        "metadata": {
                            "uid": content.metadata.uid,
                            "resourceVersion": content.metadata.resource_version,
                        },
                        "spec": { "resources": files_patch(&content.spec.resources, files) },
                    }));
                    packages.wait(contents.patch(&args.name, &PatchParams::default(), &patch))
                }
                None => {
                    let content = new_content(revision, (*files).clone());
                    packages.wait(contents.create(&PostParams::default(), &content))
                }
            };
            match written {
                Ok(content) => return Ok((content, changed)),
                // Most often the controller has just written the status of a rendering.
                Err(Problem::Conflict | Problem::AlreadyExists) if attempt < MAX_ATTEMPTS => attempt += 1,
                Err(problem) => {
                    return Err(packages.explain("write", &args.name, &refusal(problem, files)));
                }
            }
        }
    }

    /// Refuses to overwrite changes that the folder does not have.
    fn check(&self, content: &PackageRevisionResources, old: &Hashes, new: &Hashes) -> Result<(), String> {
        let hash = content_hash(&content.spec.resources);
        let is_untouched = ContentMeta::of(&content.metadata).is_from_source(&hash);
        if self.args.force || is_untouched || self.base.is_some_and(|base| base.is_unedited(content)) {
            return Ok(());
        }
        let (theirs, advice) = match self.base {
            Some(base) => (changed(old, &[&base.files, new]), "pull them first"),
            None => (
                changed(old, &[new]),
                "pull into another folder, copy your changes into it, and push that one",
            ),
        };
        if theirs.is_empty() {
            return Ok(());
        }
        Err(format!(
            "PackageRevision `{}` was changed in the cluster and {} does not have these changes: {}; {advice}, or push with \
             --force to discard them",
            self.args.name,
            self.args.folder.display(),
            listed(&theirs)
        ))
    }
}

/// Returns why `files` were not written. The API server closes the connection once a request exceeds its limit, and then its
/// answer is often lost.
fn refusal(problem: Problem, files: &Files) -> Problem {
    const MAX_REQUEST: usize = 3 << 20;
    match problem {
        Problem::Unreachable(cause) if json!(files).to_string().len() > MAX_REQUEST => {
            Problem::TooLarge(cause)
        }
        problem => problem,
    }
}

/// Reads a folder that is not too large.
fn read_folder(path: &Path) -> Result<Folder, String> {
    let mut left = MAX_BYTES;
    let mut folders = vec![path.to_owned()];
    while let Some(folder) = folders.pop() {
        let refuse = |error| format!("cannot read {}: {error}", folder.display());
        for entry in fs::read_dir(&folder).map_err(refuse)? {
            let entry = entry.map_err(refuse)?;
            let meta = entry.metadata().map_err(refuse)?;
            if meta.is_dir() && entry.file_name() != ".git" {
                folders.push(entry.path());
            } else if meta.is_file() {
                left = left.checked_sub(meta.len()).ok_or_else(|| {
                    let most = MAX_BYTES >> 20;
                    format!(
                        "{} has more than {most} MiB: remove files that are not part of the package",
                        path.display()
                    )
                })?;
            }
        }
    }
    let mut folder = Folder::read(path, |_| true)?;
    ignore_files_of_editors(&mut folder.package);
    folder.others.retain(|path| path.to_str().is_none_or(|path| !is_of_editor(path)));
    Ok(folder)
}

/// Removes the swap and backup files of editors.
fn ignore_files_of_editors(package: &mut Package) {
    let paths: Vec<_> = package.files().map(|(path, _)| path.to_owned()).collect();
    paths.iter().filter(|path| is_of_editor(path)).for_each(|path| drop(package.remove(path)));
}

/// Returns whether an editor has created the file: a swap file of vim, a lock of Emacs, or a backup.
fn is_of_editor(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_swap = |rest: &str| rest.len() == 3 && rest.starts_with("sw");
    name.ends_with('~')
        || name.starts_with(".#")
        || name.starts_with('.') && name.rsplit_once('.').is_some_and(|(_, rest)| is_swap(rest))
}

/// Returns the files of a folder as texts.
fn texts(folder: &Folder) -> Result<Files, String> {
    (folder.package.files())
        .map(|(path, content)| match std::str::from_utf8(content) {
            Ok(text) => Ok((path.to_owned(), text.to_owned())),
            Err(_) => Err(format!(
                "{} is not UTF-8 text, and a PackageRevision has only text: move the file elsewhere",
                folder.root.join(path).display()
            )),
        })
        .collect()
}

/// Whether a file would change how git or these commands work, instead of being part of the package.
fn is_private(path: &str) -> bool {
    path == BASE || path.split('/').any(|part| part.eq_ignore_ascii_case(".git"))
}

#[cfg(test)]
mod tests {
    use solar_core::package_revision::status::PackageProgress;

    use super::*;

    #[test]
    fn a_lost_connection_only_means_too_large_if_the_files_are() {
        for (size, is_too_large) in [(2 << 20, false), (4 << 20, true)] {
            let files = [("large.txt".to_owned(), " ".repeat(size))].into();
            let problem = refusal(Problem::Unreachable("Broken pipe".to_owned()), &files);
            assert_eq!(matches!(problem, Problem::TooLarge(_)), is_too_large);
        }
    }

    #[test]
    fn a_push_that_waits_too_long_names_the_cause_of_a_retry() {
        let revision = |progress: &PackageProgress| {
            let status = progress.update(&Default::default(), 1, jiff::Timestamp::UNIX_EPOCH);
            PackageRevision { status, ..PackageRevision::new("web-v1", Default::default()) }
        };
        let plain = "PackageRevision `web-v1` is not rendered after 60 s: look at its conditions, and whether a \
                     controller for PackageRevisions runs";
        let retrying = revision(&PackageProgress::Retrying("no connection".into()));
        let with_cause = format!("{plain}; its condition Ready says: no connection");
        for (revision, expected) in [
            (None, plain),
            (Some(revision(&PackageProgress::Settled)), plain),
            (Some(retrying), &*with_cause),
        ] {
            assert_eq!(not_in_time("web-v1", Duration::from_secs(60), revision.as_ref()), expected);
        }
    }
}
