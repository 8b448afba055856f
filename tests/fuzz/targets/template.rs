//! Renders arbitrary bytes as a values template, within little memory.
#![no_main]

use std::sync::LazyLock;

use allowance::Allowance;
use component_model::{Descriptor, template};
use libfuzzer_sys::fuzz_target;

static DESCRIPTOR: LazyLock<Descriptor> = LazyLock::new(|| {
    Descriptor::of_layer(
        include_bytes!("../../../crates/lib/component-model/tests/data/v2.yaml"),
        "r.example",
    )
    .unwrap()
});

fuzz_target!(|bytes: &[u8]| {
    let _ = template::render_within(bytes, &DESCRIPTOR, ("r.example", "a"), &Allowance::new(16 << 20, ""));
});
