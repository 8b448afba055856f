//! Keys of the actors that a change can wake.

use std::fmt;

use crate::naming::object::ObjectName;

/// The kind of an actor. There may be several kinds for one kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ActorKind(pub &'static str);

/// The key of one actor: its kind and its object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ActorKey {
    /// The actor's kind.
    pub kind: ActorKind,
    /// The actor's object.
    pub object: ObjectName,
}

impl ActorKey {
    /// Returns the key of the `kind` actor for `object`.
    pub fn new(kind: ActorKind, object: ObjectName) -> Self {
        Self { kind, object }
    }
}

impl fmt::Display for ActorKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.0, self.object)
    }
}
