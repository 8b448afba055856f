//! `solar-controller package`: kpt packages in folders.

mod get;
pub mod sync;

use std::collections::HashSet;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use krm::package::KPTFILE;
use krm::{
    Event, FunctionError, FunctionOutput, FunctionRunner, Options, Package, PackageInfo, Rendering, Strategy,
};
use package_core::outcome;
use solar_terminal::say;
use tempfile::TempDir;
use tokio::runtime::{self, Runtime};
use tokio::time::Instant;

use self::get::GetArgs;
use self::sync::{PullArgs, PushArgs};
use crate::cli::args::function_runner::FunctionRunnerArgs;
use crate::runtime::signals::Signals;

/// What to do with packages.
#[derive(Debug, Subcommand)]
pub enum PackageCommand {
    /// Run the functions that a package lists in its Kptfile
    Render(RenderArgs),
    /// Merge a new upstream version into a package with local changes
    Upgrade(UpgradeArgs),
    /// Download a package from a git repository
    Get(GetArgs),
    /// Create a kpt package in a folder. Only writes the files that are missing, such as the Kptfile
    Init {
        /// The folder of the package
        #[arg(value_name = "DIR")]
        package: PathBuf,
    },
    /// Run a function on a ResourceList from stdin, and print the result
    Function {
        /// The function
        #[arg(value_parser = PossibleValuesParser::new(krm::built_in_functions()))]
        name: String,
    },
    /// Write the files of a PackageRevision into a folder
    Pull(PullArgs),
    /// Replace the files of a PackageRevision with those of a folder
    Push(PushArgs),
}

/// Flags of `package render`.
#[derive(Debug, Args)]
pub struct RenderArgs {
    /// The folder of the package
    #[arg(value_name = "DIR")]
    pub package: PathBuf,
    /// Write a complete copy with the changes to this empty or absent folder, and do not change the package
    #[arg(short, long, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Write the results of the functions to this file, as a FunctionResultList
    #[arg(long, value_name = "FILE")]
    pub results: Option<PathBuf>,
    /// Do not change the package, and fail if a file would change
    #[arg(long, conflicts_with = "output")]
    pub check: bool,
    /// Runs the functions that are not built in.
    #[command(flatten)]
    pub function_runner: FunctionRunnerArgs,
}

/// Flags of `package upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// The upstream version that the local package was made from
    #[arg(long, value_name = "DIR")]
    pub original: PathBuf,
    /// The new upstream version
    #[arg(long, value_name = "DIR")]
    pub upstream: PathBuf,
    /// The package with local changes
    #[arg(long, value_name = "DIR")]
    pub local: PathBuf,
    /// How to merge the changes
    #[arg(long, default_value_t, value_parser = strategies())]
    pub strategy: Strategy,
    /// Write the upgraded package to this empty or absent folder
    #[arg(short, long, value_name = "DIR")]
    pub output: PathBuf,
}

fn strategies() -> impl TypedValueParser<Value = Strategy> {
    let described = Strategy::ALL.map(|strategy| {
        let help = match strategy {
            Strategy::ResourceMerge => "Merge each resource field by field; in a conflict, upstream wins",
            Strategy::FastForward => "Replace the package, and fail if it has local changes",
            Strategy::ForceDeleteReplace => "Replace the package, and discard local changes",
            Strategy::CopyMerge => "Replace the files that upstream has, and keep the other local files",
        };
        PossibleValue::new(strategy.name()).help(help)
    });
    PossibleValuesParser::new(described).try_map(|name| name.parse::<Strategy>())
}

/// Runs a `package` command.
///
/// # Errors
/// Says why the command failed.
pub fn run(command: PackageCommand) -> Result<(), String> {
    match command {
        PackageCommand::Render(args) => render(&args),
        PackageCommand::Upgrade(args) => upgrade(&args),
        PackageCommand::Get(args) => self::get::get(&args),
        PackageCommand::Init { package } => init(&package),
        PackageCommand::Function { name } => function(&name),
        PackageCommand::Pull(args) => sync::pull(&args),
        PackageCommand::Push(args) => sync::push(&args),
    }
}

