//! Lets blocking work stop its programs and remove its temporary files after Ctrl-C.

use std::io::Write as _;
use std::sync::LazyLock;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::signals::Signals;

/// A signal never gets its default action back, so one listener lives as long as the process.
struct Listener {
    cancel: CancellationToken,
    /// How much work has yet to clean up.
    running: watch::Sender<usize>,
}

static LISTENER: LazyLock<std::io::Result<Listener>> = LazyLock::new(|| {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut signals = runtime.block_on(async { Signals::listen() })?;
    let (cancel, (running, mut counted)) = (CancellationToken::new(), watch::channel(0));
    let cancels = cancel.clone();
    std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
        runtime.block_on(async {
            let signal = signals.next().await;
            cancels.cancel();
            tokio::select! {
                biased;
                _ = counted.wait_for(|count| *count == 0) => {}
                _ = signals.next() => {}
            }
            // A cancelled job may have closed the stream, and a panic would keep the process from ending.
            let _ = writeln!(std::io::stderr(), "interrupted");
            std::process::exit(signal as i32)
        })
    })?;
    Ok(Listener { cancel, running })
});

/// Runs `work` on another thread, and returns its result. A signal cancels the token, and ends the process as soon as `work` has
/// returned. A second signal ends the process at once, and so does a signal that arrives after `work` has returned.
pub fn interruptible<T: Send>(
    work: impl FnOnce(&CancellationToken) -> Result<T, Vec<String>> + Send,
) -> Result<T, Vec<String>> {
    let run = || {
        let Listener { cancel, running } =
            LISTENER.as_ref().map_err(|error| vec![format!("cannot start: {error}")])?;
        running.send_modify(|count| *count += 1);
        let result = work(cancel);
        running.send_modify(|count| *count -= 1);
        // The listener ends the process.
        while cancel.is_cancelled() {
            std::thread::park();
        }
        result
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
