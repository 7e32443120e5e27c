//! Streams: clients that send as much as they can, and servers that discard it.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};

/// The servers that receive the streams. Each server handles one stream at a time.
pub(super) struct Streams {
    pub(super) servers: Vec<SocketAddr>,
    /// The TCP congestion control algorithm that clients and servers use instead of the host's
    /// default. The algorithm affects the results: BBR sends small portions at even intervals, so a
    /// proxy wakes up more often.
    congestion: Option<&'static str>,
}

impl Streams {
    /// Starts `count` TCP servers that discard everything they receive. The argument `congestion`
    /// names a TCP congestion control algorithm, and `None` selects the host's default.
    pub(super) fn new(count: usize, congestion: Option<&'static str>) -> io::Result<Streams> {
        let mut servers = Vec::new();
        for _ in 0..count {
            let socket = open(congestion)?;
            socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())?;
            socket.listen(16)?;
            let listener = TcpListener::from(socket);
            servers.push(listener.local_addr()?);
            thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(discard));
        }
        Ok(Streams { servers, congestion })
    }

    pub(super) fn name(&self) -> String {
        let count = self.servers.len();
        let plural = if count == 1 { "" } else { "s" };
        let congestion = self.congestion.map(|name| format!(", {name}")).unwrap_or_default();
        format!("{count} stream{plural}{congestion}")
    }

    /// Connects to all addresses in parallel, and sends as much data as possible for the given
    /// duration. Returns the total number of bytes sent.
    pub(super) fn run(&self, addresses: &[SocketAddr], time: Duration) -> io::Result<u64> {
        let (end, congestion) = (Instant::now() + time, self.congestion);
        let start = |&address| thread::spawn(move || send_until(open(congestion)?, address, end));
        let clients: Vec<_> = addresses.iter().map(start).collect();
        let mut sent = 0;
        for client in clients {
            sent += client.join().map_err(|_| io::Error::other("a client panicked"))??;
        }
        Ok(sent)
    }
}

fn open(congestion: Option<&str>) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    if let Some(name) = congestion {
        socket.set_tcp_congestion(name.as_bytes())?;
    }
    Ok(socket)
}

fn discard(mut stream: TcpStream) {
    let mut buffer = vec![0; 1 << 20];
    while stream.read(&mut buffer).is_ok_and(|n| n > 0) {}
}

fn send_until(socket: Socket, address: SocketAddr, end: Instant) -> io::Result<u64> {
    socket.connect(&address.into())?;
    let mut stream = TcpStream::from(socket);
    let data = vec![0; 128 * 1024];
    let mut sent = 0;
    while Instant::now() < end {
        sent += stream.write(&data)? as u64;
    }
    // The proxy closes the connection when everything has arrived.
    stream.shutdown(Shutdown::Write)?;
    let _ = stream.read(&mut [0]);
    Ok(sent)
}
