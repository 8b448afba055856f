//! The CustomResourceDefinitions on an API server.

#![recursion_limit = "256"]
#![cfg_attr(not(feature = "all-tests"), allow(dead_code, reason = "the tiers share helpers"))]

mod bounds;
mod changes;
mod fields;
mod files;
mod forms;
mod full;
mod rules;
mod shape;
mod support;
