//! Types that several kinds use.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A JSON object with any keys. It is stored as the user wrote it.
pub type JsonObject = Map<String, Value>;

/// Refers to an object. The default namespace is that of the referring object.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct ObjectReference {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace of the object. Defaults to that of the referring object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub namespace: Option<String>,
}

impl ObjectReference {
    /// Returns whether it names nothing, as in a field that is not set.
    pub fn is_empty(&self) -> bool {
        self.name.is_empty()
    }

    /// Returns the namespace of the referenced object. `own` is that of the referring object.
    pub fn namespace_or<'a>(&'a self, own: &'a str) -> &'a str {
        match self.namespace.as_deref() {
            None | Some("") => own,
            Some(namespace) => namespace,
        }
    }
}

/// Refers to an object in the same namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, KubeSchema)]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct LocalReference {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

impl LocalReference {
    /// Returns whether it names nothing, as in a field that is not set.
    pub fn is_empty(&self) -> bool {
        self.name.is_empty()
    }
}

/// What the object waits for or fails because of, for programs. The conditions say it for people.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct StatusCause {
    /// `Object`, `Secret`, `Host`, `Quota`, `NoRegistryBinding` or `NoRepository`. Later versions may add types.
    #[serde(rename = "type")]
    pub type_: String,
    /// Kind of the object that the cause is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Namespace of that object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Name of that object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The registry host that the cause is about, or the address of a repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}
