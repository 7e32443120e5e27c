//! Reads the size of the packets that a TCP connection sends. A router can lower it by clamping the
//! maximum segment size (MSS), and the connection then passes a path that drops larger packets.

use tokio::net::TcpStream;

/// The size of a full packet, with its IP and TCP headers. `None` if the kernel does not report it.
pub(super) fn packet_bytes(stream: &TcpStream) -> Option<u32> {
    const TCP_HEADER_BYTES: u32 = 20;
    let ip_header_bytes = if stream.peer_addr().ok()?.is_ipv4() { 20 } else { 40 };
    Some(ip_header_bytes + TCP_HEADER_BYTES + options_and_data_bytes(stream)?)
}

/// The options are not known, so the result can be a few bytes too low.
#[cfg(not(target_os = "linux"))]
fn options_and_data_bytes(stream: &TcpStream) -> Option<u32> {
    socket2::SockRef::from(stream).tcp_mss().ok()
}

#[cfg(target_os = "linux")]
use linux::options_and_data_bytes;

#[cfg(target_os = "linux")]
mod linux {
    use nix::sys::socket::getsockopt;
    use nix::{getsockopt_impl, libc, sockopt_impl};
    use tokio::net::TcpStream;

    sockopt_impl!(
        /// The start of `struct tcp_info` (`linux/tcp.h`), up to `tcpi_snd_mss`.
        TcpInfo,
        GetOnly,
        libc::IPPROTO_TCP,
        libc::TCP_INFO,
        [u32; 5]
    );
    /// The flag `TCPI_OPT_TIMESTAMPS` of `tcpi_options`.
    const HAS_TIMESTAMPS: u8 = 1;
    const TIMESTAMPS_BYTES: u32 = 12;

    pub(super) fn options_and_data_bytes(stream: &TcpStream) -> Option<u32> {
        let [_, flags, _, _, data_bytes] = getsockopt(stream, TcpInfo).ok()?;
        let [_, options, _, _] = flags.to_ne_bytes();
        Some(data_bytes + if options & HAS_TIMESTAMPS == 0 { 0 } else { TIMESTAMPS_BYTES })
    }
}
