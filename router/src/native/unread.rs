//! Counts the bytes that wait in QUIC's buffers against their principal (ADR 69).
//!
//! A client can make QUIC keep a whole window, by leaving a gap in each stream. quinn does not tell
//! what it keeps, so the router compares what has arrived with what the streams have read.

use super::intake::Intake;
use crate::service::Session;
use seam_transport::net::IS_SIMULATED;
use seam_transport::quic::{self, Connection, code};
use seam_wire::ErrorCode;
use std::time::Duration;
use tokio::time::sleep;

const ESTIMATE_EVERY: Duration = Duration::from_millis(250);
/// The router closes no connection that has fewer unread bytes.
const FEW_BYTES: u64 = 64 << 10;
/// Generous sizes of QUIC's own headers. With them, an error of the estimate fades.
const PACKET_HEADER_BYTES: u64 = 48;
const STREAM_HEADER_BYTES: u64 = 16;

/// Returns after it has closed a connection that has unread bytes while its principal has no room.
pub async fn watch(session: &Session, connection: &Connection, intake: &Intake, window_bytes: u64) {
    if IS_SIMULATED {
        return std::future::pending().await;
    }
    let share = &session.shares().connections;
    let (mut held, mut unread) = (share.force(0), Unread::default());
    while (held.amount() as u64) < FEW_BYTES || share.room() > 0 {
        sleep(ESTIMATE_EVERY).await;
        let (read, stats) = (intake.read_bytes(), connection.stats());
        let totals = Totals {
            read,
            arrived: stats.udp_rx.bytes,
            headers: stats.udp_rx.datagrams * PACKET_HEADER_BYTES
                + stats.frame_rx.stream * STREAM_HEADER_BYTES,
        };
        held.resize(unread.estimate(totals, window_bytes, session.is_memory_short()) as usize);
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
    /// Returns how many bytes QUIC likely keeps. While memory is short, returns how many it can
    /// keep at most: a client may send pieces so small that they pass for headers.
    fn estimate(&mut self, now: Totals, window_bytes: u64, is_memory_short: bool) -> u64 {
        let before = std::mem::replace(&mut self.before, now);
        let arrived = (now.arrived - before.arrived).saturating_sub(now.headers - before.headers);
        let likely_bytes = (self.likely_bytes + arrived).saturating_sub(now.read - before.read);
        self.likely_bytes = likely_bytes.min(window_bytes);
        if is_memory_short {
            now.arrived.saturating_sub(now.read).min(window_bytes)
        } else {
            self.likely_bytes
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_that_pass_for_headers_count_while_memory_is_short() {
        let totals = Totals {
            arrived: 900,
            headers: 900,
            read: 100,
        };
        let mut unread = Unread::default();
        assert_eq!(unread.estimate(totals, 1_000, false), 0);
        assert_eq!(unread.estimate(totals, 1_000, true), 800);
        assert_eq!(unread.estimate(totals, 500, true), 500);
    }
}
