//! Forwards data from one socket to another, with as little processor time as possible. The proxy
//! uses this module for each direction of a connection, unless that direction has toxics.
//!
//! Small messages are copied through a buffer that all connections of a thread share. A direction
//! that moves much data gets a pipe, through which the kernel moves the data without copying it.

use std::io;
use std::sync::atomic::Ordering;

use bytes::{Buf, Bytes, BytesMut};

use super::endpoint::Endpoint;
use super::link::Counter;
use super::pipe::Pipe;

/// The number of bytes that a `Relay` copies before it switches to a kernel pipe. A pipe moves data
/// between sockets without copying, but creating one pays off only for large transfers.
const PIPE_AFTER_BYTES: u64 = 256 * 1024;
/// Maximum number of socket reads in one call of `Relay::advance`. The limit keeps one busy
/// connection from blocking the other connections.
const TURN_READS_MAX: usize = 4;

/// Forwards one direction, and holds the data that was read but not yet written.
#[derive(Debug, Default)]
pub(super) struct Relay {
    copied: u64,
    /// Data that still has to be written, because the destination socket was not ready for it.
    rest: BytesMut,
    pipe: Option<Pipe>,
}

impl Relay {
    /// Moves some data. Returns true once the sender has closed its direction and all its data is
    /// forwarded.
    pub(super) fn advance(
        &mut self,
        from: &mut Endpoint,
        to: &mut Endpoint,
        counter: &Counter,
    ) -> io::Result<bool> {
        for _ in 0..TURN_READS_MAX {
            self.flush(to, counter)?;
            if !self.is_empty() || !from.can_read() {
                return Ok(false);
            }
            if self.pipe.is_none() && self.copied >= PIPE_AFTER_BYTES {
                self.copied = 0;
                // Without a pipe, the direction continues to copy.
                self.pipe = Pipe::new().ok();
            }
            let received = match &mut self.pipe {
                Some(pipe) => pipe.fill(from, &counter.received)?,
                None => self.copy(from, to, counter)?,
            };
            if received == Some(0) {
                return Ok(true);
            }
        }
        self.flush(to, counter).map(|()| false)
    }

    /// Whether [`Relay::advance`] has work now.
    pub(super) fn has_work(&self, from: &Endpoint, to: &Endpoint) -> bool {
        if self.is_empty() { from.can_read() } else { to.can_write() }
    }

    fn is_empty(&self) -> bool {
        self.rest.is_empty() && self.pipe.as_ref().is_none_or(Pipe::is_empty)
    }

    /// Writes the pending data until the receiver accepts no more.
    fn flush(&mut self, to: &mut Endpoint, counter: &Counter) -> io::Result<()> {
        while !self.rest.is_empty() && to.can_write() {
            let sent = to.write(&self.rest)?;
            self.mark_sent(sent, counter);
        }
        self.pipe.as_mut().map_or(Ok(()), |pipe| pipe.drain(to, &counter.sent))
    }

    /// Reads the data that a new client has already sent, and keeps it until [`Relay::mark_sent`].
    pub(super) fn read_first(&mut self, from: &mut Endpoint, counter: &Counter) -> io::Result<()> {
        // The end of the stream can be ignored, because the next read reports it again. An error
        // must be returned now, because the kernel reports a reset only once.
        from.read(|data| self.rest.extend_from_slice(data))?;
        counter.received.fetch_add(self.rest.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// The copied data that has not reached the receiver.
    pub(super) fn unsent(&self) -> &[u8] {
        &self.rest
    }

    pub(super) fn mark_sent(&mut self, bytes: usize, counter: &Counter) {
        self.rest.advance(bytes);
        if self.rest.is_empty() {
            // An idle connection keeps no buffer.
            self.rest = BytesMut::new();
        }
        counter.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Reads once from `from`, and writes as much of the data as `to` accepts without waiting.
    fn copy(
        &mut self,
        from: &mut Endpoint,
        to: &mut Endpoint,
        counter: &Counter,
    ) -> io::Result<Option<usize>> {
        let copy = |data: &[u8]| {
            if data.is_empty() {
                return Ok(0);
            }
            counter.received.fetch_add(data.len() as u64, Ordering::Relaxed);
            let sent = to.write(data)?;
            counter.sent.fetch_add(sent as u64, Ordering::Relaxed);
            self.rest.extend_from_slice(&data[sent..]);
            self.copied += data.len() as u64;
            Ok(data.len())
        };
        from.read(copy)?.transpose()
    }

    /// Empties the relay's buffer and pipe, and returns their content: the data that was read but
    /// not yet written.
    pub(super) fn take_rest(&mut self) -> io::Result<Bytes> {
        let mut rest = std::mem::take(&mut self.rest);
        if let Some(pipe) = self.pipe.take() {
            rest.extend_from_slice(&pipe.into_content()?);
        }
        Ok(rest.freeze())
    }
}
