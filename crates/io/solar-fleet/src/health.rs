//! What no object says about itself: whether a controller works, whether its clock is right, whether it can write statuses,
//! and whether the CRDs are current. Nothing is reported about what the user may not read.
//!
//! Times come from `managedFields`, which the API server writes, because the controller's clock may be wrong.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ListParams, ObjectMeta};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::store::cache::Cache;
use solar_explain::advice::Advice;
use solar_explain::fleet::PATIENCE;
use solar_explain::{Notice, Object, STATUS_NOT_WRITTEN, UNWRITTEN_FOR, Unwritten, advice};
use tokio::time::timeout;

use crate::Source;

/// The name of the controller's Lease, unless a flag names another one.
pub const LEASE: &str = "solar-controller";
/// How long a command waits for each of these answers.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The most events that are read.
const MAX_EVENTS: u32 = 1_000;

impl Source {
    /// Reads the `warning`, the `notices` and the `unwritten` statuses of the snapshot.
    pub async fn check(&self, now: Timestamp) {
        let client = &self.client;
        let events: Api<Event> = match self.snapshot().namespace.as_deref() {
            Some(namespace) => Api::namespaced(client.clone(), namespace),
            None => Api::all(client.clone()),
        };
        let refusals =
            ListParams::default().fields(&format!("reason={STATUS_NOT_WRITTEN}")).limit(MAX_EVENTS);
        let (renewal, events, crds) = tokio::join!(
            biased;
            timeout(TIMEOUT, Renewal::last(client)),
            timeout(TIMEOUT, events.list(&refusals)),
            outdated_crds(client),
        );
        // Watches only notice after minutes that packets are dropped.
        let silence = renewal
            .is_err()
            .then(|| "the API server does not respond, so this may be out of date".to_owned());
        self.change(|snapshot| {
            let renewal = renewal.ok().flatten().filter(|it| !it.is_left_over(snapshot.status_written_at));
            snapshot.warning = silence.or_else(|| renewal.as_ref()?.expired(now));
            snapshot.notices =
                renewal.and_then(|renewal| renewal.wrong_clock()).into_iter().chain(crds).collect();
            snapshot.notices.extend(expiring_tokens(&snapshot.cache, now));
            snapshot.unwritten = unwritten(events.into_iter().flatten().flatten().collect(), now);
            self.views().facts_changed(snapshot, Some(now));
        });
    }
}

/// Returns whether a notice comes from [`expiring_tokens`]. The others name no object of a namespace.
pub(crate) fn is_about_token(notice: &Notice) -> bool {
    notice.subject.starts_with("Target ")
}

/// Returns a notice about the agent's token that expires first, if its renewal is overdue.
pub(crate) fn expiring_tokens(cache: &Cache, now: Timestamp) -> Option<Notice> {
    let reports = cache.reports.iter().filter(|report| cache.targets.get(&report.meta.name).is_some());
    let expiring: Vec<_> =
        reports.filter_map(|it| Some((it.expiring_token(now)?.expires, &it.meta.name))).collect();
    let (expires, target) = expiring.iter().min()?;
    let others = match expiring.len() {
        1 => String::new(),
        count => format!(". It is the first of {count}"),
    };
    Some(Notice {
        subject: format!("Target {target}"),
        message: format!("The agent's token is only valid until {expires}, and was not renewed{others}"),
        advice: Advice::new(
            "Run `solar-controller connect` for the cluster again.",
            format!("solar-controller trace target/{target}"),
            "troubleshoot#a-token-expires",
        ),
    })
}

/// Returns a notice if the clock of the controller differs from that of the API server.
pub async fn wrong_clock(client: &Client) -> Option<Notice> {
    timeout(TIMEOUT, Renewal::last(client)).await.ok()??.wrong_clock()
}

/// Returns when the API server has last stored a change of the field at `pointer`, if it tracks that.
fn stored_at(meta: &ObjectMeta, pointer: &str) -> Option<Timestamp> {
    let writes = meta.managed_fields.iter().flatten();
    let writes =
        writes.filter(|it| it.fields_v1.as_ref().is_some_and(|fields| fields.0.pointer(pointer).is_some()));
    writes.filter_map(|write| Some(write.time.as_ref()?.0)).max()
}

/// Returns when the API server has last stored the status of an object, if it tracks that.
pub(crate) fn status_written_at(meta: &ObjectMeta) -> Option<Timestamp> {
    let writes = meta.managed_fields.iter().flatten();
    let writes = writes.filter(|it| it.subresource.as_deref() == Some("status"));
    writes.filter_map(|write| Some(write.time.as_ref()?.0)).max()
}

