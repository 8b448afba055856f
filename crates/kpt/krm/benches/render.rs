//! Measures the rendering of a package with 500 resources and three functions.
//!
//! With the argument `functions`, it measures each built-in function at two package sizes. With another argument, it
//! renders the package in that folder instead.
#![allow(clippy::print_stdout, reason = "prints the results")]

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use krm::{CATALOG, Options, Package, Rendering, render};
use mimalloc::MiMalloc;
use rustix::time::{ClockId, clock_gettime};

/// The same allocator as in `solar-controller`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const RUNS: usize = 21;

/// The versions that have an implementation of their own.
const OLDER_VERSIONS: [(&str, &str); 5] = [
    ("apply-replacements", "v0.1.1"),
    ("set-image", "v0.1.1"),
    ("set-labels", "v0.1.5"),
    ("set-namespace", "v0.2.0"),
    ("set-namespace", "v0.4.1"),
];

/// The resources of one namespace. `%` stands for its number.
const TEAM: &str = "\
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  namespace: team-%
data:
  host: db-%.example.com # kpt-set: ${host-%}
---
apiVersion: v1
kind: Service
metadata:
  name: web-%
  namespace: team-%
spec:
  externalName: none
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web-%
  namespace: team-%
spec:
  template:
    spec:
      containers:
      - name: web
        image: nginx:1
        args: [serve, team-%]
        envFrom:
        - configMapRef:
            name: settings
";

fn main() {
    let folder = std::env::args().skip(1).find(|argument| !argument.starts_with('-'));
    if folder.as_deref() == Some("functions") {
        return measure_functions();
    }
    let package = folder.map_or_else(generate, |folder| read(Path::new(&folder)));
    let files = package.files().count();
    let mut times = Vec::new();
    let mut memory = None;
    for _ in 0..RUNS {
        let package = package.clone();
        let began = cpu_time();
        let rendering = run(package);
        times.push(cpu_time().saturating_sub(began));
        memory = memory.or_else(most_memory);
        assert!(rendering.error.is_none(), "{:?}", rendering.error);
    }
    let first = times[0];
    times.sort();
    println!("Rendering a package with {files} files, CPU time");
    println!("{:<40}{:.1?}", "the first time", first);
    println!("{:<40}{:.1?}", "median", times[RUNS / 2]);
    println!(
        "{:<40}{}",
        "most memory of the process, first time",
        memory.unwrap_or_else(|| "unknown".into())
    );
}

/// Measures each built-in function. Ten times the resources take 10 to 20 times as long,
/// because they exceed the CPU's caches. Compare with `no-op`.
fn measure_functions() {
    println!("{:<32}{:>12}{:>12}{:>8}", "CPU time for resources", "1,500", "15,000", "ratio");
    let newest = krm::built_in_functions().map(|name| (name, "latest"));
    for (name, tag) in newest.chain(OLDER_VERSIONS) {
        let [small, large] = [1_500, 15_000].map(|resources| {
            let times = (0..3).map(|_| {
                let package = package_for(name, tag, resources);
                let began = cpu_time();
                let rendering = run(package);
                assert!(rendering.error.is_none(), "{:?}", rendering.error);
                cpu_time().saturating_sub(began)
            });
            times.min().unwrap_or_default()
        });
        let (image, ratio) = (format!("{name}:{tag}"), large.div_duration_f64(small));
        println!("{image:<32}{:>9} ms{:>9} ms{ratio:>8.1}", small.as_millis(), large.as_millis());
    }
}

