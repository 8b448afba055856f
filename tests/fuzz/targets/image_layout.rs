//! Reads arbitrary bytes as a file for `import`, as its index and as a manifest.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| oci_registry::image_layout::read_arbitrary(bytes));
