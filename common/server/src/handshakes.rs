//! Performs TLS handshakes on threads of their own.
//!
//! A handshake takes up to a few milliseconds of processor time. If hundreds of clients connect at
//! once, their handshakes would occupy all workers of the runtime. Heartbeats between the members
//! of a cluster would be late, and the members would elect a new leader. With separate threads, the
//! operating system divides the processor between handshakes and all other work.

use std::io;
use std::sync::OnceLock;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};

/// The runtime for handshakes, or `None` if its threads could not be started.
static THREADS: OnceLock<Option<Runtime>> = OnceLock::new();

/// Starts the runtime for handshakes, with half as many threads as there are processors.
fn start() -> Option<Runtime> {
    let processors = std::thread::available_parallelism().map_or(1, |n| n.get());
    Builder::new_multi_thread()
        .worker_threads(processors.div_ceil(2))
        .thread_name("handshakes")
        .enable_time()
        .build()
        .inspect_err(|error| {
            tracing::warn!(%error, "could not start threads for TLS handshakes: many new \
                connections may delay other work");
        })
        .ok()
}

/// Runs the handshake of a new connection.
pub(crate) fn spawn(handshake: impl Future<Output = ()> + Send + 'static) {
    match THREADS.get_or_init(start) {
        Some(threads) => threads.spawn(handshake),
        None => Handle::current().spawn(handshake),
    };
}

/// Waits for the first bytes of a client. A browser sends plain HTTP if a person types only
/// `HOST:PORT`, so such a request gets an explanation.
pub(crate) async fn wait_for_hello(stream: &mut TcpStream) -> io::Result<()> {
    const METHODS: [&[u8; 4]; 5] = [b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE"];
    const REQUEST_BYTES_MAX: u64 = 64 << 10;
    const ANSWER: &[u8] = b"HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\n\
                            This port uses TLS: begin the address with https://\n";
    let mut start = [0; 4];
    if stream.peek(&mut start).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if !METHODS.contains(&&start) {
        return Ok(());
    }
    stream.write_all(ANSWER).await?;
    stream.shutdown().await?;
    // Closing with unread bytes resets the connection, and the client may lose the answer.
    tokio::io::copy(&mut stream.take(REQUEST_BYTES_MAX), &mut tokio::io::sink()).await?;
    Err(io::Error::other("the client sent plain HTTP"))
}
