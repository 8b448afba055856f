//! Pushes files of `export` to the registry of a site.
//!
//! All checks that need no content come first, then the blobs, then the manifests by digest. Only then does a tag change.

mod prune;
mod push;
mod record;
mod shared;
mod site;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use solar_api::TargetReportSpec;
use solar_terminal::warning;

use self::push::Import;
use self::record::{Imported, Record, Tag};
use self::shared::{Shared, SharedTagResult};
pub use self::site::Site;
use crate::label::Label;

/// What to import. Messages name each field by its flag.
pub struct Options<'a> {
    /// The files of one Target, in any order.
    pub files: &'a [PathBuf],
    /// The output of `report` for the Target's cluster, which pruning needs.
    pub report: Option<&'a Path>,
    /// Whether each tag is set as the file has it, even if another Target needs another content.
    pub replace_shared_tags: bool,
}

/// An import whose tags are set.
pub struct Pushed {
    /// `NAMESPACE/NAME` of the Target.
    pub target: String,
    /// The bootstrap version of the newest file.
    pub version: i64,
    /// How many artifacts that file has.
    pub artifacts: usize,
    /// The size of the blobs that the site lacked.
    pub bytes: u64,
    record: Record,
    others: Vec<Record>,
    recorded: Result<(), String>,
    report: Option<TargetReportSpec>,
}

/// Pushes the files to `site`. Prints its warnings and its progress.
pub fn push(site: &Site, options: &Options<'_>) -> Result<Pushed, String> {
    let mut files =
        options.files.iter().map(|path| Import::read(path, site)).collect::<Result<Vec<_>, _>>()?;
    let newest = take_newest(&mut files)?;
    let (label, runtime) = (&newest.label, &site.registries.runtime);
    let report = options.report.map(|path| prune::read_report(path, &label.target)).transpose()?;

    let imported = Imported::of(label, &newest.file.inventory, |digest| newest.config(digest));
    runtime.block_on(async {
        let (own, others) = check(site, &newest, &imported).await?;
        for shared in shared_tags(options, &imported, &others)? {
            warning(&shared.describe());
        }
        warn_of_other_site(site, label, &own, &others).await
    })?;
    // Earlier files only bring the blobs that the newest one leaves out.
    let mut pushed = files.iter().map(Import::push_blobs).sum::<Result<u64, _>>()?;
    newest.check_base()?;
    pushed += newest.push_blobs()?;
    let (record, others, recorded) = runtime.block_on(async {
        newest.push_manifests().await?;
        // Another import may have finished meanwhile.
        let (own, others) = check(site, &newest, &imported).await?;
        let spared = spared(&shared_tags(options, &imported, &others)?);
        let record = own.with(imported.relying_on(&spared));
        // It comes before the tags, so that the pruning of another Target spares them.
        let recorded = if record == own { Ok(()) } else { site.write(&record).await };
        newest.set_tags(&spared).await?;
        Ok::<_, String>((record, others, recorded))
    })?;
    Ok(Pushed {
        target: label.target.clone(),
        version: label.version,
        artifacts: newest.file.inventory.entries().len(),
        bytes: pushed,
        record,
        others,
        recorded,
        report,
    })
}

impl Pushed {
    /// Prunes if there is a report, and returns the number of deleted tags. Warns if the import is not recorded.
    pub fn finish(self, site: &Site) -> Result<Option<usize>, String> {
        let Self { record, others, recorded, report, .. } = self;
        let recorded = recorded
            .map_err(|why| format!("the import cannot be recorded in {}: {why}", site.records_address()));
        let Some(report) = report else {
            if let Err(why) = recorded {
                warning(&format!(
                    "{why}. So an earlier file would not be refused, and --prune does not work"
                ));
            }
            return Ok(None);
        };
        let runtime = &site.registries.runtime;
        let pruned = recorded.and_then(|()| runtime.block_on(prune::prune(site, &record, &others, &report)));
        pruned.map(Some).map_err(|why| format!("the import is complete, but --prune has stopped: {why}"))
    }
}

/// Removes the newest file from `files`, which must be those of one Target.
fn take_newest<'a>(files: &mut Vec<Import<'a>>) -> Result<Import<'a>, String> {
    // Versions may begin again at another address.
    let is_one_address = files.windows(2).all(|it| it[0].label.address() == it[1].label.address());
    files.sort_by_key(|it| (is_one_address.then_some(it.label.version), it.label.created, it.label.version));
    let newest = files.pop().ok_or("name a file")?;
    match files.iter().find(|it| it.label.chart_path() != newest.label.chart_path()) {
        None => Ok(newest),
        Some(other) => Err(format!(
            "{} is for Target {}, but {} is for Target {}: import the files of one Target at a time",
            other.path.display(),
            other.label.target,
            newest.path.display(),
            newest.label.target
        )),
    }
}

/// Refuses a file that is older than what the site has. Returns the Target's record, and those of the others.
async fn check(site: &Site, file: &Import<'_>, imported: &Imported) -> Result<(Record, Vec<Record>), String> {
    file.check_version().await?;
    let (target, chart_path) = (file.label.target.clone(), file.label.chart_path());
    let records = site.records().await?.unwrap_or_default();
    let (mut own, others): (Vec<_>, _) =
        records.into_iter().flatten().partition(|it| it.chart_path == chart_path);
    let own = own.pop().unwrap_or(Record { target, chart_path, files: Vec::new() });
    if own.has_replaced(imported) {
        return Err(format!(
            "the site has imported a later file with bootstrap version {} than {}, which would bring back earlier \
             signatures or images. To go back on purpose, export again",
            imported.version,
            file.path.display()
        ));
    }
    Ok((own, others))
}

/// Returns the tags of `file` that have another content for other Targets. Refuses the file if a tag would lose a platform.
fn shared_tags<'a>(
    options: &Options<'_>,
    file: &Imported,
    others: &'a [Record],
) -> Result<Vec<Shared<'a>>, String> {
    if options.replace_shared_tags {
        return Ok(Vec::new());
    }
    let shared = shared::compare(file, others);
    match shared.iter().find(|it| matches!(it.outcome, SharedTagResult::Lacks(_))) {
        Some(refused) => Err(refused.describe()),
        None => Ok(shared),
    }
}

/// Returns the tags that other Targets have in a newer version than the file.
fn spared(shared: &[Shared<'_>]) -> Vec<Tag> {
    shared
        .iter()
        .filter(|it| it.outcome == SharedTagResult::Stays)
        .flat_map(Shared::their_tags)
        .cloned()
        .collect()
}

/// Warns if the file seems to be meant for another site.
async fn warn_of_other_site(
    site: &Site,
    label: &Label,
    own: &Record,
    others: &[Record],
) -> Result<(), String> {
    let target = &label.target;
    if let Some(mirror) = label.mirror.as_ref().filter(|it| **it != site.hostname.to_string()) {
        warning(&format!(
            "Target {target} pulls from {mirror}. Check that {} is the same registry",
            site.hostname
        ));
    }
    if own.files.is_empty() && site.versions(&label.bootstrap.path()).await?.is_empty() {
        let mut served: BTreeSet<String> = others.iter().map(|it| it.target.clone()).collect();
        // Earlier releases have left no records, and many registries have no catalog.
        let listed = site.served().await.ok().flatten().unwrap_or_default();
        served.extend(listed.keys().map(|path| Label::target_of(path)));
        if !served.is_empty() && !served.contains(target) {
            let served = Vec::from_iter(served).join(", ");
            warning(&format!(
                "this file is for Target {target}, but the registry has only served {served}. Is it the right file?"
            ));
        }
    }
    Ok(())
}
