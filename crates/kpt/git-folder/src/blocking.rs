//! Runs CPU work outside the async workers, and stops it when its future is dropped.

use std::sync::{Arc, Weak};

use crate::error::{Error, ErrorKind};

/// Tells blocking work whether its result is still awaited.
pub(crate) struct Cancellation(Weak<()>);

impl Cancellation {
    /// Returns a `Cancellation` that triggers when `awaited` is dropped.
    pub(crate) fn with(awaited: &Arc<()>) -> Self {
        Self(Arc::downgrade(awaited))
    }

    /// Fails once the future of [`run`] is dropped.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.0.strong_count() == 0 { Err(cancelled()) } else { Ok(()) }
    }
}

/// Runs `work` on tokio's blocking pool.
#[allow(clippy::disallowed_methods, reason = "this crate needs real connections, so it is never simulated")]
pub(crate) async fn run<T: Send + 'static>(
    work: impl FnOnce(&Cancellation) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let awaited = Arc::new(());
    let cancellation = Cancellation::with(&awaited);
    match tokio::task::spawn_blocking(move || work(&cancellation)).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => Err(ErrorKind::Unavailable
            .because("Reading the git repository failed with an internal error. Report this as a bug.")),
        Err(_) => Err(cancelled()),
    }
}

fn cancelled() -> Error {
    ErrorKind::Unavailable.because("The download from git was cancelled. Try again.")
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[tokio::test]
    async fn dropping_the_future_cancels_the_work() {
        let ((resume, resumed), (report, reported)) = (channel(), channel());
        let future = run(move |cancellation| {
            resumed.recv().unwrap();
            report.send(cancellation.check()).unwrap();
            Ok(())
        });
        tokio::select! {
            biased;
            _ = future => panic!("the work ended early"),
            () = std::future::ready(()) => {}
        }
        resume.send(()).unwrap();
        assert_eq!(reported.recv().unwrap(), Err(cancelled()));
    }
}
