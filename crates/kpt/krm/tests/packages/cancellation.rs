//! A rendering ends early if it is no longer wanted, or lacks memory.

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

#[test]
fn a_rendering_ends_before_it_uses_more_memory_than_it_is_allowed() {
    let starlark =
        |source: &str| format!("{{image: 'starlark:v0.5.0', configMap: {{source: \"{source}\"}}}}");
    let replace = format!(
        "{{image: 'search-replace:v0.2.0', configMap: {{by-value: x, put-value: {}}}}}",
        "y".repeat(9_000)
    );
    for (mutator, data, fits) in [
        (starlark("pass"), String::new(), true),
        (starlark("a = ['x' * 100000 for i in range(99)]"), String::new(), false),
        (starlark("while True: pass"), String::new(), false),
        (starlark("ctx.resource_list['items'][0]['a'] = [{'a': 0}] * 9000"), String::new(), false),
        (starlark("pass"), format!("a: [{}]", "0,".repeat(9_000)), false),
        (starlark("pass"), format!("a: &a {}\nb: [{}]", "x".repeat(9_000), "*a,".repeat(200)), false),
        (replace, format!("a: [{}]", "x,".repeat(200)), false),
    ] {
        let mut package = Package::new();
        let head = |kind: &str| format!("apiVersion: kpt.dev/v1\nkind: {kind}\nmetadata: {{name: a}}\n");
        package
            .insert("Kptfile", format!("{}pipeline: {{mutators: [{mutator}]}}\n", head("Kptfile")))
            .unwrap();
        package.insert("a.yaml", head("Data") + &data).unwrap();
        let observer = &mut |_: Event<'_>| {};
        let options = Options {
            name: "a",
            image_prefix: CATALOG,
            runner: None,
            attribution: false,
            keep_kptfiles: true,
            observer,
        };
        let allowance = allowance::Allowance::new(2 << 20, "shrink it");
        let error =
            krm::render_within(package, options, &|| false, &allowance).error.map(|it| it.to_string());
        assert_eq!(allowance.wanted().is_none(), fits, "{mutator:.80}: {error:?}");
        assert_eq!(
            error.as_ref().map(|it| it.contains("more than 2 MiB of memory: shrink it")),
            (!fits).then_some(true),
            "{error:?}"
        );
    }
}
