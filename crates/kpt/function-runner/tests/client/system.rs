//! The client against the grpc-go server in `tests/go`.

use std::io::{BufRead as _, BufReader, ErrorKind};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::{client_for, request};

/// A server that exits when it is dropped.
struct GoServer {
    process: Child,
    address: String,
}

impl GoServer {
    /// Builds and starts the server. Returns `None` if Go is not installed, except in CI.
    fn start() -> Option<Self> {
        let process = Command::new("go")
            .args(["run", "."])
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/go"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let mut process = match process {
            Err(error) if error.kind() == ErrorKind::NotFound && std::env::var_os("CI").is_none() => {
                return None;
            }
            process => process.expect("cannot run `go`"),
        };
        let output = BufReader::new(process.stdout.take().unwrap());
        let address = output.lines().next().expect("the Go server did not start").unwrap();
        Some(Self { process, address })
    }
}

impl Drop for GoServer {
    fn drop(&mut self) {
        // `wait` closes the server's standard input first.
        let _ = self.process.wait();
    }
}

#[tokio::test]
async fn grpc_go_keeps_the_connection_of_a_slow_function() {
    let Some(server) = GoServer::start() else {
        eprintln!("skipped: Go is not installed");
        return;
    };
    // Each answer resets the server's count of pings, so the other calls need their own connection.
    let [client, control] = [(); 2].map(|()| client_for(&server.address, Duration::from_secs(3600)));
    let pass_two_minutes = async {
        control.evaluate(request("await")).await.unwrap();
        for _ in 0..120 {
            tokio::time::pause();
            tokio::time::advance(Duration::from_secs(1)).await;
            tokio::time::resume();
            // The round trip gives the server time to answer a ping.
            control.evaluate(request("echo")).await.unwrap();
        }
        control.evaluate(request("finish")).await.unwrap();
    };
    let (outcome, ()) = tokio::join!(client.evaluate(request("slow")), pass_two_minutes);
    assert_eq!(outcome.unwrap().resource_list, "items: []");
}
