//! The prober's end of the socket. Each run has its own connection, and ends when that closes.

use std::io::{self, ErrorKind};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};

use crate::job::GRACE;
use crate::messages::{Miss, Offers, Order, Report, Work};
use crate::wire::{self, Request};

/// How long a runner may take for an answer, besides the time in its queue.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);

/// Talks to a runner.
#[derive(Debug, Clone)]
pub struct Client {
    socket: PathBuf,
}

impl Client {
    /// Does not connect yet.
    pub fn new(socket: PathBuf) -> Client {
        Client { socket }
    }

    /// Asks what the runner can run.
    pub async fn offers(&self) -> Result<Offers, Miss> {
        let talk = async { wire::read_json(&mut self.send(&Request::Offers).await?).await };
        limit(&self.socket, ANSWER_TIME_MAX, talk).await
    }

    /// Orders a run, and returns when it has left the queue.
    pub async fn start(&self, order: &Order) -> Result<Running, Miss> {
        let talk = async {
            let mut stream = self.send(&Request::from(order.clone())).await?;
            let proxy = stream.async_io(Interest::READABLE, || wire::receive_mark(&stream)).await?;
            let started: Result<(), Miss> = wire::read_json(&mut stream).await?;
            if started.is_ok() && proxy.is_none() && matches!(order.work, Work::Journey { .. }) {
                return Err(io::Error::other("the prober has too many open files"));
            }
            Ok(started.map(|()| Running {
                socket: self.socket.clone(),
                stream,
                proxy: proxy.map(TcpListener::from),
                start: Instant::now(),
                time_max: Duration::from_micros(order.timeout_us) + GRACE,
            }))
        };
        let time_max = Duration::from_micros(order.wait_us_max) + ANSWER_TIME_MAX;
        limit(&self.socket, time_max, talk).await?
    }

    async fn send(&self, request: &Request) -> io::Result<UnixStream> {
        let mut stream = loop {
            match UnixStream::connect(&self.socket).await {
                // The listener's backlog is full.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    sleep(Duration::from_millis(100)).await;
                }
                result => break result?,
            }
        };
        stream.write_all(&wire::json_frame(request)?).await?;
        Ok(stream)
    }
}

/// A run that has left the queue. Dropping it ends the run.
#[derive(Debug)]
pub struct Running {
    socket: PathBuf,
    stream: UnixStream,
    proxy: Option<TcpListener>,
    start: Instant,
    time_max: Duration,
}

impl Running {
    /// The non-blocking listener that the browser of a journey uses as its HTTP proxy.
    pub fn take_proxy(&mut self) -> Option<TcpListener> {
        self.proxy.take()
    }

    /// Waits for the end of the run, at most for its time limit and [`GRACE`].
    pub async fn finish(mut self) -> Result<Report, Miss> {
        let stream = &mut self.stream;
        let talk = async {
            let mut result: Result<Report, Miss> = wire::read_json(stream).await?;
            if let Ok(Report::Journey(report)) = &mut result {
                report.screenshot = wire::read_frame(stream, wire::SCREENSHOT_BYTES_MAX).await?;
                report.trace = wire::read_frame(stream, wire::TRACE_BYTES_MAX).await?;
            }
            Ok(result)
        };
        limit(&self.socket, self.time_max.saturating_sub(self.start.elapsed()), talk).await?
    }
}

/// Limits the time of an exchange, and explains its failure.
async fn limit<T>(
    socket: &Path,
    time_max: Duration,
    talk: impl Future<Output = io::Result<T>>,
) -> Result<T, Miss> {
    let problem = match timeout(time_max, talk).await {
        Ok(Ok(answer)) => return Ok(answer),
        Err(_) => "does not respond: restart it",
        Ok(Err(error)) => match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                "does not listen: start `probity runner`"
            }
            ErrorKind::PermissionDenied => "is closed to this user: add it to the socket's group",
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                "has closed the connection without a response: see its log"
            }
            _ => &format!("cannot be used: {error}"),
        },
    };
    Err(Miss::Broken(format!("the runner at {} {problem}", socket.display())))
}
