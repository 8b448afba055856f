//! What a person tells a rollout to do. The command line and the page prepare the same edits.

use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use solar_api::names::{APPLIED_ANNOTATION, ORDERED_BY_ANNOTATION};
use solar_api::{Release, RolloutStatus, StageApproval};
use solar_cluster::json_patch;
use solar_core::audit::{self, OrderedBy};
use solar_core::rollout::{self, Action, Request};
use solar_fleet::Problem;

use super::Subject;
use super::undo::revert;
use crate::commits::Commits;
use crate::diff::Difference;

/// Marks a Release that both git and a command have paused. `apply` then keeps the pause when git lifts its own.
pub const PAUSED_ANNOTATION: &str = "solar.opendefense.cloud/paused-by-command";

/// What a person wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Let the revision enter a stage.
    Approve {
        /// The stage. Without it, the stage that waits is approved.
        stage: Option<String>,
    },
    /// Keep the change from further Targets.
    Pause,
    /// Continue a paused rollout, or try a withdrawn revision again.
    Resume,
    /// Let the revision go on without some Targets.
    Skip {
        /// Each as `NAMESPACE/NAME`, or as `NAME` in the namespace of the Release.
        targets: Vec<String>,
    },
    /// Withdraw the revision, and set the Release back.
    Undo {
        /// The revision to return to; by default the stable one or, after a complete rollout, the one before.
        to: Option<String>,
        /// Whether all Targets get it at once, without stages.
        now: bool,
    },
    /// Withdraw the version of the open revision, and roll out its other edits without that.
    UndoVersion,
    /// Let the open revision skip its waits.
    Expedite {
        /// Why it is urgent.
        reason: String,
    },
}

/// A change of a Release that has not been sent yet.
pub struct Edit {
    /// The new values by JSON pointer.
    fields: Vec<(String, Value)>,
    /// What is true afterwards.
    pub effect: String,
    /// The revision that an undo returns to.
    pub destination: Option<String>,
    /// The settings that an undo takes back.
    pub taken_back: Vec<Difference>,
    /// What an approval or an expedite lets through.
    pub commits: Commits,
}

impl Edit {
    pub(super) fn new(fields: impl IntoIterator<Item = (&'static str, Value)>, effect: String) -> Self {
        Self {
            fields: fields.into_iter().map(|(path, value)| (path.to_owned(), value)).collect(),
            effect,
            destination: None,
            taken_back: Vec::new(),
            commits: Commits::default(),
        }
    }

    pub(super) fn with_commits(self, commits: Commits) -> Self {
        Self { commits, ..self }
    }

    pub(super) fn returning_to(self, revision: &str, taken_back: Vec<Difference>) -> Self {
        Self { destination: Some(revision.to_owned()), taken_back, ..self }
    }
}

/// Returns the field that sets an annotation.
fn annotation(key: &str, value: String) -> (String, Value) {
    (format!("/metadata/annotations/{}", key.replace('/', "~1")), value.into())
}

/// Returns the name under which the API server knows `client`, if it tells that.
pub async fn user(client: &Client) -> Option<String> {
    let review =
        Api::all(client.clone()).create(&PostParams::default(), &SelfSubjectReview::default()).await.ok()?;
    review.status?.user_info?.username
}

/// Returns a sentence about the pause that git has given to `release`, according to the stamp of `apply`.
fn overridden_pause(release: &Release) -> Option<&'static str> {
    let stamp: Value = serde_json::from_str(release.annotations().get(APPLIED_ANNOTATION)?).ok()?;
    (stamp["orders"]["paused"] == true).then_some(
        " That overrides the pause in git, such as a freeze, until the next change of the Release. `rollout pause` stops it again.",
    )
}

