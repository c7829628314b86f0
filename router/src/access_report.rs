//! Tells metad's leader which version of the policy this router has, and whom it would refuse.
//!
//! A change of the policy waits for these reports (ADR 70). The leader keeps them in memory only,
//! so the router repeats them.

use crate::router::Router;
use seam_transport::meta_client::MetaClient;
use seam_wire::admin::request::ReportAccess;
use seam_wire::policy::{Mode, REPORT_EVERY_MS, RouterReport};
use std::sync::Arc;
use std::time::Duration;

/// Reports after each change, and at an interval. Never returns.
pub async fn run(router: Arc<Router>, metad: MetaClient) {
    let mut changes = router.access.changes();
    loop {
        // metad of release 0.1.0 does not know the report.
        if router.access.policy().mode() == Mode::Off {
            changes.changed().await.expect("the cache keeps the sender");
            continue;
        }
        let version = router.access.policy().version();
        let report = RouterReport {
            router: router.name.clone(),
            version,
            would_refuse: router.access.audit.would_refuse(),
        };
        if let Err(error) = metad.admin(ReportAccess { report }).await {
            tracing::debug!(%error, "metad did not get this router's version of the policy");
        }
        let pause = Duration::from_millis(REPORT_EVERY_MS);
        let _ = tokio::time::timeout(pause, changes.changed()).await;
    }
}
