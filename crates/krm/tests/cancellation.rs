//! A rendering that is no longer wanted ends early and changes nothing.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use krm::{CATALOG, Event, Options, Package, Rendering, render_until};

/// Renders a package with these mutators, and checks that the rendering is cancelled.
fn cancelled(
    mutators: &str,
    observer: &mut dyn FnMut(Event<'_>),
    is_cancelled: &(dyn Fn() -> bool + Sync),
) -> Rendering {
    let mut package = Package::new();
    let metadata = "metadata: {name: shop, annotations: {kpt.dev/save-on-render-failure: 'true'}}";
    let kptfile =
        format!("apiVersion: kpt.dev/v1\nkind: Kptfile\n{metadata}\npipeline:\n  mutators: {mutators}\n");
    package.insert("Kptfile", kptfile).unwrap();
    let options = Options {
        name: "shop",
        image_prefix: CATALOG,
        runner: None,
        attribution: false,
        keep_kptfiles: true,
        observer,
    };
    let rendering = render_until(package.clone(), options, is_cancelled);
    assert_eq!(rendering.error.as_ref().unwrap().to_string(), "the rendering was cancelled");
    assert_eq!((&rendering.package, rendering.saved), (&package, false));
    rendering
}

#[test]
fn no_function_starts_after_a_cancellation() {
    let has_finished = AtomicBool::new(false);
    let rendering = cancelled(
        "[{image: set-labels, configMap: {a: b}}, {image: no-op}]",
        &mut |event| has_finished.store(matches!(event, Event::Finished { .. }), Relaxed),
        &|| has_finished.load(Relaxed),
    );
    assert_eq!(rendering.steps.len(), 1);
}

#[test]
fn a_cancellation_interrupts_a_starlark_program() {
    let checks = AtomicUsize::new(0);
    let mutators = "[{image: starlark, configMap: {source: 'while True: pass'}}]";
    let rendering = cancelled(mutators, &mut |_| {}, &|| checks.fetch_add(1, Relaxed) >= 10);
    assert_eq!(rendering.steps[0].results[0].message, "the rendering was cancelled");
}
