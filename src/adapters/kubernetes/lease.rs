//! Leader election with a Lease.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::Client;
use kube::api::{ObjectMeta, PostParams};
use solar_core::naming::object::ObjectName;
use solar_core::time::lease::{Candidate, LeaseStep, LeaseTimes, SeenLease};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Problem;
use super::api::FIELD_MANAGER;
use crate::adapters::clock::Clock;
use crate::adapters::leadership::Leadership;

/// Annotation of a released Lease: all requests of its last holder were answered.
const CLEAN_END: &str = "solar.opendefense.cloud/clean-end";

/// The holder of the Lease.
#[derive(Clone, Debug)]
pub struct Holder {
    /// The Lease.
    pub lease: ObjectName,
    /// The holder, whose name begins with that of its pod. Empty if the Lease is free.
    pub identity: String,
    /// When it was last renewed, by the clock of its holder.
    pub renewed: Option<Timestamp>,
}

/// How the Lease was acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken {
    /// No request of an earlier holder can still take effect.
    pub clean: bool,
}

/// Waits for `time`, or until the Lease is no longer wanted.
async fn pause(canceled: &CancellationToken, time: Duration) {
    // It does not matter which of the two ended the wait.
    let _ = tokio::time::timeout(time, canceled.cancelled()).await;
}

/// Acquires, renews and releases a Lease.
pub struct Elector {
    api: kube::Api<Lease>,
    name: ObjectName,
    identity: String,
    times: LeaseTimes,
    clock: Clock,
    lead: Leadership,
    held: Option<Lease>,
    /// The holder according to the last read or write.
    seen: watch::Sender<Option<Holder>>,
}

impl Elector {
    /// Creates an elector for the Lease `name`. `identity` must be unique to this process. `lead` is valid while the
    /// Lease is held.
    pub fn new(
        client: Client,
        name: ObjectName,
        identity: String,
        times: LeaseTimes,
        clock: Clock,
        lead: Leadership,
    ) -> Self {
        let api = kube::Api::namespaced(client, &name.namespace);
        Self { api, name, identity, times, clock, lead, held: None, seen: watch::Sender::new(None) }
    }

    /// Returns who holds the Lease, as far as this process has seen.
    pub fn holder(&self) -> watch::Receiver<Option<Holder>> {
        self.seen.subscribe()
    }

    /// Publishes the holder of `lease`.
    fn show(&self, lease: &Lease) {
        let spec = lease.spec.clone().unwrap_or_default();
        self.seen.send_replace(Some(Holder {
            lease: self.name.clone(),
            identity: spec.holder_identity.unwrap_or_default(),
            renewed: spec.renew_time.map(|time| time.0),
        }));
    }

    /// Waits until the Lease is acquired. Returns `None` if it is no longer wanted. Errors are logged, and the attempt
    /// is repeated. `tell` gets the error if the Lease could never be read, or not for its whole duration, and `None`
    /// after each successful read.
    pub async fn take(
        &mut self,
        canceled: &CancellationToken,
        tell: impl Fn(Option<String>),
    ) -> Option<Taken> {
        let mut candidate = Candidate::default();
        let mut told = String::new();
        let mut read_at = None;
        while !canceled.is_cancelled() {
            let now = self.clock.now();
            let wait = match self.try_acquire(canceled, &mut candidate, &mut told).await {
                Ok(Ok(taken)) => {
                    tell(None);
                    return Some(taken);
                }
                Ok(Err(wait)) => {
                    read_at = Some(now);
                    tell(None);
                    wait
                }
                Err(problem) => {
                    let problem = match problem {
                        // A missing Lease would be created, so the namespace must be missing.
                        Problem::NotFound => format!("there is no namespace {}", self.name.namespace),
                        problem => problem.to_string(),
                    };
                    if read_at.is_none_or(|read_at| now.duration_since(read_at) >= self.times.duration) {
                        tell(Some(format!("the lease {} cannot be taken: {problem}", self.name)));
                    }
                    if told != problem {
                        tracing::warn!(lease = %self.name, problem, "the lease cannot be acquired; retrying");
                        told = problem;
                    }
                    self.times.retry_period
                }
            };
            pause(canceled, wait).await;
        }
        None
    }

