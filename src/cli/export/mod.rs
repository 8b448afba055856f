//! `solar-controller export`: writes everything that a Target needs to one file.

mod delivery;
mod doubts;
mod failures;
mod file;
mod find;
mod images;
mod patches;
mod platform;
mod since;
mod source;
mod wanted;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use oci_registry::Digest;
use oci_registry::image_layout::Inventory;
use solar_explain::escape;
use solar_review::helm::Helm;

use self::delivery::Delivery;
use self::doubts::Doubts;
use self::find::Search;
use self::platform::Platform;
use self::source::{ImageSource, Source};
use self::wanted::Wanted;
use super::connection::{ConnectArgs, TargetArgs};
use super::input;
use super::transfer::{self, Label, Reason, RegistryArgs, size};
use crate::adapters::clock::Clock;
use crate::runtime::signals::Signals;
use crate::terminal::{Cell, Terminal, counted, duration, table};

/// Flags of `export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// The file to write
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// An earlier file that the site has imported. Its blobs are left out
    #[arg(long, value_name = "FILE")]
    pub since: Option<PathBuf>,
    /// Write no file if there is a warning
    #[arg(long)]
    pub strict: bool,
    /// A further image, with http:// before it for a registry without TLS; may be repeated
    #[arg(long, value_name = "REFERENCE")]
    pub image: Vec<String>,
    /// A file with further images, one in each line, or - for standard input; may be repeated
    #[arg(long, value_name = "FILE")]
    pub images_from: Vec<PathBuf>,
    /// An image of a chart or of a ComponentVersion that the site does not need; may be repeated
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
    if args.output == Path::new("-") || args.output.metadata().is_ok_and(|it| !it.is_file()) {
        return Err(format!("cannot write to {}: --output must be a regular file", args.output.display()));
    }
    let output = args.output.canonicalize().ok();
    if output.is_some() && output == args.since.as_ref().and_then(|since| since.canonicalize().ok()) {
        return Err("--output would replace the file in --since: choose another name".to_owned());
    }
    let (further, skipped) = (further_images(args)?, images("--skip-image", &args.skip_image)?);
    let mirrors = args.image_source.iter().map(|text| ImageSource::parse(text)).collect::<Result<_, _>>()?;
    let base = args.since.as_deref().map(transfer::read_file).transpose()?;
    let base = base.map(|file| file.inventory).unwrap_or_default();
    let registries = args.registries.open(transfer::Threads::One)?;
    let connection = args.connect.open()?;
    let name = args.target.name(&connection.namespace)?;

    let doubts = Doubts::default();
    let delivery = connection.runtime.block_on(async {
        let delivery = Delivery::read(&connection, &name, &doubts).await?;
        failures::look_elsewhere(&connection, &delivery, &doubts).await;
        Ok::<_, String>(delivery)
    })?;
    let search = Search {
        source: &Source::new(&registries, delivery.own_charts().chain(&further), mirrors),
        helm: &Helm {
            kube_version: args.kube_version.as_deref(),
            timeout: args.render_timeout,
            timeout_flag: "--render-timeout",
        },
        further: &further,
        skipped: &skipped,
        platforms: &args.platform,
        doubts: &doubts,
    };
    registries.runtime.block_on(async {
        let mut signals = Signals::listen().map_err(|error| format!("cannot start: {error}"))?;
        // Dropping the work stops Helm, and removes the temporary files.
        let signal = tokio::select! {
            biased;
            signal = signals.next() => signal,
            written = Box::pin(pack(args, &search, &delivery, &base)) => return written,
        };
        super::warn("interrupted: no file was written");
        std::process::exit(signal as i32)
    })
}

