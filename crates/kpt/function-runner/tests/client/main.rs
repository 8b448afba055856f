//! The client against a gRPC server that does what networks and function runners do.

#[cfg(feature = "all-tests")]
mod system;

use std::sync::Arc;
use std::time::Duration;

use function_runner::{DEFAULT_DEADLINE, FunctionRunnerClient, Options};
use krm::{FunctionError, FunctionOutput, FunctionRequest, FunctionRunner as _};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use test_bed::function_server::{Health, Server};
use tokio::net::TcpListener;
use tokio::runtime::{Handle, Runtime};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

fn client_for(address: &str, deadline: Duration) -> FunctionRunnerClient {
    let options = Options { address: address.parse().unwrap(), deadline, ca_file: None };
    FunctionRunnerClient::new(options, Handle::current()).unwrap()
}

fn request(image: &str) -> FunctionRequest<'_> {
    FunctionRequest { image, tag: "", resource_list: "items: []" }
}

/// The reason why the runner cannot be used, without the address.
fn unavailable(outcome: Result<FunctionOutput, FunctionError>) -> String {
    match outcome {
        Err(FunctionError::Unavailable(reason)) => {
            let (runner, cause) = reason.split_once(": ").unwrap();
            assert!(runner.starts_with("function runner "), "{reason}");
            cause.to_owned()
        }
        other => panic!("{other:?}"),
    }
}

/// What the failed function says.
fn failed(outcome: Result<FunctionOutput, FunctionError>) -> String {
    match outcome {
        Err(FunctionError::Failed { exit_code: 1, output }) => output.log,
        other => panic!("{other:?}"),
    }
}

/// Starts a server and a client on another thread, so that the test can block.
fn start_in_background(health: Health) -> (Runtime, Server, FunctionRunnerClient) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (server, client) = runtime.block_on(async {
        let server = Server::start(health).await;
        let client = client_for(&server.address, Duration::from_secs(7));
        (server, client)
    });
    (runtime, server, client)
}

#[test]
fn a_function_gets_its_input_and_its_deadline() {
    let (_runtime, server, client) = start_in_background(Health::Serving);
    let sent = FunctionRequest { image: "example.com/echo:v1", tag: "~1.2", resource_list: "items: [ä]" };
    // On a thread that may block, as krm calls it.
    let output = client.run(sent).unwrap();
    assert_eq!(output, FunctionOutput { resource_list: "items: [ä]".into(), log: "\u{fffd}ok".into() });
    let requests = server.requests.lock().unwrap();
    let [(received, timeout)] = &requests[..] else { panic!("{requests:?}") };
    assert_eq!((received.image.as_str(), received.tag.as_str()), ("example.com/echo:v1", "~1.2"));
    assert_eq!(received.resource_list, "items: [ä]".as_bytes());
    assert_eq!(timeout, "7000000u");
}

#[tokio::test]
async fn each_status_is_a_failure_of_the_function_or_of_the_runner() {
    let server = Server::start(Health::Serving).await;
    let client = client_for(&server.address, DEFAULT_DEADLINE);
    assert_eq!(client.evaluate(request("status-5")).await, Err(FunctionError::Unknown));
    // Unknown, InvalidArgument, ResourceExhausted, FailedPrecondition, Aborted, OutOfRange, Internal, DataLoss.
    for code in [2, 3, 8, 9, 10, 11, 13, 15] {
        let outcome = client.evaluate(request(&format!("status-{code}"))).await;
        assert_eq!(failed(outcome), "the words of the runner", "{code}");
    }
    // Cancelled, DeadlineExceeded, PermissionDenied, Unavailable, Unauthenticated.
    for code in [1, 4, 7, 14, 16] {
        let outcome = client.evaluate(request(&format!("status-{code}"))).await;
        assert_eq!(unavailable(outcome), "the words of the runner", "{code}");
    }
    let outcome = client.evaluate(request("status-12")).await;
    assert_eq!(unavailable(outcome), "the server is not a function runner: it does not know the service");
    let outcome = client.evaluate(request("page")).await;
    assert_eq!(unavailable(outcome), "the server is not a function runner: it does not know the service");
}

