//! `rollout check` with a command, and with the query in the manual: with Prometheus, and the role `solar-checker`.

use std::fs;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::net::TcpListener;
use std::process::{ChildStderr, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;
use test_bed::{
    ADMIN, Authority, Generation, Guarded, Process, Registry, Signal, free_port, tool, wait_until,
};

use super::{Scene, objects};
use crate::cli::issuer::Issuer;
use crate::cli::program;

/// A running `rollout check`.
struct Job {
    child: Guarded,
    lines: Lines<BufReader<ChildStderr>>,
}

impl Job {
    fn start(scene: &Scene, flags: &str) -> Self {
        let mut command = program();
        command.args(
            shlex::split(&format!("rollout check bakery/bakery-app smoke-test --timeout 3m {flags}"))
                .unwrap(),
        );
        command.env("KUBECONFIG", scene.kubeconfig("ci", &scene.token("ci")));
        let mut child = Guarded::spawn(command.current_dir(scene.cluster.folder()).stderr(Stdio::piped()));
        Self { lines: BufReader::new(child.stderr().unwrap()).lines(), child }
    }

    fn next_line(&mut self) -> Option<String> {
        let line = self.lines.next()?.unwrap();
        eprintln!("{line}");
        assert!(!line.contains("s3cret"));
        Some(line)
    }

    #[track_caller]
    fn says(mut self, part: &str) -> Self {
        while !self.next_line().expect(part).contains(part) {}
        self
    }

    /// The pipe only closes once the command and its children have ended, too.
    #[track_caller]
    fn exits(mut self, code: i32) {
        while self.next_line().is_some() {}
        assert_eq!(self.child.wait().code(), Some(code));
    }
}

/// Answers each request with the status and the body that `respond` returns for its head. Returns the address.
fn serve(mut respond: impl FnMut(&str) -> (&'static str, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let run = move || {
        for mut stream in listener.incoming().flatten() {
            let head: Vec<_> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty())
                .collect();
            let (status, body) = respond(&head.join("\n"));
            // The client may have been stopped.
            let _ = write!(
                stream,
                "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\nConnection: close\r\n\r\n{body}"
            );
        }
    };
    std::thread::Builder::new().spawn(run).unwrap();
    address
}

fn edit(scene: &Scene, message: &str) {
    let patch = json!({ "spec": { "values": { "message": message } } });
    scene.kubectl(&format!("patch release -n bakery bakery-app --type merge -p '{patch}'"));
}

