//! Reads arbitrary bytes as each part of an OCM component version.
#![no_main]

use component_model::{ChartMetadata, Descriptor, PackagedChart, locate, template};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let _ = (
        locate::next(bytes),
        locate::layer(bytes),
        locate::chart_config(bytes),
        locate::charts_in_index(bytes),
    );
    let _ = (ChartMetadata::parse(bytes), PackagedChart::of_blob(bytes));
    if let Ok(descriptor) = Descriptor::of_layer(bytes, "r.example") {
        let _ = descriptor.chart().map(|chart| descriptor.check_templates(chart));
        let _ = template::render(b"{{ toJson . }}", &descriptor, "r.example", "a");
    }
});
