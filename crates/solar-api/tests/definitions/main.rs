//! The CustomResourceDefinitions on an API server.

mod bounds;
mod changes;
mod fields;
mod files;
mod forms;
mod full;
mod rules;
mod shape;
mod support;
