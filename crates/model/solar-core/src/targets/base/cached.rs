//! The cached part of a Target.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use solar_api as api;
use solar_api::conditions::bootstrap_ready;

use super::confirmation::Confirmation;
use crate::charts::layout;
use crate::charts::payload::{Excess, Field};
use crate::delivery::hold_reason::HoldReason;
use crate::naming::hash::{PayloadHash, hash8};
use crate::naming::object::{Meta, ObjectName, annotation, creation_time};
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};
use crate::{rollout, target_report};

/// The actors of Targets.
pub const TARGET: ActorKind = ActorKind("Target");

/// A Target.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts of the object")]
pub struct CachedTarget {
    /// Metadata.
    pub meta: Meta,
    /// Labels, for Profiles.
    pub labels: BTreeMap<String, String>,
    /// The Registry that charts are pushed to.
    pub registry: ObjectName,
    /// Hash of the userdata.
    pub userdata: PayloadHash,
    /// The limit that the userdata exceeds.
    pub excess: Option<Excess>,
    /// The memory that it takes to process the userdata.
    pub memory: usize,
    /// When it was created, in seconds since 1970.
    pub created: i64,
    /// The earlier Targets of this cluster, the oldest first.
    pub former_names: Box<[ObjectName]>,
    /// How often its cluster reports.
    pub report_interval: Duration,
    /// The identities that annotations state, by unique name.
    pub stated_identities: Box<[(Box<str>, Box<str>)]>,
    /// The bootstrap version that a person has seen on the cluster.
    pub confirmed_version: Option<i64>,
    /// Whether the annotation that confirms a bootstrap version has a value that confirms none.
    pub has_wrong_confirmation: bool,
    /// The keys of the annotations of `confirm-removal`, with their content if it can be read.
    pub confirmations: Box<[(Box<str>, Option<Confirmation>)]>,
    /// The Releases in `status.held`, by name.
    pub holds: Box<[(ObjectName, HoldReason)]>,
    /// `status.replaced`.
    pub replaced: Box<[api::ReplacedRevision]>,
    /// `status.reportTime`.
    pub report_time: Option<jiff::Timestamp>,
    /// The Releases in `status.leaving`.
    pub leaving: Box<[ObjectName]>,
    /// Whether the suspend annotation is `"true"`.
    pub suspended: bool,
    /// Whether that annotation is neither `"true"` nor `"false"`, and so has no effect.
    pub has_wrong_suspension: bool,
    /// Why it is suspended, shortened and escaped.
    pub suspend_reason: Option<Box<str>>,
    /// Value of the reconcile annotation.
    pub reconcile_request: Option<Box<str>>,
    /// Value of the render request annotation.
    pub render_request: Option<Box<str>>,
    /// Value of the annotation that renews its id as a writer.
    pub renewal: Option<Box<str>>,
    /// The encrypted login for its agent, if a chart can carry it.
    pub login: Option<Box<str>>,
    /// When the account of its agent was last revoked.
    pub revoked_at: Option<Timestamp>,
    /// `status.hadReported`.
    pub had_reported: bool,
    /// Whether the stored status says that it is outdated.
    pub is_outdated: bool,
    /// Status as stored.
    pub status: Packed<api::TargetStatus>,
}

impl CachedTarget {
    /// Returns whether the Target has userdata. The cache only has their hash.
    pub fn has_userdata(&self) -> bool {
        self.userdata != PayloadHash::of_object(None)
    }

    /// Returns a fingerprint of its labels and its userdata.
    pub fn inputs(&self) -> u64 {
        rollout::fingerprint((&self.labels, self.userdata))
    }

    /// Returns whether the stored status says that an edit waits to change the values of `release`.
    pub fn is_edited_for(&self, release: &ObjectName) -> bool {
        self.status.get().edited.contains(&release.to_string())
    }

    /// Returns its id as the writer of bootstrap charts.
    pub fn writer(&self) -> String {
        writer_id(&self.meta.uid, self.renewal.as_deref())
    }

    /// Returns whether `writer` is an earlier id of this object.
    pub fn had_id(&self, writer: &str) -> bool {
        writer.split('.').next() == Some(&self.meta.uid) && writer != self.writer()
    }

