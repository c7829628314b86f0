//! The one TLS crypto provider of all programs: ring.
//!
//! Every rustls configuration names `provider()` explicitly. rustls would panic on choosing a
//! default if a dependency brought in a second provider.

use rustls::crypto::{CryptoProvider, ring};
use std::sync::{Arc, OnceLock};

/// Returns the provider. It has only TLS 1.3 suites and prefers AES-128-GCM, which QUIC requires
/// and which costs least per byte.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    Arc::clone(PROVIDER.get_or_init(|| {
        let cipher_suites = vec![
            ring::cipher_suite::TLS13_AES_128_GCM_SHA256,
            ring::cipher_suite::TLS13_AES_256_GCM_SHA384,
            ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ];
        Arc::new(CryptoProvider {
            cipher_suites,
            ..ring::default_provider()
        })
    }))
}

/// Makes `provider()` the process default, for libraries that use it. Later calls do nothing.
pub fn install_default() {
    let _ = CryptoProvider::install_default(CryptoProvider::clone(&provider()));
}
