//! Tests whether a receiver is reachable. The test only connects and sends no request, because a
//! request could have side effects.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::http_endpoint::TlsTexts;
use crate::egress::Policy;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Namespace and name of a receiver.
pub(super) type ReceiverName = (String, String);
/// The receivers that this host cannot reach, each with its error.
pub(crate) type Unreachable = BTreeMap<ReceiverName, String>;

/// Connects to the host of a URL, with TLS if the URL asks for it.
pub(super) async fn connect(
    policy: Policy,
    url: &reqwest::Url,
    tls: &TlsTexts,
) -> Result<(), String> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let port = url.port_or_known_default().unwrap_or_default();
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, async {
        let stream = open(policy, &host, port).await?;
        if url.scheme() != "https" {
            return Ok(());
        }
        secure(stream, &host, port, tls).await.map(drop)
    });
    let seconds = CONNECT_TIMEOUT.as_secs();
    connected.await.unwrap_or_else(|_| Err(format!("{host}:{port} does not answer in {seconds} s")))
}

/// Resolves `host` and opens a TCP connection to it. Fails without connecting if `policy` forbids
/// any of the resolved IP addresses.
pub(super) async fn open(policy: Policy, host: &str, port: u16) -> Result<TcpStream, String> {
    let found = tokio::net::lookup_host((host, port)).await;
    let found = found.map_err(|e| format!("cannot find {host}: {e}"))?;
    let addresses: Vec<SocketAddr> = found.collect();
    addresses.iter().try_for_each(|address| policy.check(address.ip()))?;
    let mut error = format!("cannot find {host}");
    for address in addresses {
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        match stream.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(stream) => return Ok(stream),
            Err(e) => error = format!("cannot connect to {host}:{port}: {e}"),
        }
    }
    Err(error)
}

/// Starts TLS on a connection, and verifies the certificate of the host.
pub(super) async fn secure(
    stream: TcpStream,
    host: &str,
    port: u16,
    tls: &TlsTexts,
) -> Result<TlsStream<TcpStream>, String> {
    let name = ServerName::try_from(host.to_owned()).map_err(|e| e.to_string())?;
    let connector = TlsConnector::from(Arc::new(client_config(tls).await?));
    let secured = connector.connect(name, stream).await;
    secured.map_err(|e| format!("the TLS handshake with {host}:{port} fails: {e}"))
}

/// Builds a TLS configuration that trusts the same certificate authorities as a real delivery:
/// those of this host, and those in the receiver's settings.
async fn client_config(tls: &TlsTexts) -> Result<ClientConfig, String> {
    /// The certificate authorities that this host trusts. Reading them takes about 10 ms of
    /// processor time.
    static HOST: OnceCell<RootCertStore> = OnceCell::const_new();
    let load = || {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots
    };
    let host = HOST.get_or_try_init(|| crate::tasks::run_blocking(load)).await;
    let mut roots = host.map_err(|e| e.to_string())?.clone();
    let (added, _) = roots.add_parsable_certificates(
        CertificateDer::pem_slice_iter(tls.ca.as_bytes()).filter_map(Result::ok),
    );
    if added == 0 && !tls.ca.is_empty() {
        return Err("the secret of ca has no certificate in PEM".to_owned());
    }
    let config = ClientConfig::builder().with_root_certificates(roots);
    if tls.identity.is_empty() {
        return Ok(config.with_no_client_auth());
    }
    let own = CertificateDer::pem_slice_iter(tls.identity.as_bytes());
    let own = own.filter_map(Result::ok).collect();
    let key = PrivateKeyDer::from_pem_slice(tls.identity.as_bytes());
    let key = key.map_err(|_| "tls.clientKey has no key in PEM".to_owned())?;
    config.with_client_auth_cert(own, key).map_err(|e| format!("tls.clientCertificate: {e}"))
}
