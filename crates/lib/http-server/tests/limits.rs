//! How the server handles misbehaving clients, over real connections.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http_server::{Limits, Request, Response, serve};
use hyper::body::{Body, Bytes, Frame};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;

/// Long enough for every machine. Only a failing test waits so long.
const DEADLINE: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_millis(100);
/// Limits that no test reaches unless it wants to.
const PATIENT: Limits = Limits { connections: 3, head_timeout: DEADLINE, stall_timeout: DEADLINE };

type Answer = Result<Response<Stream>, Infallible>;

/// A body of equal chunks, with a pause before each.
struct Stream {
    left: usize,
    pause: Duration,
    sleep: Pin<Box<tokio::time::Sleep>>,
    piece: Bytes,
    /// Notified when the body is dropped.
    dropped: Option<oneshot::Sender<()>>,
}

impl Stream {
    fn new(pieces: usize, pause: Duration, piece: impl Into<Bytes>) -> Self {
        let sleep = Box::pin(tokio::time::sleep(pause));
        Self { left: pieces, pause, sleep, piece: piece.into(), dropped: None }
    }
}

impl Body for Stream {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.left == 0 {
            return Poll::Ready(None);
        }
        std::task::ready!(self.sleep.as_mut().poll(context));
        self.left -= 1;
        self.sleep = Box::pin(tokio::time::sleep(self.pause));
        Poll::Ready(Some(Ok(Frame::data(self.piece.clone()))))
    }
}

/// Runs a server with `answer` as its handler until the test ends.
async fn start<F>(
    limits: Limits,
    answer: impl Fn(Request) -> F + Clone + Send + Sync + 'static,
) -> (SocketAddr, JoinSet<()>)
where
    F: Future<Output = Answer> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut server = JoinSet::new();
    server.spawn(serve(listener, limits, move || answer.clone(), std::future::pending()));
    (address, server)
}

async fn hello(_: Request) -> Answer {
    Ok(Response::new(Stream::new(1, Duration::ZERO, "hello")))
}

async fn connect(address: SocketAddr, sent: &str) -> TcpStream {
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(sent.as_bytes()).await.unwrap();
    client
}

/// Reads until the server closes the connection.
async fn rest(mut client: TcpStream) -> String {
    let mut text = String::new();
    match tokio::time::timeout(DEADLINE, client.read_to_string(&mut text))
        .await
        .expect("the connection is closed")
    {
        Ok(_) => text,
        Err(error) if error.kind() == ErrorKind::ConnectionReset => text,
        Err(error) => panic!("{error}"),
    }
}

async fn get(address: SocketAddr) -> String {
    rest(connect(address, "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").await).await
}

#[tokio::test]
async fn new_clients_replace_idle_connections_and_unfinished_requests() {
    let (address, _server) = start(PATIENT, hello).await;
    let mut unfinished = Vec::new();
    for number in 0..20 {
        let mut client = connect(address, "GET / HTTP/1.1\r\nX: ").await;
        if number % 2 == 0 {
            // A complete request on a connection that stays open.
            client.write_all(b"y\r\nHost: h\r\n\r\n").await.unwrap();
        }
        unfinished.push(client);
    }
    assert!(get(address).await.ends_with("hello\r\n0\r\n\r\n"));
}

#[tokio::test]
async fn a_request_whose_head_does_not_arrive_in_time_is_dropped() {
    let (address, _server) = start(Limits { head_timeout: SHORT, ..PATIENT }, hello).await;
    let unfinished = connect(address, "GET / HTTP/1.1\r\nX: ").await;
    assert_eq!(rest(unfinished).await, "");
    let idle = connect(address, "GET / HTTP/1.1\r\nHost: h\r\n\r\n").await;
    assert!(rest(idle).await.contains("hello"));
}

#[tokio::test]
async fn a_watch_outlives_every_timeout() {
    let limits = Limits { head_timeout: SHORT, stall_timeout: SHORT, ..PATIENT };
    let watch = async |_: Request| Ok(Response::new(Stream::new(3, 2 * SHORT, "event\n")));
    let (address, _server) = start(limits, watch).await;
    assert_eq!(get(address).await.matches("event\n").count(), 3);
}

