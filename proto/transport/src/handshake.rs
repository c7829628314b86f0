//! Counts failed TLS handshakes, and logs one per peer address and minute. A broken peer that dials
//! in a loop is thus visible but cannot fill the log.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const LOG_EVERY: Duration = Duration::from_secs(60);
/// The most addresses that are logged in a minute. A stranger can forge any number of them.
const MAX_PEERS: usize = 256;

/// The failed handshakes of one listener.
#[derive(Debug, Default)]
pub struct HandshakeFailures {
    count: AtomicU64,
    /// When a failure of each address was last logged.
    last_logged: Mutex<HashMap<IpAddr, Instant>>,
}

impl HandshakeFailures {
    /// Returns the number of failures since the listener started.
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Counts a failure, and logs it unless `peer` was logged within the last minute. `listener`
    /// names the protocol.
    pub fn record(&self, listener: &'static str, peer: IpAddr, error: &dyn Display) {
        self.count.fetch_add(1, Ordering::Relaxed);
        if self.should_log(peer, Instant::now()) {
            tracing::warn!(
                target: "audit",
                listener,
                %peer,
                %error,
                "handshake failed; if the error names a certificate, check its dates and its CA"
            );
        }
    }

    fn should_log(&self, peer: IpAddr, now: Instant) -> bool {
        let mut last = self.last_logged.lock();
        if last.get(&peer).is_some_and(|at| now - *at < LOG_EVERY) {
            return false;
        }
        if last.len() >= MAX_PEERS {
            last.retain(|_, at| now - *at < LOG_EVERY);
        }
        if last.len() >= MAX_PEERS {
            return false;
        }
        last.insert(peer, now);
        true
    }
}

/// Logs that this process closes a connection because it no longer trusts the peer's certificate,
/// once per address and minute.
pub fn log_distrust(peer: SocketAddr, why: &crate::tls::Distrust) {
    static LOGGED: LazyLock<HandshakeFailures> = LazyLock::new(HandshakeFailures::default);
    if LOGGED.should_log(peer.ip(), Instant::now()) {
        tracing::warn!(%peer, %why, "closing a connection whose certificate is no longer valid");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forged_addresses_do_not_fill_the_log() {
        let failures = HandshakeFailures::default();
        let now = Instant::now();
        let forged = (0..1000_u32).map(|bits| IpAddr::from(bits.to_be_bytes()));
        assert_eq!(
            forged.filter(|ip| failures.should_log(*ip, now)).count(),
            MAX_PEERS
        );
        assert!(failures.should_log(IpAddr::from([9_u8; 4]), now + LOG_EVERY));
    }

    #[test]
    fn should_log_once_per_peer_and_minute() {
        let failures = HandshakeFailures::default();
        let (a, b): (IpAddr, IpAddr) = ("10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap());
        let start = Instant::now();
        assert!(failures.should_log(a, start));
        assert!(!failures.should_log(a, start + LOG_EVERY / 2));
        assert!(failures.should_log(b, start + LOG_EVERY / 2));
        assert!(failures.should_log(a, start + LOG_EVERY));
    }
}
