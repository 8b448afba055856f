//! Names, labels and hashes of objects and workloads.

pub mod fit;
pub mod hash;
pub mod identity;
pub mod labels;
pub mod names;
pub mod object;
pub mod selector;
