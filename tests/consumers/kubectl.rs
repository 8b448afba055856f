//! The commands in README.md print the same with `dev` as with `run` and a real API server.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use oci_registry::{HttpOptions, RegistryClient};
use serde_json::{Value, json};
use solar_controller::cli::dev::push_descriptor;
use test_bed::{ADMIN, Cluster, DEADLINE, EXAMPLE_USERS, Generation, Guarded, Process, Registry, wait_until};
use test_support::program::assert_no_secrets;
use test_support::repository::Repository;

use crate::consumers::readme;

const EXAMPLES: [&str; 4] =
    ["01-platform.yaml", "02-releases.yaml", "03-targets.yaml", "04-descriptors.yaml"];
/// The Release that README.md edits. Its stages need reports, so it only works with the simulated clusters of `dev`.
const APPLICATION: &str = "guestbook";

/// A controller with an API server and a registry.
pub struct Installation {
    kubectl: PathBuf,
    /// For a user with all permissions.
    pub kubeconfig: PathBuf,
    /// For the test's files.
    pub folder: PathBuf,
    /// The registry's host.
    pub registry: String,
    /// `dev` or `run`.
    pub program: Process,
    /// The servers for `run`. They end with the test.
    servers: Option<(Cluster, Registry)>,
}

impl Drop for Installation {
    fn drop(&mut self) {
        // `dev` prints the password of its registry.
        if !thread::panicking() && self.servers.is_some() {
            assert_no_secrets(&self.program.log());
        }
    }
}

fn program(folder: &Path) -> Process {
    Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &folder.join("log"))
}

impl Installation {
    /// Starts `dev`, which has all parts in one process.
    fn dev(kubectl: &Path, flags: &[&str]) -> Self {
        let folder = test_bed::folder("dev");
        let port = test_bed::free_port();
        let process = program(&folder).args([
            "dev".to_owned(),
            "--api-address=127.0.0.1:0".to_owned(),
            format!("--registry-address=127.0.0.1:{port}"),
            format!("--data-dir={}", folder.join("data").display()),
        ]);
        let process = process.args(flags);
        process.start_until(|| process.log().contains("Ctrl-C ends it"));
        Self {
            kubectl: kubectl.to_owned(),
            kubeconfig: folder.join("data/kubeconfig"),
            folder,
            registry: format!("127.0.0.1:{port}"),
            program: process,
            servers: None,
        }
    }

    /// Starts a process for each part. `run` has exactly the permissions in deploy/base.
    pub fn real(kubectl: &Path) -> Option<Self> {
        // This plugin requires an additional permission for owner references that block deletion.
        let plugin = "--enable-admission-plugins=OwnerReferencesPermissionEnforcement";
        let cluster = Cluster::builder().flag(plugin).with_controllers().start()?;
        let registry = Registry::builder(Generation::Three).htpasswd(EXAMPLE_USERS).start()?;
        let folder = test_bed::folder("run");
        let own = folder.join("own.kubeconfig");
        let program = program(&folder).args([
            "run".to_owned(),
            format!("--kubeconfig={}", own.display()),
            "--health-bind-address=off".to_owned(),
            "--metrics-bind-address=off".to_owned(),
            "--debug-bind-address=off".to_owned(),
            // As in `dev`: there was no previous controller, and replaced charts are deleted at once.
            "--takeover-wait=0s".to_owned(),
            "--stale-grace=0s".to_owned(),
            "--keep-bootstraps=0".to_owned(),
            "--removal-delay=0s".to_owned(),
        ]);
        // Rejected events are logged at this level.
        let program = program.env("SOLAR_LOG", "warn,kube_client=error,solar_controller=debug");
        let kubeconfig = cluster.kubeconfig(ADMIN);
        let installation = Self {
            kubectl: kubectl.to_owned(),
            kubeconfig: kubeconfig.clone(),
            folder,
            registry: registry.host(),
            program,
            servers: Some((cluster, registry)),
        };
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        for line in readme::commands("Run it") {
            installation.succeeds(&line.command);
        }
        installation.ok(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=2m"]);
        installation.ok(&["apply", "-k", root.join("deploy/base").to_str().unwrap()]);

        let token = installation.ok(&["create", "token", "solar-controller", "-n", "solar-system"]);
        let mut config: Value = serde_json::from_slice(&std::fs::read(kubeconfig).unwrap()).unwrap();
        config["users"][0]["user"] = json!({ "token": token.trim() });
        // The namespace that its pod would run in, where it may use a Lease.
        config["contexts"][0]["context"]["namespace"] = json!("solar-system");
        std::fs::write(own, config.to_string()).unwrap();
        installation.program.start();
        Some(installation)
    }

    /// Waits until `target` has its second bootstrap chart.
    fn until_changed(&self, target: &str) {
        wait_until("the change has arrived", || {
            let path = "jsonpath={.status.bootstrapVersion}";
            self.ok(&["get", "target", target, "-n", "fleet", "-o", path]) == "2"
        })
        .unwrap();
        self.until_settled();
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.kubectl);
        command.args(arguments).env("KUBECONFIG", &self.kubeconfig).env("HOME", &self.folder);
        command.stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Runs a kubectl command that must succeed, and returns its output.
    pub fn ok(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "kubectl {arguments:?}: {error}\n{}", self.program.log());
        String::from_utf8(output.stdout).unwrap()
    }

