//! Tells metad's leader which version of the policy (ACLs, users and quotas) this router has, and
//! whom it would refuse if the ACLs were enforced.
//!
//! A change of the policy waits for these reports (ADR 70). The leader keeps them in memory only,
//! so the router repeats them.

use super::policy_cache::PolicyCache;
use super::state::Tenants;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::admin::request::ReportAccess;
use seamlog_wire::policy::{Mode, REPORT_EVERY_MS, RouterReport};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often open streams ask the ACLs again in the mode `warn`.
const RECHECK_EVERY: Duration = Duration::from_secs(3600);

/// Reports after each change, and at an interval. Never returns.
pub async fn run(tenants: Arc<Tenants>, metad: MetaClient) {
    let mut changes = tenants.access.changes();
    let mut rechecked_at = Instant::now();
    loop {
        recheck_if_due(&tenants.access, &mut rechecked_at, Instant::now());
        // A router without ACLs has nothing to report.
        if tenants.access.policy().mode() == Mode::Off {
            changes.changed().await.expect("the cache keeps the sender");
            continue;
        }
        let version = tenants.access.policy().version();
        let report = RouterReport {
            router: tenants.process.name.clone(),
            version,
            would_refuse: tenants.access.audit.would_refuse(),
        };
        if let Err(error) = metad.admin(ReportAccess { report }).await {
            tracing::debug!(%error, "metad did not get this router's version of the policy");
        }
        let pause = Duration::from_millis(REPORT_EVERY_MS);
        let _ = tokio::time::timeout(pause, changes.changed()).await;
    }
}

/// Keeps open streams in the list of would-be refusals. The list covers a day, and a stream asks
/// the ACLs only when it opens or they change.
fn recheck_if_due(access: &PolicyCache, rechecked_at: &mut Instant, now: Instant) {
    if now >= *rechecked_at + RECHECK_EVERY && access.policy().mode() == Mode::Warn {
        *rechecked_at = now;
        access.announce();
    }
}

#[test]
fn only_in_warn_open_streams_ask_again_each_hour() {
    use seamlog_wire::meta::{MetaItem, MetaUpdate};
    use seamlog_wire::policy::PolicyChange;
    for (mode, rechecks) in [(Mode::Warn, 24), (Mode::Enforce, 0)] {
        let access = PolicyCache::default();
        let start = Instant::now();
        access.follow(&MetaUpdate {
            version: 1,
            reset: true,
            items: vec![MetaItem::Policy(PolicyChange::SetMode(mode))],
        });
        let before = access.revision();
        let mut rechecked_at = start;
        for minute in 0..=24 * 60 {
            let now = start + Duration::from_secs(60 * minute);
            recheck_if_due(&access, &mut rechecked_at, now);
        }
        assert_eq!(access.revision() - before, rechecks);
    }
}
