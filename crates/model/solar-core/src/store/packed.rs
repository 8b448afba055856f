//! A compact encoding for values that are stored long and read rarely. Encoded values can be compared directly.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use solar_api as api;
use solar_api::conditions as words;

use crate::naming::hash::PayloadHash;
use crate::render_artifact;
use crate::reporting::summary;

/// A value as bytes. Packed values are equal if and only if their values are.
pub struct Packed<T> {
    pub(crate) bytes: Arc<[u8]>,
    of: PhantomData<fn() -> T>,
}

impl<T: Pack> Packed<T> {
    /// Packs `value`.
    pub fn of(value: &T) -> Self {
        let mut bytes = Vec::new();
        value.write(&mut bytes);
        Self { bytes: bytes.into(), of: PhantomData }
    }

    /// Unpacks the value.
    ///
    /// # Panics
    /// Never, because only [`Self::of`] creates the bytes.
    pub fn get(&self) -> T {
        T::read(&mut &*self.bytes).expect("what was packed can be unpacked")
    }
}

impl<T> Clone for Packed<T> {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), of: PhantomData }
    }
}

impl<T> PartialEq for Packed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl<T> Eq for Packed<T> {}

impl<T: Pack + Default> Default for Packed<T> {
    fn default() -> Self {
        Self::of(&T::default())
    }
}

impl<T: Pack + fmt::Debug> fmt::Debug for Packed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

/// A type that can be packed. Equal values have equal bytes, and different values have different ones.
pub trait Pack: Sized {
    /// Appends the value to `to`.
    fn write(&self, to: &mut Vec<u8>);
    /// Reads a value and removes its bytes from the start of `from`. Returns `None` if the bytes are invalid.
    fn read(from: &mut &[u8]) -> Option<Self>;
}

/// The most frequent texts in conditions. Each takes one byte. All other texts are written out, so this list affects
/// nothing but memory.
const KNOWN: &[&str] = &[
    "True",
    "False",
    "Unknown",
    words::ready::TYPE,
    words::registry_resolved::TYPE,
    words::releases_resolved::TYPE,
    words::releases_rendered::TYPE,
    words::bootstrap_ready::TYPE,
    words::target_resolved::TYPE,
    words::release_resolved::TYPE,
    words::accepted::TYPE,
    words::registry_resolved::RESOLVED,
    words::releases_resolved::NO_CONFLICTS,
    words::releases_rendered::ALL_RENDERED,
    words::bootstrap_ready::RENDERING,
    words::bootstrap_ready::WAITING,
    words::releases_rendered::PENDING,
    words::render_task::JOB_SUCCEEDED,
    words::render_task::JOB_SCHEDULED,
    words::render_task::JOB_FAILED,
    "The bootstrap chart can be pulled",
    "Every bound release is accepted",
    "Every accepted release has its chart",
    "is being rendered and pushed, or waits for a chart of the same content",
    words::summary::RECONCILING,
    words::summary::PUSHED,
    summary::DONE,
    render_artifact::PULLABLE,
    words::installed::TYPE,
    words::installed::UP_TO_DATE,
];

fn low_byte(number: u64) -> u8 {
    number.to_le_bytes()[0]
}

impl Pack for u64 {
    fn write(&self, to: &mut Vec<u8>) {
        let mut rest = *self;
        while rest >= 0x80 {
            to.push(low_byte(rest) | 0x80);
            rest >>= 7;
        }
        to.push(low_byte(rest));
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = from.split_first()?;
            *from = rest;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }
}

