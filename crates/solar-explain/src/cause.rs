//! The result of an explanation.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::registry_resolved;
use solar_core::object::ObjectName;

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

/// An object on the way to a cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The object.
    pub object: Object,
    /// Its state, as a predicate such as "is not ready".
    pub state: String,
    /// Since when it has been in this state, if known.
    pub since: Option<Timestamp>,
}

/// Why the last object of a path is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A user has suspended it, or has bound nothing to it.
    Idle,
    /// The controller has not processed it, or its last change.
    Unprocessed,
    /// The controller works on it.
    Progress,
    /// Its condition says what is wrong.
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
    /// A chart fails on the cluster.
    ClusterFails,
    /// The cluster does not report.
    ClusterSilent,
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
            Self::Quota(name) => (format!("ResourceQuota {name}"), "is exceeded"),
            Self::Finalizer(name) => (format!("finalizer {name}"), "is not removed by its program"),
            Self::StatusNotWritten(kind) => (format!("status updates of kind {kind}"), "are refused"),
        };
        Some((what, state.to_owned()))
    }
}

/// Why an object is not ready.
#[derive(Clone, Debug, PartialEq)]
pub struct Explanation {
    /// The object itself, then each object that the one before waits for. Never empty.
    pub path: Vec<Step>,
    /// The cause.
    pub cause: Cause,
    /// The cause in one sentence. It may contain foreign text.
    pub message: String,
    /// The condition that reports the cause, if there is one.
    pub condition: Option<Condition>,
}

impl Explanation {
    /// Returns the last object of the path.
    pub fn object(&self) -> &Object {
        &self.path[self.path.len() - 1].object
    }

    /// Returns what has to change: a shared cause, or else the last object. Equal causes have equal subjects.
    pub fn subject(&self) -> String {
        self.cause.shared().map_or_else(|| self.object().to_string(), |(what, _)| what)
    }

    /// Returns whether something has failed. Otherwise the object makes progress, or is meant to be idle.
    pub fn is_broken(&self) -> bool {
        !matches!(self.cause, Cause::Idle | Cause::Unprocessed | Cause::Progress | Cause::ClusterBehind)
    }

    /// Returns the time of the report that shows the cause, if one does.
    pub fn reported_at(&self) -> Option<Timestamp> {
        self.path.iter().find(|step| step.object.kind == "TargetReport")?.since
    }
}
