//! Ties an open connection to its peer's certificate (ADR 68).
//!
//! A **lease** lets a connection stay open while the peer's certificate chain is valid. It verifies
//! the chain again at each reload of the TLS files, and when the chain expires. A **renewal** gives
//! the lease a newer chain of the same peer: the dialer makes a second handshake, sends the open
//! connection's [`LeaseId`], and gets one byte that says whether the listener has that connection.

use super::trust::{Side, Verified};
use super::watch::cluster_names;
use super::{Distrust, TlsMaterial};
use crate::{Principal, Role};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rustls::CertificateError;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

const RENEWAL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a listener whose certificate was revoked has to show a new one.
const REVOKED_TIMEOUT: Duration = Duration::from_millis(400);
/// The first pause after a failed renewal. It doubles up to [`MAX_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// A dialer makes no early renewal in the last seconds of the listener's certificate.
const LAST_SECONDS: i64 = 10;
/// A lease reads the wall clock at least this often, because somebody may have set it.
const MAX_SLEEP_S: i64 = 86_400;

/// Certificates, leaf first.
pub(crate) type Chain = Vec<CertificateDer<'static>>;
/// A secret that both ends export from a connection's TLS session (RFC 8446, 7.5).
pub(crate) type LeaseId = [u8; 32];
/// The exporter's label for a [`LeaseId`].
pub(crate) const LEASE_LABEL: &[u8] = b"EXPERIMENTAL seamlog lease";
/// Makes the second handshake, calls [`ask_renewal`] on it, and returns the listener's chain.
pub(crate) type Redial = Box<dyn Fn() -> BoxFuture<'static, io::Result<Chain>> + Send + Sync>;

/// What the leases of one process share.
#[derive(Default)]
pub(super) struct Leases {
    pub reloaded: Notify,
    /// The number of renewals that dialers have made at this process.
    pub renewals: AtomicU64,
    /// The accepted connections that their dialers can renew.
    renewable: Mutex<BTreeMap<LeaseId, Arc<Holder>>>,
}

struct Holder {
    principal: Principal,
    chain: Mutex<Chain>,
    renewed: Notify,
}

impl Holder {
    /// Takes the chain of `newer` and returns true, if it names the same holder.
    fn renew(&self, newer: &Holder) -> bool {
        let old = &self.principal;
        let new = &newer.principal;
        let is_same = old.role == new.role
            && match old.role {
                Role::Client => (&old.user, &old.certificate) == (&new.user, &new.certificate),
                Role::Metad | Role::Segd | Role::Router => cluster_names(old) == cluster_names(new),
            };
        if is_same {
            let chain = newer.chain.lock().clone();
            *self.chain.lock() = chain;
            self.renewed.notify_one();
        }
        is_same
    }
}

/// A peer's right to one open connection. The owner closes that when the lease has ended.
pub struct Lease {
    tls: TlsMaterial,
    side: Side,
    holder: Arc<Holder>,
    /// The key in [`Leases::renewable`], if the lease is there.
    id: Option<LeaseId>,
}

impl TlsMaterial {
    /// Returns the lease of a dialer that has shown `chain` in a handshake.
    pub fn lease(&self, chain: &[CertificateDer<'static>]) -> Result<Lease, Distrust> {
        Lease::new(self, Side::Dialer, chain.to_vec())
    }
}

impl Lease {
    pub(crate) fn new(tls: &TlsMaterial, side: Side, chain: Chain) -> Result<Lease, Distrust> {
        let principal = tls.loaded.load().trust.verify(side, &chain)?.principal;
        let holder = Holder {
            principal,
            chain: Mutex::new(chain),
            renewed: Notify::new(),
        };
        Ok(Lease {
            tls: tls.clone(),
            side,
            holder: Arc::new(holder),
            id: None,
        })
    }

    pub fn principal(&self) -> Principal {
        self.holder.principal.clone()
    }

    /// Waits until the peer's certificate has expired, is revoked or has lost its CA. Cancel safe.
    pub async fn ended(&self) -> Distrust {
        loop {
            let reloaded = self.tls.leases.reloaded.notified();
            let left_s = match self.verify() {
                Ok(verified) => verified.expires_at - super::load::now_s(),
                Err(why) => return self.audited(why),
            };
            // A certificate is still valid during its last second.
            let left = Duration::from_secs(left_s.clamp(0, MAX_SLEEP_S) as u64 + 1);
            tokio::select! {
                biased;
                () = reloaded => {}
                () = self.holder.renewed.notified() => {}
                () = sleep(left) => {}
            }
        }
    }

    /// Writes the audit's line if this process is the listener.
    fn audited(&self, why: Distrust) -> Distrust {
        if matches!(self.side, Side::Dialer) {
            tracing::info!(
                target: "audit",
                principal = &*self.holder.principal.user,
                operation = "stay logged in",
                outcome = "refused",
                why = why.to_string(),
                "a caller has lost its access"
            );
        }
        why
    }

