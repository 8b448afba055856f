//! `solar-controller build`: pushes a chart for each folder that a Release names, and prints ordinary Releases.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use solar_build::output::{self, Folder};
use solar_build::{Access, Object, PlainHttp, Sources};
use solar_core::access::hostname::Hostname;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
use solar_plan::{Builder, Place};
use solar_registries::Threads;
use solar_terminal::interruption::interruptible;
use solar_terminal::{duration, warn, warning};
use tokio_util::sync::CancellationToken;

use super::build_push;
use crate::cli::args::registries::RegistryArgs;
use crate::cli::args::values::Unquoted;

/// Flags of `build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    /// A manifest, a folder of manifests, or - for standard input; can be repeated
    #[arg(short, long = "filename", required = true, value_name = "PATH")]
    pub files: Vec<PathBuf>,
    /// Also read the folders within a folder
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Push each chart to PREFIX/NAMESPACE/UNIQUENAME/CHARTNAME, where PREFIX is oci://HOST/PATH. Required if a Release names a folder
    #[arg(long, value_name = "PREFIX", value_parser = PREFIX)]
    pub push: Option<Hostname>,
    /// Use HTTP without TLS for the registry in --push
    #[arg(long)]
    pub plain_http: bool,
    /// Namespace to set on Releases that have a folder or values files, but no namespace
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Write each object to a file of its own in this directory, instead of printing it
    #[arg(short, long, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Delete files that earlier builds wrote to --output, if their objects are no longer in the manifests
    #[arg(long, requires = "output")]
    pub prune: bool,
    /// How to read folders.
    #[command(flatten)]
    pub folders: FolderArgs,
    /// How to reach the registry.
    #[command(flatten)]
    pub registries: RegistryArgs,
}

/// How to read the folders and values files of Releases.
#[derive(Clone, Debug, Args)]
pub struct FolderArgs {
    /// Refuse folders and values files outside this directory; by default the root of the git checkout, or else the working directory
    #[arg(long, value_name = "DIR")]
    pub root: Option<PathBuf>,
    /// How long one call of Helm, kustomize or git may take
    #[arg(long, default_value = "2m", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
}

/// Parses `oci://HOST/PATH`.
pub(super) const PREFIX: Unquoted = Unquoted {
    address: |it| it.strip_prefix("oci://"),
    error: "--push must be oci://HOST/PATH, without a user or a tag\n",
};

impl FolderArgs {
    pub(super) fn builder<'a>(&'a self, access: Access<'a>) -> Builder<'a> {
        Builder { root: self.root.as_deref(), timeout: self.timeout, access }
    }
}

/// Returns how Helm reaches the dependencies of charts. The registry of `plain` has no TLS.
pub(super) fn access<'a>(registries: &'a RegistryArgs, plain: Option<&'a Hostname>) -> Access<'a> {
    Access {
        registry_config: registries.registry_config.as_deref(),
        ca_file: registries.registry_ca_file.as_deref(),
        plain_http: plain.map_or(PlainHttp::Nowhere, |it| PlainHttp::At(&it.host)),
    }
}

/// Builds, pushes and prints. Returns the exit code.
pub fn run(args: &BuildArgs) -> ExitCode {
    let sources = Sources::list(&args.files, args.recursive).map_err(|why| vec![why]);
    let done = sources.and_then(|sources| interruptible(|cancel| build(args, &sources, cancel)));
    let Err(errors) = done else { return ExitCode::SUCCESS };
    for error in errors {
        warn(&escape::line(&format!("error: {error}")));
    }
    ExitCode::FAILURE
}

fn build(args: &BuildArgs, sources: &Sources, cancel: &CancellationToken) -> Result<(), Vec<String>> {
    let place =
        Place { namespace: args.namespace.as_deref(), output: args.output.as_deref(), ..Place::default() };
    let access = access(&args.registries, args.push.as_ref().filter(|_| args.plain_http));
    let outcome = args.folders.builder(access).build(sources, place, cancel);
    outcome.warnings.iter().for_each(|text| warning(text));
    deliver(args, outcome.objects?, cancel).map_err(|why| vec![why])
}

/// Returns the value of `--push`, if one of the `objects` has a chart.
pub(super) fn needed_prefix<'a>(
    push: Option<&'a Hostname>,
    objects: &[Object],
) -> Result<Option<&'a Hostname>, String> {
    let Some(Object { file, .. }) = objects.iter().find(|object| object.chart.is_some()) else {
        return Ok(None);
    };
    push.map(Some).ok_or_else(|| {
        format!("{file}: a Release names a folder, whose chart needs a registry: add --push oci://HOST/PATH")
    })
}

/// Pushes the charts that the registry lacks, and says how many those were.
pub(super) fn push(
    registries: &RegistryArgs,
    (prefix, plain_http): (&Hostname, bool),
    objects: &[Object],
    cancel: &CancellationToken,
) -> Result<(), String> {
    let (all, new) =
        build_push::all(&registries.open(Threads::PerTransfer)?, (prefix, plain_http), objects, cancel)?;
    warn(&format!("Built {}, and pushed {new} to oci://{prefix}.", counted(all, "chart")));
    Ok(())
}

fn deliver(args: &BuildArgs, mut objects: Vec<Object>, cancel: &CancellationToken) -> Result<(), String> {
    let prefix = needed_prefix(args.push.as_ref(), &objects)?;
    if let Some(prefix) = prefix {
        solar_build::Prefix::set_all(prefix, &mut objects);
    }
    let folder = args.output.as_deref().map(|path| Folder::compare(path, &objects)).transpose()?;
    if let Some(prefix) = prefix {
        push(&args.registries, (prefix, args.plain_http), &objects, cancel)?;
    }
    if cancel.is_cancelled() {
        return Err("interrupted".to_owned());
    }
    let Some(folder) = folder else {
        let mut stdout = io::stdout().lock();
        let printed = stdout.write_all(output::stream(&objects).as_bytes()).and_then(|()| stdout.flush());
        return printed.map_err(|error| format!("cannot print the objects: {error}"));
    };
    folder.write()?;
    if args.prune {
        return folder.prune();
    }
    for file in &folder.stale {
        warning(&format!(
            "{} has an object that is no longer in the manifests: add --prune to delete the file",
            file.display()
        ));
    }
    Ok(())
}
