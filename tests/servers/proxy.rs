//! A TCP proxy between a controller process and its API server.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use test_support::test_cluster::TestCluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The first responses of a connection, which do not count towards a cut: the TLS handshake and one request.
/// Otherwise the watches that reconnect after a cut would cause the next one.
const FREE_RESPONSES: u32 = 3;

/// What the proxy does with connections.
#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// How often all connections were cut.
    cuts: u64,
    /// The number of counted responses from one cut to the next.
    cut_every: Option<u64>,
    /// The number of counted responses.
    responses: u64,
    /// The number of responses that were replaced by a cut.
    lost: u64,
    /// Nothing is forwarded any more, but connections stay open.
    silent: bool,
}

impl State {
    /// Counts a response. Returns whether all connections are cut in its place.
    fn count_response(&mut self) -> bool {
        self.responses += 1;
        let is_lost = self.cut_every.is_some_and(|every| self.responses.is_multiple_of(every));
        if is_lost {
            self.cuts += 1;
            self.lost += 1;
        }
        is_lost
    }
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

    /// Cuts all connections in place of every n-th response. The process gets equally far between two cuts, however
    /// slow the machine is.
    pub fn cut_every(&self, responses: u64) {
        self.state.send_modify(|state| state.cut_every = Some(responses));
    }

    /// Cuts all connections, and waits until they are closed. The process must be suspended, or it would open new ones.
    pub fn cut_all(&self, cluster: &TestCluster) {
        cluster.until("all connections are closed", None, || {
            self.state.send_modify(|state| state.cuts += 1);
            self.connections() == 0
        });
    }

    /// Returns the number of open connections.
    pub fn connections(&self) -> usize {
        // Each has one receiver.
        self.state.receiver_count()
    }

    /// Returns the number of cuts that [`Self::cut_every`] has caused.
    pub fn lost_responses(&self) -> u64 {
        self.state.borrow().lost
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
            () = forward(&mut near, &mut far, &state) => return,
        }
    };
    if is_cut {
        // `cut_all` takes the end of `told` as the sign that both are closed.
        drop((near, far));
    } else {
        // Keep both connections open.
        std::future::pending::<()>().await;
    }
}

/// Forwards data until one side closes. It may be encrypted, so the server's first data after the client's counts as a
/// response.
async fn forward(near: &mut TcpStream, far: &mut TcpStream, state: &watch::Sender<State>) {
    // Small writes must not wait for the acknowledgement of earlier ones.
    near.set_nodelay(true).ok();
    far.set_nodelay(true).ok();
    let (mut from_client, mut to_client) = near.split();
    let (mut from_server, mut to_server) = far.split();
    let has_asked = AtomicBool::new(false);
    let requests = async {
        let mut buffer = vec![0_u8; 1 << 16];
        while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
            has_asked.store(true, Ordering::Relaxed);
            if to_server.write_all(&buffer[..length]).await.is_err() {
                break;
            }
        }
    };
    let responses = async {
        let (mut buffer, mut count) = (vec![0_u8; 1 << 16], 0);
        while let Ok(length @ 1..) = from_server.read(&mut buffer).await {
            if has_asked.swap(false, Ordering::Relaxed) {
                count += 1;
                if count > FREE_RESPONSES && state.send_if_modified(State::count_response) {
                    break;
                }
            }
            if to_client.write_all(&buffer[..length]).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        () = requests => {}
        () = responses => {}
    }
}
