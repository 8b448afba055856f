//! Whether a Registry can be used: what is checked, when, and what the condition `Ready` says.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{registry_ready as reason, registry_resolved, summary};

use super::cached::CachedRegistry;
use crate::access::failed_check::FailedCheck;
use crate::charts::layout;
use crate::delivery::cause::Cause;
use crate::relations::grant;
use crate::reporting::condition::Wanted;
use crate::reporting::summary::Summary;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::time::moment::Moment;
use crate::time::retry;

/// How often the Secret is read, because Secrets are not watched. A changed Secret causes a check at once.
const SECRET_INTERVAL: Duration = Duration::from_mins(5);

/// The event when a Registry can be used.
pub const READY_EVENT: &str = "RegistryReady";
/// The event when something does not work.
pub const PROBLEM_EVENT: &str = "RegistryNotReady";

/// What is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only the login, because no Target renders to the Registry.
    Login,
    /// Also pushing to and deleting from this repository.
    Charts(String),
}

impl Scope {
    /// Returns the scope for `registry`. A Target will push to its repository.
    pub fn of(cache: &Cache, registry: &CachedRegistry) -> Self {
        let name = &registry.meta.name;
        let mut targets = cache.targets.by(&IndexKey::Registry(name.clone())).map(|target| &target.meta.name);
        let allowed = |namespace| grant::allowed(cache, "Target", namespace, "Registry", &name.namespace);
        let target = targets.find(|target| allowed(&target.namespace));
        target.map_or(Self::Login, |target| {
            Self::Charts(registry.repository(&layout::bootstrap_repository(target)))
        })
    }

    /// Returns the repository whose credentials are checked. For the login it is the path of `registry`.
    pub fn repository<'a>(&'a self, registry: &'a CachedRegistry) -> &'a str {
        match self {
            Self::Login => &registry.hostname.path,
            Self::Charts(repository) => repository,
        }
    }
}

/// The result of a check. Texts are causes for people, without secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryFinding {
    /// Everything in the scope works.
    Works,
    /// Charts can be pushed, but the registry does not support deletion.
    NoDeletion(String),
    /// The registry does not respond as it should.
    Unreachable(FailedCheck),
    /// The credentials are missing or wrong.
    NoLogin(String),
    /// The Secret only has entries for certain repositories, and none of them is in use.
    NoEntry,
    /// The registry refuses uploads.
    NoPush(String),
    /// The registry refuses deletions.
    DeletionRefused(String),
}

impl RegistryFinding {
    /// Returns the condition `Ready`.
    pub fn condition(&self, registry: &CachedRegistry, scope: &Scope) -> Wanted {
        let no = |reason, message| Wanted::no(summary::READY, reason, message);
        let host = &registry.hostname;
        match (self, scope) {
            (Self::Works, Scope::Charts(_)) => {
                Wanted::yes(summary::READY, reason::READY, "Login, push and deletion work")
            }
            (Self::Works, Scope::Login) => {
                let message =
                    "Login works. Push and deletion are checked when a Target renders to this Registry";
                Wanted::yes(summary::READY, reason::READY, message)
            }
            (Self::NoDeletion(cause), _) => {
                let message = format!(
                    "Charts can be pushed, but not deleted: {cause}. Enable deletion in the registry, or delete old charts \
                     there yourself"
                );
                Wanted::yes(summary::READY, reason::DELETION_UNSUPPORTED, message)
            }
            (Self::Unreachable(failed), _) => {
                no(reason::UNREACHABLE, format!("{host} cannot be used: {}", failed.cause))
            }
            (Self::NoLogin(cause), _) => no(reason::LOGIN_FAILED, format!("Login to {host} failed: {cause}")),
            (Self::NoEntry, _) => {
                let message = "The Secret may have credentials for certain repositories. They are checked when a Target \
                     renders to this Registry";
                Wanted::yes(summary::READY, reason::NOT_CHECKED, message)
            }
            (Self::NoPush(cause), _) => {
                no(reason::PUSH_FAILED, format!("Charts cannot be pushed to {host}: {cause}"))
            }
            (Self::DeletionRefused(cause), _) => no(
                reason::DELETION_FAILED,
                format!("Charts can be pushed to {host}, but not deleted: {cause}"),
            ),
        }
    }

    /// Returns whether charts can be pushed, as far as it is known.
    fn can_push(&self) -> bool {
        match self {
            Self::Works | Self::NoDeletion(_) | Self::NoEntry | Self::DeletionRefused(_) => true,
            Self::Unreachable(_) | Self::NoLogin(_) | Self::NoPush(_) => false,
        }
    }

    fn failed(&self) -> Option<FailedCheck> {
        match self {
            Self::Works | Self::NoDeletion(_) | Self::NoEntry => None,
            Self::Unreachable(failed) => Some(failed.clone()),
            Self::NoLogin(cause) | Self::NoPush(cause) | Self::DeletionRefused(cause) => {
                Some(cause.clone().into())
            }
        }
    }
}

