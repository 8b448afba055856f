//! `solar-controller import`: pushes files of `export` to the registry of a site.

use std::path::PathBuf;

use clap::Args;
use solar_command::terminal::counted;
use solar_core::hostname::Hostname;
use solar_explain::escape;
use solar_transfer::import::{Options, Site, push};
use solar_transfer::{Threads, size};

use super::registries::RegistryArgs;

/// Flags of `import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The files that `export` has written for one Target, in any order. The site gets the newest one
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The registry of the site, as in the hostname of its Registry: HOST or HOST/PATH
    #[arg(long, value_name = "HOSTNAME")]
    pub to: String,
    /// Use HTTP without TLS
    #[arg(long)]
    pub plain_http: bool,
    /// Then delete the tags that neither the Target's last three files, nor its cluster, nor another Target needs
    #[arg(long, requires = "report")]
    pub prune: bool,
    /// The output of `report` for the Target's cluster, or - for standard input
    #[arg(long, requires = "prune", value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Set each tag as the file has it, even if another Target of the site then gets an older image or loses a platform
    #[arg(long)]
    pub replace_shared_tags: bool,
    /// How to reach the registry.
    #[command(flatten)]
    pub registries: RegistryArgs,
}

impl ImportArgs {
    /// Returns the hostname in `--to`.
    pub(super) fn site(&self) -> Result<Hostname, String> {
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
    super::say(&escape::line(&format!(
        "Imported {} with bootstrap version {} of Target {} into {}. {} were new.",
        counted(pushed.artifacts, "artifact"),
        pushed.version,
        pushed.target,
        site.hostname,
        size(pushed.bytes)
    )));
    if let Some(deleted) = pushed.finish(&site)? {
        super::say(&format!(
            "Deleted {}. The registry's garbage collection frees their space.",
            counted(deleted, "tag")
        ));
    }
    Ok(())
}
