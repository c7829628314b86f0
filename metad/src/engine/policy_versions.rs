//! Tracks which version of the access policy (ACLs, users and quotas) each router has, so that the
//! call that changes the policy can wait until the routers have it.
//!
//! Only the leader gets the routers' reports, and it keeps them in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long a change waits for the routers. It stays below a client's timeout of 2.5 s.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);
/// A router that is not registered counts as gone after this time without a report.
const FORGET_AFTER: Duration = Duration::from_secs(600);

/// The version in each router's latest report, and when that came.
type Reports = BTreeMap<String, (u64, Instant)>;

#[derive(Default)]
pub struct RouterVersions(watch::Sender<Reports>);

impl RouterVersions {
    pub fn note(&self, router: String, version: u64) {
        self.0.send_modify(|reports| {
            reports.retain(|_, (_, at)| at.elapsed() < FORGET_AFTER);
            reports.insert(router, (version, Instant::now()));
        });
    }

    pub fn forget(&self, router: &str) {
        self.0.send_if_modified(|all| all.remove(router).is_some());
    }

    /// Waits until the `registered` routers, and all others that report, have `version`. Returns
    /// the names of those that do not have it in time.
    pub async fn wait_for(&self, version: u64, registered: &[String]) -> Vec<String> {
        let mut reports = self.0.subscribe();
        let confirmed = reports.wait_for(|all| lagging(all, version, registered).is_empty());
        drop(timeout(CONFIRM_WITHIN, confirmed).await);
        lagging(&self.0.borrow(), version, registered)
    }
}

fn lagging(reports: &Reports, version: u64, registered: &[String]) -> Vec<String> {
    let recent = reports
        .iter()
        .filter(|(_, (_, at))| at.elapsed() < FORGET_AFTER);
    let mut names = BTreeSet::from_iter(recent.map(|(name, _)| name).chain(registered));
    names.retain(|name| reports.get(*name).is_none_or(|(has, _)| *has < version));
    names.into_iter().cloned().collect()
}
