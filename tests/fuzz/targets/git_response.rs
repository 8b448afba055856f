//! Reads arbitrary bytes as the responses of a git server.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| git_folder::fuzzing::read_response(bytes));
