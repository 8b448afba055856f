//! A TCP proxy between a controller process and its API server.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use test_support::test_cluster::TestCluster;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// What the proxy does with connections.
#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// How often all connections were cut.
    cuts: u64,
    /// The number of connections that were cut.
    cut: u64,
    /// Nothing is forwarded any more, but connections stay open.
    silent: bool,
}

/// The proxy. Its tasks end with the runtime of the test.
pub struct Proxy {
    state: Arc<watch::Sender<State>>,
    /// A kubeconfig that uses the proxy.
    pub kubeconfig: PathBuf,
}

#[allow(clippy::disallowed_methods, reason = "its tasks belong to the test's runtime and end with it")]
impl Proxy {
    /// Starts a proxy for the process `who`.
    pub fn start(cluster: &TestCluster, who: &str) -> Self {
        let kubeconfig = cluster.kubeconfig(who);
        let text = std::fs::read_to_string(&kubeconfig).unwrap();
        let port = text.split("127.0.0.1:").nth(1).unwrap();
        let port: String = port.chars().take_while(char::is_ascii_digit).collect();
        let server = format!("127.0.0.1:{port}");
        let listener = cluster.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let own = listener.local_addr().unwrap().to_string();
        std::fs::write(&kubeconfig, text.replace(&server, &own)).unwrap();

        let state = Arc::new(watch::Sender::new(State::default()));
        let told = state.clone();
        cluster.runtime.spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(pass(near, server.clone(), told.clone()));
            }
        });
        Self { state, kubeconfig }
    }

    /// Cuts all connections every second from now on.
    pub fn cut_every_second(&self, cluster: &TestCluster) {
        let state = self.state.clone();
        cluster.runtime.spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_secs(1)).await;
                state.send_modify(|state| state.cuts += 1);
            }
        });
    }

    /// Cuts all connections, and waits until they are closed. The process must be suspended, or it would open new ones.
    pub fn cut_all(&self, cluster: &TestCluster) {
        cluster.until("all connections are closed", None, || {
            self.state.send_modify(|state| state.cuts += 1);
            // Each open connection has one receiver.
            self.state.receiver_count() == 0
        });
    }

    /// The number of connections that were cut.
    pub fn cut(&self) -> u64 {
        self.state.borrow().cut
    }

    /// Stops forwarding data; connections stay open.
    pub fn stop_forwarding(&self) {
        self.state.send_modify(|state| state.silent = true);
    }
}

async fn pass(mut near: TcpStream, server: String, state: Arc<watch::Sender<State>>) {
    let mut told = state.subscribe();
    let cuts = told.borrow().cuts;
    let Ok(mut far) = TcpStream::connect(&server).await else { return };
    let is_cut = {
        let ends = told.wait_for(|now| now.silent || now.cuts > cuts);
        tokio::select! {
            biased;
            now = ends => now.is_ok_and(|now| !now.silent),
            _ = copy_bidirectional(&mut near, &mut far) => return,
        }
    };
    if is_cut {
        // `cut_all` takes the end of `told` as the sign that both are closed.
        drop((near, far));
        state.send_modify(|state| state.cut += 1);
    } else {
        // Keep both connections open.
        std::future::pending::<()>().await;
    }
}
