//! The handshake with rustls, and what its errors say about the server.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use probity_proto::v1::Reason;
use rustls::pki_types::ServerName;
use rustls::{
    AlertDescription, ClientConfig, Error, InvalidMessage, PeerIncompatible, ProtocolVersion,
};
use tokio_rustls::TlsConnector;

use super::choice::Cause;
use super::judge::Seen;
use super::records::Watched;
use super::settings::{Agreed, Settings, Version};
use super::stream::{Library, TlsStream, Transport};
use super::verifier::LAST_SEEN;
use crate::failure::{Failure, io_reason};

/// The end of a handshake with either library.
pub(crate) struct Handshake<S: Transport, E> {
    /// The server's certificates, if the handshake got so far.
    pub(crate) seen: Option<Seen>,
    pub(crate) outcome: Result<(TlsStream<S>, Agreed), E>,
}

/// Makes a handshake with rustls.
pub(crate) async fn connect<S: Transport>(
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    stream: S,
) -> Handshake<S, io::Error> {
    let mut connecting = TlsConnector::from(config).connect(name, Watched::new(stream));
    let mut seen = None;
    let connected = poll_fn(|context| {
        let polled = Pin::new(&mut connecting).poll(context);
        seen = LAST_SEEN.take().or(seen.take());
        polled
    })
    .await;
    let outcome = connected.map(|stream| {
        let (_, session) = stream.get_ref();
        let is_tls13 = session.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        let suite = session.negotiated_cipher_suite();
        let agreed = Agreed {
            version: if is_tls13 { Version::Tls13 } else { Version::Tls12 },
            cipher: suite.map(|suite| format!("{:?}", suite.suite())).unwrap_or_default(),
            oddities: Vec::new(),
        };
        (TlsStream::new(Library::Rustls(stream)), agreed)
    });
    Handshake { seen, outcome }
}

/// Converts the error of a handshake into a failure. The second value is set if OpenSSL may succeed
/// with this server. The caller has already handled certificates that failed verification.
pub(crate) fn explain(error: &io::Error, settings: &Settings) -> (Failure, Option<Cause>) {
    use AlertDescription as Alert;
    let Some(cause) = error.get_ref().and_then(|e| e.downcast_ref::<Error>()) else {
        let failure = broken_connection(error);
        let hung_up = matches!(failure.reason, Reason::TlsHandshake | Reason::ConnectionReset);
        return (failure, hung_up.then_some(Cause::Hangup));
    };
    let mut failure = Failure::new(Reason::TlsHandshake, error.to_string());
    let retry = match cause {
        Error::AlertReceived(Alert::ProtocolVersion)
        | Error::PeerIncompatible(PeerIncompatible::ServerDoesNotSupportTls12Or13)
            if !settings.allows_old() =>
        {
            failure.message += &version_hint(settings);
            None
        }
        // The server's signature of the handshake is wrong, or its key is too short for rustls.
        Error::InvalidCertificate(_) => {
            failure.reason = Reason::TlsUntrusted;
            Some(Cause::Handshake)
        }
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => {
            failure.message += " (the server does not speak TLS; for plain HTTP, write http://)";
            None
        }
        Error::AlertReceived(Alert::InternalError | Alert::CloseNotify) => Some(Cause::Hangup),
        Error::AlertReceived(
            Alert::HandshakeFailure
            | Alert::ProtocolVersion
            | Alert::InsufficientSecurity
            | Alert::IllegalParameter
            | Alert::DecodeError
            | Alert::UnexpectedMessage
            | Alert::MissingExtension
            | Alert::UnsupportedExtension,
        )
        | Error::PeerIncompatible(_)
        | Error::PeerMisbehaved(_)
        | Error::InvalidMessage(_)
        | Error::InappropriateMessage { .. }
        | Error::InappropriateHandshakeMessage { .. } => Some(Cause::Handshake),
        _ => None,
    };
    (failure, retry)
}

fn version_hint(settings: &Settings) -> String {
    let (min, max) = (settings.versions.start().label(), settings.versions.end().label());
    format!(" (the probe allows TLS {min} to {max}; an older server needs a lower minVersion)")
}

/// The failure of a handshake whose connection was closed or reset.
pub(super) fn broken_connection(error: &io::Error) -> Failure {
    let reason = match io_reason(error, Reason::TlsHandshake) {
        Reason::ConnectionClosed => Reason::TlsHandshake,
        reason => reason,
    };
    Failure::new(reason, error.to_string())
}