    /// A line of README.md, run by a shell in this repository, with this installation's registry.
    fn line(&self, line: &str) -> Command {
        let mut command = Command::new("sh");
        let line = line.replace("127.0.0.1:5000", &self.registry);
        let programs = std::env::var_os("PATH").unwrap_or_default();
        let programs = std::env::split_paths(&programs).collect::<Vec<_>>();
        let folders = [self.kubectl.parent().unwrap().to_owned()].into_iter().chain(programs);
        command.args(["-c", &format!("exec {line}")]).current_dir(env!("CARGO_MANIFEST_DIR"));
        command.env("PATH", std::env::join_paths(folders).unwrap());
        command.env("KUBECONFIG", &self.kubeconfig).env("HOME", &self.folder).stdin(Stdio::null());
        command
    }

    /// Runs a line of README.md that must succeed, and returns its normalized output.
    fn succeeds(&self, line: &str) -> String {
        let output = self.line(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}\n{}", self.program.log());
        self.without_differences(&output)
    }

    /// Exit code and output of a command, without the differences between any two clusters.
    fn normalized_output(&self, arguments: &[&str]) -> String {
        self.without_differences(&self.run(arguments))
    }

    fn without_differences(&self, output: &Output) -> String {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(&self.registry, "REGISTRY");
        let (out, err) = (text(&output.stdout), without_refused_values(&text(&output.stderr)));
        format!("{:?}\n{}\n{}", output.status.code(), plain(&out), plain(&err))
    }

    /// Pushes the descriptor of the examples to the registry.
    fn push_descriptor(&self) {
        rustls::crypto::ring::default_provider().install_default().ok();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let pushed = async {
            let client = RegistryClient::over_http(&HttpOptions::default()).unwrap();
            push_descriptor(&client, &self.registry).await
        };
        runtime.block_on(pushed).unwrap();
    }

    fn apply_examples(&self) -> String {
        let apply = |name| self.normalized_output(&["apply", "-f", self.example(name).to_str().unwrap()]);
        EXAMPLES.into_iter().map(apply).collect()
    }

    /// A file from `examples/` with this installation's registry.
    pub fn example(&self, name: &str) -> PathBuf {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
        let text = std::fs::read_to_string(folder.join(name)).unwrap();
        let file = self.folder.join(name);
        // Only `dev` has simulated clusters.
        let text = text.replace("solar.opendefense.cloud/simulate:", "example.com/simulate:");
        std::fs::write(&file, text.replace("127.0.0.1:5000", &self.registry)).unwrap();
        file
    }

