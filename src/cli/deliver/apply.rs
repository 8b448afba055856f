//! `solar-controller apply`: builds, checks and stores the objects of a commit, and prunes those that it lacks.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use solar_build::{Object, Sources};
use solar_cluster::Connection;
use solar_core::access::hostname::Hostname;
use solar_explain::escape;
use solar_explain::escape::word;
use solar_pipeline::apply::{self, ApplySuccess, Failure, Flags, Job, Line, MAX_ERRORS, Origin};
use solar_pipeline::record::{DEFAULT_SET, Set};
use solar_pipeline::wait::{Format, Which};
use solar_plan::{Builder, Place};
use solar_terminal::interruption::interruptible;
use solar_terminal::{duration, say, warn, warning};
use tokio_util::sync::CancellationToken;

use super::build::{self, PREFIX};
use crate::adapters::clock::Clock;
use crate::cli::args::connection::{ConnectArgs, namespace_name};
use crate::cli::args::registries::RegistryArgs;

/// The exit code for an error, as for `wait`, whose 1 means that the change fails on the clusters.
const FAILED: u8 = 2;

/// Flags of `apply`.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// A manifest, a folder of manifests, or - for standard input; can be repeated
    #[arg(short, long = "filename", required = true, value_name = "PATH")]
    pub files: Vec<PathBuf>,
    /// Also read the folders within a folder
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Push the charts of folders below this oci://HOST/PATH. Required if a Release names a folder
    #[arg(long, value_name = "PREFIX", value_parser = PREFIX)]
    pub push: Option<Hostname>,
    /// Use HTTP without TLS for the registry in --push
    #[arg(long)]
    pub plain_http: bool,
    /// Name of the set that these objects form
    #[arg(long, default_value = DEFAULT_SET, value_parser = Set::parse_name, value_name = "SET")]
    pub name: String,
    /// Namespace of the set's record, and of objects that name none; by default that of the context
    #[arg(short, long, value_parser = namespace_name, value_name = "NAME")]
    pub namespace: Option<String>,
    /// What it may do.
    #[command(flatten)]
    pub flags: Flags,
    /// Then follow the changes as `wait` does, with its exit codes
    #[arg(long, conflicts_with = "dry_run")]
    pub wait: bool,
    /// How long --wait waits
    #[arg(long, default_value = "1h", value_parser = super::wait::timeout, value_name = "DURATION", requires = "wait")]
    pub timeout: Duration,
    /// Format of the result of --wait
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT", requires = "wait")]
    pub output: Format,
    /// Refuse folders and values files outside this directory; by default the root of the git checkout, or else the working directory
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub root: Option<PathBuf>,
    /// How long one call of Helm or kustomize may take
    #[arg(long, default_value = "2m", value_parser = duration, value_name = "DURATION", hide_short_help = true)]
    pub build_timeout: Duration,
    /// How to reach the registry.
    #[command(flatten)]
    pub registries: RegistryArgs,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Applies the files, and returns the exit code.
pub fn run(args: &ApplyArgs) -> ExitCode {
    apply_and_wait(args).unwrap_or_else(|failure| {
        let (errors, advice) = match failure {
            Failure::Invalid(errors) => (
                errors,
                format!(
                    "Nothing was applied. To apply other files alone, for an urgent fix: {}",
                    args.for_one_file()
                ),
            ),
            Failure::Refused(errors) => (errors, "Nothing was applied.".to_owned()),
            Failure::Stopped(error) => {
                (vec![error], "Some objects may be applied. Repeat the command to finish.".to_owned())
            }
        };
        let more = (errors.len() > MAX_ERRORS).then(|| "Further errors are not shown.".to_owned());
        let errors = errors.iter().take(MAX_ERRORS).map(|it| format!("error: {it}"));
        errors.chain(more).chain([advice]).for_each(|line| warn(&escape::line(&line)));
        ExitCode::from(FAILED)
    })
}

