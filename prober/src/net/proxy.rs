//! Connects to a target through a proxy: HTTP CONNECT (RFC 9110, section 9.3.6) or SOCKS5 (RFC
//! 1928). The proxy resolves the target's name.
//!
//! If the proxy fails or cannot be reached, the target is not at fault. The run then fails with the
//! reason `proxy_error`, in the phase `proxy`. A SOCKS5 proxy can also report that the target
//! failed, for example that the target refused the connection. The run then gets the same reason as
//! without a proxy. With HTTP CONNECT, every status other than 2xx is a `proxy_error`.
//!
//! The proxy connectors of hyper-util are not used, because they hide the proxy's status code. With
//! SOCKS5, that code tells whether the proxy or the target failed.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_dns::Host;
use probity_proto::v1::{Header, HttpProxy, Reason};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::net;
use crate::run::{Attempt, Failure, USER_AGENT};

/// Size limit of the proxy's answer to CONNECT.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// Options of blackbox modules for the way from a proxy to the target.
#[derive(Debug, Default)]
pub(crate) struct Tunnel {
    /// The proxy gets this address in place of the target's name.
    pub(crate) address: Option<IpAddr>,
    /// Valid headers for the CONNECT request.
    pub(crate) headers: Vec<Header>,
}

impl Tunnel {
    pub(crate) fn host(&self) -> Option<String> {
        self.address.map(|ip| if ip.is_ipv6() { format!("[{ip}]") } else { ip.to_string() })
    }
}

/// Connects to the target through the proxy.
///
/// With an HTTP proxy, `tunnel` has the further headers of CONNECT. If it is `None`, the connection
/// ends at the proxy. The caller must then put the target's whole URL into each request.
pub(crate) async fn connect(
    attempt: &mut Attempt<'_>,
    proxy: &HttpProxy,
    host: &str,
    port: u16,
    tunnel: Option<&[Header]>,
) -> Result<TcpStream, Failure> {
    // The proxy resolves names. Only addresses and localhost can be checked against the address
    // policy here.
    let host = &Host::parse(host);
    match host {
        Host::Address(ip, _) => attempt.allowed(*ip)?,
        Host::Name(name) if probity_dns::is_localhost(name) => {
            attempt.allowed(IpAddr::from([127, 0, 0, 1]))?
        }
        Host::Name(_) => {}
    }
    let password = if proxy.username.is_empty() {
        String::new()
    } else {
        attempt.secret(&proxy.password_secret_ref, self::host(proxy)).await?
    };
    let before = attempt.phases.alias(Some("proxy"));
    let connected = match proxy.url.split_once("://") {
        Some(("http", address)) => {
            connect_by_http(attempt, proxy, address, host, port, tunnel, &password).await
        }
        Some(("socks5", address)) => {
            connect_by_socks5(attempt, proxy, address, host, port, &password).await
        }
        _ => Err(Failure::new(
            Reason::Unsupported,
            format!(
                "unsupported proxy {:?}: expected http://host:port or socks5://host:port",
                proxy.url
            ),
        )),
    };
    attempt.phases.alias(before);
    connected
}

/// The proxy's host name. The proxy's password may be sent to this host.
pub(crate) fn host(proxy: &HttpProxy) -> &str {
    let address = proxy.url.split_once("://").map_or(proxy.url.as_str(), |(_, address)| address);
    net::host_port(address).map_or("", |(host, _)| host)
}

/// Turns a failure on the way to the proxy into a proxy error. Reasons numbered 100 or higher are
/// failures of this host, and stay unchanged.
fn as_proxy_error(failure: Failure) -> Failure {
    if failure.reason as i32 >= 100 { failure } else { proxy_error(&failure.message) }
}

fn proxy_error(message: &str) -> Failure {
    Failure::new(Reason::ProxyError, format!("the proxy: {message}"))
}

fn io_error(e: std::io::Error) -> Failure {
    proxy_error(&e.to_string())
}

async fn connect_to_proxy(attempt: &mut Attempt<'_>, address: &str) -> Result<TcpStream, Failure> {
    let (host, port) = net::host_port(address)?;
    let addresses = attempt.resolve(host).await.map_err(as_proxy_error)?;
    attempt.connect(&addresses, port).await.map_err(as_proxy_error)
}

