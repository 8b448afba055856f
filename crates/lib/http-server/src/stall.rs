//! Timeouts that run only while the server waits for a client.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;

/// Fails an operation that stays pending for too long.
#[derive(Debug)]
pub(crate) struct Stall {
    timeout: Duration,
    pending: Option<Pin<Box<Sleep>>>,
}

impl Stall {
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, pending: None }
    }

    /// Returns the value of `polled`, or an error once the operation has been pending without progress for the timeout.
    pub fn check<T>(&mut self, context: &mut Context<'_>, polled: Poll<T>) -> Poll<io::Result<T>> {
        if let Poll::Ready(done) = polled {
            self.pending = None;
            return Poll::Ready(Ok(done));
        }
        let pending = self.pending.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.timeout)));
        ready!(pending.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

/// A connection that fails if the client does not read.
#[derive(Debug)]
pub struct Stream {
    tcp: TcpStream,
    writing: Stall,
}

impl Stream {
    pub(crate) fn new(tcp: TcpStream, timeout: Duration) -> Self {
        // Small responses must not wait for the acknowledgement of the previous one.
        let _ = tcp.set_nodelay(true);
        Self { tcp, writing: Stall::new(timeout) }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.tcp).poll_write(context, bytes);
        self.writing.check(context, written).map(Result::flatten)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.tcp).poll_write_vectored(context, parts);
        self.writing.check(context, written).map(Result::flatten)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(context)
    }
}
