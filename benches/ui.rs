//! The time, the size and the memory of `ui` for a large fleet. The controller renders all Targets first, so that `ui` reads
//! their finished RenderTasks, RenderArtifacts and RenderBindings. Each Target has three Releases and a report, and every
//! tenth one fails. Then 20 pages stay open while reports change. An argument sets the number of Targets. Asserts nothing.
//!
//! It also times the first screen, `status`, `doctor` and `activity`. The variable `BASELINE` names another build to compare with.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement")]

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use test_support::program;
use test_support::program::Program;
use test_support::test_cluster::{ServerKind, TestCluster};

const RELEASES: [&str; 3] = ["one", "two", "three"];
/// How often each time is taken.
const ROUNDS: usize = 5;
/// How long the pages stay open.
const OPEN: Duration = Duration::from_secs(30);
/// The pause of a page between an answer and its next request, as in live.js.
const POLL: Duration = Duration::from_secs(1);
/// The time between two changes of reports.
const CHANGE: Duration = Duration::from_millis(100);
/// The page that shows the new Targets.
const PROBED: &str = "/?name=probe-";

fn main() {
    let targets: usize = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(10_000);
    let cluster = TestCluster::new(ServerKind::Embedded, "ui").unwrap();
    deliver(&cluster, targets);
    for kind in solar_fleet::DELIVERIES {
        println!("{kind}: {}", cluster.embedded_server().unwrap().objects(kind).count());
    }
    compare(&cluster);
    let began = Instant::now();
    let (ui, address) = serve(&cluster, program::program());
    println!("{targets} Targets are listed after {:.1?}", began.elapsed());
    let fleet = cluster.namespace("fleet");
    for path in [
        "/",
        "/?group=release",
        "/releases",
        &format!("/releases/{fleet}/one"),
        &format!("/targets/{fleet}/target-0"),
    ] {
        let began = Instant::now();
        let (status, page) = program::get(&address, path);
        let title = page.split_once("<h1>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
        println!("{path}: {status}, {} KB in {:.0?}: {title}", page.len() / 1_000, began.elapsed());
    }
    print_memory(&ui);
    keep_pages_open(&cluster, &ui, &address);
    print_memory(&ui);
}

/// Starts `ui`, and returns it with its address once it has listed all objects.
fn serve(cluster: &TestCluster, mut command: Command) -> (Program, String) {
    let address = format!("127.0.0.1:{}", test_bed::free_port());
    command.args(["ui", "--address", &address, "--kubeconfig"]).arg(cluster.path("kubeconfig"));
    let ui = Program::start(command, cluster.folder.path());
    while !matches!(program::get(&address, "/catalog"), (200, page) if !page.contains("Still loading")) {
        cluster.pause(Duration::from_millis(200));
    }
    (ui, address)
}

/// Prints the times of the commands and of the first screen. The builds take turns, because the speed of the machine varies.
fn compare(cluster: &TestCluster) {
    let baseline = std::env::var_os("BASELINE");
    let mut times: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for _ in 0..ROUNDS {
        let own = (
            "this build",
            program::program().get_program().to_owned(),
            &["status", "doctor", "activity"][..],
        );
        for (build, path, commands) in
            [own].into_iter().chain(baseline.clone().map(|it| ("baseline", it, &["status"][..])))
        {
            for name in commands {
                let began = Instant::now();
                let ran =
                    Command::new(&path).args([name, "--kubeconfig"]).arg(cluster.path("kubeconfig")).output();
                times.entry(format!("{name}, {build}")).or_default().push(began.elapsed());
                print!("{}", String::from_utf8_lossy(&ran.unwrap().stderr));
            }
            // A new process has computed nothing for this page yet.
            let (_ui, address) = serve(cluster, Command::new(&path));
            let began = Instant::now();
            program::get(&address, "/");
            times.entry(format!("the first screen, {build}")).or_default().push(began.elapsed());
        }
    }
    for (what, mut times) in times {
        times.sort_unstable();
        println!(
            "{what}: median {:.2?}, from {:.2?} to {:.2?}",
            times[ROUNDS / 2],
            times[0],
            times[ROUNDS - 1]
        );
    }
}

/// Polls 20 pages while reports change. Prints what that costs, and how long a new Target takes to show.
fn keep_pages_open(cluster: &TestCluster, ui: &Program, address: &str) {
    let fleet = cluster.namespace("fleet");
    let mut paths = vec!["/".to_owned(); 10];
    paths.extend(["/?state=failed", "/?group=release", PROBED, "/releases"].map(str::to_owned));
    paths.extend(RELEASES.map(|name| format!("/releases/{fleet}/{name}")));
    paths.extend([0, 1, 9].map(|number| format!("/targets/{fleet}/target-{number}")));
    let reports: Vec<_> = cluster.embedded_server().unwrap().objects("TargetReport").take(300).collect();
    let (ticks, began) = (cpu_ticks(ui), Instant::now());
    let (created, pages) = std::thread::scope(|scope| {
        let mut readers = Vec::new();
        for (number, path) in (0_u32..).zip(&paths) {
            readers.push(scope.spawn(move || {
                // People do not open their pages at the same moment.
                std::thread::sleep(POLL * number / 20);
                follow(address, path, began + OPEN)
            }));
        }
        let created = change(cluster, &reports, began);
        (created, readers.into_iter().map(|reader| reader.join().unwrap()).collect::<Vec<_>>())
    });
    // A tick is a hundredth of a second.
    let share = f64::from(cpu_ticks(ui) - ticks) / began.elapsed().as_secs_f64();
    println!("{} open pages for {:.0?}: {share:.0} % of a core", paths.len(), began.elapsed());
    let codes = || pages.iter().flat_map(|page| page.codes.iter().copied());
    let [new, same] = [200, 304].map(|wanted| codes().filter(|code| *code == wanted).count());
    println!("answers: {new} new, {same} unchanged, {} failed", codes().count() - new - same);
    let shown = pages.iter().flat_map(|page| &page.shown);
    let mut delays: Vec<_> = shown.zip(&created).map(|(shown, since)| shown.duration_since(*since)).collect();
    delays.sort_unstable();
    println!("{} of {} new Targets were shown", delays.len(), created.len());
    if let Some(most) = delays.last() {
        println!("time until a change shows: median {:.1?}, maximum {most:.1?}", delays[delays.len() / 2]);
    }
}

/// Renews `reports` in turn while the pages are open, and adds Targets. Returns when each of those was created.
fn change(cluster: &TestCluster, reports: &[Value], began: Instant) -> Vec<Instant> {
    let server = cluster.embedded_server().unwrap();
    let mut created = Vec::new();
    for (step, report) in (0_u32..).take_while(|step| CHANGE * *step < OPEN).zip(reports.iter().cycle()) {
        cluster.pause((CHANGE * step).saturating_sub(began.elapsed()));
        let mut report = report.clone();
        report["metadata"].as_object_mut().unwrap().remove("resourceVersion");
        report["spec"]["observedAt"] = json!(Time(server.now()));
        server.install(report).unwrap();
        // Out of step with the polls, and early enough to be seen.
        if step % 7 == 6 && CHANGE * step + POLL * 5 < OPEN {
            let target = json!({
                "apiVersion": "solar.opendefense.cloud/v1alpha1",
                "kind": "Target",
                "metadata": { "name": probe(created.len()), "namespace": cluster.namespace("fleet") },
                "spec": { "renderRegistryRef": { "name": "charts", "namespace": cluster.namespace("platform") } },
            });
            created.push(Instant::now());
            server.install(target).unwrap();
        }
    }
    created
}

/// Returns the name of a new Target. None is a part of another.
fn probe(number: usize) -> String {
    format!("probe-{number:03}")
}

/// What an open page has received.
#[derive(Default)]
struct Followed {
    /// The status code of each answer; 0 if there was none.
    codes: Vec<u16>,
    /// When each new Target first showed. Only for [`PROBED`].
    shown: Vec<Instant>,
}

/// Polls a page until `end`, like live.js.
fn follow(address: &str, path: &str, end: Instant) -> Followed {
    let (mut followed, mut tag) = (Followed::default(), String::new());
    while Instant::now() < end {
        let answer = ask(address, path, &tag).unwrap_or_default();
        let (head, page) = answer.split_once("\r\n\r\n").unwrap_or_default();
        let code: u16 = head.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or_default();
        followed.codes.push(code);
        if code != 304 {
            let mut headers = head.lines().filter_map(|line| line.split_once(": "));
            let found = headers.find(|(name, _)| name.eq_ignore_ascii_case("etag"));
            tag = found.map(|(_, value)| value.to_owned()).unwrap_or_default();
        }
        while path == PROBED && page.contains(&probe(followed.shown.len())) {
            followed.shown.push(Instant::now());
        }
        std::thread::sleep(POLL);
    }
    followed
}

/// Returns the whole answer to a request for a page that was last seen with `tag`.
fn ask(address: &str, path: &str, tag: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let condition = if tag.is_empty() { String::new() } else { format!("If-None-Match: {tag}\r\n") };
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n{condition}Connection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Returns the CPU time of the process so far: the sum of `utime` and `stime`.
fn cpu_ticks(ui: &Program) -> u32 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", ui.id())).unwrap_or_default();
    let (_, fields) = stat.rsplit_once(") ").unwrap_or_default();
    fields.split(' ').skip(11).take(2).filter_map(|field| field.parse::<u32>().ok()).sum()
}

fn print_memory(ui: &Program) {
    let status = std::fs::read_to_string(format!("/proc/{}/status", ui.id())).unwrap_or_default();
    println!(
        "{}",
        status
            .lines()
            .filter(|it| it.starts_with("VmHWM") || it.starts_with("VmRSS"))
            .collect::<Vec<_>>()
            .join("\n")
    );
}

/// Lets the controller deliver the Releases to this number of Targets, and judge their reports. It ends afterwards.
fn deliver(cluster: &TestCluster, targets: usize) {
    let server = cluster.embedded_server().unwrap();
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let install = |kind: &str, name: &str, spec: Value| {
        let metadata =
            json!({ "name": name, "namespace": cluster.namespace("fleet"), "labels": { "region": "eu" } });
        server.install(json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })).unwrap();
    };
    for name in RELEASES {
        install(
            "Release",
            name,
            json!({ "componentVersionRef": { "name": "podinfo-6.7.0" }, "uniqueName": name }),
        );
    }
    let registry = json!({ "name": "charts", "namespace": cluster.namespace("platform") });
    for target in (0..targets).map(|number| format!("target-{number}")) {
        for release in RELEASES {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            install("ReleaseBinding", &format!("{target}-{release}"), spec);
        }
        // No cluster falls silent during the measurement.
        install("Target", &target, json!({ "renderRegistryRef": registry, "reportInterval": "1h" }));
    }
    let _controller = cluster.run("run", &["--leader-elect=false"]);
    until_all(cluster, "have a chart", |status| status["chartURL"].is_string());
    for (number, target) in server.objects("Target").collect::<Vec<_>>().iter().enumerate() {
        let mut edge = SimulatedCluster::default();
        edge.install(target["status"]["chartURL"].as_str().unwrap(), &StoredCharts(vec![&cluster.store]));
        let report =
            TargetReportSpec { observed_at: Some(Time(server.now())), ..edge.report(number % 10 == 9) };
        install("TargetReport", target["metadata"]["name"].as_str().unwrap(), json!(report));
    }
    until_all(cluster, "have a judged report", |status| status["reportTime"].is_string());
}

/// Waits until the status of each Target `is_done`. That takes longer than a test may wait.
fn until_all(cluster: &TestCluster, what: &str, is_done: impl Fn(&Value) -> bool) {
    loop {
        let targets = cluster.embedded_server().unwrap().objects("Target");
        let open = targets.filter(|target| !is_done(&target["status"])).count();
        if open == 0 {
            return;
        }
        println!("waiting until {open} more Targets {what}");
        cluster.pause(Duration::from_secs(5));
    }
}
