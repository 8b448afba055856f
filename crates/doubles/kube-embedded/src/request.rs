//! Requests, as faults and the request log see them.

use std::sync::Arc;

/// The operation of a request, as an RBAC verb.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verb {
    /// Reads an object, or a path outside the resources (discovery, health).
    Get,
    /// Reads several objects.
    List,
    /// Streams changes.
    Watch,
    /// Creates an object.
    Create,
    /// Replaces an object (PUT).
    Update,
    /// Changes parts of an object.
    Patch,
    /// Deletes an object.
    Delete,
    /// Deletes all selected objects.
    DeleteCollection,
}

impl Verb {
    /// The RBAC name, such as `deletecollection`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
        }
    }

    /// Whether the operation changes objects.
    pub const fn is_write(self) -> bool {
        !matches!(self, Self::Get | Self::List | Self::Watch)
    }
}

impl std::fmt::Display for Verb {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The path and parameters of a request.
///
/// A field is empty if the request has no such part: a list has no name, a cluster-scoped request no namespace. A path
/// outside the resources, such as `/version`, sets only `path`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestInfo {
    /// Running number on this server, from 1.
    pub number: u64,
    /// The name of the client, as given to [`Server::client_for`](crate::Server::client_for).
    pub actor: Arc<str>,
    /// The operation.
    pub verb: Verb,
    /// API group; empty for the core group.
    pub group: Arc<str>,
    /// Version of the group.
    pub version: Arc<str>,
    /// Plural name, such as `secrets`.
    pub resource: Arc<str>,
    /// Kind, such as `Secret`; empty if the server does not serve the resource.
    pub kind: Arc<str>,
    /// Subresource, such as `status`.
    pub subresource: Arc<str>,
    /// Namespace.
    pub namespace: Arc<str>,
    /// Name of the object, from the path, the JSON body of a create, or `metadata.name` in a field selector.
    pub name: Arc<str>,
    /// The field selector of a list or watch, unparsed.
    pub field_selector: Arc<str>,
    /// The path without the query.
    pub path: Arc<str>,
}
