//! Invalid and malicious packages cause clear errors without using much time or memory.

use std::fmt::Write as _;

use krm::package::PathError;
use krm::{
    CATALOG, Event, FunctionError, FunctionOutput, FunctionRequest, FunctionRunner, Options, Package,
    Rendering, render,
};

const KPTFILE: &str = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: shop\n";

fn package(files: &[(&str, &str)]) -> Package {
    let mut package = Package::new();
    for (path, content) in files {
        package.insert(path, *content).unwrap();
    }
    package
}

fn run(package: Package, runner: Option<&dyn FunctionRunner>) -> Rendering {
    let observer = &mut |_: Event<'_>| {};
    render(
        package,
        Options {
            name: "shop",
            image_prefix: CATALOG,
            runner,
            attribution: true,
            keep_kptfiles: true,
            observer,
        },
    )
}

/// Renders an invalid package and returns the error.
fn error(files: &[(&str, &str)]) -> String {
    let package = package(files);
    let rendering = run(package.clone(), None);
    let error = rendering.error.expect("it must fail").to_string();
    let mut left = rendering.package;
    let kptfile = package.get("Kptfile").map(<[u8]>::to_vec);
    if let Some(kptfile) = kptfile {
        left.insert("Kptfile", kptfile).unwrap();
    }
    assert_eq!(left, package, "only the Kptfile may change");
    error
}

/// Returns a Kptfile that runs a Starlark program.
fn with_program(program: &str) -> String {
    let program = program.lines().fold(String::new(), |text, line| text + "\n          " + line);
    format!(
        "{KPTFILE}pipeline:\n  mutators:\n    - image: starlark:latest\n      configMap:\n        source: |{program}\n"
    )
}

/// Returns a Kptfile with one function.
fn with_function(name: &str, config: &str) -> String {
    format!("{KPTFILE}pipeline:\n  mutators:\n    - image: {name}:latest\n      {config}\n")
}

/// Returns a ConfigMap with one value.
fn with_value(value: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  x: {value}\n")
}

#[test]
fn values_that_contain_each_other_cannot_grow_without_limit() {
    let full = "the function writes more than 64 MiB";
    let setters: Vec<String> = ('a'..'y')
        .map(|name| format!("{name}: '{}'", format!("${{{}}}", char::from(name as u8 + 1)).repeat(3)))
        .collect();
    let setters = with_function("apply-setters", &format!("configMap: {{{}, y: z}}", setters.join(", ")));
    let found = error(&[("Kptfile", &setters), ("a.yaml", &with_value("b # kpt-set: ${a}"))]);
    assert!(found.contains(full), "{found}");

    let search =
        format!("configMap: {{by-value-regex: '{}', put-value: '${{1}}'}}", ["(\\S+)"; 24].join(" "));
    let groups: Vec<String> = (2..25).map(|group| format!("${{{group}}}").repeat(3)).collect();
    let search = with_function("search-replace", &search);
    let found = error(&[("Kptfile", &search), ("a.yaml", &with_value(&format!("{} end", groups.join(" "))))]);
    assert!(found.contains(full), "{found}");

    let resources = "---\napiVersion: v1\nkind: Service\nmetadata: {name: a}\n".repeat(100);
    for name in ["set-annotations", "set-labels", "set-namespace"] {
        let kptfile = with_function(name, &format!("configMap: {{namespace: {}}}", "a".repeat(1 << 20)));
        let found = error(&[("Kptfile", &kptfile), ("a.yaml", &resources)]);
        assert!(found.contains(full), "{found}");
    }

    let replacements = |path: &str, target: &str| {
        let header =
            "apiVersion: fn.kpt.dev/v1alpha1\nkind: ApplyReplacements\nmetadata:\n  name: r\nreplacements:\n";
        let one = |number| {
            let target = target.replace('#', &i32::to_string(&number));
            format!(
                "- source: {{kind: ConfigMap, fieldPath: {path}}}\n  targets:\n  - select: {{kind: ConfigMap}}\n    {target}\n"
            )
        };
        header.to_owned() + &(0..40).map(one).collect::<String>()
    };
    let kptfile = with_function("apply-replacements", "configPath: r.yaml");
    for (path, target) in [
        ("data", "fieldPaths: [data.k#]\n    options: {create: true}"),
        ("data.x", "fieldPaths: [data.x]\n    options: {delimiter: '-', index: -1}"),
    ] {
        let files =
            [("Kptfile", &*kptfile), ("a.yaml", &with_value("b")), ("r.yaml", &replacements(path, target))];
        let found = error(&files);
        assert!(found.contains(full), "{found}");
    }
}

