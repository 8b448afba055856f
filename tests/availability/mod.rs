//! Availability checks of ComponentVersions: over real HTTP, and in virtual time.

mod checks;
mod http;
