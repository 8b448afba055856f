//! The facts of a Target in a few words. Statements are separated by `;`. Each has a verb, a subject, and options.
//!
//! The Target `fleet/edge` has made version 3 itself. Every Release exists, lies in `fleet` unless it is written as `team/db`, and
//! has its name as its unique name unless `as=NAME` gives another. Bindings are old, and the removal delay is 120 seconds.
//!
//! | statement | options |
//! | --- | --- |
//! | `runs db`: an entry | `dropped`, `step=HandOver@2`, `needs=a,b`, `after=a`, `keep`, `kinds`, `all-kinds`, `pending`, `limit=2`, `rev=r1`, `value=KEY`, `label=KEY`, `identity=NAME`, `incomplete`, `found=ACCEPTANCE`, `taken-over`, and the stored marks `inherited` and `ahead` |
//! | `removed db`: a record | `age=SECONDS`, `version=2`, `keep`, `confirmed`, `found=ACCEPTANCE`, `ahead` |
//! | `pushed a,b`: the task of version 2 | `removed=db`, `restored` |
//! | `accepts db` | `changed`, `fresh` (continues no entry), `chart=STATE`, `obstacle`, `needs=a,b`, `rev=r2`, `value=KEY`, `lacking`, `unread`, `probation`, `limited`, `check=open`, `check=failed`, `bound-now`, `edited`, `accepted=AGE`, `identity=NAME`, `not-of-spec` |
//! | `lacks db`, `filters db`, `awaits db`, `unreached db`: not accepted | `nameless` |
//! | `loses db`: it gives way | `to=RELEASE` |
//! | `release db` | `gone`, `terminating`, `selector`, `keep`, `kinds`, `all-kinds`, `limit=2`, `stable=r2`, `previous=r1`, `withdrawn=r1`, `rolling=r2`, `displaces=a`, `excludes=a`, `foreign=a` (may not keep it), `moved`, `unwatched`, `unread`, `expedited=r2`, `restored-elsewhere`, `acceptance=VALUE` |
//! | `waited db`: a timer | `removal=SECONDS`, `succession=`, `chart=`, `dependents=`, `bindings=` |
//! | `confirmed db` | `version=3`, `copied` (for another Target) |
//! | `stopped db` | the stored status says `TooManyUninstalls`, or `Restored` with `restored` |
//! | `dangling fleet` | a Profile lacks its Release |
//! | `losing 2`: Targets | `bound=10`, `unbound=2`, `announced` |
//! | `report 4`: a version | `shows=a,b`, `handed-over`, `installed`, `earlier` (another chart), `stale`, `old-agent` |
//! | `target edge` | `found` (another object has made the chart), `unknown` (no chart is known), `unpublished`, `rebuilt`, `renamed`, `replaced`, `suspended`, `no-registry`, `preview`, `limit=2`, `seen=VERSION` |

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use solar_api::names::{CONFIRM_REMOVAL_ANNOTATION, CREATED_BY_ANNOTATION, SUSPEND_ANNOTATION};
use solar_api::{self as api, Dependency, TargetValues};

use super::fleet::FakeFleet;
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::render_task::{CachedRenderTask, InstalledRelease, RemovedRelease};
use crate::store::cache::Cache;
use crate::targets::base::cached::{CachedTarget, confirmation};
use crate::targets::base::confirmation::Confirmation;
use crate::targets::base::held::Cause;
use crate::targets::base::installation::{Installation, Known};
use crate::targets::base::owned::Owned;
use crate::targets::base::plan::{Missing, TargetMemory, TargetOptions};
use crate::targets::base::timers::Timers;
use crate::targets::base::view::View;
use crate::targets::charts::chart::ChartProgress;
use crate::targets::next::facts::Facts;
use crate::targets::next::next_chart::{self, NextChart};
use crate::targets::next::slot::{self, AcceptedRelease, Likeness};
use crate::targets::past::Past;
use crate::targets::wanted::target_values::Checked;
use crate::targets::wanted::unaccepted::{Names, Treatment, Unaccepted};

pub(super) const DIGEST: &str = "sha256:0000000000000000000000000000000000000000000000000000000000000000";
/// What the option `kinds` puts into `helm.keep`.
pub(super) const KIND: &str = "Namespace";
pub(super) const NOW: i64 = 100_000;
/// When the Target and its bindings were created.
const CREATED: i64 = 50_000;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

pub(super) fn parse<T: DeserializeOwned>(mut value: Value) -> T {
    value.as_object_mut().unwrap().retain(|_, it| !it.is_null());
    serde_json::from_value(value).unwrap()
}

