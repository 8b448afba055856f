//! Reads arbitrary bytes as each part of an OCM component version.
#![no_main]

use component_model::{ChartMetadata, Descriptor, PackagedChart, locate, template};
use libfuzzer_sys::fuzz_target;

const KNOWN: &[u8] = include_bytes!("../../../crates/component-model/tests/data/v2.yaml");

fuzz_target!(|bytes: &[u8]| {
    let _ = (locate::next(bytes), locate::layer(bytes), locate::chart_config(bytes));
    let _ = (ChartMetadata::parse(bytes), PackagedChart::of_blob(bytes));
    if let Ok(descriptor) = Descriptor::of_layer(bytes, "r.example") {
        let _ = descriptor.chart().map(|chart| descriptor.values_template(chart));
        let _ = template::render(b"{{ toJson . }}", &descriptor, "r.example", "a");
    } else if bytes.windows(2).any(|it| it == b"{{") {
        let _ = template::render(bytes, &Descriptor::of_layer(KNOWN, "r.example").unwrap(), "r.example", "a");
    }
});