/// The last renewal of a Lease.
struct Renewal {
    lease: ObjectName,
    /// By the controller's clock.
    claimed: Timestamp,
    /// By the API server's clock.
    stored: Timestamp,
}

impl Renewal {
    async fn last(client: &Client) -> Option<Self> {
        let named = ListParams::default().fields(&format!("metadata.name={LEASE}"));
        let leases = Api::all(client.clone()).list(&named).await.ok()?;
        leases.into_iter().filter_map(Self::of).max_by_key(|renewal| renewal.stored)
    }

    fn of(lease: Lease) -> Option<Self> {
        let claimed = lease.spec?.renew_time?.0;
        let stored = stored_at(&lease.metadata, "/f:spec/f:renewTime").unwrap_or(claimed);
        Some(Self { lease: Meta::of(&lease.metadata).name, claimed, stored })
    }

    /// Returns whether a controller has worked without this Lease, because a status was `written` after it had expired.
    fn is_left_over(&self, written: Option<Timestamp>) -> bool {
        written.is_some_and(|written| written.duration_since(self.stored) > PATIENCE)
    }

    fn expired(&self, now: Timestamp) -> Option<String> {
        let Self { lease, stored, .. } = self;
        (now.duration_since(*stored) > PATIENCE).then(|| {
            format!(
                "no controller is working with the Lease {lease}, which was last renewed at {stored:.0}. If yours runs \
                 without leader election, delete that Lease"
            )
        })
    }

    fn wrong_clock(&self) -> Option<Notice> {
        let skew = self.claimed.duration_since(self.stored);
        let (minutes, direction) =
            ((skew.abs().as_secs() + 30) / 60, if skew.is_negative() { "behind" } else { "ahead" });
        (skew.abs() > PATIENCE).then(|| Notice {
            subject: "clock of the controller".to_owned(),
            message: format!(
                "it is {minutes} min {direction}, so the ages of conditions and silences are wrong by as much"
            ),
            advice: advice::clock(),
        })
    }
}

/// Returns the statuses that were refused recently, according to `events`.
fn unwritten(mut events: Vec<Event>, now: Timestamp) -> BTreeMap<Object, Unwritten> {
    let last_seen = |event: &Event| {
        let claimed =
            event.series.as_ref().map(|series| &series.last_observed_time).or(event.event_time.as_ref());
        stored_at(&event.metadata, "").or(claimed.map(|time| time.0))
    };
    events.retain(|event| last_seen(event) >= now.checked_sub(UNWRITTEN_FOR).ok());
    // A later event about an object replaces an earlier one.
    events.sort_by_key(last_seen);
    let refused = events.into_iter().filter_map(|event| {
        let regarding = event.regarding?;
        let name = ObjectName::new(regarding.namespace?, regarding.name?);
        let unwritten =
            Unwritten { resource_version: regarding.resource_version?.into(), message: event.note? };
        Some((Object { kind: Cache::kind(&regarding.kind?)?, name }, unwritten))
    });
    refused.collect()
}

/// A CRD of this version.
struct BuiltIn {
    name: String,
    kind: String,
    schema: Value,
}

static BUILT_IN: LazyLock<Vec<BuiltIn>> = LazyLock::new(|| {
    let crds = solar_api::crds().into_iter();
    crds.map(|crd| BuiltIn { name: crd.name_any(), schema: schema(&crd), kind: crd.spec.names.kind })
        .collect()
});

/// Returns a sentence for each kind that lacks a field of this version in `document`, the OpenAPI v3 document of the API
/// group. Kinds without a CRD are left out.
pub fn outdated_in_openapi(document: &Value) -> BTreeMap<&'static str, String> {
    let group = solar_api::GROUP.rsplit('.').collect::<Vec<_>>().join(".");
    let check = |BuiltIn { name, kind, schema }: &'static BuiltIn| {
        let theirs =
            document["components"]["schemas"].get(format!("{group}.{}.{kind}", solar_api::VERSION))?;
        let field = &lacking(schema, theirs)?[1..];
        Some((
            kind.as_str(),
            format!("CRD {name} is outdated, and lacks {field}: apply the CRDs of this version"),
        ))
    };
    BUILT_IN.iter().filter_map(check).collect()
}

