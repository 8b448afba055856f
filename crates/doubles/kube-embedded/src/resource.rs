//! The definition of a resource that the server serves: names, versions, schema, columns, selectable fields.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    jsonpath::JsonPath,
    meta::{self, Json},
    schema::Schema,
    status::Subject,
};

/// The table that stores the objects of a resource. Both versions of events share one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TableId(pub u32);

/// The built-in kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Builtin {
    Namespace,
    Secret,
    ConfigMap,
    Event,
    /// Events in the group `events.k8s.io`.
    EventV1,
    Lease,
    Crd,
    /// Always empty. `kubectl cluster-info` and `kubectl get all` list services.
    Service,
    /// `SelfSubjectAccessReview`.
    AccessReview,
    /// `SelfSubjectRulesReview`.
    RulesReview,
    /// `SelfSubjectReview`.
    UserReview,
    /// `TokenReview`.
    TokenReview,
    /// `SubjectAccessReview`.
    OtherAccessReview,
}

impl Builtin {
    /// Whether the kind is a review: the server answers it and stores nothing.
    pub const fn is_review(self) -> bool {
        matches!(
            self,
            Self::AccessReview
                | Self::RulesReview
                | Self::UserReview
                | Self::TokenReview
                | Self::OtherAccessReview
        )
    }
}

/// A printer column.
#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub name: String,
    pub kind: String,
    pub format: String,
    pub description: String,
    pub priority: i64,
    pub cell: Cell,
}

/// How the value of a cell is found.
#[derive(Debug, Clone)]
pub(crate) enum Cell {
    Name,
    Path(JsonPath),
    /// The value at the first of these paths that has one.
    FirstOf(Vec<JsonPath>),
    /// The object reference at this path, as `kind/name`.
    Reference(JsonPath),
    /// The total number of entries in these fields.
    Count(&'static [&'static str]),
}

/// A field that field selectors can use.
#[derive(Debug, Clone)]
pub(crate) struct FieldDef {
    /// The name in selectors.
    pub name: Box<str>,
    /// The path in stored objects.
    pub path: Box<[Box<str>]>,
    /// Whether the store keeps an index of it.
    pub indexed: bool,
}

impl FieldDef {
    pub fn new(name: &str, path: &str, indexed: bool) -> Self {
        Self { name: name.into(), path: path.split('.').map(Into::into).collect(), indexed }
    }

    /// The value that selectors compare; `None` if it is missing or not a scalar.
    pub fn value_of(&self, object: &Json) -> Option<Box<str>> {
        match meta::lookup(object, &self.path)? {
            Value::String(text) => Some(text.as_str().into()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
            other => Some(other.to_string().into()),
        }
    }
}

/// One version of a resource.
#[derive(Debug, Clone)]
pub(crate) struct Version {
    pub name: Arc<str>,
    pub served: bool,
    pub schema: Arc<Schema>,
    /// The schema as the CRD contains it, for OpenAPI.
    pub open_api: Arc<Value>,
    pub has_status: bool,
    pub columns: Arc<[Column]>,
    /// Indexes into [`Resource::fields`].
    pub selectable: Arc<[usize]>,
}

/// A resource that the server serves.
#[derive(Debug, Clone)]
pub(crate) struct Resource {
    pub table: TableId,
    pub group: Arc<str>,
    pub plural: Arc<str>,
    pub singular: Arc<str>,
    pub kind: Arc<str>,
    pub list_kind: Arc<str>,
    pub short_names: Vec<String>,
    pub categories: Vec<String>,
    pub namespaced: bool,
    pub versions: Vec<Version>,
    pub storage: usize,
    pub fields: Arc<[FieldDef]>,
    pub builtin: Option<Builtin>,
}

impl Resource {
    pub fn subject(&self) -> Subject<'_> {
        Subject { group: &self.group, plural: &self.plural, kind: &self.kind }
    }

