//! `solar-controller export`: writes everything that a Target needs to one file.

mod source;
mod wanted;

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use kube::Api;
use kube::api::ListParams;
use oci_registry::image_layout::{self, Inventory};
use oci_registry::{Digest, TransferError};
use solar_api::conditions::ready;
use solar_api::{Registry, RenderTask, Target};
use solar_core::object::ObjectName;
use solar_core::target::{self, HoldReason};
use solar_core::{condition, host};
use solar_explain::escape;

use self::source::Source;
use self::wanted::{Role, Wanted};
use super::connect::{ConnectArgs, Connection, TargetArgs, explain};
use super::transfer::{self, Progress, RegistryArgs, size};
use super::{bootstrap, input};
use crate::terminal::{Cell, Terminal, counted, table};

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
    /// A further image, with http:// before it for a registry without TLS; may be repeated
    #[arg(long, value_name = "REFERENCE")]
    pub image: Vec<String>,
    /// A file with further images, one in each line, or - for standard input; may be repeated
    #[arg(long, value_name = "FILE")]
    pub images_from: Vec<PathBuf>,
    /// An image of a chart's annotation or of a ComponentVersion that the site does not need; may be repeated
    #[arg(long, value_name = "REFERENCE")]
    pub skip_image: Vec<String>,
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
    let base = args.since.as_deref().map(transfer::read_file).transpose()?;
    let registries = args.registries.open(transfer::Threads::One)?;
    let connection = args.connect.open()?;
    let name = args.target.name(&connection.namespace)?;
    let (mut wanted, is_signed) = connection.runtime.block_on(read_target(&connection, &name))?;
    let own = wanted.iter().filter(|it| it.role >= Role::ReleaseChart);
    let source = Source::new(&registries, own.chain(&further));
    wanted.extend(further);

    let found = find_all(&source, wanted, &skipped, is_signed)?;
    let (owners, entries): (Vec<&Wanted>, _) = wanted::entries(&found).into_iter().unzip();
    let inventory = Inventory::new(entries, |digest| Ok(source.manifest(digest)));
    let inventory = inventory.map_err(|error| format!("cannot export Target {name}: {error}"))?;
    if let Some(position) = transfer::beside_bootstrap(inventory.entries()) {
        return Err(format!(
            "{} is in the repository of the bootstrap chart, where its tag could decide what the site runs. \
             Remove it or, if it is an image, use --skip-image",
            owners[position]
        ));
    }
    let base = base.map(|file| file.inventory).unwrap_or_default();
    let bytes = write(&args.output, &source, &owners, &inventory, &base)?;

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

