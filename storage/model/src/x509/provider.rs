//! The cryptography of all TLS connections.

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, WantsVerifier};

/// Returns the cipher suites, key exchanges and signature algorithms that Roost uses with rustls.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but Roost's other cryptography already uses it"
)]
pub fn tls_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Starts the configuration of a client of TLS 1.2 and 1.3.
pub fn tls_client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(tls_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the provider has cipher suites for both versions")
}
