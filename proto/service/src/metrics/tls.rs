//! Shows the transport's counts of certificate reloads and failed handshakes as metrics.

use super::{Registry, raise_to};
use seamlog_transport::CertWatch;
use seamlog_transport::handshake::HandshakeFailures;
use std::sync::Arc;

crate::metric_struct! {
    struct TlsMetrics {
        /// Successful reloads of the certificate files.
        tls_reloads: Counter,
        /// Changes of the certificate files that were refused as invalid.
        tls_reload_failures: Counter,
        /// Open connections that their dialers have moved to new certificates.
        tls_renewals: Counter,
        /// Seconds until this process's certificate or one of its intermediates expires.
        tls_certificate_expires_in_seconds: Gauge,
        /// 1 while a certificate revocation list is past the time of its next update.
        tls_crl_outdated: Gauge,
    }
}

impl Registry {
    /// Shows the reloads of the certificate, and its remaining lifetime. Call it once.
    pub fn show_certificates(&self, watch: CertWatch) {
        self.show_certificates_with(&[], watch);
    }

    /// Like [`Self::show_certificates`], for a further certificate that `labels` tell apart.
    pub fn show_certificates_with(&self, labels: &[(&str, &str)], watch: CertWatch) {
        let metrics = TlsMetrics::labelled(self, labels);
        self.on_scrape(move || {
            raise_to(&metrics.tls_reloads, watch.reloads());
            raise_to(&metrics.tls_reload_failures, watch.failures());
            raise_to(&metrics.tls_renewals, watch.renewals());
            metrics
                .tls_crl_outdated
                .set(i64::from(watch.is_crl_outdated()));
            if let Some(left) = watch.seconds_left() {
                metrics.tls_certificate_expires_in_seconds.set(left);
            }
        });
    }

    /// Shows the failures of a listener as `handshake_failures_total`. Call it once.
    pub fn show_handshakes(&self, failures: Arc<HandshakeFailures>) {
        let shown = self.counter("handshake_failures", "Incoming TLS handshakes that failed");
        self.on_scrape(move || raise_to(&shown, failures.count()));
    }
}