    pub fn version_index(&self, name: &str) -> Option<usize> {
        self.versions.iter().position(|v| v.served && *v.name == *name)
    }

    /// `group/version`, or the version alone in the core group.
    pub fn api_version(&self, version: usize) -> String {
        let name = self.versions.get(version).map_or("", |v| &v.name);
        if self.group.is_empty() { name.to_owned() } else { format!("{}/{name}", self.group) }
    }

    /// The supported operations, as RBAC verbs.
    pub fn verbs(&self) -> &'static [&'static str] {
        const ALL: &[&str] =
            &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];
        const NO_COLLECTION: &[&str] = &["create", "delete", "get", "list", "patch", "update", "watch"];
        match self.builtin {
            Some(Builtin::Namespace) => NO_COLLECTION,
            Some(Builtin::Service) => &["get", "list", "watch"],
            Some(review) if review.is_review() => &["create"],
            _ => ALL,
        }
    }

    /// Whether `metadata.generation` counts the changes of the objects' content.
    pub fn has_generation(&self) -> bool {
        matches!(self.builtin, None | Some(Builtin::Crd))
    }

    /// Whether stored objects can be sent unchanged in this version.
    pub fn stored_as(&self, version: usize) -> bool {
        version == self.storage && self.builtin != Some(Builtin::EventV1)
    }

    /// Whether a PUT creates a missing object.
    pub fn is_created_by_update(&self) -> bool {
        matches!(self.builtin, Some(Builtin::Lease | Builtin::Event | Builtin::EventV1))
    }

    /// Whether a PUT may omit the resource version.
    pub fn allows_unconditional_update(&self) -> bool {
        !matches!(self.builtin, None | Some(Builtin::Lease | Builtin::Crd))
    }

    /// The path of the collection, such as `/apis/apps/v1/namespaces/{namespace}/deployments`.
    pub fn collection_path(&self, version: &str) -> String {
        let group = if self.group.is_empty() { "/api".to_owned() } else { format!("/apis/{}", self.group) };
        let scope = if self.namespaced { "/namespaces/{namespace}" } else { "" };
        format!("{group}/{version}{scope}/{}", self.plural)
    }
}

/// A column without format and description.
pub(crate) fn column(name: &str, kind: &str, priority: i64, cell: Cell) -> Column {
    Column {
        name: name.to_owned(),
        kind: kind.to_owned(),
        format: String::new(),
        description: String::new(),
        priority,
        cell,
    }
}

/// The name column that most tables start with.
pub(crate) fn name_column() -> Column {
    let mut name = column("Name", "string", 0, Cell::Name);
    "name".clone_into(&mut name.format);
    name
}

/// The age column that most tables end with.
pub(crate) fn age_column() -> Column {
    path_column("Age", "date", 0, ".metadata.creationTimestamp")
}

/// A column with the value at a path.
pub(crate) fn path_column(name: &str, kind: &str, priority: i64, path: &str) -> Column {
    // An invalid path gives an empty column, which the tests of the tables find.
    column(name, kind, priority, Cell::Path(JsonPath::parse(path).unwrap_or_default()))
}

/// A column with an object reference, as `kind/name`.
pub(crate) fn reference_column(name: &str, priority: i64, path: &str) -> Column {
    column(name, "string", priority, Cell::Reference(JsonPath::parse(path).unwrap_or_default()))
}

/// A column with the value at the first of several paths that has one.
pub(crate) fn first_of_column(name: &str, kind: &str, priority: i64, paths: &[&str]) -> Column {
    let paths = paths.iter().map(|path| JsonPath::parse(path).unwrap_or_default());
    column(name, kind, priority, Cell::FirstOf(paths.collect()))
}

/// The table of namespaces.
pub(crate) const NAMESPACES: TableId = TableId(0);
/// The table of CRDs.
pub(crate) const CRDS: TableId = TableId(1);
/// The first table that a CRD may get.
pub(crate) const FIRST_CUSTOM: u32 = 100;
