//! `solar-controller run`: start, shutdown, flags, and its documentation.

mod causes;
mod chart;
mod debug;
mod default_ports;
mod deploy;
mod docs_pages;
mod election;
mod event_flush;
mod failure_log;
mod invalid_flags;
mod monitoring;
mod namespaces;
mod proxy;
mod release;
mod secrets;
#[cfg(feature = "otlp")]
mod traces;

use solar_controller::cli::manual::reference;

#[test]
fn the_generated_reference_pages_are_up_to_date() {
    let docs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    for (name, page) in reference::pages() {
        let written = std::fs::read_to_string(docs.join(name)).unwrap_or_default();
        assert_eq!(written, page, "docs/{name} is out of date: run `make docs`");
    }
}
