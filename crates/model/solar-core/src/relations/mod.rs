//! What objects may do to each other: references, protection, rivalry and shares of a fleet.

pub mod grant;
pub mod protection;
pub mod resolver;
pub mod share;
