//! The handshake with OpenSSL, for servers that rustls cannot talk to.
//!
//! OpenSSL's own verdict on the certificates is ignored. It asks the same judge as rustls does,
//! before it sends a client certificate.

pub(super) mod context;
pub(super) mod path;

use std::io;
use std::pin::Pin;

use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::Id;
use openssl::ssl::{self, Ssl, SslContext, SslRef, SslVerifyMode, StatusType};
use openssl::x509::{X509StoreContext, X509StoreContextRef};
use probity_proto::v1::Reason;
use probity_resources::oddity::Oddity;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio_openssl::SslStream;

use super::choice::Ciphers;
use super::handshake::{Handshake, broken_connection};
use super::judge::{Judge, Seen, now_s};
use super::link::USUAL_KEY_BITS_MIN;
use super::name::Name;
use super::records::Watched;
use super::settings::{Agreed, Settings, Version};
use super::stream::{Library, TlsStream, Transport};
use super::verifier::{Demand, RecordingVerifier, ServerIdentity};
use crate::failure::Failure;

/// OpenSSL's reason code `SSL_R_DH_KEY_TOO_SMALL`.
const DH_KEY_TOO_SMALL: i32 = 394;

/// Why a handshake failed.
#[derive(Debug)]
pub(crate) enum Error {
    /// The server chose DHE with a group that is too short.
    ShortGroup,
    Protocol(String),
    Connection(io::Error),
}

impl Error {
    pub(crate) fn failure(&self) -> Failure {
        match self {
            Error::ShortGroup => Failure::new(
                Reason::TlsHandshake,
                format!(
                    "the server's Diffie-Hellman group has less than {USUAL_KEY_BITS_MIN} bits \
                     (a minVersion below 1.2 allows 1024 bits)"
                ),
            ),
            Error::Protocol(why) => Failure::new(Reason::TlsHandshake, why),
            Error::Connection(error) => broken_connection(error),
        }
    }
}

impl From<&ErrorStack> for Error {
    fn from(stack: &ErrorStack) -> Error {
        if stack.errors().iter().any(|e| e.reason_code() == DH_KEY_TOO_SMALL) {
            return Error::ShortGroup;
        }
        let why = stack.errors().iter().rev().find_map(|e| e.reason());
        Error::Protocol(why.unwrap_or("the handshake failed").to_owned())
    }
}

impl From<ssl::Error> for Error {
    fn from(error: ssl::Error) -> Error {
        match error.into_io_error() {
            Ok(error) => Error::Connection(error),
            Err(error) => match error.ssl_error() {
                Some(stack) => stack.into(),
                None => Error::Connection(io::ErrorKind::UnexpectedEof.into()),
            },
        }
    }
}

/// Everything that a handshake with one server needs.
pub(crate) struct Client<'a> {
    pub(crate) context: &'a SslContext,
    pub(crate) verifier: &'a RecordingVerifier,
    pub(crate) settings: &'a Settings,
    pub(crate) name: &'a Name,
}

impl Client<'_> {
    pub(crate) async fn connect<S: Transport>(
        &self,
        ciphers: Ciphers,
        stream: S,
    ) -> Handshake<S, Error> {
        let shown = ServerIdentity::default();
        let prepared = self.prepare(ciphers, &shown);
        let mut stream = match prepared.and_then(|ssl| SslStream::new(ssl, Watched::new(stream))) {
            Ok(stream) => stream,
            Err(stack) => return Handshake { seen: None, outcome: Err((&stack).into()) },
        };
        let connected = Pin::new(&mut stream).connect().await.map_err(Error::from);
        let ssl = stream.ssl();
        let seen = shown.get().or_else(|| judge(&self.verifier.judge, self.name, ssl));
        let ocsp = ssl.ocsp_status().unwrap_or_default().to_vec();
        let seen = seen.map(|seen| Seen { ocsp, ..seen });
        let outcome = connected.and_then(|()| {
            // Do not rely on OpenSSL to have called the verifier.
            if !seen.as_ref().is_some_and(|seen| is_accepted(seen, self.verifier.demand)) {
                return Err(Error::Protocol("the server has no valid certificate".to_owned()));
            }
            agreed(ssl, self.settings)
        });
        let outcome = outcome.map(|agreed| (TlsStream::new(Library::OpenSsl(stream)), agreed));
        Handshake { seen, outcome }
    }

    /// Prepares a connection that stores the server's certificates in `shown`.
    fn prepare(&self, ciphers: Ciphers, shown: &ServerIdentity) -> Result<Ssl, ErrorStack> {
        let mut ssl = Ssl::new(self.context)?;
        ssl.set_cipher_list(&context::cipher_list(ciphers, self.settings))?;
        ssl.set_status_type(StatusType::OCSP)?;
        // SNI never has an address (RFC 6066, section 3).
        if !matches!(self.name, Name::Usual(ServerName::IpAddress(_))) {
            ssl.set_hostname(&self.name.text())?;
        }
        let (verifier, name, shown) = (self.verifier.clone(), self.name.clone(), shown.clone());
        if verifier.demand != Demand::Nothing {
            ssl.set_verify_callback(SslVerifyMode::PEER, move |_, store| {
                verify(&verifier, &name, &shown, store).unwrap_or(false)
            });
        }
        Ok(ssl)
    }
}

