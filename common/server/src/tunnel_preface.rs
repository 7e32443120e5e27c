//! The line by which a gRPC port learns that a connection comes through a tunnel.
//!
//! The member that passes it on sends this line before the client's first byte. The line only
//! takes rights away, so it needs no proof.

use std::io;
use std::net::IpAddr;

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

/// Neither TLS nor HTTP begins with this byte.
const START: u8 = b'~';
/// The length of the line, which is padded with spaces. Each IPv6 address fits.
const LENGTH: usize = 48;

pub(crate) fn of_client(client: IpAddr) -> String {
    format!("{:LENGTH$}", format!("{}{client}", char::from(START)))
}

/// Takes the line out of `stream` if it begins with one, and returns the address in it.
pub(crate) async fn read(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut line = [0; LENGTH];
    stream.peek(&mut line[..1]).await?;
    if line[0] != START {
        return Ok(None);
    }
    stream.read_exact(&mut line).await?;
    String::from_utf8_lossy(&line[1..]).trim_end().parse().map(Some).map_err(io::Error::other)
}
