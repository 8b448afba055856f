//! A gRPC server that does what the image of a function says.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use bytes::{BufMut as _, Bytes, BytesMut};
use futures::stream;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// The request as `evaluator.proto` has it.
#[derive(Clone, PartialEq, Message)]
pub struct Evaluate {
    #[prost(bytes = "vec", tag = "1")]
    pub resource_list: Vec<u8>,
    #[prost(string, tag = "2")]
    pub image: String,
    #[prost(string, tag = "3")]
    pub tag: String,
}

#[derive(Clone, PartialEq, Message)]
struct Evaluated {
    #[prost(bytes = "vec", tag = "1")]
    resource_list: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    log: Vec<u8>,
}

/// What the health service says.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Health {
    Serving,
    NotServing,
    /// There is no health service.
    Missing,
    /// No answer comes.
    Hanging,
}

/// A server that ends when it is dropped.
pub struct Server {
    pub address: String,
    /// The requests for functions, with the header that names the deadline.
    pub requests: Arc<Mutex<Vec<(Evaluate, String)>>>,
    /// The number of calls, including health checks.
    pub calls: watch::Receiver<Calls>,
    _connections: JoinSet<()>,
}

/// How many calls have arrived.
#[derive(Clone, Copy, Debug, Default)]
pub struct Calls {
    pub total: usize,
    /// Calls that were neither answered nor reset.
    pub running: usize,
}

/// Counts a call as running until it is dropped.
struct Running(watch::Sender<Calls>);

impl Running {
    fn start(calls: watch::Sender<Calls>) -> Self {
        calls.send_modify(|calls| *calls = Calls { total: calls.total + 1, running: calls.running + 1 });
        Self(calls)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.send_modify(|calls| calls.running -= 1);
    }
}

/// Where a server records its calls.
#[derive(Clone)]
struct Log {
    requests: Arc<Mutex<Vec<(Evaluate, String)>>>,
    calls: watch::Sender<Calls>,
}

impl Server {
    pub async fn start(health: Health) -> Self {
        Self::start_at("127.0.0.1:0", health, None).await
    }

    pub async fn start_at(address: &str, health: Health, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (sender, calls) = watch::channel(Calls::default());
        let seen = Log { requests: Arc::clone(&requests), calls: sender };
        let mut connections = JoinSet::new();
        connections.spawn(async move {
            let mut open = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (seen, tls) = (seen.clone(), tls.clone());
                open.spawn(async move {
                    match tls {
                        None => serve(stream, health, seen).await,
                        Some(tls) => {
                            if let Ok(stream) = tls.accept(stream).await {
                                serve(stream, health, seen).await;
                            }
                        }
                    }
                });
            }
        });
        Self { address, requests, calls, _connections: connections }
    }
}

type Answer = Response<UnsyncBoxBody<Bytes, std::io::Error>>;

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, health: Health, seen: Log) {
    let service = service_fn(move |request| answer(request, health, seen.clone()));
    let _ = http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await;
}

async fn answer(request: Request<Incoming>, health: Health, seen: Log) -> Result<Answer, Infallible> {
    let timeout = request.headers()["grpc-timeout"].to_str().unwrap().to_owned();
    let path = request.uri().path().to_owned();
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let _running = Running::start(seen.calls);
    Ok(match path.as_str() {
        "/grpc.health.v1.Health/Check" => match health {
            Health::Serving => message(vec![0x08, 1]),
            Health::NotServing => message(vec![0x08, 2]),
            Health::Missing => status(12, "unknown service grpc.health.v1.Health"),
            Health::Hanging => std::future::pending().await,
        },
        "/evaluator.FunctionEvaluator/EvaluateFunction" => {
            // One byte for the compression and four for the length.
            let request = Evaluate::decode(&body[5..]).unwrap();
            seen.requests.lock().unwrap().push((request.clone(), timeout));
            evaluate(request).await
        }
        _ => status(12, "unknown service"),
    })
}

async fn evaluate(request: Evaluate) -> Answer {
    let name = request.image.rsplit('/').next().unwrap().split(':').next().unwrap().to_owned();
    match name.split_once('-') {
        Some(("status", code)) => status(code.parse().unwrap(), "the words of the runner"),
        Some(("grow", mebibytes)) => {
            let resource_list = vec![b' '; mebibytes.parse::<usize>().unwrap() << 20];
            message(Evaluated { resource_list, log: Vec::new() }.encode_to_vec())
        }
        _ => match name.as_str() {
            "garbage" => message(vec![0xff; 40]),
            "binary" => message(Evaluated { resource_list: vec![0xff], log: Vec::new() }.encode_to_vec()),
            "hang" => std::future::pending().await,
            // The connection ends in the middle of the answer.
            "cut" => {
                let frames = vec![
                    Ok(Frame::data(Bytes::from_static(&[0, 0, 0, 0, 9, 1]))),
                    Err(std::io::Error::other("cut")),
                ];
                respond(frames)
            }
            "page" => Response::builder().status(404).body(UnsyncBoxBody::default()).unwrap(),
            _ => {
                let log = [0xff, b'o', b'k'].to_vec();
                message(Evaluated { resource_list: request.resource_list, log }.encode_to_vec())
            }
        },
    }
}

fn respond(frames: Vec<Result<Frame<Bytes>, std::io::Error>>) -> Answer {
    let body = StreamBody::new(stream::iter(frames));
    Response::builder().header("content-type", "application/grpc").body(body.boxed_unsync()).unwrap()
}

fn message(bytes: Vec<u8>) -> Answer {
    let mut data = BytesMut::with_capacity(bytes.len() + 5);
    data.put_u8(0);
    data.put_u32(u32::try_from(bytes.len()).unwrap());
    data.put_slice(&bytes);
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), HeaderValue::from_static("0"))]);
    respond(vec![Ok(Frame::data(data.freeze())), Ok(Frame::trailers(trailers))])
}

fn status(code: u8, words: &'static str) -> Answer {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", u16::from(code).into());
    trailers.insert("grpc-message", HeaderValue::from_static(words));
    respond(vec![Ok(Frame::trailers(trailers))])
}