/// Answers whether the handshake may go on. OpenSSL asks several times in each handshake.
///
/// In a second handshake, the server must show the same certificate, because the run has already
/// checked and reported the first one.
fn verify(
    verifier: &RecordingVerifier,
    name: &Name,
    shown: &ServerIdentity,
    store: &X509StoreContextRef,
) -> Option<bool> {
    let ssl = store.ex_data(X509StoreContext::ssl_idx().ok()?)?;
    if let Some(first) = shown.get() {
        let own = ssl.peer_cert_chain()?.get(0)?.to_der().ok()?;
        return Some(own == *first.examined.leaf.der && is_accepted(&first, verifier.demand));
    }
    let seen = judge(&verifier.judge, name, ssl)?;
    let accepted = is_accepted(&seen, verifier.demand);
    shown.put(seen);
    Some(accepted)
}

fn is_accepted(seen: &Seen, demand: Demand) -> bool {
    demand != Demand::Trust || seen.verified.is_ok()
}

fn judge(judge: &Judge, name: &Name, ssl: &SslRef) -> Option<Seen> {
    let sent = ssl.peer_cert_chain()?.iter().map(|c| c.to_der().ok().map(CertificateDer::from));
    judge.judge(sent.collect::<Option<_>>()?, name, now_s())
}

/// Describes a finished handshake. Fails if the key exchange was too weak.
fn agreed(ssl: &SslRef, settings: &Settings) -> Result<Agreed, Error> {
    let version = Version::ALL.into_iter().find(|v| Some(context::version(*v)) == ssl.version2());
    let (Some(version), Some(cipher)) = (version, ssl.current_cipher()) else {
        return Err(Error::Protocol("the server chose an unknown version".to_owned()));
    };
    let exchanged = ssl.peer_tmp_key().ok();
    let group_bits = exchanged.as_ref().filter(|key| key.id() == Id::DH).map(|key| key.bits());
    let is_short = group_bits.is_some_and(|bits| (bits as usize) < USUAL_KEY_BITS_MIN);
    if is_short && !settings.allows_old() {
        return Err(Error::ShortGroup);
    }
    let is_rare_curve = exchanged
        .as_ref()
        .is_some_and(|key| key.id() == Id::X448 || key.id() == Id::EC && key.bits() > 384);
    let is_aead = [Nid::AES_128_GCM, Nid::AES_256_GCM, Nid::CHACHA20_POLY1305].map(Some);
    let oddities = [
        (Oddity::TlsOldVersion, version < Version::Tls12),
        (Oddity::TlsRsaKeyExchange, version < Version::Tls13 && exchanged.is_none()),
        (Oddity::TlsDhe, group_bits.is_some()),
        (Oddity::TlsOldCipher, !is_aead.contains(&cipher.cipher_nid())),
        (Oddity::TlsShortKey, is_short),
        (Oddity::TlsRare, is_rare_curve),
    ];
    let name = cipher.standard_name().unwrap_or(cipher.name());
    Ok(Agreed {
        version,
        // rustls gives the ciphers of TLS 1.3 this prefix.
        cipher: name.replacen("TLS_", if version == Version::Tls13 { "TLS13_" } else { "TLS_" }, 1),
        oddities: oddities.into_iter().filter_map(|(oddity, is)| is.then_some(oddity)).collect(),
    })
}
