//! Reloads the certificate, key and CA files when they change. If the new files are invalid, the
//! process keeps the old ones, logs an error and counts it.
//!
//! An operator need not replace the files atomically: they are loaded only when two polls in a row
//! find the same contents.

use super::{Credentials, PemFiles, TlsMaterial, TlsPaths};
use crate::metrics::{Counter, Registry};
use crate::{Identity, Role};
use arc_swap::ArcSwap;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// A handle to the task that polls the files. The task ends when nothing uses the certificates any
/// more, not when this handle is dropped.
#[derive(Clone)]
pub struct CertWatch {
    /// The credentials that handshakes use.
    current: Weak<ArcSwap<Credentials>>,
    /// Counts successful reloads.
    pub reloads: Counter,
    /// Counts refused reloads, once for each new content of the files. They were unreadable or
    /// invalid, or would change a service's name or role.
    pub failures: Counter,
}

impl CertWatch {
    /// Starts to poll `paths`, from which `tls` was loaded, once a second. Needs a tokio runtime.
    pub fn start(tls: &TlsMaterial, paths: &TlsPaths) -> CertWatch {
        CertWatch::start_at(tls, paths, Duration::from_secs(1))
    }

    /// Like `start`, with `interval` between two polls.
    pub fn start_at(tls: &TlsMaterial, paths: &TlsPaths, interval: Duration) -> CertWatch {
        let watch = CertWatch {
            current: Arc::downgrade(&tls.loaded),
            reloads: Counter::default(),
            failures: Counter::default(),
        };
        tokio::spawn(watch.clone().poll(paths.clone(), interval));
        watch
    }

    /// Exports both counters and the certificate's remaining lifetime. Call it once per registry.
    pub fn show(&self, registry: &Registry) {
        let (metrics, watch) = (TlsMetrics::new(registry), self.clone());
        let catch_up = |shown: &Counter, real: &Counter| shown.inc_by(real.get() - shown.get());
        registry.on_scrape(move || {
            catch_up(&metrics.tls_reloads, &watch.reloads);
            catch_up(&metrics.tls_reload_failures, &watch.failures);
            if let Some(current) = watch.current.upgrade() {
                let left = current.load().seconds_left();
                metrics.tls_certificate_expires_in_seconds.set(left);
            }
        });
    }

    async fn poll(self, paths: TlsPaths, interval: Duration) -> Option<()> {
        let (mut previous, mut refused) = (None, None);
        let mut polls = tokio::time::interval(interval);
        polls.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            polls.tick().await;
            let (current, to_read) = (self.current.upgrade()?, paths.clone());
            let read = seam_work::blocking(move || PemFiles::read(&to_read));
            let files = read.await.ok()?.map_err(|error| error.to_string());
            if files.as_ref() == Ok(&current.load().files) {
                (previous, refused) = (None, None);
            } else if previous.replace(files.clone()) == previous {
                // Refused files are tried at each poll, because a certificate can become valid.
                let result = files.and_then(|files| reload(&current, &paths, files));
                let days_left = current.load().seconds_left() / 86_400;
                match result {
                    Ok(()) => {
                        self.reloads.inc();
                        tracing::info!(days_left, "new connections use the new certificates");
                    }
                    Err(why) if refused != previous => {
                        refused = previous.clone();
                        self.failures.inc();
                        tracing::error!(%why, days_left, "the new certificates are not taken");
                    }
                    Err(_) => {}
                }
            }
        }
    }
}

crate::metric_struct! {
    struct TlsMetrics {
        /// Successful reloads of the certificate files.
        tls_reloads: Counter,
        /// Changes of the certificate files that were refused as invalid.
        tls_reload_failures: Counter,
        /// Seconds until this process's certificate or one of its intermediates expires.
        tls_certificate_expires_in_seconds: Gauge,
    }
}

/// Replaces `current` if `files` are valid. A service must keep its role and its names in the
/// cluster, because its peers know it by them. Host names may change.
fn reload(current: &ArcSwap<Credentials>, paths: &TlsPaths, files: PemFiles) -> Result<(), String> {
    let new = Credentials::parse(paths, files).and_then(|new| new.trusted(paths));
    let new = new.map_err(|error| error.to_string())?;
    let (us, holder) = (&current.load().identity, &new.identity);
    let (ours, theirs) = (cluster_names(us), cluster_names(holder));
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
fn cluster_names(holder: &Identity) -> Vec<&str> {
    let is_member = |name: &str| name.starts_with(holder.role.as_str()) && !name.contains('.');
    let names = holder.names.iter().map(|name| &**name);
    Vec::from_iter(names.filter(|name| **name == *holder.name || is_member(name)))
}
