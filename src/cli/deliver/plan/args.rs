//! The flags of `plan`.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use solar_build::{Access, PlainHttp};
use solar_core::access::hostname::Hostname;
use solar_plan::{FailOn, Format, Rendering, Request};
use solar_registries::Threads;

use crate::cli::args::connection::ConnectArgs;
use crate::cli::args::registries::RegistryArgs;
use crate::cli::deliver::build::{self, FolderArgs};

/// Flags of `plan`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("earlier").args(["from", "from_git"]))]
pub struct PlanArgs {
    /// A manifest, a folder of manifests, or - for standard input; can be repeated
    #[arg(short, long = "filename", required = true, value_name = "PATH")]
    pub files: Vec<PathBuf>,
    /// Also read the folders within a folder
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Namespace of objects that name none; by default that of the context, or `default` without a cluster
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Compare with these earlier manifests instead of a cluster; can be repeated. Objects that only they contain count as deleted
    #[arg(long, value_name = "PATH")]
    pub from: Vec<PathBuf>,
    /// Compare with the --filename paths at this git commit instead of a cluster. Objects that only the commit contains count as
    /// deleted
    #[arg(long, value_name = "REVISION")]
    pub from_git: Option<String>,
    /// For --from or --from-git: a file with the Targets and other objects that the manifests lack, as `kubectl get -o yaml` prints
    /// them; can be repeated
    #[arg(long, value_name = "FILE", requires = "earlier")]
    pub targets: Vec<PathBuf>,
    /// Plan for `kubectl apply --server-side`, which keeps each null in Helm values. Client-side apply drops them
    #[arg(long)]
    pub server_side: bool,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// Exit with 1 only for these findings, separated by commas, instead of for any change. Errors always exit with 2
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FINDINGS")]
    pub fail_on: Vec<FailOn>,
    /// The oci://HOST/PATH that you pass to `build --push`; by default the one that existing Releases use. `plan` pushes nothing
    #[arg(long, value_name = "PREFIX", value_parser = build::PREFIX)]
    pub push: Option<Hostname>,
    /// Whether and how to render.
    #[command(flatten)]
    pub rendering: RenderArgs,
    /// How to read folders.
    #[command(flatten)]
    pub folders: FolderArgs,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// How `plan` and `rollout diff` render workloads.
#[derive(Debug, Args)]
pub struct RenderArgs {
    /// Fetch the charts, render them with Helm, and show the objects that change
    #[arg(long)]
    pub render: bool,
    /// With --render, render at most this many Targets with different values for each Release. The others are a doubt
    #[arg(long, value_name = "COUNT")]
    pub sample: Option<NonZeroUsize>,
    /// The version of Kubernetes to render for, such as 1.33.2; a recent one by default
    #[arg(long, value_name = "VERSION")]
    pub kube_version: Option<String>,
    /// API versions that charts see in `.Capabilities.APIVersions`, such as monitoring.coreos.com/v1; separated by commas
    #[arg(long, value_delimiter = ',', value_name = "APIS")]
    pub api_versions: Vec<String>,
    /// Use HTTP without TLS for all registries, and not only where a Registry says so
    #[arg(long)]
    pub plain_http: bool,
    /// How to reach registries.
    #[command(flatten)]
    pub registries: RegistryArgs,
}

impl RenderArgs {
    /// Returns `None` without `--render`.
    pub(in crate::cli) fn options(&self, timeout: Duration) -> Option<Rendering<'_>> {
        self.render.then(|| Rendering {
            sample: self.sample,
            kube_version: self.kube_version.as_deref(),
            api_versions: &self.api_versions,
            plain_http: self.plain_http,
            timeout,
            open_registries: Box::new(|| self.registries.open(Threads::One)),
        })
    }
}

impl PlanArgs {
    pub(super) fn request(&self) -> Request<'_> {
        Request {
            files: &self.files,
            recursive: self.recursive,
            namespace: self.namespace.as_deref(),
            from: &self.from,
            from_git: self.from_git.as_deref(),
            targets: &self.targets,
            server_side: self.server_side,
            output: self.output,
            fail_on: &self.fail_on,
            push: self.push.as_ref(),
            rendering: self.rendering.options(self.folders.timeout),
            folders: self.folders.builder(Access {
                plain_http: if self.rendering.plain_http {
                    PlainHttp::Everywhere
                } else {
                    PlainHttp::Nowhere
                },
                ..build::access(&self.rendering.registries, None)
            }),
        }
    }

    /// Refuses a finding that could never be found, because a pipeline would rely on it.
    pub(super) fn check(&self) -> Result<(), String> {
        let needs_objects = self.fail_on.iter().any(|it| matches!(it, FailOn::Danger | FailOn::Canary));
        if needs_objects && !self.rendering.render {
            return Err("--fail-on danger and canary need --render".to_owned());
        }
        Ok(())
    }
}
