//! Lets blocking work stop its programs and remove its temporary files after Ctrl-C.

use tokio_util::sync::CancellationToken;

use crate::runtime::signals::Signals;

/// Runs `work` on another thread, and returns its result. A signal cancels the token, and ends the process as soon as
/// `work` has returned. Later signals, and a second one, end it at once.
pub(in crate::cli) fn interruptible<T: Send>(
    work: impl FnOnce(&CancellationToken) -> Result<T, Vec<String>> + Send,
) -> Result<T, Vec<String>> {
    let run = || {
        let cannot_start = |error: std::io::Error| vec![format!("cannot start: {error}")];
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(cannot_start)?;
        let mut signals = runtime.block_on(async { Signals::listen() }).map_err(cannot_start)?;
        let (cancel, finished) = (CancellationToken::new(), CancellationToken::new());
        let (cancels, awaited) = (cancel.clone(), finished.clone());
        // A signal never gets its default action back, so this thread lives as long as the process.
        let listener = std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
            runtime.block_on(async {
                let signal = signals.next().await;
                cancels.cancel();
                awaited.run_until_cancelled(signals.next()).await;
                crate::cli::warn("interrupted");
                std::process::exit(signal as i32)
            })
        });
        let listener = listener.map_err(cannot_start)?;
        let result = work(&cancel);
        finished.cancel();
        if cancel.is_cancelled() {
            // It ends the process.
            drop(listener.join());
        }
        result
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
