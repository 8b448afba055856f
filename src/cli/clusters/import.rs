//! `solar-controller import`: pushes files of `export` to the registry of a site.

use std::path::PathBuf;

use clap::Args;
use solar_core::access::hostname::Hostname;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
use solar_registries::Threads;
use solar_terminal::progress::size;
use solar_transfer::import::{Options, Site, push};

use crate::cli::args::registries::RegistryArgs;

/// Flags of `import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The files that `export` has written for one Target, in any order. The cluster gets the bootstrap version in the newest file
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The site's registry as HOST or HOST/PATH. It must match spec.hostname of the site's Registry object
    #[arg(long, value_name = "HOSTNAME")]
    pub to: String,
    /// Use HTTP without TLS
    #[arg(long)]
    pub plain_http: bool,
    /// After the import, delete this Target's old tags. Keeps the content of its last three imports, what its cluster still uses, and
    /// what other Targets need. Needs --report
    #[arg(long, requires = "report")]
    pub prune: bool,
    /// For --prune: a file with the output of `report` for the Target's cluster, or - for standard input
    #[arg(long, requires = "prune", value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Overwrite tags that other Targets of the site also use, even if they then get an older image or lose a platform
    #[arg(long)]
    pub replace_shared_tags: bool,
    /// How to reach the registry.
    #[command(flatten)]
    pub registries: RegistryArgs,
}

impl ImportArgs {
    /// Returns the hostname in `--to`.
    pub(in crate::cli) fn site(&self) -> Result<Hostname, String> {
        let hostname = Hostname::parse(&self.to);
        hostname.validate().map_err(|error| format!("--to: {error}"))?;
        Ok(hostname)
    }
}

/// Pushes the files.
///
/// # Errors
/// Names the problem with a file or the registry.
pub fn run(args: &ImportArgs) -> Result<(), String> {
    import(args).map_err(|why| escape::line(&why))
}

fn import(args: &ImportArgs) -> Result<(), String> {
    let registries = args.registries.open(Threads::PerTransfer)?;
    let plain_http = args.plain_http || args.to.starts_with("http://");
    let site = Site::new(args.site()?, plain_http, registries);
    let options = Options {
        files: &args.files,
        report: args.report.as_deref(),
        replace_shared_tags: args.replace_shared_tags,
    };
    let pushed = push(&site, &options)?;
    solar_terminal::say(&escape::line(&format!(
        "Imported {} with bootstrap version {} of Target {} into {}. {} were new.",
        counted(pushed.artifacts, "artifact"),
        pushed.version,
        pushed.target,
        site.hostname,
        size(pushed.bytes)
    )));
    if let Some(deleted) = pushed.finish(&site)? {
        solar_terminal::say(&format!(
            "Deleted {}. The registry's garbage collection frees their space.",
            counted(deleted, "tag")
        ));
    }
    Ok(())
}
