//! Writes everything that a Target needs to one file.

mod delivery;
mod doubts;
mod failures;
mod file;
mod find;
mod images;
mod platform;
mod since;
mod source;
mod wanted;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use oci_registry::Digest;
use oci_registry::image_layout::Inventory;
use solar_cluster::Connection;
use solar_core::naming::object::ObjectName;
use solar_registries::Registries;
use solar_review::helm::Helm;

pub use self::delivery::Delivery;
use self::doubts::Doubts;
use self::find::Search;
pub use self::platform::Platform;
use self::source::{ImageSource, Source};
use self::wanted::Wanted;
use crate::file::{beside_bootstrap, read_file};
use crate::label::{Label, Reason};

/// What to export. Messages name each field by its flag.
pub struct Options<'a> {
    /// The file to write.
    pub output: &'a Path,
    /// An earlier file, whose blobs are left out.
    pub since: Option<&'a Path>,
    /// Whether a warning keeps the file from being written.
    pub strict: bool,
    /// Further images.
    pub image: &'a [String],
    /// Files with further images.
    pub images_from: &'a [PathBuf],
    /// The images to leave out.
    pub skip_image: &'a [String],
    /// Where to read images instead, each as `ORIGINAL=MIRROR`.
    pub image_source: &'a [String],
    /// The platforms of images to take. All if it is empty.
    pub platform: &'a [Platform],
    /// Renders the charts to find their images.
    pub helm: Helm<'a>,
}

/// An export whose options are checked. Its steps print their warnings and their progress.
pub struct Export<'a> {
    options: Options<'a>,
    further: Vec<Wanted>,
    skipped: Vec<Wanted>,
    mirrors: Vec<ImageSource>,
    base: Inventory,
    doubts: Doubts,
}

/// A complete file.
pub struct Written {
    /// For each artifact: who needs it, what it is, and its address.
    pub artifacts: Vec<[String; 3]>,
    /// The size of the file.
    pub bytes: u64,
}

impl<'a> Export<'a> {
    /// Checks the options, and reads the files that they name. Sends no request.
    pub fn new(options: Options<'a>) -> Result<Self, String> {
        if options.output == Path::new("-") || options.output.metadata().is_ok_and(|it| !it.is_file()) {
            return Err(format!(
                "cannot write to {}: --output must be a regular file",
                options.output.display()
            ));
        }
        let output = options.output.canonicalize().ok();
        if output.is_some() && output == options.since.and_then(|since| since.canonicalize().ok()) {
            return Err("--output would replace the file in --since: choose another name".to_owned());
        }
        let (further, skipped) = (further_images(&options)?, images("--skip-image", options.skip_image)?);
        let mirrors =
            options.image_source.iter().map(|text| ImageSource::parse(text)).collect::<Result<_, _>>()?;
        let base = options.since.map(read_file).transpose()?;
        let base = base.map(|file| file.inventory).unwrap_or_default();
        Ok(Self { options, further, skipped, mirrors, base, doubts: Doubts::default() })
    }

    /// Reads from the management cluster what the Target `name` needs.
    pub async fn read(&self, connection: &Connection, name: &ObjectName) -> Result<Delivery, String> {
        let delivery = Delivery::read(connection, name, &self.doubts).await?;
        failures::look_elsewhere(connection, &delivery, &self.doubts).await;
        Ok(delivery)
    }

    /// Finds the artifacts of `delivery`, and writes the file. `clock` returns the wall time.
    ///
    /// Dropping the future stops Helm, and removes the temporary files.
    pub async fn write(
        self,
        registries: &Registries,
        delivery: &Delivery,
        clock: fn() -> Timestamp,
    ) -> Result<Written, String> {
        let search = Search {
            source: &Source::new(registries, delivery.own_charts().chain(&self.further), self.mirrors),
            helm: &self.options.helm,
            further: &self.further,
            skipped: &self.skipped,
            platforms: self.options.platform,
            doubts: &self.doubts,
        };
        let (name, options, base, doubts) = (&delivery.target, &self.options, &self.base, &self.doubts);
        let found = search.find_all(delivery).await?;
        let (owners, entries): (Vec<&Wanted>, _) = wanted::entries(&found).into_iter().unzip();
        let inventory = Inventory::new(entries, |digest| Ok(search.source.manifest(digest)));
        let inventory = inventory.map_err(|error| format!("cannot export Target {name}: {error}"))?;
        if let Some(position) = beside_bootstrap(inventory.entries()) {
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
        let created = Some(clock());
        let needed_by = needed_by(delivery, &found);
        let label =
            Label { needed_by, target: name.to_string(), mirror: delivery.mirror.clone(), created, ..label };
        if let Some((path, earlier)) = options.since.zip(Label::of(base)) {
            let path = path.display().to_string();
            for doubt in
                [since::compare(&path, &earlier, &label)?, since::new_hosts(&path, base, &inventory)].concat()
            {
                doubts.raise(&doubt);
            }
        }
        if options.strict {
            doubts.refuse_any()?;
        }
        let inventory = inventory.with_annotations(label.annotations());
        let bytes = file::write(options.output, search.source, &owners, &inventory, base).await?;

        let artifacts = owners.iter().zip(inventory.entries());
        let artifacts =
            artifacts.map(|(it, entry)| [it.owner.clone(), it.role.to_string(), entry.address.to_string()]);
        Ok(Written { artifacts: artifacts.collect(), bytes })
    }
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

fn further_images(options: &Options<'_>) -> Result<Vec<Wanted>, String> {
    let mut wanted = images("--image", options.image)?;
    for path in options.images_from {
        let text = solar_input::text(path).map_err(|why| format!("cannot read {}: {why}", path.display()))?;
        wanted.extend(wanted::of_list(&path.display().to_string(), &text)?);
    }
    Ok(wanted)
}
