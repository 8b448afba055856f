//! The tests of the whole controller. The modules `simulated` and `system` are the slower tiers of CONTRIBUTING.md.

#![cfg_attr(not(feature = "all-tests"), allow(dead_code, unused_imports, reason = "the tiers share helpers"))]

mod quick;
mod supervision;

#[cfg(feature = "all-tests")]
#[path = ""]
mod simulated {
    mod availability;
    pub mod stories;
}

#[cfg(feature = "all-tests")]
#[path = ""]
mod system {
    pub mod cli;
    pub mod consumers;
    pub mod run;
    pub mod servers;
}

#[cfg(feature = "all-tests")]
use {
    simulated::stories,
    system::{cli, consumers, run, servers},
};

/// A story in virtual time spends most of its time on allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
