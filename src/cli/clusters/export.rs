//! `solar-controller export`: writes everything that a Target needs to one file.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
use solar_registries::Threads;
use solar_review::helm::Helm;
use solar_terminal::progress::size;
use solar_terminal::{Cell, Terminal, duration, table};
use solar_transfer::export::{Export, Options, Platform, Written};

use crate::adapters::clock::Clock;
use crate::cli::args::connection::{ConnectArgs, TargetArgs};
use crate::cli::args::registries::RegistryArgs;
use crate::runtime::signals::Signals;

/// Flags of `export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// The file to write
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// An earlier export that the site has already imported. Its blobs are left out of the new file
    #[arg(long, value_name = "FILE")]
    pub since: Option<PathBuf>,
    /// Treat warnings as errors, and then write no file
    #[arg(long)]
    pub strict: bool,
    /// An additional image to include; may be repeated. Prefix it with http:// if its registry has no TLS
    #[arg(long, value_name = "REFERENCE")]
    pub image: Vec<String>,
    /// A file with further images, one in each line, or - for standard input; may be repeated
    #[arg(long, value_name = "FILE")]
    pub images_from: Vec<PathBuf>,
    /// Leave out this image, although a chart or a ComponentVersion names it; may be repeated
    #[arg(long, value_name = "REFERENCE")]
    pub skip_image: Vec<String>,
    /// Read the images whose names begin with ORIGINAL from MIRROR, such as docker.io=mirror.example/hub; may be repeated
    #[arg(long, value_name = "ORIGINAL=MIRROR")]
    pub image_source: Vec<String>,
    /// Only take this platform of images, such as linux/amd64; may be repeated. All by default
    #[arg(long, value_delimiter = ',', value_parser = Platform::parse, value_name = "OS/ARCH[/VARIANT]")]
    pub platform: Vec<Platform>,
    /// The version of Kubernetes at the site, such as 1.33.2. Only needed if the images of a chart depend on it
    #[arg(long, value_name = "VERSION")]
    pub kube_version: Option<String>,
    /// How long Helm may take to render one chart
    #[arg(long, default_value = "1m", value_parser = duration, value_name = "DURATION")]
    pub render_timeout: Duration,
    /// How to reach the registries.
    #[command(flatten)]
    pub registries: RegistryArgs,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Writes the file, and lists its content.
///
/// # Errors
/// Says what cannot be read. No file remains then.
pub fn run(args: &ExportArgs) -> Result<(), String> {
    export(args).map_err(|why| escape::line(&why))
}

fn export(args: &ExportArgs) -> Result<(), String> {
    let export = Export::new(Options {
        output: &args.output,
        since: args.since.as_deref(),
        strict: args.strict,
        image: &args.image,
        images_from: &args.images_from,
        skip_image: &args.skip_image,
        image_source: &args.image_source,
        platform: &args.platform,
        helm: Helm {
            kube_version: args.kube_version.as_deref(),
            timeout: args.render_timeout,
            timeout_flag: "--render-timeout",
        },
    })?;
    let registries = args.registries.open(Threads::One)?;
    let connection = args.connect.open()?;
    let name = args.target.name(&connection.namespace)?;
    let delivery = connection.runtime.block_on(export.read(&connection, &name))?;
    let written = registries.runtime.block_on(async {
        let mut signals = Signals::listen().map_err(|error| format!("cannot start: {error}"))?;
        let clock = || Clock::machine().wall_exact();
        // Dropping the work stops Helm, and removes the temporary files.
        let signal = tokio::select! {
            biased;
            signal = signals.next() => signal,
            written = Box::pin(export.write(&registries, &delivery, clock)) => return written,
        };
        solar_terminal::warn("interrupted: no file was written");
        std::process::exit(signal as i32)
    })?;
    print(args, &written);
    Ok(())
}

fn print(args: &ExportArgs, written: &Written) {
    let titles = ["NEEDED BY", "CONTENT", "REFERENCE"].map(Cell::from);
    let rows = written.artifacts.iter().cloned().map(|row| row.map(Cell::from));
    Terminal::print(&table(&[titles].into_iter().chain(rows).collect::<Vec<_>>(), Terminal::of_stdout()));
    let since = args.since.as_ref().map(|path| format!(" The site must have imported {}.", path.display()));
    solar_terminal::say(&format!(
        "Wrote {} to {}, which has {}.{}",
        counted(written.artifacts.len(), "artifact"),
        args.output.display(),
        size(written.bytes),
        since.unwrap_or_default()
    ));
}
