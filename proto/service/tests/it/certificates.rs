//! Tests the metrics of a certificate that an operator replaces.

use crate::soon;
use seamlog_service::metrics::Registry;
use seamlog_transport::pki::DevCa;
use seamlog_transport::{CertWatch, Role, TlsMaterial};
use std::time::{Duration, SystemTime};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

async fn wait_for_line(registry: &Registry, line: &str) {
    let shown = async {
        while !registry.render().lines().any(|shown| shown == line) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    soon(line, shown).await;
}

#[tokio::test]
async fn metrics_show_reloads_refusals_and_the_time_left() {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path()).unwrap();
    let paths = ca.issue("segd-1", Role::Segd).unwrap();
    let tls = TlsMaterial::load(&paths).unwrap();
    let registry = Registry::new("test");
    registry.show_certificates(CertWatch::start_at(&tls, &paths, POLL_INTERVAL));

    std::fs::remove_file(&paths.key).unwrap();
    wait_for_line(&registry, "test_tls_reload_failures_total 1").await;
    wait_for_line(&registry, "test_tls_reloads_total 0").await;

    let expiry = SystemTime::now() + Duration::from_secs(3600);
    ca.issue_until("segd-1", Role::Segd, expiry).unwrap();
    wait_for_line(&registry, "test_tls_reloads_total 1").await;
    let left = registry.gauge("tls_certificate_expires_in_seconds", "");
    assert!((3000..=3600).contains(&left.get()), "{left:?}");
}