async fn pack(
    args: &ExportArgs,
    search: &Search<'_>,
    delivery: &Delivery,
    base: &Inventory,
) -> Result<(), String> {
    let (name, doubts) = (&delivery.target, search.doubts);
    let found = search.find_all(delivery).await?;
    let (owners, entries): (Vec<&Wanted>, _) = wanted::entries(&found).into_iter().unzip();
    let inventory = Inventory::new(entries, |digest| Ok(search.source.manifest(digest)));
    let inventory = inventory.map_err(|error| format!("cannot export Target {name}: {error}"))?;
    if let Some(position) = transfer::beside_bootstrap(inventory.entries()) {
        return Err(format!(
            "{} is in the repository of the bootstrap chart, where its tag could decide what the site runs. \
             Remove it or, if it is an image, use --skip-image",
            owners[position]
        ));
    }
    for entry in inventory.with_foreign_layers() {
        doubts.raise(&format!(
            "the image {} has a foreign layer, as Windows images do. That stays at its URL, and many registries then refuse \
             the whole import: select the site's platforms with --platform, or let its registry accept such layers. If the image \
             is signed or pinned, pin the digest of one platform in the values",
            entry.address
        ));
    }
    let label = Label::of(&inventory).ok_or_else(|| format!("Target {name} has no bootstrap chart"))?;
    let created = Some(Clock::machine().wall_exact());
    let needed_by = needed_by(delivery, &found);
    let label =
        Label { needed_by, target: name.to_string(), mirror: delivery.mirror.clone(), created, ..label };
    if let Some((path, earlier)) = args.since.as_ref().zip(Label::of(base)) {
        for doubt in since::compare(&path.display().to_string(), &earlier, &label)? {
            doubts.raise(&doubt);
        }
    }
    if args.strict {
        doubts.refuse_any()?;
    }
    let inventory = inventory.with_annotations(label.annotations());
    let bytes = file::write(&args.output, search.source, &owners, &inventory, base).await?;

    let titles = ["NEEDED BY", "CONTENT", "REFERENCE"].map(Cell::from);
    let rows = owners.iter().zip(inventory.entries());
    let rows = rows.map(|(it, entry)| {
        [it.owner.clone(), it.role.to_string(), entry.address.to_string()].map(Cell::from)
    });
    Terminal::print(&table(&[titles].into_iter().chain(rows).collect::<Vec<_>>(), Terminal::of_stdout()));
    let since = args.since.as_ref().map(|path| format!(" The site must have imported {}.", path.display()));
    super::say(&format!(
        "Wrote {} to {}, which has {}.{}",
        counted(owners.len(), "artifact"),
        args.output.display(),
        size(bytes),
        since.unwrap_or_default()
    ));
    Ok(())
}

/// Returns why each manifest is exported.
fn needed_by(delivery: &Delivery, found: &[(Wanted, Digest)]) -> BTreeMap<String, BTreeSet<Reason>> {
    let mut needed_by: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (wanted, digest) in found.iter().filter(|(it, _)| it.owner != delivery.bootstrap.owner) {
        let reasons = needed_by.entry(digest.to_string()).or_default();
        let Some(workload) = delivery.workloads.iter().find(|it| it.owner() == wanted.owner) else {
            reasons.insert(Reason::Flag);
            continue;
        };
        let name = || workload.unique_name.clone();
        reasons.extend([Reason::Chart(workload.entry.digest.clone()), Reason::Workload(name())]);
        reasons.extend(workload.entry.keep.then(|| Reason::Kept(name())));
    }
    needed_by
}

fn images(flag: &str, references: &[String]) -> Result<Vec<Wanted>, String> {
    references.iter().map(|text| Wanted::image(flag, text).map_err(|why| format!("{flag}: {why}"))).collect()
}

fn further_images(args: &ExportArgs) -> Result<Vec<Wanted>, String> {
    let mut wanted = images("--image", &args.image)?;
    for path in &args.images_from {
        let text = input::text(path).map_err(|why| format!("cannot read {}: {why}", path.display()))?;
        wanted.extend(wanted::of_list(&path.display().to_string(), &text)?);
    }
    Ok(wanted)
}
