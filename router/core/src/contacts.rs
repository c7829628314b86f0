//! Decides which upstreams (nodes and metad's leader) are silent, and which of them this router has
//! *lost*: they do not answer it, although another router reaches them (ADR 86).
//!
//! It counts periodic checks (rounds) and not time, so a router that stalls blames no upstream.

use seamlog_wire::routers::{Contacts, Upstream};
use seamlog_wire::traps::{self, Trap};
use std::collections::BTreeMap;

pub const ROUND_MS: u64 = 500;
/// An upstream is silent once it has owed an answer for this many rounds.
pub const SILENT_ROUNDS: u32 = 4;
/// A silent upstream is lost once another router has reached it for this many rounds. Routers
/// notice a death or a return at different moments, and this must exceed the difference.
const LOST_ROUNDS: u32 = 6;

/// Follows the counters of one QUIC connection. QUIC acknowledges packets whether or not the
/// peer's program reads them, so a full queue or a slow disk never looks like silence.
#[derive(Clone, Copy, Debug, Default)]
pub struct AckWatch {
    acks: u64,
    /// The frames that had been sent when `acks` last rose.
    sent: u64,
    owed_rounds: u32,
}

impl AckWatch {
    /// Ends a round. Returns true if no ack has come in it, so that the caller must send a ping.
    pub fn end_round(&mut self, acks: u64, sent: u64) -> bool {
        if acks == self.acks {
            self.owed_rounds = self.owed_rounds.saturating_add((sent != self.sent).into());
            return true;
        }
        *self = AckWatch {
            acks,
            sent,
            owed_rounds: 0,
        };
        false
    }

    pub fn is_silent(&self) -> bool {
        self.owed_rounds >= SILENT_ROUNDS
    }
}

/// What this router knows about each silent upstream.
#[derive(Debug, Default)]
pub struct Losses(BTreeMap<Upstream, Silence>);

#[derive(Clone, Copy, Debug, Default)]
struct Silence {
    is_lost: bool,
    /// The rounds in a row that have contradicted `is_lost`.
    contrary_rounds: u32,
}

impl Losses {
    /// Ends a round. `silent` is the sorted list of silent upstreams, and `others` has the reports
    /// of the other live routers. A router that `is_isolated` cannot ask them, so it presumes that
    /// they reach the nodes.
    pub fn end_round(
        &mut self,
        silent: Vec<Upstream>,
        others: &[&Contacts],
        is_isolated: bool,
    ) -> Contacts {
        self.0.retain(|it, _| silent.binary_search(it).is_ok());
        let mut lost = Vec::new();
        for upstream in &silent {
            let another_reaches = others
                .iter()
                .any(|it| it.silent.binary_search(upstream).is_err())
                || (is_isolated && *upstream != Upstream::Metad)
                || traps::active(Trap::WithdrawsForNobody);
            let silence = self.0.entry(*upstream).or_default();
            silence.contrary_rounds += 1;
            if silence.is_lost == another_reaches || silence.contrary_rounds >= LOST_ROUNDS {
                (silence.is_lost, silence.contrary_rounds) = (another_reaches, 0);
            }
            if silence.is_lost && !traps::active(Trap::CutRouterLeads) {
                lost.push(*upstream);
            }
        }
        Contacts { silent, lost }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs rounds in which metad is silent, and returns whether it is lost after them.
    fn run(losses: &mut Losses, rounds: u32, another_reaches: bool) -> bool {
        let mut other = Contacts::default();
        other
            .silent
            .extend((!another_reaches).then_some(Upstream::Metad));
        let round = |_, _| {
            losses
                .end_round(vec![Upstream::Metad], &[&other], false)
                .lost
        };
        !(0..rounds).fold(Vec::new(), round).is_empty()
    }

    #[test]
    fn an_upstream_is_lost_only_while_another_router_reaches_it() {
        let losses = &mut Losses::default();
        // The other router notices the death late, and the return early.
        assert!(!run(losses, LOST_ROUNDS - 1, true));
        assert!(!run(losses, 100, false));
        assert!(!run(losses, LOST_ROUNDS - 1, true));
        assert!(run(losses, 1, true));
        assert!(run(losses, LOST_ROUNDS - 1, false));
        assert!(!run(losses, 1, false));
        assert!(run(losses, LOST_ROUNDS, true));
        losses.end_round(Vec::new(), &[], false);
        assert!(!run(losses, 1, true));
    }

    #[test]
    fn a_connection_that_is_slow_or_cannot_send_is_not_silent() {
        let mut watch = AckWatch::default();
        for round in 0..=10 * SILENT_ROUNDS {
            watch.end_round((round / SILENT_ROUNDS).into(), round.into());
            assert!(!watch.is_silent());
        }
        for (sent, is_silent) in [(watch.sent, false), (watch.sent + 1, true)] {
            assert!((0..SILENT_ROUNDS).all(|_| watch.end_round(10, sent)));
            assert_eq!(watch.is_silent(), is_silent);
        }
    }
}