impl Pack for i64 {
    // The sign becomes the lowest bit, so that small negative numbers are short as well.
    fn write(&self, to: &mut Vec<u8>) {
        ((self << 1) ^ (self >> 63)).cast_unsigned().write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let value = u64::read(from)?;
        Some((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
    }
}

impl Pack for i32 {
    fn write(&self, to: &mut Vec<u8>) {
        i64::from(*self).write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        i64::read(from)?.try_into().ok()
    }
}

/// The start of a digest. Many texts end in one, which is stored in 32 bytes instead of 71.
const SHA256: &str = "sha256:";

impl Pack for String {
    // The first number is three times a position in `KNOWN`, or three times the length of the text that follows, plus 1.
    // It is one more if a digest follows the text.
    fn write(&self, to: &mut Vec<u8>) {
        if let Some(place) = KNOWN.iter().position(|known| known == self) {
            return (3 * place as u64).write(to);
        }
        let (text, digest) =
            match self.rsplit_once(SHA256).map(|(text, hex)| (text, PayloadHash::from_hex(hex))) {
                Some((text, Some(digest))) => (text, Some(digest)),
                _ => (self.as_str(), None),
            };
        (3 * text.len() as u64 + 1 + u64::from(digest.is_some())).write(to);
        to.extend_from_slice(text.as_bytes());
        to.extend(digest.iter().flat_map(|digest| digest.0));
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let head = u64::read(from)?;
        let number = usize::try_from(head / 3).ok()?;
        if head % 3 == 0 {
            return KNOWN.get(number).map(|known| (*known).to_owned());
        }
        let text = std::str::from_utf8(from.split_off(..number)?).ok()?;
        if head % 3 == 1 {
            return Some(text.to_owned());
        }
        let digest = PayloadHash(from.split_off(..32)?.try_into().ok()?);
        Some([text, SHA256, &digest.to_hex()].concat())
    }
}

impl Pack for api::RolloutPhase {
    fn write(&self, to: &mut Vec<u8>) {
        (*self as u64).write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let number = u64::read(from)?;
        [Self::Staged, Self::AtOnce, Self::Complete].into_iter().find(|phase| *phase as u64 == number)
    }
}

impl Pack for api::CheckResult {
    fn write(&self, to: &mut Vec<u8>) {
        (*self == Self::Passed).write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        Some(if bool::read(from)? { Self::Passed } else { Self::Failed })
    }
}

impl Pack for api::StagePhase {
    fn write(&self, to: &mut Vec<u8>) {
        (*self as u64).write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let number = u64::read(from)?;
        [Self::Waiting, Self::Started, Self::Passed].into_iter().find(|phase| *phase as u64 == number)
    }
}

impl Pack for Time {
    fn write(&self, to: &mut Vec<u8>) {
        self.0.as_second().write(to);
        self.0.subsec_nanosecond().write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        Timestamp::new(i64::read(from)?, i32::read(from)?).ok().map(Time)
    }
}

impl<T: Pack> Pack for Option<T> {
    fn write(&self, to: &mut Vec<u8>) {
        to.push(u8::from(self.is_some()));
        if let Some(value) = self {
            value.write(to);
        }
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        let (is_some, rest) = from.split_first()?;
        *from = rest;
        if *is_some == 0 { Some(None) } else { T::read(from).map(Some) }
    }
}

impl Pack for bool {
    fn write(&self, to: &mut Vec<u8>) {
        u64::from(*self).write(to);
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        u64::read(from).map(|number| number != 0)
    }
}

impl<T: Pack> Pack for Vec<T> {
    fn write(&self, to: &mut Vec<u8>) {
        (self.len() as u64).write(to);
        for value in self {
            value.write(to);
        }
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        (0..u64::read(from)?).map(|_| T::read(from)).collect()
    }
}

impl Pack for BTreeMap<String, String> {
    fn write(&self, to: &mut Vec<u8>) {
        (self.len() as u64).write(to);
        for (key, value) in self {
            key.write(to);
            value.write(to);
        }
    }

    fn read(from: &mut &[u8]) -> Option<Self> {
        (0..u64::read(from)?).map(|_| Some((String::read(from)?, String::read(from)?))).collect()
    }
}

/// Packs a struct field by field. A new field causes a compile error until it is listed here.
macro_rules! pack_fields {
    ($($type:ty { $($field:ident),* })*) => {
        $(impl Pack for $type {
            fn write(&self, to: &mut Vec<u8>) {
                let Self { $($field),* } = self;
                $($field.write(to);)*
            }

            fn read(from: &mut &[u8]) -> Option<Self> {
                Some(Self { $($field: Pack::read(from)?),* })
            }
        })*
    };
}

pack_fields! {
    Condition { type_, status, reason, message, observed_generation, last_transition_time }
    api::TargetStatus { bootstrap_version, chart_url, certificates, observed_generation, report_time, report_request_time, conditions, cause, held, edited, leaving, replaced, observed_inputs, with_workloads, with_objects, writer, agent_key, had_reported }
    api::ReplacedRevision { revision, digest, version }
    api::HeldRelease { release, reason, message, identity, until, running, wanted }
    api::ReleaseStatus {
        observed_generation, conditions, effective_unique_name, chart, render_task_ref, targets, rollout, open_checks, checks,
        announced, changes, suspended, summary, delivery, approvals, passes
    }
    api::DeliveryStatus { revision, inputs, installed, groups }
    api::DeliveryGroup { result, message, count, targets, since }
    api::ReleaseSummary { state, progress, workloads, reason, hold, commit, not_current }
    api::WorkloadStatus { target, state, runs }
    api::StageApproval { revision, stage, time, by }
    api::StagePass { revision, stage, time }
    api::WorkloadCounts { current, updating, behind, failed, silent, not_confirmed }
    api::ReleaseChanges { content, version, acceptance }
    api::LastChange { hash, initial, time }
    api::CheckReference { revision, stage, namespace, name, scope }
    api::CheckRecord { check, attempt, result, author, time, message, link }
    api::ChartStatus { component, range, component_version, version, digest, moved_version, last_lookup_time, withdrawn_versions }
    api::WithdrawnVersion { chart, version, resumed }
    api::RolloutStatus {
        phase, revision, stable, previous, earlier, stage, cursor, previous_cursor, stages_hash, batch_time, soak_time,
        report_request_time, stall_time, release, release_uid, restore_time, awaits_approval, progress, stages, records,
        withdrawn, withdrawn_versions, passed, replaced, last_request, revisions, without_health, unproven, next, soak_pause_time,
        soak_repeats, stalled_seconds, expedited, expedites, accepted_content, stall, fallbacks, open_time, first_open_time, attempts,
        target_edits, edits_rest
    }
    api::TargetEdits { content, hash }
    api::Attempt { revision, number, start_time, keeps_passes }
    api::Fallback { stage, revision }
    api::SuspendedTarget { target, revision, behind }
    api::FirstTarget { target, silent }
    api::Stall { stage, reason, targets }
    api::ExpediteRecord { entry, late }
    api::Expedite { revision, reason, time, by }
    api::StageRecord { name, phase, targets, failed, start_time, pass_time, without_health, first, unproven }
    api::Withdrawal { revision, to, cause, blame, chart, origin, was_stable }
    api::Blame { version, settings }
    api::PassedStages { revision, stages }
    api::RevisionCount { revision, targets, pending }
    api::StageStatus { name, total, done, pending, failed, silent, unchanged }
    api::TargetCounts { installed, installing, failed, unknown }
    api::ComponentVersionStatus { observed_generation, conditions, descriptor_missing_since, missing_descriptor, observed_recheck, tag_digest }
    api::ProfileStatus { observed_generation, matched_targets, conditions, cause }
    api::RenderTaskStatus {
        observed_generation, conditions, cause, chart_url, digest, attempts, observed_render_request, signed_with,
        certificates
    }
    api::RenderArtifactStatus { observed_generation, chart_url, digest, signatures, conditions, cause }
    api::ChartSignatures { chart, manifests }
    api::StatusCause { type_, kind, namespace, name, host }
}