#[test]
fn errors_do_not_contain_secrets() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: s\nstringData:\n  password: ";
    let replacement = "apiVersion: fn.kpt.dev/v1alpha1\nkind: ApplyReplacements\nmetadata:\n  name: r\nreplacements:\n\
                       - source: {kind: Secret, fieldPath: stringData.password, options: {delimiter: ':', index: 9}}\n  \
                       targets:\n  - select: {kind: Secret}\n";
    let kptfile = with_function("apply-replacements", "configPath: r.yaml");
    for (password, expected) in
        [("hunter2", "options.index 9 is out of bounds for value of a Secret"), ("*hunter2", "needs quotes")]
    {
        let secret = format!("{secret}{password}\n");
        let found = error(&[("Kptfile", &kptfile), ("r.yaml", replacement), ("s.yaml", &secret)]);
        assert!(found.contains(expected) && !found.contains("hunter2"), "{found}");
    }
}

#[test]
fn regular_expressions_with_thousands_of_groups_are_rejected() {
    let groups = "(a)?".repeat(5000);
    let search =
        with_function("search-replace", &format!("configMap: {{by-value-regex: '{groups}', put-value: b}}"));
    let program = with_program(&format!("load('re.star', 're')\nre.match('{groups}', 'a')"));
    for kptfile in [search, program] {
        let found = error(&[("Kptfile", &kptfile), ("a.yaml", &with_value("a"))]);
        assert!(found.contains("error parsing regexp"), "{}", &found[..100]);
    }
}

#[test]
fn a_package_needs_one_valid_kptfile() {
    let service = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n";
    let twice = format!("{KPTFILE}---\n{KPTFILE}");
    let in_resources = KPTFILE.replace("name: shop", "name: second");
    for (files, expected) in [
        (vec![("service.yaml", service)], "there is no Kptfile"),
        (vec![("web/Kptfile", KPTFILE)], "there is no Kptfile"),
        (vec![("Kptfile", &*twice)], "Kptfile: there is more than one document"),
        (vec![("Kptfile", "")], "Kptfile: the file is empty"),
        (vec![("Kptfile", "kind: [")], "Kptfile: line 1: "),
        (vec![("Kptfile", KPTFILE), ("web/Kptfile", "a: b")], "web/Kptfile: "),
    ] {
        let error = error(&files);
        assert!(error.starts_with(expected), "{error}");
    }
    // A Kptfile resource in another file has no special meaning.
    let rendering = run(package(&[("Kptfile", KPTFILE), ("other.yaml", &in_resources)]), None);
    assert_eq!(rendering.error, None);
}

#[test]
fn invalid_yaml_in_one_of_500_files_is_found() {
    let mut files = package(&[("Kptfile", KPTFILE)]);
    for number in 0..500 {
        let rest = if number == 321 { "data:\n  a: b\n c: d\n" } else { "" };
        let text = format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c{number}\n{rest}");
        files.insert(&format!("config/{number}.yaml"), text).unwrap();
    }
    let error = run(files, None).error.unwrap().to_string();
    assert!(error.starts_with("config/321.yaml, line 7: "), "{error}");
}

#[test]
fn a_billion_laughs_attack_is_an_error() {
    let mut bomb =
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: bomb\ndata:\n  a0: &a0 [ha, ha]\n".to_owned();
    for level in 1..40 {
        let alias = format!("*a{}", level - 1);
        writeln!(bomb, "  a{level}: &a{level} [{}]", vec![alias; 9].join(", ")).unwrap();
    }
    // Only functions that need the data resolve aliases, and fail.
    let kptfile = with_program("ctx.resource_list['items'][0]['metadata']['name'] = 'x'");
    let rendering = run(package(&[("Kptfile", &kptfile), ("bomb.yaml", &bomb)]), None);
    let error = rendering.error.unwrap().to_string();
    assert!(error.starts_with("starlark:latest failed in package `shop`: "), "{error}");
    let labels = format!(
        "{KPTFILE}pipeline:\n  mutators:\n    - image: set-labels:latest\n      configMap: {{a: b}}\n"
    );
    let rendering = run(package(&[("Kptfile", &labels), ("bomb.yaml", &bomb)]), None);
    assert!(rendering.package.text("bomb.yaml").unwrap().len() < 2 * bomb.len());
}

