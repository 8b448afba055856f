//! `solar-controller dev`: the controller with an API server and a registry of its own, in one process.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::{Args, Command, FromArgMatches as _};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::ResourceExt as _;
use kube_embedded::Server;
use oci_embedded::{Access, Behaviour, RegistryStore};
use solar_core::component_version::COMPONENT_VERSION;
use solar_core::naming::object::ObjectName;
use solar_terminal::{duration, say};
use tokio::net::TcpListener;
use tokio::time::Instant;

use super::backdating::Backdating;
use super::examples::{self, Example, REGISTRY_PASSWORD, REGISTRY_USER};
use super::folder::Folder;
use super::{clusters, progress};
use crate::actors::root::{self, Running};
use crate::actors::shared::app::{App, Ports};
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Api, bounded};
use crate::adapters::rng;
use crate::cli::controller::election::ElectionArgs;
use crate::cli::controller::flags::ControllerArgs;
use crate::cli::inspect::ui;
use crate::http::address::{ListenAddress, listen};
use crate::http::endpoints::{Endpoints, Serving};
use crate::runtime::signals::Signals;
use crate::runtime::{Failure, threads};
use object_actors::{Died, Spawner, TaskHandle};
use solar_explain::escape::word;
use solar_terminal::program::program_name;

/// Flags of `dev`.
#[derive(Clone, Debug, Args)]
pub struct DevArgs {
    /// Address of the Kubernetes API; port 0 picks a free one
    #[arg(long, default_value = "127.0.0.1:7443", value_name = "HOST:PORT")]
    pub api_address: ListenAddress,
    /// Address of the OCI registry; port 0 picks a free one
    #[arg(long, default_value = "127.0.0.1:5000", value_name = "HOST:PORT")]
    pub registry_address: ListenAddress,
    /// Loopback address of the web page that shows the fleet; port 0 picks a free one
    #[arg(long, default_value = "127.0.0.1:0", value_parser = ui::loopback, value_name = "HOST:PORT")]
    pub ui_address: ListenAddress,
    /// Folder for objects, charts and the kubeconfig, which the next run uses again. By default only the kubeconfig is
    /// written, to a temporary folder
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Do not apply the example objects. They are also skipped if --data-dir is not empty
    #[arg(long)]
    pub no_examples: bool,
    /// Exit when all example Targets are ready (exit code 0) or after the timeout (exit code 1)
    #[arg(long)]
    pub exit_when_ready: bool,
    /// Time limit for the examples to become ready
    #[arg(long, default_value = "2m", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// Accepted for compatibility with `run`. They have no effect, because `dev` is a single process.
    #[command(flatten)]
    pub election: Option<ElectionArgs>,
    /// The flags that `run` and `dev` share.
    #[command(flatten)]
    pub controller: ControllerArgs,
    /// Print nothing while starting.
    #[arg(skip)]
    quiet: bool,
}

impl DevArgs {
    /// Free ports, no output, and the defaults for everything else.
    fn free_ports() -> Result<Self, clap::Error> {
        let flags = [
            "--api-address=127.0.0.1:0",
            "--registry-address=127.0.0.1:0",
            "--debug-bind-address=off",
            "--metrics-bind-address=off",
            "--timeout=1m",
        ];
        let command = Self::augment_args(Command::new("dev").no_binary_name(true));
        let args = Self::from_arg_matches(&command.try_get_matches_from(flags)?)?;
        Ok(Self { controller: args.controller.with_dev_defaults(), quiet: true, ..args })
    }

    fn say(&self, say: impl FnOnce()) {
        if !self.quiet {
            say();
        }
    }
}

/// Runs `dev` until it stops.
pub fn run(args: DevArgs) -> Result<(), Failure> {
    let ControllerArgs { log_format, actor_threads, .. } = args.controller;
    let levels = "solar_controller=warn,error";
    threads::run_controller(levels, log_format, actor_threads, |arbiters| dev(args, arbiters))
}

