//! The built binary as a process: its log, health and metrics.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use serde_json::Value;
use test_bed::Guarded;

/// Returns the path of the binary. Cargo names it, except when a test program is started by hand.
pub fn path() -> PathBuf {
    let beside_deps =
        || std::env::current_exe().unwrap().parent().unwrap().with_file_name("solar-controller");
    std::env::var_os("CARGO_BIN_EXE_solar-controller").map_or_else(beside_deps, PathBuf::from)
}

/// The binary, without the cluster and proxy variables of this environment.
pub fn program() -> Command {
    let mut program = Command::new(path());
    for variable in
        ["KUBECONFIG", "KUBERNETES_SERVICE_HOST", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"]
    {
        program.env_remove(variable);
    }
    program
}

/// Asserts that no line contains a test password or a token for a test API server.
pub fn assert_no_secrets(log: &str) {
    // Plain, and base64-encoded as in HTTP headers and Secrets.
    let secrets = ["solar-dev", "c29sYXI6c29sYXItZGV2", "token-of-", "Bearer ", "eyJ"];
    for line in log.lines() {
        assert!(!secrets.iter().any(|secret| line.contains(secret)), "a secret is logged: {line}");
    }
}

/// The log of a process.
#[derive(Clone)]
pub struct Log(PathBuf);

impl Log {
    /// Everything logged so far.
    pub fn text(&self) -> String {
        std::fs::read_to_string(&self.0).unwrap()
    }

    /// The log line of the start.
    pub fn started_line(&self) -> Option<Value> {
        let text = self.text();
        let mut lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.find(|line| line["message"] == "solar-controller starts")
    }

    /// Whether a line with this message has this value in this field.
    pub fn says(&self, message: &str, field: &str, value: &Value) -> bool {
        let text = self.text();
        let mut lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.any(|line| line["message"] == message && line[field] == *value)
    }
}

/// The running process. It is killed when this value is dropped, or when the test process ends.
pub struct Program {
    child: Guarded,
    /// Its standard error.
    pub log: Log,
    /// Address of the health server.
    pub health: String,
    /// Address of the metrics server.
    pub metrics: String,
}

impl Program {
    /// Starts `command` and writes its log to `folder`.
    pub fn start(mut command: Command, folder: &Path) -> Self {
        let number = std::fs::read_dir(folder).unwrap().count();
        let log = folder.join(format!("log-{number}"));
        let child = Guarded::spawn(command.stdout(Stdio::null()).stderr(File::create(&log).unwrap()));
        Self { child, log: Log(log), health: String::new(), metrics: String::new() }
    }

    /// Status code and body of `/healthz` and similar paths.
    pub fn health(&self, path: &str) -> (u16, String) {
        get(&self.health, path)
    }

    /// Returns the status code and body of `/healthz` and similar paths. Like a kubelet, it allows three attempts, because
    /// the probe gives the actors less than a second.
    pub fn probe(&self, path: &str) -> (u16, String) {
        let has_result = |(code, text): &(u16, String)| *code != 0 && !text.ends_with(" not answer\n");
        (0..2).map(|_| self.health(path)).find(has_result).unwrap_or_else(|| self.health(path))
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: test_bed::Signal) {
        test_bed::signal(self.child.id(), signal);
    }

    /// The exit status, if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.ended()
    }
}

/// Status code and body of a GET request; code 0 if there was no answer.
pub fn get(address: &str, path: &str) -> (u16, String) {
    let asked = || {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        std::io::Result::Ok(answer)
    };
    let answer = asked().unwrap_or_default();
    let code = answer.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or_default();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    assert!(!head.to_lowercase().contains("chunked"), "{head}");
    (code, body.to_owned())
}
