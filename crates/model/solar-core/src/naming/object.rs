//! Names of objects, and the metadata that decisions need.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource;

/// The longest name of an object.
const MAX_NAME: usize = 253;

/// Namespace and name of an object.
///
/// A clone costs little, and a value takes one pointer. The order is by namespace, then by name.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ObjectName(pub(crate) Arc<NameParts>);

/// The parts of an [`ObjectName`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NameParts {
    /// Namespace; never empty.
    pub namespace: Arc<str>,
    /// Name; never empty for an object that exists.
    pub name: Arc<str>,
}

impl Ord for ObjectName {
    fn cmp(&self, other: &Self) -> Ordering {
        // Most names share their namespace, whose text then need not be read.
        let is_shared = Arc::ptr_eq(&self.namespace, &other.namespace);
        if is_shared { self.name.cmp(&other.name) } else { NameParts::cmp(self, other) }
    }
}

impl PartialOrd for ObjectName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Deref for ObjectName {
    type Target = NameParts;

    fn deref(&self) -> &NameParts {
        &self.0
    }
}

impl ObjectName {
    /// Returns the name of the object `name` in `namespace`.
    pub fn new(namespace: impl Into<Arc<str>>, name: impl Into<Arc<str>>) -> Self {
        Self(Arc::new(NameParts { namespace: namespace.into(), name: name.into() }))
    }

    /// Resolves `reference` in an object of the namespace `own`.
    pub fn referred(reference: &solar_api::ObjectReference, own: &Arc<str>) -> Self {
        let namespace = match reference.namespace.as_deref() {
            None | Some("") => own.clone(),
            Some(namespace) if namespace == own.as_ref() => own.clone(),
            Some(namespace) => Arc::from(namespace),
        };
        Self::new(namespace, reference.name.as_str())
    }

    /// Returns the name of the object `name` in the same namespace.
    pub fn sibling(&self, name: impl Into<Arc<str>>) -> Self {
        Self::new(self.namespace.clone(), name)
    }

    /// Returns whether an object can have this name: namespace and name must be lower-case domain names. The API server
    /// has no object with another name, and a URL path that contains one may lead elsewhere.
    pub fn is_possible(&self) -> bool {
        is_domain_name(&self.namespace) && is_domain_name(&self.name)
    }

    /// Returns a reference for an object of the namespace `own`. The namespace is left out if it is the same.
    pub fn reference_from(&self, own: &str) -> solar_api::ObjectReference {
        let namespace = (*self.namespace != *own).then(|| self.namespace.to_string());
        solar_api::ObjectReference { name: self.name.to_string(), namespace }
    }

    /// Returns a reference that includes the namespace.
    pub fn reference(&self) -> solar_api::ObjectReference {
        solar_api::ObjectReference {
            name: self.name.to_string(),
            namespace: Some(self.namespace.to_string()),
        }
    }
}

/// Returns whether `text` is a DNS label: at most 63 lower-case letters and digits, with hyphens between them.
pub fn is_dns_label(text: &str) -> bool {
    text.len() <= 63 && !text.contains('.') && is_domain_name(text)
}

/// Returns whether `text` is a lower-case domain name, which most kinds require as the name of an object.
pub fn is_domain_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_label = |label: &str| {
        label.bytes().all(|byte| is_plain(byte) || byte == b'-')
            && label.bytes().next().is_some_and(is_plain)
            && label.bytes().last().is_some_and(is_plain)
    };
    text.len() <= MAX_NAME && text.split('.').all(is_label)
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl fmt::Debug for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A list that many cached objects share. It takes one word in each of them, where `Arc<[T]>` would take two.
pub type SharedList<T> = Arc<Vec<T>>;

/// The metadata of a cached object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meta {
    /// Namespace and name.
    pub name: ObjectName,
    /// Distinguishes objects of the same name over time.
    pub uid: Box<str>,
    /// The version of the object that is cached.
    pub resource_version: Box<str>,
    /// Increases with each change of the spec, and when deletion is requested.
    pub generation: i64,
    /// Whether deletion was requested.
    pub terminating: bool,
    /// The finalizers, in the order of the object.
    pub finalizers: SharedList<Box<str>>,
}

