//! How the cluster is reached: HTTPS_PROXY, NO_PROXY and KUBECONFIG.

use std::net::TcpListener as Std;
use std::time::Duration;

use test_support::program::{Program, program};
use tokio::net::TcpListener;

/// How long the first bytes may take. Only a broken program needs that long.
const PATIENCE: Duration = Duration::from_secs(90);

/// Starts `run` for the HTTPS cluster at `cluster` behind `proxy`, and returns the first bytes that arrive at `to`.
fn first_bytes(cluster: &str, proxy: &str, no_proxy: &str, to: &Std) -> Vec<u8> {
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let server = kube_embedded::Server::builder().build();
    let url = format!("https://{cluster}");
    std::fs::write(&kubeconfig, server.kubeconfig(&url)).unwrap();
    let mut command = program();
    command.args(["run", "--health-bind-address", "off", "--metrics-bind-address", "off"]);
    command.args(["--debug-bind-address", "off", "--kubeconfig"]);
    command.arg(&kubeconfig).env("NO_PROXY", no_proxy);
    command.env("HTTPS_PROXY", proxy);
    let _program = Program::start(command, folder.path());
    let to = to.try_clone().unwrap();
    to.set_nonblocking(true).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let first = async {
            let (stream, _) = TcpListener::from_std(to).unwrap().accept().await.unwrap();
            let mut bytes = vec![0; 1024];
            loop {
                stream.readable().await.unwrap();
                if let Ok(length) = stream.try_read(&mut bytes) {
                    bytes.truncate(length);
                    return bytes;
                }
            }
        };
        tokio::time::timeout(PATIENCE, first).await.expect("nothing arrived")
    })
}

fn listener() -> (Std, String) {
    let listener = Std::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

#[test]
fn requests_to_the_cluster_use_the_proxy_whatever_else_no_proxy_lists() {
    let (proxy, address) = listener();
    let no_proxy = "example.com,192.0/16,cluster.invalid:1,";
    let asked = first_bytes("cluster.invalid:6443", &format!("http://{address}"), no_proxy, &proxy);
    assert!(asked.starts_with(b"CONNECT cluster.invalid:6443 HTTP/1.1"), "{asked:?}");
}

#[test]
fn the_proxy_may_speak_socks() {
    for scheme in ["socks5", "socks5h"] {
        let (proxy, address) = listener();
        let asked = first_bytes("cluster.invalid:6443", &format!("{scheme}://{address}"), "", &proxy);
        assert_eq!(asked.first(), Some(&5), "the version of SOCKS");
    }
}

#[test]
fn a_cluster_on_loopback_is_reached_without_the_proxy() {
    let ((cluster, address), (_proxy, proxy)) = (listener(), listener());
    assert_eq!(first_bytes(&address, &proxy, "", &cluster).first(), Some(&22), "a TLS handshake record");
}

#[test]
fn dev_reaches_its_own_registry_without_the_proxy() {
    let (proxy, address) = listener();
    let mut dev = program();
    dev.args(["dev", "--exit-when-ready", "--api-address=127.0.0.1:0", "--registry-address=127.0.0.1:0"]);
    let ran = dev.env("HTTP_PROXY", &address).env("HTTPS_PROXY", &address).output().unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    proxy.set_nonblocking(true).unwrap();
    assert!(proxy.accept().is_err(), "the proxy got a connection");
}

#[test]
fn a_file_without_a_current_context_does_not_hide_that_of_the_next_file() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["first", "second"].map(|name| folder.path().join(name));
    std::fs::write(&files[0], "current-context: \"\"").unwrap();
    std::fs::write(&files[1], "current-context: lab").unwrap();
    let ran =
        program().arg("status").env("KUBECONFIG", std::env::join_paths(files).unwrap()).output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr);
    assert!(said.contains("context: lab"), "{said}");
}