#[tokio::test]
async fn garbage_fails_the_function_and_a_cut_connection_does_not() {
    let server = Server::start(Health::Serving).await;
    let client = client_for(&server.address, DEFAULT_DEADLINE);
    let said = failed(client.evaluate(request("garbage")).await);
    assert!(said.contains("failed to decode Protobuf message"), "{said}");
    assert_eq!(failed(client.evaluate(request("binary")).await), "the function returned invalid UTF-8");
    let said = unavailable(client.evaluate(request("cut")).await);
    assert!(!said.is_empty());
    assert!(client.evaluate(request("echo")).await.is_ok(), "after a cut connection");
}

#[tokio::test]
async fn a_function_that_hangs_is_given_up_at_the_deadline() {
    let server = Server::start(Health::Serving).await;
    let client = client_for(&server.address, Duration::from_millis(250));
    assert_eq!(unavailable(client.evaluate(request("hang")).await), "no answer within 0.25 s");
    // On a busy machine, this call can miss the short deadline, too.
    for _ in 0..100 {
        match client.evaluate(request("echo")).await {
            Ok(_) => return,
            late => assert_eq!(unavailable(late), "no answer within 0.25 s"),
        }
    }
    panic!("the client has not recovered");
}

/// Runs a function that hangs, and cancels it when the server has received `total` calls.
fn cancel_after(total: usize, runtime: &Runtime, server: &Server, client: &FunctionRunnerClient) {
    let mut calls = server.calls.clone();
    let cancelled = Box::pin(async move {
        calls.wait_for(|calls| calls.total == total).await.unwrap();
    });
    let outcome = client.run_until(request("hang"), cancelled);
    assert_eq!(outcome, Err(FunctionError::Unavailable("the render was cancelled".into())));
    runtime.block_on(server.calls.clone().wait_for(|calls| calls.running == 0)).unwrap();
}

#[test]
fn a_cancelled_function_is_stopped_and_the_runner_stays_healthy() {
    let (runtime, server, client) = start_in_background(Health::Serving);
    assert!(client.run(request("echo")).is_ok());
    cancel_after(3, &runtime, &server, &client);
    assert!(client.run(request("echo")).is_ok());
    assert_eq!(server.calls.borrow().total, 4, "one health check and three functions");
}

