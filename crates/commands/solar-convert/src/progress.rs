//! Refuses a run whose input the steps of an earlier run have changed.

use solar_input::documents;

use crate::application::{Application, Kind};
use crate::input::{Cluster, Object};
use crate::kubectl::{SKIP_RECONCILE, arguments};
use crate::output::{BEFORE, STEPS, TARGETS, is_own, one_line};
use crate::{Disk, Options, argo, slug};

/// The annotation of each object that the steps have stopped, and have not yet resumed or deleted.
pub(crate) const STOPPED: &str = "convert.solar.opendefense.cloud/stopped";

/// The start of the name of the folder in which the first script saves ApplicationSets.
const SAVED: &str = ".saved-";

/// Fails during a move, when the objects no longer show how they ran.
/// Also fails after a move into the same output, whose Registries and bindings a new result would drop.
pub(crate) fn check(clusters: &[&Cluster], options: &Options, disk: &dyn Disk) -> Result<(), String> {
    let objects = || clusters.iter().flat_map(|cluster| cluster.objects().map(move |it| (cluster, it)));
    if let Some((cluster, object)) = objects().find(|it| is_stopped(it.1)) {
        return Err(one_line(&format!(
            "the steps of an earlier run have stopped {} on {}, so nothing is written: finish the steps in {STEPS} \
             of that run's output, or run its {BEFORE} with --undo. If you have taken them back by hand, run `kubectl annotate {} {STOPPED}- {SKIP_RECONCILE}-`",
            object.title(),
            cluster.name,
            arguments(cluster, object)
        )));
    }
    for name in objects().filter_map(|it| it.1.release()) {
        let file = options.output.join("releases").join(format!("{}.yaml", slug(name, 63)));
        if disk.text(&file).is_some_and(|it| is_own(&it)) {
            let file = options.show(&file);
            return Err(format!(
                "{file} has moved in already, so nothing is written: choose another --output"
            ));
        }
    }
    // A deleted ApplicationSet leaves no sign on the cluster until its Applications are stopped.
    let folders =
        disk.list(&options.output).unwrap_or_default().into_iter().filter(|it| it.0.starts_with(SAVED));
    for folder in folders.map(|it| options.output.join(it.0)) {
        if disk.list(&folder).unwrap_or_default().iter().any(|it| !it.0.starts_with('.')) {
            return Err(one_line(&format!(
                "the steps of an earlier run have deleted an ApplicationSet, so nothing is written: finish the steps in {STEPS}, \
                 or run {BEFORE} with --undo. If you have taken them back by hand, delete {}",
                options.show(&folder)
            )));
        }
    }
    Ok(())
}

/// Fails if the output is from a run with a further Target. That may have moved in, and the new Releases would not select it.
pub(crate) fn check_output(
    all: &[Application<'_>],
    options: &Options,
    disk: &dyn Disk,
) -> Result<(), String> {
    let earlier = disk.text(&options.output.join(TARGETS)).unwrap_or_default();
    let earlier = documents(&earlier).unwrap_or_default();
    let mut names =
        earlier.iter().filter(|it| it["kind"] == "Target").filter_map(|it| it["metadata"]["name"].as_str());
    match names.find(|name| !all.iter().any(|it| it.target == *name)) {
        Some(name) => Err(one_line(&format!(
            "{} has Releases for the Target {name}, which this run lacks, so nothing is written: pass that cluster, too, \
             or delete the earlier result if nothing has moved in",
            options.show(&options.output)
        ))),
        None => Ok(()),
    }
}

fn is_stopped(object: &Object) -> bool {
    object.metadata["annotations"][STOPPED].is_string()
        && match Kind::of(&object.group, &object.kind) {
            Some(Kind::Application) => {
                argo::automated(&object.spec).is_none() || object.has_key(SKIP_RECONCILE)
            }
            _ => object.spec["suspend"] == true,
        }
}
