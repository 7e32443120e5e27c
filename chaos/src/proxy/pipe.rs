//! A pipe between two sockets, through which the kernel moves data without copying it (splice).

use std::io;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU64, Ordering};

use probity_os::{open_pipe, splice};

use super::buffer::CHUNK_BYTES;
use super::endpoint::Endpoint;

/// The size that the proxy requests for each kernel pipe. A larger pipe needs fewer system calls.
/// By default, Linux lets an unprivileged user have about 60 pipes of this size. After that, a new
/// pipe may get only 8 KiB, and the proxy then copies the data instead.
const PIPE_BYTES: i32 = 1 << 20;

#[derive(Debug)]
pub(super) struct Pipe {
    read: OwnedFd,
    write: OwnedFd,
    /// The number of bytes in the pipe.
    bytes: usize,
}

impl Pipe {
    /// Creates a pipe. Fails if the kernel allows only a small one, which would not be faster than
    /// copying.
    pub(super) fn new() -> io::Result<Pipe> {
        let (read, write) = open_pipe(PIPE_BYTES, CHUNK_BYTES as i32)?;
        Ok(Pipe { read, write, bytes: 0 })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Moves data from a socket into the pipe, which must be empty. Returns the number of bytes: 0
    /// at the end of the stream, or `None` if there is nothing to read now.
    pub(super) fn fill(
        &mut self,
        from: &mut Endpoint,
        received: &AtomicU64,
    ) -> io::Result<Option<usize>> {
        debug_assert!(self.is_empty(), "a full pipe would look like an empty socket");
        let size = PIPE_BYTES as usize;
        let moved = from.read_with(|from| splice(from, &self.write, size))?;
        self.bytes = moved.unwrap_or(0);
        received.fetch_add(self.bytes as u64, Ordering::Relaxed);
        Ok(moved)
    }

    /// Moves the content into a socket, until the pipe is empty or the socket is full.
    pub(super) fn drain(&mut self, to: &mut Endpoint, sent: &AtomicU64) -> io::Result<()> {
        while !self.is_empty() && to.can_write() {
            let moved = to.write_with(|to| splice(&self.read, to, self.bytes))?;
            self.bytes -= moved;
            sent.fetch_add(moved as u64, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Takes all remaining bytes out of the pipe, and returns them. The pipe is then closed.
    pub(super) fn into_content(self) -> io::Result<Vec<u8>> {
        let mut content = vec![0; self.bytes];
        let mut read = 0;
        while read < content.len() {
            match nix::unistd::read(&self.read, &mut content[read..])? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => read += n,
            }
        }
        Ok(content)
    }
}
