//! Fetching folders. The tests need git, because it is their server.

#[cfg(feature = "all-tests")]
mod system;