fn render(args: &RenderArgs) -> Result<(), String> {
    let folder = Folder::read(&args.package, krm::holds_resources)?;
    args.output.as_deref().map_or(Ok(()), |output| check_output(output, &folder.root))?;
    // Its thread keeps connections alive while this one waits for a function.
    let runtime = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start: {error}"))?;
    let runner = args.function_runner.client(runtime.handle().clone()).map_err(|error| error.to_string())?;
    let mut started = Instant::now();
    let options = Options {
        name: &folder.name(),
        image_prefix: krm::CATALOG,
        runner: runner.as_ref().map(|runner| runner as &dyn FunctionRunner),
        // The same variable as with kpt.
        attribution: std::env::var_os("KRM_DISABLE_ATTRIBUTION").is_none_or(|value| value != "true"),
        // As in kpt.
        keep_kptfiles: false,
        observer: &mut |event| {
            if matches!(event, Event::Started { .. }) {
                started = Instant::now();
            }
            tell(&describe(&event, started));
        },
    };
    let rendering = krm::render(folder.package.clone(), options);
    if let Some(path) = &args.results {
        write_results(path, &rendering.results())?;
    }
    warn(&folder.package, &rendering);
    if args.check {
        let mut changes = Changes::between(&folder.package, &rendering.package);
        let [before, after] = [&folder.package, &rendering.package]
            .map(|it| it.text(KPTFILE).and_then(package_core::files::without_results));
        changes.written.retain(|(path, _)| *path != KPTFILE || before.is_none() || before != after);
        changes.paths().for_each(|path| say(&format!("would change {path}")));
        if rendering.error.is_none() && changes.paths().next().is_some() {
            return Err("the package is not rendered: run this command without --check".into());
        }
    } else if rendering.packages > 0 {
        let now = Folder::read(&args.package, krm::holds_resources)?;
        if let Some(path) = Changes::between(&folder.package, &now.package).paths().next() {
            return Err(format!(
                "{path} has changed while the functions ran, so nothing is written: render again"
            ));
        }
        match &args.output {
            Some(output) => folder.save_copy(output, &folder.root, &rendering.package)?,
            None => folder.save(&rendering.package)?,
        }
    }
    if let Some(error) = rendering.error {
        return Err(format!("{}: {error}", args.package.display()));
    }
    let (functions, packages) = (rendering.succeeded(), rendering.packages);
    tell(&format!("Successfully executed {functions} function(s) in {packages} package(s)."));
    Ok(())
}

/// Prints warnings about results that are probably not wanted, although kpt accepts them.
fn warn(before: &Package, rendering: &Rendering) {
    warn_of_errors(&outcome::warning(Some(&outcome::render_status(&[], &rendering.steps, None))));
    if before.contains(KPTFILE) && !rendering.package.contains(KPTFILE) {
        tell(
            "warning: a function has moved the Kptfile, so the result cannot be rendered again: move it back, and add \
             `exclude: [{kind: Kptfile}]` to the function",
        );
    }
}

/// Prints the errors that functions have reported without failing, if there are any.
pub(crate) fn warn_of_errors(errors: &str) {
    if !errors.is_empty() {
        tell(&format!("warning: {errors}"));
    }
}

