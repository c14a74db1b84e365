//! The one place that selects the cryptography for rustls.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, SupportedProtocolVersion, WantsVerifier};

/// Returns the cryptography provider.
#[expect(deprecated, reason = "ring has no post-quantum key exchange; ADR 0005 explains the choice")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Installs the provider for libraries that take the process's default. Safe to call repeatedly.
pub fn install_provider() {
    // The only error is that a provider is installed already.
    let _ = provider().install_default();
}

/// Starts a client's configuration for one or more protocol versions.
#[expect(clippy::expect_used, reason = "the provider has cipher suites for every version")]
pub fn client(versions: &[&'static SupportedProtocolVersion]) -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(Arc::new(provider()));
    builder.with_protocol_versions(versions).expect("at least one version is given")
}

/// Starts a server's configuration for one or more protocol versions.
#[expect(clippy::expect_used, reason = "the provider has cipher suites for every version")]
pub fn server(versions: &[&'static SupportedProtocolVersion]) -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(Arc::new(provider()));
    builder.with_protocol_versions(versions).expect("at least one version is given")
}
