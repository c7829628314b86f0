//! Holds the router's copy of the policy (ACLs, users and quotas), and tells open streams when it
//! changes (ADR 71).
//!
//! It decides nothing. `client` asks the policy, and records the outcome in the audit.

use super::quotas::Quotas;
use crate::process::error::unavailable;
use crate::process::limits::RouterLimits;
use parking_lot::{RwLock, RwLockReadGuard};
use seamlog_service::audit::Audit;
use seamlog_wire::WireError;
use seamlog_wire::meta::MetaUpdate;
use seamlog_wire::policy::Policy;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::watch;

#[derive(Default)]
pub struct PolicyCache {
    policy: RwLock<Policy>,
    revision: AtomicU64,
    is_outdated: AtomicBool,
    changes: watch::Sender<()>,
    pub audit: Audit,
    pub quotas: Quotas,
}

impl PolicyCache {
    pub fn new(limits: &RouterLimits) -> Self {
        let mut cache = PolicyCache::default();
        cache.quotas.request_bytes_per_s = limits.request_bytes_per_s;
        cache
    }

    /// Locks the policy for reading. Updates wait for the guard, so hold it briefly.
    pub fn policy(&self) -> RwLockReadGuard<'_, Policy> {
        self.policy.read()
    }

    /// Like [`Self::policy`], but fails with `Unavailable` while the router must serve nobody.
    pub fn current_policy(&self) -> Result<RwLockReadGuard<'_, Policy>, WireError> {
        if self.revision() == 0 {
            let detail = "this router has no metadata from metad yet; try again shortly";
            return Err(unavailable(detail));
        }
        self.check_age()?;
        Ok(self.policy())
    }

    /// Fails with `Unavailable` while the policy may be older than `access.max_age_ms`.
    pub fn check_age(&self) -> Result<(), WireError> {
        if self.is_outdated.load(Ordering::Relaxed) {
            let detail = "this router's ACLs are older than access.max_age_ms; check metad";
            return Err(unavailable(detail));
        }
        Ok(())
    }

    /// Sets what [`Self::check_age`] says, and has all streams check again.
    pub fn set_outdated(&self, is_outdated: bool) {
        self.is_outdated.store(is_outdated, Ordering::Relaxed);
        self.announce();
    }

    /// Returns a number that rises after each change, and is 0 before the first update. Read it
    /// before the policy: what you decide then holds while the number stays.
    pub fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// Returns a receiver that signals each rise of [`Self::revision`].
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Applies an update that is newer than the last one. Readers see all of it or none.
    pub fn follow(&self, update: &MetaUpdate) {
        let has_changed = self.policy.write().follow(update);
        if has_changed || self.revision() == 0 {
            self.quotas.follow(&self.policy());
            self.announce();
        }
    }

    /// Has all streams check again.
    pub fn announce(&self) {
        self.revision.fetch_add(1, Ordering::Release);
        self.changes.send_replace(());
    }

    /// Calls `check` now and after each change, and returns its first error. Cancel safe.
    pub async fn until_fails(&self, check: impl Fn() -> Result<(), WireError>) -> WireError {
        let mut changes = self.changes();
        loop {
            if let Err(error) = check() {
                return error;
            }
            changes.changed().await.expect("the cache keeps the sender");
        }
    }
}

#[test]
fn a_router_serves_nobody_before_its_first_update_or_with_outdated_acls() {
    let access = PolicyCache::default();
    assert!(access.current_policy().is_err());
    access.follow(&MetaUpdate {
        version: 1,
        reset: false,
        items: Vec::new(),
    });
    assert!(access.current_policy().is_ok());
    let before = access.revision();
    access.set_outdated(true);
    assert!(access.current_policy().is_err() && access.revision() > before);
}
