//! The cached form of what a bootstrap chart says about workloads: its entries, and its records of removals.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{self as api, JsonObject};

use crate::charts::{layout, values};
use crate::naming::hash::{ContentHash, PayloadHash};
use crate::naming::identity::{Identity, Workload};
use crate::naming::object::ObjectName;
use crate::store::interner::Interner;

/// For how many seconds an uninstallation counts against `maxUninstalls`.
const COUNTS_FOR: i64 = 3_600;

/// The value of `found` for a Release that had no acceptance.
pub(crate) const NEVER_ACCEPTED: &str = "none";

/// How far the charts have come with removing a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The newest chart has it.
    Running,
    /// The newest chart has it, and has begun its removal.
    Leaving,
    /// Only an earlier chart has it. The cluster runs it until it installs the newest one.
    Dropped,
    /// As `Dropped`, and that earlier chart had begun its removal.
    DroppedAfterLeaving,
}

impl Presence {
    /// Returns whether the newest chart lacks the workload.
    pub fn is_dropped(self) -> bool {
        matches!(self, Self::Dropped | Self::DroppedAfterLeaving)
    }

    /// Returns whether the entry of the workload has a step of its removal.
    pub fn has_begun_removal(self) -> bool {
        matches!(self, Self::Leaving | Self::DroppedAfterLeaving)
    }
}

/// Returns whether `entry` lacks a kind that its Release keeps, and does not note that either.
pub(crate) fn overlooks_kinds(entry: &api::BootstrapRelease, kept: &[String]) -> bool {
    let is_noted = entry.keep_is_pending && entry.kept_kinds.is_empty();
    !is_noted && kept.iter().any(|kind| !api::HelmSettings::covers(&entry.kept_kinds, kind))
}

/// A release in a bootstrap chart.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "`solar_fleet` exposes them, and they spare parsing the entry"
)]
pub struct InstalledRelease {
    /// Its unique name.
    pub name: Arc<str>,
    /// Its [chart path](layout).
    pub repository: Arc<str>,
    release: ObjectName,
    /// The digest of its release chart.
    pub digest: Arc<str>,
    /// Its [`Identity`] as text.
    pub identity: Arc<str>,
    /// The tag of its chart, if the identity lacks the part that this chart contains.
    pub incomplete: Option<Arc<str>>,
    /// Its revision, if the Release has a rollout.
    pub revision: Option<Arc<ObjectName>>,
    /// Whether its removal has begun. Decisions read this and the next field as a [`presence`](Self::presence).
    pub is_unbound: bool,
    /// Whether a later chart lacks it.
    pub is_dropped: bool,
    /// Whether Releases that depended on it were unbound.
    pub had_dependents: bool,
    is_found: bool,
    is_taken_over: bool,
    /// Whether its values follow the Target's userdata.
    reads_userdata: bool,
    taken: Option<Arc<Taken>>,
    /// `chart` of its entry, which each decision reads.
    chart: Option<Arc<str>>,
    /// Its entry in the chart, as JSON. Most Targets share this text.
    entry: Arc<str>,
}

/// The values that an entry has taken from userdata.
#[derive(Debug, PartialEq, Eq)]
struct Taken {
    /// As JSON.
    values: Arc<str>,
    /// The hash of that userdata, if it is known.
    userdata: Option<PayloadHash>,
}

impl InstalledRelease {
    /// Returns the release with the unique name `name` in a bootstrap chart.
    pub fn of(name: &str, release: &api::BootstrapRelease) -> Self {
        let repository = release.repository.split_once('/').map_or("", |(_, repository)| repository);
        let repository = &*layout::chart_path(repository);
        let recorded = release.identity.as_deref().and_then(Identity::parse);
        let identity = recorded.unwrap_or_else(|| Identity::of_earlier_template(name, repository, None));
        let revision = release.revision.as_deref().and_then(|revision| revision.split_once('/'));
        Self {
            name: name.into(),
            repository: repository.into(),
            release: layout::parse_release_repository(repository)
                .unwrap_or_else(|| ObjectName::new("", name)),
            digest: release.digest.as_str().into(),
            identity: identity.to_string().into(),
            incomplete: identity.workload.is_none().then(|| release.tag.as_str().into()),
            revision: revision.map(|(namespace, name)| Arc::new(ObjectName::new(namespace, name))),
            is_unbound: release.removal.is_some(),
            is_dropped: false,
            had_dependents: !release.former_dependents.is_empty(),
            is_found: release.found.is_some() || release.ahead_since.is_some() || release.inherited,
            is_taken_over: release.taken_over,
            reads_userdata: release.held_values.is_none()
                && release.target_values.as_ref().is_some_and(values::reads_userdata),
            taken: None,
            chart: release.chart.as_deref().map(Into::into),
            entry: serde_json::to_string(release).unwrap_or_default().into(),
        }
    }

