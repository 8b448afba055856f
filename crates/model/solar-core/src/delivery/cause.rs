//! Typed causes, the sentence for each, and their form in `status.cause`.
//!
//! The controller stores a cause if the reason of a condition does not determine it. It is part of the write that changes
//! the conditions. Its absence never causes a write, because an outdated CRD drops the field.

use std::fmt;
use std::sync::Arc;

use solar_api::StatusCause;
use solar_api::conditions::registry_resolved;

use crate::naming::object::ObjectName;
use crate::reporting::quota;
use crate::store::cache::Cache;

/// The kind and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// Its kind, as in manifests.
    pub kind: &'static str,
    /// Its namespace and name.
    pub name: ObjectName,
}

impl Object {
    /// Returns the object of `kind` with this name.
    pub fn new(kind: &'static str, name: &ObjectName) -> Self {
        Self { kind, name: name.clone() }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// Why an object is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It waits for a person, who has suspended it, has bound nothing to it, or has to approve something.
    Idle,
    /// The controller has not processed it, or its last change.
    Unprocessed,
    /// The controller works on it.
    Progress,
    /// Its condition describes the problem.
    Condition,
    /// It is being deleted, but other objects use it.
    InUse,
    /// It refers to this object, which does not exist.
    Missing(Object),
    /// It refers to another namespace without a ReferenceGrant.
    NotGranted {
        /// Its own namespace.
        from: Arc<str>,
        /// The namespace that needs the grant.
        to: Arc<str>,
    },
    /// Its Registry cannot be used.
    Registry {
        /// The Registry.
        name: ObjectName,
        /// The reason of the condition `RegistryResolved`.
        reason: String,
    },
    /// The credentials in a Secret are missing or refused.
    Secret {
        /// The Secret.
        name: ObjectName,
        /// The Registry that names it.
        registry: Option<ObjectName>,
    },
    /// A registry fails.
    Host {
        /// Its host.
        host: Box<str>,
        /// Whether it uses plain HTTP.
        is_plain: bool,
    },
    /// This ResourceQuota is exceeded.
    Quota(ObjectName),
    /// It is being deleted, but another program has not removed this finalizer.
    Finalizer(Box<str>),
    /// The API server refuses to write the status of this kind.
    StatusNotWritten(&'static str),
    /// Its cluster has not installed the current charts yet.
    ClusterBehind,
    /// A chart fails on the cluster, or its workload is unhealthy.
    ClusterFails,
    /// The cluster does not report.
    ClusterSilent,
    /// No RegistryBinding gives its cluster access to a registry.
    NoRegistryBinding {
        /// The host; with the repository, if a RegistryBinding serves another path of it.
        host: Box<str>,
        /// The Release that pulls from there.
        release: ObjectName,
    },
    /// The cause lies in this other object.
    LiesIn(Object),
    /// The registry lacks the repository with this address, and does not create it on a push.
    NoRepository(Box<str>),
}

impl Cause {
    /// Returns the name and the state of a cause that many objects can share.
    pub fn shared(&self) -> Option<(String, String)> {
        let (what, state) = match self {
            Self::Idle
            | Self::Unprocessed
            | Self::Progress
            | Self::Condition
            | Self::InUse
            | Self::LiesIn(_)
            | Self::ClusterBehind
            | Self::ClusterFails
            | Self::ClusterSilent => return None,
            Self::Missing(object) => (object.to_string(), "does not exist"),
            Self::NotGranted { from, to } => {
                let state = format!("is missing for references from {from}");
                return Some((format!("ReferenceGrant in namespace {to}"), state));
            }
            Self::Registry { name, reason } => (
                format!("Registry {name}"),
                match &**reason {
                    registry_resolved::NOT_FOUND => "does not exist",
                    registry_resolved::NOT_WATCHED => "is in a namespace that is not watched",
                    registry_resolved::INVALID_HOSTNAME => "has an invalid hostname",
                    registry_resolved::MISSING_SOLAR_SECRET_REF => "names no Secret for pushing",
                    _ => "cannot be used",
                },
            ),
            Self::Secret { name, .. } => (format!("Secret {name}"), "does not work for this registry"),
            Self::Host { host, .. } => (format!("registry host {host}"), "fails"),
            Self::NoRepository(address) => (format!("repository {address}"), "does not exist"),
            Self::NoRegistryBinding { host, .. } => (format!("RegistryBinding for {host}"), "is missing"),
            Self::Quota(name) => (format!("ResourceQuota {name}"), "is exceeded"),
            Self::Finalizer(name) => (format!("finalizer {name}"), "is not removed by its program"),
            Self::StatusNotWritten(kind) => (format!("status updates of kind {kind}"), "are refused"),
        };
        Some((what, state.to_owned()))
    }

    /// Returns the quota in `namespace` that the API server names in a `refusal`, if it names one.
    pub fn of_refusal(namespace: &Arc<str>, refusal: &str) -> Option<Self> {
        quota::exceeded_in(refusal).map(|name| Self::Quota(ObjectName::new(namespace.clone(), name)))
    }

    /// Returns the value of `status.cause`, or `None` if the cause follows from the conditions.
    pub fn to_status(&self) -> Option<StatusCause> {
        let (type_, object, host) = match self {
            Self::LiesIn(Object { kind, name }) => ("Object", Some((*kind, name)), None),
            Self::Secret { name, .. } => ("Secret", Some(("Secret", name)), None),
            Self::Quota(name) => ("Quota", Some(("ResourceQuota", name)), None),
            Self::Host { host, .. } => ("Host", None, Some(host)),
            Self::NoRepository(address) => ("NoRepository", None, Some(address)),
            Self::NoRegistryBinding { host, release } => {
                ("NoRegistryBinding", Some(("Release", release)), Some(host))
            }
            _ => return None,
        };
        Some(StatusCause {
            type_: type_.to_owned(),
            kind: object.map(|(kind, _)| kind.to_owned()),
            namespace: object.map(|(_, name)| name.namespace.to_string()),
            name: object.map(|(_, name)| name.name.to_string()),
            host: host.map(ToString::to_string),
        })
    }

    /// Reads `status.cause`. Returns `None` for a cause that this version does not know.
    pub fn from_status(stored: &StatusCause) -> Option<Self> {
        let name = || Some(ObjectName::new(stored.namespace.as_deref()?, stored.name.as_deref()?));
        let host = || stored.host.as_deref().map(Box::from);
        Some(match &*stored.type_ {
            "Object" => Self::LiesIn(Object { kind: Cache::kind(stored.kind.as_deref()?)?, name: name()? }),
            "Secret" => Self::Secret { name: name()?, registry: None },
            "Quota" => Self::Quota(name()?),
            "Host" => Self::Host { host: host()?, is_plain: false },
            "NoRepository" => Self::NoRepository(host()?),
            "NoRegistryBinding" => Self::NoRegistryBinding { host: host()?, release: name()? },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_cause_is_read_back_unless_this_version_does_not_know_it() {
        let name = ObjectName::new("fleet", "web");
        for cause in [
            Cause::LiesIn(Object::new("RenderTask", &name)),
            Cause::Secret { name: name.clone(), registry: None },
            Cause::Quota(name.clone()),
            Cause::NoRepository("r.example/fleet/web".into()),
            Cause::Host { host: "r.example".into(), is_plain: false },
            Cause::NoRegistryBinding { host: "r.example".into(), release: name.clone() },
        ] {
            let stored = cause.to_status().unwrap();
            assert_eq!(Cause::from_status(&stored), Some(cause));
            assert_eq!(Cause::from_status(&StatusCause { type_: "Later".to_owned(), ..stored }), None);
        }
        assert_eq!(Cause::Progress.to_status(), None);
    }
}
