//! Watches the headers of the TLS records that a server sends. The headers are not encrypted.
//!
//! They show two things that the TLS libraries do not report: that the server asks for a second
//! handshake, and whether the connection ended between two records.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A header has the content type, the version and the length (RFC 5246, section 6.2.1).
const HEADER_BYTES: usize = 5;
const CHANGE_CIPHER_SPEC: u8 = 20;
const HANDSHAKE: u8 = 22;

/// The position in a stream of records.
#[derive(Debug, Default)]
pub(super) struct Records {
    header: [u8; HEADER_BYTES],
    header_bytes: usize,
    body_bytes_left: usize,
    is_encrypted: bool,
    encrypted_handshakes: u8,
    has_ended: bool,
}

impl Records {
    fn read(&mut self, mut bytes: &[u8]) {
        loop {
            let skipped = self.body_bytes_left.min(bytes.len());
            self.body_bytes_left -= skipped;
            let Some((byte, rest)) = bytes[skipped..].split_first() else { return };
            bytes = rest;
            self.header[self.header_bytes] = *byte;
            self.header_bytes = (self.header_bytes + 1) % HEADER_BYTES;
            if self.header_bytes == 0 {
                self.begin_record();
            }
        }
    }

    fn begin_record(&mut self) {
        let [kind, _, _, high, low] = self.header;
        self.body_bytes_left = usize::from(u16::from_be_bytes([high, low]));
        self.is_encrypted |= kind == CHANGE_CIPHER_SPEC;
        if kind == HANDSHAKE && self.is_encrypted {
            self.encrypted_handshakes = self.encrypted_handshakes.saturating_add(1);
        }
    }

    /// Up to TLS 1.2, the first encrypted handshake record is `Finished`, and any further one
    /// belongs to a new handshake. TLS 1.3 sends its encrypted handshake as application data.
    pub(super) fn has_second_handshake(&self) -> bool {
        self.encrypted_handshakes > 1
    }

    /// Whether the server has closed the connection after a complete record.
    pub(super) fn has_ended_between_records(&self) -> bool {
        self.has_ended && self.header_bytes == 0 && self.body_bytes_left == 0
    }
}

/// A connection below TLS, whose incoming records are watched.
#[derive(Debug)]
pub(super) struct Watched<S> {
    stream: S,
    pub(super) records: Records,
    /// Set when the connection is about to be closed. That makes a shutdown unnecessary.
    pub(super) is_closing: bool,
}

impl<S> Watched<S> {
    pub(super) fn new(stream: S) -> Watched<S> {
        Watched { stream, records: Records::default(), is_closing: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (before, has_room) = (buffer.filled().len(), buffer.remaining() > 0);
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let new = &buffer.filled()[before..];
        self.records.has_ended |= has_room && new.is_empty();
        self.records.read(new);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_closing {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn records_are_found_however_the_bytes_arrive(
            records in vec((20..24u8, vec(any::<u8>(), 0..300)), 0..8),
            piece_bytes in 1..400usize,
        ) {
            let mut bytes = Vec::new();
            for (kind, body) in &records {
                bytes.extend([*kind, 3, 3]);
                bytes.extend((body.len() as u16).to_be_bytes());
                bytes.extend(body);
            }
            let mut watched = Records { has_ended: true, ..Records::default() };
            bytes.chunks(piece_bytes).for_each(|piece| watched.read(piece));
            let encrypted = records.iter().skip_while(|(kind, _)| *kind != CHANGE_CIPHER_SPEC);
            let handshakes = encrypted.filter(|(kind, _)| *kind == HANDSHAKE).count();
            prop_assert_eq!(watched.has_second_handshake(), handshakes > 1);
            prop_assert!(watched.has_ended_between_records());
            watched.read(&[23]);
            prop_assert!(!watched.has_ended_between_records());
        }
    }
}
