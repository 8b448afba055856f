//! Finds what manifests would change on the clusters, with the controller's own decisions.
//!
//! [`prepare`] reads and builds the manifests, and [`against_cluster`] compares them with the stored objects. They are separate, so
//! that a command can apply the same objects that it has checked. [`against_files`] needs no cluster. None of them writes to a
//! cluster or a registry.

mod apply;
mod builder;
mod changes;
mod danger;
mod defaults;
mod displaced;
mod folders;
mod manifests;
mod offline;
mod own;
mod print;
pub mod render;
mod report;
mod request;
mod rollouts;
mod shorthand;
mod workloads;
mod world;

use jiff::Timestamp;
use kube::Client;
use solar_build::Sources;
use solar_explain::{Notice, escape};

pub use self::builder::{Builder, Place};
pub use self::folders::{Prepared, prepare_built};
pub use self::offline::against_files;
use self::report::Report;
pub use self::report::{NO_DELETIONS, failed_on, failure_as_markdown};
pub use self::request::{FailOn, Format, Rendering, Request};
use self::world::{Mistake, World};

/// The result of `plan`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The output.
    pub text: String,
    /// Whether anything would change, or may.
    pub has_changes: bool,
    /// The findings that `--fail-on` names, and that the plan has.
    pub failed_on: Vec<FailOn>,
    /// What may be a mistake.
    pub warnings: Vec<String>,
    /// What `doctor` would say about the changed objects, and which Targets go first.
    pub notes: Vec<String>,
    /// What would fail on a cluster, or could not be rendered for a fault of this run.
    pub errors: Vec<String>,
}

/// Joins `errors`, so that a command prints each in a line of its own.
fn as_one_error(errors: Vec<String>) -> String {
    errors.into_iter().map(|it| escape::line(&it)).collect::<Vec<_>>().join("\nerror: ")
}

/// Reads the manifests, and builds the folders that they name.
///
/// # Errors
/// Names the manifest that cannot be read or built.
pub async fn prepare(request: &Request<'_>, client: &Client) -> Result<Prepared, String> {
    let sources = Sources::list(request.files, request.recursive)?;
    if sources.need_build() || request.rendering.is_some() {
        folders::build(request, &sources, client, request.namespace.unwrap_or(client.default_namespace()))
            .await
    } else {
        Ok(Prepared { objects: sources.objects()?, ..Prepared::default() })
    }
}

/// Compares the fleet with and without the prepared objects.
///
/// # Errors
/// Names the manifest that is invalid, or the kind that cannot be read.
pub async fn against_cluster(
    request: &Request<'_>,
    client: &Client,
    Prepared { objects, warnings, doubts }: Prepared,
    now: Timestamp,
) -> Result<Plan, String> {
    let built = &render::Built::of(&objects);
    let manifests = &manifests::of(objects, request.namespace.unwrap_or(client.default_namespace()))?;
    let mut report = Report { warnings, doubts, ..Report::default() };
    let (world, crds) =
        tokio::join!(biased; World::list(client, manifests), solar_fleet::outdated_crds(client));
    let mut world = match world {
        Ok(world) => world,
        Err(why) if why.is_forbidden => {
            return own::show(request, client, manifests, (&why.message, report.warnings), now).await;
        }
        Err(why) => return Err(why.message),
    };
    world.looks_up = request.rendering.is_some();
    let outdated = |Notice { subject, message, advice }| {
        format!("{subject}: {message}, so this plan may not come true. Run: {}", advice.command)
    };
    report.warnings.extend(crds.into_iter().map(outdated).chain(world.unreadable()));
    let (before, weak_before, trusted) = (world.outcome(now), world.weak_grants(), world.plain_hosts());
    let stored: Vec<_> = manifests.iter().map(|it| world.generation(it)).collect();
    report.warnings.extend(world.apply_all(manifests, request.server_side, now)?);
    let changed = manifests.iter().zip(stored).filter(|(it, stored)| world.generation(it) != *stored);
    let changed: Vec<_> = changed.map(|(it, _)| it).collect();
    let after = world.outcome(now);
    report.notes = world.doctors_findings(&changed);
    report.warnings.extend(
        manifests.iter().flat_map(|manifest| world.mistakes(manifest, &after)).map(Mistake::into_sentence),
    );
    report.warnings.extend(world.weak_grants().into_iter().filter(|it| !weak_before.contains(it)));
    report.warnings.extend(after.changed_defaults(&before));
    report.warnings.extend(after.open_rollouts(&before, manifests));
    report.warnings.extend(displaced::warnings(world.cache(), &before, &after));
    report.groups = changes::between(&before, &after);
    report.dangers.extend(danger::moves::danger(world.cache(), &before, &after));
    report.dangers.extend(before.pulls.dangers(&after.pulls));
    rollouts::describe(world.cache(), &before, &after, &mut report);
    defaults::describe(&before, &after, &mut report);
    report.doubts.extend(before.unknown_pasts(&after));
    report.doubts.extend(manifests.iter().filter_map(|manifest| world.doubt(manifest)));
    if let Some(rendering) = &request.rendering {
        let access = render::Access { built, trusted, plain: world.plain_hosts() };
        let jobs = render::jobs(&report.groups, &before, &after);
        report.review = Some(render::review(rendering, &jobs, &access)?);
    }
    Ok(report.finish(request))
}
