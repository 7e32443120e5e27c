//! Limits what a mail server can send on one connection.
//!
//! The SMTP library reads a whole line before it checks its length, and parses an answer again
//! after each of its lines. Without these limits, an endless line would fill the memory, and
//! thousands of short lines would block a thread for seconds.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use lettre::transport::smtp::client::AsyncTokioStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that a mail server may send on one connection. `LINES_MAX` limits the number of
/// lines. Both limits are large enough for 50 error replies (one per recipient) of several lines
/// each.
const BYTES_MAX: usize = 64 << 10;
const LINES_MAX: usize = 500;

/// A connection that fails when the server has sent too much.
#[derive(Debug)]
pub(super) struct LimitedStream<S> {
    stream: S,
    peer: SocketAddr,
    bytes: usize,
    lines: usize,
}

impl<S> LimitedStream<S> {
    pub(super) fn new(stream: S, peer: SocketAddr) -> LimitedStream<S> {
        LimitedStream { stream, peer, bytes: 0, lines: 0 }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let new = &buffer.filled()[before..];
        self.bytes += new.len();
        self.lines += new.iter().filter(|byte| **byte == b'\n').count();
        if self.bytes <= BYTES_MAX && self.lines <= LINES_MAX {
            return Poll::Ready(Ok(()));
        }
        buffer.set_filled(before);
        let text = format!("its responses exceed {LINES_MAX} lines or {} KiB", BYTES_MAX >> 10);
        Poll::Ready(Err(io::Error::other(text)))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LimitedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl<S> AsyncTokioStream for LimitedStream<S>
where
    S: AsyncRead + AsyncWrite + Send + Sync + Unpin + Debug,
{
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.peer)
    }
}
