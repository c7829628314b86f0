//! Reloads the files of `[tls]` when they change. If the new files are invalid, the process keeps
//! the old ones, logs an error and counts it.
//!
//! An operator need not replace the files atomically: they are loaded only when two polls in a row
//! find the same contents.

use super::lease::Leases;
use super::{Credentials, TlsMaterial, TlsPaths, TlsPem};
use crate::{Principal, Role};
use arc_swap::ArcSwap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How often a service polls. Two polls and a last handshake to renew a certificate fit into a
/// second.
const SERVICE_INTERVAL: Duration = Duration::from_millis(200);
const CLIENT_INTERVAL: Duration = Duration::from_secs(1);
/// Invalid files count as refused after so many polls. Until then an operator may still be copying.
const POLLS_TO_REFUSE: u32 = 5;

/// A handle to the task that polls the files. The task ends when nothing uses the certificates any
/// more, not when this handle is dropped.
#[derive(Clone)]
pub struct CertWatch {
    /// The credentials that handshakes use.
    current: Weak<ArcSwap<Credentials>>,
    leases: Arc<Leases>,
    reloads: Arc<AtomicU64>,
    failures: Arc<AtomicU64>,
}

impl CertWatch {
    /// Starts to poll `paths`, from which `tls` was loaded. Needs a tokio runtime.
    pub fn start(tls: &TlsMaterial, paths: &TlsPaths) -> CertWatch {
        let is_slow = tls.principal().role == Role::Client || crate::net::IS_SIMULATED;
        let interval = if is_slow {
            CLIENT_INTERVAL
        } else {
            SERVICE_INTERVAL
        };
        CertWatch::start_at(tls, paths, interval)
    }

    /// Like `start`, with `interval` between two polls.
    pub fn start_at(tls: &TlsMaterial, paths: &TlsPaths, interval: Duration) -> CertWatch {
        let watch = CertWatch {
            current: Arc::downgrade(&tls.loaded),
            leases: tls.leases.clone(),
            reloads: Arc::default(),
            failures: Arc::default(),
        };
        tokio::spawn(watch.clone().poll(paths.clone(), interval));
        watch
    }

    /// Returns the number of successful reloads.
    pub fn reloads(&self) -> u64 {
        self.reloads.load(Ordering::Acquire)
    }

    /// Returns the number of refused reloads, one for each new content of the files. They were
    /// unreadable or invalid, or would change a service's name or role.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Acquire)
    }

    /// Returns the seconds until the certificate or one of its intermediates expires, or `None` if
    /// nothing uses the certificate any more.
    pub fn seconds_left(&self) -> Option<i64> {
        Some(self.current.upgrade()?.load().seconds_left())
    }

    /// Returns how often an accepted connection was renewed with a second handshake.
    pub fn renewals(&self) -> u64 {
        self.leases.renewals.load(Ordering::Acquire)
    }

    /// Returns whether a CRL is past the time of its next update. Such a CRL stays in force.
    pub fn is_crl_outdated(&self) -> bool {
        let current = self.current.upgrade();
        current.is_some_and(|it| it.load().trust.crl_due_at < super::load::now_s())
    }

    async fn poll(self, paths: TlsPaths, interval: Duration) -> Option<()> {
        let (mut previous, mut refused) = (None, None);
        let patience = (interval * POLLS_TO_REFUSE).min(CLIENT_INTERVAL);
        let mut unchanged = Duration::ZERO;
        let mut polls = tokio::time::interval(interval);
        polls.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            polls.tick().await;
            let current = self.current.upgrade()?;
            let to_read = paths.clone();
            let read = seamlog_work::blocking(move || TlsPem::read(&to_read));
            let files = read.await.ok()?.map_err(|error| error.to_string());
            if files.as_ref() == Ok(&current.load().files) {
                (previous, refused) = (None, None);
            } else if previous.replace(files.clone()) != previous {
                unchanged = Duration::ZERO;
            } else {
                unchanged += interval;
                // Refused files are tried at each poll, because a certificate can become valid.
                let result = files.and_then(|files| reload(&current, &paths, files));
                let days_left = current.load().seconds_left() / 86_400;
                match result {
                    Ok(()) => {
                        self.leases.reloaded.notify_waiters();
                        self.reloads.fetch_add(1, Ordering::Release);
                        tracing::info!(days_left, "new connections use the new certificates");
                    }
                    Err(why) if refused != previous && unchanged >= patience => {
                        refused = previous.clone();
                        self.failures.fetch_add(1, Ordering::Release);
                        tracing::error!(%why, days_left, "the new certificates are not taken");
                    }
                    Err(_) => {}
                }
            }
        }
    }
}

/// Replaces `current` if `files` are valid. A service must keep its role and its names in the
/// cluster, because its peers know it by them. Host names may change.
fn reload(current: &ArcSwap<Credentials>, paths: &TlsPaths, files: TlsPem) -> Result<(), String> {
    if files.crl.is_none() && current.load().files.crl.is_some() {
        let remedy = "put it back, or restart this process to admit the revoked certificates";
        return Err(format!("{} is gone; {remedy}", paths.crl_file().display()));
    }
    let new = if current.load().is_foreign {
        Credentials::parse_foreign(paths, files)
    } else {
        Credentials::parse(paths, files).and_then(|new| new.trusted(paths))
    };
    let new = new.map_err(|error| error.to_string())?;
    let us = &current.load().principal;
    let holder = &new.principal;
    let ours = cluster_names(us);
    let theirs = cluster_names(holder);
    if us.role != Role::Client && (us.role, &ours) != (holder.role, &theirs) {
        let role = holder.role;
        return Err(format!(
            "the certificate names the {role} {theirs:?}, but this is {us}"
        ));
    }
    current.store(Arc::new(new));
    Ok(())
}

/// Returns the holder's name, and every other name that could be a service of its role.
pub(super) fn cluster_names(holder: &Principal) -> Vec<&str> {
    let is_member = |name: &str| name.starts_with(holder.role.as_str()) && !name.contains('.');
    let names = holder.names.iter().map(|name| &**name);
    Vec::from_iter(names.filter(|name| **name == *holder.name || is_member(name)))
}
