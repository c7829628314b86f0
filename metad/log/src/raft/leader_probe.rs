//! Decides whether a follower has lost its leader. The follower pings the leader with greetings,
//! which are requests outside of Raft (ADR 49). This file does no I/O.
//!
//! A member answers a greeting without its disk, so a slow sync never looks like a loss. The
//! follower counts rounds and not time, so one that is held up itself does not blame the leader.

use super::settings::RaftTiming;

/// The leader is lost after this many failed greetings in a row. One failure may only mean a broken
/// connection, which the next greeting replaces.
const FAILURE_LIMIT: u32 = 2;

/// What became of a greeting within one `retry_pause`.
#[derive(Clone, Copy, Debug)]
pub enum Round {
    Answered,
    Failed,
    /// The greeting still waits for its answer.
    Silent,
}

/// What a follower has seen of one leader. The counts start again with each answer.
#[derive(Debug, Default)]
pub struct LeaderProbe {
    has_answered: bool,
    failures: u32,
    silent_rounds: u32,
}

impl LeaderProbe {
    pub fn note(&mut self, round: Round) {
        match round {
            Round::Answered => {
                *self = LeaderProbe {
                    has_answered: true,
                    ..LeaderProbe::default()
                }
            }
            Round::Failed => self.failures = self.failures.saturating_add(1),
            Round::Silent => self.silent_rounds = self.silent_rounds.saturating_add(1),
        }
    }

    /// A leader that has never answered is not lost: this member may have a wrong address for it.
    pub fn is_lost(&self, timing: RaftTiming) -> bool {
        let silence = timing.retry_pause() * self.silent_rounds;
        self.has_answered && (self.failures >= FAILURE_LIMIT || silence >= timing.leader_silence())
    }
}

#[cfg(test)]
mod tests {
    use super::Round::{Answered, Failed, Silent};
    use super::*;

    /// Returns the number of the first round after which the leader is lost. A round lasts 100 ms.
    fn lost_at(rounds: &[Round]) -> Option<usize> {
        let mut probe = LeaderProbe::default();
        rounds.iter().position(|round| {
            probe.note(*round);
            probe.is_lost(RaftTiming::default())
        })
    }

    fn answer_then(round: Round, times: usize) -> Vec<Round> {
        [vec![Answered], vec![round; times]].concat()
    }

    #[test]
    fn a_killed_leader_is_lost_at_once_and_a_frozen_one_after_a_second() {
        assert_eq!(lost_at(&answer_then(Failed, 50)), Some(2));
        assert_eq!(lost_at(&answer_then(Silent, 50)), Some(10));
    }

    #[test]
    fn slow_answers_broken_connections_and_a_wrong_address_lose_no_leader() {
        assert_eq!(lost_at(&answer_then(Silent, 9).repeat(50)), None);
        assert_eq!(lost_at(&answer_then(Failed, 1).repeat(50)), None);
        assert_eq!(lost_at(&[Failed, Silent].repeat(50)), None);
    }
}