/// Returns a notice for each CRD that is missing, or lacks a field of this version. The API server drops or refuses such
/// fields.
pub async fn outdated_crds(client: &Client) -> Vec<Notice> {
    let api = Api::<CustomResourceDefinition>::all(client.clone());
    let check = async |BuiltIn { name, schema: ours, kind }: &BuiltIn| {
        let message = match timeout(TIMEOUT, api.get_opt(name)).await.ok()?.ok()? {
            Some(theirs) => format!("it is outdated, and lacks {}", &lacking(ours, &schema(&theirs))?[1..]),
            // A Release that needs it says so.
            None if kind == "RolloutCheck" => return None,
            None => "it is not installed".to_owned(),
        };
        Some(Notice { subject: format!("CRD {name}"), message, advice: advice::crds() })
    };
    join_all(BUILT_IN.iter().map(check)).await.into_iter().flatten().collect()
}

fn schema(crd: &CustomResourceDefinition) -> Value {
    let version = crd.spec.versions.iter().find(|version| version.name == solar_api::VERSION);
    json!(version.and_then(|version| version.schema.as_ref()?.open_api_v3_schema.as_ref()))
}

/// Returns the path of the first field that the schema `ours` has and `theirs` lacks, such as `.spec.rollout`.
fn lacking(ours: &Value, theirs: &Value) -> Option<String> {
    let in_field = |(name, field): (&String, &Value)| match theirs["properties"].get(name) {
        Some(other) => lacking(field, other).map(|path| format!(".{name}{path}")),
        None => Some(format!(".{name}")),
    };
    let in_items = |key| lacking(ours.get(key)?, &theirs[key]);
    let mut fields = ours["properties"].as_object().into_iter().flatten();
    fields.find_map(in_field).or_else(|| ["items", "additionalProperties"].into_iter().find_map(in_items))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn the_api_servers_clock_says_whether_a_controller_works() {
        // The time in the Lease, that of the API server, whether it has expired, and the start of the notice.
        for (claimed, stored, is_expired, notice) in [
            (9_940, None, false, None),
            (9_700, None, true, None),
            (9_700, Some(9_700), true, None),
            (9_700, Some(9_999), false, Some("it is 5 min behind")),
            (16_900, Some(9_700), true, Some("it is 120 min ahead")),
        ] {
            let renewed = stored
                .map(|time| json!({ "time": at(time), "fieldsV1": { "f:spec": { "f:renewTime": {} } } }));
            let annotated = json!({ "time": at(10_000), "fieldsV1": { "f:metadata": {} } });
            let writes: Vec<_> = renewed.into_iter().chain([annotated]).collect();
            let spec = json!({ "renewTime": format!("{:.6}", at(claimed)) });
            let lease = json!({ "metadata": { "managedFields": writes }, "spec": spec });
            let renewal = Renewal::of(serde_json::from_value(lease).unwrap()).unwrap();
            assert_eq!(renewal.expired(at(10_000)).is_some(), is_expired, "{claimed} {stored:?}");
            let said = renewal.wrong_clock().map(|it| it.message);
            assert_eq!(said.as_deref().and_then(|it| it.split(',').next()), notice);
        }
    }

    #[test]
    fn a_lease_does_not_count_once_a_status_was_written_without_it() {
        let renewal = Renewal { lease: ObjectName::new("a", LEASE), claimed: at(100), stored: at(100) };
        for (subresource, time, expected) in [
            (Some("status"), 90, false),
            (Some("status"), 110, false),
            (Some("status"), 200, true),
            (None, 200, false),
        ] {
            let meta = json!({ "managedFields": [{ "subresource": subresource, "time": at(time) }] });
            let written = status_written_at(&serde_json::from_value(meta).unwrap());
            assert_eq!(renewal.is_left_over(written), expected, "{subresource:?} {time}");
        }
    }

    #[test]
    fn only_a_missing_field_makes_a_crd_outdated() {
        let schema =
            |fields: Value| json!({ "properties": { "stages": { "items": { "properties": fields } } } });
        let ours = schema(json!({ "name": {}, "soak": {} }));
        assert_eq!(lacking(&ours, &schema(json!({ "name": {}, "soak": {}, "later": {} }))), None);
        assert_eq!(lacking(&ours, &schema(json!({ "name": {} }))).as_deref(), Some(".stages.soak"));
        assert_eq!(lacking(&ours, &Value::Null).as_deref(), Some(".stages"));
    }
}