    /// Returns why the stored status holds `release`, if it does.
    pub fn hold_of(&self, release: &ObjectName) -> Option<HoldReason> {
        let at = self.holds.partition_point(|(name, _)| name < release);
        self.holds.get(at).filter(|(name, _)| name == release).map(|(_, reason)| *reason)
    }

    /// Returns the confirmations that are meant for this Target object.
    pub(crate) fn confirmed(&self) -> impl Iterator<Item = &Confirmation> {
        self.confirmations.iter().filter_map(|(_, it)| it.as_ref()).filter(|it| it.is_for(self))
    }

    /// Returns the confirmation that the workload with this `identity` may leave.
    pub(crate) fn confirmation_of(&self, identity: &str) -> Option<&Confirmation> {
        self.confirmed().find(|it| *it.identity == *identity)
    }

    /// Returns the name in Chart.yaml of the bootstrap charts. It is that of the cluster's first Target.
    pub fn bootstrap_name(&self) -> String {
        let first = self.former_names.first().unwrap_or(&self.meta.name);
        layout::chart_name(&layout::bootstrap_repository(first)).to_owned()
    }
}

/// Returns the id of the Target with this `uid` as a writer. `renewal` is the value of [`api::names::WRITER_ANNOTATION`].
///
/// The uid is always part of it, because a backup or a manifest may copy the annotation to another object.
pub fn writer_id(uid: &str, renewal: Option<&str>) -> String {
    renewal.map_or_else(|| uid.to_owned(), |renewal| format!("{uid}.{}", hash8(renewal)))
}

/// What `recover` says in the value of [`api::names::WRITER_ANNOTATION`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Renewal {
    /// The highest bootstrap version that it has seen.
    pub after: i64,
    /// Whether the objects may be older than the charts of the fleet, so that the state of their rollouts proves nothing.
    pub follows_restore: bool,
}

impl Renewal {
    const RESTORED: &str = "-restored";

    /// Reads the annotation. Other text renews the writer, and says nothing more.
    pub fn parse(value: Option<&str>) -> Self {
        let after = value.and_then(|it| it.split_once('-')?.0.parse().ok()).unwrap_or_default();
        Self { after, follows_restore: value.is_some_and(|it| it.ends_with(Self::RESTORED)) }
    }

    /// Returns the annotation, with a part that no other renewal has.
    pub fn to_text(self, unique: &str) -> String {
        format!("{}-{unique}{}", self.after, if self.follows_restore { Self::RESTORED } else { "" })
    }
}

/// Returns the time of the last revocation in whole seconds, as a chart stores it. Other text counts as the Target's creation.
fn revocation(metadata: &ObjectMeta) -> Option<Timestamp> {
    let time = annotation(metadata, api::names::REVOKED_ANNOTATION)?.trim().parse();
    Timestamp::from_second(time.map_or_else(|_| creation_time(metadata), Timestamp::as_second).max(0)).ok()
}

/// Returns the annotation's value that confirms a bootstrap version of the Target with this uid. Its suffix keeps a typo, or
/// a command for another Target, from confirming a later removal.
pub(crate) fn confirmation(uid: &str, version: i64) -> String {
    format!("{version}-{}", hash8(&format!("{uid} {version}")))
}

fn confirmed_version(uid: &str, value: &str) -> Option<i64> {
    value.split('-').next()?.parse().ok().filter(|version| confirmation(uid, *version) == value)
}

