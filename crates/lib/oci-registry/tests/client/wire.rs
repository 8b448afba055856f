//! A scripted HTTP server that records requests as they arrive.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

#[derive(Clone, Debug)]
pub struct Received {
    pub method: String,
    pub target: String,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl Received {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

pub struct Wire {
    pub host: String,
    received: Arc<Mutex<Vec<Received>>>,
    _server: JoinSet<()>,
}

impl Wire {
    /// Answers each request with the text of `script`, and closes the connection.
    pub async fn start(script: impl Fn(&Received) -> String + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let host = listener.local_addr().expect("its address").to_string();
        let received: Arc<Mutex<Vec<Received>>> = Arc::default();
        let (mut server, kept) = (JoinSet::new(), received.clone());
        server.spawn(async move {
            loop {
                let mut stream = BufReader::new(listener.accept().await.expect("a connection").0);
                let request = read(&mut stream).await;
                let response = script(&request);
                kept.lock().unwrap().push(request);
                // The client may stop reading.
                let _ = stream.write_all(response.as_bytes()).await;
            }
        });
        Self { host, received, _server: server }
    }

    pub fn received(&self) -> Vec<Received> {
        self.received.lock().unwrap().clone()
    }
}

/// Returns a response of a registry whose body ends with the connection.
pub fn response(status: u16, header: &str, body: &str) -> String {
    let common = [
        "Connection: close",
        "Docker-Distribution-Api-Version: registry/2.0",
        "Content-Type: application/json",
    ];
    let headers: Vec<&str> = common.into_iter().chain([header]).filter(|it| !it.is_empty()).collect();
    format!("HTTP/1.1 {status} Status\r\n{}\r\n\r\n{body}", headers.join("\r\n"))
}

async fn read(stream: &mut BufReader<TcpStream>) -> Received {
    let mut lines = (&mut *stream).lines();
    let first = lines.next_line().await.unwrap().expect("a request");
    let [method, target, _] = first.split(' ').collect::<Vec<_>>()[..] else { panic!("{first}") };
    let mut headers = BTreeMap::new();
    while let Some((name, value)) = lines.next_line().await.unwrap().unwrap_or_default().split_once(": ") {
        headers.insert(name.to_lowercase(), value.to_owned());
    }
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await.expect("the body");
    Received { method: method.into(), target: target.into(), headers, body }
}