    /// Returns whether it stays or leaves.
    pub fn presence(&self) -> Presence {
        match (self.is_dropped, self.is_unbound) {
            (false, false) => Presence::Running,
            (false, true) => Presence::Leaving,
            (true, false) => Presence::Dropped,
            (true, true) => Presence::DroppedAfterLeaving,
        }
    }

    /// Returns its Release. If the chart path has a shortened name, so has the result.
    pub fn release(&self) -> ObjectName {
        self.release.clone()
    }

    /// Returns its entry in the chart.
    pub fn entry(&self) -> api::BootstrapRelease {
        api::BootstrapRelease {
            identity: self.incomplete.is_none().then(|| self.identity.to_string()),
            identity_assumed: false,
            ..serde_json::from_str(&self.entry).unwrap_or_default()
        }
    }

    /// Returns `overrides` of its entry. Most entries need not be parsed for that.
    pub(crate) fn overrides(&self) -> Option<Vec<i32>> {
        self.entry.contains("\"overrides\"").then(|| self.entry().overrides)?
    }

    /// Returns the name and the version of its chart, if its Release chooses versions.
    pub(crate) fn chart(&self) -> Option<&str> {
        self.chart.as_deref()
    }

    /// Returns the versions that were withdrawn from its workload.
    pub fn withdrawn_versions(&self) -> Vec<api::WithdrawnVersion> {
        // Most entries need not be parsed.
        if self.entry.contains("\"withdrawnVersions\"") {
            self.entry().withdrawn_versions
        } else {
            Vec::new()
        }
    }

    /// Returns whether it has readings for earlier revisions.
    pub(crate) fn has_readings(&self) -> bool {
        self.entry.contains("\"readings\"")
    }

    /// Returns whether its Target has found it, and its Release has not been equal to it since.
    pub(crate) fn is_found(&self) -> bool {
        self.is_found
    }

    /// Returns the acceptance that its Release had when it [was found](Self::is_found).
    pub(crate) fn found(&self) -> Option<String> {
        self.is_found.then(|| self.entry().found.unwrap_or_else(|| NEVER_ACCEPTED.to_owned()))
    }

    /// Returns whether it still has the content that it had when its Target found it.
    pub(crate) fn is_taken_over(&self) -> bool {
        self.is_taken_over
    }

    /// Notes that its Target has found it while its Release had this `acceptance`. `is_news`: no task of the Target has its chart.
    pub(crate) fn mark_found(&mut self, acceptance: String, is_news: bool) {
        (self.is_found, self.is_taken_over) = (true, self.is_taken_over || is_news);
        let entry = api::BootstrapRelease {
            found: Some(acceptance),
            taken_over: self.is_taken_over,
            ahead_since: None,
            inherited: false,
            ..serde_json::from_str(&self.entry).unwrap_or_default()
        };
        self.entry = serde_json::to_string(&entry).unwrap_or_default().into();
    }

    /// Returns the hash of its release chart's content. Unlike the digest, it does not depend on the generation in the tag.
    pub(crate) fn content(&self) -> Option<ContentHash> {
        layout::parse_release_tag(&self.entry().tag).map(|(_, hash)| hash)
    }

    /// Returns the values that it has taken from its Target as JSON. `None` if it takes none, or if they cannot be read.
    pub(crate) fn taken_values(&self) -> Option<Arc<str>> {
        if let Some(taken) = &self.taken {
            return Some(taken.values.clone());
        }
        // Most entries need not be parsed.
        let entry =
            (!self.reads_userdata && self.entry.contains("\"targetValues\"")).then(|| self.entry())?;
        Some(values::to_text(&values::of_entry(&entry, &JsonObject::new()).ok()??))
    }

    /// Returns the hash of the userdata from which it has taken values, if that is known.
    pub(crate) fn userdata(&self) -> Option<PayloadHash> {
        self.taken.as_ref()?.userdata
    }

    /// Returns the entry that leaves the workload as it is, in a chart with this `userdata`.
    pub fn held(&self, userdata: PayloadHash) -> api::BootstrapRelease {
        let mut entry = self.entry();
        if let Some(taken) = self.taken.as_ref().filter(|taken| taken.userdata != Some(userdata)) {
            entry.held_values = Some(taken.values.to_string());
        }
        entry
    }

    /// Returns whether it has the values that `wanted` takes from a Target with this `userdata`.
    pub fn has_values(&self, wanted: Option<&api::TargetValues>, userdata: PayloadHash) -> bool {
        let entry = self.entry();
        entry.target_values.as_ref() == wanted
            && entry.held_values.is_none()
            && self.taken.as_ref().map_or(!self.reads_userdata, |taken| taken.userdata == Some(userdata))
    }

    /// Notes the `values` that it has taken from a Target. `userdata` is the hash of what it has read, if that is known.
    pub fn note_values(&mut self, values: &JsonObject, userdata: Option<PayloadHash>) {
        let values = values::to_text(values);
        // A chart has no `heldValues`, so its values may be others than those of the labels in `targetValues`.
        if self.reads_userdata || self.taken_values().is_none_or(|it| it != values) {
            self.taken = Some(Arc::new(Taken { values, userdata }));
        }
    }

