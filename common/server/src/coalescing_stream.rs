//! A byte stream that combines many small writes into one system call.
//!
//! One Raft commit can wake twenty tasks, each with a reply for the same connection. Normally, each
//! reply would be flushed before the next task runs, which costs twenty system calls. This stream
//! buffers writes, and yields to the runtime once before it flushes. The waiting tasks can then add
//! their replies to the buffer. No timer is involved: if no task is waiting, the flush continues at
//! once.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of the buffer. Larger writes go to the stream directly.
const BUFFER_MAX: usize = 8 << 10;
/// The capacity in bytes that an empty buffer keeps. It is small because a server has thousands of
/// connections.
const KEPT_MAX: usize = 1 << 10;

/// A byte stream that buffers small writes to save system calls. Before it flushes, it yields to
/// the async runtime once, so that waiting tasks can add their data.
#[derive(Debug)]
pub(crate) struct CoalescingStream<S> {
    stream: S,
    buffer: Vec<u8>,
    /// How many bytes of the buffer are already written.
    written: usize,
    /// Whether a flush has yielded to the other tasks since the buffer was last empty.
    yielded: bool,
}

impl<S> CoalescingStream<S> {
    /// Wraps `stream` so that small writes are combined into fewer system calls. The bytes
    /// themselves are not changed. Before the wrapper flushes its buffer, it yields once, so that
    /// waiting tasks can add more data.
    pub(crate) fn new(stream: S) -> CoalescingStream<S> {
        CoalescingStream { stream, buffer: Vec::new(), written: 0, yielded: false }
    }
}

impl<S: AsyncWrite + Unpin> CoalescingStream<S> {
    fn poll_write_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.buffer.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.buffer[self.written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                n => self.written += n,
            }
        }
        self.buffer.clear();
        self.buffer.shrink_to(KEPT_MAX);
        (self.written, self.yielded) = (0, false);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescingStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.buffer.len() + buf.len() > BUFFER_MAX {
            ready!(self.poll_write_buffer(cx))?;
            if buf.len() > BUFFER_MAX {
                return Pin::new(&mut self.stream).poll_write(cx, buf);
            }
        }
        self.buffer.extend_from_slice(buf);
        Poll::Ready(Ok(buf.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.buffer.is_empty() && !self.yielded {
            self.yielded = true;
            // Puts this task at the end of the worker's queue.
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(self.poll_write_buffer(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_buffer(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Accepts `at_once` bytes per write, and counts the writes.
    #[derive(Debug, Default)]
    struct Sink {
        bytes: Vec<u8>,
        writes: usize,
        at_once: usize,
        shut: bool,
    }

    impl AsyncWrite for Sink {
        fn poll_write(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            buf: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.writes += 1;
            // Every other write finds no space.
            if self.at_once < usize::MAX && self.writes.is_multiple_of(2) {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            let n = buf.len().min(self.at_once);
            self.bytes.extend_from_slice(&buf[..n]);
            Poll::Ready(Ok(n))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.shut = true;
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn writes_during_a_waiting_flush_are_sent_with_it() {
        let mut gather = CoalescingStream::new(Sink { at_once: usize::MAX, ..Sink::default() });
        gather.write_all(b"one").await.expect("written");
        let first = poll_fn(|cx| Poll::Ready(Pin::new(&mut gather).poll_flush(cx))).await;
        assert!(first.is_pending() && gather.stream.writes == 0);
        gather.write_all(b"two").await.expect("written");
        gather.flush().await.expect("flushed");
        assert_eq!((gather.stream.bytes.as_slice(), gather.stream.writes), (&b"onetwo"[..], 1));
        // The next flush works in the same way.
        gather.write_all(b"three").await.expect("written");
        gather.flush().await.expect("flushed");
        assert_eq!((gather.stream.bytes.len(), gather.stream.writes), (11, 2));
    }

    #[tokio::test]
    async fn bytes_of_any_size_arrive_complete_and_in_order() {
        for at_once in [1, 7, 5_000, usize::MAX] {
            let mut gather = CoalescingStream::new(Sink { at_once, ..Sink::default() });
            let mut wanted = Vec::new();
            for (i, size) in [1, 100, BUFFER_MAX - 101, 1, BUFFER_MAX, BUFFER_MAX + 1, 3, 20_000, 5]
                .into_iter()
                .enumerate()
            {
                let part: Vec<u8> = (0..size).map(|n| (n + i) as u8).collect();
                gather.write_all(&part).await.expect("written");
                wanted.extend(part);
                if i % 3 == 1 {
                    gather.flush().await.expect("flushed");
                    assert_eq!(gather.stream.bytes, wanted);
                }
            }
            // A shutdown writes the rest of the buffer.
            gather.shutdown().await.expect("shut down");
            assert!(gather.stream.shut && gather.stream.bytes == wanted);
            assert!(gather.buffer.capacity() <= KEPT_MAX);
        }
    }

    #[tokio::test]
    async fn reads_do_not_wait_for_writes() {
        let (mut far, near) = tokio::io::duplex(64);
        let mut near = CoalescingStream::new(near);
        far.write_all(b"ping").await.expect("written");
        near.write_all(b"pong").await.expect("gathered");
        let mut got = [0; 4];
        near.read_exact(&mut got).await.expect("read");
        assert_eq!(&got, b"ping");
        near.flush().await.expect("flushed");
        far.read_exact(&mut got).await.expect("read");
        assert_eq!(&got, b"pong");
    }
}
