//! An open TLS connection, with either library.
//!
//! The connection ends as those of curl and Go do. It sends `close_notify` when it is dropped. If
//! the server closes it between two records without `close_notify`, that is an ordinary end, and
//! the protocol above TLS decides whether its message is complete.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};

use super::records::Watched;

/// What a connection below TLS must be able to do.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Transport for S {}

/// What an exchange with a server may change there. It decides whether the prober may repeat the
/// exchange with OpenSSL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Effects {
    /// Nothing, as with a `GET` request or a DNS query.
    #[default]
    None,
    /// A request such as `POST` may change something. Servers often renegotiate after a request.
    Request,
    /// Whatever a TCP dialogue sends over TLS may change something.
    Dialogue,
}

/// What happened on a connection after its handshake. The run reads it, while the connection may
/// belong to another task.
#[derive(Debug, Default)]
pub(crate) struct Events {
    pub(super) has_written: AtomicBool,
    pub(crate) has_renegotiated: AtomicBool,
    pub(crate) lacks_close_notify: AtomicBool,
}

impl Events {
    /// Whether the exchange on this connection may be repeated.
    pub(crate) fn may_repeat(&self, effects: Effects) -> bool {
        effects == Effects::None || !self.has_written.load(Relaxed)
    }
}

/// A connection of one of the libraries.
#[derive(Debug)]
#[cfg_attr(feature = "openssl", expect(clippy::large_enum_variant, reason = "rustls is usual"))]
pub(super) enum Library<S> {
    Rustls(tokio_rustls::client::TlsStream<Watched<S>>),
    #[cfg(feature = "openssl")]
    OpenSsl(tokio_openssl::SslStream<Watched<S>>),
}

/// Evaluates `$call` with `$stream` bound to the pinned connection of whichever library.
macro_rules! with_library {
    ($library:expr, $stream:ident => $call:expr) => {
        match $library {
            Library::Rustls(stream) => {
                let $stream = Pin::new(stream);
                $call
            }
            #[cfg(feature = "openssl")]
            Library::OpenSsl(stream) => {
                let $stream = Pin::new(stream);
                $call
            }
        }
    };
}

/// A TLS connection whose handshake is complete.
#[derive(Debug)]
pub(crate) struct TlsStream<S: Transport> {
    library: Library<S>,
    pub(crate) events: Arc<Events>,
    /// If set, a request to renegotiate ends the connection, provided that the exchange may be
    /// repeated. rustls declines such a request, and some servers then wait for ever.
    pub(crate) yields_to_openssl: Option<Effects>,
}

impl<S: Transport> TlsStream<S> {
    pub(super) fn new(library: Library<S>) -> TlsStream<S> {
        TlsStream { library, events: Arc::default(), yields_to_openssl: None }
    }

    /// Whether the server chose HTTP/2 (ALPN).
    pub(crate) fn is_http2(&self) -> bool {
        let protocol = match &self.library {
            Library::Rustls(stream) => stream.get_ref().1.alpn_protocol(),
            #[cfg(feature = "openssl")]
            Library::OpenSsl(stream) => stream.ssl().selected_alpn_protocol(),
        };
        protocol == Some(b"h2")
    }

    fn watched(&mut self) -> &mut Watched<S> {
        match &mut self.library {
            Library::Rustls(stream) => stream.get_mut().0,
            #[cfg(feature = "openssl")]
            Library::OpenSsl(stream) => stream.get_mut(),
        }
    }
}

/// Whether an error of a read or a write comes from TLS itself, such as an alert.
pub(crate) fn is_tls_error(error: &io::Error) -> bool {
    let Some(cause) = error.get_ref() else { return false };
    #[cfg(feature = "openssl")]
    if cause.is::<openssl::ssl::Error>() {
        return true;
    }
    cause.is::<rustls::Error>()
}

impl<S: Transport> AsyncRead for TlsStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = with_library!(&mut self.library, stream => stream.poll_read(cx, buffer));
        if self.watched().records.has_second_handshake() {
            self.events.has_renegotiated.store(true, Relaxed);
            let yields = self.yields_to_openssl.is_some_and(|e| self.events.may_repeat(e));
            if yields && buffer.filled().len() == before {
                let message = "the server asked for a second TLS handshake";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, message)));
            }
        }
        if matches!(polled, Poll::Ready(Err(_)))
            && self.watched().records.has_ended_between_records()
        {
            // HTTP/2 reads on after a response, so it would see the end only by chance.
            self.events.lacks_close_notify.store(!self.is_http2(), Relaxed);
            return Poll::Ready(Ok(()));
        }
        polled
    }
}

impl<S: Transport> AsyncWrite for TlsStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.events.has_written.store(true, Relaxed);
        with_library!(&mut self.library, stream => stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.events.has_written.store(true, Relaxed);
        with_library!(&mut self.library, stream => stream.poll_write_vectored(cx, parts))
    }

    fn is_write_vectored(&self) -> bool {
        matches!(self.library, Library::Rustls(_))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_library!(&mut self.library, stream => stream.poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_library!(&mut self.library, stream => stream.poll_shutdown(cx))
    }
}

impl<S: Transport> Drop for TlsStream<S> {
    /// Sends `close_notify` if that is possible without waiting.
    fn drop(&mut self) {
        self.watched().is_closing = true;
        let _ = tokio::task::unconstrained(self.shutdown()).now_or_never();
    }
}