pub(super) fn release_name(word: &str) -> ObjectName {
    let (namespace, name) = word.split_once('/').unwrap_or(("fleet", word));
    ObjectName::new(namespace, name)
}

pub(super) struct Statement<'a> {
    verb: &'a str,
    pub subject: &'a str,
    pub release: ObjectName,
    options: Vec<&'a str>,
}

impl<'a> Statement<'a> {
    pub fn has(&self, option: &str) -> bool {
        self.options.contains(&option)
    }

    pub fn get(&self, option: &str) -> Option<&'a str> {
        self.options.iter().find_map(|it| it.strip_prefix(option)?.strip_prefix('='))
    }

    pub fn number(&self, option: &str) -> Option<i64> {
        self.get(option).map(|it| it.parse().unwrap())
    }

    pub fn list(&self, option: &str) -> Vec<&'a str> {
        self.get(option).into_iter().flat_map(|it| it.split(',')).collect()
    }

    pub fn unique_name(&self) -> &str {
        self.get("as").unwrap_or(&self.release.name)
    }

    fn path(&self) -> String {
        layout::release_repository("fleet", &self.release)
    }

    fn identity(&self) -> String {
        format!("{}/chart/app/apps/app", self.get("identity").unwrap_or(self.unique_name()))
    }

    fn values(&self) -> Option<TargetValues> {
        Some(parse(
            json!({ "release": self.release.to_string(), "rules": [{ "from": "name", "to": self.get("value")? }] }),
        ))
    }

    fn entry(&self) -> api::BootstrapRelease {
        let step = self.get("step").and_then(|it| it.split_once('@'));
        api::BootstrapRelease {
            repository: format!("registry/{}", self.path()),
            digest: DIGEST.to_owned(),
            identity: (!self.has("incomplete")).then(|| self.identity()),
            revision: self.get("rev").map(|id| format!("{}-{id}", self.release)),
            removal: step.map(|(step, version)| {
                parse(json!({ "step": step, "afterVersion": version.parse::<i64>().unwrap() }))
            }),
            depends_on: self.list("needs").into_iter().map(str::to_owned).collect(),
            former_dependents: self
                .list("after")
                .into_iter()
                .map(|it| (it.to_owned(), String::new()))
                .collect(),
            namespace_labels: self
                .list("label")
                .into_iter()
                .map(|it| (it.to_owned(), String::new()))
                .collect(),
            target_values: self.values(),
            inherited: self.has("inherited"),
            keep: self.has("keep"),
            kept_kinds: [("kinds", KIND), ("all-kinds", "*")]
                .iter()
                .filter(|(option, _)| self.has(option))
                .map(|(_, kind)| (*kind).to_owned())
                .collect(),
            keep_is_pending: self.has("pending"),
            max_uninstalls: self.get("limit").map(str::to_owned),
            found: self.get("found").map(str::to_owned),
            ahead_since: self.ahead_since(),
            taken_over: self.has("taken-over"),
            ..api::BootstrapRelease::default()
        }
    }

    fn installed(&self) -> InstalledRelease {
        let mut installed = InstalledRelease::of(self.unique_name(), &self.entry());
        installed.is_dropped = self.has("dropped");
        installed
    }

    fn record(&self) -> api::RemovalRecord {
        api::RemovalRecord {
            name: self.unique_name().to_owned(),
            release: Some(self.release.to_string()),
            identity: self.identity(),
            after_version: self.number("version").unwrap_or(2),
            time: Some(Time(at(NOW - self.number("age").unwrap_or(60)))),
            confirmed: self.has("confirmed"),
            inherited: false,
            keep: self.has("keep"),
            found: self.get("found").map(str::to_owned),
            ahead_since: self.ahead_since(),
        }
    }

    fn ahead_since(&self) -> Option<Time> {
        self.has("ahead").then(|| Time(at(CREATED)))
    }

    fn progress(&self) -> ChartProgress {
        let (message, retry_after) = ("why".to_owned(), Duration::ZERO);
        match self.get("chart") {
            None => ChartProgress::Rendered {
                digest: if self.has("changed") { "other" } else { DIGEST }.to_owned(),
            },
            Some("rendering") => ChartProgress::Rendering,
            Some("faulty") => ChartProgress::Failed { message, is_final: true },
            Some("failed") => ChartProgress::Failed { message, is_final: false },
            Some("refused") => ChartProgress::Refused { retry_after, message },
            Some("cleaned") => ChartProgress::TagBeingDeleted { retry_after, cause: message },
            Some(other) => panic!("no chart is {other}"),
        }
    }

    fn unaccepted(&self) -> Option<Unaccepted> {
        let standing = match self.verb {
            "lacks" => Treatment::Held(Cause::Missing, "why".to_owned()),
            "filters" => Treatment::Held(Cause::NotAccepted, "why".to_owned()),
            "awaits" => Treatment::Awaited,
            "unreached" => Treatment::NotReached("why".to_owned()),
            "loses" => Treatment::GivesWay(release_name(self.get("to")?)),
            _ => return None,
        };
        let mut names = Names::default();
        names.is_certain = !self.has("nameless");
        names.unique_name = names.is_certain.then(|| self.unique_name().to_owned());
        let binding = self.release.sibling(format!("to-{}", self.release.name));
        Some(Unaccepted { binding, release: self.release.clone(), repository: self.path(), standing, names })
    }
}