    /// Adds the part of the identity that the release chart contains.
    pub fn complete(&mut self, workload: Workload<'_>) {
        if self.incomplete.take().is_some() {
            self.identity = format!("{}/{workload}", self.identity).into();
        }
    }

    pub(super) fn share(&mut self, with: &mut Interner) {
        for text in
            [&mut self.name, &mut self.repository, &mut self.digest, &mut self.identity, &mut self.entry]
        {
            with.text(text);
        }
        with.name(&mut self.release);
        self.chart.iter_mut().for_each(|chart| with.text(chart));
    }
}

/// Notes the values that the entries of one chart take from its `userdata`. Returns whether all of them find theirs.
pub(crate) fn take_values(entries: &mut [InstalledRelease], userdata: &JsonObject) -> bool {
    let hash = std::cell::LazyCell::new(|| PayloadHash::of_object(Some(userdata)));
    // Only such an entry has this key, unless it is in a value. Most entries need not be parsed.
    for release in
        entries.iter_mut().filter(|it| !it.presence().is_dropped() && it.entry.contains("\"targetValues\""))
    {
        match values::of_entry(&release.entry(), userdata) {
            Ok(Some(values)) if release.reads_userdata => release.note_values(&values, Some(*hash)),
            Ok(_) => {}
            Err(_) => return false,
        }
    }
    true
}

/// The record of a removal in a bootstrap chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedRelease {
    /// The unique name, the Release and the identity, with spaces between them. Most Targets share this text.
    names: Arc<str>,
    /// The last bootstrap version before the removal.
    pub after_version: i64,
    /// When it was removed, in seconds since 1970.
    pub time: Option<i64>,
    confirmed: bool,
    /// Whether the workload stayed as a plain Helm release.
    pub keep: bool,
    /// The acceptance that its Release had when the Target found this record.
    pub(crate) found: Option<Arc<str>>,
}

impl RemovedRelease {
    fn part(&self, at: usize) -> &str {
        self.names.splitn(3, ' ').nth(at).unwrap_or_default()
    }

    /// Returns its unique name.
    pub fn name(&self) -> &str {
        self.part(0)
    }

    /// Returns its Release, as [`InstalledRelease::release`] does, if that is known.
    pub fn release(&self) -> Option<ObjectName> {
        self.part(1).split_once('/').map(|(namespace, name)| ObjectName::new(namespace, name))
    }

    /// Returns its [`Identity`] as text.
    pub fn identity(&self) -> &str {
        self.part(2)
    }

    /// Returns when it was uninstalled, unless a person confirmed that.
    fn unconfirmed_at(&self) -> Option<i64> {
        self.time.filter(|_| !self.confirmed && !self.keep)
    }

    /// Returns whether it counts against `maxUninstalls` at this time.
    pub fn counts_at(&self, second: i64) -> bool {
        self.unconfirmed_at().is_some_and(|time| second.saturating_sub(time) < COUNTS_FOR)
    }

    /// Returns whether it was uninstalled without a confirmation.
    pub fn is_unconfirmed(&self) -> bool {
        self.unconfirmed_at().is_some()
    }

    pub(super) fn share(&mut self, with: &mut Interner) {
        with.text(&mut self.names);
        self.found.iter_mut().for_each(|found| with.text(found));
    }
}

impl From<&api::RemovalRecord> for RemovedRelease {
    fn from(record: &api::RemovalRecord) -> Self {
        let api::RemovalRecord {
            name,
            release,
            identity,
            after_version,
            time,
            confirmed,
            inherited: _,
            found,
            keep,
            ahead_since,
        } = record;
        Self {
            names: format!("{name} {} {identity}", release.as_deref().unwrap_or_default()).into(),
            after_version: *after_version,
            time: time.as_ref().map(|time| time.0.as_second()),
            confirmed: *confirmed,
            keep: *keep,
            found: found.as_deref().or(ahead_since.as_ref().map(|_| NEVER_ACCEPTED)).map(Into::into),
        }
    }
}

impl From<&RemovedRelease> for api::RemovalRecord {
    fn from(record: &RemovedRelease) -> Self {
        let time = |second| Timestamp::from_second(second).ok().map(Time);
        Self {
            name: record.name().to_owned(),
            release: record.release().map(|release| release.to_string()),
            identity: record.identity().to_owned(),
            after_version: record.after_version,
            time: record.time.and_then(time),
            found: record.found.as_deref().map(Into::into),
            ahead_since: None,
            inherited: false,
            confirmed: record.confirmed,
            keep: record.keep,
        }
    }
}

/// Returns the Releases whose `records` may still count against `maxUninstalls`: they did when the last one was written.
pub(super) fn recently_uninstalled(records: &[RemovedRelease]) -> impl Iterator<Item = ObjectName> {
    let last = records.iter().filter_map(RemovedRelease::unconfirmed_at).max().unwrap_or_default();
    records.iter().filter(move |record| record.counts_at(last)).filter_map(RemovedRelease::release)
}