    /// Waits until all Targets are ready for their current generation, and the descriptor is found.
    fn until_settled(&self) {
        let every = |path: &str| -> Vec<String> {
            let path = format!("jsonpath={{range .items[*]}}{path}{{\"\\n\"}}{{end}}");
            let shown = self.ok(&["get", "targets", "-n", "fleet", "-o", &path]);
            shown.lines().map(str::to_owned).collect()
        };
        wait_until("all Targets are ready", || {
            let ready = every(
                "{.metadata.generation}={.status.conditions[?(@.type==\"Ready\")].observedGeneration} \
                 {.status.conditions[?(@.type==\"Ready\")].status}",
            );
            ready.len() == 4
                && ready.iter().all(|line| {
                    let (generations, status) = line.split_once(' ').unwrap();
                    let (wanted, seen) = generations.split_once('=').unwrap();
                    wanted == seen && status == "True"
                })
        })
        .unwrap_or_else(|late| panic!("{late}\n{:?}\n{}", every("{.status}"), self.program.log()));
        let reason = "jsonpath={.status.conditions[?(@.type==\"Available\")].reason}";
        let version = ["get", "componentversion", "described-1.0.0", "-n", "fleet", "-o", reason];
        wait_until("the descriptor is found", || self.ok(&version) == "DescriptorAvailable")
            .unwrap_or_else(|late| panic!("{late}\n{}", self.program.log()));
    }
}

/// Removes the value from each refusal of the API server. Older versions of Kubernetes name its type there, if a rule refuses it.
fn without_refused_values(text: &str) -> String {
    let line = |line: &str| {
        let parts = line.split_once("Invalid value: ");
        let shortened = parts.and_then(|(field, rest)| Some(format!("{field}{}", rest.split_once(": ")?.1)));
        shortened.unwrap_or_else(|| line.to_owned())
    };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Replaces times, ages and hashes, and removes resource versions and column widths. Sorts adjacent lines
/// that contained hashes; all other lines keep their order.
fn plain(text: &str) -> String {
    let is_version = |line: &&str| line.contains("resourceVersion:") || line.contains("Resource Version:");
    let words = |line: &str| line.split_whitespace().map(word).collect::<Vec<_>>().join(" ");
    let mut lines: Vec<String> = text.lines().filter(|line| !is_version(line)).map(words).collect();
    let has_hash = |line: &String| line.contains("HASH");
    lines.chunk_by_mut(|a, b| has_hash(a) && has_hash(b)).for_each(<[String]>::sort);
    lines.join("\n")
}

fn word(word: &str) -> String {
    let is_uid = word.len() == 36 && word.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    let is_time = word.trim_matches('"').parse::<jiff::Timestamp>().is_ok();
    if is_uid || is_time {
        return "ANY".to_owned();
    }
    let is_age = word.len() < 8
        && word.starts_with(|c: char| c.is_ascii_digit())
        && word.ends_with(['s', 'm'])
        && word.chars().all(|c| c.is_ascii_digit() || "ms".contains(c));
    if is_age {
        return "AGE".to_owned();
    }
    // A hash has at least eight hexadecimal digits.
    let mut shown = String::new();
    for part in word.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let (body, end) = match part.char_indices().next_back() {
            Some((at, last)) if !last.is_ascii_alphanumeric() => part.split_at(at),
            _ => (part, ""),
        };
        let is_hash = body.len() >= 8 && body.chars().all(|c| c.is_ascii_hexdigit());
        shown += if is_hash { "HASH" } else { body };
        shown += end;
    }
    shown
}

#[test]
fn only_hashes_and_ages_are_replaced() {
    assert_eq!(plain("b  2m10s\na   v0.0.1-0a1b2c3d 5s 10"), "b AGE\na v0.0.1-HASH AGE 10");
    assert_eq!(plain("c-0a1b2c3d z\nc-1a1b2c3d y\nb\na"), "c-HASH y\nc-HASH z\nb\na");
    assert_eq!(plain("render-rel-web-e3118c6a:True deadline"), "render-rel-web-HASH:True deadline");
}

