//! `solar-controller init`: sets up the management cluster and a checkout for a new fleet.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use solar_core::access::hostname::Hostname;
use solar_explain::escape;
use solar_init::{Carried, Ci, Image, Job, Setup};
use solar_pipeline::record::DEFAULT_SET;
use solar_registries::Threads;

use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Cluster;
use crate::cli::args::connection::{self, ConnectArgs, namespace_name};
use crate::cli::args::registries::RegistryArgs;
use crate::cli::args::values::Unquoted;
use crate::cli::clusters::agent::access::ServerArgs;
use crate::cli::deliver::apply::{self, ApplyArgs};

macro_rules! chart {
    ($($path:literal),* $(,)?) => {
        &[$(($path, include_str!(concat!("../../../deploy/helm/solar-controller/", $path)))),*]
    };
}

macro_rules! recipes {
    ($($name:literal),*) => {
        [$([
            include_str!(concat!("../../../examples/registries/", $name, ".yaml")),
            include_str!(concat!("../../../examples/registries/", $name, ".sh")),
        ]),*]
    };
}

/// The images that the release workflow has published with this program.
const IMAGE: Option<&str> = option_env!("SOLAR_BUILD_IMAGE");
const PIPELINE_IMAGE: Option<&str> = option_env!("SOLAR_BUILD_PIPELINE_IMAGE");

/// They are included here, because a crate's package only has the files below its own folder.
const CARRIED: Carried = Carried {
    chart: chart![
        "Chart.yaml",
        "files/checks.yaml",
        "files/dashboard.json",
        "files/prometheus-rule.yaml",
        "templates/NOTES.txt",
        "templates/_helpers.tpl",
        "templates/checks.yaml",
        "templates/crds.yaml",
        "templates/deployment.yaml",
        "templates/discovery.yaml",
        "templates/monitoring.yaml",
        "templates/network-policy.yaml",
        "templates/pod-disruption-budget.yaml",
        "templates/rbac.yaml",
        "templates/service-account.yaml",
        "templates/ui.yaml",
        "values.schema.json",
        "values.yaml",
    ],
    accounts: include_str!("../../../deploy/pipeline/role.yaml"),
    github: include_str!("../../../examples/repository/.github/workflows/fleet.yaml"),
    gitlab: include_str!("../../../examples/repository/.gitlab-ci.yml"),
    recipes: recipes!["ecr", "artifact-registry", "acr"],
};

/// Flags of `init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Registry for the fleet's charts, such as registry.example.com/fleet
    #[arg(long, value_name = "HOST/PATH", value_parser = ADDRESS)]
    pub registry: Hostname,
    /// Use HTTP without TLS for that registry
    #[arg(long)]
    pub plain_http: bool,
    /// The login that pushes, and the registry's CA.
    #[command(flatten)]
    pub registries: RegistryArgs,
    /// Login with which the clusters pull, in the format of Docker. Required unless the registry lets everyone pull, or is a cloud's. It may also have logins for both images
    #[arg(long, value_name = "FILE")]
    pub pull_config: Option<PathBuf>,
    /// Image of the controller and the agents. Required unless a controller runs, or this program was published with one. Another image upgrades the controller
    #[arg(long, value_parser = Image::parse, value_name = "IMAGE")]
    pub image: Option<Image>,
    /// File with further values for the controller's Helm chart; can be repeated
    #[arg(long, value_name = "FILE")]
    pub values: Vec<PathBuf>,
    /// Write the workflow for this CI system
    #[arg(long, value_enum, requires_all = PIPELINE_IMAGE.is_none_or(str::is_empty).then_some("pipeline_image"), value_name = "SYSTEM")]
    pub ci: Option<Ci>,
    /// Image for the jobs of that workflow
    #[arg(long, value_parser = Image::parse, requires = "ci", value_name = "IMAGE")]
    pub pipeline_image: Option<Image>,
    /// Namespace of the fleet on the management cluster
    #[arg(short, long, default_value = "fleet", value_parser = namespace_name, value_name = "NAME")]
    pub namespace: String,
    /// Restore the signing key that an earlier `init` has saved, instead of creating one
    #[arg(long, value_name = "FILE")]
    pub signing_key: Option<PathBuf>,
    /// Folder outside the checkout for the CI's secrets and the copy of the signing key; by default below ~/.config/solar-controller
    #[arg(long, value_name = "DIR")]
    pub secrets_dir: Option<PathBuf>,
    /// Where the pipeline finds the management cluster.
    #[command(flatten)]
    pub endpoint: ServerArgs,
    /// Check everything and print what would happen, but change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Parses `--registry`.