/// What a result applies to. Any change requires another check.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Subject {
    uid: Box<str>,
    generation: i64,
    has_charts: bool,
}

impl Subject {
    fn new(registry: &CachedRegistry, scope: &Scope) -> Self {
        Self {
            uid: registry.meta.uid.clone(),
            generation: registry.meta.generation,
            has_charts: matches!(scope, Scope::Charts(_)),
        }
    }
}

/// A check that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checked {
    subject: Subject,
    ready: Wanted,
    /// The host or the Secret, if one is at fault.
    pub blamed: Option<Cause>,
    can_push: bool,
    /// What failed, if anything did.
    failed: Option<FailedCheck>,
    /// A hash of the credentials.
    secret: u64,
    extent: Extent,
}

impl Checked {
    /// Returns the result of a check. `secret` is a hash of the credentials.
    pub fn new(
        registry: &CachedRegistry,
        scope: &Scope,
        extent: Extent,
        finding: &RegistryFinding,
        secret: u64,
    ) -> Self {
        Self {
            subject: Subject::new(registry, scope),
            ready: finding.condition(registry, scope),
            blamed: None,
            can_push: finding.can_push(),
            failed: finding.failed(),
            secret,
            extent,
        }
    }

    /// Returns whether both checks came to the same result. Messages may differ.
    fn is_like(&self, other: &Self) -> bool {
        let result = |checked: &Self| (checked.secret, checked.ready.reason);
        self.subject == other.subject && result(self) == result(other)
    }
}

/// The state that survives reconciles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// Whether a check is running.
    pub running: bool,
    /// Why the signing Secret could not be used when it was last read.
    pub signing_fault: Option<String>,
    last: Option<Last>,
    failures: u32,
    /// The number of checks that pushes have caused since the result last changed.
    rechecks: u32,
    /// Whether a push has failed, and neither a push nor a check with a manifest has worked since.
    has_push_failed: bool,
    /// No check starts before this time.
    not_before: Moment,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Last {
    checked: Checked,
    ended: Moment,
    /// Whether a push has contradicted the result since then.
    is_doubted: bool,
    due: Moment,
    read_secret_at: Moment,
}

impl Memory {
    /// Processes the result of a check. `jitter` is in 0..1.
    pub fn checked(&mut self, checked: Checked, now: Moment, interval: Duration, jitter: f64) {
        let delay = if let Some(failed) = &checked.failed {
            let delay = failed.delay(self.failures, retry::REGISTRY_CHECK, jitter);
            self.failures += 1;
            delay
        } else {
            self.failures = 0;
            interval.mul_f64(1.0 - backoff::share(jitter))
        };
        self.rechecks = match &self.last {
            Some(last) if last.checked.is_like(&checked) => self.rechecks + u32::from(last.is_doubted),
            _ => 0,
        };
        self.has_push_failed &= !(checked.can_push && checked.extent == Extent::WithManifest);
        self.last = Some(Last {
            checked,
            ended: now,
            is_doubted: false,
            due: now + delay,
            read_secret_at: now + SECRET_INTERVAL,
        });
        // The push may have failed during the check.
        if self.has_push_failed {
            self.used(false, now);
        }
    }

    /// Records that a check ended without a result. `jitter` is in 0..1.
    pub fn died(&mut self, now: Moment, jitter: f64) {
        self.not_before = now + retry::REGISTRY_CHECK.delay(self.failures, jitter);
        self.failures += 1;
    }

    /// Records whether pushes `work`. If the last check said otherwise, the next check is due at once, or as soon as the
    /// last one is old enough.
    pub fn used(&mut self, work: bool, now: Moment) {
        self.has_push_failed = !work;
        if let Some(last) = self.last.as_mut().filter(|last| work != last.checked.can_push) {
            let earliest = last.ended + retry::REGISTRY_RECHECK.delay(self.rechecks, 0.0);
            last.due = last.due.min(earliest.max(now));
            last.is_doubted = true;
        }
    }

    /// Records that the Secret has not changed.
    pub fn same_secret(&mut self, now: Moment) {
        if let Some(last) = &mut self.last {
            last.read_secret_at = now + SECRET_INTERVAL;
        }
    }
}

/// How much of the scope is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Everything, with the first requests of a push.
    Full,
    /// Everything, with all requests of a push. This leaves a blob in the registry, so it is only done after a real push
    /// has failed.
    WithManifest,
    /// Everything but pushing, which worked before with credentials of this hash. distribution keeps a small file for
    /// each cancelled upload.
    WithoutPush(u64),
    /// Everything, but only if the hash of the credentials has changed.
    IfNewSecret(u64),
}

