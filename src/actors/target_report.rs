//! The actor of a TargetReport: wakes the Target when its cluster falls silent or returns, and says why a report does not
//! count. It has the charts checked that the cluster cannot fetch. Heartbeats end here, so they cost the Target no reconcile.

use std::convert::Infallible;

use object_actors::{Action, Context, ReconcileReason, Reconciler};
use solar_api::TargetReport;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::RENDER_ARTIFACT;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::target_report::{self, CachedReport, TARGET_REPORT, Unfetched};
use solar_core::targets::TARGET;

use super::discovery;
use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::explain::{Explain, status_change};
use super::shared::pending_writes::write_status;
use crate::messages::render_artifact::ArtifactMessage;

/// The actors of TargetReports.
pub struct TargetReportKind;

impl Reconciler for TargetReportKind {
    const KIND: &'static str = TARGET_REPORT.0;
    type App = App;
    type Message = Infallible;
    /// The version of the last report for which charts were checked.
    type Memory = Option<i64>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        let (app, name) = (&ctx.app, &ctx.key.object);
        let (report, target) = {
            let cache = app.cache.read();
            (cache.reports.get(name).cloned(), cache.targets.get(name).cloned())
        };
        let Some(report) = report else {
            *ctx.memory() = None;
            return Ok(Action::await_change());
        };
        check_unfetched(ctx, &report);
        let plan = target_report::plan(&report, target.as_deref(), app.clock.wall());
        if plan.wakes_target {
            let key = ActorKey::new(TARGET, name.clone());
            app.actors.wake_for(&key, ReconcileReason::RelatedChange, Some(Self::KIND.into()));
        }
        if let Some(status) = plan.status {
            write_status::<_, TargetReport, _>(ctx, &report.meta, &report.status, &status).await?;
        }
        Ok(plan.silent_in.into())
    }

    fn may_forget(_: &App, _: &ActorKey, checked: &mut Option<i64>) -> bool {
        checked.is_none()
    }
}

/// Has the registry asked for the charts that the cluster cannot fetch, once for each new report.
fn check_unfetched(ctx: &Context<TargetReportKind>, report: &CachedReport) {
    let Some(observation) = &report.observation else { return };
    let Unfetched { artifacts, copies } =
        target_report::unfetched(&ctx.app.cache.read(), &ctx.key.object, observation);
    let version = (!artifacts.is_empty() || !copies.is_empty()).then_some(report.version);
    if std::mem::replace(&mut *ctx.memory(), version) == version {
        return;
    }
    for artifact in artifacts {
        // Sending fails during shutdown, or if another process runs these actors. Their regular check remains.
        let _ = ctx.send(&ActorKey::new(RENDER_ARTIFACT, artifact), ArtifactMessage::Unfetched);
    }
    for version in copies {
        discovery::look_again(&ctx.app, &version);
    }
}

impl Explain for TargetReportKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let report = cache.reports.get(name)?;
        let plan = target_report::plan(report, cache.targets.get(name).map(AsRef::as_ref), app.clock.wall());
        let write = plan.status.map(|wanted| status_change(&report.status.conditions, &wanted.conditions));
        Some(plan.wakes_target.then(|| "Wake the Target.".to_owned()).into_iter().chain(write).collect())
    }
}
