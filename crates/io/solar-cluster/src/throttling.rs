//! Lets a command wait while the API server answers 429, as it does under load, and until it has filled the cache of a kind.
//!
//! kube's own retries do not fit: they also repeat a write after a 504, which may have taken effect, and their wait has no limit.

use std::sync::{Arc, Once};
use std::time::Duration;

use http::{HeaderMap, Request, StatusCode, header};
use k8s_openapi::jiff::fmt::rfc2822::DateTimeParser;
use kube::Client;
use kube::client::Body;
use tokio::time::{Instant, sleep};
use tower::service_fn;

/// How long one request is repeated. A caller's own time limit for a request must add this.
pub const LONGEST_WAIT: Duration = Duration::from_mins(1);
/// The pause if the server asks for none, or for a shorter one.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
/// A shorter wait is normal for the first request for a kind, and so is not announced.
const NOTICEABLE: Duration = Duration::from_secs(5);

/// Returns a client that repeats a request after a 429, which means that it has had no effect. If the next attempt would come after
/// [`LONGEST_WAIT`], the caller gets the 429. `announce` is called once, before the first long wait.
pub fn patient(client: Client, announce: impl Fn() + Send + Sync + 'static) -> Client {
    let namespace = client.default_namespace().to_owned();
    let announced = Once::new();
    let announce = Arc::new(move || announced.call_once(&announce));
    let send = move |request: Request<Body>| {
        let (client, announce) = (client.clone(), announce.clone());
        async move {
            let (began, (head, body)) = (Instant::now(), request.into_parts());
            let body = body.collect_bytes().await?;
            loop {
                let response = client.send(Request::from_parts(head.clone(), body.clone().into())).await?;
                let pause = pause(response.headers());
                let waited = began.elapsed().saturating_add(pause);
                if response.status() != StatusCode::TOO_MANY_REQUESTS || waited > LONGEST_WAIT {
                    return Ok::<_, kube::Error>(response);
                }
                drop(response);
                if waited >= NOTICEABLE {
                    announce();
                }
                sleep(pause).await;
            }
        }
    };
    Client::new(service_fn(send), namespace)
}

/// Returns the pause that `Retry-After` asks for. The API server sends seconds, but a proxy may send a date.
fn pause(headers: &HeaderMap) -> Duration {
    let text = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let date = |name| DateTimeParser::new().parse_timestamp(text(name)?).ok();
    let seconds = text(header::RETRY_AFTER).and_then(|it| it.parse().ok()).map(Duration::from_secs);
    let until_date = || date(header::RETRY_AFTER)?.duration_since(date(header::DATE)?).try_into().ok();
    seconds.or_else(until_date).unwrap_or_default().max(SHORTEST_PAUSE)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use http::Response;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_429_is_repeated_after_the_pause_that_it_asks_for_and_for_a_minute_at_most() {
        // The last column has the final status, the attempts, the seconds, and the announcements.
        for (status, retry_after, refusals, expected) in [
            (429, "2", 2, (200, 3, 4, 0)),
            (429, "30", 2, (200, 3, 60, 1)),
            (429, "0", 1, (200, 2, 1, 0)),
            (429, "soon", 1, (200, 2, 1, 0)),
            (429, "Sun, 06 Nov 1994 08:49:37 GMT", 1, (200, 2, 7, 1)),
            (429, "Sun, 06 Nov 1994 08:49:00 GMT", 1, (200, 2, 1, 0)),
            (429, "25", 9, (429, 3, 50, 1)),
            (429, "18446744073709551615", 1, (429, 1, 0, 0)),
            (504, "1", 1, (504, 1, 0, 0)),
        ] {
            let [attempts, announcements] = [(); 2].map(|()| Arc::new(AtomicUsize::new(0)));
            let (seen, said) = (attempts.clone(), announcements.clone());
            let server = move |request: Request<Body>| {
                let status = if seen.fetch_add(1, Relaxed) < refusals { status } else { 200 };
                let response = Response::builder().status(status).header("retry-after", retry_after);
                let response = response.header("date", "Sun, 06 Nov 1994 08:49:30 GMT");
                std::future::ready(Ok::<_, Infallible>(response.body(request.into_body()).unwrap()))
            };
            let client = patient(Client::new(service_fn(server), "fleet"), move || {
                said.fetch_add(1, Relaxed);
            });
            let (began, request) = (Instant::now(), Request::post("/a").body(b"object".to_vec().into()));
            let (head, body) = client.send(request.unwrap()).await.unwrap().into_parts();
            let seconds = began.elapsed().as_secs();
            let found = (head.status.as_u16(), attempts.load(Relaxed), seconds, announcements.load(Relaxed));
            assert_eq!(found, expected, "{status} {retry_after}");
            assert_eq!(body.collect_bytes().await.unwrap(), "object");
        }
    }
}
