//! Structural schemas of CRDs and built-in kinds: parsing, pruning, defaulting, validation and CEL rules.

mod cel;
mod defaults;
mod evaluate;
mod node;
mod parse;
mod prune;
mod structure;
mod validate;

pub(crate) use self::node::{Additional, ListType, Schema, Type};
