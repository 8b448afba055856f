//! A version of a function that is not built in goes to the function runner, or fails.

use std::sync::Mutex;

use krm::{
    CATALOG, FunctionError, FunctionOutput, FunctionRequest, FunctionRunner, Options, Package, render,
};

/// Records the images that it runs, and changes no resource.
#[derive(Default)]
struct Recorder(Mutex<Vec<String>>);

impl FunctionRunner for Recorder {
    fn run(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
        self.0.lock().unwrap().push(request.image.to_owned());
        Ok(FunctionOutput { resource_list: request.resource_list.to_owned(), log: String::new() })
    }
}

/// Renders a package with one function, and returns the error.
fn error(function: &str, runner: Option<&dyn FunctionRunner>) -> Option<String> {
    let pipeline = format!("pipeline:\n  mutators:\n  - {{{function}, configMap: {{namespace: shop}}}}\n");
    let mut package = Package::new();
    package
        .insert(
            "Kptfile",
            format!("apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: shop\n{pipeline}"),
        )
        .unwrap();
    let options = Options {
        name: "shop",
        image_prefix: CATALOG,
        runner,
        attribution: false,
        keep_kptfiles: true,
        observer: &mut |_| {},
    };
    render(package, options).error.map(|error| error.to_string())
}

#[test]
fn only_unknown_versions_go_to_the_function_runner() {
    let digest = format!("image: 'set-namespace:v0.4.1@sha256:{}'", "0".repeat(64));
    for (function, is_built_in) in [
        ("image: set-namespace", true),
        ("image: 'no-op:v1'", true),
        ("image: 'set-namespace:v0.3.0', tag: '~0.4'", true),
        ("image: 'set-namespace:v0.3.0'", false),
        ("image: 'set-namespace:latest', tag: '<0.3.2'", false),
        (&digest, false),
    ] {
        let runner = Recorder::default();
        assert_eq!(error(function, Some(&runner)), None, "{function}");
        assert_eq!(runner.0.lock().unwrap().is_empty(), is_built_in, "{function}");
        assert_eq!(error(function, None).is_none(), is_built_in, "{function}");
    }
}

#[test]
fn the_error_about_an_unknown_version_lists_the_tags_that_work() {
    let expected = "set-labels:v9 failed in package `shop`: version `v9` of `set-labels` is not built in. \
                    Set `--function-runner-address`, or use one of these tags: v0.1.5, v0.2.0 to v0.2.5, latest";
    assert_eq!(error("image: 'set-labels:v9'", None).unwrap(), expected);
}
