//! The address of a host that becomes a coordinator, as a person writes it.

use std::net::{IpAddr, Ipv6Addr};

use rustls::pki_types::ServerName;

use crate::Fail;

pub(super) const GRPC_PORT: u16 = 7601;

#[derive(Debug)]
pub(super) struct Host {
    pub(super) name: String,
    pub(super) port: u16,
    /// The number in the names that `cluster create` gives its servers.
    pub(super) number: usize,
}

impl Host {
    pub(super) fn parse(text: &str, number: usize) -> Result<Host, Fail> {
        let is_bare = text.ends_with(']') || text.parse::<Ipv6Addr>().is_ok();
        let (name, port) = match text.trim().rsplit_once(':') {
            Some((name, port)) if !is_bare => (name, port.parse().unwrap_or(0)),
            Some(_) | None => (text.trim(), GRPC_PORT),
        };
        let name = name.trim_matches(['[', ']']).to_ascii_lowercase();
        let is_any = name.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        if port < 2 || is_any || ServerName::try_from(name.as_str()).is_err() {
            return Err(Fail::misuse(format!(
                "invalid host {text:?}: expected HOST[:PORT], for example a.example.com"
            )));
        }
        Ok(Host { name, port, number })
    }

    pub(super) fn at(&self, port: u16) -> String {
        let name = &self.name;
        if name.contains(':') { format!("[{name}]:{port}") } else { format!("{name}:{port}") }
    }

    pub(super) fn grpc(&self) -> String {
        self.at(self.port)
    }

    pub(super) fn folder(&self) -> String {
        let name = self.name.replace(':', "_");
        if self.port == GRPC_PORT { name } else { format!("{name}-{}", self.port) }
    }
}