impl Subject<'_> {
    /// Returns how the revision stands. The same order has another effect once that changes.
    pub fn standing(&self) -> &'static str {
        match self.state() {
            Ok(state) if rollout::withdrawal(state, &state.revision).is_some() => "withdrawn",
            Ok(state) if state.revision == state.stable => "stable",
            _ => "open",
        }
    }

    /// Returns the edit for `order`, unless another revision than `expected` is being rolled out.
    pub async fn prepare(
        &self,
        order: &Order,
        expected: Option<&str>,
        time: Timestamp,
    ) -> Result<Edit, String> {
        let name = &self.name;
        if !rollout::has_rollout(&self.release) {
            return Err(format!(
                "Release {name} has no spec.rollout, so only `rollout check` steers it. To take a change back, {}",
                revert(&self.release)
            ));
        }
        if self.release.spec.rollout.is_none() {
            return Err(format!(
                "Release {name} has no spec.rollout, but remembers a withdrawal: {}, or add spec.rollout again",
                revert(&self.release)
            ));
        }
        if let Some(expected) = expected {
            let revision = &self.state()?.revision;
            if revision != expected {
                return Err(format!(
                    "Release {name} rolls out revision {revision}, not {expected}. `rollout history` lists their commits"
                ));
            }
            // Approvals and skips name their revision. The others would act on an edit that the status still lacks.
            let acts_on_spec = !matches!(order, Order::Approve { .. } | Order::Skip { .. });
            let is_current =
                |wanted: Option<String>| wanted.map_or(self.condition().is_some(), |id| id == expected);
            if acts_on_spec && !is_current(self.wanted().await) {
                return Err(format!("Release {name} was edited since revision {expected}"));
            }
        }
        let mut edit = match order {
            Order::Approve { stage } => self.approve(stage.as_deref(), time).await,
            Order::Pause => Ok(self.pause()),
            Order::Resume => Ok(self.resume().await),
            Order::Skip { targets } => self.skip(targets, time).await,
            Order::Undo { to, now } => Box::pin(self.undo(to.as_deref(), *now)).await,
            Order::UndoVersion => self.undo_version().await,
            Order::Expedite { reason } => self.expedite(reason, time).await,
        }?;
        edit.effect.extend(self.left_behind(order, edit.destination.as_deref()).map(|it| format!(" {it}.")));
        self.sign(order, &mut edit).await;
        Ok(edit)
    }

    /// Adds the user to an `edit` that has no field for its author.
    async fn sign(&self, order: &Order, edit: &mut Edit) {
        let order = match order {
            _ if edit.fields.is_empty() => return,
            Order::Pause => audit::Subject::Pause,
            Order::Resume => audit::Subject::Resume,
            Order::Undo { .. } | Order::UndoVersion => audit::Subject::Undo,
            Order::Approve { .. } | Order::Skip { .. } | Order::Expedite { .. } => return,
        };
        let Some((by, generation)) = user(self.client).await.zip(self.release.metadata.generation) else {
            return;
        };
        edit.fields
            .push(annotation(ORDERED_BY_ANNOTATION, json!(OrderedBy { order, generation, by }).to_string()));
    }

    /// Returns a sentence about the suspended Targets that `order` does not reach. An undo returns to `destination`.
    fn left_behind(&self, order: &Order, destination: Option<&str>) -> Option<String> {
        let missed = self.release.status.as_ref()?.suspended.iter().filter(|it| match order {
            Order::Undo { .. } if destination.is_some() => it.revision.as_deref() != destination,
            Order::Undo { .. } | Order::Expedite { .. } => it.behind,
            Order::UndoVersion => true,
            Order::Approve { .. } | Order::Pause | Order::Resume | Order::Skip { .. } => false,
        });
        let names: Vec<_> = missed.map(|it| rollout::target_name(&it.target, "")).collect();
        rollout::left_behind(names.iter())
    }

    /// Sends `edit`. It fails if the spec has changed since it was read.
    pub async fn apply(&self, edit: &Edit) -> Result<(), Problem> {
        if edit.fields.is_empty() {
            return Ok(());
        }
        let test = json!({ "op": "test", "path": "/metadata/generation", "value": self.release.metadata.generation });
        let annotations = self
            .release
            .metadata
            .annotations
            .is_none()
            .then(|| ("/metadata/annotations".to_owned(), json!({})));
        let edits = annotations
            .iter()
            .chain(&edit.fields)
            .map(|(path, value)| json!({ "op": "add", "path": path, "value": value }));
        let patch: Patch<Value> = json_patch([test].into_iter().chain(edits).collect());
        let api = Api::<Release>::namespaced(self.client.clone(), &self.name.namespace);
        let params =
            PatchParams { field_manager: Some("solar-rollout".to_owned()), ..PatchParams::default() };
        api.patch(&self.name.name, &params, &patch).await.map(drop).map_err(Problem::from)
    }

    /// Says why an edit was not applied.
    pub fn refusal(&self, problem: &Problem) -> String {
        format!("cannot change Release {}: {problem}", self.name)
    }

    /// Returns the field that asks the controller for `action`. It is an annotation, so no manager of the spec removes it.
    pub(super) fn request(
        &self,
        action: Action,
        revision: &str,
        to: Option<&str>,
        versions: Vec<String>,
    ) -> (&'static str, Value) {
        let (id, revision) = (self.release.resource_version().unwrap_or_default(), revision.to_owned());
        let request = json!(Request { id, revision, action, to: to.map(Into::into), versions }).to_string();
        ("/metadata/annotations/solar.opendefense.cloud~1rollout-request", request.into())
    }

    fn pause(&self) -> Edit {
        // During a freeze, the field alone would leave no trace of this command.
        let needs_mark = self.release.spec.rollout.as_ref().is_some_and(|it| it.paused)
            && self.release.annotations().contains_key(APPLIED_ANNOTATION);
        let effect = format!("The rollout of Release {} is paused.", self.name);
        let mut edit = Edit::new([("/spec/rollout/paused", true.into())], effect);
        edit.fields.extend(needs_mark.then(|| annotation(PAUSED_ANNOTATION, "true".to_owned())));
        edit
    }

    async fn resume(&self) -> Edit {
        let wanted = self.wanted().await;
        let withdrawn = self
            .state()
            .ok()
            .and_then(|state| rollout::withdrawal(state, wanted.as_ref().unwrap_or(&state.revision)));
        if withdrawn.is_none() && self.release.spec.rollout.as_ref().is_some_and(|it| !it.paused) {
            return Edit::new([], format!("The rollout of Release {} is not paused.", self.name));
        }
        let request = withdrawn.map(|it| self.request(Action::Resume, &it.revision, None, Vec::new()));
        let again = withdrawn
            .map(|it| format!(" The withdrawn revision {} starts again at the first stage.", it.revision));
        let (again, in_git) =
            (again.unwrap_or_default(), overridden_pause(&self.release).unwrap_or_default());
        let effect = format!("The rollout of Release {} is resumed.{again}{in_git}", self.name);
        Edit::new([("/spec/rollout/paused", false.into())].into_iter().chain(request), effect)
    }

    async fn approve(&self, stage: Option<&str>, now: Timestamp) -> Result<Edit, String> {
        let RolloutStatus { revision, stable, awaits_approval, .. } = self.state()?;
        let stage = stage.or(awaits_approval.as_deref());
        if stage.is_none()
            && self.condition().is_some_and(|it| it.status == "True")
            && !self.has_unseen_edit().await
        {
            return Ok(Edit::new([], format!("Revision {revision} is complete, and needs no approval.")));
        }
        let stage =
            stage.ok_or("no stage waits for an approval: name one with --stage to approve it in advance")?;
        let mut spec = self.release.spec.rollout.clone().unwrap_or_default();
        if spec.stages.iter().all(|known| known.name != stage) && awaits_approval.as_deref() != Some(stage) {
            return Err(format!("Release {} has no stage {stage}", self.name));
        }
        spec.approvals.retain(|approval| approval.revision == *revision);
        // The first approval stays on record.
        if spec.approvals.iter().all(|approval| approval.stage != stage) {
            let (time, by) = (Some(Time(now)), user(self.client).await);
            spec.approvals.push(StageApproval {
                revision: revision.clone(),
                stage: stage.to_owned(),
                time,
                by,
            });
        }
        let when = if spec.paused { " once the rollout is resumed" } else { "" };
        let effect = format!("Revision {revision} may enter stage {stage}{when}.");
        Ok(Edit::new([("/spec/rollout/approvals", json!(spec.approvals))], effect)
            .with_commits(self.commits([stable, revision]).await))
    }
}