/// Identifies one version of an object's spec. Changes of status, labels, annotations and finalizers do not matter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// The object's uid.
    pub uid: Box<str>,
    /// Its generation.
    pub generation: i64,
}

impl Meta {
    /// Returns the revision of the object's spec.
    pub fn revision(&self) -> Revision {
        Revision { uid: self.uid.clone(), generation: self.generation }
    }

    /// Returns the metadata of `object`. Absent fields become empty.
    pub fn of(object: &ObjectMeta) -> Self {
        Self {
            name: ObjectName::new(
                object.namespace.as_deref().unwrap_or_default(),
                object.name.as_deref().unwrap_or_default(),
            ),
            uid: object.uid.as_deref().unwrap_or_default().into(),
            resource_version: object.resource_version.as_deref().unwrap_or_default().into(),
            generation: object.generation.unwrap_or_default(),
            terminating: object.deletion_timestamp.is_some(),
            finalizers: Arc::new(object.finalizers.iter().flatten().map(|f| f.as_str().into()).collect()),
        }
    }

    /// Returns whether other objects can depend on this one if they protect it with `finalizer`. A terminating object
    /// accepts no new finalizer, so without this one it may disappear at any time.
    pub fn can_be_depended_on(&self, finalizer: &str) -> bool {
        !self.terminating || self.has_finalizer(finalizer)
    }

    /// Returns a finalizer of another program, if the object is being deleted. Those of the garbage collector do not count,
    /// because they only wait for other objects.
    pub fn held_by(&self) -> Option<&str> {
        let is_foreign = |finalizer: &&str| {
            finalizer.split('/').next() != Some(solar_api::GROUP)
                && !["foregroundDeletion", "orphan"].contains(finalizer)
        };
        self.finalizers.iter().filter(|_| self.terminating).map(AsRef::as_ref).find(is_foreign)
    }

    /// Returns whether the object has `finalizer`.
    pub fn has_finalizer(&self, finalizer: &str) -> bool {
        self.finalizers.iter().any(|held| held.as_ref() == finalizer)
    }
}

/// The kind in `spec.ownerKind` of a RenderTask or RenderBinding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnerKind {
    /// A Target.
    Target,
    /// A Component, for the chart of a package.
    Component,
    /// A kind that this controller does not manage.
    Other,
}

impl OwnerKind {
    /// Returns whether the owner is a Target.
    pub fn is_target(self) -> bool {
        self == Self::Target
    }
}

impl From<&str> for OwnerKind {
    fn from(kind: &str) -> Self {
        match kind {
            "Target" => Self::Target,
            "Component" => Self::Component,
            _ => Self::Other,
        }
    }
}

/// The owner reference that is marked as controller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ControllerRef {
    /// Kind of the owner.
    pub kind: Box<str>,
    /// Name of the owner, in the same namespace.
    pub name: Box<str>,
    /// Uid of the owner.
    pub uid: Box<str>,
}

impl ControllerRef {
    /// Returns the controller of `object`.
    pub fn of(object: &ObjectMeta) -> Option<Self> {
        let owner = object.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))?;
        Some(Self {
            kind: owner.kind.as_str().into(),
            name: owner.name.as_str().into(),
            uid: owner.uid.as_str().into(),
        })
    }
}

/// Returns the creation time in seconds since the Unix epoch, or 0 if the object has none.
pub(crate) fn creation_time(meta: &ObjectMeta) -> i64 {
    meta.creation_timestamp.as_ref().map_or(0, |time| time.0.as_second())
}

/// Returns the value of the annotation `name`.
pub(crate) fn annotation(meta: &ObjectMeta, name: &str) -> Option<Box<str>> {
    meta.annotations.as_ref()?.get(name).map(|value| value.as_str().into())
}

/// Returns a controller ownerReference to the `K` with this name and uid.
pub fn controlled_by<K: Resource<DynamicType = ()>>(owner: &ObjectName, uid: &str) -> OwnerReference {
    OwnerReference {
        api_version: K::api_version(&()).into_owned(),
        kind: K::kind(&()).into_owned(),
        name: owner.name.to_string(),
        uid: uid.to_owned(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}
