//! Stops serving clients while the router's policy (ACLs, users and quotas) may be older than
//! `access.max_age_ms` (ADR 71).
//!
//! Only metad's leader can confirm the policy. A working watch proves nothing, because it may come
//! from a metad member that is cut off together with the router.

use super::policy_cache::PolicyCache;
use super::state::Tenants;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::admin::request::PolicyVersion;
use seamlog_wire::policy::Mode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The longest pause between two questions to the leader.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Never returns.
pub async fn run(tenants: Arc<Tenants>, metad: MetaClient, max_age: Duration) {
    let access = &tenants.access;
    let metad = &metad;
    let is_current = move || async move {
        // There are no ACLs yet, and the leader may run a release that cannot answer.
        if access.policy().mode() == Mode::Off {
            return true;
        }
        let newest = metad.admin(PolicyVersion).await;
        newest.is_ok_and(|newest| access.policy().version() >= newest)
    };
    enforce(access, max_age, is_current).await;
}

async fn enforce<F: Future<Output = bool>>(
    access: &PolicyCache,
    max_age: Duration,
    is_current: impl Fn() -> F,
) {
    let mut confirmed_at = Instant::now();
    loop {
        let mut confirmation = std::pin::pin!(async {
            loop {
                sleep(MAX_PAUSE.min(max_age / 4)).await;
                let asked_at = Instant::now();
                if is_current().await && asked_at.elapsed() < max_age {
                    return asked_at;
                }
            }
        });
        if let Ok(at) = timeout_at(confirmed_at + max_age, &mut confirmation).await {
            confirmed_at = at;
            continue;
        }
        tracing::warn!("metad has not confirmed the ACLs for access.max_age_ms; closing clients");
        access.set_outdated(true);
        confirmed_at = confirmation.await;
        tracing::info!("metad has confirmed the ACLs; serving clients again");
        access.set_outdated(false);
    }
}
