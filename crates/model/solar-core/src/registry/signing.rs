//! The Secret with which the bootstrap charts of a Registry are signed.
//!
//! Secrets are not watched. The Registry's actor reads this one regularly, and writes its version to the status. A
//! RenderTask signs again if it has signed at another version.

use std::time::Duration;

use crate::naming::object::ObjectName;

/// How often the Secret is read.
pub const SIGNING_SECRET_INTERVAL: Duration = Duration::from_secs(20);

/// The signing Secret of a Registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningSecret {
    /// Its name, in the Registry's namespace.
    pub name: ObjectName,
    /// A text that changes with the Secret and with its name. It says nothing about the content.
    pub version: String,
}
