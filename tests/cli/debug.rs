//! `debug`, against a running `dev`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use test_bed::{Authority, Guarded, free_port};
use tokio::time::Instant;

use super::browser::Browser;
use super::{Dev, program, run, text};

#[test]
fn debug_keeps_its_output_up_to_date() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path(), &[]);
    let page = dev.printed.iter().find_map(|line| line.strip_prefix("Debug pages on ")).unwrap();
    let mut command = program();
    command.args(["debug", "--watch", "--address", page]).stdout(Stdio::piped());
    let mut child = Guarded::spawn(&mut command);
    let lines = BufReader::new(child.stdout().unwrap()).lines().map_while(Result::ok);
    // The test ends when the page was printed twice.
    let times: Vec<_> = lines.filter(|line| line.contains(" Targets are ready. ")).take(2).collect();
    assert!(times.len() == 2 && times[0] != times[1] && !times[0].contains('\x1b'), "{times:?}");
    assert!(dev.interrupt());
}

/// A browser loads the page with its content security policy.
#[test]
fn a_browser_shows_the_verdict_without_scripts() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"), &[]);
    let page = dev.printed.iter().find_map(|line| line.strip_prefix("Debug pages on ")).unwrap();
    browser.open(page);
    browser.shows(&["Nothing is stuck"]);
    assert_eq!(browser.get("document.scripts.length"), 0);
    // Otherwise the browser refuses the style.
    assert!(!browser.complaints.concat().contains("style"), "{:?}", browser.complaints);
    browser.screenshot("debug");
    assert!(dev.interrupt());
}

#[test]
fn debug_sends_a_token_over_tls_only() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new(folder.path());
    let identity = authority.server();
    let [ca, certificate, key] =
        [&authority.certificate, &identity.certificate, &identity.key].map(|file| file.to_str().unwrap());
    let port = free_port();
    let data = folder.path().join("data");
    let files = ["--metrics-cert-file", certificate, "--metrics-key-file", key, "--metrics-secure"];
    let dev = Dev::start(&data, &[&files[..], &["--debug-bind-address", &format!(":{port}")]].concat());
    assert!(dev.printed.iter().any(|line| line.starts_with("Debug pages on https://")), "{:?}", dev.printed);

    let [kubeconfig, with_token, token] =
        [data.join("kubeconfig"), folder.path().join("with-token"), folder.path().join("token")];
    let config = fs::read_to_string(&kubeconfig).unwrap();
    fs::write(&with_token, config.replace("user: {}", "user: { token: hidden }")).unwrap();
    fs::write(&token, "hidden\n").unwrap();
    let [kubeconfig, with_token, token] =
        [&kubeconfig, &with_token, &token].map(|file| file.to_str().unwrap());
    let (secure, by_address) = (format!("https://localhost:{port}"), format!("https://127.0.0.2:{port}"));
    let plain = format!("localhost:{port}");
    for (flags, code, says) in [
        (&["--address", &*secure, "--ca-file", ca, "--kubeconfig", with_token][..], 0, "Targets are ready"),
        (&["--address", &secure, "--ca-file", ca, "--token-file", token], 0, "Targets are ready"),
        (
            &[
                "--address",
                &by_address,
                "--ca-file",
                ca,
                "--token-file",
                token,
                "--tls-server-name",
                "localhost",
            ],
            0,
            "Targets are ready",
        ),
        (&["--address", &by_address, "--ca-file", ca, "--token-file", token], 1, "certificate"),
        (&["--address", &secure, "--token-file", token], 1, "certificate"),
        (
            &["--address", &secure, "--ca-file", ca, "--kubeconfig", kubeconfig],
            1,
            "name the file with --token-file",
        ),
        (
            &["--address", &secure, "--ca-file", "/no/ca", "--token-file", token],
            1,
            "cannot read /no/ca: No such file",
        ),
        (&["--address", &secure, "--token-file", "/no/token"], 1, "cannot read /no/token: No such file"),
        (&["--address", &plain, "--token-file", token], 2, "--token-file needs --address https://localhost:"),
    ] {
        let ran = run(&[&["debug"], flags].concat());
        let said = text(&ran.stdout) + &text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(code), "{flags:?}: {said}");
        assert!(said.contains(says) && !said.contains("hidden"), "{flags:?}: {said}");
        assert!(code == 0 || said.lines().count() == 1, "{flags:?}: {said}");
    }
    assert!(dev.interrupt());
}

#[test]
fn debug_prints_the_answer_to_bad_input_in_one_line() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path(), &["--no-examples"]);
    let page = dev.printed.iter().find_map(|line| line.strip_prefix("Debug pages on ")).unwrap();
    for (input, says) in [
        (&["target/fleet/no"][..], "error: the controller knows no Target fleet/no: check the name"),
        (&["pod/fleet/a"], "error: there is no kind \"pod\": use one of "),
        (&["--actors", "state=busy"], "error: there is no state \"busy\": use one of "),
        (&["--window", "2m"], "error: window must be more than 0s and at most 60s"),
    ] {
        let ran = run(&[&["debug", "--address", page], input].concat());
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(1), "{input:?}: {said}");
        assert!(said.starts_with(says) && said.lines().count() == 1, "{input:?}: {said}");
    }
    assert!(dev.interrupt());
}

#[test]
fn debug_says_what_to_do_without_a_controller() {
    let address = format!("127.0.0.1:{}", free_port());
    let start = Instant::now();
    let ran = run(&["debug", "--address", &address]);
    assert!(start.elapsed() >= Duration::from_secs(2), "a port-forward may need a moment");
    let said = text(&ran.stderr);
    assert_eq!(ran.status.code(), Some(1), "{said}");
    assert!(said.starts_with(&format!("error: no controller answers at {address}: ")), "{said}");
    assert!(said.contains("Connection refused") && said.lines().count() == 1, "{said}");
}

#[test]
fn debug_recognises_another_http_server() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path(), &["--no-examples"]);
    let servers = dev.printed.iter().find_map(|line| line.strip_prefix("Kubernetes API on http://")).unwrap();
    let (api, registry) = servers.split_once(", OCI registry on http://").unwrap();
    for address in [api, registry] {
        let ran = run(&["debug", "--address", address]);
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(1), "{said}");
        let expected =
            format!("error: no controller answers at {address}: this is another HTTP server. Find ");
        assert!(said.starts_with(&expected) && said.lines().count() == 1, "{said}");
    }
    assert!(dev.interrupt());
}