const ADDRESS: Unquoted = Unquoted {
    address: |it| Some(it.strip_prefix("oci://").unwrap_or(it)),
    error: "--registry must be HOST/PATH, without a user or a tag. Logins come from files\n",
};

/// Checks everything, and then creates the missing parts.
///
/// # Errors
/// Names the cause, and says whether anything may have changed.
pub fn run(args: &InitArgs) -> Result<(), String> {
    let refused = |why: String| format!("{}\nNothing was changed.", escape::line(&why));
    let connection = args.connect.open().map_err(refused)?;
    let push = args.registries.open(Threads::One).map_err(refused)?;
    let pull = args
        .pull_config
        .clone()
        .map(|file| RegistryArgs { registry_config: Some(file), ..args.registries.clone() });
    let pull = pull.map(|it| it.open(Threads::One)).transpose().map_err(refused)?;
    let published =
        |name: Option<&str>| name.filter(|it| !it.is_empty()).map(Image::parse).transpose().map_err(refused);
    let pipeline_image = args.pipeline_image.clone().or(published(PIPELINE_IMAGE)?);
    let address = connection.runtime.block_on(args.connect.address());
    let job = Job {
        connection: &connection,
        address: address.and_then(|it| args.endpoint.applied_to(it)).map_err(refused)?,
        server_flags: args.endpoint.words(),
        open: |text| {
            let cluster = Cluster::of_text(text, "the pipeline's kubeconfig");
            cluster.and_then(connection::client).map_err(|error| error.to_string())
        },
        kubeconfig: args.connect.kubeconfig.as_deref(),
        context: args.connect.context.as_deref(),
        namespace: &args.namespace,
        registry: &args.registry,
        plain_http: args.plain_http,
        has_private_ca: args.registries.registry_ca_file.is_some(),
        push: &push,
        push_file: args.registries.registry_config.as_deref(),
        pull: pull.as_ref(),
        pull_file: args.pull_config.as_deref(),
        image: args.image.as_ref(),
        published_image: published(IMAGE)?,
        values: &args.values,
        ci: args.ci.zip(pipeline_image.as_ref()),
        signing_key: args.signing_key.as_deref(),
        secrets_dir: args.secrets_dir.as_deref(),
        is_dry_run: args.dry_run,
        carried: CARRIED,
        now: Clock::machine().wall(),
    };
    Setup::check(&job).map_err(refused)?.carry_out(|file| args.apply(file)).map_err(|why| {
        if args.dry_run {
            refused(why)
        } else {
            format!("{}\nRepeat the command to finish the set-up.", escape::line(&why))
        }
    })
}

impl InitArgs {
    /// Applies `file` as the pipeline would, but without pruning.
    fn apply(&self, file: &Path) -> Result<(), String> {
        let args = ApplyArgs {
            files: vec![file.to_owned()],
            recursive: false,
            push: None,
            plain_http: false,
            name: DEFAULT_SET.to_owned(),
            namespace: Some(self.namespace.clone()),
            flags: solar_pipeline::apply::Flags::default(),
            wait: false,
            timeout: Duration::ZERO,
            output: solar_pipeline::wait::Format::Text,
            root: None,
            build_timeout: Duration::from_mins(2),
            registries: self.registries.clone(),
            connect: self.connect.clone(),
        };
        let is_applied = apply::run(&args) == ExitCode::SUCCESS;
        is_applied.then_some(()).ok_or_else(|| format!("cannot apply {}", file.display()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_program_carries_every_file_of_the_chart() {
        let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/helm/solar-controller");
        let entries =
            ["", "files", "templates"].into_iter().flat_map(|it| chart.join(it).read_dir().unwrap());
        let files = entries.map(|it| it.unwrap().path()).filter(|it| it.is_file());
        let mut found: BTreeSet<_> =
            files.map(|it| it.strip_prefix(&chart).unwrap().display().to_string()).collect();
        found.retain(|it| !it.starts_with('.') && it != "README.md");
        assert_eq!(found, CARRIED.chart.iter().map(|(path, _)| (*path).to_owned()).collect());
    }
}