/// Further commands that users run to look at objects.
fn read_commands() -> Vec<Vec<&'static str>> {
    let mut read_commands: Vec<Vec<&str>> = [
        "get releases -n fleet",
        "get targets -n fleet",
        "get all -n fleet",
        "get tgt,rel,rlb,prf,cv,comp,reg,rb,rg -A",
        "get target edge-1 -n fleet -o jsonpath={.spec}",
        "get releases -A --field-selector spec.componentVersionRef.name=web-1.0.0 -o name",
        "get targets -A -l stage=production -o name",
        "get target nobody -n fleet",
        "get rendertasks -n fleet -o custom-columns=KIND:.kind,NAME:.metadata.name,OWNER:.spec.ownerName,TYPE:.spec.type",
        "api-resources --api-group solar.opendefense.cloud",
        "describe target edge-1 -n fleet --show-events=false",
        "get release web-next -n fleet -o yaml",
        "explain target.spec",
        "explain release.spec.values",
        "wait --for=condition=Ready target --all -n fleet --timeout=1m",
        "wait --for=condition=Ready release,registry --all -A --timeout=1m",
        "auth can-i create targets -n fleet",
    ]
    .iter()
    .map(|line| line.split(' ').collect())
    .collect();
    // Deletions and invalid changes, all without effect.
    for line in [
        "delete target edge-1 -n fleet --dry-run=server",
        "patch release web-next -n fleet --type merge --dry-run=server -p {\"spec\":{\"priority\":\"high\"}}",
        "patch release web-next -n fleet --type merge -p {\"spec\":{\"uniqueName\":\"Not-A-Label\"}}",
        "label target edge-1 -n fleet a=!!",
    ] {
        read_commands.push(line.split(' ').collect());
    }
    read_commands
}

/// Returns the first lines that a watch prints.
#[allow(clippy::disallowed_methods, reason = "a real process is read, with a deadline in real time")]
fn watched(installation: &Installation, mut command: Command, lines: usize) -> String {
    let mut child = Guarded::spawn(command.stdout(Stdio::piped()));
    let output = BufReader::new(child.stdout().unwrap());
    let (tell, told) = mpsc::channel();
    // Ends when the child process ends.
    let reader = thread::spawn(move || {
        // The receiver is gone after enough lines.
        output.lines().map_while(Result::ok).try_for_each(|line| tell.send(line)).ok();
    });
    let deadline = Instant::now() + DEADLINE;
    let mut text = Vec::new();
    while text.len() < lines {
        match told.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) => text.push(line),
            Err(error) => {
                panic!(
                    "{} of {lines} lines, then {error}: {text:?}\n{}",
                    text.len(),
                    installation.program.log()
                )
            }
        }
    }
    drop(child);
    reader.join().unwrap();
    plain(&text.join("\n"))
}

