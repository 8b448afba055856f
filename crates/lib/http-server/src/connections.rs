//! Tracks open connections and decides which of them to close for a new one.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use hyper::body::{Body, Frame, SizeHint};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};

/// The tasks of all open connections. Dropping this aborts them.
pub(crate) struct Connections {
    limit: usize,
    tasks: JoinSet<()>,
    /// The same tasks, oldest first.
    open: Vec<Open>,
    answered: Arc<Notify>,
}

struct Open {
    task: AbortHandle,
    busy: Busy,
}

impl Connections {
    pub fn new(limit: usize) -> Self {
        Self { limit, tasks: JoinSet::new(), open: Vec::new(), answered: Arc::default() }
    }

    /// Returns whether another connection fits: either the limit is not reached, or an idle connection can be closed.
    pub fn has_room(&self) -> bool {
        self.open.len() < self.limit || self.oldest_idle().is_some()
    }

    /// Starts the task of a connection. At the limit, closes the oldest idle connection.
    pub fn add<F>(&mut self, serve: impl FnOnce(Busy) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if self.open.len() >= self.limit
            && let Some(oldest) = self.oldest_idle()
        {
            oldest.task.abort();
        }
        let busy = Busy { requests: Arc::default(), answered: self.answered.clone() };
        let task = self.tasks.spawn(serve(busy.clone()));
        self.open.push(Open { task, busy });
    }

    fn oldest_idle(&self) -> Option<&Open> {
        self.open.iter().find(|open| open.busy.requests.load(Ordering::Acquire) == 0)
    }

    /// Waits until a connection ends or a request completes, so that there may be room again.
    pub async fn changed(&mut self) {
        tokio::select! {
            biased;
            // A panic in a handler affects only its own connection.
            Some(_) = self.tasks.join_next() => self.open.retain(|open| !open.task.is_finished()),
            () = self.answered.notified() => {}
        }
    }

    /// Waits for the end of all connections.
    pub async fn all_ended(mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Counts the requests in progress on a connection.
#[derive(Clone)]
pub(crate) struct Busy {
    requests: Arc<AtomicUsize>,
    answered: Arc<Notify>,
}

impl Busy {
    /// Counts a request until the returned guard is dropped.
    pub fn begin(&self) -> Answering {
        self.requests.fetch_add(1, Ordering::AcqRel);
        Answering(self.clone())
    }
}

/// Guard of a request in progress.
pub(crate) struct Answering(Busy);

impl Answering {
    /// Extends the guard until `body` is sent.
    pub fn until_sent<B>(self, body: B) -> AnswerBody<B> {
        AnswerBody { body, _answering: self }
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        self.0.requests.fetch_sub(1, Ordering::AcqRel);
        self.0.answered.notify_one();
    }
}

/// A response body that keeps its connection busy.
pub(crate) struct AnswerBody<B> {
    body: B,
    _answering: Answering,
}

impl<B: Body + Unpin> Body for AnswerBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
