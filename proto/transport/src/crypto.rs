//! The one TLS crypto provider of all programs: ring.
//!
//! Every rustls configuration names `provider()` explicitly. rustls would panic on choosing a
//! default if a dependency brought in a second provider.

use rustls::crypto::{CryptoProvider, ring};
use std::sync::{Arc, OnceLock};

/// Returns the provider. It has only TLS 1.3 suites and prefers AES-128-GCM, which QUIC requires
/// and which costs least per byte. A client offers X25519 first for the key exchange, because
/// P-384 is much slower. A server of rustls 0.23.49 ignores this order, and chooses P-384.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    Arc::clone(PROVIDER.get_or_init(|| {
        let cipher_suites = vec![
            ring::cipher_suite::TLS13_AES_128_GCM_SHA256,
            ring::cipher_suite::TLS13_AES_256_GCM_SHA384,
            ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ];
        let kx_groups = vec![
            ring::kx_group::X25519,
            ring::kx_group::SECP256R1,
            ring::kx_group::SECP384R1,
        ];
        // rustls deprecates ring for its lack of a post-quantum key exchange. ADR 2 accepts that.
        #[allow(deprecated)]
        let defaults = ring::default_provider();
        Arc::new(CryptoProvider {
            cipher_suites,
            kx_groups,
            ..defaults
        })
    }))
}

/// Like [`provider`], and adds the suites of TLS 1.2 that have forward secrecy and an AEAD.
pub fn provider_with_tls12() -> Arc<CryptoProvider> {
    let mut both = CryptoProvider::clone(&provider());
    both.cipher_suites.extend([
        ring::cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        ring::cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        ring::cipher_suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        ring::cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        ring::cipher_suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        ring::cipher_suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ]);
    Arc::new(both)
}

/// Makes `provider()` the process default, for libraries that use it. Later calls do nothing.
pub fn install_default() {
    let _ = CryptoProvider::install_default(CryptoProvider::clone(&provider()));
}

#[test]
fn a_client_offers_x25519_whichever_group_rustls_prefers() {
    assert_eq!(provider().kx_groups[0].name(), rustls::NamedGroup::X25519);
}
