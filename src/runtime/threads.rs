//! The runtime of the process: the actix system, its arbiters and all tasks share one tokio runtime.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use actix_rt::{Arbiter, ArbiterHandle, System};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;
use tokio::time::Instant;

use object_actors::Handling;

use super::Failure;
use crate::telemetry::{self, LogFormat};

/// How long to wait for actor threads that do not stop, and then for tasks.
const LAST_WAIT: Duration = Duration::from_secs(2);

/// A thread that runs actors.
struct ActorThread {
    arbiter: Arbiter,
    handling: Handling,
}

impl ActorThread {
    fn new(runtime: Arc<Runtime>) -> Self {
        let arbiter = Arbiter::with_tokio_rt(move || runtime);
        let handling = Handling::default();
        let shown = handling.clone();
        arbiter.spawn_fn(move || shown.record_this_thread());
        Self { arbiter, handling }
    }
}

/// Like [`run`], with logs and traces. `levels` are the log levels if `SOLAR_LOG` is not set.
pub fn run_controller<F>(
    levels: &str,
    log_format: LogFormat,
    actor_threads: usize,
    main: impl FnOnce(Vec<ArbiterHandle>) -> F,
) -> Result<(), Failure>
where
    F: Future<Output = Result<(), Failure>>,
{
    telemetry::init_with(levels, log_format);
    let ended = run(actor_threads, main);
    telemetry::traces::end();
    ended?
}

/// Runs `main` on a new actix system with `actor_threads` arbiters (0: one per core), then stops all threads and tasks.
pub fn run<T, F>(actor_threads: usize, main: impl FnOnce(Vec<ArbiterHandle>) -> F) -> io::Result<T>
where
    F: Future<Output = T>,
{
    let runtime = Arc::new(Builder::new_multi_thread().enable_all().build()?);
    let threads = match actor_threads {
        0 => std::thread::available_parallelism().map_or(1, usize::from),
        threads => threads,
    };
    let system = {
        let runtime = runtime.clone();
        System::with_tokio_rt(move || runtime)
    };
    let threads: Vec<_> = (0..threads).map(|_| ActorThread::new(runtime.clone())).collect();
    let handles = threads.iter().map(|thread| thread.arbiter.handle()).collect();
    let result = system.block_on(main(handles));
    for (thread, handling) in end_threads(threads) {
        tracing::error!(thread, last = %handling, "an actor thread did not stop in time");
    }
    System::current().stop();
    drop(system);
    end(runtime);
    Ok(result)
}

/// Stops the threads. Returns the threads that did not stop in time, with the message that each was handling.
fn end_threads(threads: Vec<ActorThread>) -> BTreeMap<usize, Handling> {
    let (tell, told) = mpsc::channel();
    let mut left = BTreeMap::new();
    for (number, ActorThread { arbiter, handling }) in threads.into_iter().enumerate() {
        arbiter.stop();
        left.insert(number, handling);
        let tell = tell.clone();
        // `join` has no timeout.
        #[allow(clippy::disallowed_methods, reason = "there is no task that could wait")]
        std::thread::spawn(move || tell.send((number, arbiter.join().is_err())));
    }
    let deadline = Instant::now() + LAST_WAIT;
    while !left.is_empty() {
        let Ok((number, panicked)) = told.recv_timeout(deadline.saturating_duration_since(Instant::now()))
        else {
            break;
        };
        left.remove(&number);
        if panicked {
            tracing::warn!("an actor thread panicked");
        }
    }
    left
}

fn end(runtime: Arc<Runtime>) {
    if let Ok(runtime) = Arc::try_unwrap(runtime) {
        runtime.shutdown_timeout(LAST_WAIT);
    } else {
        tracing::debug!("the runtime is still in use during shutdown");
    }
}

/// Runs a server on a thread and runtime of its own, so that it works even if the other threads hang. It stops when this
/// future is dropped.
pub async fn serve_apart<F>(name: &'static str, server: impl FnOnce() -> F + Send + 'static)
where
    F: Future<Output = ()>,
{
    let (running, dropped) = oneshot::channel::<()>();
    let (tell, ended) = oneshot::channel::<()>();
    let serve = move || {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            tokio::select! {
                biased;
                _ = dropped => {}
                () = server() => {}
            }
        });
        // Its blocking threads may hang, too.
        runtime.shutdown_background();
        drop(tell);
        io::Result::Ok(())
    };
    match std::thread::Builder::new().name(name.to_owned()).spawn(serve) {
        Ok(_) => drop(ended.await),
        Err(error) => tracing::error!(name, %error, "a thread could not be started"),
    }
    drop(running);
}

/// Polls `work` in the context of `runtime`, so that its tasks and connections belong there. Other tasks of that runtime
/// may use the connections later.
pub async fn in_runtime<T>(runtime: &Handle, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    std::future::poll_fn(|context| {
        let _entered = runtime.enter();
        work.as_mut().poll(context)
    })
    .await
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the test needs a thread that hangs")]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_does_not_stop_is_reported_with_the_message_it_was_handling() {
        let (release, held) = mpsc::channel::<()>();
        let (tell, told) = mpsc::channel();
        std::thread::spawn(move || {
            let runtime = Arc::new(Builder::new_multi_thread().enable_all().build().unwrap());
            let system = {
                let runtime = runtime.clone();
                System::with_tokio_rt(move || runtime)
            };
            let threads: Vec<_> = (0..2).map(|_| ActorThread::new(runtime.clone())).collect();
            let (begin, begun) = mpsc::channel();
            threads[1].arbiter.spawn_fn(move || {
                Handling::note(&"Target fleet/one", "its turn");
                begin.send(()).unwrap();
                held.recv().unwrap_err();
            });
            begun.recv().unwrap();
            let left = system.block_on(async { end_threads(threads) });
            let left: Vec<_> = left.iter().map(|(thread, at)| (*thread, at.to_string())).collect();
            tell.send(left).unwrap();
        });
        let left = told.recv_timeout(Duration::from_secs(60));
        drop(release);
        assert_eq!(left, Ok(vec![(1, "Target fleet/one handles its turn".to_owned())]));
    }

    #[test]
    fn a_run_ends_even_if_a_thread_does_not_stop() {
        let (release, held) = mpsc::channel::<()>();
        let (tell, told) = mpsc::channel();
        std::thread::spawn(move || {
            let result = run(1, |arbiters| async move {
                let (begin, begun) = mpsc::channel();
                arbiters[0].spawn_fn(move || {
                    begin.send(()).unwrap();
                    held.recv().unwrap_err();
                });
                begun.recv().unwrap();
                7
            });
            tell.send(result.unwrap()).unwrap();
        });
        let result = told.recv_timeout(Duration::from_secs(60));
        drop(release);
        assert_eq!(result, Ok(7));
    }
}
