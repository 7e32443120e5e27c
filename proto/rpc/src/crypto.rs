//! Chooses the cryptography of all TLS connections that use rustls.
//!
//! It is that of `ring`, which needs only a C compiler. rustls deprecates this provider because it
//! has no post-quantum key exchange.

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};

const HAS_VERSIONS: &str = "the provider supports the default versions of TLS";

/// The provider, with its default algorithms.
///
/// A client sends a key for the first group only. The provider's own order begins with P-384, which
/// is slow, and costs a probe another round trip where a server does not accept it.
#[allow(deprecated, reason = "see the header")]
pub fn provider() -> CryptoProvider {
    use rustls::crypto::ring::{default_provider, kx_group};
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    CryptoProvider { kx_groups, ..default_provider() }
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

#[cfg(test)]
mod tests {
    use rustls::NamedGroup;

    #[test]
    fn handshake_begins_with_x25519() {
        let groups = Vec::from_iter(super::provider().kx_groups.iter().map(|group| group.name()));
        assert_eq!(groups, [NamedGroup::X25519, NamedGroup::secp256r1, NamedGroup::secp384r1]);
    }
}