/// Describes an event with the same words as kpt.
fn describe(event: &Event<'_>, started: Instant) -> String {
    match event {
        Event::Package { name } => format!("Package \"{name}\":"),
        Event::Started { image, package, selected } => {
            let resources = selected.map(|count| format!(" on {count} resource(s)")).unwrap_or_default();
            format!("[RUNNING] \"{image}\"{resources} on package \"{package}\"")
        }
        Event::Finished { result } => {
            let state = if result.exit_code == 0 { "PASS" } else { "FAIL" };
            let mut text = format!("[{state}] \"{}\" in {:.1?}", result.image, started.elapsed());
            let mut add = |title: &str, lines: Vec<String>| {
                if !lines.is_empty() {
                    text.extend(["\n  ", title, ":\n    ", &lines.join("\n    ")]);
                }
            };
            add("[Results]", result.results.iter().map(ToString::to_string).collect());
            add("Stderr", result.stderr.lines().map(str::to_owned).collect());
            if result.exit_code != 0 {
                text.extend(["\n  Exit code: ", &result.exit_code.to_string()]);
            }
            text
        }
    }
}

fn upgrade(args: &UpgradeArgs) -> Result<(), String> {
    let [original, upstream, local] =
        [&args.original, &args.upstream, &args.local].map(|path| Folder::read(path, |_| true));
    let (original, upstream, local) = (original?, upstream?, local?);
    check_output(&args.output, &local.root)?;
    let upgrade = krm::upgrade(&original.package, &upstream.package, local.package.clone(), args.strategy)
        .map_err(|error| format!("{}: {error}", args.local.display()))?;
    upgrade.conflicts.iter().for_each(|conflict| tell(&format!("warning: {conflict}")));
    local.save_copy(&args.output, &upstream.root, &upgrade.package)
}

fn init(path: &Path) -> Result<(), String> {
    fs::create_dir_all(path).map_err(|error| format!("cannot create {}: {error}", path.display()))?;
    let folder = Folder::read(path, krm::holds_resources)?;
    let mut package = folder.package.clone();
    let info = PackageInfo {
        name: folder.name(),
        description: "sample description".into(),
        ..PackageInfo::default()
    };
    let new = krm::init(&mut package, &info);
    folder.save(&package)?;
    for name in new {
        say(&format!("wrote {}", path.join(name).display()));
    }
    Ok(())
}

fn function(name: &str) -> Result<(), String> {
    let mut input = String::new();
    io::stdin().read_to_string(&mut input).map_err(|error| format!("cannot read stdin: {error}"))?;
    let (output, is_ok) = match krm::run_function(name, &input) {
        Ok(output) => (output, true),
        Err(FunctionError::Failed { output, .. }) => (output, false),
        Err(_) => return Err(format!("there is no function `{name}`")),
    };
    let FunctionOutput { resource_list, log } = output;
    io::stdout()
        .write_all(resource_list.as_bytes())
        .map_err(|error| format!("cannot write to stdout: {error}"))?;
    if is_ok {
        if !log.is_empty() {
            tell(log.trim_end());
        }
        return Ok(());
    }
    Err(log)
}