    fn verify(&self) -> Result<Verified, Distrust> {
        let chain = self.holder.chain.lock();
        let verified = self.tls.loaded.load().trust.verify(self.side, &chain)?;
        // A service loses its role if its CA moves from `tls.ca` to `tls.client_ca`.
        let role = self.holder.principal.role;
        if verified.principal.role != role {
            return Err(Distrust::Role(verified.principal.to_string(), role));
        }
        Ok(verified)
    }

    /// Lets the dialer renew this lease under `id`.
    pub(crate) fn renewable(mut self, id: LeaseId) -> Lease {
        self.tls
            .leases
            .renewable
            .lock()
            .insert(id, self.holder.clone());
        self.id = Some(id);
        self
    }

    /// Serves a renewal. `self` and `stream` belong to its handshake.
    pub(crate) async fn answer_renewal(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let mut id = LeaseId::default();
        stream.read_exact(&mut id).await?;
        let open = self.tls.leases.renewable.lock().get(&id).cloned();
        let is_renewed = open.is_some_and(|open| open.renew(&self.holder));
        self.tls
            .leases
            .renewals
            .fetch_add(u64::from(is_renewed), Ordering::Release);
        stream.write_u8(u8::from(is_renewed)).await?;
        stream.flush().await
    }

    /// Like [`Self::ended`], for a dialer that has `shown` this chain. It renews the connection
    /// when it has a new certificate itself, ahead of an expiry, and before it gives up.
    pub(crate) async fn ended_unrenewed(self, mut shown: Chain, redial: Redial) -> Distrust {
        loop {
            tokio::select! {
                biased;
                why = self.ended() => {
                    if !self.renew(&redial, grace(&why)).await {
                        return why;
                    }
                }
                own = self.show_next(shown.clone(), &redial) => shown = own,
                () = self.renew_early(&redial) => {}
            }
        }
    }

    /// Renews after half the time that the listener's certificate has left. Otherwise all its
    /// dialers would ask in the same second, and each that failed would lose its connection.
    async fn renew_early(&self, redial: &Redial) {
        let left_s = self
            .verify()
            .map_or(0, |it| it.expires_at - super::load::now_s());
        if left_s < LAST_SECONDS {
            return std::future::pending().await;
        }
        sleep(Duration::from_secs(left_s as u64 / 2)).await;
        self.renew(redial, RENEWAL_TIMEOUT).await;
    }

    /// Waits until this process has another chain than `shown`, and the listener has taken it.
    async fn show_next(&self, shown: Chain, redial: &Redial) -> Chain {
        let mut pause = FIRST_PAUSE;
        loop {
            let reloaded = self.tls.leases.reloaded.notified();
            let own = self.tls.chain();
            if own == shown {
                reloaded.await;
            } else if self.renew(redial, RENEWAL_TIMEOUT).await {
                return own;
            } else {
                let _ = timeout(pause, reloaded).await;
                pause = (pause * 2).min(MAX_PAUSE);
            }
        }
    }

    async fn renew(&self, redial: &Redial, limit: Duration) -> bool {
        let chain = timeout(limit, redial())
            .await
            .unwrap_or_else(|late| Err(late.into()));
        let lease = |chain| Lease::new(&self.tls, self.side, chain).map_err(io::Error::other);
        match chain.and_then(lease) {
            Ok(newer) => self.holder.renew(&newer.holder),
            Err(error) => {
                tracing::debug!(peer = %self.holder.principal, %error, "a renewal failed");
                false
            }
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(id) = &self.id {
            self.tls.leases.renewable.lock().remove(id);
        }
    }
}

fn grace(why: &Distrust) -> Duration {
    if *why == Distrust::Certificate(CertificateError::Revoked.into()) {
        REVOKED_TIMEOUT
    } else {
        RENEWAL_TIMEOUT
    }
}

/// Asks the listener to renew the connection `id`. `stream` belongs to the second handshake.
pub(crate) async fn ask_renewal(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    id: LeaseId,
) -> io::Result<()> {
    stream.write_all(&id).await?;
    stream.flush().await?;
    match stream.read_u8().await? {
        1 => Ok(()),
        _ => Err(io::Error::other(
            "the listener has no such connection of this holder",
        )),
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn a_dialer_takes_the_listeners_new_certificate_before_the_old_one_expires() {
    use futures::FutureExt;
    let dir = tempfile::tempdir().unwrap();
    let hour = Duration::from_secs(3600);
    let ca = crate::pki::DevCa::create(dir.path()).unwrap();
    let [old, new] = [hour, hour * 9].map(|life| {
        let paths = ca.issue_until("segd-1", Role::Segd, std::time::SystemTime::now() + life);
        TlsMaterial::load(&paths.unwrap()).unwrap().chain()
    });
    let tls = TlsMaterial::load(&ca.issue("router-1", Role::Router).unwrap()).unwrap();
    let lease = Lease::new(&tls, Side::Listener(Role::Segd), old).unwrap();
    let holder = lease.holder.clone();
    let offered = new.clone();
    let redial: Redial =
        Box::new(move || std::future::ready(io::Result::Ok(offered.clone())).boxed());
    let ended = lease.ended_unrenewed(tls.chain(), redial);
    timeout(hour * 3 / 4, ended).await.unwrap_err();
    assert_eq!(*holder.chain.lock(), new);
}
