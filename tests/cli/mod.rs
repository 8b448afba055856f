//! The program as users start it.

mod answers;
mod browser;
mod chat;
mod connections;
mod convert;
mod convert_metadata;
mod convert_render;
mod convert_steps;
mod data_dir;
mod debug;
mod design;
mod fleet;
mod folders;
mod issuer;
mod links;
mod manual;
mod oidc;
mod package;
mod package_controller;
mod package_git;
mod package_sync;
mod review;
mod scene;
mod severities;
mod sites;
mod team;
mod ui;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use test_bed::Guarded;

fn program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_solar-controller"))
}

fn run(arguments: &[&str]) -> Output {
    program().args(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A running `dev`. It is killed when this value is dropped, or when the test process ends.
struct Dev {
    child: Guarded,
    printed: Vec<String>,
}

impl Dev {
    /// Starts `dev` on free ports and reads its output up to the last line.
    fn start(folder: &Path, more: &[&str]) -> Self {
        Self::start_at(folder, "127.0.0.1:0", more)
    }

    /// As [`Self::start`], with the registry at a given address.
    fn start_at(folder: &Path, registry: &str, more: &[&str]) -> Self {
        Self::start_until(folder, registry, more, "Ctrl-C")
    }

    /// As [`Self::start_at`], but reads only up to a line that starts with `end`.
    fn start_until(folder: &Path, registry: &str, more: &[&str], end: &str) -> Self {
        Self::spawn(program(), folder, registry, more, end)
    }

    /// As [`Self::start_until`], with a prepared `command`.
    fn spawn(mut command: Command, folder: &Path, registry: &str, more: &[&str], end: &str) -> Self {
        command
            .args(["dev", "--api-address", "127.0.0.1:0", "--registry-address", registry, "--data-dir"])
            .arg(folder)
            .args(more)
            .stdout(Stdio::piped());
        let mut child = Guarded::spawn(&mut command);
        let lines = BufReader::new(child.stdout().unwrap()).lines();
        let mut printed = Vec::new();
        for line in lines {
            let line = line.unwrap();
            let last = line.starts_with(end);
            printed.push(line);
            if last {
                break;
            }
        }
        Self { child, printed }
    }

    /// Sends SIGINT as Ctrl-C does, and returns whether the exit code is 0.
    fn interrupt(mut self) -> bool {
        test_bed::signal(self.child.id(), test_bed::Signal::INT);
        self.child.wait().success()
    }
}

#[test]
fn dev_ends_with_the_page_an_export_and_three_commands_and_exits_cleanly_on_ctrl_c() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("a folder"), &[]);
    let lines: Vec<_> = dev.printed.iter().filter(|line| !line.is_empty()).collect();
    let [.., page, _heading, export, status, examples, design, _end] = lines[..] else { panic!("{lines:?}") };
    assert!(ui::address(page).is_some(), "{lines:?}");
    for (command, part) in [
        (status, "\n\nChecked: 4 Targets\n"),
        (examples, "# Try the controller without a cluster\n"),
        (design, "# The design"),
    ] {
        let ran = Command::new("sh").args(["-c", &format!("{export} && {command}")]).output().unwrap();
        assert!(ran.status.success() && text(&ran.stdout).contains(part), "{command}: {ran:?}");
    }
    assert!(dev.interrupt());
}

#[test]
fn dev_names_no_port_that_is_off_and_no_example_that_it_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--no-examples", "--metrics-bind-address=off", "--debug-bind-address=off"];
    let dev = Dev::start(folder.path(), &flags);
    let printed = dev.printed.join("\n");
    assert!(printed.contains("  export KUBECONFIG="), "{printed}");
    for absent in ["Metrics on", "Debug pages on", "SOLAR_DEBUG_ADDRESS", "/fleet", "-n fleet"] {
        assert!(!printed.contains(absent), "{printed}");
    }
    assert!(dev.interrupt());
}

/// The port is open before the API server is ready, so the first request has to wait.
#[test]
fn the_first_request_to_dev_already_finds_the_crds() {
    let port = test_bed::free_port();
    let address = format!("127.0.0.1:{port}");
    let mut command = program();
    command.args([
        "dev",
        "--api-address",
        &address,
        "--registry-address=127.0.0.1:0",
        "--leader-elect=false",
    ]);
    let _dev = Guarded::spawn(command.stdout(Stdio::null()));
    let mut stream = None;
    test_bed::wait_until("the port is open", || {
        stream = TcpStream::connect(&address).ok();
        stream.is_some()
    })
    .unwrap();
    let mut stream = stream.unwrap();
    let path = "/apis/solar.opendefense.cloud/v1alpha1/targets";
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer).unwrap();
    assert_eq!(answer.trim_end(), "HTTP/1.1 200 OK");
}

#[test]
fn an_invalid_flag_or_value_is_rejected_with_the_reason() {
    for (arguments, says) in [
        (vec!["dev", "--no-such-flag"], "unexpected argument '--no-such-flag'"),
        (vec!["dev", "--timeout", "soon"], "\"soon\" is not a duration: write it like 90s, 5m or 1h30m"),
        (vec!["dev", "--timeout=-5s"], "\"-5s\" is less than zero"),
        (vec!["dev", "--api-address", "here"], "invalid value 'here' for '--api-address <HOST:PORT>'"),
        (
            vec!["dev", "--registry-address", "here"],
            "write it like 127.0.0.1:8080, localhost:8080, [::1]:8080",
        ),
        (vec!["dev", "--max-concurrent-renders", "many"], "invalid value 'many'"),
        (vec!["nonsense"], "unrecognized subcommand 'nonsense'"),
    ] {
        let ran = run(&arguments);
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(2), "{arguments:?}: {said}");
        assert!(said.contains(says), "{arguments:?}: {said}");
    }
}

#[test]
fn a_port_in_use_is_reported_with_its_flag() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    for (flag, other) in [("--api-address", "--registry-address"), ("--registry-address", "--api-address")] {
        let ran = run(&["dev", flag, &address, other, "127.0.0.1:0"]);
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(1), "{said}");
        assert!(said.contains(&format!("cannot listen on {address} ({flag})")), "{said}");
        assert!(said.contains(&format!("choose another one with {flag}")), "{said}");
    }
}

#[test]
fn a_timeout_names_the_targets_that_are_not_ready() {
    let ran = run(&[
        "dev",
        "--exit-when-ready",
        "--timeout",
        "0s",
        "--api-address",
        "127.0.0.1:0",
        "--registry-address",
        "127.0.0.1:0",
    ]);
    let said = text(&ran.stderr);
    assert_eq!(ran.status.code(), Some(1), "{said}");
    assert!(said.contains("fleet/edge-1"), "{said}");
}

#[test]
fn crds_prints_every_crd() {
    let ran = run(&["crds"]);
    assert!(ran.status.success());
    let printed = text(&ran.stdout);
    assert_eq!(printed.matches("kind: CustomResourceDefinition").count(), solar_api::crds().len());
}
