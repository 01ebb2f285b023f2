//! Selects the library that implements the cryptography of TLS.

use rustls::crypto::{CryptoProvider, ring};

/// Returns the cryptographic algorithms of TLS connections.
#[expect(deprecated, reason = "the provider with post-quantum algorithms would add a second, large C library")]
pub fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}
