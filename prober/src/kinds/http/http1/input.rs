//! The bytes that an HTTP/1 server has sent, and that are not parsed yet.

use bytes::{Bytes, BytesMut};
use probity_resources::oddity::Oddity;

/// Received bytes, and what was odd about those that are already parsed.
#[derive(Debug, Default)]
pub(super) struct Input {
    pub(super) bytes: BytesMut,
    /// Whether the server has closed the connection, so that no more bytes follow.
    pub(super) is_ended: bool,
    pub(super) oddities: Vec<Oddity>,
    /// How many bytes at the start contain no line end. A line that arrives byte by byte is thus
    /// searched only once.
    searched: usize,
}

impl Input {
    pub(super) fn note(&mut self, oddity: Oddity) {
        if !self.oddities.contains(&oddity) {
            self.oddities.push(oddity);
        }
    }

    /// Takes the next line without its end, or returns `None` if the line is incomplete.
    pub(super) fn take_line(&mut self) -> Option<Bytes> {
        let Some(at) = memchr::memchr(b'\n', &self.bytes[self.searched..]) else {
            self.searched = self.bytes.len();
            return None;
        };
        let mut line = self.take(self.searched + at + 1);
        let end_bytes = if line.ends_with(b"\r\n") { 2 } else { 1 };
        if end_bytes == 1 {
            self.note(Oddity::HttpBareLineFeed);
        }
        line.truncate(line.len() - end_bytes);
        Some(line)
    }

    /// Takes up to `count` bytes.
    pub(super) fn take(&mut self, count: usize) -> Bytes {
        self.searched = 0;
        self.bytes.split_to(count.min(self.bytes.len())).freeze()
    }
}

/// The start of received bytes, quoted for a message.
pub(super) fn quote(bytes: &[u8]) -> String {
    const QUOTED_BYTES_MAX: usize = 40;
    let more = if bytes.len() > QUOTED_BYTES_MAX { "..." } else { "" };
    format!("\"{}{more}\"", bytes[..bytes.len().min(QUOTED_BYTES_MAX)].escape_ascii())
}