#[test]
fn large_packages_are_rendered() {
    let kptfile = format!(
        "{KPTFILE}pipeline:\n  mutators:\n    - image: set-labels:latest\n      configMap: {{a: b}}\n"
    );
    let line = "  some text of a long configuration: and the value that it has\n";
    let text = format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: large\ndata:\n  file: |\n{}", {
        format!("  {line}").repeat((3 << 20) / line.len())
    });
    let items = "- {name: one, value: [1, 2, 3]} # a comment\n".repeat(1 << 16);
    let list = format!("apiVersion: v1\nkind: List\nmetadata:\n  name: long\nvalues:\n{items}");
    assert!(text.len() + list.len() > 5 << 20);
    let rendering = run(package(&[("Kptfile", &kptfile), ("text.yaml", &text), ("list.yaml", &list)]), None);
    assert_eq!(rendering.error, None);
    for (path, before) in [("text.yaml", text), ("list.yaml", list)] {
        let expected = before.replace("metadata:\n", "metadata:\n  labels:\n    a: b\n").len();
        assert_eq!(rendering.package.text(path).unwrap().len(), expected, "{path}");
    }
}

#[test]
fn files_cannot_be_written_outside_of_the_package() {
    let mut package = Package::new();
    assert_eq!(package.insert("../a", ""), Err(PathError::Outside("../a".into())));
    assert_eq!(package.insert("a/../../b", ""), Err(PathError::Outside("a/../../b".into())));
    assert_eq!(package.insert("a\0b", ""), Err(PathError::Nul("a\0b".into())));

    let service = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n";
    for (path, expected) in [
        ("../outside.yaml", "`../outside.yaml` is outside the package"),
        ("a/../../outside.yaml", "is outside the package"),
        ("a\\0b.yaml", "contains a NUL character"),
        ("notes.txt/a.yaml", "notes.txt"),
    ] {
        let kptfile = with_program(&format!(
            "for r in ctx.resource_list['items']:\n  if r['kind'] == 'Service':\n    \
             r['metadata']['annotations']['internal.config.kubernetes.io/path'] = '{path}'"
        ));
        let error = error(&[("Kptfile", &kptfile), ("service.yaml", service), ("notes.txt", "")]);
        assert!(error.contains(expected), "{path}: {error}");
    }
    let config = format!(
        "{KPTFILE}pipeline:\n  mutators:\n    - image: starlark:latest\n      configPath: ../secret.yaml\n"
    );
    let error = error(&[("Kptfile", &config)]);
    assert!(error.contains("pipeline.mutators[0].configPath") && error.contains("outside"), "{error}");
}

#[test]
fn the_index_of_a_resource_must_be_an_integer() {
    let kptfile = with_program(
        "r = ctx.resource_list['items'][0]\nr['metadata']['annotations']['internal.config.kubernetes.io/index'] = 'x'",
    );
    let found = error(&[("Kptfile", &kptfile), ("a.yaml", &with_value("a"))]);
    assert_eq!(found, "Kptfile: the index `x` of a resource is not an integer");
}

#[test]
fn duplicate_keys_get_the_first_value_as_in_kpt() {
    let kptfile = format!(
        "{KPTFILE}pipeline:\n  mutators:\n    - image: set-annotations:latest\n      configMap: {{a: b}}\n"
    );
    let text = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  x: \"1\"\n  x: \"2\"\n";
    let rendering = run(package(&[("Kptfile", &kptfile), ("a.yaml", text)]), None);
    assert_eq!(rendering.error, None);
    let expected = text.replace("\ndata:", "\n  annotations:\n    a: b\ndata:").replace("\"2\"", "\"1\"");
    assert_eq!(rendering.package.text("a.yaml"), Some(&*expected));
}

/// Returns the same result for every call.
struct Always(Result<FunctionOutput, FunctionError>);

impl FunctionRunner for Always {
    fn run(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
        assert_eq!(request.image, "example.com/mine:v1");
        assert!(request.resource_list.contains("kind: ResourceList"), "{}", request.resource_list);
        self.0.clone()
    }
}

