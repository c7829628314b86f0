//! Counts the bytes that wait in QUIC's buffers against their principal (ADR 69).
//!
//! A client can make QUIC keep a whole window, by leaving a gap in each stream. quinn does not tell
//! what it keeps, so the router compares what has arrived with what the streams have read.

use super::intake::Intake;
use router_service::Session;
use seamlog_transport::net::IS_SIMULATED;
use seamlog_transport::pool::{Held, Share};
use seamlog_transport::quic::{self, Connection, code};
use seamlog_wire::ErrorCode;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const ESTIMATE_EVERY: Duration = Duration::from_millis(250);
/// The interval while memory is short. The router may soon evict the principals that hold the most,
/// and needs fresh estimates to choose them.
const ESTIMATE_WHILE_SHORT_EVERY: Duration = Duration::from_millis(25);
/// The router closes no connection that has fewer unread bytes.
const FEW_BYTES: usize = 64 << 10;
/// Generous sizes of QUIC's own headers. They make an estimate that is too high shrink over time.
const PACKET_HEADER_BYTES: u64 = 48;
const STREAM_HEADER_BYTES: u64 = 16;

/// Closes the connection, and returns, once it has unread bytes while its principal is at its
/// memory limit.
pub async fn watch(session: &Session, connection: &Connection, intake: &Intake, window_bytes: u64) {
    if IS_SIMULATED {
        return std::future::pending().await;
    }
    let shares = session.shares();
    let mut likely = shares.connections.force(0);
    let mut hidden = shares.hidden.force(0);
    let fits = |held: &Held, share: &Share| held.amount() < FEW_BYTES || share.room() > 0;
    let mut unread = Unread::default();
    while fits(&likely, &shares.connections) && fits(&hidden, &shares.hidden) {
        if session.is_memory_short() {
            sleep(ESTIMATE_WHILE_SHORT_EVERY).await;
        } else {
            let _ = timeout(ESTIMATE_EVERY, session.memory_shortage()).await;
        }
        let read = intake.read_bytes();
        let stats = connection.stats();
        let totals = Totals {
            read,
            arrived: stats.udp_rx.bytes,
            headers: stats.udp_rx.datagrams * PACKET_HEADER_BYTES
                + stats.frame_rx.stream * STREAM_HEADER_BYTES,
        };
        let (likely_bytes, hidden_bytes) = unread.estimate(totals, window_bytes);
        likely.resize(likely_bytes as usize);
        hidden.resize(if session.is_memory_short() {
            hidden_bytes as usize
        } else {
            0
        });
    }
    session.count_error(ErrorCode::Overloaded);
    quic::close(connection, code::OVERLOADED, &session.overloaded().detail);
}

/// The bytes of a connection since it began.
#[derive(Clone, Copy, Default)]
struct Totals {
    arrived: u64,
    /// The part of `arrived` that may be QUIC's headers.
    headers: u64,
    read: u64,
}

#[derive(Default)]
struct Unread {
    before: Totals,
    likely_bytes: u64,
}

impl Unread {
    /// Returns how many bytes QUIC likely keeps, and how many more it can keep at most: a client
    /// may send pieces so small that they pass for headers.
    fn estimate(&mut self, now: Totals, window_bytes: u64) -> (u64, u64) {
        let before = std::mem::replace(&mut self.before, now);
        let arrived = (now.arrived - before.arrived).saturating_sub(now.headers - before.headers);
        let likely_bytes = (self.likely_bytes + arrived).saturating_sub(now.read - before.read);
        self.likely_bytes = likely_bytes.min(window_bytes);
        let most_bytes = now.arrived.saturating_sub(now.read).min(window_bytes);
        (
            self.likely_bytes,
            most_bytes.saturating_sub(self.likely_bytes),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_that_pass_for_headers_count_as_hidden() {
        let totals = Totals {
            arrived: 900,
            headers: 900,
            read: 100,
        };
        let mut unread = Unread::default();
        assert_eq!(unread.estimate(totals, 1_000), (0, 800));
        assert_eq!(unread.estimate(totals, 500), (0, 500));
    }
}