#[test]
fn kubectl_prints_the_same_for_dev_and_a_real_cluster() {
    let Some(kubectl) = test_bed::tool("kubectl") else { return };
    let Some(real) = Installation::real(&kubectl) else { return };
    let dev = Installation::dev(&kubectl, &["--no-examples"]);
    let both = [&dev, &real];
    assert!(test_bed::tool("curl").is_some(), "README.md has curl commands");

    both.into_iter().for_each(Installation::push_descriptor);
    let [applied, expected] = both.map(Installation::apply_examples);
    assert_eq!(applied, expected, "kubectl apply");
    assert_eq!(applied.matches(" created").count(), 26, "{applied}");
    both.into_iter().for_each(Installation::until_settled);

    let mut differences = Vec::new();
    let mut compare = |arguments: &[&str]| {
        let [dev, real] = both.map(|installation| installation.normalized_output(arguments));
        if dev != real {
            differences.push(format!("kubectl {}\ndev says {dev}\nreal says {real}", arguments.join(" ")));
        }
    };
    for arguments in read_commands() {
        compare(&arguments);
    }
    let lines = readme::commands("Try it").into_iter().chain(readme::look_around());
    for line in lines.filter(|line| !line.command.contains(APPLICATION)) {
        let command = &line.command;
        let [output, expected] = both.map(|installation| match command.strip_suffix(" --watch") {
            Some(once) => {
                let now = installation.line(once).output().unwrap();
                let lines = String::from_utf8(now.stdout).unwrap().lines().count();
                watched(installation, installation.line(command), lines)
            }
            None => installation.succeeds(command),
        });
        assert_eq!(output, expected, "dev and real: {command}");
        if command.starts_with("curl ") {
            assert!(output.contains("fleet/bootstrap-edge-1"), "{command}: {output}");
        }
    }
    let values = r#"{"spec":{"values":{"replicaCount":3}}}"#;
    compare(&["patch", "release", "web-next", "-n", "fleet", "--type", "merge", "-p", values]);
    for installation in both {
        installation.until_changed("lab");
        installation.until_changed("staging");
    }
    compare(&["get", "targets", "-n", "fleet"]);
    both.into_iter().for_each(assert_saved_task_can_be_rendered);
    compare(&["delete", "target", "lab", "-n", "fleet", "--timeout=2m"]);
    for installation in both {
        wait_until("its charts are gone", || {
            let path = "jsonpath={.items[*].spec.repository}";
            !installation.ok(&["get", "renderartifacts", "-n", "fleet", "-o", path]).contains("bootstrap-lab")
        })
        .unwrap();
    }
    for kind in ["rendertasks", "renderartifacts", "renderbindings", "targets"] {
        // Cleanup of the charts that the Target shared may take a different time in each installation.
        let list = ["get", kind, "-n", "fleet", "-o", "name"];
        wait_until("the same objects are left", || {
            dev.normalized_output(&list) == real.normalized_output(&list)
        })
        .ok();
        compare(&list);
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
    assert_events(&real);
    assert_no_effect_of_applying_again(&real);
    let log = real.program.log();
    assert!(!log.contains("orbidden"), "a permission is missing: {log}");
}

#[test]
fn the_examples_of_dev_cause_no_complaints_and_behave_as_the_readme_shows() {
    let Some(kubectl) = test_bed::tool("kubectl").filter(|_| test_bed::tool("curl").is_some()) else {
        return;
    };
    let dev = Installation::dev(&kubectl, &[]);
    let printed = dev.program.log();
    for complaint in ["NoDigest", "Missing", "Failed", "Held", "WARN", "warning"] {
        assert!(!printed.contains(complaint), "{printed}");
    }
    let solar =
        |arguments: &str| dev.succeeds(&format!("'{}' {arguments}", env!("CARGO_BIN_EXE_solar-controller")));
    solar("status --check");
    // These are about a production installation, which `dev` is not.
    solar("doctor --skip controller,stages,signing,alerts,keys");
    let spec = dev.ok(&["get", "release", APPLICATION, "-n", "fleet", "-o", "jsonpath={.spec}"]);
    let spec: Value = serde_json::from_str(&spec).unwrap();
    assert!(spec["chart"].is_object() && spec["targetSelector"].is_object(), "{spec}");

    for line in readme::commands("Try it") {
        let command = &line.command;
        let (shown, mut output) = (format!("Some(0)\n{}\n", plain(&line.output)), String::new());
        let is_as_shown = wait_until("the output is as README.md shows", || {
            output = dev.succeeds(command);
            output == shown
        });
        assert!(is_as_shown.is_ok(), "{command}: {output}");
    }
    let events = dev.ok(&["get", "events", "-A"]);
    assert!(events.contains(" Normal ") && !events.contains(" Warning "), "{events}");
}

#[test]
fn apply_delivers_the_example_repository_to_dev_as_the_readme_shows() {
    let Some((kubectl, repository)) = test_bed::tool("kubectl").zip(Repository::new()) else { return };
    repository.output("cp", &["-R", concat!(env!("CARGO_MANIFEST_DIR"), "/examples"), "."]);
    repository.commit("Begin");
    let dev = Installation::dev(&kubectl, &[]);
    let readme = include_str!("../../README.md").replace("\\\n", "").replace("127.0.0.1:5000", &dev.registry);
    let block = readme.split_once("$ target/debug/solar-controller apply").unwrap().1;
    let (flags, shown) = block.split_once("```").unwrap().0.split_once('\n').unwrap();
    let apply = || {
        let line = format!(
            "export KUBECONFIG='{}'; solar-controller apply {flags} --timeout 2m 2>&1",
            dev.kubeconfig.display()
        );
        let ran = repository.command("sh").args(["-c", &line]).output().unwrap();
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    };
    let commit = &shown.split_once("Applied commit ").unwrap().1[..7];
    let printed = apply().replace(&repository.git(&["rev-parse", "HEAD"])[..7], commit);
    let mut lines = printed.lines();
    for line in shown.lines().filter(|it| it.trim() != "...") {
        assert!(lines.any(|it| it == line), "`{line}` is not in {printed}");
    }

    repository.replace("examples/repository/applications/shop/values.yaml", "1.4", "1.5");
    let printed = apply();
    assert!(printed.contains("1 changed, 2 unchanged"), "{printed}");
    dev.ok(&["wait", "release/shop", "-n", "fleet", "--for=condition=RolledOut", "--timeout=0"]);
}

/// GitOps tools apply the same manifests every few minutes.
fn assert_no_effect_of_applying_again(installation: &Installation) {
    let apply = |examples: &[&str]| {
        for example in examples {
            let file = installation.example(example);
            let apply = ["apply", "--server-side", "--force-conflicts", "--field-manager=gitops", "-f"];
            installation.ok(&[&apply[..], &[file.to_str().unwrap()]].concat());
        }
        installation.until_settled();
    };
    let tasks = || {
        let path = "jsonpath={range .items[*]}{.metadata.name} {.metadata.resourceVersion} of \
                    {.spec.ownerName}{\"\\n\"}{end}";
        let tasks = installation.ok(&["get", "rendertasks", "-n", "fleet", "-o", path]);
        tasks.lines().filter(|task| !task.ends_with(" lab")).map(str::to_owned).collect::<Vec<_>>()
    };
    // The deleted Target would hold web-next, if that differed from what it finds when it returns.
    apply(&["03-targets.yaml"]);
    // Reverts the change of web-next.
    apply(&EXAMPLES);
    let before = tasks();
    installation.ok(&["delete", "target", "lab", "-n", "fleet", "--timeout=2m"]);
    // When this Target is ready again, the controller has seen the other objects, too.
    apply(&EXAMPLES);
    assert_eq!(tasks(), before);
}

/// A task that was saved with kubectl is a valid input for `render`.
fn assert_saved_task_can_be_rendered(installation: &Installation) {
    let task = installation.ok(&["get", "rendertask", "render-tgt-edge-1-1", "-n", "fleet", "-o", "yaml"]);
    let (saved, chart) = (installation.folder.join("task.yaml"), installation.folder.join("chart"));
    std::fs::write(&saved, task).unwrap();
    let mut render = Command::new(env!("CARGO_BIN_EXE_solar-controller"));
    let rendered = render.arg("render").arg(&saved).arg("-o").arg(&chart).output().unwrap();
    assert!(rendered.status.success(), "{rendered:?}");
    let entries = std::fs::read_to_string(chart.join("Chart.yaml")).unwrap();
    assert!(entries.contains(r#"name: "bootstrap-edge-1""#), "{entries}");
}

/// Each ready bootstrap chart causes an event. If the status is lost and written again, that event is repeated.
fn assert_events(installation: &Installation) {
    let events = || -> Vec<Value> {
        let list = installation.ok(&["get", "events.events.k8s.io", "-n", "fleet", "-o", "json"]);
        let list: Value = serde_json::from_str(&list).unwrap();
        list["items"].as_array().unwrap().clone()
    };
    let names = installation.ok(&["get", "targets", "-n", "fleet", "-o", "name"]);
    let targets: BTreeSet<&str> = names.lines().map(|name| name.rsplit('/').next().unwrap()).collect();
    let told = |reached: &dyn Fn(&Value) -> bool| -> BTreeSet<String> {
        let ready =
            events().into_iter().filter(|event| event["reason"] == "BootstrapReady" && reached(event));
        ready.map(|event| event["regarding"]["name"].as_str().unwrap().to_owned()).collect()
    };
    let until = |what: &str, level: &dyn Fn() -> bool| {
        let late = |late| panic!("{late}\n{:?}\n{}", events(), installation.program.log());
        wait_until(what, level).unwrap_or_else(late);
    };
    until("there is an event for every Target", &|| {
        let told = told(&|_| true);
        !targets.is_empty() && targets.iter().all(|target| told.contains(*target))
    });
    let target = targets.first().unwrap();
    let patch = ["--subresource=status", "--type=merge", "-p", r#"{"status":null}"#];
    installation.ok(&[&["patch", "target", target, "-n", "fleet"], &patch[..]].concat());
    until("the event was repeated", &|| {
        told(&|event| event["series"]["count"].as_u64() >= Some(2)) == BTreeSet::from([(*target).to_owned()])
    });
}
