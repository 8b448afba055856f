//! Turns the live objects of Flux and Argo CD into Releases, and says how to hand the applications over.
//!
//! The crate reads the user's checkouts through [`Disk`], and returns files and a report. Only [`Tools`] run programs and fetch charts.
//!
//! | step | modules |
//! | --- | --- |
//! | read the objects and the checkouts | `input`, `progress`, `checkout`, `scan`, `variables` |
//! | translate each object | `fields`, `sources`, `helm_release`, `kustomization`, `argo`, `source_type`, `parameters`, `overlay`, `metadata`, `waiting` |
//! | decide what moves | `family`, `generated`, `unread`, `order`, `leftover` |
//! | name the applications | `identity`, `earlier`, `names` |
//! | merge the clusters | `releases`, `values`, `provenance`, `defaults`, `registries` |
//! | compare both sides | `render` |
//! | print | `output`, `report`, `snapshot`, `steps`, `edit` |
//! | write the scripts | `before`, `after`, `script`, `guards`, `protection`, `dropped`, `kubectl`, and the functions in `shell/` |

mod after;
mod application;
mod argo;
mod before;
mod checkout;
mod defaults;
mod drift;
mod dropped;
mod earlier;
mod edit;
mod family;
pub mod fields;
mod generated;
mod guards;
mod helm_release;
mod identity;
mod input;
mod json;
mod kubectl;
mod kustomization;
mod leftover;
mod metadata;
mod names;
mod order;
mod output;
mod overlay;
mod parameters;
mod progress;
mod protection;
mod provenance;
mod registries;
mod releases;
mod render;
mod report;
mod scan;
mod script;
mod snapshot;
mod source_type;
mod sources;
mod steps;
mod unread;
mod values;
mod variables;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use self::application::{Application, Fate, Kind};
use self::checkout::Checkouts;
pub use self::checkout::{Disk, Repository, normalize};
use self::defaults::Defaults;
pub use self::drift::Changes;
use self::earlier::Earlier;
pub use self::input::{Cluster, KINDS};
pub use self::names::slug;
pub use self::output::{File, Write, is_own};
use self::releases::{Merging, Setting};
pub use self::render::Tools;

/// The label of a Target that has the name of its cluster.
const LABEL: &str = "cluster";

/// What the user has asked for.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The working directory, as an absolute path.
    pub directory: PathBuf,
    /// The folder for the files, as an absolute path without `..`.
    pub output: PathBuf,
    /// The namespace of the Targets and the Releases.
    pub namespace: String,
    /// Where the sources are checked out.
    pub repositories: Vec<Repository>,
    /// The names of Targets, by the context, the file or the destination that stands for their cluster.
    pub targets: BTreeMap<String, String>,
    /// The Target that gets each change first.
    pub canary: Option<String>,
    /// The address to which `apply` pushes charts.
    pub push: Option<String>,
    /// The applications that move in spite of what would set them aside.
    pub accepted: BTreeSet<String>,
    /// Whether the user has confirmed that no other cluster reads the same files in git.
    pub all_clusters: bool,
}

impl Options {
    /// Returns the name of the Target for a context, a file or a destination.
    fn target(&self, cluster: &str) -> String {
        self.targets.get(cluster).cloned().unwrap_or_else(|| slug(cluster, 63))
    }

    /// Returns `path` as seen from the working directory. A relative path starts at the output.
    fn show(&self, path: impl AsRef<Path>) -> String {
        checkout::relative(&self.directory, &self.output.join(path))
    }
}

/// The result of a conversion.
#[derive(Debug)]
pub struct Conversion {
    /// The files for the output folder.
    pub files: Vec<File>,
    /// What needs attention, the counts, and the steps. Each command is on a line that starts with `  $ `.
    pub report: String,
}

/// Converts the applications of all `clusters`, and compares both sides of each with the `tools`, if there are any.
/// The result does not depend on the order of clusters or objects.
///
/// # Errors
/// If two clusters would share a Target, if an option names something that the clusters do not have, or if the steps
/// of an earlier run have changed the clusters.
pub fn convert(
    clusters: &[Cluster],
    options: &Options,
    disk: &dyn Disk,
    tools: Option<&Tools<'_>>,
) -> Result<Conversion, String> {
    let mut clusters: Vec<_> = clusters.iter().collect();
    clusters.sort_by_key(|it| &it.name);
    progress::check(&clusters, options, disk)?;
    let checkouts = Checkouts::new(disk, options, sources::revisions(&clusters));
    let mut applications = Vec::new();
    for cluster in &clusters {
        for object in cluster.objects() {
            let Some(kind) = Kind::of(&object.group, &object.kind) else { continue };
            let mut application = Application::new(cluster, object, kind, options);
            match kind {
                Kind::HelmRelease => helm_release::translate(&mut application, &checkouts),
                Kind::Kustomization => kustomization::translate(&mut application, &checkouts),
                Kind::Application => argo::translate(&mut application, &checkouts, options),
                Kind::ApplicationSet => {}
            }
            applications.push(application);
        }
    }
    drift::check(&mut applications, disk, options);
    names::check_targets(&applications, options)?;
    progress::check_output(&applications, options, disk)?;
    family::link(&mut applications);
    generated::check(&mut applications);
    let groups = identity::groups(&applications, &checkouts, options);
    let earlier = Earlier::find(&applications, &groups, options, disk);
    names::assign(&mut applications, &groups, &earlier);
    let defaults = &Defaults::find(options, disk);
    let setting = Setting { options, defaults, earlier: &earlier, merging: Merging::of(options, defaults) };
    if let Some(name) = options.accepted.iter().find(|name| !applications.iter().any(|it| it.name == **name))
    {
        return Err(format!("--accept names {name}, but no application has that name"));
    }
    let shared = unread::shared_files(&applications, &checkouts, options);
    let readers = unread::readers(&applications, &shared, options);
    family::decide(&mut applications, &options.accepted, &readers);
    if render::judge(&mut applications, &setting, disk, tools) {
        family::decide(&mut applications, &options.accepted, &readers);
    }
    if setting.merging != Merging::Never {
        provenance::trace(&mut applications, disk);
    }
    let waiters = order::translate(&mut applications);
    kustomization::note_lost_health_rules(&mut applications);
    let hosts = registries::merge(&mut applications, options);
    let moving: Vec<_> = applications.iter().filter(|it| it.fate == Fate::Moves).collect();
    let aside: Vec<_> = applications.iter().filter(|it| it.fate == Fate::SetAside).collect();
    let mut releases = releases::files(&moving, &aside, &setting);
    let names: Vec<_> = releases.names.values().flatten().cloned().collect();
    let mut files = std::mem::take(&mut releases.files);
    files.extend(earlier::record(&applications, &groups, &releases.names, options));
    files.extend(registries::files(hosts, &moving, options));
    let sources = leftover::sources(&clusters, &applications, &shared, &readers);
    let (steps, scripts) = steps::write(&applications, &waiters, &sources, &names, &setting);
    let (report, whole) = report::write(&clusters, &applications, &sources, &releases, &steps, &setting);
    files.extend(scripts.into_iter().chain([whole]));
    Ok(Conversion { files, report })
}