#[test]
fn cancelling_also_stops_the_health_check() {
    let (runtime, server, client) = start_in_background(Health::Hanging);
    cancel_after(1, &runtime, &server, &client);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_kernel_probes_an_idle_connection() {
    let server = Server::start(Health::Serving).await;
    let client = client_for(&server.address, DEFAULT_DEADLINE);
    assert!(client.evaluate(request("echo")).await.is_ok());
    let port: u16 = server.address.rsplit(':').next().unwrap().parse().unwrap();
    // The columns are the remote address, the state (1: established) and the timer (1: retransmit, 2: keep-alive).
    let timer = || {
        std::fs::read_to_string("/proc/net/tcp").unwrap().lines().find_map(|line| {
            let columns: Vec<&str> = line.split_whitespace().collect();
            (columns[2].ends_with(&format!(":{port:04X}")) && columns[3] == "01")
                .then(|| columns[5][..2].to_owned())
        })
    };
    let timer = std::iter::repeat_with(timer).flatten().find(|timer| timer != "01");
    assert_eq!(timer.unwrap(), "02");
}

#[tokio::test]
async fn messages_of_up_to_6_mib_pass_both_ways() {
    let server = Server::start(Health::Serving).await;
    let client = client_for(&server.address, DEFAULT_DEADLINE);
    let large = " ".repeat((6 << 20) - 100);
    let output = client.evaluate(FunctionRequest { image: "echo", tag: "", resource_list: &large }).await;
    assert_eq!(output.unwrap().resource_list.len(), large.len());
    let sent = server.requests.lock().unwrap().len();
    let larger = " ".repeat(6 << 20);
    let outcome = client.evaluate(FunctionRequest { image: "echo", tag: "", resource_list: &larger }).await;
    let expected = "the input of the function has 6.1 MiB, but a function runner takes at most 6 MiB";
    assert_eq!(failed(outcome), expected);
    assert_eq!(server.requests.lock().unwrap().len(), sent, "it is not sent");
    assert_eq!(failed(client.evaluate(request("grow-7")).await), "the function returned more than 6 MiB");
}

#[tokio::test]
async fn a_runner_that_is_not_healthy_gets_no_function() {
    let server = Server::start(Health::NotServing).await;
    let client = client_for(&server.address, DEFAULT_DEADLINE);
    let outcome = client.evaluate(request("echo")).await;
    assert_eq!(unavailable(outcome), "it reports that it is not ready");
    assert!(server.requests.lock().unwrap().is_empty());
    // Older runners have no health service.
    let server = Server::start(Health::Missing).await;
    let client = client_for(&server.address, DEFAULT_DEADLINE);
    assert_eq!(client.check_health().await, Ok(()));
    assert!(client.evaluate(request("echo")).await.is_ok());
}

#[tokio::test]
async fn a_runner_that_does_not_answer_at_all_is_noticed_before_the_deadline() {
    let server = Server::start(Health::Hanging).await;
    let client = client_for(&server.address, Duration::from_secs(3600));
    assert_eq!(unavailable(client.evaluate(request("echo")).await), "no answer within 5 s");
    assert!(server.requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_runner_that_comes_back_is_used_again() {
    let server = Server::start(Health::Serving).await;
    let address = server.address.clone();
    let client = client_for(&address, DEFAULT_DEADLINE);
    assert!(client.evaluate(request("echo")).await.is_ok());
    drop(server);
    // The first request may still find the old connection.
    while let Err(FunctionError::Unavailable(reason)) = client.evaluate(request("echo")).await
        && !reason.contains("Connection refused")
    {}
    let _server = Server::start_at(&address, Health::Serving, None).await;
    assert!(client.evaluate(request("echo")).await.is_ok());
}

#[tokio::test]
async fn another_server_is_no_function_runner() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client_for(&listener.local_addr().unwrap().to_string(), DEFAULT_DEADLINE);
    let serve = async {
        loop {
            // What an HTTP/1 server says to HTTP/2.
            let (stream, _) = listener.accept().await.unwrap();
            stream.writable().await.unwrap();
            stream.try_write(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
        }
    };
    let said = tokio::select! {
        biased;
        outcome = client.evaluate(request("echo")) => unavailable(outcome),
        () = serve => unreachable!(),
    };
    assert!(!said.is_empty());
}

struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap() }
    }

    fn server(&self) -> TlsAcceptor {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
            )
            .unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }
}

#[tokio::test]
async fn tls_trusts_the_given_authority_and_no_other() {
    let (authority, other) = (Authority::new(), Authority::new());
    let server = Server::start_at("127.0.0.1:0", Health::Serving, Some(authority.server())).await;
    let port = server.address.rsplit(':').next().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ca.pem");
    let client = |address: String, pem: &str| {
        std::fs::write(&file, pem).unwrap();
        let options = Options {
            address: address.parse().unwrap(),
            deadline: DEFAULT_DEADLINE,
            ca_file: Some(file.clone()),
        };
        FunctionRunnerClient::new(options, Handle::current())
    };
    let address = || format!("https://localhost:{port}");
    let trusting = client(address(), &authority.issuer.pem()).unwrap();
    assert!(trusting.evaluate(request("echo")).await.is_ok());
    let said = unavailable(client(address(), &other.issuer.pem()).unwrap().evaluate(request("echo")).await);
    assert!(said.contains("certificate"), "{said}");

    for (address, pem, expected) in [
        (address(), "nothing", "has no certificate in PEM format"),
        ("localhost".into(), "", "a CA file needs an address that begins with https://"),
    ] {
        let error = client(address, pem).unwrap_err().to_string();
        assert!(error.ends_with(expected), "{error}");
    }
}
