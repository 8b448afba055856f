//! What objects may do to each other: references, protection and shares of a fleet.

pub mod grant;
pub mod protection;
pub mod share;