/// Prints a line to stderr, where kpt prints its progress.
pub(crate) fn tell(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// A folder with a package.
pub(crate) struct Folder {
    pub root: PathBuf,
    pub package: Package,
    /// Links and other entries that are not files. Functions do not see them, so that nothing outside the package changes.
    pub others: Vec<PathBuf>,
}

impl Folder {
    /// Reads a folder. Files that are not `needed` may be large, so they only have a stand-in for their content.
    pub fn read(path: &Path, needed: fn(&str) -> bool) -> Result<Self, String> {
        let refuse = |path: &Path, error| format!("cannot read {}: {error}", path.display());
        let root = fs::canonicalize(path).map_err(|error| refuse(path, error))?;
        let mut this = Self { root, package: Package::new(), others: Vec::new() };
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            let absolute = this.root.join(&folder);
            for entry in fs::read_dir(&absolute).map_err(|error| refuse(&absolute, error))? {
                let entry = entry.map_err(|error| refuse(&absolute, error))?;
                let kind = entry.file_type().map_err(|error| refuse(&entry.path(), error))?;
                let path = folder.join(entry.file_name());
                match path.to_str() {
                    _ if entry.file_name() == ".git" => {}
                    Some(_) if kind.is_dir() => folders.push(path),
                    Some(name) if kind.is_file() => {
                        let content = if needed(name) || entry.file_name() == ".krmignore" {
                            fs::read(entry.path()).map_err(|error| refuse(&entry.path(), error))?
                        } else {
                            // An empty file could be overwritten.
                            b"unread".to_vec()
                        };
                        this.package.insert(name, content).map_err(|error| error.to_string())?;
                    }
                    _ => this.others.push(path),
                }
            }
        }
        Ok(this)
    }

    fn name(&self) -> String {
        self.root.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Writes a copy with the files of `package` to a folder that is empty or absent.
    ///
    /// Files that this folder lacks get their modes from `model`.
    fn save_copy(&self, output: &Path, model: &Path, package: &Package) -> Result<(), String> {
        let refuse = |error| format!("cannot write {}: {error}", output.display());
        let _signals = hold_signals()?;
        fs::create_dir_all(output).map_err(refuse)?;
        let new = TempDir::with_prefix_in(".package-", output).map_err(refuse)?;
        let changes = self.changes_for(package)?;
        let changed: HashSet<_> = changes.paths().map(|path| self.root.join(path)).collect();
        copy(&self.root, new.path(), &changed).map_err(refuse)?;
        for (path, content) in changes.written {
            let old = fs::metadata(self.root.join(path)).or_else(|_| fs::metadata(model.join(path)));
            create(&new.path().join(path), content, old.ok().map(|it| it.permissions()))
                .map_err(|error| format!("cannot write {}: {error}", output.join(path).display()))?;
        }
        for entry in fs::read_dir(new.path()).map_err(refuse)? {
            let entry = entry.map_err(refuse)?;
            fs::rename(entry.path(), output.join(entry.file_name())).map_err(refuse)?;
        }
        Ok(())
    }

    /// Writes what is different in `package` to this folder.
    pub fn save(&self, package: &Package) -> Result<(), String> {
        let changes = self.changes_for(package)?;
        if changes.paths().next().is_none() {
            return Ok(());
        }
        write_files(&self.root, &changes.written, &changes.removed)
    }

    /// Returns what is different in `package`. Fails if that would write through a link.
    fn changes_for<'p>(&'p self, package: &'p Package) -> Result<Changes<'p>, String> {
        let changes = Changes::between(&self.package, package);
        if let Some((path, other)) = changes.paths().find_map(|path| {
            let other = self.others.iter().find(|other| Path::new(path).starts_with(other));
            other.map(|other| (path, other))
        }) {
            let other = other.display();
            return Err(format!("cannot write {path}, because {other} is a link or a special file"));
        }
        Ok(changes)
    }
}

/// Creates a file, and its folder if that is missing.
fn create(path: &Path, content: &[u8], mode: Option<fs::Permissions>) -> io::Result<()> {
    let mut file = fs::File::create_new(path).or_else(|_| {
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        fs::File::create_new(path)
    })?;
    mode.map(|it| file.set_permissions(it)).transpose()?;
    file.write_all(content)
}

/// Writes and removes files below `root`.
///
/// All new content is written before the first file changes, and no signal ends the process until all have. So a full disk
/// changes nothing, and no file is ever written in part. Files keep their modes.
pub(crate) fn write_files<P: AsRef<Path>>(
    root: &Path,
    written: &[(P, &[u8])],
    removed: &[&str],
) -> Result<(), String> {
    let refuse = |path: &Path, error| format!("cannot write {}: {error}", path.display());
    let _signals = hold_signals()?;
    let new = TempDir::with_prefix_in(".package-", root).map_err(|error| refuse(root, error))?;
    for (number, (path, content)) in written.iter().enumerate() {
        let (file, path) = (new.path().join(number.to_string()), root.join(path));
        fs::write(&file, content).map_err(|error| refuse(&path, error))?;
        if let Ok(old) = fs::metadata(&path) {
            fs::set_permissions(&file, old.permissions()).map_err(|error| refuse(&path, error))?;
        }
    }
    let remove = |path: &&str| {
        let path = root.join(path);
        fs::remove_file(&path).map_err(|error| format!("cannot remove {}: {error}", path.display()))
    };
    // Resources may have moved, so old files go last. A file that becomes a folder has to go first.
    let folders: HashSet<&Path> =
        written.iter().flat_map(|(path, _)| path.as_ref().ancestors().skip(1)).collect();
    let becomes_folder = |old: &&&str| folders.contains(Path::new(old));
    removed.iter().filter(becomes_folder).try_for_each(remove)?;
    for (number, (path, _)) in written.iter().enumerate() {
        let path = root.join(path);
        let folder = path.parent().unwrap_or(root);
        fs::create_dir_all(folder)
            .and_then(|()| fs::rename(new.path().join(number.to_string()), &path))
            .map_err(|error| refuse(&path, error))?;
    }
    removed.iter().filter(|path| !becomes_folder(path)).try_for_each(remove)
}

/// Keeps Ctrl-C and SIGTERM from ending the process, until the process ends by itself.
fn hold_signals() -> Result<(Runtime, Signals), String> {
    let refuse = |error| format!("cannot listen for signals: {error}");
    let runtime = runtime::Builder::new_current_thread().enable_io().build().map_err(refuse)?;
    let signals = {
        let _context = runtime.enter();
        Signals::listen().map_err(refuse)?
    };
    Ok((runtime, signals))
}

/// Writes the results of the functions. A device such as `/dev/stdout` is written in place.
fn write_results(path: &Path, results: &str) -> Result<(), String> {
    let refuse = |error| format!("cannot write {}: {error}", path.display());
    match path.file_name() {
        Some(name) if fs::metadata(path).is_ok_and(|old| old.is_file()) || !path.exists() => {
            let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
            let folder = folder.unwrap_or(Path::new("."));
            write_files(folder, &[(name, results.as_bytes())], &[])
        }
        _ => fs::write(path, results).map_err(refuse),
    }
}

/// Checks that the output folder is empty or absent, and not inside the package.
pub(super) fn check_output(output: &Path, package: &Path) -> Result<(), String> {
    let shown = output.display();
    match fs::read_dir(output).map(|mut entries| entries.next().is_none()) {
        Ok(true) => {}
        Ok(false) => return Err(format!("{shown} is not empty: choose a folder that is empty or absent")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(format!("cannot write to {shown}: {error}")),
    }
    let absolute =
        std::path::absolute(output).map_err(|error| format!("cannot write to {shown}: {error}"))?;
    let existing = absolute.ancestors().find_map(|folder| fs::canonicalize(folder).ok());
    if existing.is_some_and(|folder| folder.starts_with(package)) {
        return Err(format!("{shown} is inside the package: choose a folder outside of it"));
    }
    Ok(())
}

/// Copies the content of a folder, `except` for these files. Links stay links.
fn copy(from: &Path, to: &Path, except: &HashSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if entry.file_name() == ".git" {
        } else if kind.is_dir() {
            fs::create_dir(&target)?;
            copy(&entry.path(), &target, except)?;
        } else if kind.is_symlink() {
            symlink(fs::read_link(entry.path())?, &target)?;
        } else if kind.is_file() && !except.contains(&entry.path()) {
            fs::copy(entry.path(), &target)?;
        }
    }
    Ok(())
}

/// The differences between two states of a package.
struct Changes<'p> {
    written: Vec<(&'p str, &'p [u8])>,
    removed: Vec<&'p str>,
}

impl<'p> Changes<'p> {
    fn between(old: &'p Package, new: &'p Package) -> Self {
        Self {
            written: new.files().filter(|(path, content)| old.get(path) != Some(content)).collect(),
            removed: old.files().map(|(path, _)| path).filter(|path| !new.contains(path)).collect(),
        }
    }

    fn paths(&self) -> impl Iterator<Item = &'p str> {
        self.written.iter().map(|(path, _)| *path).chain(self.removed.iter().copied())
    }
}
