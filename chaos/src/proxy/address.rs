//! The address that a fault proxy listens on, including its protocol: TCP or UDP.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

/// What a proxy forwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// Connections.
    Tcp,
    /// Datagrams.
    Udp,
}

/// The prefix of a UDP proxy's address. Toxiproxy itself supports only TCP.
const UDP: &str = "udp://";

impl Protocol {
    /// Splits text such as `udp://127.0.0.1:53` into protocol and address. Without a prefix, the
    /// protocol is TCP.
    pub(crate) fn split(text: &str) -> (Protocol, &str) {
        match text.strip_prefix(UDP) {
            Some(address) => (Protocol::Udp, address),
            None => (Protocol::Tcp, text),
        }
    }
}

/// The address that a proxy listens on, such as `127.0.0.1:8080` or `udp://127.0.0.1:53`. With port
/// 0 the kernel picks a free port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProxyAddress {
    /// What the proxy forwards.
    pub protocol: Protocol,
    /// The address and port.
    pub socket: SocketAddr,
}

impl ProxyAddress {
    /// The address of a proxy for TCP.
    pub fn tcp(socket: SocketAddr) -> ProxyAddress {
        ProxyAddress { protocol: Protocol::Tcp, socket }
    }
}

impl FromStr for ProxyAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<ProxyAddress, String> {
        let (protocol, address) = Protocol::split(text);
        let socket = probity_rpc::config::listen_address(address).ok_or_else(|| {
            format!(
                "invalid address {text:?}: expected IP:PORT, for example 127.0.0.1:8080, or \
                 udp://127.0.0.1:53 for UDP"
            )
        })?;
        Ok(ProxyAddress { protocol, socket })
    }
}

impl fmt::Display for ProxyAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.protocol {
            Protocol::Tcp => write!(f, "{}", self.socket),
            Protocol::Udp => write!(f, "{UDP}{}", self.socket),
        }
    }
}
