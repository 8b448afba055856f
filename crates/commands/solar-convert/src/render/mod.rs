//! Renders what the old tool applies and what the Releases will deliver, and gives each application its [`Verdict`].
//!
//! [`Verdict`]: crate::application::Verdict

mod former;
mod substitution;
mod tools;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::Value;
use solar_review::moving_in::{Finding, Outcome};

use self::former::Kustomizations;
pub use self::tools::Tools;
use self::tools::{Case, Work};
use crate::application::{Application, Fate};
use crate::json::{items, text};
use crate::releases::{self, Merging, Setting};
use crate::{Disk, File, LABEL, Options};

/// Judges all applications that have a Release or a draft.
///
/// Returns whether it has found an obstacle for an application that was to move, so that the fates must be decided again.
pub(crate) fn judge(
    all: &mut [Application<'_>],
    setting: &Setting<'_>,
    disk: &dyn Disk,
    tools: Option<&Tools<'_>>,
) -> bool {
    let moving: Vec<_> = all.iter().filter(|it| it.fate == Fate::Moves).collect();
    let outcomes = match tools.ok_or("nothing was rendered").and_then(Tools::usable) {
        Ok(_) if moving.is_empty() => Vec::new(),
        Ok(tools) => {
            // Merged Releases deliver the same objects, and need fewer builds.
            let files =
                releases::files(&moving, &[], &Setting { merging: Merging::Always, ..*setting }).files;
            compare(&moving, &files, (setting.options, disk), tools)
        }
        Err(why) => vec![Finding::NotCompared(why.to_owned()).into(); moving.len()],
    };
    let (mut outcomes, mut has_found) = (outcomes.into_iter(), false);
    for application in all {
        match application.fate {
            Fate::Moves => {
                verdict::give(application, outcomes.next());
                has_found |= !application.obstacles.is_empty();
            }
            Fate::SetAside => verdict::give(application, None),
            _ => {}
        }
    }
    has_found
}

/// Returns the outcome for each of `moving`, whose Releases are in `files`.
fn compare(
    moving: &[&Application<'_>],
    files: &[File],
    (options, disk): (&Options, &dyn Disk),
    tools: &Tools<'_>,
) -> Vec<Outcome> {
    let files: Vec<_> = files.iter().map(|it| (options.output.join(&it.path), &*it.content)).collect();
    let mut releases: Vec<(PathBuf, Value)> = Vec::new();
    for (path, content) in &files {
        let objects = solar_input::written_objects(content).unwrap_or_default();
        releases
            .extend(objects.into_iter().filter(|it| it["kind"] == "Release").map(|it| (path.clone(), it)));
    }
    let mut index = BTreeMap::new();
    for (at, (_, release)) in releases.iter().enumerate() {
        let selector = &release["spec"]["targetSelector"];
        let targets =
            items(&selector["matchExpressions"][0]["values"]).iter().chain([&selector["matchLabels"][LABEL]]);
        index.extend(targets.map(|it| ((text(&release["spec"]["uniqueName"]), text(it)), at)));
    }
    let mut kustomizations = Kustomizations::default();
    let case = |it: &&Application<'_>| {
        let release = *index.get(&(&*it.name, &*it.target)).ok_or("no Release selects its Target")?;
        Ok(Case { release, target: it.target.clone(), old: former::of(it, disk, &mut kustomizations) })
    };
    let cases: Vec<Result<Case, &str>> = moving.iter().map(case).collect();
    let registries = moving.iter().filter_map(|it| it.registry.as_ref()).filter(|it| it["plainHTTP"] == true);
    let plain: BTreeSet<_> = registries.map(|it| text(&it["hostname"]).to_owned()).collect();
    let sources = options.repositories.iter().map(|it| it.folder.clone()).chain([options.directory.clone()]);
    let drafts = solar_build::drafts::Drafts {
        folder: &options.output,
        sources: &sources.collect::<Vec<_>>(),
        files: &files,
        releases: &releases,
        kustomizations: &kustomizations.all,
    };
    let outcomes = tools.run(&Work { drafts, cases: &cases, plain });
    outcomes.unwrap_or_else(|why| vec![Finding::NotCompared(why).into(); moving.len()])
}