impl From<&api::Target> for CachedTarget {
    fn from(target: &api::Target) -> Self {
        let meta = Meta::of(&target.metadata);
        let confirmed = annotation(&target.metadata, api::names::CONFIRM_REMOVAL_ANNOTATION)
            .map(|value| confirmed_version(&meta.uid, value.trim()));
        let stated = target.metadata.annotations.iter().flatten().filter_map(|(key, value)| {
            Some((key.strip_prefix(api::names::IDENTITY_ANNOTATION_PREFIX)?.into(), value.trim().into()))
        });
        let annotations = target.metadata.annotations.iter().flatten();
        let confirmations =
            annotations.filter(|(key, _)| key.starts_with(api::names::REMOVAL_ANNOTATION_PREFIX));
        let held = target.status.iter().flat_map(|status| &status.held);
        let mut holds: Box<[_]> =
            held.map(|it| (rollout::target_name(&it.release, ""), HoldReason::of(it))).collect();
        holds.sort();
        let suspension = annotation(&target.metadata, api::names::SUSPEND_ANNOTATION);
        Self {
            confirmations: confirmations
                .map(|(key, value)| ((**key).into(), Confirmation::parse(value)))
                .collect(),
            holds,
            replaced: target.status.iter().flat_map(|it| &it.replaced).cloned().collect(),
            report_time: target.status.as_ref().and_then(|it| Some(it.report_time.as_ref()?.0)),
            leaving: target
                .status
                .iter()
                .flat_map(|it| &it.leaving)
                .map(|it| rollout::target_name(it, ""))
                .collect(),
            created: creation_time(&target.metadata),
            former_names: target
                .spec
                .former_names
                .iter()
                .map(|name| meta.name.sibling(name.as_str()))
                .collect(),
            report_interval: target_report::interval(target.spec.report_interval.as_deref()),
            stated_identities: stated.collect(),
            confirmed_version: confirmed.flatten(),
            has_wrong_confirmation: confirmed.is_some_and(|version| version.is_none()),
            labels: target.metadata.labels.clone().unwrap_or_default(),
            registry: ObjectName::referred(&target.spec.render_registry_ref, &meta.name.namespace),
            userdata: PayloadHash::of_object(target.spec.userdata.as_ref()),
            excess: Excess::of(Field::Userdata, target.spec.userdata.as_ref()),
            memory: crate::store::footprint::to_process(&target.spec.userdata),
            suspended: suspension.as_deref() == Some("true"),
            has_wrong_suspension: !matches!(suspension.as_deref(), None | Some("true" | "false")),
            suspend_reason: annotation(&target.metadata, api::names::SUSPEND_REASON_ANNOTATION).map(|it| {
                crate::reporting::condition::fit_text(
                    &crate::reporting::escape::line(&it),
                    crate::reporting::condition::MAX_NOTE,
                )
                .into()
            }),
            reconcile_request: annotation(&target.metadata, api::names::RECONCILE_ANNOTATION),
            render_request: annotation(&target.metadata, api::names::RENDER_REQUEST_ANNOTATION),
            renewal: annotation(&target.metadata, api::names::WRITER_ANNOTATION),
            login: annotation(&target.metadata, api::names::LOGIN_ANNOTATION)
                .filter(|it| api::ChartRecord::is_login(it)),
            revoked_at: revocation(&target.metadata),
            had_reported: target.status.as_ref().is_some_and(|status| status.had_reported),
            is_outdated: target
                .status
                .iter()
                .flat_map(|it| &it.conditions)
                .any(|it| it.type_ == bootstrap_ready::TYPE && it.reason == bootstrap_ready::OUTDATED),
            status: target.status.as_ref().map(Packed::of).unwrap_or_default(),
            meta,
        }
    }
}

impl CachedObject for CachedTarget {
    fn conditions(&self) -> Vec<Condition> {
        self.status.get().conditions
    }
    fn cause(&self) -> Option<api::StatusCause> {
        self.status.get().cause
    }
    fn payload(&self) -> Option<PayloadHash> {
        Some(self.userdata)
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        with.name(&mut self.registry);
    }
    fn index(&self) -> Vec<IndexKey> {
        let here = IndexKey::Namespace(self.meta.name.namespace.clone());
        let mut keys = vec![IndexKey::Registry(self.registry.clone()), here];
        keys.extend(IndexKey::into_another(&self.meta.name, Some(&self.registry)));
        keys.extend(self.had_reported.then_some(IndexKey::HadReported));
        keys.extend(self.is_outdated.then_some(IndexKey::Outdated));
        keys.extend(self.former_names.iter().cloned().map(IndexKey::Target));
        keys.extend(self.leaving.iter().filter(|_| !self.meta.terminating).cloned().map(IndexKey::Release));
        let holds = self.holds.iter().filter(|_| !self.meta.terminating);
        keys.extend(holds.clone().map(|(release, reason)| IndexKey::holds(*reason, release)));
        keys.extend(
            holds.clone().any(|(_, it)| it.awaits_confirmation()).then_some(IndexKey::AwaitsConfirmation),
        );
        keys
    }
}
