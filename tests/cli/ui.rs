//! The page of `dev` in a browser, and `ui` with a real API server.

mod incidents;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use test_bed::{ADMIN, Cluster, Guarded, wait_until};

use super::browser::Browser;
use super::{Dev, program, run, text};

fn kubectl(kubeconfig: &Path, line: &str) {
    let mut command = Command::new(test_bed::tool("kubectl").unwrap());
    command
        .env("KUBECONFIG", kubeconfig)
        .env("HOME", kubeconfig.parent().unwrap())
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    let ran = command.args(["-n", "fleet"]).args(shlex::split(line).unwrap()).output().unwrap();
    assert!(ran.status.success(), "{line}: {}", text(&ran.stderr));
}

pub(super) fn address(line: &str) -> Option<&str> {
    line.strip_prefix("The fleet on http://")?.strip_suffix('/')
}

/// Returns the response with its head.
pub(super) fn request(address: &str, line: &str, host: &str) -> String {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    write!(stream, "{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Pauses and undoes the rollout of `fleet/sales`, which waits for an approval.
fn steer(browser: &mut Browser, url: &str, kubectl: &impl Fn(&str)) {
    let release = format!("{url}/releases/fleet/sales");
    let ask = |browser: &mut Browser, label: &str, texts: &[&str]| {
        let button =
            format!("[...document.querySelectorAll('a.button')].find(it => it.innerText == '{label}')");
        browser.until(&format!("!!{button}"));
        browser.get(&format!("{button}.click()"));
        browser.shows(texts);
    };
    let confirm =
        |browser: &mut Browser| browser.get("document.querySelector('form[method=post] button').click()");
    browser.open(&release);
    ask(browser, "Expedite", &["Why is it urgent?"]);
    browser.get("document.querySelector('input[name=reason]').value = 'a <b> & c'; document.querySelector('.panel button').click()");
    browser.shows(&["Expedite?", "still stops on failures"]);
    let posted =
        browser.get("new URL(document.querySelector('form[method=post]').action).searchParams.get('reason')");
    assert_eq!(posted, "a <b> & c");

    browser.open(&release);
    ask(browser, "Pause", &["Pause?", "is paused"]);
    confirm(browser);
    ask(
        browser,
        "Undo",
        &["Undo?", "is withdrawn from 1 Target", r#""fleet/podinfo-6.7.1" "fleet/podinfo-6.7.0""#],
    );
    browser.open(&release);
    ask(browser, "Resume", &["Resume?", "is resumed"]);

    // The revision is withdrawn while the question is open. A resume would now roll it out again.
    let revision = browser.get("new URLSearchParams(location.search).get('revision')");
    let request = serde_json::json!({ "id": "test", "revision": revision, "action": "Undo" });
    kubectl(&format!("annotate release sales 'solar.opendefense.cloud/rollout-request={request}'"));
    kubectl("wait release/sales --for=jsonpath={.status.rollout.withdrawn[0].revision} --timeout=2m");
    confirm(browser);
    browser.shows(&["Nothing was changed", "has become withdrawn"]);

    browser.open(&release);
    browser.follow("td a.button[href*='/undo?']");
    browser.shows(&["Undo to r", "is set to revision"]);
    confirm(browser);
    browser.shows(&["Wants fleet/podinfo-6.7.0"]);
}

#[test]
fn a_browser_follows_a_fleet_with_failures_a_silence_and_a_rollout() {
    let Some(mut browser) = test_bed::tool("kubectl").and_then(|_| Browser::start()) else { return };
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path(), &[]);
    let url = format!("http://{}", dev.printed.iter().find_map(|line| address(line)).unwrap());
    let kubectl = |line: &str| kubectl(&folder.path().join("kubeconfig"), line);
    let patch =
        |object: &str, spec: &str| kubectl(&format!(r#"patch {object} --type merge -p '{{"spec":{spec}}}'"#));
    browser.open(&format!("{url}/"));
    browser.shows(&["4 of 4 Targets are current"]);
    browser.screenshot("healthy");
    browser.get("document.querySelector('input').value = 'typed'; scrollTo(0, 40)");

    kubectl("create -f examples/06-rollout.yaml --validate=false");
    browser.until("document.title.startsWith('9 of 9 Targets are current')");
    kubectl("wait release/sales --for=condition=RolledOut --timeout=2m");
    let stages = r#"[{"name":"canary","targetSelector":{"matchLabels":{"sales":"canary"}},"soak":"1s"},{"name":"rest","approval":"Manual"}]"#;
    patch(
        "release sales",
        &format!(r#"{{"componentVersionRef":{{"name":"podinfo-6.7.1"}},"rollout":{{"stages":{stages}}}}}"#),
    );
    patch("release web-next", r#"{"values":{"simulatedFailure":"out of memory","password":"hunter2"}}"#);
    patch("target edge-1", r#"{"reportInterval":"1s","userdata":{"token":"hunter2"}}"#);
    kubectl("label target edge-1 --overwrite solar.opendefense.cloud/simulate=silent");
    browser.shows(&[
        "3 of 9 Targets need attention",
        "rollout approve fleet/sales --revision r",
        "1 of 1 done",
        "0 of 4 done",
        "2 Failed 1 Silent 0 Updating 4 Behind 2 Current",
    ]);
    browser.until(r"/2 Targets.*out of memory.*1 Target.*has not reported/s.test(document.querySelector('.columns').innerText)");
    assert_eq!(
        browser.get("[scrollY, document.querySelector('input').value]"),
        serde_json::json!([40, "typed"])
    );
    browser.get("document.querySelector('input').value = ''; scrollTo(0, 0)");
    browser.screenshot("fleet");

    let names = "[...document.querySelectorAll('.grid tbody th')].map(it => it.innerText.slice(6)).join(' ')";
    for (query, expected) in [
        ("state=failed", "lab staging"),
        ("state=behind", "sales-1 sales-2 sales-3 sales-4"),
        ("state=current", "edge-2 sales-0"),
        ("state=ready", "sales-1 sales-2 sales-3 sales-4 edge-2 sales-0"),
        ("label=sales%3Dcanary", "sales-0"),
        ("release=web-stable", "edge-1 edge-2"),
        ("namespace=other", ""),
    ] {
        browser.open(&format!("{url}/?{query}"));
        assert_eq!(browser.get(names), expected, "{query}");
    }
    for (name, path, texts) in [
        (
            "groups",
            "/?group=label:sales",
            &["sales=fleet 4 4 behind", "without this label 4 1 current 1 silent 2 failed"][..],
        ),
        ("releases", "/releases", &["fleet/sales 6.7.1 1 current 4 behind AwaitingApproval"]),
        (
            "release",
            "/releases/fleet/sales",
            &[
                "6.7.0 (r",
                ") Behind 4",
                "6.7.1 Current 1 fleet/sales-0",
                "New fleet/podinfo-6.7.1",
                "Stable fleet/podinfo-6.7.0",
            ],
        ),
        ("activity", "/activity", &["fleet/sales", "NewRevision", "AwaitingApproval", "InstallFailed"]),
        ("manual", "/docs/troubleshoot#a-cluster-is-silent", &["A cluster is silent"]),
        ("catalog", "/catalog", &["example-com-greeter-1-0-0 Available", "fleet/sales (5 Targets)"]),
        ("silent", "/targets/fleet/edge-1", &["Last report", "Check the agent on that cluster"]),
        (
            "target",
            "/targets/fleet/lab",
            &["Cause: TargetReport fleet/lab", "6.8.0 Failed", "trace target/fleet/lab", "out of memory"],
        ),
    ] {
        browser.open(&format!("{url}{path}"));
        browser.shows(texts);
        assert_eq!(browser.get("document.documentElement.outerHTML.includes('hunter2')"), false, "{path}");
        browser.screenshot(name);
    }
    patch("release web-next", r#"{"values":{"simulatedFailure":"\"><img src=x onerror=alert(1)>"}}"#);
    browser.shows(&["<img src=x onerror=alert(1)>"]);
    assert_eq!(browser.get("document.images.length"), 0);
    browser.get("document.querySelector('tbody a').focus()");
    browser.press_enter();
    browser.shows(&["What runs where"]);
    assert_eq!(browser.complaints, [""; 0]);
    steer(&mut browser, &url, &kubectl);
    assert!(dev.interrupt());
    browser.shows(&["The connection is lost"]);
}

#[test]
fn a_user_sees_a_note_for_all_that_is_missing_and_websites_see_nothing() {
    assert_eq!(run(&["ui", "--address", ":0"]).status.code(), Some(2));
    let Some(cluster) =
        test_bed::tool("kubectl").and_then(|_| Cluster::builder().user("reader", &[]).start())
    else {
        return;
    };
    let admin = |line: &str| kubectl(&cluster.kubeconfig(ADMIN), line);
    admin("create namespace fleet");
    admin("create role reader --verb=get,list,watch --resource=*.solar.opendefense.cloud");
    let mut command = program();
    command
        .args(["ui", "--address", "127.0.0.1:0", "-n", "fleet", "--kubeconfig"])
        .arg(cluster.kubeconfig("reader"));
    let mut ui = Guarded::spawn(command.stdout(Stdio::piped()));
    let line = BufReader::new(ui.stdout().unwrap()).lines().next().unwrap().unwrap();
    let address = address(&line).unwrap();
    let shows = |texts: &[&str]| {
        let mut page = String::new();
        let waited = wait_until("the page has the texts", || {
            page = request(address, "GET /", address);
            texts.iter().all(|it| page.contains(it))
        });
        assert!(waited.is_ok(), "{texts:?}: {page}");
    };
    shows(&["The state of the fleet is not known", "you may not list", "script-src 'self'"]);
    admin("create rolebinding reader --role=reader --user=reader");
    shows(&["the CRD is not installed"]);
    admin("apply --server-side -f crds/");
    admin("delete crd targetreports.solar.opendefense.cloud");
    admin("wait --for=condition=Established crd --all");
    admin("create -f examples/06-rollout.yaml");
    shows(&["5 of 5 Targets are updating", "out of date: TargetReport. </b>Cause: the CRD is not installed"]);
    for (line, host, status) in [
        ("POST /", address, 405),
        ("GET /", "evil.example", 403),
        ("GET /targets/fleet/%3Cb%3E", address, 404),
    ] {
        let response = request(address, line, host);
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")) && !response.contains("sales-0"),
            "{response}"
        );
    }
}
