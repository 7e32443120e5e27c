//! Reads the parameters of faults on HTTP and TLS.

use super::fault::{Direction, Effect, Fault, Protocol, Traffic};
use super::parameters::Reader;
use super::proxied::{HttpEffect, HttpFault, Proxied};

fn parse_header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once(':').unwrap_or((text, ""));
    let (name, value) = (name.trim(), value.trim());
    // RFC 9110, sections 5.1 and 5.5.
    let is_token = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
    let is_valid =
        !name.is_empty() && name.chars().all(is_token) && !value.contains(char::is_control);
    if is_valid && text.contains(':') {
        return Ok((name.to_owned(), value.to_owned()));
    }
    Err(format!("invalid header {text:?}: expected for example 'Retry-After: 60'"))
}

impl Reader<'_> {
    pub(crate) fn status(&mut self) -> u16 {
        self.parsed("status", |text| match text.parse() {
            Ok(status @ 200..=599) => Ok(status),
            _ => Err(format!("invalid status {text:?}: expected 200 to 599")),
        })
    }

    /// Parses the fault's `header` parameter, which has the form `NAME: VALUE`. Returns the name
    /// and the value.
    pub(crate) fn header(&mut self) -> (String, String) {
        self.parsed("header", parse_header)
    }

    pub(crate) fn http(&mut self, effect: HttpEffect) -> Fault {
        let method = self.text("method").filter(|method| method != "any");
        let method = method.map(|method| method.to_ascii_uppercase());
        let path = self.text("path").unwrap_or_default();
        let ppm = Some(self.percent_ppm("percent")).filter(|ppm| *ppm < 1_000_000);
        self.proxied(Proxied::Http(HttpFault { method, path, ppm, effect }))
    }

    pub(crate) fn proxied(&mut self, proxied: Proxied) -> Fault {
        let peers = self.peers();
        if peers.iter().any(|peer| peer.port.is_none()) {
            self.report("to", "each peer needs a port, for example 10.0.0.7:80");
        }
        let traffic = Traffic {
            peers,
            ports: Vec::new(),
            spared_ports: Vec::new(),
            direction: Direction::Out,
            protocol: Protocol::Tcp,
            interface: None,
            cgroup: self.cgroup(),
        };
        Fault::Network { effect: Effect::Proxy(proxied), traffic }
    }
}