fn results(scene: &Scene, revision: &str) -> String {
    scene.kubectl(&format!(r#"get rolloutchecks -n bakery -o 'jsonpath={{.items[?(@.spec.revision=="{revision}")].spec.result}}'"#))
}

#[test]
fn a_pipeline_only_records_what_its_test_has_found() {
    let Some(registry) = tool("prometheus").and_then(|_| Registry::builder(Generation::Three).start()) else {
        return;
    };
    let (issuer, _runtime) = Issuer::start(&test_bed::folder("issuer"), "ann");
    let Some(scene) = Scene::start(issuer) else { return };
    let mut objects = objects("bakery", 2, &registry.host());
    for stage in objects.iter_mut().filter_map(|it| it.pointer_mut("/spec/rollout/stages/1")) {
        *stage = json!({ "name": "rest", "checks": ["smoke-test"] });
    }
    scene.create(&objects);
    scene.kubectl("apply -k deploy/checks");
    scene.kubectl("create rolebinding -n bakery ci --clusterrole=solar-checker --group=team-of-ci");
    let line = "run --leader-elect=false --metrics-bind-address=off --health-bind-address=off --debug-bind-address=off";
    let controller = scene.process("controller", &scene.cluster.kubeconfig(ADMIN), line);
    controller.start();
    scene.kubectl(
        "wait -n bakery --timeout=2m --for=condition=BootstrapReady target/bakery-0 target/bakery-1",
    );
    scene.reaches("bakery", "Complete");
    Job::start(&scene, "-- false").exits(0);

    controller.pause();
    edit(&scene, "unseen");
    let job = Job::start(&scene, "-- ./missing s3cret").says("has not processed");
    controller.resume();
    job.says("cannot start").exits(1);

    a_test_without_an_answer_records_nothing(&scene);
    the_query_of_the_manual_needs_requests_without_errors(&scene);
    a_repeated_job_takes_a_failure_back_across_a_restart_of_the_api_server(&scene);
}

/// Starts a command that passes once the named pipe `go` is written.
fn held(scene: &Scene, flags: &str) -> Job {
    Job::start(
        scene,
        &format!("{flags} -- sh -c 'rm -f go; mkfifo go; cat go & echo runs $SOLAR_CHECK_STAGE >&2; wait'"),
    )
    .says("runs rest")
}

fn a_test_without_an_answer_records_nothing(scene: &Scene) {
    let folder = scene.cluster.folder();
    Job::start(scene, "-- sh -c 'kill -9 $$'").says("was killed").exits(1);
    Job::start(scene, "--timeout 2s -- tail -f /dev/null").exits(3);
    Job::start(scene, "--link nowhere -- true").says("--link must").exits(1);
    assert_eq!(scene.run("ci", "rollout check bakery/bakery-app smoke-test --pass").0, Some(2));
    Job::start(scene, "--query 1 -- true").exits(2);

    fs::write(folder.join("token"), "s3cret\r\n").unwrap();
    let proxy = serve(|head| match head.lines().find_map(|it| it.strip_prefix("authorization: ")) {
        Some("Bearer s3cret") if head.starts_with("GET /api/") => {
            ("307 Moved\r\nLocation: /login", String::new())
        }
        Some("Basic YTpzM2NyZXQ=") => ("503 Down", json!({ "error": "no store for s3cret" }).to_string()),
        _ => ("400 Wrong", json!({ "errorType": "bad_data" }).to_string()),
    });
    let mimir = serve(|head| match head.lines().find_map(|it| it.strip_prefix("x-scope-orgid: ")) {
        Some(tenant) if head.contains("x-team: bakery") => ("422 No", format!("tenant {tenant} has no data")),
        _ => ("401 Unauthorized", "no org id\n".to_owned()),
    });
    fs::write(folder.join("headers"), "X-Scope-OrgID: s3cret\r\n\r\n").unwrap();
    let ask = |flags: String| Job::start(scene, &format!("--query 1 --prometheus {flags}"));
    for (flags, why) in [
        ("--prometheus-header 'Bearer s3cret'", "NAME: VALUE"),
        ("--prometheus-header-file 'X-Key: s3cret'", "cannot read"),
        ("--prometheus-header-file token", "line 1 of"),
        ("--prometheus-header 'Authorization: s3cret' --prometheus-token-file token", "only one of"),
        ("--above 1 --below -1", "no sample could pass"),
    ] {
        ask(format!("http://{mimir} {flags}")).says(why).exits(1);
    }
    for mut job in [
        ask(format!("http://{mimir}")).says("no org id"),
        ask(format!("http://{mimir} --prometheus-header-file headers --prometheus-header 'X-Team: bakery'"))
            .says("tenant *** has no data"),
        ask(format!("http://{proxy} --prometheus-token-file token")).says("redirects"),
        ask(format!("http://a:s3cret@{proxy}")).says("no store"),
        held(scene, ""),
    ] {
        job.child.signal(Signal::INT);
        job.exits(130);
    }

    let job = held(scene, "");
    edit(scene, "during the test");
    fs::write(folder.join("go"), "").unwrap();
    job.exits(3);
    assert_eq!(scene.kubectl("get rolloutchecks -n bakery -o name"), "");
}

fn the_query_of_the_manual_needs_requests_without_errors(scene: &Scene) {
    // The application is idle at first, then serves requests, and then also fails.
    let phase = Arc::new(AtomicUsize::new(0));
    let (shared, mut count) = (phase.clone(), 0);
    let application = serve(move |_| {
        let phase = shared.load(Ordering::SeqCst);
        count += 100 * phase;
        let lines =
            [200, 500].map(|code| format!("http_requests_total{{app=\"cake\",code=\"{code}\"}} {count}\n"));
        ("200 OK", lines[..phase.max(1)].concat())
    });
    let (folder, address) = (test_bed::folder("prometheus"), format!("127.0.0.1:{}", free_port()));
    let authority = Authority::new(&folder);
    let identity = authority.server();
    let scrape = json!({ "job_name": "cake", "scrape_interval": "1s", "static_configs": [{ "targets": [application] }] });
    let web = json!({ "tls_server_config": { "cert_file": identity.certificate, "key_file": identity.key } });
    let prometheus = Process::new(&tool("prometheus").unwrap(), &folder.join("log")).args([
        format!(
            "--config.file={}",
            scene.write("scrape.json", &json!({ "scrape_configs": [scrape] })).display()
        ),
        format!("--web.config.file={}", scene.write("web.json", &web).display()),
        format!("--storage.tsdb.path={}", folder.join("series").display()),
        format!("--web.listen-address={address}"),
        "--web.route-prefix=/prefix".to_owned(),
    ]);
    let server =
        format!("https://{address}/prefix/ --prometheus-ca-file '{}'", authority.certificate.display());
    let (_, example) = include_str!("../../../docs/topics/checks.md")
        .split_once("```sh\nsolar-controller rollout check bakery/cake smoke-test")
        .unwrap();
    let flags = example.split("```").next().unwrap().replace("\\\n", "");
    let flags = flags.replace("http://prometheus:9090", &server).replace("$JOB_URL", "https://ci.example/1");
    let ask = |query: &str| Job::start(scene, &format!("--prometheus {server} --query '{query}'"));

    let job = Job::start(scene, &flags).says("gives no answer");
    prometheus.start();
    drop(job.says("no result"));
    ask("http_requests_total < 1").says("without `bool`").exits(1);
    ask("sum(").says("refuses --query").exits(1);
    ask("0 / rate(http_requests_total[1m])").says("returns NaN");
    ask("sum(http_requests_total + 1) / sum(http_requests_total + 1)").says("Give --below").exits(1);
    let job = Job::start(scene, &flags).says("returns NaN");
    phase.store(1, Ordering::SeqCst);
    job.exits(0);
    assert_eq!(results(scene, &scene.reaches("bakery", "Complete")), "Passed");
    Job::start(scene, "-- false").exits(0);

    edit(scene, "bad");
    phase.store(2, Ordering::SeqCst);
    ask(r#"2 * count(rate(http_requests_total{code="500"}[1m]))"#).says("returns 2");
    Job::start(scene, &flags).says("which is not below 0.01").exits(1);
}

fn a_repeated_job_takes_a_failure_back_across_a_restart_of_the_api_server(scene: &Scene) {
    let revision = scene.reaches("bakery", "CheckFailed");
    Job::start(scene, "-- true").says("to test it again").exits(1);
    Job::start(scene, &format!("--revision {revision} -- false")).exits(1);
    let job = held(scene, &format!("--revision {revision}"));
    scene.cluster.api.kill();
    fs::write(scene.cluster.folder().join("go"), "").unwrap();
    let job = job.says("cannot read the Release");
    scene.cluster.start_api();
    job.exits(0);
    wait_until("all results are listed", || results(scene, &revision) == "Failed Failed Passed").unwrap();
}
