//! Streams: clients that send as much as they can, and servers that discard it.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

/// Starts some servers, each for one stream at a time. Returns their addresses.
pub(super) fn start_sinks(count: usize) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = Vec::new();
    for _ in 0..count {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        addresses.push(listener.local_addr()?);
        thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(discard));
    }
    Ok(addresses)
}

fn discard(mut stream: TcpStream) {
    let mut buffer = vec![0; 1 << 20];
    while stream.read(&mut buffer).is_ok_and(|n| n > 0) {}
}

/// Sends one stream to each address. Returns the number of bytes.
pub(super) fn run(addresses: &[SocketAddr], time: Duration) -> io::Result<u64> {
    let end = Instant::now() + time;
    let start = |&address| thread::spawn(move || send_until(address, end));
    let clients: Vec<_> = addresses.iter().map(start).collect();
    let mut sent = 0;
    for client in clients {
        sent += client.join().map_err(|_| io::Error::other("a client panicked"))??;
    }
    Ok(sent)
}

fn send_until(address: SocketAddr, end: Instant) -> io::Result<u64> {
    let mut stream = TcpStream::connect(address)?;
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
