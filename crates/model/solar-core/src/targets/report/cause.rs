//! `status.cause` of a Target: what the reason of its condition does not say.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::ChartState as Reported;
use solar_api::conditions::{bootstrap_ready, installed, ready, releases_rendered as reason};

use crate::access::hostname::{host_of, is_within};
use crate::access::pull_secret::Ineffective;
use crate::delivery::cause::{Cause, Object};
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::reporting::condition;
use crate::store::table::IndexKey;
use crate::targets::base::held::Blame;
use crate::targets::base::view::View;
use crate::targets::bootstrap::chart::{BootstrapState, Parts};
use crate::targets::charts::chart::{ChartProgress, ChartState};
use crate::targets::next::wait::Wait;
use crate::targets::wanted::releases::Releases;

/// Returns the cause behind the new `conditions`.
pub(crate) fn of(
    view: &View<'_>,
    conditions: &[Condition],
    Parts { releases, release_charts: charts, next }: Parts<'_>,
    bootstrap: &BootstrapState,
) -> Option<Cause> {
    let held =
        |blame: Blame| next.holds.iter().find(|it| it.cause.meaning().blame == blame).map(|it| &it.release);
    let all = || charts.charts.iter().map(|chart| (chart, &chart.state.progress));
    match &*condition::find(conditions, ready::TYPE)?.reason {
        ready::READY if condition::find(conditions, installed::TYPE)?.reason == installed::FAILED => {
            anonymous_pull(view, releases)
        }
        reason::ALL_RELEASE_BINDINGS_FILTERED => {
            Some(lies_in("ReleaseBinding", &releases.filtered.first()?.binding))
        }
        reason::REGISTRY_BINDING_CONFLICT => {
            Some(lies_in("RegistryBinding", &releases.secrets.conflicts.first()?.second.0))
        }
        reason::HELD_BACK => match &next.wait {
            Some(Wait::Names(hold)) => Some(lies_in("Release", hold.release()?)),
            _ => Some(lies_in("Release", held(Blame::Release)?)),
        },
        reason::MISSING_REGISTRY_BINDING => {
            let unmatched = charts.unmatched.first()?;
            if let Some(Ineffective::InvalidSelector(binding)) = &unmatched.ineffective {
                return Some(lies_in("RegistryBinding", binding));
            }
            Some(Cause::NoRegistryBinding {
                host: unmatched.host.clone(),
                release: unmatched.release.clone(),
            })
        }
        reason::RELEASE_FAILED if let Some(release) = held(Blame::Binding) => Some(lies_in(
            "ReleaseBinding",
            &releases.unaccepted.iter().find(|it| it.release == *release)?.binding,
        )),
        reason::RELEASE_FAILED => {
            let release = held(Blame::Chart)?;
            let failed = all().find(|(chart, progress)| {
                chart.bound.release.meta.name == *release
                    && matches!(progress, ChartProgress::Failed { .. } | ChartProgress::Refused { .. })
            });
            let Some((chart, progress)) = failed else { return Some(lies_in("Release", release)) };
            // Values that cannot be used get no task.
            let has_task =
                view.cache.render_tasks.get(&view.name().sibling(chart.state.chart.task.clone())).is_some();
            if matches!(progress, ChartProgress::Failed { .. }) && !has_task {
                return Some(lies_in("Release", &chart.bound.release.meta.name));
            }
            of_chart(view, &chart.state)
        }
        reason::PENDING => {
            let cleaned =
                all().find(|(_, progress)| matches!(progress, ChartProgress::TagBeingDeleted { .. }));
            let (chart, _) = cleaned.or_else(|| {
                all().rfind(|(_, progress)| !matches!(progress, ChartProgress::Rendered { .. }))
            })?;
            of_chart(view, &chart.state)
        }
        bootstrap_ready::FAILED | bootstrap_ready::RENDERING => match bootstrap {
            BootstrapState::VersionUnknown { .. } => view.memory.history_failure.as_ref()?.blamed.clone(),
            _ => of_chart(view, &bootstrap.wanted()?.state),
        },
        _ => None,
    }
}

fn lies_in(kind: &'static str, name: &ObjectName) -> Cause {
    Cause::LiesIn(Object::new(kind, name))
}

fn of_chart(view: &View<'_>, state: &ChartState) -> Option<Cause> {
    match &state.progress {
        ChartProgress::Refused { message, .. } => Cause::of_refusal(&view.name().namespace, message),
        ChartProgress::TagBeingDeleted { .. } => Some(lies_in("RenderArtifact", &state.artifact)),
        ChartProgress::Rendered { .. } | ChartProgress::Collision { .. } => None,
        ChartProgress::Preparing
        | ChartProgress::WithoutTask
        | ChartProgress::Rendering
        | ChartProgress::Failed { .. } => {
            Some(lies_in("RenderTask", &view.name().sibling(state.chart.task.clone())))
        }
    }
}

/// Returns the missing RegistryBinding of a workload that cannot be fetched, although a Registry says how to pull it.
fn anonymous_pull(view: &View<'_>, releases: &Releases) -> Option<Cause> {
    let report = view.cache.reports.get(view.name())?.observation.as_ref()?;
    let is_private = |address: &str| {
        let near = view.cache.registries.by(&IndexKey::host(&view.name().namespace, host_of(address)));
        let protects =
            |it: &CachedRegistry| it.pull.is_some() && is_within(address, &it.hostname.to_string());
        near.chain(view.cache.registries.get(&view.target.registry)).any(|it| protects(it))
    };
    report.releases.iter().filter(|chart| chart.state == Reported::FetchFailed).find_map(|chart| {
        let bound = releases.accepted.iter().find(|bound| *bound.unique_name() == *chart.name)?;
        let address = bound
            .version
            .repositories
            .keys()
            .find(|it| releases.secrets.of(it).is_none() && is_private(it))?;
        Some(Cause::NoRegistryBinding {
            host: host_of(address).into(),
            release: bound.release.meta.name.clone(),
        })
    })
}
