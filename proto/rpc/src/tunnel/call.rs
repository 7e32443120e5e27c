//! Presents the two message streams of the call `Tunnel/Open` as a stream of bytes.
//!
//! A client must pass its outgoing messages to the call before it gets the incoming ones. So each
//! end first creates a [`pipe`], and then joins it with the incoming messages.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::{Stream, StreamExt};
use prost::bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream};
use tokio_util::io::{ReaderStream, StreamReader};
use tonic::{Status, Streaming};

use crate::v1::TunnelBytes;

/// How many written bytes can wait for the call.
const PIPE_BYTES_MAX: usize = 32 * 1024;

/// The messages that one end sends. They end when the end is dropped or shut down.
#[derive(Debug)]
pub struct Outgoing(ReaderStream<DuplexStream>);

impl Stream for Outgoing {
    type Item = TunnelBytes;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<TunnelBytes>> {
        let message = |bytes: Bytes| TunnelBytes { data: bytes.into(), leader: String::new() };
        self.0.poll_next_unpin(cx).map(|read| read.and_then(Result::ok).map(message))
    }
}

/// Returns a writer for [`join`], and the messages with the bytes that it takes.
pub fn pipe() -> (DuplexStream, Outgoing) {
    let (writer, reader) = tokio::io::duplex(PIPE_BYTES_MAX);
    (writer, Outgoing(ReaderStream::new(reader)))
}

/// One end of a tunnel.
pub fn join(
    incoming: Streaming<TunnelBytes>,
    writer: DuplexStream,
) -> impl AsyncRead + AsyncWrite + Send + Unpin + 'static {
    tokio::io::join(StreamReader::new(incoming.map(bytes_of)), writer)
}

fn bytes_of(message: Result<TunnelBytes, Status>) -> io::Result<Bytes> {
    Ok(message.map_err(io::Error::other)?.data.into())
}
