//! The test bed itself, and the scripts in `tests/tools`.

#[cfg(feature = "all-tests")]
mod system {
    mod cluster;
    mod pods;
    mod signals;
    mod skipped;
    mod tools;
}