    /// Reads the Lease once and tries to acquire it if it is free. Otherwise returns how long to wait.
    async fn try_acquire(
        &mut self,
        canceled: &CancellationToken,
        candidate: &mut Candidate,
        told: &mut String,
    ) -> Result<Result<Taken, Duration>, Problem> {
        let lease = self.bounded(self.api.get_opt(&self.name.name)).await?;
        if let Some(lease) = &lease {
            self.show(lease);
        }
        let read = lease.as_ref().map(seen);
        let holder = read.as_ref().map(|read| read.holder.clone()).unwrap_or_default();
        let step = candidate.next(read, self.clock.now(), &self.times);
        let taken = match step {
            // An earlier attempt succeeded, but its response was lost. The state of the Lease before that is unknown.
            LeaseStep::Wait(_) if holder == self.identity => Taken { clean: false },
            LeaseStep::Wait(wait) => {
                if *told != holder {
                    tracing::info!(lease = %self.name, holder, "another process is the leader; this one is on standby");
                    *told = holder;
                }
                return Ok(Err(wait));
            }
            // The last holder of a deleted Lease is unknown.
            LeaseStep::Create => Taken { clean: false },
            LeaseStep::Take { clean } => Taken { clean },
        };
        if canceled.is_cancelled() {
            return Ok(Err(Duration::ZERO));
        }
        let lease = self.held_by_this(lease);
        match self.write(lease).await {
            Ok(()) => Ok(Ok(taken)),
            Err(Problem::Conflict | Problem::AlreadyExists) => Ok(Err(self.times.retry_period)),
            Err(problem) => Err(problem),
        }
    }

    /// Renews the Lease while that succeeds and the Lease is wanted. Waits for the response of a running renewal.
    /// Returns the reason if the Lease is lost; from then on nothing is written. Returns `None` if the Lease is held,
    /// but no longer wanted.
    pub async fn keep(&mut self, canceled: &CancellationToken) -> Option<String> {
        let lost = self.renew(canceled).await;
        if lost.is_some() {
            self.lead.revoke();
        }
        lost
    }

    async fn renew(&mut self, canceled: &CancellationToken) -> Option<String> {
        while !canceled.is_cancelled() {
            tokio::select! {
                biased;
                () = self.lead.over() => {}
                () = pause(canceled, self.times.retry_period) => {}
            }
            if !self.lead.is_valid() {
                let deadline = self.times.renew_deadline;
                return Some(format!("the lease {} could not be renewed for {deadline:?}", self.name));
            }
            if canceled.is_cancelled() {
                break;
            }
            let renewed = match self.renew_once().await {
                Err(Problem::Conflict | Problem::NotFound) => match self.still_ours().await {
                    // Retry immediately, because the lost response has used up half of the deadline.
                    Ok(true) => self.renew_once().await,
                    Ok(false) => {
                        return Some(format!(
                            "the lease {} was taken by another process or deleted",
                            self.name
                        ));
                    }
                    Err(problem) => Err(problem),
                },
                renewed => renewed,
            };
            if let Err(problem) = renewed {
                tracing::warn!(lease = %self.name, %problem, "the lease was not renewed; retrying");
            }
        }
        None
    }

    async fn renew_once(&mut self) -> Result<(), Problem> {
        let lease = self.renewed(self.held.clone().unwrap_or_default());
        self.write(lease).await
    }

    /// Returns whether the Lease still names this process after a conflict: users may have edited it, or the response
    /// to a renewal was lost.
    async fn still_ours(&mut self) -> Result<bool, Problem> {
        let lease = self.bounded(self.api.get_opt(&self.name.name)).await?;
        let ours = lease.as_ref().is_some_and(|lease| seen(lease).holder == self.identity);
        if ours {
            self.held = lease;
        }
        Ok(ours)
    }

    /// Releases the Lease, so that another process can start immediately. `is_clean` is called when this process can
    /// send no more requests, and returns whether all earlier ones were answered. Does nothing if the Lease is not
    /// held.
    pub async fn give_up(&mut self, is_clean: impl FnOnce() -> bool) {
        if self.held.is_none() || !self.lead.is_valid() {
            return;
        }
        self.lead.revoke();
        let clean = is_clean();
        let mut given = self.release(clean).await;
        // A user has edited the Lease, or the response to a renewal was lost.
        if matches!(given, Err(Problem::Conflict)) && self.still_ours().await.is_ok_and(|ours| ours) {
            given = self.release(clean).await;
        }
        if let Err(problem) = given {
            tracing::warn!(lease = %self.name, %problem, "the lease was not released; other processes wait until it expires");
        }
    }

