//! The operations on resources: get, list, create, update, patch, delete.

pub(crate) mod admit;
pub(crate) mod apply;
mod builtin;
pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod filter;
pub(crate) mod read;
pub(crate) mod update;

use std::sync::Arc;

use serde_json::Value;

use crate::{
    meta::Json,
    request::RequestInfo,
    resource::{Resource, Version},
    status::ApiError,
    store::object::Object,
};

/// The resource, version and object that a request addresses.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub resource: Arc<Resource>,
    pub version: usize,
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    pub status: bool,
    pub info: Arc<RequestInfo>,
}

impl Target {
    pub fn version(&self) -> Option<&Version> {
        self.resource.versions.get(self.version)
    }

    pub fn has_status(&self) -> bool {
        self.version().is_some_and(|v| v.has_status)
    }
}

/// The handling of unknown and duplicate fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum FieldValidation {
    Ignore,
    #[default]
    Warn,
    Strict,
}

/// How a write gets into `managedFields`.
#[derive(Debug, Clone)]
pub(crate) enum Writer {
    /// The manager with this name takes over the fields that it changes.
    Updater(String),
    /// A server-side apply, whose merge has already set the entries.
    Applier,
}

impl Default for Writer {
    fn default() -> Self {
        Self::Updater(String::new())
    }
}

/// Options of all write requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct WriteOptions {
    pub dry_run: bool,
    pub writer: Writer,
    pub fields: FieldValidation,
    /// Whether the object is the result of a patch, whose errors have other texts.
    pub patch: bool,
    /// Warnings about duplicate fields in the body.
    pub duplicates: Vec<String>,
}

/// Why a request failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The client gets this error.
    Api(Box<ApiError>),
    /// The actor is fenced: its connection breaks.
    Fenced,
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::Api(Box::new(error))
    }
}

/// The result of an operation.
#[derive(Debug)]
pub(crate) enum OperationResult {
    One {
        code: u16,
        object: Arc<Object>,
        warnings: Vec<String>,
    },
    Many {
        objects: Vec<Arc<Object>>,
        revision: u64,
        continues: Option<String>,
        remaining: Option<usize>,
    },
    /// JSON that is not a stored object, with the HTTP code.
    Value(u16, Value),
}

impl OperationResult {
    pub fn one(code: u16, object: Arc<Object>, warnings: Vec<String>) -> Self {
        Self::One { code, object, warnings }
    }
}

/// An object from a request, and warnings about its unknown fields.
#[derive(Clone)]
pub(crate) struct Received {
    pub object: Json,
    pub warnings: Vec<String>,
}
