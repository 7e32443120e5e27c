//! Chooses the cryptography of all TLS connections that use rustls.
//!
//! It is that of `ring`, which needs only a C compiler. rustls deprecates this provider because it
//! has no post-quantum key exchange.

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};

const HAS_VERSIONS: &str = "the provider supports the default versions of TLS";

/// The provider, with its default algorithms.
#[allow(deprecated, reason = "see the header")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Makes [`provider`] the default of the process, for libraries that build their own settings.
pub fn install() {
    // Only the first call has an effect.
    let _ = provider().install_default();
}

/// Begins the settings of a client, for TLS 1.2 and 1.3.
pub fn client_config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider().into());
    builder.with_safe_default_protocol_versions().expect(HAS_VERSIONS)
}

/// Begins the settings of a server, for TLS 1.2 and 1.3.
pub fn server_config() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(provider().into());
    builder.with_safe_default_protocol_versions().expect(HAS_VERSIONS)
}
