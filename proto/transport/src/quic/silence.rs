//! Notices a peer that stops answering, long before QUIC's idle timeout would.
//!
//! QUIC acknowledges packets whether or not the peer's program reads them. A slow disk, a full
//! queue or a large message therefore never looks like silence.

use quinn::ConnectionStats;
use std::time::Duration;
use tokio::time::Instant;

/// Follows the statistics of one connection. It sends nothing itself, so it sees the silence of an
/// idle connection only after the next keep-alive.
#[derive(Clone, Copy, Debug, Default)]
pub struct SilenceWatch {
    /// The datagrams that had arrived at the last check.
    received: u64,
    /// The sent frames that need an ACK, counted when `received` last rose.
    sent: u64,
    /// When a check first found later frames unanswered, and the number of checks since.
    waiting: Option<(Instant, u32)>,
}

impl SilenceWatch {
    /// Checks once, and returns whether the peer has owed an answer for `patience` plus three
    /// round trips. That takes at least three checks, so a pause of this process blames no peer.
    pub fn is_silent(&mut self, stats: &ConnectionStats, patience: Duration) -> bool {
        let received = stats.udp_rx.datagrams;
        let sent = stats.frame_tx.stream + stats.frame_tx.ping;
        if received != self.received || sent == self.sent {
            *self = SilenceWatch {
                received,
                sent,
                waiting: None,
            };
            return false;
        }
        let (since, looks) = self.waiting.get_or_insert((Instant::now(), 0));
        *looks = looks.saturating_add(1);
        *looks >= 3 && since.elapsed() >= patience + 3 * stats.path.rtt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_peer_that_owes_an_answer_is_silent() {
        let mut watch = SilenceWatch::default();
        let mut stats = ConnectionStats::default();
        let mut looks = |stats, patience| [(); 3].map(|()| watch.is_silent(&stats, patience));
        stats.frame_tx.acks += 1;
        assert_eq!(looks(stats, Duration::ZERO), [false; 3]);
        stats.frame_tx.stream += 1;
        assert_eq!(looks(stats, Duration::ZERO), [false, false, true]);
        assert_eq!(looks(stats, Duration::from_secs(3600)), [false; 3]);
        stats.udp_rx.datagrams += 1;
        assert_eq!(looks(stats, Duration::ZERO), [false; 3]);
    }
}