pub(super) struct Scene<'a>(Vec<Statement<'a>>);

impl<'a> Scene<'a> {
    pub fn read(words: &'a str) -> Self {
        let statement = |text: &'a str| {
            let mut words = text.split_whitespace();
            let (verb, subject) = (words.next()?, words.next().unwrap());
            let options: Vec<_> = words.collect();
            // A misspelt word would otherwise test nothing.
            for word in
                options.iter().map(|it| it.split('=').next().unwrap()).chain([verb]).filter(|it| *it != "as")
            {
                assert!(include_str!("scene.rs").contains(&format!("`{word}")), "{word} is not in the table");
            }
            Some(Statement { verb, subject, release: release_name(subject), options })
        };
        Self(words.split(';').filter_map(statement).collect())
    }

    pub fn all(&self, verb: &'a str) -> impl Iterator<Item = &Statement<'a>> {
        self.0.iter().filter(move |it| it.verb == verb)
    }

    pub fn about(&self, verb: &'a str, release: &ObjectName) -> Option<&Statement<'a>> {
        self.all(verb).find(|it| it.release == *release)
    }

    pub fn is(&self, option: &str) -> bool {
        self.all("target").any(|it| it.has(option))
    }

    fn target(&self) -> CachedTarget {
        let mut annotations = json!({ SUSPEND_ANNOTATION: self.is("suspended").to_string() });
        for version in self.all("target").filter_map(|it| it.number("seen")) {
            annotations[CONFIRM_REMOVAL_ANNOTATION] = confirmation("uid", version).into();
        }
        for it in self.all("confirmed") {
            let (target, version) =
                (if it.has("copied") { "other" } else { "uid" }.into(), it.number("version").unwrap_or(3));
            let (key, value) =
                Confirmation { target, version, identity: it.identity().into(), by: "".into() }.annotation();
            annotations[key] = value.into();
        }
        let held = self.all("stopped").map(|it| {
            let reason = if it.has("restored") { "Restored" } else { "TooManyUninstalls" };
            json!({ "release": it.release.to_string(), "reason": reason })
        });
        let mut status = json!({ "held": held.collect::<Vec<_>>() });
        if !self.is("unpublished") {
            status["chartURL"] = "oci://registry/fleet/bootstrap-edge:v0.0.2".into();
        }
        CachedTarget::from(&parse::<api::Target>(json!({
            "metadata": {
                "namespace": "fleet", "name": "edge", "uid": "uid", "creationTimestamp": at(CREATED), "annotations": annotations,
            },
            "spec": { "renderRegistryRef": { "name": "charts" } },
            "status": status,
        })))
    }

    fn pushed_task(&self) -> Option<CachedRenderTask> {
        let it = self.all("pushed").next()?;
        let statement = |name| Statement {
            verb: "",
            subject: name,
            release: release_name(name),
            options: vec!["version=3"],
        };
        let releases: serde_json::Map<_, _> =
            it.subject.split(',').map(|name| (name.to_owned(), json!(statement(name).entry()))).collect();
        let removed: Vec<_> = it.list("removed").into_iter().map(|name| statement(name).record()).collect();
        let owner =
            json!({ "apiVersion": "v1", "kind": "Target", "name": "edge", "uid": "uid", "controller": true });
        let creator = if it.has("restored") { "other" } else { "uid" };
        let pushed = json!({ "type": "JobSucceeded", "status": "True", "reason": "", "message": "", "lastTransitionTime": at(NOW) });
        Some(CachedRenderTask::from(&parse::<api::RenderTask>(json!({
            "metadata": {
                "namespace": "fleet", "name": "task", "ownerReferences": [owner], "annotations": { CREATED_BY_ANNOTATION: creator },
            },
            "spec": {
                "type": "bootstrap", "baseURL": "registry", "repository": "fleet/bootstrap-edge", "tag": "v0.0.2",
                "ownerKind": "Target", "ownerName": "edge", "ownerNamespace": "fleet",
                "bootstrap": {
                    "chart": { "name": "bootstrap-edge", "version": "v0.0.2" },
                    "input": { "releases": releases, "removed": removed, "userdata": {} },
                },
            },
            "status": { "conditions": [pushed] },
        }))))
    }

    fn memory(&self) -> TargetMemory {
        let installation = Installation {
            version: 3,
            chart: if self.is("renamed") { "bootstrap-other" } else { "bootstrap-edge" }.into(),
            releases: self.all("runs").map(Statement::installed).collect(),
            removed: self.all("removed").map(|it| RemovedRelease::from(&it.record())).collect(),
            record: Arc::default(),
        };
        let known = Known { up_to: 3, installation: Some(Arc::new(installation)), is_own: !self.is("found") };
        let mut memory = TargetMemory {
            known: (!self.is("unknown")).then_some(known),
            history: self.is("rebuilt").then_some(3),
            ..TargetMemory::default()
        };
        for it in self.all("waited") {
            for (option, missing) in [
                ("removal", Missing::Release(it.subject.into())),
                ("succession", Missing::Predecessor(it.subject.into())),
                ("chart", Missing::Chart(it.release.clone())),
                ("dependents", Missing::Dependents(it.subject.into())),
                ("bindings", Missing::UnknownReleases),
            ] {
                memory.missing.extend(it.number(option).map(|seconds| (missing, at(NOW - seconds))));
            }
        }
        memory
    }

    pub fn decide(&self) -> (NextChart, Timers) {
        let mut cache = Cache::default();
        if let Some(task) = self.pushed_task() {
            cache.insert(task);
        }
        let options = TargetOptions { removal_delay: Duration::from_mins(2), ..TargetOptions::default() };
        let view = View {
            cache: &cache,
            target: &self.target(),
            memory: &self.memory(),
            options: &options,
            now: at(NOW),
        };
        let past = Past::of(&view, &Owned::of(&view));

        let dependency = |name: &str| Dependency { name: name.to_owned() };
        let parts = |it: &Statement<'_>| {
            (
                it.progress(),
                it.identity(),
                it.list("needs").into_iter().map(dependency).collect(),
                it.values(),
            )
        };
        let parts: Vec<(_, _, Vec<_>, _)> = self.all("accepts").map(parts).collect();
        let mut accepted = Vec::new();
        for (it, (chart, identity, depends_on, values)) in self.all("accepts").zip(&parts) {
            let own = past.entries().iter().position(|entry| *entry.repository == it.path());
            let by_name = past.entries().iter().position(|entry| *entry.name == *it.unique_name());
            accepted.push(AcceptedRelease {
                release: &it.release,
                unique_name: it.unique_name(),
                continues: own.or(by_name).filter(|_| !it.has("fresh")),
                revision: it.get("rev"),
                depends_on,
                obstacle: it.has("obstacle").then(|| (Cause::HeldBack, "why".to_owned())),
                chart: Some(chart),
                identity: Some(identity),
                values: values.as_ref(),
                has_its_values: own
                    .or(by_name)
                    .is_some_and(|at| past.entries()[at].has_values(values.as_ref(), view.target.userdata)),
                checked: match (it.has("lacking"), it.has("unread")) {
                    (true, _) => Checked::Unusable("why".to_owned()),
                    (_, true) => Checked::Unknown,
                    _ => Checked::Usable,
                },
                likeness: Some(match (it.has("changed"), it.has("not-of-spec")) {
                    (true, _) => Likeness::Differs,
                    (_, true) => Likeness::EqualForNow,
                    _ => Likeness::Equal,
                }),
                probation: it.has("probation").then_some(Duration::from_secs(5)),
                has_limits: it.has("limited"),
                bound_since: if it.has("bound-now") { NOW } else { CREATED },
                is_binding_edited: it.has("edited"),
            });
        }
        let unaccepted: Vec<_> = self.0.iter().filter_map(Statement::unaccepted).collect();
        let facts = Facts {
            target: view.target,
            past: &past,
            slots: &slot::gather(&accepted, &unaccepted, past.entries()),
            unaccepted: &unaccepted,
            has_registry: !self.is("no-registry"),
            is_preview: self.is("preview"),
            default_limit: self.all("target").find_map(|it| it.get("limit")?.parse().ok()),
            clock: view.clock(),
            fleet: &FakeFleet::of(self),
        };
        let mut timers = Timers::default();
        (next_chart::plan(&facts, &mut timers), timers)
    }
}
