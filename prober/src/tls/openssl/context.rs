//! What OpenSSL offers to a server.
//!
//! By default it is what curl with OpenSSL 3 or Go offers. A probe whose `minVersion` is below 1.2
//! also gets the weaker algorithms of that time. The lists are explicit, because OpenSSL's security
//! levels would also refuse a client certificate that Go sends, and its defaults differ by host.

use std::sync::OnceLock;

use openssl::error::ErrorStack;
use openssl::pkey::PKey;
use openssl::ssl::{
    SslContext, SslContextBuilder, SslMethod, SslMode, SslOptions, SslSessionCacheMode, SslVersion,
};
use openssl::x509::X509;
use probity_proto::v1::Reason;

use crate::failure::Failure;
use crate::tls::choice::Ciphers;
use crate::tls::settings::{Identity, Settings, Version, unusable_identity};

/// The ciphers that rustls has too. They come first in each list.
const MODERN_CIPHERS: &str = "ECDHE+AESGCM:ECDHE+CHACHA20";
const USUAL_CIPHERS: &str = "ECDHE:kRSA:DHE:!COMPLEMENTOFDEFAULT";
const OLD_CIPHERS: &str = "ECDHE:kRSA:ALL";
/// Ciphers that lack a certificate or encryption.
const NEVER_CIPHERS: &str = "!aNULL:!eNULL:!PSK:!SRP";
const GROUPS: &str = "X25519:P-256:P-384:P-521:X448:X25519MLKEM768:SecP256r1MLKEM768:\
    SecP384r1MLKEM1024";
/// As in curl, these are offered only with TLS 1.3. A server that sees them may refuse DHE with a
/// group of its own (RFC 7919).
const DHE_GROUPS: &str = "ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192";
/// The signatures of a handshake, without SHA-1 (RFC 9155).
const SIGNATURES: &str = "ecdsa_secp256r1_sha256:ecdsa_secp384r1_sha384:ecdsa_secp521r1_sha512:\
    ed25519:ed448:rsa_pss_rsae_sha256:rsa_pss_rsae_sha384:rsa_pss_rsae_sha512:rsa_pss_pss_sha256:\
    rsa_pss_pss_sha384:rsa_pss_pss_sha512:rsa_pkcs1_sha256:rsa_pkcs1_sha384:rsa_pkcs1_sha512:\
    ECDSA+SHA224:RSA+SHA224";
const OLD_SIGNATURES: &str = "ECDSA+SHA1:RSA+SHA1";
/// `SSL_OP_LEGACY_SERVER_CONNECT`: accepts servers that do not know RFC 5746, as Go and rustls do.
const LEGACY_SERVER_CONNECT: SslOptions = SslOptions::from_bits_retain(0x4);

/// OpenSSL's configuration for one set of options. It is built when a server first needs it.
#[derive(Debug, Default)]
pub(crate) struct LazyContext(OnceLock<SslContext>);

impl LazyContext {
    pub(crate) fn get(&self, settings: &Settings) -> Result<&SslContext, Failure> {
        if let Some(context) = self.0.get() {
            return Ok(context);
        }
        let mut builder = builder(settings).map_err(|e| {
            Failure::new(Reason::ProberError, format!("cannot configure OpenSSL: {e}"))
        })?;
        if let Some(identity) = &settings.identity {
            set_identity(&mut builder, identity).map_err(|_| {
                unusable_identity("contains a certificate and a key that do not match")
            })?;
        }
        Ok(self.0.get_or_init(|| builder.build()))
    }
}

fn builder(settings: &Settings) -> Result<SslContextBuilder, ErrorStack> {
    let mut builder = SslContextBuilder::new(SslMethod::tls_client())?;
    builder.set_security_level(0);
    builder.set_options(SslOptions::ALL | SslOptions::NO_TICKET | LEGACY_SERVER_CONNECT);
    builder.set_mode(
        SslMode::AUTO_RETRY | SslMode::ACCEPT_MOVING_WRITE_BUFFER | SslMode::ENABLE_PARTIAL_WRITE,
    );
    builder.set_session_cache_mode(SslSessionCacheMode::OFF);
    builder.set_min_proto_version(Some(version(*settings.versions.start())))?;
    builder.set_max_proto_version(Some(version(*settings.versions.end())))?;
    let with = |usual: &str, further: &str, applies: bool| {
        if applies { format!("{usual}:{further}") } else { usual.to_owned() }
    };
    let has_tls13 = settings.versions.contains(&Version::Tls13);
    builder.set_groups_list(&with(GROUPS, DHE_GROUPS, has_tls13))?;
    builder.set_sigalgs_list(&with(SIGNATURES, OLD_SIGNATURES, settings.allows_old()))?;
    let with_length = |protocol: &Vec<u8>| [&[protocol.len() as u8], &protocol[..]].concat();
    builder.set_alpn_protos(&settings.alpn.iter().flat_map(with_length).collect::<Vec<u8>>())?;
    Ok(builder)
}

fn set_identity(builder: &mut SslContextBuilder, identity: &Identity) -> Result<(), ErrorStack> {
    for (index, der) in identity.chain.iter().enumerate() {
        let certificate = X509::from_der(der)?;
        if index == 0 {
            builder.set_certificate(&certificate)?;
        } else {
            builder.add_extra_chain_cert(certificate)?;
        }
    }
    let key = PKey::private_key_from_der(identity.key.secret_der())?;
    builder.set_private_key(&key)?;
    builder.check_private_key()
}

pub(super) fn version(version: Version) -> SslVersion {
    match version {
        Version::Tls10 => SslVersion::TLS1,
        Version::Tls11 => SslVersion::TLS1_1,
        Version::Tls12 => SslVersion::TLS1_2,
        Version::Tls13 => SslVersion::TLS1_3,
    }
}

/// The ciphers for TLS 1.2 and older, in OpenSSL's notation.
pub(super) fn cipher_list(ciphers: Ciphers, settings: &Settings) -> String {
    let further = if settings.allows_old() { OLD_CIPHERS } else { USUAL_CIPHERS };
    match ciphers {
        Ciphers::All => format!("{MODERN_CIPHERS}:{further}:{NEVER_CIPHERS}"),
        Ciphers::WithoutDhe => format!("{MODERN_CIPHERS}:{further}:{NEVER_CIPHERS}:!kDHE"),
        Ciphers::Modern => format!("{MODERN_CIPHERS}:{NEVER_CIPHERS}"),
    }
}
