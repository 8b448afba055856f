//! Makes a server on this machine seem far away.

use std::time::Duration;

use bytes::Bytes;
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The time that a request and its response spend on the way.
pub const ROUND_TRIP: Duration = Duration::from_millis(20);
/// The most reads that are on their way in one direction of a connection.
const ON_THE_WAY: usize = 1_000;

/// Returns an address that leads to `server` with a delay, as long as `runtime` runs.
pub fn far_from(runtime: &Runtime, server: &str) -> String {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a free port");
    let (address, server) = (listener.local_addr().expect("an address").to_string(), server.to_owned());
    runtime.spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(connect(client, server.clone()));
        }
    });
    address
}

async fn connect(client: TcpStream, server: String) -> io::Result<()> {
    let server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
    tokio::join!(forward(from_client, to_server), forward(from_server, to_client));
    Ok(())
}

/// Copies bytes until either side closes its connection.
async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (send, mut arriving) = mpsc::channel(ON_THE_WAY);
    let read = async move {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let due = Instant::now() + ROUND_TRIP / 2;
            if send.send((due, Bytes::copy_from_slice(&buffer[..length]))).await.is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((due, bytes)) = arriving.recv().await {
            tokio::time::sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read, write);
}