/// A step of the status actor of a Registry.
#[derive(Clone, Debug, PartialEq)]
pub enum RegistryStep {
    /// Wait until then, or until something changes.
    Wait(Option<Moment>),
    /// Check the registry.
    Check(Scope, Extent),
    /// Write these conditions, with this cause.
    Write(Vec<Condition>, Option<Cause>),
}

/// Decides the next step. Without an `interval` nothing is checked.
pub fn next(
    cache: &Cache,
    registry: &CachedRegistry,
    memory: &Memory,
    interval: Option<Duration>,
    now: Moment,
    wall: Timestamp,
) -> RegistryStep {
    if registry.meta.terminating {
        return RegistryStep::Wait(None);
    }
    let scope = Scope::of(cache, registry);
    let written = |ready: &Wanted, cause: Option<&Cause>| {
        let summary = Summary { has_own_ready: true, is_final: false };
        let stored = registry.conditions.get();
        let wanted = std::slice::from_ref(ready);
        let conditions = summary.updated(&stored, wanted, registry.meta.generation, wall)?;
        Some(RegistryStep::Write(conditions, cause.cloned()))
    };
    if let Some((secret, fault)) = registry.signing.as_ref().zip(memory.signing_fault.as_ref()) {
        let ready = RegistryFinding::NoPush(fault.clone()).condition(registry, &scope);
        let cause = Cause::Secret { name: secret.name.clone(), registry: None };
        return written(&ready, Some(&cause)).unwrap_or(RegistryStep::Wait(None));
    }
    if let Some(ready) = without_a_check(cache, registry, &scope, interval) {
        return written(&ready, None).unwrap_or(RegistryStep::Wait(None));
    }
    let subject = Subject::new(registry, &scope);
    let full = if memory.has_push_failed { Extent::WithManifest } else { Extent::Full };
    if now < memory.not_before {
        return RegistryStep::Wait(Some(memory.not_before));
    }
    let Some(last) = memory.last.as_ref().filter(|last| last.checked.subject == subject) else {
        return if memory.running { RegistryStep::Wait(None) } else { RegistryStep::Check(scope, full) };
    };
    if let Some(step) =
        written(&last.checked.ready, last.checked.blamed.as_ref().filter(|_| last.checked.failed.is_some()))
    {
        return step;
    }
    if memory.running {
        return RegistryStep::Wait(None);
    }
    if now >= last.due {
        let extent = if last.checked.can_push && !last.is_doubted {
            Extent::WithoutPush(last.checked.secret)
        } else {
            full
        };
        RegistryStep::Check(scope, extent)
    } else if now >= last.read_secret_at {
        RegistryStep::Check(scope, Extent::IfNewSecret(last.checked.secret))
    } else {
        RegistryStep::Wait(Some(last.due.min(last.read_secret_at)))
    }
}

/// Returns the condition `Ready` if the spec or the options determine it without a check.
fn without_a_check(
    cache: &Cache,
    registry: &CachedRegistry,
    scope: &Scope,
    interval: Option<Duration>,
) -> Option<Wanted> {
    if let Err(problem) = registry.hostname.validate() {
        let message = format!("spec.hostname is not valid: {problem}");
        return Some(Wanted::no(summary::READY, registry_resolved::INVALID_HOSTNAME, message));
    }
    let unchecked = |message| Some(Wanted::yes(summary::READY, reason::NOT_CHECKED, message));
    match scope {
        Scope::Login if has_helm_repository(cache, registry) => {
            unchecked("The host has a Helm repository, whose lookups check the login")
        }
        // Only target clusters use this Registry. The controller may not even be able to reach it.
        Scope::Login if registry.solar_secret.is_none() => {
            unchecked("There is no login to check, because spec.solarSecretRef is not set")
        }
        Scope::Charts(_) if registry.solar_secret.is_none() => {
            let message =
                "Targets render to this Registry, but it has no push credentials: set spec.solarSecretRef";
            Some(Wanted::no(summary::READY, registry_resolved::MISSING_SOLAR_SECRET_REF, message))
        }
        _ if interval.is_none() => unchecked("The checks are turned off with --registry-check-interval"),
        _ => None,
    }
}

/// Returns whether the host of `registry` has the index or the archives of a Helm repository. It need not be an OCI registry.
fn has_helm_repository(cache: &Cache, registry: &CachedRegistry) -> bool {
    let (namespace, host) = (&registry.meta.name.namespace, &*registry.hostname.host);
    // Only the Components with a Helm repository have this key.
    cache.components.by(&IndexKey::Namespace(namespace.clone())).any(|component| {
        let mut versions = cache.component_versions.by(&IndexKey::Component(component.meta.name.clone()));
        *component.registry.host == *host || versions.any(|it| it.archive_host.as_deref() == Some(host))
    })
}