fn warning(text: &str) {
    super::warn(&escape::line(&format!("warning: {text}")));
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

/// Returns what the current chart of a Target needs, and whether its charts are signed.
async fn read_target(connection: &Connection, name: &ObjectName) -> Result<(Vec<Wanted>, bool), String> {
    let target: Target = bootstrap::get(connection, name).await?;
    let status =
        target.status.as_ref().filter(|it| Some(it.observed_generation) == target.metadata.generation);
    let ready = status.and_then(|status| condition::find(&status.conditions, ready::TYPE));
    if !status.is_some_and(target::has_current_chart) {
        let why = ready.map_or("its last change was not reconciled yet", |ready| &ready.message);
        let program = super::program_name();
        return Err(format!(
            "Target {name} is not Ready: {why}. `{program} trace target/{name}` shows the cause"
        ));
    }
    for held in status.iter().flat_map(|status| &status.held) {
        if HoldReason::of(held) != HoldReason::Leaving {
            let why = target::message_of(held);
            warning(&format!(
                "Target {name} holds Release {}, so the file has nothing new for it: {why}",
                held.release
            ));
        }
    }
    let api: Api<RenderTask> = Api::namespaced(connection.client.clone(), &name.namespace);
    let tasks = api.list(&ListParams::default().fields(&format!("spec.ownerName={}", name.name))).await;
    let tasks = tasks.map_err(|error| explain("RenderTasks", &connection.url, &error.into()))?;
    // A Registry that has just begun to sign is ahead of the status.
    let registry = ObjectName::referred(&target.spec.render_registry_ref, &name.namespace);
    let registry: Registry = bootstrap::get(connection, &registry).await?;
    let is_signed =
        registry.spec.signing_secret_ref.is_some() || status.is_some_and(|it| !it.certificates.is_empty());
    Ok((wanted::of_target(&format!("Target {name}"), &target, &tasks.items)?, is_signed))
}

/// Reads the manifests of `wanted`, of the images that its charts list, and of the signatures. Returns each artifact
/// with its digest.
fn find_all(
    source: &Source<'_>,
    wanted: Vec<Wanted>,
    skipped: &[Wanted],
    is_signed: bool,
) -> Result<Vec<(Wanted, Digest)>, String> {
    let resolve = async |wanted: &Wanted| match source.resolve(wanted).await? {
        Some(digest) => Ok((wanted.clone(), digest)),
        None => {
            Err(format!("cannot read {wanted}: the registry has nothing at {}", wanted.pulled_by().as_str()))
        }
    };
    let (mut images, charts): (Vec<_>, Vec<_>) = wanted.into_iter().partition(|it| it.role == Role::Image);
    let mut found = source.registries.for_each(&charts, resolve)?;
    let listed =
        source.registries.for_each(&found, async |(chart, digest)| inspect(source, chart, digest).await)?;
    images.extend(listed.into_iter().flatten());

    let with_images: BTreeSet<&String> = images.iter().map(|image| &image.owner).collect();
    for chart in charts.iter().filter(|it| it.role == Role::WorkloadChart && !with_images.contains(&it.owner))
    {
        warning(&format!(
            "{} lists no images. If it runs any, name them in its ComponentVersion, or with --image or --images-from",
            chart.owner
        ));
    }
    skip(&mut images, skipped)?;

    let bootstrap = found.iter().find(|(chart, _)| chart.role == Role::BootstrapChart);
    if let Some(signatures) = bootstrap.map(|(chart, digest)| chart.signatures(digest)) {
        match source.registries.runtime.block_on(source.resolve(&signatures))? {
            Some(digest) => found.push((signatures, digest)),
            None if is_signed => {
                return Err(format!("cannot read {signatures}: wait until the controller has pushed them"));
            }
            None => {}
        }
    }
    found.extend(source.registries.for_each(&images, resolve)?);
    Ok(found)
}

/// Removes `skipped` from `images`. Fails if one is not among them, because a typo would export what should stay out.
fn skip(images: &mut Vec<Wanted>, skipped: &[Wanted]) -> Result<(), String> {
    if let Some(unknown) = skipped.iter().find(|it| images.iter().all(|image| image.address != it.address)) {
        let known: BTreeSet<_> = images.iter().map(|image| image.address.to_string()).collect();
        let advice = if known.is_empty() {
            "there are none, so leave it out".to_owned()
        } else {
            format!("leave it out, or choose from {}", Vec::from_iter(known).join(", "))
        };
        return Err(format!("--skip-image {} matches no image: {advice}", unknown.address));
    }
    images.retain(|image| skipped.iter().all(|skipped| skipped.address != image.address));
    Ok(())
}

/// Checks that one of the controller's charts can use a mirror, or returns the images that a workload's chart lists.
async fn inspect(source: &Source<'_>, chart: &Wanted, digest: &Digest) -> Result<Vec<Wanted>, String> {
    if chart.role == Role::OtherChart {
        return Ok(Vec::new());
    }
    let package = source.package(chart, digest).await?.unwrap_or_default();
    if chart.role != Role::WorkloadChart {
        if solar_render::accepts_mirror(&package) {
            return Ok(Vec::new());
        }
        return Err(format!(
            "{chart} has templates that cannot use a mirror. Upgrade the controller, resume the Target if it is \
             suspended, and export again when it has new charts. That reinstalls no workload"
        ));
    }
    let listed = component_model::annotated_images(&package).unwrap_or_else(|why| {
        warning(&format!("cannot tell the images of {chart}: {why}"));
        Vec::new()
    });
    let images = listed.iter().enumerate().filter_map(|(index, text)| {
        let warn = |why: &String| warning(&format!("image {} of {chart} is left out: {why}", index + 1));
        let mut image = Wanted::image(&chart.owner, text).inspect_err(warn).ok()?;
        image.plain_http |= chart.plain_http && image.address.host == host::normalise(&chart.address.host);
        Some(image)
    });
    Ok(images.collect())
}

/// Writes the file under another name, and renames it when it is complete. Returns its size.
fn write(
    path: &Path,
    source: &Source<'_>,
    owners: &[&Wanted],
    inventory: &Inventory,
    base: &Inventory,
) -> Result<u64, String> {
    let unwritable = |error: &dyn std::fmt::Display| format!("cannot write {}: {error}", path.display());
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let partial = tempfile::Builder::new().prefix("export-").suffix(".partial").tempfile_in(folder);
    let partial = partial.map_err(|error| unwritable(&error))?;
    let file = partial.as_file();
    let gaps = image_layout::write(file, inventory, base).map_err(|error| unwritable(&error))?;
    let gaps: Vec<_> = gaps.into_iter().enumerate().collect();

    let progress = Progress::new("Exporting", gaps.iter().map(|(_, (blob, _))| blob.size));
    let filled = source.registries.for_each(&gaps, async |(number, (blob, start))| {
        let wanted = owners[blob.entry];
        let write = |offset: u64, chunk: &[u8]| {
            progress.reach(*number, offset + chunk.len() as u64);
            file.write_all_at(chunk, start + offset)
        };
        let (endpoint, repository) = (source.endpoint(wanted)?, &wanted.address.repository);
        match source.registries.client.download(&endpoint, repository, (&blob.digest, blob.size), write).await
        {
            Ok(()) => Ok(()),
            Err(TransferError::Registry(error)) => Err(source.unreadable(wanted, &error)),
            Err(error) => Err(unwritable(&error)),
        }
    });
    progress.finish();
    filled?;
    // The medium may be unplugged as soon as the command has ended.
    let metadata = file.sync_all().and_then(|()| file.metadata()).map_err(|error| unwritable(&error))?;
    partial.persist(path).map_err(|error| unwritable(&error.error))?;
    Ok(metadata.len())
}
