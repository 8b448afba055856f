//! The addresses and the content of charts.

pub mod content;
pub mod coordinates;
pub mod layout;
pub mod oci_name;
pub mod payload;
pub mod settings;
pub mod values;
