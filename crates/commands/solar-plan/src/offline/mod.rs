//! `plan --from` and `--from-git`: compares two states in files, without a cluster.

mod admission;
mod backlog;
mod checkout;
mod edits;
mod elsewhere;
mod spared;
mod states;
mod unknown;

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use solar_core::access::hostname::Hostname;
use solar_explain::escape;
use solar_terminal::interruption::interruptible;

use self::backlog::Backlog;
use self::edits::Edits;
use self::states::States;
use super::manifests::{self, Manifest};
use super::report::Report;
use super::world::{Installations, Mistake, World};
use super::{FailOn, Plan, Request, as_one_error, changes, displaced, folders, render};

/// The namespace of objects that name none, as for kubectl without a context.
const DEFAULT_NAMESPACE: &str = "default";

/// Compares the files with their earlier state.
pub fn against_files(request: &Request<'_>, now: Timestamp) -> Result<Plan, String> {
    let namespace = request.namespace.unwrap_or(DEFAULT_NAMESPACE);
    let States { old, new, backlogs, live, warnings, doubts } =
        interruptible(|cancel| States::read(request, namespace, cancel)).map_err(as_one_error)?;
    let [warnings, doubts] = [warnings, doubts].map(|all| all.iter().map(|it| escape::line(it)).collect());
    let mut report = Report { warnings, doubts, ..Report::default() };
    report.doubts.extend(admission::check(&old, &new, namespace).map_err(as_one_error)?);
    report.warnings.extend(folders::renames(&old, &new, namespace));
    unknown::other_kinds(&old, &new, namespace, &mut report);
    let built = render::Built::of(old.iter().chain(&new).chain(backlogs.iter().flat_map(|it| &it.objects)));

    let (mut old, mut new) = (manifests::pick(old, namespace)?, manifests::pick(new, namespace)?);
    // The change may have edited the file of `--targets`, too.
    let trusted = plain_hosts(&old);
    let live = elsewhere::from_cluster(live, namespace, &old, &new)?;
    old.extend(live.earlier);
    new.extend(live.later);
    if !old.iter().chain(&new).any(|it| it.kind == "Target") {
        return Err("the files have no Target, so it is not known what would change: commit them, or pass the output of \
                    `kubectl get targets -A -o yaml` with --targets"
            .to_owned());
    }
    let assumed = elsewhere::assumed(&old, &new);
    report.warnings.extend(assumed.warning());
    old.extend(assumed.manifests.iter().cloned());

    // An older Release takes precedence over a rival.
    let then = now - SignedDuration::from_hours(1);
    let (mut world, mut before, faults) = World::assume(&old, request.rendering.is_some(), then);
    report.doubts.extend(faults);
    let weak_before = world.weak_grants();
    let known: BTreeSet<_> = old.iter().flat_map(|it| world.mistakes(it, &before)).collect();
    let resumed: Vec<_> = backlogs.iter().map(Backlog::note).collect();
    for backlog in backlogs {
        backlog.rewind(&mut before, &old, namespace, request.rendering.is_some(), then)?;
    }

    new.extend(assumed.manifests.iter().cloned());
    let edits = Edits::between(&old, &new);
    let after = apply(&mut world, &edits, request.server_side, now, &mut report)?;

    let mistakes = new.iter().flat_map(|it| world.mistakes(it, &after));
    let mistakes: Vec<_> = mistakes.filter(|it| !known.contains(it) && !assumed.may_explain(it)).collect();
    report
        .likely
        .extend(mistakes.iter().any(|it| matches!(it, Mistake::Unserved(_))).then_some(FailOn::Hold));
    report.warnings.extend(mistakes.into_iter().map(Mistake::into_sentence));
    report.warnings.extend(world.weak_grants().into_iter().filter(|it| !weak_before.contains(it)));
    report.notes = world.doctors_findings(&edits.changed.iter().collect::<Vec<_>>());
    report.notes.extend(resumed);
    report.warnings.extend(displaced::warnings(world.cache(), &before, &after));
    report.groups = changes::between(&before, &after);
    report.dangers.extend(crate::danger::moves::danger(world.cache(), &before, &after));
    report.dangers.extend(before.pulls.dangers(&after.pulls));
    super::rollouts::describe(world.cache(), &before, &after, &mut report);
    super::defaults::describe(&before, &after, &mut report);
    report.doubts.extend(edits.with_other_chart.iter().filter_map(|it| world.doubt(it)));
    unknown::effects(&edits, [&before, &after], &new, &mut report);
    if let Some(rendering) = &request.rendering {
        let access = render::Access { built: &built, trusted, plain: world.plain_hosts() };
        let jobs = render::jobs(&report.groups, &before, &after);
        drop((world, before, after));
        report.review = Some(render::review(rendering, &jobs, &access)?);
    }
    Ok(report.finish(request))
}

/// Makes the `edits` in `world`, and returns what the Targets install then.
fn apply(
    world: &mut World,
    edits: &Edits<'_>,
    is_server_side: bool,
    now: Timestamp,
    report: &mut Report,
) -> Result<Installations, String> {
    for (kind, name) in edits.deleted.keys() {
        world.delete(kind, name);
    }
    report.warnings.extend(world.apply_all(&edits.changed, is_server_side, now)?);
    let mut outcome = world.outcome(now);
    // The Targets would each name their own binding of a Release that does not exist.
    for (release, cause) in outcome.targets.values_mut().flat_map(|it| &mut it.held) {
        if edits.deleted.contains_key(&("Release", release.clone())) {
            "Its deletion is blocked while a Profile or a ReleaseBinding binds it: delete that, too"
                .clone_into(cause);
        }
    }
    Ok(outcome)
}

/// Returns the hosts for which a Registry among the `manifests` has `plainHTTP`.
fn plain_hosts(manifests: &[Manifest]) -> BTreeSet<String> {
    let specs = manifests.iter().filter(|it| it.kind == "Registry").map(|it| &it.object["spec"]);
    let hostnames = specs.filter(|it| it["plainHTTP"] == true).filter_map(|it| it["hostname"].as_str());
    hostnames.map(|it| Hostname::parse(it).host.to_string()).collect()
}