#[tokio::test]
async fn new_connections_wait_while_all_others_are_busy() {
    let (release, asked) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let answer = {
        let (release, asked) = (release.clone(), asked.clone());
        move |request| {
            let (release, asked) = (release.clone(), asked.clone());
            async move {
                asked.notify_one();
                release.notified().await;
                hello(request).await
            }
        }
    };
    let (address, _server) = start(PATIENT, answer).await;
    let mut clients = JoinSet::new();
    for _ in 0..PATIENT.connections {
        clients.spawn(get(address));
        tokio::time::timeout(DEADLINE, asked.notified()).await.expect("a request arrives");
    }
    clients.spawn(get(address));
    let one_more = tokio::time::timeout(SHORT, asked.notified()).await;
    assert!(one_more.is_err(), "more connections than allowed");
    for _ in 0..=PATIENT.connections {
        release.notify_one();
        let answered = tokio::time::timeout(DEADLINE, clients.join_next()).await.expect("a response");
        assert!(answered.unwrap().unwrap().contains("hello"));
    }
}

#[tokio::test]
async fn a_client_that_does_not_read_the_response_is_dropped() {
    let (dropped, gone) = oneshot::channel();
    let dropped = Arc::new(std::sync::Mutex::new(Some(dropped)));
    let endless = move |_: Request| {
        let mut body = Stream::new(usize::MAX, Duration::ZERO, vec![b'x'; 1 << 16]);
        body.dropped = dropped.lock().unwrap().take();
        async move { Ok(Response::new(body)) }
    };
    let (address, _server) = start(Limits { stall_timeout: SHORT, ..PATIENT }, endless).await;
    let _silent = connect(address, "GET / HTTP/1.1\r\nHost: h\r\n\r\n").await;
    tokio::time::timeout(DEADLINE, gone).await.expect("the body is dropped").unwrap_err();
}

/// Returns the number of bytes in the request body, or `stalled`.
async fn count(request: Request) -> Answer {
    let (mut body, mut length) = (request.into_body(), 0);
    let counted = loop {
        match std::future::poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            None => break length.to_string(),
            Some(Err(_)) => break "stalled".to_owned(),
            Some(Ok(frame)) => length += frame.into_data().unwrap_or_default().len(),
        }
    };
    Ok(Response::new(Stream::new(1, Duration::ZERO, counted)))
}

#[tokio::test]
async fn a_slow_upload_succeeds_and_a_stalled_one_fails() {
    const LIMIT: Duration = Duration::from_secs(3);
    let limits = Limits { head_timeout: LIMIT, stall_timeout: LIMIT, ..PATIENT };
    let (address, _server) = start(limits, count).await;
    let head = "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 80000\r\nConnection: close\r\n\r\n";
    let stalled = connect(address, &format!("{head}x")).await;
    let mut slow = connect(address, head).await;
    // The whole upload takes longer than the limit, and each pause is far below it.
    for _ in 0..80 {
        tokio::time::sleep(LIMIT / 70).await;
        slow.write_all(&[b'x'; 1_000]).await.unwrap();
    }
    assert!(rest(slow).await.contains("80000"));
    assert!(rest(stalled).await.contains("stalled"));
}

#[tokio::test]
async fn shutdown_completes_requests_and_closes_idle_connections() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (end, ended) = oneshot::channel::<()>();
    let asked = Arc::new(Notify::new());
    let slow = {
        let asked = asked.clone();
        move |_: Request| {
            asked.notify_one();
            async { Ok::<_, Infallible>(Response::new(Stream::new(2, SHORT, "piece"))) }
        }
    };
    let mut server = JoinSet::new();
    server.spawn(serve(listener, PATIENT, move || slow.clone(), async move {
        let _ = ended.await;
    }));
    let idle = connect(address, "").await;
    let busy = connect(address, "GET / HTTP/1.1\r\nHost: h\r\n\r\n").await;
    asked.notified().await;
    drop(end);
    assert_eq!(rest(busy).await.matches("piece").count(), 2);
    assert_eq!(rest(idle).await, "");
    tokio::time::timeout(DEADLINE, server.join_next()).await.expect("it ends").unwrap().unwrap();
}

#[tokio::test]
async fn an_error_of_the_handler_closes_the_connection_without_a_response() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let fail = async |_: Request| Err::<Response<String>, _>("cut");
    let _server = JoinSet::from_iter([serve(listener, PATIENT, move || fail, std::future::pending())]);
    assert_eq!(get(address).await, "");
}