fn apply_and_wait(args: &ApplyArgs) -> Result<ExitCode, Failure> {
    let (sources, connection) = (Sources::list(&args.files, args.recursive)?, args.connect.open()?);
    let namespace = args.namespace.as_ref().unwrap_or(&connection.namespace).clone();
    let set = Set { namespace, name: args.name.clone() };
    let stored = interruptible(|cancel| Ok(store(args, &sources, &connection, &set, cancel)));
    let (outcome, origin) = stored.map_err(Failure::Refused)??;
    let which = match (outcome, origin.clean_commit().map(str::to_owned)) {
        (_, Some(revision)) if args.wait => Which::Commit { revision, checkout: origin.checkout },
        (ApplySuccess::Applied(number), None) if args.wait => Which::Run(number),
        (ApplySuccess::Applied(_), Some(commit)) => {
            say(&escape::line(&format!("To follow it: {}", args.for_wait(&set, &commit))));
            return Ok(ExitCode::SUCCESS);
        }
        _ => return Ok(ExitCode::SUCCESS),
    };
    Ok(super::wait::after_apply(&connection, &set, which, args.timeout, args.output))
}

fn store(
    args: &ApplyArgs,
    sources: &Sources,
    Connection { runtime, client, .. }: &Connection,
    set: &Set,
    cancel: &CancellationToken,
) -> Result<(ApplySuccess, Origin), Failure> {
    let place = Place { namespace: args.namespace.as_deref(), may_be_empty: true, ..Place::default() };
    let access = build::access(&args.registries, args.push.as_ref().filter(|_| args.plain_http));
    let mut built = Builder { root: args.root.as_deref(), timeout: args.build_timeout, access }
        .build(sources, place, cancel);
    for error in built.objects.as_mut().err().into_iter().flatten() {
        *error = error.replace("(--timeout)", "(--build-timeout)");
    }
    let prefix = build::needed_prefix(args.push.as_ref(), built.objects.as_deref().unwrap_or_default())?;
    // A push has a runtime of its own, which needs another thread.
    let push = |objects: &[Object]| {
        let push = || {
            prefix.map_or(Ok(()), |it| build::push(&args.registries, (it, args.plain_http), objects, cancel))
        };
        std::thread::scope(|scope| scope.spawn(push).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    };
    let say = |line| match line {
        Line::Result(text) if matches!(args.output, Format::Text) => say(&escape::line(&text)),
        Line::Result(text) | Line::Note(text) => warn(&escape::line(&text)),
        Line::Warning(text) => warning(&text),
    };
    runtime.block_on(async {
        let origin = Origin::of(sources.start(), &args.files, args.recursive, &built.read).await?;
        let prepared = cancel
            .run_until_cancelled(solar_plan::prepare_built(built, prefix, client, &set.namespace))
            .await;
        let prepared = prepared.ok_or_else(|| "interrupted".to_owned())?;
        prepared.iter().flat_map(|it| &it.warnings).for_each(|text| warning(text));
        let (flags, now) = (
            &Flags { is_namespace_implied: args.namespace.is_none(), ..args.flags.clone() },
            Clock::machine().wall(),
        );
        let job = Job { client, set, flags, origin: &origin, push: &push, say: &say, cancel, now };
        Ok((apply::store(&job, prepared.map(|it| it.objects)).await?, origin))
    })
}

impl ApplyArgs {
    /// Returns the command that follows `commit`.
    fn for_wait(&self, set: &Set, commit: &str) -> String {
        let program = solar_terminal::program::program_name();
        let words = [
            Some(format!(
                "{program} wait --commit {} -n {}",
                solar_pipeline::git::short(commit),
                set.namespace
            )),
            (set.name != DEFAULT_SET).then(|| format!("--name {}", set.name)),
            self.connect
                .kubeconfig
                .as_ref()
                .map(|it| format!("--kubeconfig {}", word(&it.to_string_lossy()))),
            self.connect.context.as_ref().map(|it| format!("--context {}", word(it))),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    /// Returns this command for a single file, and without `--prune`.
    fn for_one_file(&self) -> String {
        let file = |flag: &str, path: &Option<PathBuf>| {
            path.as_ref().map(|it| format!("--{flag} {}", word(&it.to_string_lossy())))
        };
        let words = [
            Some(format!("{} apply -f FILE", solar_terminal::program::program_name())),
            self.namespace.as_ref().map(|it| format!("-n {it}")),
            (self.name != DEFAULT_SET).then(|| format!("--name {}", self.name)),
            self.push.as_ref().map(|it| format!("--push oci://{it}")),
            self.plain_http.then(|| "--plain-http".to_owned()),
            file("registry-config", &self.registries.registry_config),
            file("registry-ca-file", &self.registries.registry_ca_file),
            file("root", &self.root),
            file("kubeconfig", &self.connect.kubeconfig),
            self.connect.context.as_ref().map(|it| format!("--context {}", word(it))),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }
}
