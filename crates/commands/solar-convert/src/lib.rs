//! Turns the live objects of Flux and Argo CD into Releases, and says how to hand the applications over.
//!
//! The crate does no I/O of its own: it reads the user's checkouts through [`Disk`], and returns files and a report.
//!
//! | step | modules |
//! | --- | --- |
//! | read the objects and the checkouts | `input`, `progress`, `checkout`, `scan`, `variables` |
//! | translate each object | `fields`, `sources`, `helm_release`, `kustomization`, `argo`, `source_type`, `parameters`, `overlay`, `metadata`, `waiting` |
//! | decide what moves | `family`, `unread`, `names`, `order` |
//! | merge the clusters | `releases`, `values`, `registries` |
//! | print | `output`, `report`, `guards`, `steps`, `protection`, `dropped`, `kubectl` |

mod application;
mod argo;
mod checkout;
mod dropped;
mod family;
pub mod fields;
mod guards;
mod helm_release;
mod input;
mod json;
mod kubectl;
mod kustomization;
mod metadata;
mod names;
mod order;
mod output;
mod overlay;
mod parameters;
mod progress;
mod protection;
mod registries;
mod releases;
mod report;
mod scan;
mod source_type;
mod sources;
mod steps;
mod unread;
mod values;
mod variables;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use self::application::{Application, Fate, Kind};
use self::checkout::Checkouts;
pub use self::checkout::{Disk, Repository, normalize};
pub use self::input::{Cluster, KINDS};
pub use self::names::slug;
pub use self::output::{File, Write, is_own};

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
}

/// The result of a conversion.
#[derive(Debug)]
pub struct Conversion {
    /// The files for the output folder.
    pub files: Vec<File>,
    /// The counts, all that differs, and the steps. Each command is on a line that starts with `  $ `.
    pub report: String,
}

/// Converts the applications of all `clusters`. The result does not depend on the order of clusters or objects.
///
/// # Errors
/// If two clusters would share a Target, if an option names something that the clusters do not have, or if the steps
/// of an earlier run have changed the clusters.
pub fn convert(clusters: &[Cluster], options: &Options, disk: &dyn Disk) -> Result<Conversion, String> {
    let mut clusters: Vec<_> = clusters.iter().collect();
    clusters.sort_by_key(|it| &it.name);
    progress::check(&clusters, options, disk)?;
    let checkouts = Checkouts::new(disk, options, sources::revisions(&clusters));
    let mut applications = Vec::new();
    for cluster in clusters {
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
    names::check_targets(&applications, options)?;
    progress::check_output(&applications, options, disk)?;
    family::link(&mut applications);
    names::assign(&mut applications);
    if let Some(name) = options.accepted.iter().find(|name| !applications.iter().any(|it| it.name == **name))
    {
        return Err(format!("--accept names {name}, but no application has that name"));
    }
    let readers = unread::readers(&applications, &checkouts, options);
    family::decide(&mut applications, &options.accepted, &readers);
    order::translate(&mut applications);
    kustomization::note_lost_health_rules(&mut applications);
    registries::note_conflicts(&mut applications, options);
    let moving: Vec<_> = applications.iter().filter(|it| it.fate == Fate::Moves).collect();
    let aside: Vec<_> = applications.iter().filter(|it| it.fate == Fate::SetAside).collect();
    let (mut files, names) = releases::files(&moving, &aside, options);
    files.extend(registries::files(&moving, options));
    let (mut report, steps) = (
        report::write(&applications, names.len(), options, disk),
        steps::write(&applications, &names, &files, options),
    );
    if !steps.is_empty() {
        let copy = output::one_line(&checkouts.show(&options.output.join(output::STEPS)));
        report.extend([
            "\nNothing has changed on any cluster. ",
            copy.as_str(),
            " keeps the steps.\n",
            steps.as_str(),
        ]);
        files.push(File::text(output::STEPS.into(), &steps));
    }
    Ok(Conversion { files, report })
}
