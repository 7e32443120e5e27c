//! The proxy of a TLS fault. It poses as the server, and either presents a bad certificate or never
//! answers.
//!
//! A client reports only the first problem that it finds, so "unknown authority" would hide an
//! expired certificate or a wrong name. Expired and wrong-name certificates are therefore signed by
//! a test authority that the client trusts. The owner of the host provides that authority.

use std::io::{self, Error};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use probity_scenario::host::TlsFault;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;

use super::counts::Counts;

/// How long to wait for a client's first message. A slower client is assumed not to speak TLS.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// The name in a wrong-name certificate. No real server can have a name under `invalid` (RFC 2606).
const WRONG_NAME: &str = "wrong-name.invalid";

/// Signs certificates that the programs on this host trust.
pub(crate) type Authority = Issuer<'static, KeyPair>;

/// Reads from `file` the certificate authority that signs expired and wrong-name certificates.
/// Returns `None` if `fault` needs neither kind of certificate.
pub(crate) fn read_authority(fault: TlsFault, file: &Path) -> io::Result<Option<Authority>> {
    let read = || -> Result<Authority, Box<dyn std::error::Error>> {
        let pem = std::fs::read(file)?;
        let key = KeyPair::try_from(&PrivateKeyDer::from_pem_slice(&pem)?)?;
        Ok(Issuer::from_ca_cert_der(&CertificateDer::from_pem_slice(&pem)?, key)?)
    };
    match fault {
        TlsFault::Untrusted | TlsFault::Stalled => Ok(None),
        TlsFault::Expired | TlsFault::WrongName => read().map(Some).map_err(|error| {
            Error::new(
                io::ErrorKind::InvalidData,
                format!("cannot read {}: {error}", file.display()),
            )
        }),
    }
}

/// Builds a TLS server configuration with a new certificate. The certificate's only defect is the
/// one that `fault` names.
fn bad_server(
    name: &str,
    fault: TlsFault,
    authority: Option<&Authority>,
) -> io::Result<ServerConfig> {
    let name = if fault == TlsFault::WrongName { WRONG_NAME } else { name };
    let mut params = CertificateParams::new([name.to_owned()]).map_err(Error::other)?;
    params.distinguished_name.push(DnType::CommonName, "injected by Probity");
    params.use_authority_key_identifier_extension = authority.is_some();
    let now = rcgen::date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap_or_default();
    params.not_before = now - 2 * DAY;
    params.not_after = if fault == TlsFault::Expired { now - DAY } else { now + DAY };
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(Error::other)?;
    let made = match authority {
        Some(authority) => params.signed_by(&key, authority),
        None => params.self_signed(&key),
    };
    let made = made.map_err(Error::other)?;
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let provider = Arc::new(probity_rpc::crypto::provider());
    ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .and_then(|builder| {
            builder.with_no_client_auth().with_single_cert(vec![made.der().clone()], key)
        })
        .map_err(Error::other)
}

/// Poses as a broken TLS server to one client. Depending on `fault`, the proxy presents a bad
/// certificate or never answers. It never forwards data.
///
/// A client may accept the bad certificate. The fault has then had no effect, so `counts` does not
/// count that client as disturbed.
pub(crate) async fn serve(
    mut client: TcpStream,
    server: &str,
    fault: TlsFault,
    authority: Option<&Authority>,
    counts: &Counts,
) -> io::Result<()> {
    if fault == TlsFault::Stalled {
        counts.count(true);
        let mut ignored = [0; 4_096];
        while client.read(&mut ignored).await? > 0 {}
        return Ok(());
    }
    let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), client);
    let hello = tokio::time::timeout(HELLO_TIMEOUT, hello).await??;
    let name = hello.client_hello().server_name().unwrap_or(server).to_owned();
    counts.count(true);
    let mut stream = hello.into_stream(Arc::new(bad_server(&name, fault, authority)?)).await?;
    // Some clients, such as curl, check the name after the handshake, and then close.
    let first_byte = tokio::time::timeout(HELLO_TIMEOUT, stream.read_u8()).await;
    if !matches!(first_byte, Ok(Err(_))) {
        counts.was_without_effect();
    }
    Ok(())
}
