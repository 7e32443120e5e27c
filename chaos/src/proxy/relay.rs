//! Moves one direction of a connection that has no toxics, with as little processor time as
//! possible.
//!
//! Small messages are copied through a buffer that all connections of a thread share. A direction
//! that moves much data gets a pipe, through which the kernel moves the data without copying it.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use nix::errno::Errno;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};

use super::buffer::with_buffer;
use super::link::Counter;
use super::pipe::Pipe;

/// A direction gets a pipe after this many bytes. For less, making the pipe costs more than it
/// saves.
const PIPE_AFTER_BYTES: u64 = 256 * 1024;
/// How much data of a new connection is read before the upstream is connected.
const FIRST_BYTES_MAX: usize = 4 * 1024;

/// Reads into the shared buffer, and calls `then` with the data.
pub(super) fn poll_read<T>(
    cx: &mut Context<'_>,
    from: &mut ReadHalf<'_>,
    then: impl FnOnce(&mut Context<'_>, &[u8]) -> T,
) -> Poll<io::Result<T>> {
    with_buffer(|buffer| {
        ready!(Pin::new(from).poll_read(cx, buffer))?;
        Poll::Ready(Ok(then(cx, buffer.filled())))
    })
}

/// The data that is between the two sockets.
#[derive(Debug, Default)]
pub(super) struct Relay {
    copied: u64,
    /// Data that the receiver did not accept at once.
    rest: BytesMut,
    pipe: Option<Pipe>,
}

impl Relay {
    /// Moves data until the sender closes its direction, and then closes it for the receiver too.
    /// The caller can stop this at any time, and continue later.
    pub(super) async fn run(
        &mut self,
        from: &mut ReadHalf<'_>,
        to: &mut WriteHalf<'_>,
        counter: &Counter,
    ) -> io::Result<()> {
        loop {
            while !self.rest.is_empty() {
                let sent = to.write(&self.rest).await?;
                self.mark_sent(sent, counter);
            }
            if self.pipe.is_none() && self.copied >= PIPE_AFTER_BYTES {
                self.copied = 0;
                // Without a free file descriptor, the direction continues to copy.
                self.pipe = Pipe::new().ok();
            }
            let received = match &mut self.pipe {
                Some(pipe) => {
                    pipe.drain(to.as_ref(), &counter.sent).await?;
                    pipe.fill(from.as_ref()).await?
                }
                None => self.copy(from, to, counter).await?,
            };
            if received == 0 {
                return to.shutdown().await;
            }
            counter.received.fetch_add(received as u64, Ordering::Relaxed);
        }
    }

    /// Reads the data that a new connection has already, without waiting for the runtime to report
    /// it. The data stays here until it is marked as sent.
    pub(super) fn read_first(&mut self, from: &TcpStream, counter: &Counter) -> io::Result<&[u8]> {
        with_buffer(|buffer| {
            let buffer = buffer.initialize_unfilled_to(FIRST_BYTES_MAX);
            // The next read finds a closed connection again, but a reset is reported only once.
            let received = match nix::unistd::read(from, buffer) {
                Err(Errno::EAGAIN) => 0,
                received => received?,
            };
            counter.received.fetch_add(received as u64, Ordering::Relaxed);
            self.rest.extend_from_slice(&buffer[..received]);
            io::Result::Ok(())
        })?;
        Ok(&self.rest)
    }

    pub(super) fn mark_sent(&mut self, bytes: usize, counter: &Counter) {
        self.rest.advance(bytes);
        counter.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Reads once, and writes what the receiver accepts at once.
    async fn copy(
        &mut self,
        from: &mut ReadHalf<'_>,
        to: &mut WriteHalf<'_>,
        counter: &Counter,
    ) -> io::Result<usize> {
        let rest = &mut self.rest;
        let received = poll_fn(|cx| {
            poll_read(cx, from, |cx, data| {
                if data.is_empty() {
                    return Ok(0);
                }
                let sent = match Pin::new(&mut *to).poll_write(cx, data) {
                    Poll::Ready(sent) => sent?,
                    Poll::Pending => 0,
                };
                counter.sent.fetch_add(sent as u64, Ordering::Relaxed);
                rest.extend_from_slice(&data[sent..]);
                io::Result::Ok(data.len())
            })
        })
        .await??;
        self.copied += received as u64;
        Ok(received)
    }

    /// Takes out the data that has not reached the receiver.
    pub(super) fn take_rest(&mut self) -> io::Result<Bytes> {
        let mut rest = std::mem::take(&mut self.rest);
        if let Some(pipe) = self.pipe.take() {
            rest.extend_from_slice(&pipe.into_content()?);
        }
        Ok(rest.freeze())
    }
}