    async fn release(&self, clean: bool) -> Result<(), Problem> {
        let mut lease = self.held.clone().unwrap_or_default();
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some(String::new());
        spec.renew_time = Some(self.wall());
        if clean {
            let annotations = lease.metadata.annotations.get_or_insert_default();
            annotations.insert(CLEAN_END.to_owned(), "true".to_owned());
        }
        let params = params();
        self.bounded(self.api.replace(&self.name.name, &params, &lease)).await.map(drop)
    }

    /// Writes the Lease for this process. Its validity counts from when the request was sent.
    async fn write(&mut self, lease: Lease) -> Result<(), Problem> {
        let sent = self.lead.mark();
        let params = params();
        let written = if lease.metadata.resource_version.is_none() {
            self.bounded(self.api.create(&params, &lease)).await?
        } else {
            self.bounded(self.api.replace(&self.name.name, &params, &lease)).await?
        };
        self.show(&written);
        self.held = Some(written);
        self.lead.extend(sent, self.times.renew_deadline);
        Ok(())
    }

    /// Returns `found`, or a new Lease, with this process as the holder.
    fn held_by_this(&self, found: Option<Lease>) -> Lease {
        let mut lease = found.unwrap_or_else(|| Lease {
            metadata: ObjectMeta {
                name: Some(self.name.name.to_string()),
                namespace: Some(self.name.namespace.to_string()),
                ..ObjectMeta::default()
            },
            spec: None,
        });
        lease.metadata.annotations.get_or_insert_with(BTreeMap::new).remove(CLEAN_END);
        let spec = lease.spec.get_or_insert_default();
        let transitions = spec.lease_transitions.unwrap_or(-1).saturating_add(1);
        spec.lease_transitions = Some(transitions);
        spec.holder_identity = Some(self.identity.clone());
        spec.acquire_time = Some(self.wall());
        self.renewed(lease)
    }

    fn renewed(&self, mut lease: Lease) -> Lease {
        let spec: &mut LeaseSpec = lease.spec.get_or_insert_default();
        spec.renew_time = Some(self.wall());
        spec.lease_duration_seconds = i32::try_from(self.times.duration.as_secs().max(1)).ok();
        lease
    }

    fn wall(&self) -> MicroTime {
        let now = self.clock.wall_exact();
        MicroTime(Timestamp::from_microsecond(now.as_microsecond()).unwrap_or(now))
    }

    async fn bounded<T>(&self, request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, Problem> {
        let limit = self.times.renew_deadline / 2;
        match tokio::time::timeout(limit, request).await {
            Ok(answer) => answer.map_err(Problem::from),
            Err(_) => Err(Problem::TimedOut(limit)),
        }
    }
}

/// Removes the time of the last renewal from the Lease `name`, which a process without an election does not renew. `status`
/// would take that time for a stopped controller. A process that still holds the Lease writes it again.
pub async fn forget_renewal(client: Client, name: ObjectName) {
    let api: kube::Api<Lease> = kube::Api::namespaced(client, &name.namespace);
    let forget = async {
        let Some(mut lease) = api.get_opt(&name.name).await? else { return Ok(()) };
        if lease.spec.as_mut().and_then(|spec| spec.renew_time.take()).is_some() {
            api.replace(&name.name, &params(), &lease).await?;
        }
        Ok::<_, kube::Error>(())
    };
    // Such a process may lack the permission for Leases.
    if let Err(problem) = forget.await.map_err(Problem::from) {
        tracing::debug!(lease = %name, %problem, "an old lease was not cleared");
    }
}

fn params() -> PostParams {
    PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() }
}

fn seen(lease: &Lease) -> SeenLease {
    let spec = lease.spec.clone().unwrap_or_default();
    let annotations = lease.metadata.annotations.as_ref();
    SeenLease {
        holder: spec.holder_identity.unwrap_or_default(),
        version: lease.metadata.resource_version.clone().unwrap_or_default(),
        duration: Duration::from_secs(spec.lease_duration_seconds.unwrap_or(0).try_into().unwrap_or(0)),
        clean: annotations.is_some_and(|it| it.get(CLEAN_END).is_some_and(|clean| clean == "true")),
    }
}