async fn connect_by_http(
    attempt: &mut Attempt<'_>,
    proxy: &HttpProxy,
    address: &str,
    host: &Host<'_>,
    port: u16,
    tunnel: Option<&[Header]>,
    password: &str,
) -> Result<TcpStream, Failure> {
    let mut stream = connect_to_proxy(attempt, address).await?;
    let Some(headers) = tunnel else { return Ok(stream) };
    let further: String = headers.iter().map(|h| format!("{}: {}\r\n", h.name, h.value)).collect();
    let auth = if proxy.username.is_empty() {
        String::new()
    } else {
        format!(
            "Proxy-Authorization: Basic {}\r\n",
            STANDARD.encode(format!("{}:{password}", proxy.username))
        )
    };
    let target = host.with_port(port);
    let has_agent = further.to_ascii_lowercase().lines().any(|h| h.starts_with("user-agent:"));
    let agent = if has_agent { String::new() } else { format!("User-Agent: {USER_AGENT}\r\n") };
    let request =
        format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{auth}{agent}{further}\r\n");
    stream.write_all(request.as_bytes()).await.map_err(io_error)?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        // Read byte by byte, because everything after the head belongs to the target.
        head.push(stream.read_u8().await.map_err(io_error)?);
        if head.len() > HEAD_BYTES_MAX {
            return Err(proxy_error("its response to CONNECT is too long"));
        }
    }
    let head = String::from_utf8_lossy(&head);
    let status = head.strip_prefix("HTTP/1.").and_then(|h| h.get(2..5));
    match status {
        Some(code) if code.starts_with('2') => Ok(stream),
        Some(_) => Err(proxy_error(&format!(
            "it returned {:?} to CONNECT",
            head.lines().next().unwrap_or_default()
        ))),
        None => Err(proxy_error("it does not speak HTTP")),
    }
}

async fn connect_by_socks5(
    attempt: &mut Attempt<'_>,
    proxy: &HttpProxy,
    address: &str,
    host: &Host<'_>,
    port: u16,
    password: &str,
) -> Result<TcpStream, Failure> {
    let mut stream = connect_to_proxy(attempt, address).await?;
    authenticate_by_socks5(&mut stream, &proxy.username, password).await?;
    let target = match host {
        Host::Address(IpAddr::V4(v4), _) => [&[1], &v4.octets()[..]].concat(),
        Host::Address(IpAddr::V6(v6), _) => [&[4], &v6.octets()[..]].concat(),
        Host::Name(host) => {
            let length = u8::try_from(host.len())
                .map_err(|_| proxy_error("a host name may have at most 255 bytes"))?;
            [&[3, length], host.as_bytes()].concat()
        }
    };
    let request = [&[5, 1, 0], target.as_slice(), &port.to_be_bytes()].concat();
    stream.write_all(&request).await.map_err(io_error)?;
    read_socks5_reply(&mut stream).await?;
    Ok(stream)
}

/// Agrees on an authentication method, and logs in if there is a user name (RFC 1929).
async fn authenticate_by_socks5(
    stream: &mut TcpStream,
    username: &str,
    password: &str,
) -> Result<(), Failure> {
    let method = if username.is_empty() { 0 } else { 2 };
    stream.write_all(&[5, 1, method]).await.map_err(io_error)?;
    let mut answer = [0; 2];
    stream.read_exact(&mut answer).await.map_err(io_error)?;
    if answer != [5, method] {
        return Err(proxy_error(if answer[0] == 5 {
            "it does not accept the offered authentication method"
        } else {
            "it does not speak SOCKS5"
        }));
    }
    if username.is_empty() {
        return Ok(());
    }
    let length = |text: &str| {
        u8::try_from(text.len())
            .map_err(|_| proxy_error("username and password may have at most 255 bytes each"))
    };
    let message =
        [&[1, length(username)?], username.as_bytes(), &[length(password)?], password.as_bytes()]
            .concat();
    stream.write_all(&message).await.map_err(io_error)?;
    stream.read_exact(&mut answer).await.map_err(io_error)?;
    if answer[1] != 0 {
        return Err(proxy_error("it rejected the username and password"));
    }
    Ok(())
}

/// Reads the SOCKS5 proxy's reply to a connection request. All bytes after this reply come from the
/// target.
async fn read_socks5_reply(stream: &mut TcpStream) -> Result<(), Failure> {
    let mut reply = [0; 4];
    stream.read_exact(&mut reply).await.map_err(io_error)?;
    let target_error =
        |reason, what: &str| Err(Failure::new(reason, format!("the proxy reports: {what}")));
    match reply[1] {
        0 => {}
        3 => return target_error(Reason::ConnectUnreachable, "network unreachable"),
        4 => return target_error(Reason::ConnectUnreachable, "host unreachable"),
        5 => return target_error(Reason::ConnectRefused, "connection refused"),
        6 => return target_error(Reason::ConnectTimeout, "TTL expired"),
        2 => return Err(proxy_error("its rules do not allow this target")),
        code => return Err(proxy_error(&format!("SOCKS5 error {code}"))),
    }
    let address_length = match reply[3] {
        1 => 4,
        4 => 16,
        3 => usize::from(stream.read_u8().await.map_err(io_error)?),
        _ => return Err(proxy_error("it does not speak SOCKS5")),
    };
    let mut address_and_port = vec![0; address_length + 2];
    stream.read_exact(&mut address_and_port).await.map_err(io_error)?;
    Ok(())
}