async fn dev(args: DevArgs, arbiters: Vec<actix_rt::ArbiterHandle>) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let began = Instant::now();
    let mut stack = Stack::bring_up(&args, arbiters, &mut Marks::new()).await?;
    let ended = attend(&args, &mut stack, &mut signals, began).await;
    let _impatience = Spawner::default().spawn("second signal", signals.exit_at_next());
    stack.running.shut_down().await;
    ended
}

/// When each part of the startup was complete.
type Marks = Vec<(&'static str, Instant)>;

/// Starts everything on free ports, waits until all example Targets are ready, and shuts down. Returns the duration of each
/// part. For `make bench`.
///
/// # Errors
/// Names the part that did not start, or the Targets that were not ready within a minute.
pub fn measure_start() -> Result<Vec<(&'static str, Duration)>, Failure> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let args = DevArgs::free_ports()?;
    threads::run(0, |arbiters| async move {
        let mut marks = vec![("start", Instant::now())];
        let stack = Stack::bring_up(&args, arbiters, &mut marks).await?;
        let Stack { running, expected, .. } = &stack;
        let late = |_| not_ready(args.timeout, running, expected);
        let first =
            progress::until(&running.app, expected, |stages| stages.values().all(|stage| stage.reconciled));
        tokio::time::timeout(args.timeout, first).await.map_err(late)?;
        marks.push(("first reconcile of every Target", Instant::now()));
        let ready =
            progress::until(&running.app, expected, |stages| stages.values().all(|stage| stage.ready));
        tokio::time::timeout(args.timeout, ready).await.map_err(late)?;
        marks.push(("renders and pushes", Instant::now()));
        running.shut_down().await;
        Ok(marks.windows(2).map(|marks| (marks[1].0, marks[1].1 - marks[0].1)).collect())
    })?
}

/// Everything that `dev` runs.
struct Stack {
    running: Running,
    expected: Vec<ObjectName>,
    /// ComponentVersions that get the condition `Available`.
    versions: Vec<ObjectName>,
    kubeconfig: PathBuf,
    /// Where the web page with the fleet is.
    ui_address: SocketAddr,
    /// Where the debug pages are, unless they are off.
    debug_url: Option<String>,
    server: Server,
    store: RegistryStore,
    // Both stop when this is dropped.
    servers: [TaskHandle<std::io::Result<()>>; 2],
    _serving: Serving,
    _clusters: TaskHandle<()>,
    _ui: TaskHandle<()>,
    _folder: Folder,
}

impl Stack {
    async fn bring_up(
        args: &DevArgs,
        arbiters: Vec<actix_rt::ArbiterHandle>,
        marks: &mut Marks,
    ) -> Result<Self, Failure> {
        let api_listener = listen("--api-address", &args.api_address).await?;
        let registry_listener = listen("--registry-address", &args.registry_address).await?;
        let ui_listener = listen("--ui-address", &args.ui_address).await?;
        let ui_address = ui_listener.local_addr()?;
        let endpoints = Endpoints::open(args.controller.endpoints(), args).await?;
        let registry_address = registry_listener.local_addr()?.to_string();
        let api_url = format!("http://{}", api_listener.local_addr()?);
        let folder = Folder::open(args.data_dir.as_deref(), !args.no_examples)?;
        let spawner = Spawner::default();
        let access = Access::basic(REGISTRY_USER, REGISTRY_PASSWORD);
        let store = folder.registry(Behaviour::default(), access)?;
        let clock = Arc::new(Backdating::default());
        let server = folder.api(Server::builder().clock(clock.clone()).seed(rand_seed(&api_url)))?;
        marks.push(("API and registry", Instant::now()));
        // The server must not answer requests before it knows these kinds.
        let (defined, ports, objects) = std::thread::scope(|scope| {
            let defining = scope.spawn(|| define_kinds(&server, solar_api::crds()));
            let packages = define_kinds(&server, solar_api::package_crds());
            let ports = ports(args, &server, spawner.clone());
            let objects = examples::of_dev(&registry_address);
            let defined = defining.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            (defined.and(packages), ports, objects)
        });
        defined?;
        marks.push(("definitions", Instant::now()));
        let servers = serve(&spawner, &server, api_listener, &store, registry_listener);
        let kubeconfig = folder.write("kubeconfig", &server.kubeconfig(&api_url))?;
        let login = serde_json::json!({ "username": REGISTRY_USER, "password": REGISTRY_PASSWORD });
        let logins = serde_json::json!({ "auths": { &registry_address: login } });
        folder.write("registry-login.json", &logins.to_string())?;
        let [_, metrics, webhooks, debug_pages] = endpoints.addresses();
        let scheme = if args.controller.is_debug_remote() { "https" } else { "http" };
        let debug_url = (debug_pages != "off").then(|| format!("{scheme}://{debug_pages}"));
        args.say(|| {
            say(&format!("Data folder: {}", folder.path().display()));
            say(&format!("Kubernetes API on {api_url}, OCI registry on http://{registry_address}"));
            if webhooks != "off" {
                say(&format!("Webhooks of registries on http://{webhooks}/webhook/NAMESPACE/PATH"));
            }
            if let Some(url) = &debug_url {
                say(&format!("Debug pages on {url}/debug"));
            }
            if metrics != "off" {
                let scheme = if args.controller.metrics_secure { "https" } else { "http" };
                say(&format!("Metrics on {scheme}://{metrics}/metrics"));
            }
        });
        let running = root::start(args.controller.options(), ports?, arbiters, "dev");
        let serving = endpoints.serve(&spawner, &running, crate::debug::serve_port);
        let clusters =
            clusters::simulate(server.client_for("clusters", "default"), store.clone(), running.app.clock);
        let clusters = spawner.spawn("simulated clusters", clusters);
        let page = solar_page::serve(
            ui_listener,
            server.client_for("ui", "default"),
            api_url,
            None,
            solar_page::Audience::Operator,
            crate::manual::html::read,
            || Clock::machine().wall(),
        );
        marks.push(("controller", Instant::now()));
        let (expected, versions) = if args.no_examples {
            (Vec::new(), Vec::new())
        } else {
            if folder.wants_examples() {
                let pushed = examples::push_descriptor(&store.client("examples"), &registry_address).await;
                pushed.map_err(|error| format!("cannot push the example descriptor: {error}"))?;
                let endpoint = examples::endpoint(&registry_address);
                let pushed = super::component::push_example(&store.client("examples"), &endpoint).await;
                pushed.map_err(|error| format!("cannot push the example component: {error}"))?;
                let pushed = examples::push_chart(&store.client("examples"), &registry_address).await;
                pushed.map_err(|error| format!("cannot push the example chart: {error}"))?;
            }
            apply_examples(args, &folder, &server, &clock, &running.app, objects?, &registry_address).await?
        };
        marks.push(("examples", Instant::now()));
        let (app, targets) = (running.app.clone(), expected.clone());
        let ui = spawner.spawn("ui", async move {
            // The page reads every object and CRD again, which would delay the examples. Its first requests wait meanwhile.
            let ready = progress::until(&app, &targets, |stages| stages.values().all(|stage| stage.ready));
            let _ = tokio::time::timeout(Duration::from_secs(1), ready).await;
            page.await;
        });
        Ok(Self {
            versions: if running.app.options.runs(COMPONENT_VERSION) { versions } else { Vec::new() },
            running,
            expected,
            kubeconfig,
            ui_address,
            debug_url,
            server,
            store,
            servers,
            _serving: serving,
            _clusters: clusters,
            _ui: ui,
            _folder: folder,
        })
    }
}

/// Applies the examples if the folder was empty. Returns the Targets and ComponentVersions among them that exist.
async fn apply_examples(
    args: &DevArgs,
    folder: &Folder,
    server: &Server,
    clock: &Backdating,
    app: &App,
    objects: Vec<Example>,
    registry: &str,
) -> Result<(Vec<ObjectName>, Vec<ObjectName>), Failure> {
    if folder.wants_examples() {
        app.starts_examples.store(true, Ordering::Relaxed);
        let client = server.client("default");
        let (catalog, rest) =
            objects.split_at(objects.iter().take_while(|it| it.resource.kind != "Target").count());
        let apply_catalog = async {
            let applied = examples::apply(&client, catalog).await?;
            let releases = catalog.iter().filter(|example| example.resource.kind == "Release");
            progress::until_versions_exist(app, &releases.map(name).collect::<Vec<_>>()).await;
            Ok::<_, String>(applied)
        };
        let applied = clock.during(apply_catalog).await? + examples::apply(&client, rest).await?;
        folder.has_examples()?;
        args.say(|| say(&format!("Applied {applied} example objects")));
    } else {
        args.say(|| say(&format!("Loaded {} objects from the data folder", server.snapshot().len())));
        warn_of_other_addresses(server, &objects, registry);
    }
    let there = |kind: &str| -> Vec<ObjectName> {
        let examples = objects.iter().filter(|example| example.resource.kind == kind);
        examples
            .map(name)
            .filter(|name| server.get_object(kind, &name.namespace, &name.name).is_some())
            .collect()
    };
    Ok((there("Target"), there("ComponentVersion")))
}

/// Warns about example Registries with the address of an earlier run.
fn warn_of_other_addresses(server: &Server, examples: &[Example], registry: &str) {
    for example in examples.iter().filter(|example| example.resource.kind == "Registry") {
        let (namespace, name) = (namespace(example), example.object.name_any());
        let kept = server.get_object("Registry", &namespace, &name);
        let Some(kept) = kept.as_ref().and_then(|kept| kept.pointer("/spec/hostname")?.as_str()) else {
            continue;
        };
        let kept = kept.split('/').next().unwrap_or(kept);
        if kept != registry {
            eprintln!(
                "warning: Registry {namespace}/{name} names {kept}, but the embedded registry listens on {registry}: nothing \
                 can be pushed. Restart with --registry-address {kept}, or change the Registry"
            );
        }
    }
}

fn name(example: &Example) -> ObjectName {
    ObjectName::new(namespace(example), example.object.name_any())
}

fn namespace(example: &Example) -> String {
    example.object.namespace().unwrap_or_default()
}

/// Shows the progress of the examples, then waits for a signal.
async fn attend(
    args: &DevArgs,
    stack: &mut Stack,
    signals: &mut Signals,
    began: Instant,
) -> Result<(), Failure> {
    let next_steps = next_steps(stack);
    let Stack { running, expected, server, store, servers, .. } = stack;
    let mut broken = std::pin::pin!(breaks(running, server, store, servers));
    let ready = async {
        let ready = async {
            progress::until_ready(&running.app, expected).await;
            progress::until_installed(&running.app, expected).await;
            progress::until_checked(&running.app, &stack.versions).await;
        };
        tokio::time::timeout(args.timeout, ready).await.is_ok()
    };
    let in_time = tokio::select! {
        biased;
        error = &mut broken => return Err(error),
        _ = signals.next() => {
            return if args.exit_when_ready { Err("interrupted before the examples were ready".into()) } else { Ok(()) };
        }
        in_time = ready => in_time,
    };
    running.app.starts_examples.store(false, Ordering::Relaxed);
    if in_time {
        if !expected.is_empty() {
            say(&format!(
                "All {} Targets are ready after {:.2} s",
                expected.len(),
                began.elapsed().as_secs_f64()
            ));
        }
        let installed = progress::installed(&running.app, expected);
        if installed > 0 {
            say(&format!("Their Releases are installed on {installed} simulated clusters"));
        }
    } else {
        let problem = not_ready(args.timeout, running, expected);
        if args.exit_when_ready {
            return Err(problem.into());
        }
        eprintln!("{problem}");
    }
    if args.exit_when_ready {
        return Ok(());
    }
    say(&next_steps);
    tokio::select! {
        biased;
        error = broken => Err(error),
        _ = signals.next() => Ok(()),
    }
}

/// Waits until a part of `dev` fails.
async fn breaks(
    running: &Running,
    server: &Server,
    store: &RegistryStore,
    [api, registry]: &mut [TaskHandle<std::io::Result<()>>; 2],
) -> Failure {
    let ended = |which: &str, ended: Result<std::io::Result<()>, Died>| {
        let why = match ended {
            Ok(Ok(())) => "it ended unexpectedly".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(died) => died.to_string(),
        };
        format!("the {which} server stopped: {why}")
    };
    let lost = |why: String| format!("{why}: further changes would be lost");
    let problem = tokio::select! {
        biased;
        reason = running.failed() => format!("the controller stopped: {reason}"),
        why = server.storage_failed() => lost(why),
        why = store.storage_failed() => lost(why),
        how = api => ended("API", how),
        how = registry => ended("registry", how),
    };
    problem.into()
}

/// Names the Targets that are not ready in time.
fn not_ready(timeout: Duration, running: &Running, expected: &[ObjectName]) -> String {
    let stages = progress::stages(&running.app, expected);
    let lines = stages
        .iter()
        .filter(|(_, stage)| !stage.ready)
        .map(|(name, stage)| format!("  {name}  {}", stage.text));
    format!("not ready after {timeout:?}:\n{}", lines.collect::<Vec<_>>().join("\n"))
}

/// Returns the end of the output: the address of the web page, and how to go on in a second terminal.
fn next_steps(Stack { kubeconfig, ui_address, debug_url, .. }: &Stack) -> String {
    let kubeconfig = word(&kubeconfig.to_string_lossy());
    let debug = debug_url.as_ref().map(|url| format!(" SOLAR_DEBUG_ADDRESS={}", word(url)));
    let debug = debug.unwrap_or_default();
    // As it was started, because it may not be in the PATH.
    let program = word(&std::env::args().next().unwrap_or_else(|| program_name().to_owned()));
    format!(
        "
The fleet on http://{ui_address}/

Look around in a second terminal:
  export KUBECONFIG={kubeconfig}{debug}
  {program} status
  {program} docs dev
  {program} docs design

Ctrl-C ends it."
    )
}

fn define_kinds(server: &Server, crds: Vec<CustomResourceDefinition>) -> Result<(), String> {
    for crd in crds {
        server.apply_crd(crd).map_err(|error| format!("the API server refused the CRDs: {error}"))?;
    }
    Ok(())
}

fn ports(args: &DevArgs, server: &Server, spawner: Spawner) -> Result<Ports, Failure> {
    let options = args.controller.options();
    let api = Api::new(bounded(server.service_for("controller"), "default"));
    let mut ports = Ports::of_process(api, &options, args.controller.registry_ca_file.clone(), spawner)?;
    ports.functions = args.controller.function_runner.port()?;
    ports.git = args.controller.git()?;
    Ok(ports)
}

fn serve(
    spawner: &Spawner,
    server: &Server,
    api: TcpListener,
    store: &RegistryStore,
    registry: TcpListener,
) -> [TaskHandle<std::io::Result<()>>; 2] {
    let server = server.clone();
    let store = store.clone();
    [
        spawner.spawn("api", async move { server.serve(api, std::future::pending()).await }),
        spawner.spawn("registry", async move {
            oci_embedded::serve(store, registry, std::future::pending()).await
        }),
    ]
}

/// Returns another seed for each run, so that uids differ.
fn rand_seed(address: &str) -> u64 {
    let now = Clock::machine().wall().as_second();
    rng::seeded(u64::from(std::process::id()), &format!("{address} {now}")).u64(..)
}
