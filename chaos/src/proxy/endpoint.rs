//! One socket of a connection, and whether it is ready to read or write.
//!
//! epoll reports only once that a socket has become ready (it is edge-triggered). So the proxy
//! remembers the report, until a system call shows that the socket is not ready any more.

use std::io::{self, Read};
use std::net::Shutdown;
use std::os::fd::AsRawFd;
use std::time::Duration;

use mio::event::Event;
use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use nix::libc::MSG_NOSIGNAL;
use socket2::Socket;

use super::buffer::with_buffer;

/// Whether a socket has anything to read. The proxy infers this from epoll events and earlier
/// reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Input {
    Nothing,
    Data,
    /// The peer has stopped sending, or the connection has failed. The proxy can still read any
    /// remaining data, and then gets the end of the stream or an error. epoll will not report this
    /// state again.
    End,
}

/// Whether a socket is ready to send data, as far as the proxy knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Output {
    Open,
    /// The handshake is in progress, or the kernel's buffer is full.
    Blocked,
    /// The proxy has shut down this socket for writing.
    Closed,
}

/// A non-blocking socket.
#[derive(Debug)]
pub(super) struct Endpoint {
    socket: Socket,
    input: Input,
    output: Output,
    /// The events for which the socket is registered with epoll. Closing the socket ends the
    /// registration.
    watched: Option<Interest>,
}

impl Endpoint {
    /// Wraps the socket of a newly accepted client, which may have sent data already.
    pub(super) fn accepted(socket: Socket) -> Endpoint {
        Endpoint { input: Input::Data, ..Endpoint::connected(socket) }
    }

    /// Creates an endpoint from a socket that is already connected to the upstream.
    pub(super) fn connected(socket: Socket) -> Endpoint {
        Endpoint { socket, input: Input::Nothing, output: Output::Open, watched: None }
    }

    /// Wraps a socket that is still connecting to the upstream. The socket becomes writable when
    /// the handshake succeeds or fails.
    pub(super) fn connecting(socket: Socket) -> Endpoint {
        Endpoint { output: Output::Blocked, ..Endpoint::connected(socket) }
    }

    /// Registers the socket with epoll for the events that it needs. Write events are requested
    /// only once the socket is blocked, which most sockets never are.
    pub(super) fn watch(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        let wanted = match self.output {
            Output::Blocked => Interest::READABLE | Interest::WRITABLE,
            Output::Open | Output::Closed => self.watched.unwrap_or(Interest::READABLE),
        };
        let source = &mut SourceFd(&self.socket.as_raw_fd());
        match self.watched.replace(wanted) {
            None => registry.register(source, token, wanted),
            Some(watched) if watched != wanted => registry.reregister(source, token, wanted),
            Some(_) => Ok(()),
        }
    }

    pub(super) fn take_event(&mut self, event: &Event) {
        if event.is_read_closed() || event.is_error() {
            self.input = Input::End;
        } else if event.is_readable() && self.input == Input::Nothing {
            self.input = Input::Data;
        }
        if self.output == Output::Blocked && (event.is_writable() || event.is_write_closed()) {
            self.output = Output::Open;
        }
    }

    pub(super) fn can_read(&self) -> bool {
        self.input != Input::Nothing
    }

    pub(super) fn can_write(&self) -> bool {
        self.output != Output::Blocked
    }

    /// Whether the handshake has failed. The kernel reports this only once.
    pub(super) fn has_failed(&self) -> bool {
        !matches!(self.socket.take_error(), Ok(None))
    }

    /// Reads into the shared buffer, and calls `then` with the data. An empty slice means the end
    /// of the stream. Returns `None` if there is nothing to read now.
    pub(super) fn read<T>(&mut self, then: impl FnOnce(&[u8]) -> T) -> io::Result<Option<T>> {
        with_buffer(|buffer| {
            let buffer = buffer.initialize_unfilled();
            let Some(bytes) = self.read_with(|mut socket| socket.read(buffer))? else {
                return Ok(None);
            };
            if bytes == 0 {
                self.input = Input::End;
            } else if bytes < buffer.len() && self.input == Input::Data {
                self.input = Input::Nothing;
            }
            Ok(Some(then(&buffer[..bytes])))
        })
    }

    /// Reads from the socket with the system call in `call`. Skips the call if the socket is known
    /// to have nothing to read.
    pub(super) fn read_with(
        &mut self,
        call: impl FnOnce(&Socket) -> io::Result<usize>,
    ) -> io::Result<Option<usize>> {
        if !self.can_read() {
            return Ok(None);
        }
        match call(&self.socket) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.input = Input::Nothing;
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// Writes as much as the kernel accepts now. Returns the number of bytes.
    pub(super) fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.write_with(|socket| socket.send_with_flags(data, MSG_NOSIGNAL))
    }

    /// Writes to the socket with the system call in `call`, and returns the number of bytes
    /// written. Returns 0 if the socket cannot take data now, for example because its send buffer
    /// is full.
    pub(super) fn write_with(
        &mut self,
        call: impl FnOnce(&Socket) -> io::Result<usize>,
    ) -> io::Result<usize> {
        if !self.can_write() {
            return Ok(0);
        }
        match call(&self.socket) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.output = Output::Blocked;
                Ok(0)
            }
            written => written,
        }
    }

    /// Shuts down the writing half of the socket (FIN). Repeated calls do nothing.
    pub(super) fn close_writing(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.output, Output::Closed) == Output::Closed {
            return Ok(());
        }
        self.socket.shutdown(Shutdown::Write)
    }

    /// Makes the socket close with RST instead of FIN, by setting a linger time of zero.
    pub(super) fn reset_on_close(&self) {
        let _ = self.socket.set_linger(Some(Duration::ZERO));
    }
}