/// Creates a package for one function. Each namespace has three resources, and names repeat in all namespaces.
///
/// A configuration that can list setters, replacements or resources has one entry for each namespace.
fn package_for(function: &str, tag: &str, resources: usize) -> Package {
    let each = |template: &str| -> String {
        (0..resources / 3).map(|number| template.replace('%', &number.to_string())).collect()
    };
    let header =
        |api_version, kind| format!("apiVersion: {api_version}\nkind: {kind}\nmetadata:\n  name: config\n");
    let data = |entries: &str| header("v1", "ConfigMap") + "data:\n" + entries;
    let config = match function {
        "apply-replacements" => {
            let replacement = "\
- source: {kind: ConfigMap, name: settings, namespace: team-%, fieldPath: data.host}
  targets:
  - select: {kind: Service, name: web-%}
    fieldPaths: [spec.externalName]
";
            header("fn.kpt.dev/v1alpha1", "ApplyReplacements") + "replacements:\n" + &each(replacement)
        }
        "apply-setters" => data(&each("  host-%: new-%.example.com\n")),
        "create-setters" => data(&each("  host-%: db-%.example.com\n  args-%: '[serve, team-%]'\n")),
        "ensure-name-substring" => data("  prepend: prod-\n"),
        "search-replace" => data("  by-path: spec.**.image\n  put-value: nginx:2\n"),
        "set-image" => data("  name: nginx\n  newTag: '2'\n"),
        "set-namespace" => data("  namespace: prod\n"),
        "starlark" => data(
            "  source: |\n    for r in ctx.resource_list['items']: r['metadata']['labels'] = {'a': 'b'}\n",
        ),
        "upsert-resource" => {
            let item = "- {apiVersion: v1, kind: Service, metadata: {name: web-%, namespace: team-%}}\n";
            header("v1", "List") + "items:\n" + &each(item)
        }
        _ => data("  tier: web\n"),
    };
    let pipeline =
        format!("pipeline:\n  mutators:\n  - image: {function}:{tag}\n    configPath: config.yaml\n");
    let mut package = Package::new();
    let mut add = |path: &str, text: String| package.insert(path, text).expect("the path is valid");
    add("Kptfile", header("kpt.dev/v1", "Kptfile") + &pipeline);
    add("config.yaml", config);
    for number in 0..resources / 3 {
        add(&format!("team-{number}.yaml"), TEAM.replace('%', &number.to_string()));
    }
    package
}

/// Returns the CPU time of this thread.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("time is not negative")
}

fn run(package: Package) -> Rendering {
    let observer = &mut |_: krm::Event<'_>| {};
    render(
        package,
        Options {
            name: "bench",
            image_prefix: CATALOG,
            runner: None,
            attribution: true,
            keep_kptfiles: false,
            observer,
        },
    )
}

/// Returns the peak memory of this process on Linux.
fn most_memory() -> Option<String> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    Some(status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?.trim().to_owned())
}

fn read(root: &Path) -> Package {
    let mut package = Package::new();
    let mut folders: Vec<PathBuf> = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("the folder can be read") {
            let path = entry.expect("the folder can be read").path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.strip_prefix(root).expect("it is below the root").to_string_lossy();
                package.insert(&name, fs::read(&path).expect("the file can be read")).expect("it is a file");
            }
        }
    }
    package
}

/// Creates a package with 500 resources in 400 files.
fn generate() -> Package {
    let mut package = Package::new();
    let mut add = |path: &str, text: &str| package.insert(path, text).expect("the path is valid");
    add(
        "Kptfile",
        "\
apiVersion: kpt.dev/v1
kind: Kptfile
metadata:
  name: bench
pipeline:
  mutators:
    - image: set-namespace:latest
      configMap:
        namespace: bench
    - image: set-labels:latest
      configMap:
        app.kubernetes.io/part-of: bench
        tier: load
    - image: apply-replacements:latest
      configPath: replacements.yaml
",
    );
    add(
        "replacements.yaml",
        "\
apiVersion: fn.kpt.dev/v1alpha1
kind: ApplyReplacements
metadata:
  name: replacements
replacements:
  - source:
      kind: ConfigMap
      name: app-0
      fieldPath: data.host
    targets:
      - select:
          kind: Deployment
        fieldPaths:
          - spec.template.spec.containers.[name=app].env.[name=HOST].value
",
    );
    for number in 0..100 {
        let mut deployments = String::new();
        for part in ["web", "worker"] {
            let _ = write!(
                deployments,
                "\
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {part}-{number} # in folder {number}
  labels:
    app: {part}-{number}
spec:
  replicas: 2
  selector:
    matchLabels:
      app: {part}-{number}
  template:
    metadata:
      labels:
        app: {part}-{number}
    spec:
      containers:
        - name: app
          image: registry.example.com/{part}:{number}
          ports:
            - containerPort: 8080
          env:
            - name: HOST
              value: none
            - name: LEVEL
              value: \"info\"
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
"
            );
        }
        add(&format!("app-{number}/deployments.yaml"), deployments.trim_start_matches("---\n"));
        add(
            &format!("app-{number}/service.yaml"),
            &format!(
                "\
apiVersion: v1
kind: Service
metadata:
  name: web-{number}
spec:
  selector:
    app: web-{number}
  ports:
    - port: 80
      targetPort: 8080
"
            ),
        );
        add(
            &format!("app-{number}/config.yaml"),
            &format!(
                "\
apiVersion: v1
kind: ConfigMap
metadata:
  name: app-{number}
data:
  host: db-{number}.example.com
  settings: |
    level = info
    number = {number}
"
            ),
        );
        add(
            &format!("app-{number}/policy.yaml"),
            &format!(
                "\
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: web-{number}
spec:
  podSelector:
    matchLabels:
      app: web-{number}
  ingress: []
"
            ),
        );
    }
    package
}