#[test]
fn errors_name_a_function_with_invalid_output() {
    let kptfile = format!("{KPTFILE}pipeline:\n  mutators:\n    - image: example.com/mine:v1\n");
    let service = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n";
    let list = |items: &str| {
        let resource_list = format!("apiVersion: config.kubernetes.io/v1\nkind: ResourceList\n{items}");
        FunctionOutput { resource_list, log: "a log\n".into() }
    };
    let result =
        "results:\n- message: no way\n  severity: error\n  resourceRef: {kind: Service, name: web}\n";
    for (answer, expected) in [
        (Ok(FunctionOutput::default()), "it returned no resources"),
        (Ok(list("items: []\n")), "it returned no resources"),
        (Ok(list("items:\n- 1\n")), "a resource must be a mapping"),
        (Ok(list("items:\n- {kind: Service, metadata: {name: a}}\n")), "a resource must have `apiVersion`"),
        (
            Ok(FunctionOutput { resource_list: "[".into(), log: String::new() }),
            "its output is not a ResourceList",
        ),
        (Err(FunctionError::Unknown), "the function runner does not know this image"),
        (Err(FunctionError::Failed { exit_code: 3, output: list("items: []\n") }), "a log"),
        (Err(FunctionError::Failed { exit_code: 3, output: list(result) }), "Service `web`: no way"),
    ] {
        let rendering = run(package(&[("Kptfile", &kptfile), ("a.yaml", service)]), Some(&Always(answer)));
        let error = rendering.error.unwrap().to_string();
        assert!(error.starts_with("example.com/mine:v1 failed in package `shop`: "), "{error}");
        assert!(error.contains(expected), "{error}");
        assert_eq!(rendering.package.text("a.yaml"), Some(service));
        let status = rendering.package.text("Kptfile").unwrap();
        assert!(status.contains(expected), "{status}");
    }
    let unavailable = Always(Err(FunctionError::Unavailable("connection refused".into())));
    let rendering = run(package(&[("Kptfile", &kptfile)]), Some(&unavailable));
    let error = rendering.error.unwrap();
    assert!(matches!(error, krm::RenderError::Unavailable { .. }));
    assert_eq!(error.to_string(), "example.com/mine:v1 is not available: connection refused");
}

#[test]
fn a_package_keeps_its_kptfile() {
    let service = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n";
    let render = |function: &str| {
        let (sub, api) = (KPTFILE.replace("shop", "sub"), service.replace("web", "api"));
        let files = [("Kptfile", function), ("a.yaml", service), ("sub/Kptfile", &sub), ("sub/b.yaml", &api)];
        let rendering = run(package(&files), None);
        let paths = rendering.package.files().map(|(path, _)| path.to_owned()).collect::<Vec<_>>();
        (rendering.error.map(|error| error.to_string()).unwrap_or_default(), paths.join(" "))
    };
    let keep = |condition: &str| {
        with_program(&format!(
            "def path(r):\n  return r['metadata']['annotations']['internal.config.kubernetes.io/path']\n\
             items = ctx.resource_list['items']\n\
             ctx.resource_list['items'] = [r for r in items if {condition}]"
        ))
    };
    let lacks = |path: &str| {
        format!(
            "starlark:latest failed in package `shop`: its result lacks `{path}`, without which there is no package: add \
             `exclude: [{{kind: Kptfile}}]` to the function"
        )
    };
    let all = "Kptfile a.yaml sub/Kptfile sub/b.yaml";
    let is_sub = "r['metadata']['annotations']['internal.config.kubernetes.io/package-path'] == '/sub'";
    for (function, error, paths) in [
        (keep("r['kind'] != 'Kptfile'"), lacks("Kptfile"), all),
        (keep(&format!("r['kind'] != 'Kptfile' or not {is_sub}")), lacks("sub/Kptfile"), all),
        (keep(&format!("not {is_sub}")), String::new(), "Kptfile a.yaml"),
        (keep("r['kind'] != 'Kptfile'") + "      exclude: [{kind: Kptfile}]\n", String::new(), all),
        (with_function("ensure-name-substring", "configMap: {prepend: prod-}"), String::new(), all),
    ] {
        assert_eq!(render(&function), (error, paths.to_owned()), "{function}");
    }
}

#[test]
fn an_unknown_function_with_a_similar_name_is_a_question() {
    struct Unaware;
    impl FunctionRunner for Unaware {
        fn run(&self, _: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
            Err(FunctionError::Unknown)
        }
    }
    for (name, question) in [
        ("set-lables", "; did you mean `set-labels`?"),
        ("example.com/fn/apply-setter", "; did you mean `apply-setters`?"),
        ("kubeconform", ""),
    ] {
        let files = [("Kptfile", &*with_function(name, "configMap: {a: b}"))];
        for (runner, reason) in [
            (None, "the function is not built in, and `--function-runner-address` is not set"),
            (Some(&Unaware as &dyn FunctionRunner), "the function runner does not know this image"),
        ] {
            let error = run(package(&files), runner).error.unwrap().to_string();
            assert!(error.ends_with(&format!("{reason}{question}")), "{error}");
        }
    }
}
