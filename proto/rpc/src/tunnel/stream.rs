//! Presents the binary messages of a WebSocket as a stream of bytes.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Bytes, Error, Message};

/// A client without a credential can make the server hold one message.
const MESSAGE_BYTES_MAX: usize = 32 * 1024;

pub(super) fn limits() -> WebSocketConfig {
    WebSocketConfig::default()
        .read_buffer_size(4 * 1024)
        .write_buffer_size(0)
        .max_write_buffer_size(4 * MESSAGE_BYTES_MAX)
        .max_frame_size(Some(MESSAGE_BYTES_MAX))
        .max_message_size(Some(MESSAGE_BYTES_MAX))
}

/// One end of a tunnel.
#[derive(Debug)]
pub struct ByteStream<S> {
    socket: WebSocketStream<S>,
    unread: Bytes,
}

impl<S: AsyncRead + AsyncWrite + Unpin> ByteStream<S> {
    pub(super) fn new(socket: WebSocketStream<S>) -> Self {
        ByteStream { socket, unread: Bytes::new() }
    }

    /// The server's end, on a connection whose upgrade it has accepted.
    pub async fn of_server(stream: S) -> Self {
        Self::new(WebSocketStream::from_raw_socket(stream, Role::Server, Some(limits())).await)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for ByteStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match ready!(self.socket.poll_next_unpin(cx)) {
                Some(Ok(Message::Binary(bytes))) => self.unread = bytes,
                // The TLS inside notices if this end comes too early.
                None
                | Some(Ok(Message::Close(_)))
                | Some(Err(Error::Protocol(ProtocolError::ResetWithoutClosingHandshake))) => break,
                Some(Ok(_)) => {}
                Some(Err(error)) => return Poll::Ready(Err(io_error(error))),
            }
        }
        let length = self.unread.len().min(buf.remaining());
        buf.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ByteStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.socket.poll_ready_unpin(cx)).map_err(io_error)?;
        let part = &buf[..buf.len().min(MESSAGE_BYTES_MAX)];
        self.socket.start_send_unpin(Message::binary(part.to_vec())).map_err(io_error)?;
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_flush_unpin(cx).map_err(io_error)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_close_unpin(cx).map_err(io_error)
    }
}

pub(super) fn io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        other => io::Error::other(other),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;

    async fn pair() -> (WebSocketStream<DuplexStream>, ByteStream<DuplexStream>) {
        let (client, server) = tokio::io::duplex(1_000);
        let client = WebSocketStream::from_raw_socket(client, Role::Client, Some(limits())).await;
        (client, ByteStream::of_server(server).await)
    }

    #[tokio::test]
    async fn large_write_passes_a_narrow_connection_whole() {
        let (client, mut server) = pair().await;
        let mut client = ByteStream::new(client);
        let sent: Vec<u8> = (0..500_000).map(|i| (i % 251) as u8).collect();
        let mut received = Vec::new();
        let send = async {
            client.write_all(&sent).await?;
            client.shutdown().await
        };
        tokio::try_join!(send, server.read_to_end(&mut received)).expect("no error");
        assert!(received == sent, "{} bytes arrived", received.len());
    }

    #[tokio::test]
    async fn message_beyond_the_limit_is_an_error() {
        let (mut client, mut server) = pair().await;
        let large = Message::binary(vec![0; MESSAGE_BYTES_MAX + 1]);
        tokio::spawn(async move { client.send(large).await });
        let error = server.read_u8().await.expect_err("too large");
        assert!(error.to_string().contains("too long"), "{error}");
    }
}
