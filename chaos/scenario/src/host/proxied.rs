//! The data types that describe HTTP faults and TLS faults. These faults make the kernel redirect
//! the chosen connections to a proxy that Probity starts. So no program has to be reconfigured.

use std::fmt;

use probity_proto::units::{decimal, format_duration};
use serde::{Deserialize, Serialize};

/// A fault that works by redirecting connections to a proxy: an HTTP fault or a TLS fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proxied {
    /// The proxy disturbs some HTTP requests.
    Http(HttpFault),
    /// The proxy poses as the TLS server.
    Tls(TlsFault),
}

/// A fault on requests over HTTP/1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpFault {
    /// Only requests with this method. `None` means all.
    pub method: Option<String>,
    /// Only requests for this path. A star at its end stands for any text.
    pub path: String,
    /// Only this many per million of these requests, chosen at random. `None` means all.
    pub ppm: Option<u32>,
    /// What happens to the matching requests.
    pub effect: HttpEffect,
}

/// What happens to a request over HTTP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HttpEffect {
    /// The proxy answers with this status. The request does not reach the server.
    Abort(u16),
    /// The request is delayed before it reaches the server.
    Latency {
        /// The length of the delay.
        delay_us: u64,
    },
    /// The answer has this body.
    Body(String),
    /// The answer has this header.
    Header(String, String),
}

/// A fault on TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TlsFault {
    /// The server has a self-signed certificate with the correct name. Clients see an unknown
    /// authority.
    Untrusted,
    /// The server has a certificate that expired yesterday, signed by the host's test authority.
    Expired,
    /// The server has a certificate for another name, signed by the host's test authority.
    WrongName,
    /// The server accepts the connection, but never answers the client's TLS handshake.
    Stalled,
}

impl HttpFault {
    /// Whether a request has the method and the path of the fault.
    pub fn matches(&self, method: &str, path: &str) -> bool {
        let has_path = match self.path.strip_suffix('*') {
            Some(beginning) => path.starts_with(beginning),
            None => path == self.path,
        };
        has_path && self.method.as_ref().is_none_or(|wanted| wanted == method)
    }
}

impl fmt::Display for Proxied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let http = match self {
            Proxied::Tls(TlsFault::Untrusted) => {
                return write!(f, "get a certificate from an unknown authority");
            }
            Proxied::Tls(TlsFault::Expired) => return write!(f, "get an expired certificate"),
            Proxied::Tls(TlsFault::WrongName) => {
                return write!(f, "get a certificate for another name");
            }
            Proxied::Tls(TlsFault::Stalled) => return write!(f, "get no response to a TLS hello"),
            Proxied::Http(http) => http,
        };
        let method = http.method.as_deref().unwrap_or("any method");
        write!(f, "with {method} for {} ", http.path)?;
        match &http.effect {
            HttpEffect::Abort(status) => write!(f, "get a response with status {status}"),
            HttpEffect::Latency { delay_us } => write!(f, "wait {}", format_duration(*delay_us)),
            HttpEffect::Body(body) => write!(f, "get a body of {} bytes", body.len()),
            HttpEffect::Header(name, value) => write!(f, "get the header {name}: {value}"),
        }?;
        match http.ppm {
            Some(ppm) => write!(f, " with a chance of {} %", decimal(u64::from(ppm), 10_000)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_chosen_by_method_and_path() {
        let fault = |method: Option<&str>, path: &str| HttpFault {
            method: method.map(str::to_owned),
            path: path.to_owned(),
            ppm: None,
            effect: HttpEffect::Abort(503),
        };
        for (fault, expected) in [
            (fault(None, "*"), true),
            (fault(Some("GET"), "/api/*"), true),
            (fault(Some("POST"), "/api/*"), false),
            (fault(None, "/api/orders"), true),
            (fault(None, "/api/"), false),
        ] {
            assert_eq!(fault.matches("GET", "/api/orders"), expected, "{fault:?}");
        }
    }
}
